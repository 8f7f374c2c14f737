//! Sends a request to the leader.

use bosun_client::innermost_cause;
use bosun_core::refusal::Refusal;
use bosun_raft::Leader;
use http::{HeaderValue, Response};
use tonic::Status;
use tonic::body::Body;
use tower::ServiceExt;

use super::leader_calls::LeaderCall;
use super::replayable_body::SendGuard;
use super::{Attempt, Forwarder, classify};
use crate::api::authentication::remove_checked_headers;
use crate::api::ended_stream::end_when;
use crate::api::protocol::Protocol;
use crate::caller::CallerRequest;
use crate::headers::{CALLER, CLIENT, FORWARDED_BY};
use crate::leader_channel::leader_changed;
use crate::refusals::status_of;
use crate::traces::continue_trace;

impl Forwarder {
    /// Sends a request to the leader of `term`. Gives up when another server leads, because the old leader may never
    /// answer.
    pub(super) async fn send(
        &self,
        leader: &Leader,
        term: u64,
        request: CallerRequest,
        call: LeaderCall,
        guard: SendGuard,
    ) -> Attempt {
        let CallerRequest {
            caller,
            audited,
            mut request,
        } = request;
        let protocol = Protocol::of(request.uri().path());
        let mark = HeaderValue::from(self.server_id);
        let headers = request.headers_mut();
        remove_checked_headers(headers);
        headers.insert(FORWARDED_BY, mark);
        headers.insert(CALLER, caller.to_header());
        headers.remove(CLIENT);
        if let Some(client) = audited.pass_on() {
            headers.insert(CLIENT, client);
        }
        continue_trace(headers);
        let address = &leader.server.address;
        let channel = if call.may_stall(request.uri().path()) {
            self.channel.separate(address)
        } else {
            self.channel.shared(address)
        };
        let channel = match channel {
            Ok(channel) => channel,
            Err(error) => return failed_attempt(protocol, leader, &error.to_string(), &guard, call),
        };
        let sent = tokio::select! {
            answer = channel.oneshot(request) => answer,
            () = leader_changed(&self.leadership, leader.server_id, term) => {
                return failed_attempt(protocol, leader, "it no longer leads", &guard, call);
            }
        };
        let response = match sent {
            Ok(response) => response,
            Err(error) => return failed_attempt(protocol, leader, &innermost_cause(&error), &guard, call),
        };
        classify(match call {
            LeaderCall::Write
            | LeaderCall::Change
            | LeaderCall::Idempotent
            | LeaderCall::Upload
            | LeaderCall::Stream => response,
            LeaderCall::Subscription => {
                let forwarder = self.clone();
                let server_id = leader.server_id;
                let over = async move {
                    leader_changed(&forwarder.leadership, server_id, term).await;
                    status_of(Refusal::NotLed("the lead has changed: ask again".into()))
                };
                let broken = |error: &Status| {
                    let why = innermost_cause(error);
                    status_of(Refusal::Unavailable(format!(
                        "the connection to the leader was lost: {why}"
                    )))
                };
                response.map(|body| end_when(protocol, body, over, broken))
            }
        })
    }
}

fn failed_attempt(
    protocol: Protocol,
    leader: &Leader,
    why: &str,
    guard: &SendGuard,
    call: LeaderCall,
) -> Attempt {
    let server = &leader.server;
    if !guard.withdraw() {
        let why = format!("the leader, {server}, did not answer: {why}");
        return Attempt::Unknown(undecided(protocol, call, why));
    }
    let message = format!("the leader, {server}, cannot be reached: {why}");
    Attempt::NotDone(protocol.refused(Refusal::NotLed(message)))
}

fn undecided(protocol: Protocol, call: LeaderCall, why: String) -> Response<Body> {
    let refusal = match call {
        LeaderCall::Write | LeaderCall::Change => {
            Refusal::Undecided(format!("{why}; whether the change was made is not known"))
        }
        LeaderCall::Stream => {
            Refusal::Undecided(format!("{why}; it is not known whether the stream was opened"))
        }
        LeaderCall::Idempotent | LeaderCall::Subscription | LeaderCall::Upload => Refusal::Unavailable(why),
    };
    protocol.refused(refusal)
}
