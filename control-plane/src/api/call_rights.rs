//! Decides about calls of gRPC that are about no objects, such as the removal of a server. Roles allow such a call by its path:
//! `nonResourceURLs: [/bosun.api.v1.Cluster/RemoveServer]` with the verb `post`.

use std::ops::ControlFlow;

use bosun_core::access::rights::{AccessRequest, AccessTarget};
use tower::ServiceExt;

use super::guard::is_decided_by_path;
use super::interceptor::{CallerRoutes, Interceptor, PendingResponse};
use super::operations::Api;
use super::protocol::Protocol;
use crate::caller::{CallerRequest, Requester};

/// Makes these decisions in front of the routes, which decide about all other requests themselves.
#[derive(Clone)]
pub(crate) struct CallRights(pub(crate) Api);

impl Interceptor for CallRights {
    fn intercept<S: CallerRoutes>(
        &self,
        routes: &S,
        request: CallerRequest,
    ) -> ControlFlow<PendingResponse, CallerRequest> {
        if !is_decided_by_path(request.request.uri().path()) {
            return ControlFlow::Continue(request);
        }
        let (api, routes) = (self.0.clone(), routes.clone());
        ControlFlow::Break(Box::pin(async move {
            let headers = request.request.headers();
            let requester = Requester::new(request.caller.clone(), headers, request.audited.clone());
            let path = request.request.uri().path().to_owned();
            let wanted = AccessRequest {
                verb: "post",
                target: AccessTarget::Path(&path),
            };
            match api.permit(requester, &wanted).await {
                Ok(_) => routes.oneshot(request).await,
                Err(refusal) => Ok(Protocol::Grpc.refused(refusal)),
            }
        }))
    }
}
