//! The whole agent with real processes and a fake control plane on the loopback.
#![expect(
    clippy::disallowed_methods,
    reason = "the scripted server listens by itself and files are looked at directly"
)]

use std::path::Path;
use std::pin::Pin;
use std::sync::Mutex;

use bosun_proto::api::DialogueInput;
use bosun_proto::core_v1::{Pod, PodStatus};
use bosun_proto::node::node_agents_server::{NodeAgents, NodeAgentsServer};
use bosun_proto::node::session_event::Event;
use bosun_proto::node::{
    Assignments, DialogueRelay, FullSet, HeartbeatRequest, HeartbeatResponse, JoinRequest, JoinResponse,
    LastingSessionRequest, LeaderContactRequest, LeaderContactResponse, LogRelay, OpenLogs, ReportRequest,
    ReportResponse, SendLogsResponse, SessionEvent,
};
use tempfile::TempDir;
use tokio::net::TcpListener;
use tokio_stream::wrappers::{ReceiverStream, TcpListenerStream};
use tokio_stream::{Stream, StreamExt};
use tokio_util::sync::CancellationToken;
use tonic::{Request, Response, Status, Streaming};

use super::*;
use crate::pod::testing::pod;
use crate::runtime::RuntimeKind;
use crate::runtime::supervisor::Lifetime;
use crate::runtime::supervisor::testing::InProcess;
use crate::{AgentError, Config, Shutdown, ShutdownMode};

mod session_tests;

mod survival_tests;

mod volume_tests;

/// Long enough that a busy machine does not make the server look late.
const HEARTBEAT_INTERVAL_MS: i64 = 200;

/// The agent's calls, in order.
#[derive(Debug)]
enum Seen {
    Joined,
    Session(mpsc::Sender<Result<SessionEvent, Status>>),
    Report(ReportRequest, Answer),
    Logs(String, String),
}

#[derive(Debug)]
struct Answer(tokio::sync::oneshot::Sender<Result<ReportResponse, Status>>);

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
        let answers = request.into_inner().map(move |heartbeat| {
            count.send_modify(|count| *count += 1);
            heartbeat.map(|_| HeartbeatResponse {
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

pub(super) struct Rig {
    seen: mpsc::Receiver<Seen>,
    heartbeats: Arc<watch::Sender<u32>>,
    address: String,
    pub(super) directory: Arc<TempDir>,
    supervisor: InProcess,
    agent: Option<tokio::task::JoinHandle<Result<(), AgentError>>>,
    shutdown: Shutdown,
    /// After it, the server takes no new calls.
    server_stop: CancellationToken,
    events: Option<mpsc::Sender<Result<SessionEvent, Status>>>,
    sequence: u64,
}

impl Drop for Rig {
    fn drop(&mut self) {
        self.supervisor.clean_up();
    }
}

impl Rig {
    pub(super) async fn new() -> Self {
        Self::on(RuntimeKind::Process).await
    }

    /// An agent and its fake control plane.
    pub(super) async fn on(kind: RuntimeKind) -> Self {
        let (sender, seen) = mpsc::channel(64);
        let heartbeats = Arc::new(watch::Sender::new(0));
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let script = Script {
            seen: sender,
            heartbeats: Arc::clone(&heartbeats),
            sessions: Mutex::new(0),
        };
        let server_stop = CancellationToken::new();
        let server = tonic::transport::Server::builder()
            .add_service(NodeAgentsServer::new(script))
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

    fn start_agent(&mut self, name: &str) {
        let host = Host::system();
        let mut config = Config::new(name, vec![self.address.clone()], self.directory.path());
        self.shutdown = Shutdown::default();
        config.shutdown = self.shutdown.clone();
        let runtime = self.supervisor.runtime(Lifetime::TheirOwn);
        self.agent = Some(tokio::spawn(run(config, host, runtime)));
    }

    /// Shuts the agent down.
    pub(super) async fn stop_agent(&mut self) {
        self.shutdown.request(ShutdownMode::StopPods);
        self.agent.take().unwrap().await.unwrap().unwrap();
    }

    async fn next(&mut self) -> Seen {
        self.seen.recv().await.unwrap()
    }

    /// Waits for the next session. Refuses reports until then, as if their session had ended.
    async fn session(&mut self) {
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

    pub(super) async fn send(&mut self, event: Event) {
        self.sequence += 1;
        let event = SessionEvent {
            sequence: self.sequence,
            event: Some(event),
            state_version: self.sequence,
        };
        self.events.as_ref().unwrap().send(Ok(event)).await.unwrap();
    }

    pub(super) async fn full_set(&mut self, pods: Vec<Pod>, finished: &[&str]) {
        let finished_uids = finished.iter().map(ToString::to_string).collect();
        let set = FullSet {
            pods,
            finished_uids,
            complete: true,
            ..FullSet::default()
        };
        self.send(Event::FullSet(set)).await;
    }

    pub(super) async fn assign(&mut self, pod: Pod) {
        let assignments = Assignments {
            pods: vec![pod],
            removed_uids: Vec::new(),
            ..Assignments::default()
        };
        self.send(Event::Assignments(assignments)).await;
    }

    async fn remove(&mut self, uid: &str) {
        let assignments = Assignments {
            pods: Vec::new(),
            removed_uids: vec![uid.to_owned()],
            ..Assignments::default()
        };
        self.send(Event::Assignments(assignments)).await;
    }

    /// Waits for the next report and acknowledges it.
    pub(super) async fn report(&mut self) -> ReportRequest {
        loop {
            if let Seen::Report(report, Answer(answer)) = self.next().await {
                drop(answer.send(Ok(ReportResponse::default())));
                return report;
            }
        }
    }

    /// Acknowledges reports until the pod has this phase. Returns its status.
    pub(super) async fn until(&mut self, uid: &str, phase: &str) -> PodStatus {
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

    pub(super) async fn logs(&mut self, open: OpenLogs) -> String {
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

pub(super) fn make(uid: &str, script: &str) -> Pod {
    let mut made = pod(&format!(
        r#"{{"metadata": {{"name": "{uid}", "namespace": "default", "uid": "{uid}"}}, "spec": {{"restartPolicy": "Never",
            "containers": [{{"name": "main", "command": ["sh", "-c", "SCRIPT"]}}]}}}}"#
    ));
    made.spec.as_mut().unwrap().containers[0].command[2] = script.to_owned();
    made
}

pub(super) fn open(uid: &str) -> OpenLogs {
    OpenLogs {
        relay_id: format!("relay-{uid}"),
        pod_uid: uid.to_owned(),
        container: "main".to_owned(),
        ..OpenLogs::default()
    }
}

fn exit_code(status: &PodStatus) -> i32 {
    let state = status.container_statuses[0].state.clone().unwrap();
    state.terminated.unwrap().exit_code
}

#[tokio::test]
async fn a_pod_runs_is_reported_and_keeps_its_output() {
    let mut rig = Rig::new().await;
    rig.full_set(vec![make("a", "echo out; echo err >&2; exit 3")], &[])
        .await;
    let status = rig.until("a", "Failed").await;
    assert_eq!((exit_code(&status), status.pod_ip.as_str()), (3, "127.0.0.1"));
    assert_eq!(rig.logs(open("a")).await, "out\nerr\n");
    let refusal = rig
        .logs(OpenLogs {
            previous: true,
            ..open("a")
        })
        .await;
    assert!(refusal.contains("no previous run"), "{refusal}");
    // Received in the meantime, at the interval that the server has set.
    rig.heartbeats
        .subscribe()
        .wait_for(|count| *count >= 3)
        .await
        .unwrap();
    // Removed, with its output.
    rig.remove("a").await;
    rig.assign(make("b", "true")).await;
    rig.until("b", "Succeeded").await;
    // Not before its output was uploaded.
    while rig.directory.path().join("logs/a").exists() {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    rig.stop_agent().await;
}

#[tokio::test]
async fn a_finished_pod_is_not_started_again_by_a_late_message() {
    let mut rig = Rig::new().await;
    rig.full_set(vec![make("a", "echo once")], &[]).await;
    rig.until("a", "Succeeded").await;
    rig.assign(make("a", "echo twice")).await;
    rig.assign(make("b", "true")).await;
    rig.until("b", "Succeeded").await;
    assert_eq!(rig.logs(open("a")).await, "once\n");
}

#[tokio::test]
async fn a_deleted_pod_ends_gracefully_and_an_unknown_one_at_once() {
    let mut rig = Rig::new().await;
    let polite = make(
        "polite",
        "exec 2>/dev/null; trap 'echo bye; exit 0' TERM; echo up; while :; do sleep 0.01; done",
    );
    let unknown = make("unknown", "echo x; exec sleep 30");
    rig.full_set(vec![polite.clone(), unknown], &[]).await;
    rig.until("polite", "Running").await;
    while rig.logs(open("polite")).await != "up\n" {}
    let mut deleted = polite;
    let meta = deleted.metadata.as_mut().unwrap();
    meta.deletion_timestamp = Some(Host::system().clock.wall().into());
    meta.deletion_grace_period_seconds = Some(100);
    rig.assign(deleted).await;
    let mut events = Vec::new();
    'reports: loop {
        let report = rig.report().await;
        events.extend(report.events.into_iter().map(|event| event.reason));
        for pod in report.pods {
            if pod.uid == "polite" && pod.stopped {
                assert_eq!(pod.status.unwrap().phase, "Succeeded");
                break 'reports;
            }
        }
    }
    assert_eq!(events, ["Killing"]);
    assert_eq!(rig.logs(open("polite")).await, "up\nbye\n");
    // The report is answered with "there is no such pod".
    rig.sequence += 1;
    rig.remove("unknown").await;
    rig.session().await;
    rig.full_set(vec![make("unknown", "exec sleep 30")], &["polite"])
        .await;
    loop {
        if let Seen::Report(report, Answer(answer)) = rig.next().await {
            let unknown_uids = report.pods.into_iter().map(|pod| pod.uid).collect();
            drop(answer.send(Ok(ReportResponse { unknown_uids })));
            break;
        }
    }
    while rig.directory.path().join("logs/unknown").exists() {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    assert_eq!(
        rig.logs(open("polite")).await,
        "up\nbye\n",
        "finished pods keep their output"
    );
    rig.stop_agent().await;
}

#[tokio::test]
async fn output_that_cannot_be_had_says_why() {
    let mut rig = Rig::new().await;
    let mut pod = make("a", "true");
    pod.spec.as_mut().unwrap().containers[0].env_from =
        serde_json::from_str(r#"[{"secretRef": {"name": "s"}}]"#).unwrap();
    rig.full_set(vec![pod], &[]).await;
    rig.until("a", "Pending").await;
    let refusal = rig.logs(open("a")).await;
    assert!(
        refusal.contains("waiting to start") && refusal.contains("secretRef"),
        "{refusal}"
    );
    let other = OpenLogs {
        container: "other".to_owned(),
        ..open("a")
    };
    let refusal = rig.logs(other).await;
    assert!(refusal.contains("no container \"other\""), "{refusal}");
}
