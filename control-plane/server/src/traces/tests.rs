//! What has a span, and what reaches the collector.

use std::convert::Infallible;
use std::future::ready;
use std::time::Duration;

use bosun_core::access::rbac::{AccessRequest, AccessTarget, AccessedObject};
use bosun_core::traces::{Attribute, SpanKind};
use bosun_host::{Encryption, WallTime};
use bytes::Bytes;
use futures::FutureExt;
use futures::future::BoxFuture;
use http::{Request, Response};
use tokio::time::timeout;
use tonic::body::Body;
use tower::ServiceExt;
use tower::util::BoxCloneService;

use super::requests::PARTS_MAX;
use super::*;
use crate::audit::AuditedRequest;
use crate::caller::{Caller, CallerRequest};

/// A collector that gives these answers, and takes everything after them.
#[derive(Debug)]
struct PlayedCollector(Mutex<VecDeque<Result<Bytes, CollectorError>>>);

impl TraceCollector for PlayedCollector {
    fn post(&self, _body: Bytes) -> BoxFuture<'_, Result<Bytes, CollectorError>> {
        let answer = self.0.lock().pop_front();
        ready(answer.unwrap_or(Ok(Bytes::new()))).boxed()
    }
}

fn traces_to(answers: &[Result<Bytes, CollectorError>]) -> Traces {
    let (host, _disk) = bosun_host_testing::host(1, WallTime::UNIX_EPOCH);
    let settings = TraceSettings {
        collector: Arc::new(PlayedCollector(Mutex::new(answers.iter().cloned().collect()))),
        resource: Vec::new(),
        sampler: TraceSampler {
            follows_clients: true,
            share: 1.0,
        },
    };
    Traces::new(settings, &host)
}

/// Routes that create a Job, and answer with the header for another server.
async fn create_job(_request: CallerRequest) -> Result<Response<Body>, Infallible> {
    name_request(&AccessRequest {
        verb: "create",
        target: AccessTarget::Object(AccessedObject {
            resource: "jobs",
            namespace: "shop",
            ..AccessedObject::default()
        }),
    });
    timed("commit", ready(())).await;
    let mut answer = Response::new(Body::empty());
    continue_trace(answer.headers_mut());
    Ok(answer)
}

/// Sends a request with this header. Returns the spans, and the header for another server.
async fn sent(path: &str, trace_parent: &str) -> (Vec<Span>, String) {
    let routes = BoxCloneService::new(tower::service_fn(create_job));
    sent_to(routes, path, trace_parent).await
}

async fn sent_to(
    routes: BoxCloneService<CallerRequest, Response<Body>, Infallible>,
    path: &str,
    trace_parent: &str,
) -> (Vec<Span>, String) {
    let traces = traces_to(&[]);
    let request = Request::post(path)
        .header("traceparent", trace_parent)
        .extension(Encryption::Tls);
    let request = CallerRequest {
        caller: Caller::Owner,
        audited: AuditedRequest::default(),
        request: request.body(Body::empty()).unwrap(),
    };
    let answer = traced(routes, Some(&traces)).oneshot(request).await.unwrap();
    let header = answer.headers().get("traceparent");
    let header = header.map_or("", |header| header.to_str().unwrap());
    (traces.take(SPANS_WAITING_MAX), header.to_owned())
}

#[tokio::test]
async fn a_request_continues_the_trace_of_its_client() {
    let client = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7";
    let path = "/apis/batch/v1/namespaces/shop/jobs";
    let (spans, header) = sent(path, &format!("{client}-01")).await;
    let [commit, request] = spans.as_slice() else {
        panic!("{spans:?}")
    };
    assert_eq!((&*commit.name, &*request.name), ("commit", "create jobs"));
    assert_eq!(
        (commit.parent, request.parent),
        (Some(request.id), Some(0x00f0_67aa_0ba9_02b7))
    );
    assert_eq!(header, format!("{}-{:016x}-01", &client[..35], request.id));
    let status = ("http.response.status_code", Attribute::Number(200));
    assert!(request.attributes.contains(&status), "{request:?}");
    let scheme = ("url.scheme", Attribute::from("https"));
    assert!(request.attributes.contains(&scheme), "{request:?}");

    // The client does not want it.
    let (spans, header) = sent(path, &format!("{client}-00")).await;
    assert!(spans.is_empty() && header.ends_with("-00"), "{spans:?} {header}");
    // This is not about objects.
    assert_eq!(sent("/metrics", "").await, (Vec::new(), String::new()));
}

async fn delete_many(_request: CallerRequest) -> Result<Response<Body>, Infallible> {
    for _ in 0..10 * PARTS_MAX {
        timed("commit", ready(())).await;
    }
    Ok(Response::new(Body::empty()))
}

/// The deletion of all objects in a large namespace took the room of all other spans.
#[tokio::test]
async fn a_request_that_commits_many_changes_has_few_spans() {
    let routes = BoxCloneService::new(tower::service_fn(delete_many));
    let (spans, _) = sent_to(routes, "/api/v1/namespaces/shop/pods", "").await;
    assert_eq!(spans.len(), PARTS_MAX + 1);
}

fn spans(count: usize) -> Vec<Span> {
    let span = Span {
        trace_id: 1,
        id: 1,
        parent: None,
        name: "job".to_owned(),
        kind: SpanKind::Internal,
        start: Time::default(),
        end: Time::default(),
        attributes: Vec::new(),
        failure: None,
    };
    vec![span; count]
}

fn counts(traces: &Traces) -> (u64, u64) {
    let count = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
    (count(&traces.0.sent), count(&traces.0.lost))
}

#[tokio::test(start_paused = true)]
async fn a_batch_is_repeated_until_the_collector_answers() {
    let down = || Err(CollectorError::Unavailable("down".to_owned()));
    let refused = || Err(CollectorError::Refused("too old".to_owned()));
    let traces = traces_to(&[down(), down(), Ok(Bytes::new()), refused()]);
    let mut exporter = Exporter::new(traces.clone());
    traces.add(spans(1_001));
    assert!(
        timeout(Duration::from_mins(1), exporter.run()).await.is_err(),
        "it goes on for ever"
    );
    assert_eq!(counts(&traces), (1_000, 1));
    traces.add(spans(2));
    exporter.finish().await;
    assert_eq!(counts(&traces), (1_002, 1));
}

#[tokio::test(start_paused = true)]
async fn what_waits_for_a_collector_that_is_down_has_a_limit() {
    let down = Err(CollectorError::Unavailable("down".to_owned()));
    let traces = traces_to(&[down]);
    traces.add(spans(SPANS_WAITING_MAX));
    traces.add(spans(5));
    // The server ends, and does not try it again.
    Exporter::new(traces.clone()).finish().await;
    assert_eq!(counts(&traces), (0, 5));
}

#[tokio::test(start_paused = true)]
async fn a_collector_gets_the_pause_that_it_asks_for() {
    let traces = traces_to(&[Err(CollectorError::Throttled(
        "busy".to_owned(),
        Duration::from_mins(5),
    ))]);
    traces.add(spans(1));
    let mut exporter = Exporter::new(traces.clone());
    let mut running = Box::pin(exporter.run());
    for (minutes, expected) in [(4, (0, 0)), (2, (1, 0))] {
        assert!(timeout(Duration::from_mins(minutes), &mut running).await.is_err());
        assert_eq!(counts(&traces), expected);
    }
}

#[tokio::test(start_paused = true)]
async fn spans_that_a_collector_rejects_in_a_successful_answer_are_lost() {
    // partial_success {rejected_spans: 2, error_message: "old"}
    let traces = traces_to(&[Ok(Bytes::from_static(b"\x0a\x07\x08\x02\x12\x03old"))]);
    traces.add(spans(5));
    Exporter::new(traces.clone()).finish().await;
    assert_eq!(counts(&traces), (3, 2));
}
