//! Forwarding: any server answers any client. A request that needs the leader is passed on to it unchanged, and so is
//! the response.
//!
//! Forwarding works on HTTP requests, beneath gRPC and the Kubernetes API. So deadlines, metadata, trailers and streams
//! in both directions pass through, and a client that disconnects ends the request on the leader, too. [`leader_calls`]
//! says which requests need the leader.
//!
//! Heartbeats of agents are the exception: a server bundles them (`nodes/heartbeats/relay.rs`).
//!
//! Without a leader, a request waits about as long as an election takes. It is only sent again if the first attempt did
//! nothing (the leader was unreachable, or said that it no longer leads), or if repeating it does no harm.

mod leader_calls;
mod replayable_body;
mod send;
#[cfg(test)]
mod tests;

use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use bosun_core::refusal::Refusal;
use bosun_host::{Entropy, Host};
use bosun_raft::{Leader, Leadership, ServerId, change_before};
use http::{HeaderValue, Request, Response, StatusCode};
use tokio::sync::watch;
use tokio::time::Instant;
use tonic::body::Body;
use tonic::{Code, Status};
use tower::{Service, ServiceExt};

use leader_calls::{LeaderCall, leader_call};
use replayable_body::ReplayableBody;

use super::interceptor::{CallerRoutes, Intercepted, Interceptor, PendingResponse};
use super::protocol::Protocol;
use crate::caller::CallerRequest;
use crate::headers::{FORWARDED_BY, NOT_LED, REQUEST_ID, UNDECIDED};
use crate::leader_channel::{Destination, LeaderChannel};
use crate::replica::Outage;

/// How long a request waits for a leader that accepts it: several elections on an idle machine.
const LEADER_SEARCH_MAX: Duration = Duration::from_secs(1);
/// The pause before the next attempt. A change of leader ends it early.
const RETRY_PAUSE: Duration = Duration::from_millis(20);

/// What forwarding needs to know. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Forwarder {
    server_id: ServerId,
    leadership: watch::Receiver<Leadership>,
    outages: watch::Receiver<Option<Outage>>,
    channel: LeaderChannel,
    entropy: Arc<dyn Entropy>,
}

/// The result of sending a request once.
enum Attempt {
    Answered(Response<Body>),
    /// Nothing was done. Contains the response for the client in case of no further attempt.
    NotDone(Response<Body>),
    /// It may have been done or not. Contains the response for the client in case of no further attempt.
    Unknown(Response<Body>),
}

impl Forwarder {
    /// A forwarder for the server with this number.
    pub(crate) fn new(server_id: ServerId, leadership: watch::Receiver<Leadership>, host: &Host) -> Self {
        Self {
            server_id,
            leadership,
            outages: watch::channel(None).1,
            channel: LeaderChannel::new(Arc::clone(&host.network)),
            entropy: Arc::clone(&host.entropy),
        }
    }

    /// The same, which also tells clients why there is no leader.
    pub(crate) fn with_outages(self, outages: watch::Receiver<Option<Outage>>) -> Self {
        Self { outages, ..self }
    }

    /// Has the leader answer a request. If this server leads, `inner` does it.
    async fn answer<S>(&self, inner: S, request: CallerRequest, call: LeaderCall) -> Response<Body>
    where
        S: Service<CallerRequest, Response = Response<Body>, Error = std::convert::Infallible> + Clone,
    {
        let (caller, audited) = (request.caller, request.audited);
        let (mut head, body) = request.request.into_parts();
        let protocol = Protocol::of(head.uri.path());
        // A stream of the Jobs service may begin with a write.
        if matches!(call, LeaderCall::Write | LeaderCall::Subscription) {
            (head.headers.entry(REQUEST_ID)).or_insert_with(|| self.new_request_id());
        }
        let was_forwarded = head.headers.contains_key(FORWARDED_BY);
        let mut content = match call {
            LeaderCall::Upload | LeaderCall::Stream => ReplayableBody::Streaming(Some(body)),
            LeaderCall::Write | LeaderCall::Change | LeaderCall::Idempotent | LeaderCall::Subscription => {
                match ReplayableBody::keep(body).await {
                    Ok(content) => content,
                    Err(status) => {
                        let why = format!("the request ended early: {}", status.message());
                        return protocol.refused(Refusal::BadRequest(why));
                    }
                }
            }
        };
        let (mut leadership, mut deadline) = (self.leadership.clone(), None);
        // The response of an attempt with an unknown outcome. It stays valid if a later attempt finds no leader.
        let mut in_doubt = None;
        loop {
            let seen = leadership.borrow_and_update().clone();
            let refused = match Destination::of(&seen, self.server_id) {
                Destination::NoLeader => no_leader(protocol),
                Destination::Leader(leader) if was_forwarded => not_leader(protocol, &leader),
                destination => {
                    let Some((body, guard)) = content.take() else {
                        return no_leader(protocol);
                    };
                    let request = CallerRequest {
                        caller: caller.clone(),
                        audited: audited.clone(),
                        request: Request::from_parts(head.clone(), body),
                    };
                    let attempt = match destination {
                        Destination::Leader(leader) => {
                            // Large, and the leader never needs it.
                            Box::pin(self.send(&leader, seen.term, request, call, guard)).await
                        }
                        Destination::ThisServer | Destination::NoLeader => {
                            let Ok(response) = inner.clone().oneshot(request).await;
                            classify(response)
                        }
                    };
                    match attempt {
                        // A later refusal does not undo the earlier attempt either.
                        Attempt::Answered(response) if is_refused_for_now(&response) => {
                            return in_doubt.unwrap_or(response);
                        }
                        Attempt::Answered(response) => return response,
                        Attempt::NotDone(response) => response,
                        Attempt::Unknown(response) => match call {
                            LeaderCall::Write | LeaderCall::Idempotent | LeaderCall::Subscription => {
                                in_doubt = Some(response);
                                no_leader(protocol)
                            }
                            LeaderCall::Change | LeaderCall::Upload | LeaderCall::Stream => return response,
                        },
                    }
                }
            };
            let deadline = *deadline.get_or_insert_with(|| Instant::now() + LEADER_SEARCH_MAX);
            let stays = was_forwarded && !self.may_lead_soon(&seen);
            if stays || !content.is_left() || Instant::now() >= deadline {
                return in_doubt.unwrap_or_else(|| self.explain(protocol, refused));
            }
            let pause = deadline.min(Instant::now() + self.pause(&seen));
            // The leader is looked up again, whatever has ended the pause.
            change_before(&mut leadership, pause).await;
        }
    }

    /// The response to a request that no leader has accepted. Says why there is none, if that is known.
    fn explain(&self, protocol: Protocol, refused: Response<Body>) -> Response<Body> {
        match &*self.outages.borrow() {
            Some(outage) => protocol.refused(Refusal::NotLed(outage.to_string())),
            None => refused,
        }
    }

    /// For clients that send no request id. It makes it safe for this server to repeat the write.
    fn new_request_id(&self) -> HeaderValue {
        let id = self.entropy.uuid().to_string();
        HeaderValue::from_str(&id).expect("a UUID is ASCII")
    }

    /// The pause before the next attempt. If there was no leader to send the request to, only a change of leader helps.
    /// Thousands of reports may wait for that, so they do not wake up again and again.
    fn pause(&self, seen: &Leadership) -> Duration {
        match Destination::of(seen, self.server_id) {
            Destination::NoLeader => LEADER_SEARCH_MAX,
            Destination::Leader(_) | Destination::ThisServer => RETRY_PAUSE,
        }
    }

    fn may_lead_soon(&self, seen: &Leadership) -> bool {
        seen.leader
            || seen
                .current
                .as_ref()
                .is_some_and(|leader| leader.server_id == self.server_id)
    }
}

fn classify(response: Response<Body>) -> Attempt {
    let is_marked = |mark| response.headers().contains_key(mark);
    if is_marked(NOT_LED) {
        Attempt::NotDone(response)
    } else if is_marked(UNDECIDED) {
        Attempt::Unknown(response)
    } else {
        Attempt::Answered(response)
    }
}

/// Whether the response says that nothing was done and a retry may succeed.
fn is_refused_for_now(response: &Response<Body>) -> bool {
    let status = Status::from_header_map(response.headers());
    matches!(
        response.status(),
        StatusCode::SERVICE_UNAVAILABLE | StatusCode::TOO_MANY_REQUESTS
    ) || status.is_some_and(|status| matches!(status.code(), Code::Unavailable | Code::ResourceExhausted))
}

fn no_leader(protocol: Protocol) -> Response<Body> {
    let message = "no server leads just now: try again shortly";
    protocol.refused(Refusal::NotLed(message.into()))
}

fn not_leader(protocol: Protocol, leader: &Leader) -> Response<Body> {
    let message = format!(
        "this server does not lead; the leader is at {}",
        leader.server.address
    );
    protocol.refused(Refusal::NotLed(message))
}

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
