//! Answers what would happen if nodes died. One answer is computed at a time, on a thread of its own, so that the leader's decisions
//! never wait for it.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use bosun_controllers::what_if::{Voter, WhatIf};
use bosun_core::access::rbac::AccessRequest;
use bosun_core::refusal::Refusal;
use bosun_proto::Kind;
use bosun_proto::api::NodeLossRequest;
use bosun_proto::previews_v1::NodeLossReport;
use bosun_raft::Member;
use tokio::sync::Mutex;
use tokio::time::timeout;

use super::operations::Operations;
use crate::nodes::heartbeats::{TimeoutSettings, timeouts_in_force};
use crate::replica::Freshness;

/// The time for checking each node in turn.
const EACH_NODE_TIME: Duration = Duration::from_secs(2);
/// The time for the nodes that a request names.
const NAMED_NODES_TIME: Duration = Duration::from_secs(10);
/// This many rounds of the trials get the longer time, so that a busy server still checks a small cluster.
const ROUNDS_MIN: u32 = 1_000;
/// How long a request waits for earlier ones.
const TURN_TIMEOUT: Duration = Duration::from_secs(10);
/// A server that has not answered the leader for this long counts as dead already.
const SILENCE_MAX: Duration = Duration::from_secs(5);

/// What a server needs for previews, besides its state.
pub(crate) struct Previews {
    timeouts: TimeoutSettings,
    turn: Arc<Mutex<()>>,
}

impl Previews {
    pub(crate) fn new(timeouts: TimeoutSettings) -> Self {
        Self {
            timeouts,
            turn: Arc::default(),
        }
    }
}

/// A preview is a summary of pods, so it needs the right to list them.
pub(super) fn access(namespace: &str) -> AccessRequest<'_> {
    AccessRequest::on_kind("list", Kind::Pod, namespace, "")
}

impl Operations {
    /// The preview, as far as the requester may list its objects.
    pub(crate) async fn node_loss(&self, request: NodeLossRequest) -> Result<NodeLossReport, Refusal> {
        let turn = timeout(TURN_TIMEOUT, Arc::clone(&self.previews().turn).lock_owned()).await;
        let turn = turn
            .map_err(|_| Refusal::Overloaded("the server computes other previews; try again".to_owned()))?;
        let snapshot = self.snapshot(Freshness::MostRecent).await?;
        let timeouts = timeouts_in_force(&self.previews().timeouts, &snapshot);
        let voters: Vec<Voter> = self.replica().raft().members().voters().map(voter).collect();
        let (now, clock, authorization) = (
            self.replica().now(),
            Arc::clone(&self.host().clock),
            self.authorization().clone(),
        );
        let time = if request.nodes.is_empty() {
            EACH_NODE_TIME
        } else {
            NAMED_NODES_TIME
        };
        let work = move || {
            // The turn ends with the work, also if the client has gone.
            let _turn = turn;
            let (start, rounds) = (clock.instant(), std::cell::Cell::new(0));
            let question = WhatIf {
                snapshot: &snapshot,
                now,
                not_ready_after: timeouts.not_ready_after,
                lost_after: timeouts.lost_after,
                voters: &voters,
                shows: &|kind, namespace| {
                    (request.namespace.is_empty() || request.namespace == namespace)
                        && authorization.may_list(&snapshot, kind, namespace)
                },
                has_time: &|| {
                    rounds.set(rounds.get() + 1);
                    clock.instant()
                        < start
                            + if rounds.get() < ROUNDS_MIN {
                                NAMED_NODES_TIME
                            } else {
                                time
                            }
                },
            };
            if request.nodes.is_empty() {
                Ok(question.each_dies())
            } else {
                question.these_die(&request.nodes)
            }
        };
        let answer = self.host().workers.run("preview", work).await;
        answer.map_err(|error| Refusal::Unavailable(format!("cannot compute the preview: {error}")))?
    }
}

fn voter(member: &Member) -> Voter {
    let host = member
        .server
        .address
        .rsplit_once(':')
        .map_or("", |(host, _)| host);
    let is_loopback = host.parse::<IpAddr>().is_ok_and(|address| address.is_loopback());
    Voter {
        name: member.server.name.clone(),
        host: if is_loopback { "" } else { host }.to_owned(),
        is_silent: member.heard.is_some_and(|ago| ago >= SILENCE_MAX),
    }
}
