//! Forwarding between servers whose lead is told by the test. Real HTTP/2, over pipes in memory.

use std::convert::Infallible;
use std::sync::Arc;

use bosun_host_testing::Pipes;
use bytes::Bytes;
use futures::future::BoxFuture;
use futures::{FutureExt, stream};
use http::{HeaderMap, HeaderValue};
use http_body::Frame;
use http_body_util::{BodyExt, Full, StreamBody};
use parking_lot::Mutex;
use tokio::sync::oneshot;
use tower::service_fn;

use super::*;
use crate::audit::AuditedRequest;
use crate::caller::{Caller, CallsFor, Requester};
use crate::refusals::status_of;
use crate::test_leadership::{led_by, server};

const CREATE: &str = "/bosun.api.v1.Objects/Create";
const CHANGE: &str = "/bosun.api.v1.Cluster/JoinServer";
const SEND_LOGS: &str = "/bosun.node.v1.NodeAgents/SendLogs";
const REPORT: &str = "/bosun.node.v1.NodeAgents/Report";
const WAIT: &str = "/bosun.api.v1.Jobs/Wait";
const LIST: &str = "/bosun.api.v1.Objects/List";

/// What a server was asked: path, headers, content.
type Asked = Arc<Mutex<Vec<(String, HeaderMap, Bytes)>>>;
type Routes = tower::util::BoxCloneService<CallerRequest, Response<Body>, Infallible>;

/// A server as forwarding sees it.
struct TestServer {
    lead: watch::Sender<Leadership>,
    service: Forwarding<Routes>,
    asked: Asked,
}

impl TestServer {
    async fn ask(&self, path: &str) -> Response<Body> {
        self.service
            .clone()
            .oneshot(CallerRequest {
                caller: Caller::Anybody,
                audited: AuditedRequest::default(),
                request: request(path),
            })
            .await
            .unwrap()
    }
}

fn request(path: &str) -> Request<Body> {
    Request::post(format!("http://here{path}"))
        .header("content-type", "application/grpc")
        .header("te", "trailers")
        .header("x-note", "kept")
        .header("bosun-caller", "somebody else")
        .header("host", "here")
        .header("origin", "http://here")
        .header("grpc-timeout", "90S")
        .body(Body::new(Full::new(Bytes::from_static(b"question"))))
        .unwrap()
}

/// A server that answers what reaches its routes with `answer`.
fn peer<A>(network: &Arc<Pipes>, server_id: u64, leader: Option<u64>, answer: A) -> TestServer
where
    A: Fn() -> BoxFuture<'static, Response<Body>> + Clone + Send + Sync + 'static,
{
    let asked = Asked::default();
    let noted = Arc::clone(&asked);
    let inner = service_fn(move |CallerRequest { request, .. }: CallerRequest| {
        let (answer, noted) = (answer.clone(), Arc::clone(&noted));
        async move {
            let (head, body) = request.into_parts();
            let content = body.collect().await.unwrap().to_bytes();
            noted
                .lock()
                .push((head.uri.path().to_owned(), head.headers, content));
            Ok::<_, Infallible>(answer().await)
        }
    });
    let (lead, leadership) = watch::channel(led_by(server_id, leader));
    let forwarder = Forwarder::new(
        server_id,
        leadership,
        &Host {
            network: network.clone(),
            ..bosun_host_testing::host(server_id, bosun_host::WallTime::UNIX_EPOCH).0
        },
    );
    let service = Forwarding::new(forwarder, Routes::new(inner));
    let incoming = network.serve(&server(server_id).server.address);
    let anybody = Requester::new(Caller::Anybody, &HeaderMap::new(), AuditedRequest::default());
    let serving = tonic::transport::Server::builder()
        .serve_with_incoming(CallsFor::new(anybody, service.clone()), incoming);
    tokio::spawn(serving);
    TestServer { lead, service, asked }
}

/// A good answer of one message, with trailers.
fn good() -> BoxFuture<'static, Response<Body>> {
    async {
        let mut trailers = HeaderMap::new();
        trailers.insert("grpc-status", HeaderValue::from_static("0"));
        let frames = [
            Frame::data(Bytes::from_static(b"answer")),
            Frame::trailers(trailers),
        ];
        let body = StreamBody::new(stream::iter(frames.map(Ok::<_, Status>)));
        Response::new(Body::new(body))
    }
    .boxed()
}

/// An answer that never comes.
fn silence() -> BoxFuture<'static, Response<Body>> {
    std::future::pending().boxed()
}

/// A stream that stays open without a word.
fn open_stream() -> BoxFuture<'static, Response<Body>> {
    let frames = stream::pending::<Result<Frame<Bytes>, Status>>();
    async { Response::new(Body::new(StreamBody::new(frames))) }.boxed()
}

/// Content and status of an answer, wherever the status stands.
async fn read(response: Response<Body>) -> (Bytes, Code) {
    let (head, body) = response.into_parts();
    let collected = body.collect().await.unwrap();
    let trailers = collected.trailers().cloned().unwrap_or_default();
    let status = Status::from_header_map(&trailers).or_else(|| Status::from_header_map(&head.headers));
    (collected.to_bytes(), status.unwrap().code())
}

fn asked(peer: &TestServer) -> usize {
    peer.asked.lock().len()
}

#[tokio::test]
async fn what_needs_the_leader_goes_there_and_back_unchanged_and_the_rest_stays() {
    let network = Arc::new(Pipes::default());
    let here = peer(&network, 1, Some(2), good);
    let leader = peer(&network, 2, Some(2), good);
    for path in [CREATE, REPORT] {
        assert_eq!(
            read(here.ask(path).await).await,
            (Bytes::from_static(b"answer"), Code::Ok)
        );
    }
    assert_eq!((asked(&here), asked(&leader)), (0, 2));
    let (path, headers, content) = leader.asked.lock()[0].clone();
    assert_eq!(
        (path.as_str(), content.as_ref()),
        (CREATE, b"question".as_slice())
    );
    for (name, value) in [("x-note", "kept"), ("grpc-timeout", "90S"), (FORWARDED_BY, "1")] {
        assert_eq!(headers[name], value);
    }
    // The leader compares them with its own address.
    assert!(!headers.contains_key("origin") && !headers.contains_key("host"));
    assert_eq!(
        headers["bosun-caller"], "anybody",
        "only the server says who calls"
    );
    here.ask(LIST).await;
    assert_eq!((asked(&here), asked(&leader)), (1, 2));
}

#[tokio::test(start_paused = true)]
async fn while_nobody_leads_a_request_waits_a_while() {
    let network = Arc::new(Pipes::default());
    let here = peer(&network, 1, None, good);
    let leader = peer(&network, 2, Some(2), good);
    let begun = Instant::now();
    let response = here.ask(CREATE).await;
    assert!(response.headers().contains_key(NOT_LED));
    assert_eq!(read(response).await.1, Code::Unavailable);
    assert!(begun.elapsed() >= LEADER_SEARCH_MAX && begun.elapsed() < LEADER_SEARCH_MAX * 2);
    // Its leader is dead: refused connections are no answer either, until it hears of the next one.
    here.lead.send_replace(led_by(1, Some(3)));
    let (answer, ()) = tokio::join!(here.ask(CREATE), async {
        tokio::time::sleep(LEADER_SEARCH_MAX / 2).await;
        here.lead.send_replace(led_by(1, Some(2)));
    });
    assert_eq!(read(answer).await.1, Code::Ok);
    assert_eq!(asked(&leader), 1);
}

#[tokio::test(start_paused = true)]
async fn a_forwarded_request_goes_no_further_and_is_done_once_when_the_leader_is_found() {
    let network = Arc::new(Pipes::default());
    let [here, other] = [(1, 2), (2, 1)].map(|(node, leader)| peer(&network, node, Some(leader), good));
    let response = here.ask(CREATE).await;
    assert!(response.headers().contains_key(NOT_LED));
    assert_eq!((asked(&here), asked(&other)), (0, 0));
    let (answer, ()) = tokio::join!(here.ask(CREATE), async {
        tokio::time::sleep(LEADER_SEARCH_MAX / 2).await;
        other.lead.send_replace(led_by(2, Some(2)));
    });
    assert_eq!(read(answer).await.1, Code::Ok);
    assert_eq!((asked(&here), asked(&other)), (0, 1));
}

#[tokio::test(start_paused = true)]
async fn a_lead_lost_meanwhile_leaves_a_change_undecided_and_ends_streams() {
    let network = Arc::new(Pipes::default());
    let here = peer(&network, 1, Some(2), good);
    let leader = peer(&network, 2, Some(2), silence);
    for (path, code) in [(CHANGE, Code::DeadlineExceeded), (SEND_LOGS, Code::Unavailable)] {
        let before = asked(&leader);
        let (answer, ()) = tokio::join!(here.ask(path), async {
            while asked(&leader) == before {
                tokio::task::yield_now().await;
            }
            here.lead.send_replace(led_by(1, None));
        });
        assert_eq!(read(answer).await.1, code, "{path}");
        here.lead.send_replace(led_by(1, Some(2)));
    }
    peer(&network, 3, Some(3), open_stream);
    here.lead.send_replace(led_by(1, Some(3)));
    let session = here.ask(WAIT).await;
    here.lead.send_replace(led_by(1, Some(2)));
    assert_eq!(read(session).await.1, Code::Unavailable);
}

/// Agents took the broken stream for the death of their own server. All of them connected to another one.
#[tokio::test(start_paused = true)]
async fn a_session_whose_leader_breaks_off_ends_with_a_status() {
    let network = Arc::new(Pipes::default());
    let here = peer(&network, 1, Some(2), good);
    peer(&network, 2, Some(2), || {
        let frames = stream::once(async {
            tokio::time::sleep(Duration::from_secs(1)).await;
            Err::<Frame<Bytes>, _>(Status::internal("broken"))
        });
        async { Response::new(Body::new(StreamBody::new(frames))) }.boxed()
    });
    assert_eq!(read(here.ask(WAIT).await).await.1, Code::Unavailable);
}

#[tokio::test(start_paused = true)]
async fn a_write_whose_leader_died_is_repeated_at_the_next_under_the_same_id() {
    let network = Arc::new(Pipes::default());
    let here = peer(&network, 1, Some(2), good);
    let old = peer(&network, 2, Some(2), silence);
    let new = peer(&network, 3, Some(3), good);
    let (answer, ()) = tokio::join!(here.ask(CREATE), async {
        while asked(&old) == 0 {
            tokio::task::yield_now().await;
        }
        here.lead.send_replace(led_by(1, None));
        tokio::time::sleep(LEADER_SEARCH_MAX / 2).await;
        here.lead.send_replace(led_by(1, Some(3)));
    });
    assert_eq!(read(answer).await.1, Code::Ok);
    let id_of = |peer: &TestServer| peer.asked.lock()[0].1[REQUEST_ID].clone();
    assert_eq!(id_of(&old), id_of(&new));
}

/// It had been done: a client that believed the refusal lost sight of its write.
#[tokio::test(start_paused = true)]
async fn a_write_whose_leader_died_is_not_refused_when_no_other_is_found() {
    let network = Arc::new(Pipes::default());
    let here = peer(&network, 1, Some(2), good);
    let old = peer(&network, 2, Some(2), silence);
    let (answer, ()) = tokio::join!(here.ask(CREATE), async {
        while asked(&old) == 0 {
            tokio::task::yield_now().await;
        }
        here.lead.send_replace(led_by(1, None));
    });
    assert!(answer.headers().contains_key(UNDECIDED));
    assert_eq!(read(answer).await.1, Code::DeadlineExceeded);
}

/// A server with an empty disk under the address of a leader that had written it said so, and the client believed it.
#[tokio::test(start_paused = true)]
async fn a_write_whose_leader_died_is_not_refused_because_the_next_one_cannot_take_it() {
    for (refusal, code) in [
        (Refusal::Unavailable("shutting down".into()), Code::Unavailable),
        (Refusal::Overloaded("too many".into()), Code::ResourceExhausted),
    ] {
        let network = Arc::new(Pipes::default());
        let here = peer(&network, 1, Some(2), good);
        let old = peer(&network, 2, Some(2), silence);
        let next = peer(&network, 3, Some(3), move || {
            let refusal = refusal.clone();
            async { status_of(refusal).into_http() }.boxed()
        });
        let (answer, ()) = tokio::join!(here.ask(CREATE), async {
            while asked(&old) == 0 {
                tokio::task::yield_now().await;
            }
            here.lead.send_replace(led_by(1, Some(3)));
        });
        assert_eq!(asked(&next), 1);
        assert!(answer.headers().contains_key(UNDECIDED));
        // What nobody had tried before is refused as it is.
        assert_eq!(read(here.ask(CREATE).await).await.1, code);
    }
}

#[tokio::test]
async fn a_client_that_goes_away_ends_what_it_asked_of_the_leader() {
    let network = Arc::new(Pipes::default());
    let here = peer(&network, 1, Some(2), good);
    let (sender, ended) = oneshot::channel::<()>();
    let held = Arc::new(Mutex::new(Some(sender)));
    let leader = peer(&network, 2, Some(2), move || {
        let held = held.lock().take();
        async move {
            std::future::pending::<()>().await;
            drop(held);
            good().await
        }
        .boxed()
    });
    let asking = async {
        while asked(&leader) == 0 {
            tokio::task::yield_now().await;
        }
    };
    tokio::select! {
        _ = here.ask(CREATE) => panic!("the leader does not answer"),
        () = asking => {}
    }
    // The other end is dropped with the request there.
    assert!(ended.await.is_err());
}

#[tokio::test]
async fn a_refusal_of_the_leader_ends_with_its_headers() {
    let network = Arc::new(Pipes::default());
    let here = peer(&network, 1, Some(2), good);
    let _leader = peer(&network, 2, Some(2), || {
        async { Status::not_found("none").into_http() }.boxed()
    });
    for path in [CREATE, CHANGE, SEND_LOGS, REPORT, WAIT] {
        let response = here.ask(path).await;
        assert!(http_body::Body::is_end_stream(response.body()), "{path}");
        assert_eq!(read(response).await.1, Code::NotFound);
    }
}
