//! Starts containers as processes for tests, through a supervisor as in production.
#![expect(clippy::disallowed_methods, reason = "reads real files of the machine")]

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bosun_host::{Clock, Host, WallTime};
use bosun_host_testing::skipped;
use rustix::process::{Pid, Signal, kill_process_group};
use tokio::sync::mpsc;

use crate::linux::proc;
use crate::runtime::journal::{Journal, RunRecord};
use crate::runtime::supervisor::testing::InProcess;
use crate::runtime::supervisor::{Lifetime, SupervisedRuntime};
use crate::runtime::{
    ContainerId, ContainerSpec, Ended, Exec, Inventory, LogRequest, LogStream, Runtime, RuntimeEvent,
    StreamRequest,
};

/// An agent's runtime and its supervisor.
pub(crate) struct Rig {
    pub(crate) runtime: Option<SupervisedRuntime>,
    pub(crate) events: mpsc::Receiver<RuntimeEvent>,
    pub(crate) inventory: Inventory,
    pub(crate) supervisor: InProcess,
}

pub(crate) async fn rig() -> Rig {
    let directory = Arc::new(tempfile::tempdir().unwrap());
    rig_of(InProcess::new(Host::system(), directory), Lifetime::TheirOwn).await
}

/// A lease that no test outlasts.
pub(crate) const LONG: Duration = Duration::from_secs(1000);

/// A rig whose supervisor has a clock that the test can advance.
pub(crate) async fn rig_with_sleeper() -> (Rig, Arc<Sleeper>) {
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
pub(crate) struct Sleeper {
    suspended_seconds: AtomicU64,
}

impl Sleeper {
    pub(crate) fn suspend(&self, time: Duration) {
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

pub(crate) async fn rig_of(supervisor: InProcess, lifetime: Lifetime) -> Rig {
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

pub(crate) fn id(pod: &str, run: u32) -> ContainerId {
    ContainerId {
        pod_uid: pod.into(),
        container: "main".into(),
        run,
    }
}

pub(crate) fn spec(pod: &str, run: u32, command: &[&str]) -> ContainerSpec {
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

pub(crate) fn shell(pod: &str, script: &str) -> ContainerSpec {
    spec(pod, 0, &["sh", "-c", script])
}

/// Whether this machine allows tests to mount.
pub(crate) fn can_mount() -> bool {
    let can = rustix::process::getuid().is_root()
        && std::fs::read_to_string("/proc/self/status")
            .unwrap()
            .lines()
            .filter_map(|line| line.strip_prefix("CapEff:"))
            .any(|bits| u64::from_str_radix(bits.trim(), 16).unwrap() & (1 << 21) != 0);
    if !can {
        skipped("volumes of processes: nothing can be mounted here");
    }
    can
}

/// Kills the processes that a failed test has left.
pub(crate) fn end_leftovers_of_a_test(directory: &Path) {
    let path = directory.join("containers.journal");
    let Ok((journal, _)) = Journal::read(&Host::system(), &path, "") else {
        return;
    };
    let content = journal.content();
    for record in content
        .pods
        .values()
        .flat_map(BTreeMap::values)
        .flat_map(BTreeMap::values)
    {
        if let RunRecord::Started(mark) = record {
            // An error means that it has ended.
            kill_process_group(Pid::from_raw(mark.pid).unwrap(), Signal::KILL).unwrap_or_default();
        }
    }
}

impl Drop for Rig {
    fn drop(&mut self) {
        self.supervisor.clean_up();
    }
}

impl Rig {
    pub(crate) fn runtime(&self) -> &SupervisedRuntime {
        self.runtime.as_ref().unwrap()
    }

    pub(crate) fn path(&self) -> &Path {
        self.supervisor.path()
    }

    /// The end of the names of all its control groups.
    pub(crate) fn owner(&self) -> String {
        std::fs::read_to_string(self.path().join("owner")).unwrap()
    }

    pub(crate) async fn attach(&self, id: &ContainerId, stdin: bool) -> Result<Exec, String> {
        let id = id.clone();
        self.runtime()
            .connect(StreamRequest::Attach { id, stdin })
            .await
            .map_err(|error| error.to_string())
    }

    pub(crate) async fn next(&mut self) -> RuntimeEvent {
        self.events.recv().await.unwrap()
    }

    pub(crate) async fn started(&mut self) {
        let event = self.next().await;
        assert!(matches!(event, RuntimeEvent::Started { .. }), "{event:?}");
    }

    pub(crate) async fn ended(&mut self) -> Ended {
        match self.next().await {
            RuntimeEvent::Ended { ended, .. } => ended,
            event @ (RuntimeEvent::Started { .. } | RuntimeEvent::Paused { .. }) => panic!("{event:?}"),
        }
    }

    pub(crate) async fn run(&mut self, spec: ContainerSpec) -> Ended {
        self.runtime().start(spec);
        self.started().await;
        self.ended().await
    }

    pub(crate) async fn output(&self, pod: &str, follow: bool) -> String {
        let mut stream = self.open(pod, follow).await;
        let mut text = Vec::new();
        while let Some(piece) = stream.recv().await {
            text.extend_from_slice(&piece.unwrap());
        }
        String::from_utf8(text).unwrap()
    }

    /// Waits until the pod's output is removed. The runtime does not report that.
    pub(crate) async fn until_removed(&self, pod: &str) {
        while self.path().join("logs").join(pod).exists() {
            tokio::task::yield_now().await;
        }
    }

    pub(crate) async fn open(&self, pod: &str, follow: bool) -> LogStream {
        let request = LogRequest {
            pod_uid: pod.into(),
            container: "main".into(),
            follow,
            ..LogRequest::default()
        };
        self.runtime().logs(request).await.unwrap()
    }
}

/// Whether a process has exited. That includes zombies, which only wait for their new parent.
pub(crate) fn gone(pid: i32) -> bool {
    proc::process_stat(&*Host::system().disk, pid).is_none_or(|stat| stat.state == 'Z')
}
