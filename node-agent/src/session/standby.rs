//! In a large cluster, keeps an idle connection to the server that the agent tries first if its own one fails.
//!
//! An agent notices a server that hangs only when half of its lease has passed. In the other half, the busy servers that are left cannot
//! finish the TLS handshakes of thousands of agents. So these are done beforehand, a few at a time.

use std::convert::Infallible;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bosun_host::Entropy;
use bosun_proto::node::LeaderContactResponse;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until, timeout};

use crate::session::ServerSession;
use crate::session::join_attempts::part;
use crate::session::known_servers::{Direction, KnownServers};
use crate::session::leaderless::ask_server;
use crate::session::lease::SharedLease;
use crate::session::server_clients::ServerClients;

/// How long a session is open before the agent connects. If many sessions have begun together, the servers are busy until then.
const FIRST_CHECK_AFTER: Duration = Duration::from_secs(10);
/// The agents of such sessions are spread over this much more time.
const FIRST_CHECK_SPREAD: Duration = Duration::from_secs(20);
/// How often the first check may be put off by [`FIRST_CHECK_SPREAD`], which keeps the agents spread.
const DELAYS_MAX: u32 = 3;
/// How often the agent checks the connection. The server may have been restarted, or may have become the leader.
const CHECK_INTERVAL: Duration = Duration::from_secs(30);

/// The standby connection of one session. [`ServerClients`] has it, and [`KnownServers::after`] leads to its server.
pub(crate) struct Standby<'a> {
    session: &'a ServerSession,
    lease: &'a SharedLease,
    servers: &'a KnownServers,
    clients: &'a ServerClients,
    /// Random at first, so that the two neighbours of a dead server share its agents.
    direction: Direction,
    /// The number of the session's server, once that has said it.
    own_server_id: Option<u64>,
    /// The addresses of that server. The agent's settings may have another one than the list of voters.
    own_addresses: Vec<String>,
    check_at: Instant,
    /// How often the check may still be put off; only the first one may.
    delays_left: u32,
    /// Whether there are fenced pods. It is never marked as seen, so it also tells whether there were any in this session.
    has_fenced_pods: watch::Receiver<bool>,
}

/// How well a server would stand in for that of the session; the best is the last.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Suitability {
    /// It does not answer, or is the same server under another address.
    Useless,
    /// It has the least time and memory to spare.
    Leader,
    Follower,
}

impl<'a> Standby<'a> {
    pub(crate) fn new(
        session: &'a ServerSession,
        lease: &'a SharedLease,
        servers: &'a KnownServers,
        clients: &'a ServerClients,
        entropy: &dyn Entropy,
    ) -> Self {
        let direction = if entropy.next_u64().is_multiple_of(2) {
            Direction::Forwards
        } else {
            Direction::Backwards
        };
        Self {
            session,
            lease,
            servers,
            clients,
            direction,
            own_server_id: None,
            own_addresses: vec![session.server.to_string()],
            check_at: Instant::now() + FIRST_CHECK_AFTER + part(FIRST_CHECK_SPREAD, entropy.next_u64()),
            delays_left: DELAYS_MAX,
            has_fenced_pods: lease.needed_flag().subscribe(),
        }
    }

    /// Lets the first check follow at once. For a session after a move: the leader asks only a few agents at a time to move.
    pub(crate) fn check_now(&mut self) {
        self.check_at = Instant::now();
        self.delays_left = 0;
    }

    /// Opens the connection and checks it regularly, until the caller drops this future.
    pub(crate) async fn keep(&mut self) -> Infallible {
        loop {
            sleep_until(self.check_at).await;
            if self.should_wait() {
                self.delays_left -= 1;
                self.check_at = Instant::now() + FIRST_CHECK_SPREAD;
                continue;
            }
            self.delays_left = 0;
            self.check_at = Instant::now() + CHECK_INTERVAL;
            if self.lease.is_patient() {
                Box::pin(self.choose_server()).await;
            }
            self.forget_other_servers();
        }
    }

    /// Busy servers may still be letting thousands of agents in, and each handshake for a standby connection would delay these. An agent
    /// that runs fenced pods does not wait, even between two of them: it would lose them with its lease.
    fn should_wait(&self) -> bool {
        let fenced = self.has_fenced_pods.borrow();
        let runs_fenced_pods = *fenced || fenced.has_changed();
        self.delays_left > 0 && self.session.is_busy.load(Ordering::Relaxed) && !runs_fenced_pods
    }

    /// Closes all connections but that of the session and the standby connection.
    pub(crate) fn forget_other_servers(&self) {
        let next = || self.servers.after(Some(&self.session.server));
        let standby = self.lease.is_patient().then(next);
        self.clients.keep_only(self.session, standby.as_deref());
    }

    /// Stays with the current neighbour of the session's server, unless the other one is better.
    async fn choose_server(&mut self) {
        if self.own_server_id.is_none() {
            self.own_server_id = self.ask(&self.session.server).await.map(|own| own.server_id);
        }
        let current = self.suitability(self.direction).await;
        if current < Suitability::Follower && self.suitability(self.direction.reversed()).await > current {
            self.direction = self.direction.reversed();
        }
        self.servers.turn(self.direction);
    }

    async fn suitability(&mut self, direction: Direction) -> Suitability {
        let server = self.servers.neighbour(Some(&self.session.server), direction);
        if self.own_addresses.contains(&server) {
            return Suitability::Useless;
        }
        let Some(answer) = self.ask(&server).await else {
            self.clients.forget(&server);
            return Suitability::Useless;
        };
        if Some(answer.server_id) == self.own_server_id {
            self.own_addresses.push(server);
            Suitability::Useless
        } else if answer.leads {
            Suitability::Leader
        } else {
            Suitability::Follower
        }
    }

    async fn ask(&self, server: &str) -> Option<LeaderContactResponse> {
        let answer_max = self.session.planned_connect_timeout();
        let client = self.clients.client(server, answer_max).ok()?;
        timeout(answer_max, ask_server(client)).await.ok()?
    }
}
