//! The NodeAgents service, which agents call.

use std::sync::Arc;
use std::time::Duration;

use bosun_core::admission::node_join::may_have_other_agent;
use bosun_core::refusal::Refusal;
use bosun_host::Host;
use bosun_proto::Resource;
use bosun_proto::api::DialogueInput;
use bosun_proto::core_v1::Node;
use bosun_proto::node::node_agents_server::NodeAgents;
use bosun_proto::node::{
    DialogueRelay, HeartbeatRequest, HeartbeatResponse, JoinRequest, JoinResponse, LastingSessionRequest,
    LeaderContactRequest, LeaderContactResponse, LogRelay, ReportRequest, ReportResponse, SendLogsResponse,
    SessionEvent,
};
use futures::StreamExt;
use futures::stream::BoxStream;
use tokio::time::{sleep, timeout};
use tonic::{Request, Response, Status, Streaming};

use super::agent_caller::{AgentCaller, receive};
use super::agent_requests::AgentRequests;
use super::assignments::replaced_pods;
use super::heartbeats::{
    BOOT_ID_BYTES_MAX, Heartbeats, Sessions, TimeoutSettings, session_over, timeouts_in_force,
};
use super::log_relay::LogRelays;
use super::node_changes::NodeChanges;
use super::pod_tokens::{PodKeys, SentTokens};
use super::rendezvous::Rendezvous;
use super::report;
use super::session_events::SessionEvents;
use super::session_streams::SessionStreams;
use crate::caller::{Caller, caller_of};
use crate::refusals::status_of;
use crate::registration::Registration;
use crate::replica::{Freshness, Replica};

/// An agent that has missed this many heartbeats no longer reserves the name of its node.
const HEARTBEATS_MISSED_MAX: u32 = 3;
/// How long a call waits for this server to apply what another server has applied.
const APPLY_WAIT_MAX: Duration = Duration::from_secs(2);
/// How long a report waits for a new leader to take its session over, and how often it looks. If it were refused at once, thousands of
/// agents would repeat their reports until their next heartbeat.
const TAKEOVER_WAIT_MAX: Duration = Duration::from_secs(3);
const TAKEOVER_CHECK_INTERVAL: Duration = Duration::from_millis(50);

/// The service on one server.
pub(crate) struct NodeAgentsService {
    pub(crate) replica: Replica,
    pub(crate) registration: Registration,
    pub(crate) sessions: Sessions,
    pub(crate) streams: SessionStreams,
    pub(crate) requests: AgentRequests,
    pub(crate) node_changes: NodeChanges,
    pub(crate) heartbeats: Arc<Heartbeats>,
    pub(crate) log_relays: LogRelays,
    pub(crate) rendezvous: Rendezvous,
    /// `None` if the server has no keyring.
    pub(crate) pod_keys: Option<PodKeys>,
    pub(crate) host: Host,
    pub(crate) timeouts: TimeoutSettings,
}

impl NodeAgentsService {
    /// Sessions are in the leader's memory. They survive a gap in its contact with the majority.
    fn require_leader(&self) -> Result<(), Status> {
        let leadership = self.replica.leadership().borrow().clone();
        if leadership.elected {
            return Ok(());
        }
        let message = match leadership.current {
            Some(leader) => format!(
                "this server does not lead; the leader is at {}",
                leader.server.address
            ),
            None => "no server leads just now: try again shortly".to_owned(),
        };
        Err(status_of(Refusal::NotLed(message)))
    }

    /// Refuses an agent while another one serves the node. Two agents of the same name would end each other's sessions again and again, and
    /// would both run the node's pods. An agent that has just ended does not count, because its stream has ended.
    async fn require_unserved(&self, node: &str, boot_id: &str) -> Result<(), Status> {
        let now = self.host.clock.instant();
        let timeouts = timeouts_in_force(&self.timeouts, &self.replica.snapshot());
        let silence = timeouts.heartbeat_interval * HEARTBEATS_MISSED_MAX;
        let since = now.checked_sub(silence).unwrap_or(now);
        if self.sessions.has_heard_another(node, boot_id, since) && self.requests.may_be_connected(node).await
        {
            return Err(Status::already_exists(format!(
                "another agent that is alive serves node \"{node}\": stop one of the two, or give this one another --node-name"
            )));
        }
        Ok(())
    }

    /// Lets an agent on a copy of the node's data directory wait until the lease of the first agent has certainly expired. After a restart,
    /// the leader has not heard that agent yet, although it runs the node's pods.
    fn require_no_other_lease(&self, reported: &Node) -> Result<(), Status> {
        let (snapshot, name) = (self.replica.snapshot(), &reported.metadata().name);
        let stored = snapshot.find::<Node>("", name);
        if !stored.is_some_and(|stored| may_have_other_agent(stored, reported)) {
            return Ok(());
        }
        self.sessions.note_successor(self.host.clock.instant());
        if !self.sessions.is_lost(name) {
            return Err(Status::unavailable(format!(
                "the last agent of node \"{name}\" had another data directory or machine, and may still have a lease: waiting until \
                 the node is lost"
            )));
        }
        Ok(())
    }

    fn require_session(&self, node: &str, session_id: &str) -> Result<(), Status> {
        self.require_leader()?;
        if self.sessions.is_current(node, session_id) {
            return Ok(());
        }
        Err(session_over())
    }

    /// Waits until the leader has everything that a report refers to.
    async fn wait_until_readable(&self, report: &ReportRequest) -> Result<(), Status> {
        self.wait_for_takeover(report).await?;
        // Otherwise the agent would be told to remove a pod that was just bound to its node.
        if !self.has_applied(report.state_version).await {
            return Err(Status::unavailable(
                "the leader has not yet applied what the agent has got: try again",
            ));
        }
        Ok(())
    }

    /// If a report belongs to a session of an earlier leader, waits for the next heartbeat of that session.
    async fn wait_for_takeover(&self, report: &ReportRequest) -> Result<(), Status> {
        let term = self.replica.leadership().borrow().term;
        if !(1..term).contains(&report.lasting_since_term) {
            return Ok(());
        }
        let taken_over = async {
            while self.sessions.is_vacant(&report.node_name) {
                self.require_leader()?;
                sleep(TAKEOVER_CHECK_INTERVAL).await;
            }
            Ok(())
        };
        let late =
            |_| Status::unavailable("the new leader has had no heartbeat of this session yet: try again");
        timeout(TAKEOVER_WAIT_MAX, taken_over).await.map_err(late)?
    }

    /// Waits until this server has applied this version of the state. False if that takes too long.
    async fn has_applied(&self, state_version: u64) -> bool {
        let caught_up = Freshness::NotOlderThan(state_version).snapshot(&self.replica);
        matches!(timeout(APPLY_WAIT_MAX, caught_up).await, Ok(Ok(_)))
    }
}

#[tonic::async_trait]
impl NodeAgents for NodeAgentsService {
    type LastingSessionStream = BoxStream<'static, Result<SessionEvent, Status>>;
    type DialogueStream = BoxStream<'static, Result<DialogueInput, Status>>;
    type HeartbeatsStream = BoxStream<'static, Result<HeartbeatResponse, Status>>;

    async fn join(&self, request: Request<JoinRequest>) -> Result<Response<JoinResponse>, Status> {
        self.require_leader()?;
        let caller = caller_of(&request)?.clone();
        let proof = request.get_ref().proof.clone();
        // An agent with an invitation and a new key has no node yet. Registration decides which one it gets.
        let (invitation, request) = if let (Caller::UnknownKey(key), Some(proof)) = (&caller, proof) {
            (Some((*key, proof)), request.into_inner())
        } else {
            (None, receive(request, &self.replica)?.1)
        };
        let node = request.node.unwrap_or_default();
        let (name, boot_id) = (node.metadata().name.as_str(), request.boot_id.as_str());
        self.require_unserved(name, boot_id).await?;
        self.require_no_other_lease(&node)?;
        let _joining = self.sessions.note_joining(name);
        let node_uid = match (invitation, &caller) {
            (Some((key, proof)), _) => self.registration.admit_node(key, &proof, &node).await?,
            (None, Caller::Node { .. }) => self.registration.update_known_node(&node).await?,
            (None, _) => self.registration.update_node(&node).await?,
        };
        // The server of the session before may have been ahead. The full set must not be older than what that has sent.
        Freshness::MostRecent
            .snapshot(&self.replica)
            .await
            .map_err(status_of)?;
        let session_id = self.host.entropy.uuid().to_string();
        self.replica.raft().wait_out_gap().await;
        self.require_leader()?;
        let joined = self.heartbeats.leases.begin_session(name, boot_id, session_id)?;
        tracing::info!(node = name, "node joined");
        Ok(Response::new(JoinResponse { node_uid, ..joined }))
    }

    async fn lasting_session(
        &self,
        request: Request<LastingSessionRequest>,
    ) -> Result<Response<Self::LastingSessionStream>, Status> {
        let caller = caller_of(&request)?.to_header();
        let (agent_caller, request) = receive(request, &self.replica)?;
        let LastingSessionRequest {
            node_name,
            session_id,
            origin,
            knows_network,
        } = request;
        let origin = origin.filter(|origin| origin.boot_id.len() <= BOOT_ID_BYTES_MAX);
        let origin = origin.ok_or_else(|| {
            Status::invalid_argument(format!(
                "origin: required, with a boot_id of at most {BOOT_ID_BYTES_MAX} bytes"
            ))
        })?;
        // The leader confirms the session as for a heartbeat. The agent gets no lease from that.
        let heartbeat = HeartbeatRequest {
            node_name: node_name.clone(),
            session_id: session_id.clone(),
            ..HeartbeatRequest::default()
        };
        let asking = self
            .heartbeats
            .ask_leader(&agent_caller, &caller, heartbeat, Some(origin.clone()));
        let answer = asking.await?.ok_or_else(session_over)?;
        // An earlier state may have pods that were given up before the session began.
        if !self.has_applied(answer.state_version).await {
            return Err(Status::unavailable(
                "this server is far behind the leader: try another one",
            ));
        }
        let (open, requests) = self.streams.open(&node_name, session_id, origin);
        let tokens = SentTokens::new(self.pod_keys.clone(), self.host.clone());
        let events = SessionEvents::new(node_name, &self.node_changes, requests, tokens);
        if knows_network {
            events.follow_network();
        }
        Ok(Response::new(events.into_stream(open)))
    }

    async fn heartbeats(
        &self,
        request: Request<Streaming<HeartbeatRequest>>,
    ) -> Result<Response<Self::HeartbeatsStream>, Status> {
        self.heartbeats.answer_all(request).map(Response::new)
    }

    async fn leader_contact(
        &self,
        request: Request<LeaderContactRequest>,
    ) -> Result<Response<LeaderContactResponse>, Status> {
        let (_, request) = receive(request, &self.replica)?;
        let round_ms = u64::try_from(request.round_ms).map_err(|_| {
            Status::invalid_argument("round_ms is how long a round of questions lasts: 0 or more")
        })?;
        let contact = self.replica.raft().leader_contact();
        Ok(Response::new(LeaderContactResponse {
            replaced_uids: replaced_pods(&self.replica.snapshot(), &request.node_name, request.paused_pods),
            ..contact.into_response(Duration::from_millis(round_ms))
        }))
    }

    async fn report(&self, request: Request<ReportRequest>) -> Result<Response<ReportResponse>, Status> {
        let (agent_caller, request) = receive(request, &self.replica)?;
        self.wait_until_readable(&request).await?;
        let (node, session_id) = (request.node_name.clone(), request.session_id.clone());
        let check_session = || self.require_session(&node, &session_id);
        check_session()?;
        let unknown_uids = report::process(&self.replica, &agent_caller, request, check_session).await?;
        Ok(Response::new(ReportResponse { unknown_uids }))
    }

    async fn send_logs(
        &self,
        request: Request<Streaming<LogRelay>>,
    ) -> Result<Response<SendLogsResponse>, Status> {
        let agent_caller = AgentCaller::of(&request)?;
        let mut chunks = request.into_inner();
        let Some(first) = chunks.message().await? else {
            return Ok(Response::new(SendLogsResponse {}));
        };
        agent_caller.check(&self.replica.snapshot(), &first)?;
        let Some(client) = self.log_relays.connect(&first.relay_id) else {
            return Err(Status::not_found("no client waits for this output any more"));
        };
        let mut is_over = false;
        let mut next = Some(first);
        while let Some(chunk) = next {
            is_over |= chunk.last;
            if !chunk.error.is_empty() {
                // This was the last message, whether or not the client still reads.
                drop(client.send(Some(Err(Refusal::BadRequest(chunk.error)))).await);
                return Ok(Response::new(SendLogsResponse {}));
            }
            if !chunk.data.is_empty() && client.send(Some(Ok(chunk.data))).await.is_err() {
                return Err(Status::cancelled("the client has gone"));
            }
            // This also notices a client that disconnects while the container writes nothing.
            next = tokio::select! {
                chunk = chunks.message() => chunk?,
                () = client.closed() => return Err(Status::cancelled("the client has gone")),
            };
        }
        if is_over {
            // The client may have disconnected just now.
            drop(client.send(None).await);
        }
        Ok(Response::new(SendLogsResponse {}))
    }

    async fn dialogue(
        &self,
        request: Request<Streaming<DialogueRelay>>,
    ) -> Result<Response<Self::DialogueStream>, Status> {
        let agent_caller = AgentCaller::of(&request)?;
        let mut output = request.into_inner();
        let first = output.message().await?.unwrap_or_default();
        agent_caller.check(&self.replica.snapshot(), &first)?;
        match self.rendezvous.connect(&first.relay_id, output.boxed()) {
            Some(input) => Ok(Response::new(input.boxed())),
            None => Err(Status::not_found("no client waits for this stream any more")),
        }
    }
}
