//! Starts containers as processes for tests, through a supervisor as in production.
#![expect(clippy::disallowed_methods, reason = "reads real files of the machine")]

use std::ffi::OsString;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bosun_host::{Clock, Host, WallTime};
use bosun_runtime::inspection::started_processes;
use bosun_runtime::linux::proc::read_proc;
use bosun_runtime::supervisor::{Lifetime, SupervisedRuntime};
use bosun_runtime::{
    ContainerId, ContainerSpec, Ended, Exec, ExecOutput, ExecRequest, Inventory, LogRequest, LogStream,
    Mount, MountSource, Propagation, Runtime, RuntimeEvent, StreamRequest,
};
use rustix::process::{Pid, Signal, kill_process_group};
use tokio::sync::mpsc;

use crate::InProcess;

/// An agent's runtime and its supervisor.
pub struct Rig {
    pub runtime: Option<SupervisedRuntime>,
    pub events: mpsc::Receiver<RuntimeEvent>,
    pub inventory: Inventory,
    pub supervisor: InProcess,
}

pub async fn rig() -> Rig {
    let directory = Arc::new(tempfile::tempdir().unwrap());
    rig_of(InProcess::new(Host::system(), directory), Lifetime::TheirOwn).await
}

/// A lease that no test outlasts.
pub const LONG: Duration = Duration::from_secs(1000);

/// A rig whose supervisor has a clock that the test can advance.
pub async fn rig_with_sleeper() -> (Rig, Arc<Sleeper>) {
    let clock = Arc::new(Sleeper::default());
    let host = Host {
        clock: Arc::clone(&clock) as Arc<dyn Clock>,
        ..Host::system()
    };
    let directory = Arc::new(tempfile::tempdir().unwrap());
    (
        rig_of(InProcess::new(host, directory), Lifetime::TheirOwn).await,
        clock,
    )
}

/// The clock of a machine that can be suspended.
#[derive(Default)]
pub struct Sleeper {
    suspended_seconds: AtomicU64,
}

impl Sleeper {
    pub fn suspend(&self, time: Duration) {
        self.suspended_seconds.fetch_add(time.as_secs(), Ordering::SeqCst);
    }
}

impl Clock for Sleeper {
    fn wall(&self) -> WallTime {
        Host::system().clock.wall()
    }

    fn since_boot(&self) -> Duration {
        Host::system().clock.since_boot() + Duration::from_secs(self.suspended_seconds.load(Ordering::SeqCst))
    }
}

pub async fn rig_of(supervisor: InProcess, lifetime: Lifetime) -> Rig {
    let runtime = supervisor.runtime(lifetime);
    let (sender, events) = mpsc::channel(64);
    let inventory = runtime.recover(sender).await.unwrap().inventory;
    Rig {
        runtime: Some(runtime),
        events,
        inventory,
        supervisor,
    }
}

pub fn id(pod: &str, run: u32) -> ContainerId {
    ContainerId {
        pod_uid: pod.into(),
        container: "main".into(),
        run,
    }
}

pub fn spec(pod: &str, run: u32, command: &[&str]) -> ContainerSpec {
    ContainerSpec {
        id: id(pod, run),
        command: command.iter().map(OsString::from).collect(),
        environment: Vec::new(),
        working_directory: None,
        hostname: "host".to_owned(),
        // Tests find processes by the PIDs that these print. `isolation_tests` and `behaviour` test containers that
        // do not see the node's processes.
        host_pid: true,
        ..ContainerSpec::default()
    }
}

pub fn shell(pod: &str, script: &str) -> ContainerSpec {
    spec(pod, 0, &["sh", "-c", script])
}

impl Drop for Rig {
    fn drop(&mut self) {
        self.supervisor.clean_up();
    }
}

impl Rig {
    pub fn runtime(&self) -> &SupervisedRuntime {
        self.runtime.as_ref().unwrap()
    }

    pub fn path(&self) -> &Path {
        self.supervisor.path()
    }

    /// The end of the names of all its control groups.
    pub fn owner(&self) -> String {
        std::fs::read_to_string(self.path().join("owner")).unwrap()
    }

    pub async fn attach(&self, id: &ContainerId, stdin: bool) -> Result<Exec, String> {
        let id = id.clone();
        self.runtime()
            .connect(StreamRequest::Attach { id, stdin })
            .await
            .map_err(|error| error.to_string())
    }

    pub async fn next(&mut self) -> RuntimeEvent {
        self.events.recv().await.unwrap()
    }

    pub async fn started(&mut self) {
        let event = self.next().await;
        assert!(matches!(event, RuntimeEvent::Started { .. }), "{event:?}");
    }

    pub async fn ended(&mut self) -> Ended {
        match self.next().await {
            RuntimeEvent::Ended { ended, .. } => ended,
            event @ (RuntimeEvent::Started { .. } | RuntimeEvent::Paused { .. }) => panic!("{event:?}"),
        }
    }

    pub async fn run(&mut self, spec: ContainerSpec) -> Ended {
        self.runtime().start(spec);
        self.started().await;
        self.ended().await
    }

    pub async fn output(&self, pod: &str, follow: bool) -> String {
        let mut stream = self.open(pod, follow).await;
        let mut text = Vec::new();
        while let Some(piece) = stream.recv().await {
            text.extend_from_slice(&piece.unwrap());
        }
        String::from_utf8(text).unwrap()
    }

    /// Waits until the pod's output is removed. The runtime does not report that.
    pub async fn until_removed(&self, pod: &str) {
        while self.path().join("logs").join(pod).exists() {
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
    }

    pub async fn open(&self, pod: &str, follow: bool) -> LogStream {
        let request = LogRequest {
            pod_uid: pod.into(),
            container: "main".into(),
            follow,
            ..LogRequest::default()
        };
        self.runtime().logs(request).await.unwrap()
    }
}

/// The exit code, stdout and stderr of a command.
pub type Said = (i32, String, String);

impl Rig {
    pub async fn exec(&self, pod: &str, script: &str) -> Result<Exec, String> {
        self.exec_with(pod, script, ExecRequest::default()).await
    }

    pub async fn exec_with(&self, pod: &str, script: &str, request: ExecRequest) -> Result<Exec, String> {
        let command = ["sh", "-c", script].map(OsString::from).to_vec();
        let id = id(pod, 0);
        self.runtime()
            .connect(StreamRequest::Exec(ExecRequest {
                id,
                command,
                ..request
            }))
            .await
            .map_err(|error| error.to_string())
    }

    /// Runs a command until its end. Returns its exit code, stdout and stderr.
    pub async fn exec_whole(&self, pod: &str, script: &str) -> Result<Said, String> {
        whole(self.exec(pod, script).await?).await
    }

    /// Starts a pod that sleeps.
    pub async fn idle(&mut self, pod: &str) {
        self.runtime().start(shell(pod, "exec sleep 30"));
        self.started().await;
    }
}

pub async fn whole(mut exec: Exec) -> Result<Said, String> {
    let (mut out, mut err) = (Vec::new(), Vec::new());
    while let Some(piece) = exec.output.recv().await {
        match piece.map_err(|error| error.to_string())? {
            ExecOutput::Stdout(data) => out.extend_from_slice(&data),
            ExecOutput::Stderr(data) => err.extend_from_slice(&data),
            ExecOutput::Ended(code) => {
                let text = |bytes| String::from_utf8(bytes).unwrap();
                return Ok((code, text(out), text(err)));
            }
        }
    }
    panic!("the end was not told")
}

/// An emptyDir volume on disk.
pub fn volume(name: &str, path: &str) -> Mount {
    Mount {
        path: path.to_owned(),
        source: MountSource::Volume {
            name: name.to_owned(),
            memory: false,
            size_limit: None,
            group: None,
        },
        sub_path: String::new(),
        read_only: false,
        propagation: Propagation::Private,
    }
}

/// Kills the processes that a failed test has left.
pub(crate) fn end_leftovers_of_a_test(directory: &Path) {
    for pid in started_processes(&Host::system(), directory) {
        // An error means that it has ended.
        kill_process_group(Pid::from_raw(pid).unwrap(), Signal::KILL).unwrap_or_default();
    }
}

/// The state of a process, such as `Z` for a zombie, and the PID of its parent. `None` if there is no such process.
pub fn state_and_parent(pid: i32) -> Option<(char, u32)> {
    let stat = read_proc(&*Host::system().disk, &format!("/proc/{pid}/stat"))?;
    let mut fields = stat.rsplit_once(") ")?.1.split(' ');
    Some((fields.next()?.parse().ok()?, fields.next()?.parse().ok()?))
}

/// Whether a process has exited. That includes zombies, which only wait for their new parent.
pub fn gone(pid: i32) -> bool {
    state_and_parent(pid).is_none_or(|(state, _)| state == 'Z')
}
