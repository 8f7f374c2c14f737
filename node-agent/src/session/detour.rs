//! Heartbeats that do not go through the connection of their session.
//!
//! A session is in the leader's memory, so any server can pass its heartbeats on. An agent cannot tell a dead server from a busy one. If it
//! left each server that is late, a stall of two seconds would end thousands of sessions, and the agents would wait in the queue for joining
//! until their leases expire. So an agent leaves a server only for one that does better, and keeps its lease while it waits in that queue.
//! In the same way, it tries a server to which the leader asks it to move.

use std::convert::Infallible;
use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use bosun_proto::node::HeartbeatRequest;
use bosun_proto::node::node_agents_client::NodeAgentsClient;
use futures::FutureExt;
use tokio::time::{Instant, sleep, sleep_until};
use tonic::transport::Channel;

use crate::session::attempt::Attempt;
use crate::session::heartbeat::HeartbeatConnection;
use crate::session::join_attempts::{JoinAttempts, ServerHealth};
use crate::session::known_servers::KnownServers;
use crate::session::lease::SharedLease;
use crate::session::server_clients::{ServerClients, answer_within, health_of_server};
use crate::session::standby::Standby;
use crate::session::{ServerSession, ends_session};

/// How long another server may take for a heartbeat once it is connected: it waits a second for the leader's answer.
const ANSWER_MAX: Duration = Duration::from_secs(1);
/// How long an agent that cannot join keeps its old session alive. Meanwhile the node gets pods that it cannot start.
const JOINING_MAX: Duration = Duration::from_secs(30);
/// Another server does better if it has got this many heartbeats accepted, and the session's own one none. One alone may be chance.
const ACCEPTED_FOR_LEAVING: usize = 2;
/// How long an agent stays where it is after it has not reached the server to which it was asked to move. A firewall may be in between.
const MOVE_PAUSE: Duration = Duration::from_mins(10);

/// Sends the heartbeats of one session through any server. May outlive the connection of that session.
pub(crate) struct Detour {
    node_name: String,
    session: ServerSession,
    lease: Arc<SharedLease>,
    servers: Arc<KnownServers>,
    /// The server that is being tried; `None` unless that of the session is late.
    tried: Option<String>,
    /// Until when heartbeats go on while the agent waits for a stream of assignments. `None` once the session is over.
    ends_at: Option<Instant>,
}

/// What has become of a heartbeat.
enum Answer {
    Accepted,
    /// The agent has to join again.
    Over,
    Failed(ServerHealth),
}

impl Detour {
    pub(crate) fn new(
        node_name: String,
        session: &ServerSession,
        lease: Arc<SharedLease>,
        servers: Arc<KnownServers>,
    ) -> Self {
        Self {
            node_name,
            session: session.clone(),
            lease,
            servers,
            tried: None,
            ends_at: Some(Instant::now() + JOINING_MAX),
        }
    }

    /// How long a lease lasts in the session.
    pub(crate) fn lease_duration(&self) -> Duration {
        self.session.lease
    }

    /// Tries other servers whenever that of the session is late, or the leader asks for it. Returns when the agent should leave for one.
    pub(crate) async fn find_better_server(
        &mut self,
        clients: &ServerClients,
        standby: &mut Standby<'_>,
    ) -> Attempt {
        let session = self.session.clone();
        let mut is_late = session.is_late.subscribe();
        let mut may_move_at = Instant::now();
        loop {
            // These waits cannot fail, because the session has the senders.
            tokio::select! {
                biased;
                () = is_late.wait_for(|is_late| *is_late).map(drop) => {}
                emptier = self.reach_emptier_server(&mut may_move_at, clients) => return Attempt::Moved(emptier),
                never = standby.keep() => match never {},
            }
            tokio::select! {
                biased;
                _ = is_late.wait_for(|is_late| !is_late) => {}
                better = Box::pin(self.try_servers(&session.server, clients)) => return Attempt::left_for(better),
            }
            self.tried = None;
            standby.forget_other_servers();
        }
    }

    /// Returns a server to which the leader asks the agent to move, once a heartbeat has got through there.
    async fn reach_emptier_server(&self, may_move_at: &mut Instant, clients: &ServerClients) -> String {
        let mut asked = self.session.emptier_server.subscribe();
        loop {
            drop(asked.changed().await);
            let server = asked.borrow().clone();
            if Instant::now() < *may_move_at || !self.servers.addresses().contains(&server) {
                continue;
            }
            *may_move_at = Instant::now() + MOVE_PAUSE;
            let timeout = self.session.planned_connect_timeout();
            if let Answer::Accepted = Box::pin(self.send_through(&server, timeout, clients)).await {
                return server;
            }
            clients.forget(&server);
        }
    }

    /// Notes that the session has lost its connection. Returns the server that was tried last, if its own one was late.
    pub(crate) fn close(&mut self) -> Option<String> {
        self.ends_at = Some(Instant::now() + JOINING_MAX);
        self.tried.take()
    }

    /// Tries the servers after this one in turn, until one has accepted enough heartbeats or says that the session is over. Returns that one.
    async fn try_servers(&mut self, late: &str, clients: &ServerClients) -> String {
        // Perhaps only the connection is broken, so the late server has its turn, too.
        clients.forget(late);
        let mut server = self.servers.after(Some(late));
        // As for joins, timeouts grow while handshakes are slow, and a server that answers has time to find its leader.
        let mut attempts = JoinAttempts::new(Duration::ZERO).with_lease(self.session.lease);
        let mut accepted = 0;
        loop {
            self.tried = Some(server.clone());
            let begun = Instant::now();
            match self
                .send_through(&server, attempts.connect_timeout(), clients)
                .await
            {
                Answer::Accepted if accepted + 1 < ACCEPTED_FOR_LEAVING => accepted += 1,
                Answer::Accepted | Answer::Over => return server,
                Answer::Failed(health) => {
                    if health == ServerHealth::Silent {
                        clients.forget(&server);
                    }
                    accepted = 0;
                    if attempts.failed(health, begun, Instant::now()) {
                        server = self.servers.after(Some(&server));
                        // Its refusals have taken long enough.
                        if health == ServerHealth::Answers {
                            continue;
                        }
                    }
                }
            }
            sleep_until(begun + self.session.heartbeat_interval).await;
        }
    }

    /// Keeps the lease valid through the server at which the agent waits for its turn: with this session, or with the next one.
    ///
    /// Sends only when half of the lease has passed, because the leader is busy. It calls no node NotReady while many agents join.
    pub(crate) async fn while_joining(&mut self, client: NodeAgentsClient<Channel>) -> Infallible {
        loop {
            sleep(self.lease.until_half()).await;
            let next = Instant::now() + self.session.heartbeat_interval;
            if self.ends_at.is_none_or(|ends_at| ends_at <= Instant::now()) {
                return pending().await;
            }
            if let Answer::Over = self.send(client.clone(), self.session.lease / 2).await {
                self.ends_at = None;
            }
            sleep_until(next).await;
        }
    }

    /// Sends one heartbeat through this server, which may take `connect_timeout` for a new connection.
    async fn send_through(&self, server: &str, connect_timeout: Duration, clients: &ServerClients) -> Answer {
        match clients.client(server, connect_timeout) {
            Ok(client) => self.send(client, connect_timeout + ANSWER_MAX).await,
            Err(_invalid_address) => Answer::Failed(ServerHealth::Silent),
        }
    }

    /// Sends one heartbeat on a stream of its own, so that the server bundles it with others instead of forwarding it behind reports. If
    /// it is accepted, the lease counts from its sending.
    async fn send(&self, client: NodeAgentsClient<Channel>, timeout: Duration) -> Answer {
        let heartbeat = HeartbeatRequest {
            node_name: self.node_name.clone(),
            session_id: self.session.session_id.to_string(),
            servers_version: self.servers.version(),
            usage: None,
            // Otherwise the node would be Ready, although the agent has to join before it can run fenced pods.
            origin: self.session.origin().filter(|_| self.lease.is_valid()),
        };
        let mut connection = HeartbeatConnection::new(client);
        let sent_at = self.lease.now();
        match Box::pin(answer_within(timeout, connection.send(heartbeat))).await {
            Ok(answer) => {
                if !self.session.extend_lease(&self.lease, sent_at, answer.term) {
                    return Answer::Over;
                }
                self.servers.learn(answer.servers_version, answer.servers);
                Answer::Accepted
            }
            Err(status) if ends_session(&status) => Answer::Over,
            Err(status) => Answer::Failed(health_of_server(&status)),
        }
    }
}
