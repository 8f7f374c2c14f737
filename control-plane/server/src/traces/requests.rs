//! The spans of requests about objects: how long a client waited for the answer, and what for.
//!
//! A request passes through many functions that have nothing to do with traces, so its span is not an argument of them: it belongs to the task
//! that answers the request. If another server has to answer it, that one continues the trace by the header `traceparent`.

use std::convert::Infallible;
use std::mem;
use std::task::{Context, Poll};

use bosun_core::access::rbac::{AccessRequest, AccessTarget};
use bosun_core::traces::{Attribute, Span, SpanKind};
use bosun_host::Encryption;
use bosun_proto::Time;
use bosun_proto::api::objects_server;
use futures::future::BoxFuture;
use futures::{FutureExt, TryFutureExt};
use http::{HeaderMap, HeaderValue, Request, Response};
use parking_lot::{Mutex, MutexGuard};
use tonic::body::Body;
use tower::Service;
use tower::util::BoxCloneService;

use super::Traces;
use super::trace_parent::{TRACE_PARENT, TraceParent};
use crate::audit::code_of;
use crate::caller::CallerRequest;
use crate::shared_value::SharedValue;

/// How many parts the span of a request may have. A request that deletes thousands of objects commits thousands of changes.
pub(super) const PARTS_MAX: usize = 100;

/// The routes of a server behind its authenticator.
type Routes = BoxCloneService<CallerRequest, Response<Body>, Infallible>;

tokio::task_local! {
    /// The request that this task answers.
    static CURRENT: SharedValue<OpenRequest>;
}

/// The same routes, with a span for each request about objects if there are traces.
pub(crate) fn traced(routes: Routes, traces: Option<&Traces>) -> Routes {
    match traces {
        Some(traces) => BoxCloneService::new(TracedRoutes {
            traces: traces.clone(),
            routes,
        }),
        None => routes,
    }
}

/// Names the span of the current request after what its sender wants to do, as roles do: `create jobs`.
pub(crate) fn name_request(request: &AccessRequest<'_>) {
    let AccessTarget::Object(object) = request.target else {
        return;
    };
    if let Ok(current) = CURRENT.try_with(SharedValue::clone) {
        let mut known = current.spans();
        // A server may send requests to itself to answer this one.
        if !mem::replace(&mut known.is_named, true) {
            known.span.name = format!("{} {}", request.verb, object.resource);
            if !object.namespace.is_empty() {
                let namespace = ("k8s.namespace.name", object.namespace.into());
                known.span.attributes.push(namespace);
            }
        }
    }
}

/// Waits for `work`. If the current request is traced, the time that it takes becomes a part of its span.
pub(crate) async fn timed<T>(name: &'static str, work: impl Future<Output = T>) -> T {
    let Ok(current) = CURRENT.try_with(SharedValue::clone) else {
        return work.await;
    };
    let start = current.traces.now();
    let result = work.await;
    let (id, end) = (current.traces.new_id(), current.traces.now());
    let mut known = current.spans();
    if known.parts.len() < PARTS_MAX {
        let part = known.span.part(id, name, start, end);
        known.parts.push(part);
    } else if let Some(last) = known.parts.last_mut() {
        // It stands for all further ones.
        last.end = last.end.max(end);
    }
    drop(known);
    result
}

/// Lets the server that gets these headers continue the trace of the current request.
pub(crate) fn continue_trace(headers: &mut HeaderMap) {
    if let Ok(current) = CURRENT.try_with(SharedValue::clone) {
        let text = current.as_parent().to_string();
        let parent = HeaderValue::try_from(text).expect("digits and dashes are ASCII");
        headers.insert(TRACE_PARENT, parent);
    }
}

#[derive(Clone)]
struct TracedRoutes {
    traces: Traces,
    routes: Routes,
}

impl Service<CallerRequest> for TracedRoutes {
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<Response<Body>, Infallible>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        self.routes.poll_ready(context)
    }

    fn call(&mut self, request: CallerRequest) -> Self::Future {
        if !is_about_objects(request.request.uri().path()) {
            return self.routes.call(request);
        }
        let open = OpenRequest::new(&self.traces, &request.request);
        let answer = self.routes.call(request);
        let answered = answer.inspect_ok(|answer| CURRENT.with(|current| current.answered(answer)));
        CURRENT.scope(SharedValue::new(open), answered).boxed()
    }
}

/// Whether a request is about objects. Most others are sent every few seconds, by servers, agents and monitoring programs.
fn is_about_objects(path: &str) -> bool {
    let service = path.strip_prefix('/').and_then(|path| path.split_once('/'));
    path.starts_with("/api/")
        || path.starts_with("/apis/")
        || service.is_some_and(|(service, _)| service == objects_server::SERVICE_NAME)
}

/// The scheme of the address to which a request was sent. The authenticator has noted whether it came by TLS. If another server has forwarded it,
/// this is about the connection between the two servers.
fn scheme_of(request: &Request<Body>) -> &'static str {
    match request.extensions().get::<Encryption>() {
        Some(Encryption::Tls) => "https",
        Some(Encryption::None) | None => "http",
    }
}

/// A request that is being answered. When it is dropped, its spans are sent. So there is also a span if the client does not wait for the
/// answer.
struct OpenRequest {
    traces: Traces,
    is_sampled: bool,
    spans: Mutex<RequestSpans>,
}

/// What is known about a request so far.
struct RequestSpans {
    span: Span,
    parts: Vec<Span>,
    is_named: bool,
    answered_at: Option<Time>,
}

impl OpenRequest {
    fn new(traces: &Traces, request: &Request<Body>) -> Self {
        let header = request.headers().get(TRACE_PARENT);
        let parent = header.and_then(|header| TraceParent::parse(header.to_str().ok()?));
        let trace_id = parent.map_or_else(
            || traces.0.host.entropy.uuid().as_u128(),
            |parent| parent.trace_id,
        );
        let wanted = parent.map(|parent| parent.is_sampled);
        let (method, now) = (request.method().as_str(), traces.now());
        let span = Span {
            trace_id,
            id: traces.new_id(),
            parent: parent.map(|parent| parent.span_id),
            name: method.to_owned(),
            kind: SpanKind::Server,
            start: now,
            end: now,
            attributes: vec![
                ("http.request.method", method.into()),
                ("url.path", request.uri().path().into()),
                ("url.scheme", scheme_of(request).into()),
            ],
            failure: None,
        };
        Self {
            traces: traces.clone(),
            is_sampled: traces.0.settings.sampler.takes(trace_id, wanted),
            spans: Mutex::new(RequestSpans {
                span,
                parts: Vec::new(),
                is_named: false,
                answered_at: None,
            }),
        }
    }

    /// What another server has to know to continue the trace.
    fn as_parent(&self) -> TraceParent {
        let known = self.spans();
        TraceParent {
            trace_id: known.span.trace_id,
            span_id: known.span.id,
            is_sampled: self.is_sampled,
        }
    }

    /// Notes the answer. Only its beginning counts, because some answers go on until somebody ends them.
    fn answered(&self, answer: &Response<Body>) {
        let code = code_of(answer);
        let mut known = self.spans();
        known.answered_at = Some(self.traces.now());
        let status = ("http.response.status_code", Attribute::Number(code.into()));
        known.span.attributes.push(status);
        // Otherwise it is the client that was wrong. Source: OpenTelemetry's conventions for servers.
        if code >= 500 {
            known.span.failure = Some(format!("the answer was {code}"));
        }
    }

    fn spans(&self) -> MutexGuard<'_, RequestSpans> {
        self.spans.lock()
    }
}

impl Drop for OpenRequest {
    fn drop(&mut self) {
        if !self.is_sampled {
            return;
        }
        let mut known = self.spans();
        let end = known.answered_at.unwrap_or_else(|| self.traces.now());
        known.span.end = end.max(known.span.start);
        let mut spans = mem::take(&mut known.parts);
        spans.push(known.span.clone());
        self.traces.add(spans);
    }
}
