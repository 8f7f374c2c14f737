//! Builds the PodStatus that is reported: all fields that the agent owns, with the names of states and conditions.

use bosun_host::WallTime;
use bosun_proto::Shared;
use bosun_proto::core_v1::{
    ContainerState as ReportedState, ContainerStateRunning, ContainerStateTerminated, ContainerStateWaiting,
    ContainerStatus, HostIp, PodCondition, PodIp, PodStatus,
};
use bosun_proto::node_loss::NODE_LOST;
use bosun_proto::pod_runtime;
use bosun_proto::scalars::Time;
use bosun_runtime::{ContainerId, Ended, is_of_node};

use super::network::drains_for_shutdown;
use super::pause::Pause;
use super::termination::{ONLY_LINUX, OS_NOT_SUPPORTED};
use super::{Cause, ContainerRecord, ContainerState, CrashLoop, NodeFacts, Phase, PodRecord, Role};

/// The conditions that the agent sets. The others belong to the scheduler and the control plane.
pub const OWN_CONDITIONS: [&str; 4] = [
    "PodReadyToStartContainers",
    "Initialized",
    "ContainersReady",
    "Ready",
];

/// The reason of a container that is being started. If a problem holds it up, a message names that. Source: Kubernetes.
pub(crate) const CONTAINER_CREATING: &str = "ContainerCreating";
/// The reason of a container whose spec is wrong, or refers to something that does not exist.
pub(super) const CONFIG_ERROR: &str = "CreateContainerConfigError";

/// How long the messages of all containers of a pod may be together, in bytes. Source: Kubernetes.
const MESSAGES_BYTES_MAX: usize = 12 << 10;

/// Why a fenced pod was stopped, for users.
const STOPPED_BY_FENCING: &str = "its node had no contact with the control plane for so long that the pod may be replaced on another node, \
                                  so its agent stopped it";

/// Why a pod was stopped when its agent shut down, for users.
const STOPPED_BY_SHUTDOWN: &str = "the pod was stopped because its node shut down";

/// Why a fenced container does not start, for users.
const HELD_AFTER_RESTORE: &str = "the cluster was restored, and a node that is NotReady may still run a copy of this pod: start that node, \
                                  or say that its machine is off with `bosun declare-off NODE`";

/// Why it is unknown how a pod has ended, for users.
const FORGOTTEN: &str = "the pod has ended, but the control plane was restored from an earlier backup, and its node does not know any more how";

/// The status at `now`. The record keeps the times of transitions.
pub fn status(record: &mut PodRecord, node: &NodeFacts, now: WallTime) -> PodStatus {
    record.conditions = conditions(record, now);
    let of_images = pod_runtime::condition(&record.pod).filter(|_| !record.is_undecided(node));
    record.conditions.extend(of_images.cloned());
    // An eviction is reported at once, so that no container's exit with 0 looks like the end of its work.
    let cause = record.ending.map(|ending| ending.cause);
    let cause =
        cause.filter(|cause| record.stopped || matches!(cause, Cause::Evicted(_) | Cause::OverDiskLimit));
    let (reason, message) = match cause {
        Some(Cause::Deadline) => (
            "DeadlineExceeded",
            "the pod was active for longer than its activeDeadlineSeconds".to_owned(),
        ),
        Some(Cause::OtherOs) => (OS_NOT_SUPPORTED, ONLY_LINUX.to_owned()),
        Some(Cause::NodeLost) if record.phase == Phase::Failed => (NODE_LOST, STOPPED_BY_FENCING.to_owned()),
        // Source of the reason: the kubelet.
        Some(Cause::Shutdown) if record.phase == Phase::Failed => {
            ("Terminated", STOPPED_BY_SHUTDOWN.to_owned())
        }
        Some(Cause::Forgotten) => ("ContainerStatusUnknown", FORGOTTEN.to_owned()),
        Some(Cause::Evicted(scarce)) => ("Evicted", scarce.message()),
        // The pod is at fault, so it gets no condition DisruptionTarget. Source: the kubelet.
        Some(Cause::OverDiskLimit) => ("Evicted", record.exceeded_limit.clone()),
        _ => ("", String::new()),
    };
    let statuses = |roles: &[Role]| {
        record
            .containers
            .iter()
            .filter(|container| roles.contains(&container.role) && record.spec_of(container).is_some())
            .map(|container| container_status(record, container, node))
            .collect()
    };
    // A pod with images gets its address when the first container is prepared.
    let has_address = !(node.runs_image(&record.pod) || record.is_undecided(node)) || record.has_begun();
    // With the node's address in place of its own, the pod's Services would lead to the machine's loopback.
    let lacks_own = super::network::has_builtin_network(&record.pod, node) && record.own_address().is_none();
    let addresses: Vec<PodIp> = (has_address && !lacks_own)
        .then(|| PodIp {
            ip: record.address(node).to_owned(),
        })
        .into_iter()
        .collect();
    let mut status = PodStatus {
        phase: record.phase.as_str().to_owned(),
        conditions: record.conditions.clone(),
        message,
        reason: reason.to_owned(),
        host_ip: node.address.clone(),
        host_ips: vec![HostIp {
            ip: node.address.clone(),
        }],
        pod_ip: addresses
            .first()
            .map(|address| address.ip.clone())
            .unwrap_or_default(),
        pod_ips: addresses,
        start_time: Some(record.start_time.into()),
        init_container_statuses: statuses(&[Role::Init, Role::Sidecar]),
        container_statuses: statuses(&[Role::App]),
        ephemeral_container_statuses: statuses(&[Role::Ephemeral]),
        observed_generation: generation(record),
        usage: super::usage::of_pod(record).map(Shared::from),
        ..PodStatus::default()
    };
    shorten_messages(&mut status);
    status
}

/// Shortens the messages, so that each container gets the same share of [`MESSAGES_BYTES_MAX`]. Ephemeral containers get
/// theirs on top, so that debugging does not cut the result of a step.
fn shorten_messages(status: &mut PodStatus) {
    let count = status.init_container_statuses.len() + status.container_statuses.len();
    let share = MESSAGES_BYTES_MAX / count.max(1);
    let containers = status
        .init_container_statuses
        .iter_mut()
        .chain(&mut status.container_statuses)
        .chain(&mut status.ephemeral_container_statuses);
    for container in containers {
        let states = [container.state.as_mut(), container.last_state.as_deref_mut()];
        for terminated in states
            .into_iter()
            .flatten()
            .filter_map(|state| state.terminated.as_mut())
        {
            let message = &mut terminated.message;
            message.truncate(message.floor_char_boundary(share));
        }
    }
}

fn is_ready(container: &ContainerRecord) -> bool {
    if container.reported_running_since().is_some() {
        return container.progress.ready && container.role != Role::Ephemeral;
    }
    container.role == Role::Init
        && matches!(&container.state, ContainerState::Ended(ended) if ended.exit_code == 0)
}

fn container_status(record: &PodRecord, container: &ContainerRecord, node: &NodeFacts) -> ContainerStatus {
    let id = |run| {
        let id = ContainerId {
            run,
            ..record.container_id(container)
        };
        format!("{}://{id}", node.runtime_name)
    };
    let run_shown = match &container.state {
        ContainerState::Running { .. } | ContainerState::Ended(_) => Some(container.run),
        ContainerState::Waiting
        | ContainerState::Preparing
        | ContainerState::Blocked { .. }
        | ContainerState::Starting => container.run.checked_sub(1),
    };
    let mut state = reported_state(record, container, &id);
    if node.holds_fenced
        && record.held
        && let Some(waiting) = &mut state.waiting
    {
        HELD_AFTER_RESTORE.clone_into(&mut waiting.message);
    }
    let waits_for_restart = state
        .waiting
        .as_ref()
        .is_some_and(|_| matches!(container.state, ContainerState::Ended(_)));
    let last = match &container.state {
        ContainerState::Ended(ended) if waits_for_restart => {
            Some(terminated(record, ended, id(container.run)))
        }
        _ => {
            let last = container.last.as_ref();
            last.map(|ended| terminated(record, ended, id(container.run.saturating_sub(1))))
        }
    };
    // A run that is still to begin does not count yet.
    let restarts = run_shown
        .filter(|_| state.waiting.is_some())
        .unwrap_or(container.run);
    ContainerStatus {
        name: container.name.to_string(),
        state: Some(state),
        last_state: last.map(|terminated| {
            Shared::from(ReportedState {
                terminated: Some(terminated),
                ..ReportedState::default()
            })
        }),
        ready: is_ready(container),
        restart_count: i32::try_from(restarts).unwrap_or(i32::MAX),
        image: match record.spec_of(container) {
            Some(spec) if container.run_image.is_empty() => spec.image.clone(),
            _ => container.run_image.clone(),
        },
        image_id: container
            .image
            .as_ref()
            .map(|image| image.id.clone())
            .unwrap_or_default(),
        container_id: run_shown.map(id).unwrap_or_default(),
        started: Some(container.reported_running_since().is_some() && container.progress.started),
        ..ContainerStatus::default()
    }
}

fn reported_state(
    record: &PodRecord,
    container: &ContainerRecord,
    id: &dyn Fn(u32) -> String,
) -> ReportedState {
    match &container.state {
        ContainerState::Running { started_at } => running(*started_at),
        ContainerState::Blocked { reason, message, .. } if !record.stopped => {
            waiting(reason, message.clone())
        }
        ContainerState::Waiting
        | ContainerState::Preparing
        | ContainerState::Blocked { .. }
        | ContainerState::Starting
            if record.stopped && (record.is_initialized() || container.role == Role::Ephemeral) =>
        {
            ReportedState {
                terminated: Some(ContainerStateTerminated {
                    exit_code: 137,
                    reason: "ContainerStatusUnknown".to_owned(),
                    message: "the pod was ended before the container was started".to_owned(),
                    ..ContainerStateTerminated::default()
                }),
                ..ReportedState::default()
            }
        }
        ContainerState::Waiting
        | ContainerState::Preparing
        | ContainerState::Starting
        | ContainerState::Blocked { .. } => {
            let has_init = record.regular_containers().any(|other| other.role != Role::App);
            // In a new sandbox, an init container runs again although it has not failed.
            let has_its_turn = match container.role {
                Role::App => record.is_initialized(),
                Role::Init | Role::Sidecar => container.crash_loop != CrashLoop::default(),
                Role::Ephemeral => true,
            };
            let reason = if container.run > 0 && has_its_turn {
                "CrashLoopBackOff"
            } else if has_init {
                "PodInitializing"
            } else {
                CONTAINER_CREATING
            };
            waiting(reason, delay_message(record, container))
        }
        ContainerState::Ended(Ended {
            started_at: Some(started_at),
            ..
        }) if container.progress.awaits_client => running(*started_at),
        ContainerState::Ended(ended) if container.back_off_reported && record.ending.is_none() => {
            let seconds = container.crash_loop.delay(ended).as_secs();
            let message =
                format!("the container has ended too often; it is restarted {seconds} s after its last exit");
            waiting("CrashLoopBackOff", message)
        }
        ContainerState::Ended(ended) => ReportedState {
            terminated: Some(terminated(record, ended, id(container.run))),
            ..ReportedState::default()
        },
    }
}

/// What delays the start of a container. Empty if nothing does for long.
fn delay_message(record: &PodRecord, container: &ContainerRecord) -> String {
    match record.awaited_by(container) {
        Some(earlier) if earlier.reported_running_since().is_some() => {
            format!("waiting for the postStart hook of container {:?}", earlier.name)
        }
        Some(_) | None => container.pull_message(),
    }
}

fn running(started_at: WallTime) -> ReportedState {
    ReportedState {
        running: Some(ContainerStateRunning {
            started_at: Some(started_at.into()),
        }),
        ..ReportedState::default()
    }
}

fn waiting(reason: &str, message: String) -> ReportedState {
    ReportedState {
        waiting: Some(ContainerStateWaiting {
            reason: reason.to_owned(),
            message,
        }),
        ..ReportedState::default()
    }
}

fn terminated(record: &PodRecord, ended: &Ended, container_id: String) -> ContainerStateTerminated {
    // The message of a container that has run is the container's own.
    let why = record
        .why_on_host()
        .filter(|why| ended.started_at.is_none() && !ended.message.contains(why));
    ContainerStateTerminated {
        exit_code: ended.exit_code,
        signal: ended.signal,
        reason: ended.reason.clone(),
        message: why.map_or_else(
            || ended.message.clone(),
            |why| format!("{}; {why}", ended.message),
        ),
        started_at: ended.started_at.map(Time::from),
        finished_at: Some(ended.finished_at.into()),
        container_id,
    }
}

fn generation(record: &PodRecord) -> i64 {
    record.pod.metadata.as_ref().map_or(0, |meta| meta.generation)
}

/// The names of the matching containers, for users.
fn names(record: &PodRecord, wanted: impl Fn(&ContainerRecord) -> bool) -> String {
    let found = record.containers.iter().filter(|container| wanted(container));
    let names: Vec<&str> = found.map(|container| &*container.name).collect();
    names.join(" ")
}

/// The condition Initialized: its status, reason and message.
fn initialized(record: &PodRecord) -> (bool, &'static str, String) {
    if record.phase == Phase::Succeeded {
        return (true, "PodCompleted", String::new());
    }
    if record.is_initialized() {
        return (true, "", String::new());
    }
    let waiting = names(record, |container| match container.role {
        Role::Init => !is_ready(container),
        Role::Sidecar => !container.has_started,
        Role::App | Role::Ephemeral => false,
    });
    let message = format!("containers with incomplete status: [{waiting}]");
    (false, "ContainersNotInitialized", message)
}

fn conditions(record: &PodRecord, now: WallTime) -> Vec<PodCondition> {
    let observed_generation = generation(record);
    // Processes of the node need no sandbox, so this is true from the start.
    let sandbox = (!record.stopped, "", String::new());
    let initialized = initialized(record);
    let unready = names(record, |container| {
        matches!(container.role, Role::Sidecar | Role::App) && !is_ready(container)
    });
    let ready = match record.phase {
        Phase::Succeeded => (false, "PodCompleted", String::new()),
        Phase::Failed => (false, "PodFailed", String::new()),
        _ if drains_for_shutdown(record) => (false, "NodeShutdown", String::new()),
        Phase::Pending | Phase::Running if unready.is_empty() && record.is_initialized() => {
            (true, "", String::new())
        }
        Phase::Pending | Phase::Running => (
            false,
            "ContainersNotReady",
            format!("containers with unready status: [{unready}]"),
        ),
    };
    let mut conditions: Vec<PodCondition> = OWN_CONDITIONS
        .into_iter()
        .zip([sandbox, initialized, ready.clone(), ready])
        .map(|(kind, (holds, reason, message))| {
            let status = if holds { "True" } else { "False" };
            let before = record.conditions.iter().find(|before| before.r#type == kind);
            let since = before
                .filter(|before| before.status == status)
                .and_then(|before| before.last_transition_time);
            PodCondition {
                r#type: kind.to_owned(),
                status: status.to_owned(),
                last_transition_time: Some(since.unwrap_or_else(|| now.into())),
                reason: reason.to_owned(),
                message,
                observed_generation,
                ..PodCondition::default()
            }
        })
        .collect();
    conditions.extend(record.last_pause.map(Pause::condition));
    let cause = record
        .ending
        .filter(|_| record.stopped)
        .map(|ending| ending.cause);
    // After a restart of the agent, only the runtime's record has this.
    let stopped_by_node = record.phase == Phase::Failed
        && record.regular_containers().any(
            |container| matches!(&container.state, ContainerState::Ended(ended) if is_of_node(&ended.reason)),
        );
    let why = match cause {
        Some(Cause::NodeLost) if record.phase == Phase::Failed => Some(STOPPED_BY_FENCING.to_owned()),
        Some(Cause::Shutdown) if record.phase == Phase::Failed => Some(STOPPED_BY_SHUTDOWN.to_owned()),
        Some(Cause::Forgotten) => Some(FORGOTTEN.to_owned()),
        Some(Cause::Evicted(scarce)) => Some(scarce.message()),
        _ => stopped_by_node.then(|| "its node was stopped, or lost its lease on the pod".to_owned()),
    };
    if let Some(why) = why {
        // So Jobs can distinguish it from a failure of the pod. Source of the reason: the kubelet.
        conditions.push(PodCondition {
            r#type: "DisruptionTarget".to_owned(),
            status: "True".to_owned(),
            last_transition_time: Some(now.into()),
            reason: "TerminationByKubelet".to_owned(),
            message: why,
            observed_generation,
            ..PodCondition::default()
        });
    }
    conditions
}
