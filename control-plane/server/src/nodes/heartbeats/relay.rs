//! Passes heartbeats on to the leader, in bundles and on an urgent connection of raft.
//!
//! Agents send thousands of heartbeats in a second. A call for each would keep the leader busy, and on a connection with other
//! requests they would wait behind those. An agent gets its answer only after the leader has answered the bundle.
//!
//! The relay opens no connection itself. When thousands of agents connect, its handshake would wait behind theirs for many seconds.

use std::mem::take;
use std::sync::Arc;
use std::time::Duration;

use bosun_host::{Host, Workers};
use bosun_proto::node::relayed_heartbeats_client::RelayedHeartbeatsClient;
use bosun_proto::node::{HeartbeatBundle, HeartbeatBundleResponse, HeartbeatResponse, RelayedHeartbeat};
use bosun_raft::{Leader, Leadership, ServerId};
use futures::FutureExt;
use parking_lot::{Mutex, MutexGuard};
use prost::Message as _;
use tokio::sync::{Semaphore, oneshot, watch};
use tokio::time::{sleep, timeout};
use tonic::Status;
use tonic::transport::Channel;

use crate::leader_channel::{Destination, leader_changed};

/// How long the first heartbeat of a bundle waits for others. Agents allow their servers much more time than that.
const BUNDLE_PAUSE: Duration = Duration::from_millis(20);
/// A bundle of this size waits no longer. Some heartbeats have the usage of hundreds of containers, and the leader answers none of a bundle
/// before it has all of it.
const BUNDLE_BYTES_MAX: usize = 256 << 10;
/// How long the leader may take to answer. Raft needs up to 3 s to replace a silent connection. Meanwhile agents send hedged heartbeats.
const ANSWER_MAX: Duration = Duration::from_secs(1);

/// Returns the connection to a leader; `None` if its address is malformed.
pub(super) type ChannelTo = Arc<dyn Fn(&Leader) -> Option<Channel> + Send + Sync>;

/// Passes heartbeats on to the leader. Cheap to clone.
#[derive(Clone)]
pub(crate) struct HeartbeatRelay {
    server_id: ServerId,
    leadership: watch::Receiver<Leadership>,
    channel_to: ChannelTo,
    /// Has one permit. A bundle that is not full waits for the answer to the one before, so a busy leader gets fewer calls.
    in_flight: Arc<Semaphore>,
    /// The heartbeats that wait to be sent.
    waiting: Arc<Mutex<WaitingBundle>>,
    workers: Arc<dyn Workers>,
}

#[derive(Default)]
struct WaitingBundle {
    bundle: HeartbeatBundle,
    bytes: usize,
    /// Who has sent them, in the same order.
    agents: Vec<WaitingAgent>,
}

struct WaitingAgent {
    /// The version of the list of servers that the agent has.
    servers_version: u64,
    answer: oneshot::Sender<HeartbeatResult>,
}

/// The leader's answer to one heartbeat.
pub struct LeaderAnswer {
    /// What the agent gets.
    pub response: HeartbeatResponse,
    /// The version of the leader's state at that time.
    pub(crate) state_version: u64,
}

/// `None` if the session is over.
type HeartbeatResult = Result<Option<LeaderAnswer>, Status>;

impl HeartbeatRelay {
    /// A relay for the server with this number.
    pub(super) fn new(
        server_id: ServerId,
        leadership: watch::Receiver<Leadership>,
        channel_to: ChannelTo,
        host: &Host,
    ) -> Self {
        Self {
            server_id,
            leadership,
            channel_to,
            in_flight: Arc::new(Semaphore::new(1)),
            waiting: Arc::default(),
            workers: host.workers.clone(),
        }
    }

    /// Has the leader record a heartbeat, and returns its answer; `None` if the session is over.
    pub(crate) async fn send(&self, relayed: RelayedHeartbeat) -> HeartbeatResult {
        let (answer, answered) = oneshot::channel();
        self.add(relayed, answer);
        let stopped = |_| Err(Status::unavailable("this server is shutting down"));
        answered.await.unwrap_or_else(stopped)
    }

    /// Adds a heartbeat to the bundle. The first heartbeat starts the timer that sends the bundle.
    fn add(&self, relayed: RelayedHeartbeat, answer: oneshot::Sender<HeartbeatResult>) {
        let heartbeat = relayed.heartbeat.as_ref();
        let mut waiting = self.lock();
        let is_first = waiting.agents.is_empty();
        waiting.agents.push(WaitingAgent {
            servers_version: heartbeat.map_or(0, |heartbeat| heartbeat.servers_version),
            answer,
        });
        waiting.bytes += relayed.encoded_len();
        waiting.bundle.heartbeats.push(relayed);
        let full = (waiting.bytes >= BUNDLE_BYTES_MAX).then(|| take(&mut *waiting));
        drop(waiting);
        let relay = self.clone();
        if let Some(full) = full {
            self.spawn_urgently(async move { relay.deliver(full).await });
        } else if is_first {
            self.spawn_urgently(async move {
                sleep(BUNDLE_PAUSE).await;
                let _permit = relay.in_flight.acquire().await;
                let bundle = take(&mut *relay.lock());
                relay.deliver(bundle).await;
            });
        }
    }

    /// The connection to the leader is served on the same threads. Behind the tasks of thousands of agents, each step of a bundle would
    /// wait, and this server would take its own delay for that of the leader.
    fn spawn_urgently(&self, task: impl Future<Output = ()> + Send + 'static) {
        match self.workers.urgent() {
            Some(urgent) => urgent.spawn(task.boxed()),
            None => bosun_host::spawn(task),
        };
    }

    async fn deliver(&self, waiting: WaitingBundle) {
        let WaitingBundle {
            mut bundle,
            bytes: _,
            agents,
        } = waiting;
        // The bundle got full, and was sent before its timer ended.
        if agents.is_empty() {
            return;
        }
        bundle.server_id = self.server_id;
        let answer = self.ask_leader(bundle).await;
        for (place, agent) in (0..).zip(agents) {
            let answer = match &answer {
                Ok(answer) => Ok(leader_answer(answer, place, agent.servers_version)),
                Err(status) => Err(status.clone()),
            };
            // The agent may have disconnected.
            drop(agent.answer.send(answer));
        }
    }

    /// Sends a bundle once. If that fails, agents send their next heartbeats: what the leader has got of these does no harm.
    async fn ask_leader(&self, bundle: HeartbeatBundle) -> Result<HeartbeatBundleResponse, Status> {
        let seen = self.leadership.borrow().clone();
        let Destination::Leader(leader) = Destination::of(&seen, self.server_id) else {
            return Err(Status::unavailable("the lead has just changed: try again"));
        };
        let failed = |why: &str| {
            Status::unavailable(format!(
                "the leader, {}, takes no heartbeats: {why}",
                leader.server
            ))
        };
        let channel = (self.channel_to)(&leader).ok_or_else(|| failed("its address is malformed"))?;
        let mut client = RelayedHeartbeatsClient::new(channel);
        let answer = tokio::select! {
            answer = timeout(ANSWER_MAX, client.record(bundle)) => answer,
            () = leader_changed(&self.leadership, leader.server_id, seen.term) => {
                return Err(failed("it no longer leads"));
            }
        };
        match answer {
            Ok(Ok(answer)) => Ok(answer.into_inner()),
            Ok(Err(status)) => Err(failed(status.message())),
            Err(_) => Err(failed("it does not answer")),
        }
    }

    fn lock(&self) -> MutexGuard<'_, WaitingBundle> {
        self.waiting.lock()
    }
}

/// The answer to the agent at this place in the bundle, which has this version of the list of servers. `None` if its session is over.
pub fn leader_answer(
    answer: &HeartbeatBundleResponse,
    place: u32,
    known_version: u64,
) -> Option<LeaderAnswer> {
    let servers = if answer.servers_version == known_version {
        Vec::new()
    } else {
        answer.servers.clone()
    };
    let response = HeartbeatResponse {
        servers,
        servers_version: answer.servers_version,
        heartbeat_interval_ms: answer.heartbeat_interval_ms,
        lease_ms: answer.lease_ms,
        term: answer.term,
    };
    (!answer.refused.contains(&place)).then_some(LeaderAnswer {
        response,
        state_version: answer.state_version,
    })
}

#[cfg(test)]
#[path = "relay_tests.rs"]
mod tests;
