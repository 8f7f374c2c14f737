//! Heartbeats that do not go through the connection of their session.
//!
//! A session is in the leader's memory, so any server can pass its heartbeats on. An agent cannot tell a dead server from a busy one. If it
//! left each server that is late, a stall of two seconds would end thousands of sessions, and the agents would wait in the queue for joining
//! until their leases expire. So an agent leaves a server only for one that does better, and keeps its lease while it waits to join there.

use std::convert::Infallible;
use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use bosun_proto::node::HeartbeatRequest;
use bosun_proto::node::node_agents_client::NodeAgentsClient;
use tokio::time::{Instant, sleep, sleep_until};
use tonic::transport::Channel;

use crate::join_attempts::{CONNECT_TIMEOUT_FIRST, ServerHealth};
use crate::known_servers::KnownServers;
use crate::lease::SharedLease;
use crate::server_clients::{ServerClients, answer_within, health_of_server};
use crate::session::{ServerSession, ends_session};

/// How long another server may take for a heartbeat: for the connection, and a second in which it waits for a leader.
const ANSWER_MAX: Duration = CONNECT_TIMEOUT_FIRST.saturating_add(Duration::from_secs(1));
/// Another server does better if it has got this many heartbeats accepted, and the session's own one none. One alone may be chance.
const ACCEPTED_FOR_LEAVING: usize = 2;

/// Sends the heartbeats of one session through any server. May outlive the connection of that session.
pub(crate) struct Detour {
    node_name: String,
    session_id: Arc<str>,
    session_number: u64,
    interval: Duration,
    lease_duration: Duration,
    lease: Arc<SharedLease>,
    servers: Arc<KnownServers>,
}

/// What has become of a heartbeat.
enum Answer {
    Accepted,
    /// The leader does not know the session.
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
            session_id: Arc::clone(&session.session_id),
            session_number: session.number,
            interval: session.heartbeat_interval,
            lease_duration: session.lease,
            lease,
            servers,
        }
    }

    /// Tries other servers whenever that of the session is late. Returns the one to join instead; `clients` has the connection to it.
    pub(crate) async fn better_server(&self, session: &ServerSession, clients: &mut ServerClients) -> String {
        let mut is_late = session.is_late.subscribe();
        loop {
            // These waits cannot fail, because the session has the sender.
            drop(is_late.wait_for(|is_late| *is_late).await);
            tokio::select! {
                biased;
                _ = is_late.wait_for(|is_late| !is_late) => {}
                server = Box::pin(self.try_servers(&session.server, clients)) => return server,
            }
            clients.keep_only(&session.server, session.client.clone());
        }
    }

    /// Tries the servers after this one in turn, until one has accepted enough heartbeats or says that the session is over.
    async fn try_servers(&self, late: &str, clients: &mut ServerClients) -> String {
        // Perhaps only the connection is broken, so the late server has its turn, too.
        clients.forget(late);
        let mut server = self.servers.after(Some(late));
        let mut accepted = 0;
        loop {
            let next = Instant::now() + self.interval;
            let answer = match clients.client(&server, CONNECT_TIMEOUT_FIRST) {
                Ok(client) => self.send(client).await,
                Err(_invalid_address) => Answer::Failed(ServerHealth::Silent),
            };
            match answer {
                Answer::Accepted if accepted + 1 < ACCEPTED_FOR_LEAVING => accepted += 1,
                Answer::Accepted | Answer::Over => return server,
                Answer::Failed(health) => {
                    if health == ServerHealth::Silent {
                        clients.forget(&server);
                    }
                    server = self.servers.after(Some(&server));
                    accepted = 0;
                }
            }
            sleep_until(next).await;
        }
    }

    /// Sends heartbeats to the server at which the agent waits to join, until the session is over.
    pub(crate) async fn while_joining(&self, client: NodeAgentsClient<Channel>) -> Infallible {
        loop {
            // Most joins are answered sooner.
            sleep(self.interval).await;
            if let Answer::Over = self.send(client.clone()).await {
                return pending().await;
            }
        }
    }

    /// Sends one heartbeat as a call of its own. If it is accepted, the lease counts from its sending.
    async fn send(&self, mut client: NodeAgentsClient<Channel>) -> Answer {
        let heartbeat = HeartbeatRequest {
            node_name: self.node_name.clone(),
            session_id: self.session_id.to_string(),
            servers_version: self.servers.version(),
            usage: None,
        };
        let sent_at = self.lease.now();
        match Box::pin(answer_within(ANSWER_MAX, client.heartbeat(heartbeat))).await {
            Ok(answer) => {
                self.lease
                    .grant(sent_at, self.lease_duration, self.session_number);
                self.servers.learn(answer.servers_version, answer.servers);
                Answer::Accepted
            }
            Err(status) if ends_session(&status) => Answer::Over,
            Err(status) => Answer::Failed(health_of_server(&status)),
        }
    }
}
