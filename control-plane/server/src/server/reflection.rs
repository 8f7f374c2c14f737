//! The gRPC services that describe all others to generic clients. Their tables take megabytes, and few servers are ever asked, so
//! the first call builds them.

use std::sync::{Arc, LazyLock};
use std::task::{Context, Poll};

use tonic::server::NamedService;
use tonic::service::RoutesBuilder;
use tonic_reflection::server::Builder;
use tower::util::Oneshot;
use tower::{Service, ServiceExt};

/// Adds reflection in both versions, because older clients use v1alpha.
pub(super) fn add_to(routes: &mut RoutesBuilder) {
    const VALID: &str = "the generator wrote the descriptors";
    routes
        .add_service(LazyService::new(|| builder().build_v1().expect(VALID)))
        .add_service(LazyService::new(|| builder().build_v1alpha().expect(VALID)));
}

fn builder() -> Builder<'static> {
    Builder::configure()
        .register_encoded_file_descriptor_set(bosun_proto::FILE_DESCRIPTOR_SET)
        .register_encoded_file_descriptor_set(tonic_health::pb::FILE_DESCRIPTOR_SET)
}

/// A service that its first call builds. Clones share it.
#[derive(Clone)]
struct LazyService<S>(Arc<LazyLock<S>>);

impl<S> LazyService<S> {
    fn new(build: fn() -> S) -> Self {
        Self(Arc::new(LazyLock::new(build)))
    }
}

impl<S: NamedService> NamedService for LazyService<S> {
    const NAME: &'static str = S::NAME;
}

impl<S: Service<R> + Clone, R> Service<R> for LazyService<S> {
    type Response = S::Response;
    type Error = S::Error;
    type Future = Oneshot<S, R>;

    fn poll_ready(&mut self, _context: &mut Context<'_>) -> Poll<Result<(), Self::Error>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: R) -> Self::Future {
        S::clone(&self.0).oneshot(request)
    }
}
