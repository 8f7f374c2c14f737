//! The whole agent with a real runtime and a fake control plane on the loopback. The unit tests and the system tests share it.
#![expect(
    clippy::disallowed_methods,
    reason = "the scripted server listens by itself and files are looked at directly"
)]

pub(crate) mod no_output;
pub(crate) mod pods;

use std::pin::Pin;
use std::sync::{Arc, Mutex};

use bosun_host::Host;
use bosun_proto::api::DialogueInput;
use bosun_proto::api::tails_server::TailsServer;
use bosun_proto::core_v1::{Pod, PodStatus};
use bosun_proto::node::node_agents_server::{NodeAgents, NodeAgentsServer};
use bosun_proto::node::session_event::Event;
use bosun_proto::node::{
    Assignments, DialogueRelay, FullSet, HeartbeatRequest, HeartbeatResponse, JoinRequest, JoinResponse,
    LastingSessionRequest, LeaderContactRequest, LeaderContactResponse, LogRelay, OpenLogs, ReportRequest,
    ReportResponse, SendLogsResponse, SessionEvent,
};
use bosun_runtime::RuntimeKind;
use bosun_runtime::supervisor::Lifetime;
use bosun_runtime_testing::InProcess;
use tempfile::TempDir;
use tokio::net::TcpListener;
use tokio::sync::{mpsc, watch};
use tokio_stream::wrappers::{ReceiverStream, TcpListenerStream};
use tokio_stream::{Stream, StreamExt};
use tokio_util::sync::CancellationToken;
use tonic::{Request, Response, Status, Streaming};

use crate::{AgentError, Config, Shutdown, ShutdownMode, run};

/// Long enough that a busy machine does not make the server look late.
const HEARTBEAT_INTERVAL_MS: i64 = 200;

/// The agent's calls, in order.
#[derive(Debug)]
#[expect(clippy::large_enum_variant, reason = "a test has only a few of them")]
pub(crate) enum Seen {
    Joined,
    Session(mpsc::Sender<Result<SessionEvent, Status>>),
    Report(ReportRequest, Answer),
    Logs(String, String),
}

#[derive(Debug)]
pub(crate) struct Answer(pub(crate) tokio::sync::oneshot::Sender<Result<ReportResponse, Status>>);

struct Script {
    seen: mpsc::Sender<Seen>,
    heartbeats: Arc<watch::Sender<u32>>,
    sessions: Mutex<u32>,
}

#[tonic::async_trait]
impl NodeAgents for Script {
    type DialogueStream = tokio_stream::Pending<Result<DialogueInput, Status>>;
    type HeartbeatsStream = Pin<Box<dyn Stream<Item = Result<HeartbeatResponse, Status>> + Send>>;
    type LastingSessionStream = Pin<Box<dyn Stream<Item = Result<SessionEvent, Status>> + Send>>;

    async fn join(&self, request: Request<JoinRequest>) -> Result<Response<JoinResponse>, Status> {
        let node = request.into_inner().node.unwrap();
        if node.metadata.unwrap().name == "unwanted" {
            return Err(Status::invalid_argument("the name is taken"));
        }
        self.seen.send(Seen::Joined).await.unwrap();
        let mut sessions = self.sessions.lock().unwrap();
        *sessions += 1;
        Ok(Response::new(JoinResponse {
            session_id: format!("session-{sessions}"),
            heartbeat_interval_ms: HEARTBEAT_INTERVAL_MS,
            lease_ms: 60_000,
            ..JoinResponse::default()
        }))
    }

    async fn lasting_session(
        &self,
        request: Request<LastingSessionRequest>,
    ) -> Result<Response<Self::LastingSessionStream>, Status> {
        let expected = format!("session-{}", self.sessions.lock().unwrap());
        assert_eq!(request.into_inner().session_id, expected);
        let (sender, receiver) = mpsc::channel(16);
        self.seen.send(Seen::Session(sender)).await.unwrap();
        Ok(Response::new(Box::pin(ReceiverStream::new(receiver))))
    }

    async fn heartbeats(
        &self,
        request: Request<Streaming<HeartbeatRequest>>,
    ) -> Result<Response<Self::HeartbeatsStream>, Status> {
        let count = Arc::clone(&self.heartbeats);
        let mut heartbeats = request.into_inner();
        // An agent must not wait for the response's headers before it sends its first heartbeat.
        let first = tokio_stream::iter(heartbeats.next().await);
        let answers = first.chain(heartbeats).map(move |heartbeat| {
            count.send_modify(|count| *count += 1);
            heartbeat.map(|_| HeartbeatResponse {
                lease_ms: 60_000,
                heartbeat_interval_ms: HEARTBEAT_INTERVAL_MS,
                ..HeartbeatResponse::default()
            })
        });
        Ok(Response::new(Box::pin(answers)))
    }

    async fn leader_contact(
        &self,
        _: Request<LeaderContactRequest>,
    ) -> Result<Response<LeaderContactResponse>, Status> {
        Ok(Response::new(LeaderContactResponse::default()))
    }

    async fn report(&self, request: Request<ReportRequest>) -> Result<Response<ReportResponse>, Status> {
        let request = request.into_inner();
        if request.pods.is_empty() && request.events.is_empty() && request.volumes.is_empty() {
            // It depends on the machine that runs these tests.
            return Ok(Response::new(ReportResponse::default()));
        }
        let (sender, answer) = tokio::sync::oneshot::channel();
        let seen = Seen::Report(request, Answer(sender));
        self.seen.send(seen).await.unwrap();
        answer
            .await
            .unwrap_or_else(|_| Ok(ReportResponse::default()))
            .map(Response::new)
    }

    async fn dialogue(
        &self,
        _: Request<Streaming<DialogueRelay>>,
    ) -> Result<Response<Self::DialogueStream>, Status> {
        Err(Status::unimplemented("nobody talks here"))
    }

    async fn send_logs(
        &self,
        request: Request<Streaming<LogRelay>>,
    ) -> Result<Response<SendLogsResponse>, Status> {
        let mut relays = request.into_inner();
        let first = relays.next().await.unwrap()?;
        let mut text = first.data.to_vec();
        let mut error = first.error;
        while let Some(relay) = relays.next().await {
            let relay = relay?;
            text.extend_from_slice(&relay.data);
            error.push_str(&relay.error);
        }
        let text = format!("{}{error}", String::from_utf8(text).unwrap());
        self.seen.send(Seen::Logs(first.relay_id, text)).await.unwrap();
        Ok(Response::new(SendLogsResponse {}))
    }
}

pub(crate) struct Rig {
    pub(crate) seen: mpsc::Receiver<Seen>,
    pub(crate) heartbeats: Arc<watch::Sender<u32>>,
    pub(crate) address: String,
    pub(crate) directory: Arc<TempDir>,
    pub(crate) supervisor: InProcess,
    pub(crate) agent: Option<tokio::task::JoinHandle<Result<(), AgentError>>>,
    pub(crate) shutdown: Shutdown,
    /// After it, the server takes no new calls.
    pub(crate) server_stop: CancellationToken,
    pub(crate) events: Option<mpsc::Sender<Result<SessionEvent, Status>>>,
    pub(crate) sequence: u64,
}

impl Drop for Rig {
    fn drop(&mut self) {
        self.supervisor.clean_up();
    }
}

impl Rig {
    pub(crate) async fn new() -> Self {
        Self::on(RuntimeKind::Process).await
    }

    /// An agent and its fake control plane.
    pub(crate) async fn on(kind: RuntimeKind) -> Self {
        Self::with_server_at("127.0.0.1:0", kind).await
    }

    /// An agent whose fake control plane listens at this address.
    pub(crate) async fn with_server_at(address: &str, kind: RuntimeKind) -> Self {
        let (sender, seen) = mpsc::channel(64);
        let heartbeats = Arc::new(watch::Sender::new(0));
        let listener = TcpListener::bind(address).await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let script = Script {
            seen: sender,
            heartbeats: Arc::clone(&heartbeats),
            sessions: Mutex::new(0),
        };
        let server_stop = CancellationToken::new();
        let server = tonic::transport::Server::builder()
            .add_service(NodeAgentsServer::new(script))
            .add_service(TailsServer::new(no_output::NoOutput))
            .serve_with_incoming_shutdown(
                TcpListenerStream::new(listener),
                server_stop.clone().cancelled_owned(),
            );
        tokio::spawn(server);
        let directory = Arc::new(tempfile::tempdir().unwrap());
        let mut rig = Self {
            seen,
            heartbeats,
            address,
            supervisor: InProcess::of(Host::system(), Arc::clone(&directory), kind),
            directory,
            agent: None,
            shutdown: Shutdown::default(),
            server_stop,
            events: None,
            sequence: 0,
        };
        rig.start_agent("node-1");
        rig.session().await;
        rig
    }

    pub(crate) fn start_agent(&mut self, name: &str) {
        let host = Host::system();
        let mut config = Config::new(name, vec![self.address.clone()], self.directory.path());
        self.shutdown = Shutdown::default();
        config.shutdown = self.shutdown.clone();
        let runtime = self.supervisor.runtime(Lifetime::TheirOwn);
        self.agent = Some(tokio::spawn(run(config, host, runtime)));
    }

    /// Shuts the agent down.
    pub(crate) async fn stop_agent(&mut self) {
        self.shutdown.request(ShutdownMode::StopPods);
        self.agent.take().unwrap().await.unwrap().unwrap();
    }

    pub(crate) async fn next(&mut self) -> Seen {
        self.seen.recv().await.unwrap()
    }

    /// Waits for the next session. Refuses reports until then, as if their session had ended.
    pub(crate) async fn session(&mut self) {
        loop {
            match self.next().await {
                Seen::Session(sender) => {
                    self.events = Some(sender);
                    self.sequence = 0;
                    return;
                }
                Seen::Report(_, Answer(answer)) => {
                    drop(answer.send(Err(Status::failed_precondition("this session has ended"))));
                }
                Seen::Joined | Seen::Logs(..) => {}
            }
        }
    }

    pub(crate) async fn send(&mut self, event: Event) {
        self.sequence += 1;
        let event = SessionEvent {
            sequence: self.sequence,
            event: Some(event),
            state_version: self.sequence,
        };
        self.events.as_ref().unwrap().send(Ok(event)).await.unwrap();
    }

    pub(crate) async fn full_set(&mut self, pods: Vec<Pod>, finished: &[&str]) {
        let finished_uids = finished.iter().map(ToString::to_string).collect();
        let set = FullSet {
            pods,
            finished_uids,
            complete: true,
            ..FullSet::default()
        };
        self.send(Event::FullSet(set)).await;
    }

    pub(crate) async fn assign(&mut self, pod: Pod) {
        let assignments = Assignments {
            pods: vec![pod],
            removed_uids: Vec::new(),
            ..Assignments::default()
        };
        self.send(Event::Assignments(assignments)).await;
    }

    pub(crate) async fn remove(&mut self, uid: &str) {
        let assignments = Assignments {
            pods: Vec::new(),
            removed_uids: vec![uid.to_owned()],
            ..Assignments::default()
        };
        self.send(Event::Assignments(assignments)).await;
    }

    /// Waits for the next report and acknowledges it.
    pub(crate) async fn report(&mut self) -> ReportRequest {
        loop {
            if let Seen::Report(report, Answer(answer)) = self.next().await {
                drop(answer.send(Ok(ReportResponse::default())));
                return report;
            }
        }
    }

    /// Acknowledges reports until the pod has this phase. Returns its status.
    pub(crate) async fn until(&mut self, uid: &str, phase: &str) -> PodStatus {
        loop {
            for pod in self.report().await.pods {
                let status = pod.status.unwrap();
                if pod.uid == uid && status.phase == phase {
                    assert_eq!(pod.stopped, matches!(phase, "Succeeded" | "Failed"));
                    return status;
                }
            }
        }
    }

    pub(crate) async fn logs(&mut self, open: OpenLogs) -> String {
        let relay_id = open.relay_id.clone();
        self.send(Event::OpenLogs(open)).await;
        loop {
            match self.next().await {
                Seen::Logs(id, text) if id == relay_id => return text,
                Seen::Report(_, Answer(answer)) => drop(answer.send(Ok(ReportResponse::default()))),
                Seen::Joined | Seen::Session(_) | Seen::Logs(..) => {}
            }
        }
    }
}
