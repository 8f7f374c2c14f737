//! Authorizes the gRPC calls that are about no objects, such as the removal of a server. Roles allow such a call by its path:
//! `nonResourceURLs: [/bosun.api.v1.Cluster/RemoveServer]` with the verb `post`.

use std::ops::ControlFlow;

use bosun_core::access::rbac::{AccessRequest, AccessTarget};
use tower::ServiceExt;

use crate::api::authentication::is_decided_by_path;
use crate::api::interceptor::{CallerRoutes, Interceptor, PendingResponse};
use crate::api::operations::Api;
use crate::api::protocol::Protocol;
use crate::caller::{CallerRequest, Requester};

/// Authorizes these calls in front of the routes, which authorize all other requests themselves.
#[derive(Clone)]
pub(crate) struct CallAuthorizer(pub(crate) Api);

impl Interceptor for CallAuthorizer {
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
            match api.authorize(requester, &wanted).await {
                Ok(_) => routes.oneshot(request).await,
                Err(refusal) => Ok(Protocol::Grpc.refused(refusal)),
            }
        }))
    }
}
