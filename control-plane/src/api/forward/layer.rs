//! Forwarding in front of routes.

use std::ops::ControlFlow;

use super::Forwarder;
use super::leader_calls::leader_call;
use crate::api::interceptor::{CallerRoutes, Intercepted, Interceptor, PendingResponse};
use crate::caller::CallerRequest;

/// Routes that pass requests on to the leader if only the leader can answer them.
pub(crate) type Forwarding<S> = Intercepted<Forwarder, S>;

impl Interceptor for Forwarder {
    fn intercept<S: CallerRoutes>(
        &self,
        routes: &S,
        request: CallerRequest,
    ) -> ControlFlow<PendingResponse, CallerRequest> {
        let Some(call) = leader_call(request.request.method(), request.request.uri().path()) else {
            return ControlFlow::Continue(request);
        };
        let (forwarder, routes) = (self.clone(), routes.clone());
        ControlFlow::Break(Box::pin(async move {
            Ok(forwarder.answer(routes, request, call).await)
        }))
    }
}
