//! The behaviour that all runtimes have in common, as checks. They reach a runtime through a supervisor, as in production.
//! [`checks`](crate::checks) turns them into tests.
//!
//! No check sleeps: each one waits for events of the runtime.

pub mod container_tests;
pub mod copy_tests;
pub mod device_tests;
pub mod image_tests;
pub mod network_tests;
pub mod pause_tests;
pub mod propagation_tests;
mod registry;
mod restricted_disk;
pub mod security_tests;
pub mod stream_tests;
pub mod survival_tests;
pub mod ticks;
pub mod usage_tests;

use std::ffi::OsString;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bosun_host::{Clock, Host, WallTime};
use bosun_images_testing::{Registry, TestImage};
use bosun_runtime::images::{Registries, Settings};
use bosun_runtime::supervisor::{Lifetime, SupervisedRuntime};
use bosun_runtime::{
    ContainerId, ContainerSpec, Ended, Exec, ExecOutput, ExecRequest, Inventory, LogRequest, Preparation,
    Prepared, Runtime, RuntimeEvent, RuntimeKind, SandboxSpec, StreamRequest,
};
use futures::FutureExt as _;
use tokio::sync::{RwLock, mpsc};
use tokio::time::{Instant, timeout};

use crate::{InProcess, engines};

/// How long to wait for an event.
const WAIT_TIMEOUT: Duration = Duration::from_mins(1);

/// The CPUs, which the checks of one test program share.
static MACHINE: RwLock<()> = RwLock::const_new(());

/// The machine's clock, which tests can advance.
#[derive(Default)]
pub struct LeadingClock(AtomicU64);

impl LeadingClock {
    pub fn go_ahead(&self, span: Duration) {
        self.0.fetch_add(span.as_secs(), Ordering::SeqCst);
    }

    fn lead(&self) -> Duration {
        Duration::from_secs(self.0.load(Ordering::SeqCst))
    }
}

impl Clock for LeadingClock {
    fn wall(&self) -> WallTime {
        Host::system().clock.wall()
    }

    fn instant(&self) -> Instant {
        Instant::now() + self.lead()
    }

    fn since_boot(&self) -> Duration {
        Host::system().clock.since_boot() + self.lead()
    }
}

/// An agent's runtime under test.
pub struct Rig {
    kind: RuntimeKind,
    pub clock: Arc<LeadingClock>,
    /// The image of the containers; empty for processes.
    image: &'static str,
    /// The mirror of the built-in runtime.
    registry: Option<Registry>,
    supervisor: InProcess,
    runtime: Option<Arc<SupervisedRuntime>>,
    events: mpsc::Receiver<RuntimeEvent>,
    inventory: Inventory,
}

impl Rig {
    /// With the process runtime, which may have no privilege.
    pub async fn unprivileged() -> Self {
        Self::of(Host::system(), RuntimeKind::Process, "").await
    }

    /// With the runtime of this name and all privileges. Panics if the machine lacks them.
    pub async fn privileged(name: &str) -> Self {
        let (kind, image) = engines::require(name);
        Self::of(restricted_disk::host_for(name), kind, image).await
    }

    /// With the built-in runtime, on a machine like that of the process runtime of this name. `program` calls
    /// [`bosun_runtime::run_subprogram`].
    pub async fn builtin(name: &str, program: &str) -> Self {
        engines::require(name);
        let registry = Registry::start();
        let path = |image: &'static str| image.trim_start_matches("docker.io/");
        let image = || TestImage::busybox().cmd(&["sleep", "2147483647"]);
        registry.push(path(engines::IMAGE), &image());
        registry.push(path(engines::STOPPING_IMAGE), &image().stop_signal("SIGRTMIN+3"));
        let mut rig = Self::unconnected(
            restricted_disk::host_for(name),
            RuntimeKind::Builtin,
            engines::IMAGE,
        );
        rig.supervisor.images = Some(Settings {
            directory: rig.supervisor.path().join("images"),
            registries: Registries {
                mirrors: vec![registry.url().parse().unwrap()],
                ..Registries::default()
            },
            local_docker: None,
            program: program.into(),
        });
        rig.registry = Some(registry);
        rig.connect().await;
        rig
    }

    /// Runs a check. Cleans up also after a failure, because an engine keeps what tests leave in it.
    pub async fn check(self, check: impl AsyncFnOnce(&mut Self)) {
        let _shared = MACHINE.read().await;
        self.check_and_clean_up(check).await;
    }

    /// Runs a check that overloads the machine, while no other check runs.
    pub async fn check_alone(self, check: impl AsyncFnOnce(&mut Self)) {
        let _exclusive = MACHINE.write().await;
        self.check_and_clean_up(check).await;
    }

    async fn check_and_clean_up(mut self, check: impl AsyncFnOnce(&mut Self)) {
        let result = AssertUnwindSafe(check(&mut self)).catch_unwind().await;
        self.clean_up().await;
        result.unwrap_or_else(|panic| std::panic::resume_unwind(panic));
    }

    pub async fn of(host: Host, kind: RuntimeKind, image: &'static str) -> Self {
        let mut rig = Self::unconnected(host, kind, image);
        rig.connect().await;
        rig
    }

    fn unconnected(host: Host, kind: RuntimeKind, image: &'static str) -> Self {
        let directory = Arc::new(tempfile::tempdir().unwrap());
        let clock = Arc::<LeadingClock>::default();
        let host = Host {
            clock: Arc::clone(&clock) as Arc<dyn Clock>,
            ..host
        };
        let supervisor = InProcess::of(host, directory, kind.clone());
        Self {
            registry: None,
            kind,
            clock,
            image,
            supervisor,
            runtime: None,
            events: mpsc::channel(1).1,
            inventory: Inventory::default(),
        }
    }

    /// Starts another agent, which takes over.
    async fn connect(&mut self) {
        drop(self.runtime.take());
        let runtime = self.supervisor.runtime(Lifetime::TheirOwn);
        let (sender, events) = mpsc::channel(64);
        self.inventory = runtime.recover(sender).await.unwrap().inventory;
        self.runtime = Some(Arc::new(runtime));
        self.events = events;
    }

    pub fn runtime(&self) -> &SupervisedRuntime {
        self.runtime.as_ref().unwrap()
    }

    fn has_images(&self) -> bool {
        !self.image.is_empty()
    }

    /// A container that runs a shell script.
    fn shell(&self, pod: &str, script: &str) -> ContainerSpec {
        ContainerSpec {
            id: id(pod, 0),
            image: self.image.to_owned(),
            command: ["sh", "-c", script].map(OsString::from).to_vec(),
            hostname: "box".to_owned(),
            ..ContainerSpec::default()
        }
    }

    /// Prepares a container.
    pub async fn prepare(&self, id: &ContainerId) {
        self.prepare_in(id, SandboxSpec::default()).await;
    }

    /// Prepares a container in this sandbox, whose names are set here.
    async fn prepare_in(&self, id: &ContainerId, sandbox: SandboxSpec) -> Prepared {
        self.prepare_image(id, self.image, sandbox).await
    }

    async fn prepare_image(&self, id: &ContainerId, image: &str, sandbox: SandboxSpec) -> Prepared {
        let preparation = Preparation {
            id: id.clone(),
            image: image.to_owned(),
            sandbox: SandboxSpec {
                // Engines treat two pods with the same namespace and name as one.
                namespace: self
                    .supervisor
                    .path()
                    .file_name()
                    .unwrap()
                    .to_str()
                    .unwrap()
                    .to_owned(),
                pod: id.pod_uid.to_string(),
                hostname: "box".to_owned(),
                ..sandbox
            },
            ..Preparation::default()
        };
        self.runtime().prepare(preparation).await.unwrap()
    }

    /// Prepares and starts a container, as agents do.
    async fn start(&self, spec: &ContainerSpec) {
        self.prepare_image(&spec.id, &spec.image, SandboxSpec::default())
            .await;
        self.runtime().start(spec.clone());
    }

    async fn next(&mut self) -> RuntimeEvent {
        let next = timeout(WAIT_TIMEOUT, self.events.recv()).await;
        next.expect("the runtime tells something in time").unwrap()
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

    /// Runs a container until its end.
    async fn run(&mut self, spec: &ContainerSpec) -> Ended {
        self.start(spec).await;
        self.started().await;
        self.ended().await
    }

    /// Reads a log until its end.
    async fn output(&self, request: LogRequest) -> String {
        let mut stream = self.runtime().logs(request).await.unwrap();
        let mut text = Vec::new();
        while let Some(piece) = timeout(WAIT_TIMEOUT, stream.recv()).await.unwrap() {
            text.extend_from_slice(&piece.unwrap());
        }
        String::from_utf8(text).unwrap()
    }

    /// Runs a command in a container. Returns its output and its exit code.
    async fn exec(&self, id: &ContainerId, command: &[&str]) -> Result<(String, i32), String> {
        let request = ExecRequest {
            id: id.clone(),
            command: command.iter().map(OsString::from).collect(),
            ..ExecRequest::default()
        };
        let mut exec = self
            .runtime()
            .connect(StreamRequest::Exec(request))
            .await
            .map_err(|error| error.to_string())?;
        let mut said = String::new();
        loop {
            let piece = timeout(WAIT_TIMEOUT, exec.output.recv()).await.unwrap();
            match piece.unwrap().map_err(|error| error.to_string())? {
                ExecOutput::Stdout(data) | ExecOutput::Stderr(data) => {
                    said += std::str::from_utf8(&data).unwrap();
                }
                ExecOutput::Ended(code) => return Ok((said, code)),
            }
        }
    }

    async fn attach(&self, id: &ContainerId, stdin: bool) -> Result<Exec, String> {
        let id = id.clone();
        self.runtime()
            .connect(StreamRequest::Attach { id, stdin })
            .await
            .map_err(|error| error.to_string())
    }

    /// Removes everything.
    pub async fn clean_up(self) {
        if let Some(runtime) = &self.runtime {
            runtime.stop_all().await;
        }
        self.supervisor.clean_up();
        engines::sweep(&self.kind, self.supervisor.path()).await;
    }
}

fn id(pod: &str, run: u32) -> ContainerId {
    ContainerId {
        pod_uid: pod.into(),
        container: "main".into(),
        run,
    }
}

fn logs(pod: &str) -> LogRequest {
    LogRequest {
        pod_uid: pod.into(),
        container: "main".into(),
        ..LogRequest::default()
    }
}

/// Defines a test for each check. The first argument is a future of the [`Rig`].
#[macro_export]
macro_rules! checks {
    ($rig:expr; $($module:ident::$check:ident),* $(,)?) => {
        $(
            #[tokio::test]
            async fn $check() {
                $rig.await.check($crate::behaviour::$module::$check).await;
            }
        )*
    };
}

/// Defines the tests that the process runtime passes without any privilege.
#[macro_export]
macro_rules! unprivileged_checks {
    ($rig:expr) => {
        $crate::checks!($rig;
            container_tests::exit_codes_are_reported,
            container_tests::a_failed_start_has_a_reason,
            container_tests::output_survives_a_restart_and_can_be_selected,
            container_tests::output_is_followed_to_the_end,
            container_tests::a_slow_follower_gets_each_line_or_a_gap,
            container_tests::a_container_may_clean_up_and_is_killed_if_it_does_not_exit,
            device_tests::a_container_can_read_its_device,
            usage_tests::memory_that_forked_processes_share_counts_once,
            usage_tests::what_a_container_writes_outside_its_volumes_is_measured,
            survival_tests::containers_survive_their_agent,
            survival_tests::containers_after_the_death_of_their_supervisor,
            survival_tests::a_sandbox_survives_its_supervisor_unless_it_was_being_stopped,
            survival_tests::a_container_killed_by_another_program_is_noticed,
            survival_tests::fenced_containers_run_only_under_a_lease,
            stream_tests::commands_run_in_a_container,
            stream_tests::a_command_gets_input_and_ends_with_its_client,
            stream_tests::a_command_notices_the_end_of_its_input,
            stream_tests::a_tethered_command_gets_all_its_input_or_is_killed,
            stream_tests::a_terminal_has_a_size,
            stream_tests::clients_can_attach_to_a_container,
            stream_tests::attached_clients_get_output_until_the_container_ends,
            stream_tests::the_client_of_a_container_gets_its_output_from_the_start,
        );
    };
}
