//! Keeps a session with the control plane open: joins, receives assignments, and starts again if anything goes wrong. Checks that no message
//! is missing. Pods keep running without a session.

use std::convert::Infallible;
use std::panic::resume_unwind;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bosun_host::Host;
use bosun_proto::api::InvitationProof;
use bosun_proto::core_v1::Node;
use bosun_proto::node::node_agents_client::NodeAgentsClient;
use bosun_proto::node::session_event::Event;
use bosun_proto::node::{JoinRequest, JoinResponse, LastingSessionRequest, SessionEvent, SessionRequest};
use futures::future::OptionFuture;
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;
use tonic::transport::Channel;
use tonic::{Code, Response, Status, Streaming};

use crate::AgentError;
use crate::node::object::set_address;
use crate::node::own_address::OwnAddress;
use crate::session::attempt::{Attempt, NextServer, Warnings};
use crate::session::detour::Detour;
use crate::session::join_attempts::{JoinAttempts, PAUSE_MAX, ServerHealth, part};
use crate::session::known_servers::KnownServers;
use crate::session::lease::SharedLease;
use crate::session::server_clients::{ServerClients, answer_within, health_of_server};
use crate::session::server_user::ServerUser;
use crate::session::standby::Standby;
use crate::session::{ServerMessage, ServerSession, SessionEnd, StreamSource, milliseconds};

/// The heartbeat interval if the server sends none.
const HEARTBEAT_DEFAULT: Duration = Duration::from_millis(500);
/// The duration of the lease if the server sends none.
const LEASE_DEFAULT: Duration = Duration::from_secs(8);
/// After this time, and a random part of it, an agent asks a server that was too far behind for a lasting session again. Otherwise the
/// death of the leader would end the sessions of more and more agents.
const LASTING_RETRY: Duration = Duration::from_mins(5);

/// Keeps a session with the control plane open.
pub(crate) struct SessionClient {
    pub(crate) host: Host,
    pub(crate) servers: Arc<KnownServers>,
    pub(crate) server_user: Arc<ServerUser>,
    pub(crate) lease: Arc<SharedLease>,
    pub(crate) node: Node,
    /// The node's address.
    pub(crate) address: OwnAddress,
    /// Created at each start of the agent.
    pub(crate) boot_id: String,
    /// Lets the agent in if the cluster does not know its key. Sent each time, because an answer may be lost.
    pub(crate) invitation: Option<InvitationProof>,
    pub(crate) sessions: watch::Sender<Option<ServerSession>>,
    pub(crate) inbox: mpsc::Sender<ServerMessage>,
}

impl SessionClient {
    /// Begins with these attempts, and runs until the agent stops or the node is refused. Returns the reason in the latter case.
    ///
    /// In the task of the main loop, each event of a container would also poll the stream of the session.
    pub(crate) async fn run_as_task(
        self,
        attempts: JoinAttempts,
        clients: ServerClients,
    ) -> Option<AgentError> {
        match AbortOnDropHandle::new(bosun_host::spawn(self.run(attempts, clients))).await {
            Ok(refused) => refused,
            Err(error) => resume_unwind(error.try_into_panic().ok()?),
        }
    }

    async fn run(mut self, mut attempts: JoinAttempts, clients: ServerClients) -> Option<AgentError> {
        let mut warnings = Warnings::default();
        let mut server = self.servers.after(None);
        let mut number = 0;
        let mut detour = None;
        loop {
            number += 1;
            let servers = self.servers.addresses();
            self.address.update(&*self.host.network, &servers).await;
            let begun = Instant::now();
            let joining = self.join(&server, number, &attempts, &clients, detour.as_mut());
            let joined = Box::pin(joining).await;
            let attempt = match joined {
                Ok(session) => {
                    let (lease, servers) = (Arc::clone(&self.lease), Arc::clone(&self.servers));
                    let detour = detour.insert(Detour::new(self.node_name(), &session, lease, servers));
                    self.attend(session, begun, &attempts, detour, &clients).await
                }
                Err(status) => Attempt::failed(&status),
            };
            // An agent that stops still uploads output in its last session.
            if !matches!(attempt, Attempt::Over) {
                self.sessions.send_replace(None);
            }
            warnings.log(&server, &attempt, attempts.pause());
            let (health, next) = match attempt {
                Attempt::Lost {
                    health,
                    next,
                    rejoin_within,
                    ..
                } => {
                    let lease = detour.as_ref().map_or(LEASE_DEFAULT, Detour::lease_duration);
                    // A node that has been silent for long has no time to let others go first.
                    attempts =
                        JoinAttempts::new(rejoin_within.min(self.lease.until_half())).with_lease(lease);
                    (health, next)
                }
                Attempt::Moved(emptier) => {
                    attempts = JoinAttempts::after_move();
                    (ServerHealth::Answers, Some(NextServer::Chosen(emptier)))
                }
                Attempt::Failed { health, .. } | Attempt::NotAdmitted { health, .. } => {
                    let leaves = attempts.failed(health, begun, Instant::now());
                    (health, leaves.then_some(NextServer::Following))
                }
                Attempt::Refused(message) => {
                    return Some(AgentError::Refused {
                        server,
                        node: self.node_name(),
                        message,
                    });
                }
                Attempt::Over => return None,
            };
            if health == ServerHealth::Silent {
                clients.forget(&server);
            }
            server = match next {
                None => server,
                Some(NextServer::Following) => self.servers.after(Some(&server)),
                Some(NextServer::Chosen(chosen)) => chosen,
            };
            sleep(attempts.next_pause(self.host.entropy.next_u64())).await;
        }
    }

    fn node_name(&self) -> String {
        self.node
            .metadata
            .as_ref()
            .map(|meta| meta.name.clone())
            .unwrap_or_default()
    }

    /// Opens the stream of a session. Stays with it until it ends, or another server does better than its own.
    /// `begun` is when the agent began to connect for it.
    async fn attend(
        &self,
        mut session: ServerSession,
        begun: Instant,
        attempts: &JoinAttempts,
        detour: &mut Detour,
        clients: &ServerClients,
    ) -> Attempt {
        let client = session.client.clone();
        let opening = self.wait_for_turn(self.open_stream(&mut session), &client, attempts, Some(detour));
        let opened = Box::pin(opening).await;
        session.opened_in = begun.elapsed();
        let session = &session;
        let events = match opened {
            Ok(events) => events,
            Err(status) => return Attempt::failed(&status),
        };
        tracing::info!(server = %session.server, "joined the control plane");
        let mut standby = Standby::new(session, &self.lease, &self.servers, clients, &*self.host.entropy);
        if attempts.is_move() {
            standby.check_now();
        } else {
            standby.forget_other_servers();
        }
        let retry = (session.source == StreamSource::LeaderForNow)
            .then(|| sleep(LASTING_RETRY + part(LASTING_RETRY, self.host.entropy.next_u64())));
        let ended = tokio::select! {
            Some(()) = OptionFuture::from(retry) => Attempt::Moved(session.server.to_string()),
            attempt = self.receive(session, events) => attempt,
            attempt = detour.find_better_server(clients, &mut standby) => attempt,
        };
        match (ended, detour.close()) {
            (Attempt::Lost { next: Some(_), .. }, Some(tried)) => Attempt::left_for(tried),
            (moved @ Attempt::Moved(_), _) => moved,
            (ended, _) => {
                standby.forget_other_servers();
                ended
            }
        }
    }

    /// Opens a stream that outlasts the leader, or else one from the leader.
    async fn open_stream(
        &self,
        session: &mut ServerSession,
    ) -> Result<Response<Streaming<SessionEvent>>, Status> {
        let (node_name, session_id) = (self.node_name(), session.session_id.to_string());
        if let origin @ Some(_) = session.origin() {
            let request = LastingSessionRequest {
                node_name: node_name.clone(),
                session_id: session_id.clone(),
                origin,
            };
            match session.client.lasting_session(request).await {
                Err(status) if status.code() == Code::Unimplemented => {}
                Err(status) if status.code() == Code::OutOfRange => {
                    session.source = StreamSource::LeaderForNow;
                }
                opened => {
                    session.source = StreamSource::Server;
                    return opened;
                }
            }
        }
        session
            .client
            .session(SessionRequest {
                node_name,
                session_id,
            })
            .await
    }

    /// Passes the messages of a session on until it ends.
    async fn receive(&self, session: &ServerSession, mut events: Streaming<SessionEvent>) -> Attempt {
        let address = self.address.current();
        let opened = ServerMessage::Opened {
            number: session.number,
            address,
        };
        if self.inbox.send(opened).await.is_err() {
            return Attempt::Over;
        }
        let rejoin_within = session.rejoin_within;
        self.sessions.send_replace(Some(session.clone()));
        let lost = |reason: &str, health| Attempt::lost(reason, health, rejoin_within);
        let mut sequence = 0;
        loop {
            let event = tokio::select! {
                event = events.message() => event,
                () = session.broken.cancelled() => {
                    let end = session.end.get().copied().unwrap_or(SessionEnd::Silent);
                    return Attempt::ended(end, rejoin_within);
                }
            };
            let SessionEvent {
                sequence: number,
                event,
                state_version,
            } = match event {
                Ok(Some(event)) => event,
                Ok(None) => return lost("the server ended the session", ServerHealth::Answers),
                Err(status) => return lost(status.message(), health_of_server(&status)),
            };
            sequence += 1;
            if number != sequence {
                let reason = format!("message {sequence} is missing: {number} came");
                return lost(&reason, ServerHealth::Answers);
            }
            session.state_version.fetch_max(state_version, Ordering::Relaxed);
            let message = match event {
                Some(Event::FullSet(part)) => ServerMessage::FullSet(part),
                Some(Event::Assignments(assignments)) => ServerMessage::Assignments(assignments),
                Some(Event::OpenLogs(open)) => ServerMessage::OpenLogs(open),
                Some(Event::Settings(settings)) => ServerMessage::Settings(settings),
                Some(Event::OpenDialogue(open)) => ServerMessage::OpenDialogue(open),
                Some(Event::RemoveVolumes(removals)) => ServerMessage::RemoveVolumes(removals),
                None => continue,
            };
            if self.inbox.send(message).await.is_err() {
                return Attempt::Over;
            }
        }
    }

    /// Begins a session, and gets its first lease. `detour` is that of the session before, which the leader may still have.
    async fn join(
        &self,
        server: &str,
        number: u64,
        attempts: &JoinAttempts,
        clients: &ServerClients,
        detour: Option<&mut Detour>,
    ) -> Result<ServerSession, Status> {
        let client = clients.client(server, attempts.connect_timeout())?;
        let mut node = self.node.clone();
        set_address(&mut node, self.address.current());
        let request = JoinRequest {
            node: Some(node),
            boot_id: self.boot_id.clone(),
            proof: self.invitation.clone(),
        };
        let sent_at = self.lease.now();
        let JoinResponse {
            node_uid,
            session_id,
            heartbeat_interval_ms,
            lease_ms,
            servers,
            servers_version,
            rejoin_within_ms,
            term,
        } = self
            .wait_for_turn(client.clone().join(request), &client, attempts, detour)
            .await?;
        tracing::debug!(node_uid, session_id, "joined");
        self.server_user.remember();
        let lease = milliseconds(lease_ms).unwrap_or(LEASE_DEFAULT);
        // Joining counts as the first heartbeat.
        self.lease.grant(sent_at, lease, number);
        self.servers.learn(servers_version, servers);
        Ok(ServerSession {
            client,
            server: server.into(),
            session_id: session_id.into(),
            boot_id: self.boot_id.as_str().into(),
            number,
            heartbeat_interval: milliseconds(heartbeat_interval_ms).unwrap_or(HEARTBEAT_DEFAULT),
            lease,
            term,
            source: StreamSource::Leader,
            state_version: Arc::default(),
            rejoin_within: milliseconds(rejoin_within_ms).unwrap_or_default(),
            opened_in: Duration::ZERO,
            is_busy: Arc::default(),
            is_late: watch::Sender::new(false),
            emptier_server: watch::Sender::default(),
            broken: CancellationToken::new(),
            end: Arc::default(),
        })
    }

    /// The answer to a call that the leader may keep waiting. Meanwhile, `detour` keeps the lease valid through `client`.
    async fn wait_for_turn<T>(
        &self,
        call: impl Future<Output = Result<Response<T>, Status>>,
        client: &NodeAgentsClient<Channel>,
        attempts: &JoinAttempts,
        detour: Option<&mut Detour>,
    ) -> Result<T, Status> {
        let heartbeats = OptionFuture::from(detour.map(|detour| detour.while_joining(client.clone())));
        tokio::select! {
            answer = Box::pin(answer_within(attempts.answer_timeout(), call)) => answer.map(Response::into_inner),
            never = self.note_leader_after(attempts.connect_timeout()) => match never {},
            Some(never) = heartbeats => match never {},
        }
    }

    /// A call that is still open after `connected` waits for its turn at a leader. Without one, the server would have refused it.
    async fn note_leader_after(&self, connected: Duration) -> Infallible {
        sleep(connected).await;
        loop {
            self.lease.note_leader();
            sleep(PAUSE_MAX).await;
        }
    }
}
