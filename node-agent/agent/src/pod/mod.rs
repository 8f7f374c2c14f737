//! The lifecycle of a pod on this node, as pure functions: without a clock, files or processes. [`PodRecord`] is what
//! the agent knows of a pod; this file updates it with events. [`lifecycle`] decides what to do next, [`termination`]
//! how containers are stopped, [`probes_and_hooks`] when probes and hooks run, and [`status`] what is reported.

pub mod action;
pub mod api_access;
pub(crate) mod claimed_volumes;
mod container_spec;
pub(crate) mod csi_volumes;
pub mod disk_limits;
mod environment;
mod ephemeral;
pub mod eviction;
mod ignored_fields;
pub mod ignored_limits;
mod image_choice;
mod image_name;
pub mod images;
pub mod lifecycle;
pub(crate) mod log_collector;
pub(crate) mod names;
pub mod network;
mod new_record;
mod node_facts;
pub mod once;
mod oom_score;
pub mod pause;
pub mod probes;
pub mod probes_and_hooks;
pub mod programs;
pub mod pull_secrets;
mod restart;
mod runtime_events;
pub(crate) mod sandbox;
mod security_context;
pub mod settings;
pub mod shutdown;
mod starting;
pub mod status;
pub mod sysctls;
mod termination;
mod usage;
pub mod volumes;

#[cfg(test)]
mod lifecycle_tests;
#[cfg(test)]
mod new_record_tests;
#[cfg(test)]
mod probes_and_hooks_tests;
#[cfg(test)]
mod starting_tests;
#[cfg(test)]
pub(crate) mod testing;

use std::sync::Arc;

use bosun_host::WallTime;
use bosun_proto::core_v1::{Container, Pod, PodCondition};
use bosun_runtime::{ContainerId, Ended};

use self::eviction::ScarceResource;
use self::image_choice::ImageChoice;
use self::images::Image;
pub use self::lifecycle::Note;
pub use self::new_record::{forgotten_record, new_record};
pub use self::node_facts::NodeFacts;
use self::pause::{AfterPause, Pause};
pub use self::restart::CrashLoop;

/// The phase of a pod. It only moves forward.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Phase {
    /// Not every container was started yet.
    Pending,
    /// Every container was started, and the pod has not finished.
    Running,
    /// Finished, and every container succeeded.
    Succeeded,
    /// Finished, and not every container succeeded.
    Failed,
}

impl Phase {
    /// Its name in the API.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Pending => "Pending",
            Self::Running => "Running",
            Self::Succeeded => "Succeeded",
            Self::Failed => "Failed",
        }
    }

    /// Whether the pod has finished.
    pub fn is_final(self) -> bool {
        self >= Self::Succeeded
    }
}

/// Why a pod is being stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    /// All containers but the sidecars have ended.
    Completed,
    /// An init container failed and may not be restarted.
    InitFailed,
    /// `activeDeadlineSeconds` has passed.
    Deadline,
    /// `spec.os` is not Linux.
    OtherOs,
    /// It has a deletionTimestamp.
    Deleted,
    /// The machine runs short of this resource.
    Evicted(ScarceResource),
    /// It uses more disk space than its spec allows.
    OverDiskLimit,
    /// The lease on fenced pods has expired, so the pod may be replaced on another node.
    NodeLost,
    /// The agent shuts down, and the pod ends for good.
    Shutdown,
    /// The agent shuts down, and the next one restarts the pod's containers. Its phase stays.
    ShutdownUntilNextAgent,
    /// It has ended, and neither this agent nor the control plane knows how.
    Forgotten,
    /// The control plane does not know it any more, or has marked it as finished. Nothing is reported.
    Removed,
}

/// How a pod is being stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PodTermination {
    /// The first cause.
    pub cause: Cause,
    /// When containers that still run get SIGKILL.
    pub kill_at: WallTime,
    /// Nothing delays that, not even a preStop hook that took all of the time.
    pub at_once: bool,
}

/// The role of a container in its pod.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// Runs to completion before the next container.
    Init,
    /// An init container with restartPolicy Always. It keeps running beside the others, and does not affect the
    /// phase.
    Sidecar,
    /// An ordinary container.
    App,
    /// Added for debugging. It runs once, and affects neither phase nor readiness.
    Ephemeral,
}

/// The state of a container.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ContainerState {
    /// Never started.
    Waiting,
    /// The runtime is preparing it, or what it mounts from the node is being checked.
    Preparing,
    /// It cannot start now. Retried when something changes.
    Blocked {
        /// One word for the status.
        reason: &'static str,
        /// For people.
        message: String,
        /// Also retried at this time, and not before.
        retry_at: Option<WallTime>,
    },
    /// The runtime was asked to start it, and has not answered yet.
    Starting,
    /// It runs.
    Running {
        /// Since when.
        started_at: WallTime,
    },
    /// The current run has ended.
    Ended(Ended),
}

/// What the agent knows of a container.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ContainerRecord {
    /// Its name.
    pub name: Arc<str>,
    /// Its role.
    pub role: Role,
    /// Its index in the pod's list of containers or init containers. Ephemeral containers go by name.
    pub index: usize,
    /// The number of the current run, which is the restart count once that run has begun.
    pub run: u32,
    /// The current run.
    pub state: ContainerState,
    /// How the previous run ended.
    pub last: Option<Ended>,
    /// How long the next restart is delayed.
    pub crash_loop: CrashLoop,
    /// Its image, once it was pulled or found.
    pub image: Option<Image>,
    /// The image in the spec when the current run was prepared; empty before that, and if it is unknown.
    pub run_image: String,
    /// How often pulling its image has failed since it last succeeded.
    pub failed_pulls: u32,
    /// Whether a run has counted as started, since the pod was last started from the beginning.
    pub has_started: bool,
    /// What else is known of the current run.
    pub progress: RunProgress,
    /// Whether the current back-off was reported by an Event.
    pub back_off_reported: bool,
    /// The last problem that was reported by an Event.
    pub problem_reported: String,
}

/// The progress of the current run, in addition to its state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RunProgress {
    /// The runtime has prepared it.
    pub prepared: bool,
    /// The agent has looked for the pod's programs again before this run.
    pub has_searched: bool,
    /// While a pull takes long: how many bytes have arrived, and of how many. Both are 0 if the runtime does not say.
    pub pulled_bytes: Option<(u64, u64)>,
    /// What it mounts from the node is there.
    pub paths_checked: bool,
    /// The postStart hook has finished and the startup probe has succeeded.
    pub started: bool,
    /// Its readiness probe has succeeded, or it has none.
    pub ready: bool,
    /// The hook after its start.
    pub post_start: HookState,
    /// The hook before its end.
    pub pre_stop: HookState,
    /// The startup probe was started.
    pub startup_probed: bool,
    /// The other probes were started.
    pub probed: bool,
    /// Its start was reported by an Event.
    pub start_reported: bool,
    /// It is being stopped although its pod goes on, and gets SIGKILL at this time.
    pub stop_by: Option<WallTime>,
    /// It is being stopped because the spec has another image.
    pub has_new_image: bool,
    /// The strongest signal that it was sent.
    pub signalled: Signalled,
    /// It was asked to stop, so an exit with 0 does not mean that its work is done.
    pub is_interrupted: bool,
    /// It does not get SIGKILL before this time, because a hook took the time that it had.
    pub kill_not_before: Option<WallTime>,
    /// Its exit was queued for upload to the servers.
    pub exit_queued: bool,
    /// It has ended so soon that the client for whom it was created may still come. Until then it is reported as
    /// running.
    pub awaits_client: bool,
    /// Since when it is paused.
    pub paused_at: Option<WallTime>,
}

/// The state of a hook.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum HookState {
    /// Not started.
    #[default]
    Waiting,
    /// It runs.
    Running,
    /// It has succeeded or failed.
    Over,
}

/// Which signal a run was sent to stop it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Signalled {
    /// None.
    #[default]
    No,
    /// SIGTERM was sent.
    Terminate,
    /// SIGKILL was sent.
    Kill,
}

impl ContainerRecord {
    /// Whether it may have processes.
    pub fn is_alive(&self) -> bool {
        matches!(
            self.state,
            ContainerState::Starting | ContainerState::Running { .. }
        )
    }

    /// Since when it is reported as running, if it is.
    pub fn reported_running_since(&self) -> Option<WallTime> {
        match &self.state {
            ContainerState::Running { started_at } => Some(*started_at),
            ContainerState::Ended(ended) => ended.started_at.filter(|_| self.progress.awaits_client),
            ContainerState::Waiting
            | ContainerState::Preparing
            | ContainerState::Blocked { .. }
            | ContainerState::Starting => None,
        }
    }

    /// Whether the runtime has started it, or failed to, at least once.
    pub fn was_tried(&self) -> bool {
        self.run > 0
            || matches!(
                self.state,
                ContainerState::Running { .. } | ContainerState::Ended(_)
            )
    }
}

/// Everything the agent knows of a pod.
#[derive(Clone, Debug, PartialEq)]
pub struct PodRecord {
    /// The pod as it was assigned. Its status only has the pod's addresses, `onNodeLoss` and the conditions of
    /// [`enforcement`] and [`image_choice`], if it has them.
    pub pod: Pod,
    /// Its uid.
    pub uid: Arc<str>,
    /// When this node got it.
    pub start_time: WallTime,
    /// Its phase.
    pub phase: Phase,
    /// Whether and how it is being stopped.
    pub ending: Option<PodTermination>,
    /// It was evicted. It may also be stopping for another reason.
    pub is_evicted: bool,
    /// With [`Cause::OverDiskLimit`]: which limit it has exceeded, for users.
    pub exceeded_limit: String,
    /// All containers have ended, and none will be started.
    pub stopped: bool,
    /// The init containers in order, then the app containers, then the ephemeral ones.
    pub containers: Vec<ContainerRecord>,
    /// The specs of the ephemeral containers.
    pub ephemeral: Vec<Container>,
    /// The conditions as last reported. They keep the times of transitions.
    pub conditions: Vec<PodCondition>,
    /// The grace period of the deletion as last seen, in seconds.
    pub deletion_grace: Option<i64>,
    /// None of its containers may start now: the pod is fenced, and no valid lease is known to cover it; or it waits
    /// for the network.
    pub held: bool,
    /// For a backend of a Service that is being stopped: when nodes will have stopped sending it connections.
    pub drained_at: Option<WallTime>,
    /// What becomes of it if it is paused.
    pub after_pause: AfterPause,
    /// Its latest pause that is over.
    pub last_pause: Option<Pause>,
    /// The content of its volumes may have changed since it was last written.
    pub files_due: bool,
    /// The servers say that it must not be a host process.
    pub needs_isolation: bool,
    /// Why the servers say that no node can run it as its RuntimeClass asks.
    pub missing_handler: Option<String>,
    /// Whether it is decided that it runs from its images, or as host processes.
    pub image_choice: ImageChoice,
    /// `None` for a pod without init containers, and until it is known whether the pod's [`sandbox`] is still there.
    pub first_runs: Option<sandbox::FirstRuns>,
    /// See [`once::earlier_boot`]. `None` once it was checked.
    pub earlier_boot: Option<String>,
    /// A container is ready to start, and waits only for the permission of the servers.
    pub asks_to_start: bool,
}

impl PodRecord {
    /// Whether any container was started or is starting.
    pub fn has_begun(&self) -> bool {
        self.containers
            .iter()
            .any(|container| container.is_alive() || container.was_tried())
    }

    /// The ID of the current run of a container.
    pub fn container_id(&self, container: &ContainerRecord) -> ContainerId {
        ContainerId {
            pod_uid: Arc::clone(&self.uid),
            container: Arc::clone(&container.name),
            run: container.run,
        }
    }

    /// The spec of a container. Absent only if the spec changed in a way that the control plane forbids.
    pub fn spec_of(&self, container: &ContainerRecord) -> Option<&Container> {
        let spec = self.pod.spec.as_ref()?;
        match container.role {
            Role::Init | Role::Sidecar => spec.init_containers.get(container.index),
            Role::App => spec.containers.get(container.index),
            Role::Ephemeral => self.ephemeral.iter().find(|spec| spec.name == *container.name),
        }
    }

    /// Whether every init container has succeeded and every sidecar has started.
    pub fn is_initialized(&self) -> bool {
        self.containers.iter().all(|container| match container.role {
            Role::Init => {
                matches!(&container.state, ContainerState::Ended(ended) if ended.exit_code == 0)
            }
            Role::Sidecar => container.has_started,
            Role::App | Role::Ephemeral => true,
        })
    }

    /// Stores a newer version of the pod.
    pub fn update(&mut self, mut pod: Pod) {
        self.needs_isolation = pod.status.as_ref().is_some_and(image_choice::needs_isolation);
        self.missing_handler = pod.status.as_ref().and_then(starting::missing_handler);
        let policy = pod.status.take().and_then(|status| status.on_node_loss);
        pod.status = self.pod.status.take();
        // A late copy of the pod takes no permission back.
        if let Some(policy) = policy.filter(|policy| !policy.permitted_boot.is_empty()) {
            pod.status.get_or_insert_default().on_node_loss = Some(policy);
            self.asks_to_start = false;
        }
        self.pod = pod;
        self.files_due = true;
        self.add_ephemeral_containers(&[]);
        for index in 0..self.containers.len() {
            if !self.has_other_image(&self.containers[index]) {
                continue;
            }
            // Failures with the old image do not count for the new one.
            let container = &mut self.containers[index];
            container.crash_loop = CrashLoop::default();
            container.failed_pulls = 0;
            if let ContainerState::Blocked { retry_at, .. } = &mut container.state {
                *retry_at = None;
            }
        }
    }

    /// Whether the spec now has another image than the current run.
    pub(super) fn has_other_image(&self, container: &ContainerRecord) -> bool {
        !container.run_image.is_empty()
            && self
                .spec_of(container)
                .is_some_and(|spec| spec.image != container.run_image)
    }

    /// The index of the container with this current run.
    fn current(&self, id: &ContainerId) -> Option<usize> {
        self.containers
            .iter()
            .position(|container| container.name == id.container && container.run == id.run)
    }
}
