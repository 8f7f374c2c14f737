//! The behaviour that all runtimes have in common, as a list of checks. Each one runs with processes, Docker and
//! containerd, through a supervisor as in production. Engines that this machine lacks are skipped, and the reason
//! is logged.
//!
//! No check sleeps: each one waits for events of the runtime.

mod container_tests;
mod device_tests;
pub(crate) mod engines;
mod network_tests;
mod pause_tests;
mod propagation_tests;
mod registry;
mod restricted_disk;
mod security_tests;
mod stall_tests;
mod stream_tests;
mod survival_tests;
mod ticks;
mod usage_tests;

use std::ffi::OsString;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bosun_host::{Clock, Host, WallTime};
use bosun_host_testing::skipped;
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout};

use self::engines::Engines;
use super::supervisor::testing::InProcess;
use super::supervisor::{Lifetime, SupervisedRuntime};
use super::{
    ContainerId, ContainerSpec, Ended, Exec, ExecOutput, ExecRequest, Inventory, LogRequest, Preparation,
    Prepared, Runtime, RuntimeEvent, RuntimeKind, SandboxSpec, StreamRequest,
};

/// How long to wait for an event.
const WAIT_TIMEOUT: Duration = Duration::from_mins(1);

/// The machine's clock, which tests can advance.
#[derive(Default)]
struct LeadingClock(AtomicU64);

impl LeadingClock {
    fn go_ahead(&self, span: Duration) {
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
struct Rig {
    kind: RuntimeKind,
    clock: Arc<LeadingClock>,
    /// The image of the containers; empty for processes.
    image: &'static str,
    supervisor: InProcess,
    runtime: Option<SupervisedRuntime>,
    events: mpsc::Receiver<RuntimeEvent>,
    inventory: Inventory,
}

impl Rig {
    /// `None` if this machine lacks the runtime. Logs why.
    async fn new(kind: &str) -> Option<Self> {
        let host = restricted_disk::host_for(kind);
        let (kind, image) = find_runtime(kind).await?;
        Some(Self::of(host, kind, image).await)
    }

    async fn of(host: Host, kind: RuntimeKind, image: &'static str) -> Self {
        let directory = Arc::new(tempfile::tempdir().unwrap());
        let clock = Arc::<LeadingClock>::default();
        let host = Host {
            clock: Arc::clone(&clock) as Arc<dyn Clock>,
            ..host
        };
        let supervisor = InProcess::of(host, directory, kind.clone());
        let mut rig = Self {
            kind,
            clock,
            image,
            supervisor,
            runtime: None,
            events: mpsc::channel(1).1,
            inventory: Inventory::default(),
        };
        rig.connect().await;
        rig
    }

    /// Starts another agent, which takes over.
    async fn connect(&mut self) {
        drop(self.runtime.take());
        let runtime = self.supervisor.runtime(Lifetime::TheirOwn);
        let (sender, events) = mpsc::channel(64);
        self.inventory = runtime.recover(sender).await.unwrap().inventory;
        self.runtime = Some(runtime);
        self.events = events;
    }

    fn runtime(&self) -> &SupervisedRuntime {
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
    async fn prepare(&self, id: &ContainerId) {
        self.prepare_in(id, SandboxSpec::default()).await;
    }

    /// Prepares a container in this sandbox, whose names are set here.
    async fn prepare_in(&self, id: &ContainerId, sandbox: SandboxSpec) -> Prepared {
        let preparation = Preparation {
            id: id.clone(),
            image: self.image.to_owned(),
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
        self.prepare(&spec.id).await;
        self.runtime().start(spec.clone());
    }

    async fn next(&mut self) -> RuntimeEvent {
        let next = timeout(WAIT_TIMEOUT, self.events.recv()).await;
        next.expect("the runtime tells something in time").unwrap()
    }

    async fn started(&mut self) {
        let event = self.next().await;
        assert!(matches!(event, RuntimeEvent::Started { .. }), "{event:?}");
    }

    async fn ended(&mut self) -> Ended {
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
    async fn clean_up(self) {
        if let Some(runtime) = &self.runtime {
            runtime.stop_all().await;
        }
        self.supervisor.clean_up();
        engines::sweep(&self.kind, self.supervisor.path()).await;
    }
}

/// A runtime and the image to use. `None` if this machine lacks the runtime. Logs why.
async fn find_runtime(kind: &str) -> Option<(RuntimeKind, &'static str)> {
    let found = Engines::find(kind).await;
    found
        .map_err(|obstacle| skipped(format!("the runtime {kind} is not tested: {obstacle}")))
        .ok()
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

/// Runs each check with each runtime.
macro_rules! behaviour {
    (pausing: [$($pausing:ident),* $(,)?], $($module:ident::$check:ident),* $(,)?) => {
        behaviour!(@of process, $(pause_tests::$pausing,)* $($module::$check),*);
        behaviour!(@of docker, $(pause_tests::$pausing,)* $($module::$check),*);
        behaviour!(@of containerd, $(pause_tests::$pausing,)* $($module::$check),*);
        // The other ways to pause processes.
        behaviour!(@of process_with_cgroup_v1, $(pause_tests::$pausing),*);
        behaviour!(@of process_without_cgroups, $(pause_tests::$pausing),*);
        // It runs in another network and could not reach the registry, which other checks need.
        behaviour!(@of containerd_with_networks, network_tests::containers_of_a_pod_share_a_network,
            network_tests::host_aliases_are_added_to_the_hosts_file);
    };
    (@of $kind:ident, $($module:ident::$check:ident),*) => {
        mod $kind {
            use futures::FutureExt as _;

            $(
                #[tokio::test]
                async fn $check() {
                    let Some(mut rig) = super::Rig::new(stringify!($kind)).await else {
                        return;
                    };
                    let check = super::$module::$check(&mut rig);
                    let result = super::AssertUnwindSafe(check).catch_unwind().await;
                    // Also after a failure: an engine keeps what tests leave in it.
                    rig.clean_up().await;
                    if let Err(panic) = result {
                        std::panic::resume_unwind(panic);
                    }
                }
            )*
        }
    };
}

behaviour![
    pausing: [
        only_a_timely_request_under_a_lease_ends_a_pause,
        commands_are_paused_with_their_container,
        a_paused_container_is_killed_without_running_again,
        a_node_that_stops_kills_paused_containers,
        the_paused_containers_of_a_finished_pod_are_killed,
        the_delay_and_the_pause_limit_hold_without_an_agent,
        paused_containers_after_the_death_of_their_supervisor,
    ],
    pause_tests::a_container_whose_lease_expired_without_a_supervisor_is_killed,
    pause_tests::a_frozen_container_without_a_record_is_killed,
    pause_tests::a_process_without_a_pid_namespace_is_killed_and_says_why,
    container_tests::exit_codes_are_reported,
    container_tests::a_failed_start_has_a_reason,
    container_tests::output_survives_a_restart_and_can_be_selected,
    container_tests::output_is_followed_to_the_end,
    container_tests::a_container_may_clean_up_and_is_killed_if_it_does_not_exit,
    container_tests::containers_get_the_stop_signal_of_their_image,
    container_tests::too_much_memory_ends_a_container,
    container_tests::a_container_cannot_fork_without_end,
    container_tests::environment_directory_user_and_host_name_are_set,
    device_tests::a_container_can_read_its_device,
    security_tests::security_options_are_applied,
    security_tests::the_group_of_the_volumes_may_read_them,
    propagation_tests::the_root_of_the_node_can_be_mounted,
    propagation_tests::later_mounts_of_the_node_reach_a_container,
    propagation_tests::mounts_of_a_container_reach_its_pod_and_keep_their_files,
    usage_tests::memory_that_forked_processes_share_counts_once,
    usage_tests::what_a_container_writes_outside_its_volumes_is_measured,
    network_tests::host_aliases_are_added_to_the_hosts_file,
    container_tests::volumes_are_shared_and_may_be_read_only,
    container_tests::termination_messages_are_reported,
    container_tests::nothing_is_left_of_a_pod_that_is_removed,
    container_tests::nothing_stays_mounted_when_a_node_stops,
    container_tests::a_missing_image_has_its_own_error,
    container_tests::an_artifact_that_is_not_an_image_is_an_error,
    container_tests::unused_images_that_were_pulled_for_pods_are_removed,
    container_tests::a_private_image_is_pulled_with_a_login,
    survival_tests::containers_survive_their_agent,
    survival_tests::containers_after_the_death_of_their_supervisor,
    survival_tests::a_sandbox_survives_its_supervisor_unless_it_was_being_stopped,
    survival_tests::a_container_killed_by_another_program_is_noticed,
    survival_tests::a_container_is_killed_if_its_sandbox_is_stopped,
    survival_tests::fenced_containers_run_only_under_a_lease,
    network_tests::containers_of_a_pod_share_a_network,
    network_tests::containers_of_a_pod_share_memory,
    stream_tests::commands_run_in_a_container,
    stream_tests::a_command_gets_input_and_ends_with_its_client,
    stream_tests::a_command_notices_the_end_of_its_input,
    stream_tests::a_terminal_has_a_size,
    stream_tests::clients_can_attach_to_a_container,
    stream_tests::attached_clients_get_output_until_the_container_ends,
    stream_tests::the_client_of_a_container_gets_its_output_from_the_start,
];
