//! The agent's session with the control plane, as its other tasks use it. [`crate::session::client`] opens it.

pub(crate) mod attempt;
pub(crate) mod client;
pub(crate) mod detour;
pub(crate) mod heartbeat;
pub(crate) mod join_attempts;
pub(crate) mod known_servers;
pub mod leaderless;
pub mod lease;
pub(crate) mod paused_pods;
pub(crate) mod server_clients;
pub(crate) mod server_user;
pub(crate) mod standby;

use std::net::IpAddr;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bosun_host::Host;
use bosun_proto::node::node_agents_client::NodeAgentsClient;
use bosun_proto::node::{
    Assignments, FullSet, OpenDialogue, OpenLogs, RemoveVolumes, SessionOrigin, Settings,
};
use tokio::sync::watch;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tonic::transport::Channel;
use tonic::{Code, Status};

use crate::session::lease::SharedLease;
use crate::session::server_clients::{dial, open_channel};

/// While thousands of agents start, the server gets busier between the join of an early one and its first heartbeat.
const PATIENCE_PER_OPENING: u32 = 3;

/// A session with a server.
#[derive(Clone, Debug)]
pub(crate) struct ServerSession {
    pub(crate) client: NodeAgentsClient<Channel>,
    /// The address of that server.
    pub(crate) server: Arc<str>,
    pub(crate) session_id: Arc<str>,
    /// Identifies the run of the agent that has begun it.
    pub(crate) boot_id: Arc<str>,
    /// Counts the sessions since the agent's start, from 1.
    pub(crate) number: u64,
    pub(crate) heartbeat_interval: Duration,
    /// How long fenced pods may run after a heartbeat was sent that the server has acknowledged.
    pub(crate) lease: Duration,
    /// The term of the leader that has begun it; 0 if that is too old to say so.
    pub(crate) term: u64,
    pub(crate) source: StreamSource,
    /// The latest version of the state that its events were made from.
    pub(crate) state_version: Arc<AtomicU64>,
    /// The time over which all agents join again if their sessions end at once.
    pub(crate) rejoin_within: Duration,
    /// How long the agent needed to connect, to join and to open the stream.
    pub(crate) opened_in: Duration,
    /// Whether the latest heartbeat has waited so long for its answer that the servers must be busy.
    pub(crate) is_busy: Arc<AtomicBool>,
    /// True while the server is so late with accepting a heartbeat that others are tried.
    pub(crate) is_late: watch::Sender<bool>,
    /// The server to which the leader last asked the agent to move.
    pub(crate) emptier_server: watch::Sender<String>,
    /// Cancelled when the agent has ended the session.
    pub(crate) broken: CancellationToken,
    /// Why; set before `broken` is cancelled.
    pub(crate) end: Arc<OnceLock<SessionEnd>>,
}

/// Who sends the assignments of a session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StreamSource {
    /// The agent's own server. The stream stays open when the leader changes.
    Server,
    /// The leader, because one of the two is too old for that.
    Leader,
    /// The leader, because the agent's own server was too far behind.
    LeaderForNow,
}

/// Why the agent has ended a session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SessionEnd {
    /// The server has said that the session is over.
    Over,
    /// The server answers, but has accepted no heartbeat for too long.
    Refused,
    /// The server does not answer.
    Silent,
}

impl ServerSession {
    /// Opens another connection to the same server, for data that a slow reader may block: within one connection
    /// that could block everything else, including heartbeats.
    pub(crate) fn connect_again(&self, host: &Host) -> Result<NodeAgentsClient<Channel>, Status> {
        dial(host, &self.server)
    }

    /// The same, for another service.
    pub(crate) fn open_channel(&self, host: &Host) -> Result<Channel, Status> {
        open_channel(host, &self.server)
    }

    /// How long another server may take for a connection that the agent opens while this one answers, and later for each ping on it. If
    /// pings ended the connection sooner, the agents of a server that hangs would all join before their detours have extended their leases.
    pub(crate) fn planned_connect_timeout(&self) -> Duration {
        self.lease / 2
    }

    /// The patience of an agent that has no answer to a heartbeat yet. The answer to its join could not name one: when thousands of agents
    /// start together, the leader still sees a small cluster. A slow opening is the only sign that the server is busy.
    pub(crate) fn guessed_patience(&self) -> Duration {
        (self.opened_in * PATIENCE_PER_OPENING).min(self.patience_max())
    }

    /// The agent waits no longer than this for a late server, so that it can reach another one before its lease ends.
    pub(crate) fn patience_max(&self) -> Duration {
        self.lease / 4
    }

    /// What a later leader needs to take the session over; `None` if the leader that has begun it is too old for that.
    pub(crate) fn origin(&self) -> Option<SessionOrigin> {
        (self.term > 0).then(|| SessionOrigin {
            boot_id: self.boot_id.to_string(),
            lease_ms: i64::try_from(self.lease.as_millis()).unwrap_or(i64::MAX),
            term: self.term,
        })
    }

    /// Extends the lease after the leader of `term` has accepted a heartbeat. False if the agent has to join again instead.
    pub(crate) fn extend_lease(&self, lease: &SharedLease, sent_at: Instant, term: u64) -> bool {
        if term != self.term {
            return lease.extend_after_takeover(sent_at, self.number);
        }
        lease.grant(sent_at, self.lease, self.number);
        true
    }

    /// Ends the session if the server's error says that it is over.
    pub(crate) fn end_if_over(&self, status: &Status) {
        if ends_session(status) {
            self.end(SessionEnd::Over);
        }
    }

    /// Ends the session. Only the first reason counts.
    pub(crate) fn end(&self, reason: SessionEnd) {
        self.end.get_or_init(|| reason);
        self.broken.cancel();
    }
}

/// Whether a server's error says that the session is over.
pub(crate) fn ends_session(status: &Status) -> bool {
    matches!(
        status.code(),
        Code::FailedPrecondition | Code::Unauthenticated | Code::NotFound
    )
}

/// The current session, if there is one.
pub(crate) type Sessions = watch::Receiver<Option<ServerSession>>;

/// Waits for a session. Returns `None` if there will not be one any more.
pub(crate) async fn next_session(sessions: &mut Sessions) -> Option<ServerSession> {
    sessions.wait_for(Option::is_some).await.ok()?.clone()
}

/// A message from the control plane.
#[derive(Debug)]
pub(crate) enum ServerMessage {
    /// A session has started. All its assignments follow.
    Opened {
        /// Its number.
        number: u64,
        /// The node's address, as the servers know it from now on.
        address: IpAddr,
    },
    FullSet(FullSet),
    Assignments(Assignments),
    OpenLogs(OpenLogs),
    OpenDialogue(OpenDialogue),
    Settings(Settings),
    RemoveVolumes(RemoveVolumes),
    /// The uids of paused pods that a server knows to be replaced. Comes without a session.
    Replaced(Vec<String>),
}

/// A time that a server has named. `None` if it names none, as older servers do.
pub(crate) fn milliseconds(named: i64) -> Option<Duration> {
    let named = u64::try_from(named).ok().filter(|named| *named > 0)?;
    Some(Duration::from_millis(named))
}

#[cfg(test)]
pub(crate) mod testing {
    use super::*;

    /// No server listens there, unless a test starts one.
    pub(crate) const SERVER: &str = "127.0.0.1:1";

    /// A session with that server.
    pub(crate) fn session(host: &Host) -> ServerSession {
        ServerSession {
            client: dial(host, SERVER).unwrap(),
            server: SERVER.into(),
            session_id: "s".into(),
            boot_id: "b".into(),
            number: 1,
            heartbeat_interval: Duration::from_secs(1),
            lease: Duration::from_secs(1),
            term: 0,
            source: StreamSource::Leader,
            state_version: Arc::default(),
            rejoin_within: Duration::ZERO,
            opened_in: Duration::ZERO,
            is_busy: Arc::default(),
            is_late: watch::Sender::new(false),
            emptier_server: watch::Sender::default(),
            broken: CancellationToken::new(),
            end: Arc::default(),
        }
    }
}
