//! Carries out what the [`Protocol`] decides, and tells it the results. Pods keep running without a session.

use std::collections::BTreeMap;
use std::mem::replace;
use std::panic::resume_unwind;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bosun_host::{Host, Traffic};
use bosun_proto::Resource;
use bosun_proto::node::{
    HeartbeatRequest, HeartbeatResponse, JoinRequest, JoinResponse, LastingSessionRequest,
    LeaderContactRequest, NodeUsage, SessionOrigin,
};
use futures::future::{BoxFuture, OptionFuture};
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use tokio::sync::{mpsc, watch};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;
use tonic::{Code, Response, Status};

use super::calls::{self, Client, HeartbeatStream, failure_of, within};
use super::heartbeat_protocol::{Action, Connection, Event, Needs, Protocol, Sent, Session};
use super::known_servers::KnownServers;
use super::leaderless::ROUND_MAX;
use super::lease::SharedLease;
use super::server_user::ServerUser;
use super::{ServerMessage, ServerSession};
use crate::error::AgentError;
use crate::own_address::{OwnAddress, set_address};
use crate::session::Measured;

/// How long a server may take for a join once it is connected. The leader checks only some invitations at once, for up to 10 s.
const JOIN_WAIT_MAX: Duration = Duration::from_secs(11);
/// So many received bytes are more than responses to heartbeats.
const DOWNLOAD_BYTES: u64 = 16 << 10;
/// So many attempts to join may fail in a row before the log has a warning. An election makes a few fail.
const FAILED_JOINS_QUIET: u32 = 5;

/// What the main loop counts for the metrics of the node.
#[derive(Debug, Default)]
pub(crate) struct FencingCounts {
    pub(crate) expired_leases: AtomicU64,
    pub(crate) paused_containers: AtomicU64,
}

/// What the agent needs to keep a session with the control plane.
pub(crate) struct SessionClient {
    pub(crate) host: Host,
    pub(crate) servers: Arc<KnownServers>,
    pub(crate) server_user: Arc<ServerUser>,
    pub(crate) lease: Arc<SharedLease>,
    /// The invitation in it is sent each time, because an answer may be lost.
    pub(crate) join: watch::Receiver<JoinRequest>,
    /// The agent wants to hear about the network.
    pub(crate) knows_network: bool,
    /// The node's address.
    pub(crate) address: OwnAddress,
    /// The latest usage, which is sent with some of the heartbeats.
    pub(crate) measured: Measured,
    pub(crate) counts: Arc<FencingCounts>,
    /// The paused pods while there is no valid lease: by uid, a version of the state that has the pod on this node.
    pub(crate) paused_pods: watch::Receiver<BTreeMap<String, u64>>,
    pub(crate) sessions: watch::Sender<Option<ServerSession>>,
    pub(crate) inbox: mpsc::Sender<ServerMessage>,
}

/// The result of a call.
enum Outcome {
    Joined(Sent, JoinResponse, OwnAddress),
    JoinFailed(Status),
    StreamEnded(Status),
    Heartbeat(Sent, Result<(HeartbeatResponse, HeartbeatStream), Status>),
    Other(Event),
}

/// An open connection.
struct Link {
    client: Client,
    /// Its stream of heartbeats, while no heartbeat is on its way.
    idle: Option<HeartbeatStream>,
    traffic: Traffic,
    /// How many received bytes the protocol knows of.
    noted_bytes: u64,
}

/// The task that runs the protocol.
struct Driver {
    agent: SessionClient,
    protocol: Protocol,
    /// By the number of their connection.
    clients: BTreeMap<u64, Link>,
    /// The join, or the stream of the session.
    attempt: Option<BoxFuture<'static, Outcome>>,
    /// The server of the latest attempt.
    server: String,
    /// Heartbeats and questions.
    calls: FuturesUnordered<BoxFuture<'static, Outcome>>,
    /// The term of the leader that has answered last.
    term: u64,
    late_heartbeats: u64,
    failed_joins: u32,
    /// Why the node was not let in, as last logged.
    refusal: String,
}

impl SessionClient {
    /// Runs until the caller drops it. Returns only if the control plane refuses the node for good.
    ///
    /// It has a task of its own: in that of the main loop, each event of a container would also poll the stream of the session.
    pub(crate) async fn run(self) -> Option<AgentError> {
        let (seed, boot_id) = (self.host.entropy.next_u64(), self.join.borrow().boot_id.clone());
        let driver = Driver {
            protocol: Protocol::new(self.servers.addresses(), boot_id, seed, self.lease.now()),
            agent: self,
            clients: BTreeMap::new(),
            attempt: None,
            server: String::new(),
            calls: FuturesUnordered::new(),
            term: 0,
            late_heartbeats: 0,
            failed_joins: 0,
            refusal: String::new(),
        };
        match AbortOnDropHandle::new(bosun_host::spawn(driver.run())).await {
            Ok(refused) => refused.err(),
            Err(error) => resume_unwind(error.try_into_panic().ok()?),
        }
    }

    fn node_name(&self) -> String {
        let join = self.join.borrow();
        let node = join.node.as_ref();
        node.map(|node| node.metadata().name.clone()).unwrap_or_default()
    }
}

impl Driver {
    async fn run(mut self) -> Result<(), AgentError> {
        let mut servers = self.agent.servers.subscribe();
        let (mut is_lease_needed, mut paused) = (
            self.agent.lease.needed_flag().subscribe(),
            self.agent.paused_pods.clone(),
        );
        is_lease_needed.mark_changed();
        loop {
            let now = self.agent.lease.now();
            let timer = self
                .protocol
                .wake_at(now)
                .map(|at| sleep(at.saturating_duration_since(now)));
            let needs_change = async {
                tokio::select! {
                    Ok(()) = is_lease_needed.changed() => {}
                    Ok(()) = paused.changed() => {}
                }
                Needs {
                    lease: *is_lease_needed.borrow(),
                    news_of_paused_pods: !paused.borrow().is_empty(),
                }
            };
            let event = tokio::select! {
                // Responses come before the timer. Otherwise a stall of this process would look like a late server.
                biased;
                Ok(()) = servers.changed() => Event::Servers(self.agent.servers.addresses()),
                Some(outcome) = self.calls.next() => self.event_of(outcome)?,
                Some(outcome) = OptionFuture::from(self.attempt.as_mut()) => self.event_of(outcome)?,
                Some(()) = OptionFuture::from(timer) => Event::Timer,
                needs = needs_change => Event::Needs(needs),
            };
            self.note_downloads();
            let actions = self.protocol.step(event, self.agent.lease.now());
            if let Some(lease) = self.protocol.lease() {
                self.agent.lease.set(lease);
            }
            for action in actions {
                self.carry_out(action)?;
            }
            let protocol = &self.protocol;
            self.clients
                .retain(|number, _| protocol.connections().any(|open| open.number == *number));
        }
    }

    fn note_downloads(&mut self) {
        for (number, link) in &mut self.clients {
            if link.traffic.received() >= link.noted_bytes + DOWNLOAD_BYTES {
                link.noted_bytes = link.traffic.received();
                self.protocol.note_download(*number, self.agent.lease.now());
            }
        }
    }

    /// Passes on what other tasks need of an outcome.
    fn event_of(&mut self, outcome: Outcome) -> Result<Event, AgentError> {
        Ok(match outcome {
            Outcome::Joined(sent, response, address) => {
                (self.attempt, self.agent.address) = (None, address);
                self.agent.server_user.remember();
                self.agent
                    .servers
                    .learn(response.servers_version, response.servers.clone());
                // The new session has no usage yet.
                self.agent.measured.mark_changed();
                Event::Joined(sent, response)
            }
            Outcome::JoinFailed(status) => {
                self.log_failed_join(&status)?;
                Event::JoinFailed(failure_of(&status))
            }
            Outcome::StreamEnded(status) => {
                self.leave(status.message());
                Event::StreamEnded(failure_of(&status))
            }
            Outcome::Heartbeat(sent, Ok((response, stream))) => {
                if let Some(link) = self.clients.get_mut(&sent.connection) {
                    // An open stream would make a standby connection send pings all the time.
                    link.idle = (!self.protocol.is_standby(sent.connection)).then_some(stream);
                }
                if replace(&mut self.term, response.term) != response.term {
                    self.agent.measured.mark_changed();
                }
                self.agent
                    .servers
                    .learn(response.servers_version, response.servers.clone());
                Event::Heartbeat(sent, Ok(response))
            }
            Outcome::Heartbeat(sent, Err(status)) => {
                tracing::debug!(%status, "heartbeat refused");
                Event::Heartbeat(sent, Err(failure_of(&status)))
            }
            Outcome::Other(event) => event,
        })
    }

    fn carry_out(&mut self, action: Action) -> Result<(), AgentError> {
        match action {
            Action::Leave => self.leave("heartbeats no longer get through in this session"),
            Action::Join(connection, sent) => {
                let client = self.client(&connection)?;
                (self.attempt, self.server) = (Some(self.join(client, sent)), connection.server);
            }
            Action::OpenStream(connection, session) => {
                let client = self.client(&connection)?;
                self.attempt = Some(self.open_stream(client, session));
            }
            Action::Heartbeat(connection, sent, session_id, origin) => {
                self.late_heartbeats += u64::from(self.protocol.is_hedge(&connection));
                let client = self.client(&connection)?;
                let call = self.send_heartbeat(client, sent, session_id, origin);
                self.calls.push(call);
            }
            Action::AskForLeader(connection, sent) => {
                let client = self.client(&connection)?;
                self.calls.push(self.ask_for_leader(client, sent));
            }
        }
        Ok(())
    }

    fn client(&mut self, connection: &Connection) -> Result<Client, AgentError> {
        if let Some(link) = self.clients.get(&connection.number) {
            return Ok(link.client.clone());
        }
        let traffic = Traffic::default();
        let client = calls::connect(
            traffic.count(&self.agent.host.network),
            &connection.server,
            self.protocol.connect_timeout(),
        );
        let client = client.map_err(|error| self.refused(&connection.server, error.to_string()))?;
        let link = Link {
            client: client.clone(),
            idle: None,
            traffic,
            noted_bytes: 0,
        };
        self.clients.insert(connection.number, link);
        Ok(client)
    }

    fn join(&self, mut client: Client, sent: Sent) -> BoxFuture<'static, Outcome> {
        let (mut request, mut address) = (self.agent.join.borrow().clone(), self.agent.address);
        let (network, servers) = (
            Arc::clone(&self.agent.host.network),
            self.agent.servers.addresses(),
        );
        let limit = self.protocol.connect_timeout() + JOIN_WAIT_MAX;
        let joining = async move {
            address.update(&*network, &servers).await;
            set_address(request.node.get_or_insert_default(), address.current());
            match within(limit, Box::pin(client.join(request))).await {
                Ok(response) => Outcome::Joined(sent, response.into_inner(), address),
                Err(status) => Outcome::JoinFailed(status),
            }
        };
        joining.boxed()
    }

    fn open_stream(&self, client: Client, session: Session) -> BoxFuture<'static, Outcome> {
        let mut open = ServerSession {
            client,
            server: self.server.as_str().into(),
            session_id: session.id.as_str().into(),
            number: session.number,
            term: session.origin.term,
            state_version: Arc::default(),
            ended: CancellationToken::new(),
        };
        let request = LastingSessionRequest {
            node_name: self.agent.node_name(),
            session_id: session.id,
            origin: Some(session.origin),
            knows_network: self.agent.knows_network,
        };
        let (sessions, inbox) = (self.agent.sessions.clone(), self.agent.inbox.clone());
        let address = self.agent.address.current();
        let receiving = async move {
            let events = match within(JOIN_WAIT_MAX, open.client.lasting_session(request)).await {
                Ok(events) => events.into_inner(),
                Err(status) => return Outcome::JoinFailed(status),
            };
            tracing::info!(server = %open.server, "joined the control plane");
            let number = open.number;
            // An error means that the agent is stopping.
            drop(inbox.send(ServerMessage::Opened { number, address }).await);
            sessions.send_replace(Some(open.clone()));
            Outcome::StreamEnded(calls::receive(&open, events, &inbox).await)
        };
        receiving.boxed()
    }

    /// Drops the attempt to join, or ends the session for this reason.
    fn leave(&mut self, reason: &str) {
        self.attempt = None;
        if self.agent.sessions.borrow().is_none() {
            return;
        }
        if let Some(session) = self.agent.sessions.send_replace(None) {
            session.ended.cancel();
        }
        tracing::warn!(server = %self.server, reason, "lost the connection to the control plane; pods keep running");
        (self.failed_joins, self.refusal) = (0, String::new());
    }

    fn send_heartbeat(
        &mut self,
        client: Client,
        sent: Sent,
        session_id: String,
        origin: Option<SessionOrigin>,
    ) -> BoxFuture<'static, Outcome> {
        let heartbeat = HeartbeatRequest {
            node_name: self.agent.node_name(),
            session_id,
            servers_version: self.agent.servers.version(),
            usage: self.unsent_usage(),
            origin,
            follows_lease: true,
        };
        let stream = self
            .clients
            .get_mut(&sent.connection)
            .and_then(|link| link.idle.take());
        // A later response would extend no lease.
        let limit = self
            .protocol
            .lease()
            .map_or(Duration::ZERO, |lease| lease.duration());
        let call = within(limit, calls::send_heartbeat(client, stream, heartbeat));
        call.map(move |result| Outcome::Heartbeat(sent, result)).boxed()
    }

    fn unsent_usage(&mut self) -> Option<NodeUsage> {
        let SessionClient { measured, counts, .. } = &mut self.agent;
        measured.has_changed().ok().filter(|is_new| *is_new)?;
        let usage = measured.borrow_and_update().clone()?;
        Some(NodeUsage {
            late_heartbeats: self.late_heartbeats,
            expired_leases: counts.expired_leases.load(Ordering::Relaxed),
            paused_containers: counts.paused_containers.load(Ordering::Relaxed),
            ..Arc::unwrap_or_clone(usage)
        })
    }

    /// Also asks whether paused pods were replaced. They keep their locks and connections, so they should not outlast their replacements.
    /// Any server may answer that, because killing a paused pod is always safe.
    fn ask_for_leader(&self, mut client: Client, sent: Sent) -> BoxFuture<'static, Outcome> {
        let mut request = LeaderContactRequest {
            round_ms: i64::try_from(ROUND_MAX.as_millis()).unwrap_or(i64::MAX),
            ..LeaderContactRequest::default()
        };
        if !self
            .protocol
            .lease()
            .is_some_and(|lease| lease.is_valid_at(sent.at))
        {
            request.node_name = self.agent.node_name();
            request.paused_pods = self.agent.paused_pods.borrow().clone();
        }
        let (inbox, limit) = (self.agent.inbox.clone(), self.protocol.connect_timeout());
        let asking = async move {
            let Ok(response) = within(limit, client.leader_contact(request))
                .await
                .map(Response::into_inner)
            else {
                return Outcome::Other(Event::Timer);
            };
            if !response.replaced_uids.is_empty() {
                drop(
                    inbox
                        .send(ServerMessage::Replaced(response.replaced_uids.clone()))
                        .await,
                );
            }
            Outcome::Other(Event::LeaderContact(sent, response))
        };
        asking.boxed()
    }

    /// Logs one warning for each outage, and for each reason why the node is not let in. An error if the node is refused for good.
    fn log_failed_join(&mut self, status: &Status) -> Result<(), AgentError> {
        let (server, reason) = (&self.server, status.message());
        // The very first failure is a warning, too: perhaps an address is wrong.
        let is_very_first = self.failed_joins == 0 && self.protocol.lease().is_none();
        let is_warning = is_very_first || self.failed_joins == FAILED_JOINS_QUIET;
        self.failed_joins = self.failed_joins.saturating_add(1);
        match status.code() {
            Code::InvalidArgument => return Err(self.refused(server, reason.to_owned())),
            Code::Unauthenticated | Code::PermissionDenied | Code::AlreadyExists => {
                if replace(&mut self.refusal, reason.to_owned()) != reason {
                    tracing::warn!(%server, reason, "the control plane does not let this node in; retrying");
                }
            }
            _ if is_warning => tracing::warn!(%server, reason, "cannot join the control plane; retrying"),
            _ => tracing::debug!(%server, reason, "cannot join the control plane"),
        }
        Ok(())
    }

    fn refused(&self, server: &str, message: String) -> AgentError {
        AgentError::Refused {
            server: server.to_owned(),
            node: self.agent.node_name(),
            message,
        }
    }
}
