//! The whole agent with fake servers, without processes or sockets, so that time can be simulated. This is the rig; the
//! tests are in the modules below, and need `start_paused`.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::Mutex;

use async_trait::async_trait;
use bosun_host::Clock;
use bosun_host_testing::Pipes;
use bosun_proto::api::DialogueInput;
use bosun_proto::api::tails_server::TailsServer;
use bosun_proto::core_v1::Pod;
use bosun_proto::node::node_agents_server::{NodeAgents, NodeAgentsServer};
use bosun_proto::node::session_event::Event;
use bosun_proto::node::{
    DialogueRelay, FullSet, HeartbeatRequest, HeartbeatResponse, JoinRequest, JoinResponse,
    LastingSessionRequest, LeaderContactRequest, LeaderContactResponse, LogRelay, ReportRequest,
    ReportResponse, SendLogsResponse, SessionEvent, VoterSet, Voters,
};
use bosun_runtime::{
    ContainerId, ContainerSpec, Ended, LogRequest, LogStream, Recovery, RuntimeError, StopSignal,
    StreamError, Usage,
};
use tokio::time::Instant;
use tokio_stream::{Stream, StreamExt};
use tonic::{Request, Response, Status, Streaming};

use super::*;
use crate::config::Config;
use crate::pod::testing::pod;
use crate::shutdown::Shutdown;

mod fencing_tests;
mod hedging_tests;
mod pause_tests;
mod process_limit_tests;
mod release_tests;
mod takeover_tests;

const STATE_VERSION: u64 = 17;
const PIDS_LIMIT: u64 = 200;

/// What the three servers do, and what they have received.
struct Script {
    /// Whether the leader answers the agent.
    leads: bool,
    /// Its term. It takes all sessions of earlier ones over.
    term: u64,
    /// This server is too far behind it to serve sessions.
    behind: Option<u64>,
    /// Whether the other servers pass requests on to it.
    others_forward: bool,
    /// Heartbeats that are sent to this server get lost.
    deaf: Option<u64>,
    /// How long a join waits for its turn.
    join_delay: Duration,
    /// The same for the stream of a session.
    stream_delay: Duration,
    /// What each server answers about the leader: the entry that defined its voters, or `None` if it knows a
    /// leader.
    no_leader: BTreeMap<u64, Option<u64>>,
    assigned: Vec<Pod>,
    /// What a session sends before and after its full set.
    before_pods: Option<Event>,
    after_pods: Option<Event>,
    nfs_answers: bool,
    /// Containers end only by SIGKILL.
    ignores_term: bool,
    /// The numbers of the answered orders to release volumes.
    released: Vec<u64>,
    /// The reason of each condition, as last reported.
    conditions: BTreeMap<String, String>,
    shutdown: Shutdown,
    /// What full sets say about a restore.
    is_restored: bool,
    has_stopped_surplus: bool,
    /// The pods that the third server knows to be replaced.
    replaced: Vec<String>,
    /// Where the runtime reports.
    events: Option<mpsc::Sender<RuntimeEvent>>,
    /// When the last answered heartbeat arrived.
    heard: Instant,
    /// How long a heartbeat waits for its answer.
    delay: Duration,
    /// The interval that the answers to heartbeats name.
    interval_ms: i64,
    /// The lease that they name.
    lease_ms: i64,
    /// The server through which the last answered heartbeat came.
    heard_through: u64,
    sessions: u64,
    /// The servers to which the agent has connected, in order.
    connected: Vec<u64>,
    /// The phase and reason of each pod, as last reported.
    told: BTreeMap<String, (String, String)>,
    /// The reason and message of each reported Warning.
    warnings: Vec<String>,
    /// What the runtime measures.
    usages: Option<Vec<(ContainerId, Usage)>>,
    /// The requests to the runtime, and their times.
    asked: Vec<(Instant, String)>,
    /// Until when fenced containers may run.
    until: Option<Instant>,
    /// For how long the node's machine was suspended.
    suspended: Duration,
}

type Shared = Arc<Mutex<Script>>;

/// The clock of the node.
struct NodeClock(Arc<dyn Clock>, Shared);

impl Clock for NodeClock {
    fn wall(&self) -> WallTime {
        self.0.wall()
    }

    fn boot_instant(&self) -> Instant {
        self.instant() + self.1.lock().unwrap().suspended
    }
}

#[derive(Clone)]
struct Server {
    id: u64,
    script: Shared,
}

impl Server {
    fn require_lead(&self) -> Result<std::sync::MutexGuard<'_, Script>, Status> {
        let script = self.script.lock().unwrap();
        if (self.id == 1 || script.others_forward) && script.leads {
            Ok(script)
        } else {
            Err(Status::unavailable("no server leads just now"))
        }
    }

    async fn answer(&self, heartbeat: HeartbeatRequest) -> Result<HeartbeatResponse, Status> {
        if self.script.lock().unwrap().deaf == Some(self.id) {
            return std::future::pending().await;
        }
        let (delay, response) = {
            let mut script = self.require_lead()?;
            if heartbeat.session_id != format!("session-{}", script.sessions) {
                return Err(Status::failed_precondition("this session has ended"));
            }
            (script.heard, script.heard_through) = (Instant::now(), self.id);
            let response = HeartbeatResponse {
                heartbeat_interval_ms: script.interval_ms,
                lease_ms: script.lease_ms,
                term: script.term,
                ..HeartbeatResponse::default()
            };
            (script.delay, response)
        };
        sleep(delay).await;
        Ok(response)
    }
}

#[async_trait]
impl NodeAgents for Server {
    type DialogueStream = tokio_stream::Pending<Result<DialogueInput, Status>>;
    type HeartbeatsStream = Pin<Box<dyn Stream<Item = Result<HeartbeatResponse, Status>> + Send>>;
    type LastingSessionStream = Pin<Box<dyn Stream<Item = Result<SessionEvent, Status>> + Send>>;

    async fn join(&self, _: Request<JoinRequest>) -> Result<Response<JoinResponse>, Status> {
        let delay = self.require_lead()?.join_delay;
        sleep(delay).await;
        let mut script = self.require_lead()?;
        script.sessions += 1;
        Ok(Response::new(JoinResponse {
            session_id: format!("session-{}", script.sessions),
            heartbeat_interval_ms: 500,
            lease_ms: 8_000,
            servers: vec!["one:1".to_owned(), "two:1".to_owned(), "three:1".to_owned()],
            servers_version: 3,
            term: script.term,
            ..JoinResponse::default()
        }))
    }

    async fn lasting_session(
        &self,
        _: Request<LastingSessionRequest>,
    ) -> Result<Response<Self::LastingSessionStream>, Status> {
        if self.require_lead()?.behind == Some(self.id) {
            return Err(Status::out_of_range("this server is far behind the leader"));
        }
        let delay = self.require_lead()?.stream_delay;
        sleep(delay).await;
        let is_restored = self.require_lead()?.is_restored;
        let set = FullSet {
            pods: self.require_lead()?.assigned.clone(),
            finished_uids: Vec::new(),
            complete: true,
            after_restore: is_restored,
            hold_fenced: is_restored,
            priority_without_class: None,
        };
        let script = self.require_lead()?;
        let events = [
            script.before_pods.clone(),
            Some(Event::FullSet(set)),
            script.after_pods.clone(),
        ];
        let events = events
            .into_iter()
            .flatten()
            .zip(1..)
            .map(|(event, sequence)| SessionEvent {
                sequence,
                event: Some(event),
                state_version: STATE_VERSION,
            });
        let stream = tokio_stream::iter(events.map(Ok)).chain(tokio_stream::pending());
        Ok(Response::new(Box::pin(stream)))
    }

    async fn heartbeats(
        &self,
        request: Request<Streaming<HeartbeatRequest>>,
    ) -> Result<Response<Self::HeartbeatsStream>, Status> {
        let server = self.clone();
        let answers = request.into_inner().then(move |heartbeat| {
            let server = server.clone();
            async move { server.answer(heartbeat?).await }
        });
        Ok(Response::new(Box::pin(answers)))
    }

    async fn leader_contact(
        &self,
        request: Request<LeaderContactRequest>,
    ) -> Result<Response<LeaderContactResponse>, Status> {
        let request = request.into_inner();
        assert!(request.round_ms == 1_000 || !request.paused_pods.is_empty());
        let mut replaced_uids = self.script.lock().unwrap().replaced.clone();
        replaced_uids.retain(|uid| self.id == 3 && request.paused_pods.contains_key(uid));
        let made_by = self.script.lock().unwrap().no_leader[&self.id];
        Ok(Response::new(LeaderContactResponse {
            server_id: self.id,
            replaced_uids,
            knows_no_leader: made_by.is_some(),
            voters: Some(Voters {
                term: 1,
                leader_id: 1,
                index: made_by.unwrap_or_default(),
                sets: vec![VoterSet {
                    server_ids: vec![1, 2, 3],
                }],
            }),
        }))
    }

    async fn report(&self, request: Request<ReportRequest>) -> Result<Response<ReportResponse>, Status> {
        let mut script = self.require_lead()?;
        let report = request.into_inner();
        script.has_stopped_surplus |= report.surplus_stopped;
        script
            .released
            .extend(report.released_volumes.iter().map(|volume| volume.number));
        for condition in report.conditions {
            script.conditions.insert(condition.r#type, condition.reason);
        }
        for event in report.events.iter().filter(|event| event.warning) {
            script
                .warnings
                .push(format!("{}: {}", event.reason, event.message));
        }
        for pod in report.pods {
            assert_eq!(report.state_version, STATE_VERSION);
            let status = pod.status.unwrap();
            script.told.insert(pod.uid, (status.phase, status.reason));
        }
        Ok(Response::new(ReportResponse::default()))
    }

    async fn dialogue(
        &self,
        _: Request<Streaming<DialogueRelay>>,
    ) -> Result<Response<Self::DialogueStream>, Status> {
        Err(Status::unimplemented("nobody talks here"))
    }

    async fn send_logs(&self, _: Request<Streaming<LogRelay>>) -> Result<Response<SendLogsResponse>, Status> {
        Err(Status::unimplemented("no output here"))
    }
}

/// A runtime in which everything succeeds at once.
struct Instantly {
    script: Shared,
}

impl Instantly {
    fn asked(&self, what: &str, id: &ContainerId) {
        let what = format!("{what} {}", id.pod_uid);
        self.script.lock().unwrap().asked.push((Instant::now(), what));
    }

    fn tell(&self, event: RuntimeEvent) {
        self.script
            .lock()
            .unwrap()
            .events
            .as_ref()
            .unwrap()
            .try_send(event)
            .unwrap();
    }
}

impl Runtime for Instantly {
    async fn recover(&self, events: mpsc::Sender<RuntimeEvent>) -> Result<Recovery, RuntimeError> {
        self.script.lock().unwrap().events = Some(events);
        Ok(Recovery::default())
    }

    fn start(&self, spec: ContainerSpec) {
        assert_eq!(spec.fenced, spec.id.pod_uid.starts_with("fenced"));
        self.asked("start", &spec.id);
        self.tell(RuntimeEvent::Started {
            id: spec.id,
            at: WallTime::UNIX_EPOCH,
        });
    }

    fn extend_lease(&self, until: Instant) {
        self.script.lock().unwrap().until = Some(until);
    }

    fn resume(&self, id: &ContainerId, lease_end: Instant) {
        assert!(Instant::now() < lease_end);
        self.asked("resume", id);
        self.tell(RuntimeEvent::Started {
            id: id.clone(),
            at: WallTime::UNIX_EPOCH,
        });
    }

    fn signal(&self, id: &ContainerId, signal: StopSignal) {
        self.asked(
            if signal == StopSignal::Kill {
                "kill"
            } else {
                "term"
            },
            id,
        );
        if signal != StopSignal::Kill && self.script.lock().unwrap().ignores_term {
            return;
        }
        let ended = Ended {
            exit_code: 137,
            signal: 9,
            reason: "Error".to_owned(),
            message: String::new(),
            started_at: Some(WallTime::UNIX_EPOCH),
            finished_at: WallTime::UNIX_EPOCH,
            silent: false,
            usage: None,
        };
        self.tell(RuntimeEvent::Ended {
            id: id.clone(),
            ended,
        });
    }

    fn mounted_export(&self, source: &str) -> Option<String> {
        Some(source.to_owned())
    }

    async fn flush_export(&self, path: &std::path::Path) -> std::io::Result<()> {
        let mut script = self.script.lock().unwrap();
        script
            .asked
            .push((Instant::now(), format!("flush {}", path.display())));
        if script.nfs_answers {
            Ok(())
        } else {
            Err(std::io::ErrorKind::TimedOut.into())
        }
    }

    fn clean_up(&self, _: Cleanup) {}

    async fn usage(&self) -> Option<Vec<(ContainerId, Usage)>> {
        self.script.lock().unwrap().usages.clone()
    }

    async fn logs(&self, _: LogRequest) -> Result<LogStream, StreamError> {
        Err(StreamError::Unsupported)
    }

    async fn stop_all(&self) {}
}

fn make(uid: &str, choice: &str) -> Pod {
    pod(&format!(
        r#"{{"metadata": {{"name": "{uid}", "namespace": "default", "uid": "{uid}",
            "annotations": {{"bosun.dev/on-node-loss": "{choice}"}}}},
            "spec": {{"restartPolicy": "Always", "containers": [{{"name": "main", "command": ["run"]}}]}}}}"#
    ))
}

/// An agent with a fenced pod and another one, and three servers, of which the first is the leader.
async fn rig() -> Shared {
    let script = spawn_rig();
    until(&script, |script| script.told.len() == 2).await;
    script
}

/// The same, before the agent has done anything.
fn spawn_rig() -> Shared {
    spawn_rig_with(1)
}

/// `seed` decides the order in which the agent tries the servers.
fn spawn_rig_with(seed: u64) -> Shared {
    let script = Arc::new(Mutex::new(Script {
        leads: true,
        term: 1,
        behind: None,
        others_forward: false,
        deaf: None,
        join_delay: Duration::ZERO,
        stream_delay: Duration::ZERO,
        no_leader: BTreeMap::from([(1, None), (2, None), (3, None)]),
        assigned: vec![make("fenced", "stop"), make("kept", "keep")],
        before_pods: None,
        after_pods: None,
        nfs_answers: false,
        ignores_term: false,
        released: Vec::new(),
        conditions: BTreeMap::new(),
        shutdown: Shutdown::default(),
        is_restored: false,
        has_stopped_surplus: false,
        replaced: Vec::new(),
        events: None,
        heard: Instant::now(),
        delay: Duration::ZERO,
        interval_ms: 500,
        lease_ms: 8_000,
        heard_through: 1,
        sessions: 0,
        connected: Vec::new(),
        told: BTreeMap::new(),
        warnings: Vec::new(),
        usages: None,
        asked: Vec::new(),
        until: None,
        suspended: Duration::ZERO,
    }));
    let network = Pipes::default();
    for (id, address) in [(1, "one:1"), (2, "two:1"), (3, "three:1")] {
        let server = Server {
            id,
            script: Arc::clone(&script),
        };
        let noted = Arc::clone(&script);
        let incoming = futures::StreamExt::inspect(network.serve(address), move |_| {
            noted.lock().unwrap().connected.push(id);
        });
        let serving = tonic::transport::Server::builder()
            .add_service(NodeAgentsServer::new(server))
            .add_service(TailsServer::new(crate::whole_agent::no_output::NoOutput))
            .serve_with_incoming(incoming);
        tokio::spawn(serving);
    }
    let (mut host, _) = bosun_host_testing::host(seed, WallTime::UNIX_EPOCH);
    host.network = Arc::new(network);
    host.clock = Arc::new(NodeClock(host.clock, Arc::clone(&script)));
    let runtime = Instantly {
        script: Arc::clone(&script),
    };
    let config = Config {
        insecure_plaintext: true,
        pids_limit: Some(PIDS_LIMIT),
        shutdown: script.lock().unwrap().shutdown.clone(),
        ..Config::new("node-1", vec!["one:1".to_owned()], "/data")
    };
    tokio::spawn(async move { Box::pin(run(config, host, runtime)).await.unwrap() });
    script
}

/// Advances the time until this is true.
async fn until(script: &Shared, holds: impl Fn(&Script) -> bool) {
    let begun = Instant::now();
    while !holds(&script.lock().unwrap()) {
        assert!(begun.elapsed() < Duration::from_mins(2), "it never comes to that");
        sleep(Duration::from_millis(1)).await;
    }
}

fn asked(script: &Shared) -> Vec<String> {
    let script = script.lock().unwrap();
    script.asked.iter().map(|(_, what)| what.clone()).collect()
}

const STARTED: [&str; 2] = ["start fenced", "start kept"];
