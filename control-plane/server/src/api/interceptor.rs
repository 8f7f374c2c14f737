//! Interceptors stand in front of the routes: each answers some requests, and passes all others on.

use std::convert::Infallible;
use std::ops::ControlFlow;
use std::task::{Context, Poll};

use futures::future::{BoxFuture, Either};
use http::Response;
use tonic::body::Body;
use tower::Service;

use crate::caller::CallerRequest;

/// Routes for requests whose callers are known.
pub(crate) trait CallerRoutes:
    Service<CallerRequest, Response = Response<Body>, Error = Infallible, Future: Send> + Clone + Send + 'static
{
}

impl<S> CallerRoutes for S where
    S: Service<CallerRequest, Response = Response<Body>, Error = Infallible, Future: Send>
        + Clone
        + Send
        + 'static
{
}

/// The answer of an interceptor.
pub(crate) type PendingResponse = BoxFuture<'static, Result<Response<Body>, Infallible>>;

/// Answers some requests before they reach the routes.
pub(crate) trait Interceptor {
    /// Answers a request, or returns it so that the routes answer it. To answer, it may call the routes itself.
    fn intercept<S: CallerRoutes>(
        &self,
        routes: &S,
        request: CallerRequest,
    ) -> ControlFlow<PendingResponse, CallerRequest>;
}

/// Routes behind an interceptor.
#[derive(Clone)]
pub(crate) struct Intercepted<I, S> {
    interceptor: I,
    routes: S,
}

impl<I, S> Intercepted<I, S> {
    pub(crate) fn new(interceptor: I, routes: S) -> Self {
        Self { interceptor, routes }
    }
}

impl<I: Interceptor, S: CallerRoutes> Service<CallerRequest> for Intercepted<I, S> {
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = Either<S::Future, PendingResponse>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        self.routes.poll_ready(context)
    }

    fn call(&mut self, request: CallerRequest) -> Self::Future {
        match self.interceptor.intercept(&self.routes, request) {
            ControlFlow::Break(answer) => Either::Right(answer),
            ControlFlow::Continue(request) => Either::Left(self.routes.call(request)),
        }
    }
}
