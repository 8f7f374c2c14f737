//! Creates the record of a pod: a new one, or one from what the previous agent left in the runtime and reported in
//! the pod's status.

use std::sync::Arc;

use bosun_host::WallTime;
use bosun_proto::Resource;
use bosun_proto::core_v1::{
    ContainerState as ReportedState, ContainerStateTerminated, ContainerStatus, Pod, PodCondition, PodStatus,
};
use bosun_proto::pod_runtime::FROM_IMAGE;
use bosun_runtime::NODE_SHUTDOWN;
use bosun_runtime::{ContainerId, Ended, RunState, STATUS_UNKNOWN};

use super::image_choice::{ImageChoice, needs_isolation};
use super::pause::AfterPause;
use super::status::OWN_CONDITIONS;
use super::termination::begin_stop;
use super::{
    Cause, ContainerRecord, ContainerState, CrashLoop, HookState, Image, Phase, PodRecord, Role, RunProgress,
};

/// The record of an assigned pod. `found` has its containers in the runtime. For others, the status counts that the
/// previous agent reported. If that says running, the container is lost. So no run is ever started twice.
pub fn new_record(mut pod: Pod, found: &[(ContainerId, RunState)], now: WallTime) -> PodRecord {
    let earlier_boot = super::once::earlier_boot(&pod);
    let reported = pod.status.take().unwrap_or_default();
    let uid: Arc<str> = pod.metadata().uid.as_str().into();
    let mut containers = Vec::new();
    if let Some(spec) = &pod.spec {
        for (index, container) in spec.init_containers.iter().enumerate() {
            let role = if container.is_sidecar() {
                Role::Sidecar
            } else {
                Role::Init
            };
            containers.push(new_container(&container.name, role, index));
        }
        for (index, container) in spec.containers.iter().enumerate() {
            containers.push(new_container(&container.name, Role::App, index));
        }
    }
    let initialized =
        |condition: &PodCondition| condition.r#type == "Initialized" && condition.status == "True";
    if reported.conditions.iter().any(initialized) {
        for container in &mut containers {
            container.has_started |= container.role == Role::Sidecar;
        }
    }
    keep_decisions(&mut pod, &reported);
    let mut record = PodRecord {
        pod,
        uid,
        start_time: reported.start_time.map_or(now, WallTime::from),
        phase: phase(&reported),
        needs_isolation: needs_isolation(&reported),
        missing_handler: super::starting::missing_handler(&reported),
        image_choice: ImageChoice::Open,
        first_runs: None,
        earlier_boot,
        asks_to_start: false,
        ending: None,
        is_evicted: false,
        exceeded_limit: String::new(),
        drained_at: None,
        stopped: false,
        containers,
        ephemeral: Vec::new(),
        conditions: reported
            .conditions
            .into_iter()
            .filter(|condition| OWN_CONDITIONS.contains(&condition.r#type.as_str()))
            .collect(),
        deletion_grace: None,
        held: false,
        after_pause: AfterPause::Wait,
        last_pause: None,
        files_due: true,
    };
    record.add_ephemeral_containers(found);
    for index in 0..record.containers.len() {
        let statuses = match record.containers[index].role {
            Role::Init | Role::Sidecar => &reported.init_container_statuses,
            Role::App => &reported.container_statuses,
            Role::Ephemeral => &reported.ephemeral_container_statuses,
        };
        recover(&mut record.containers[index], found, statuses, now);
        record.update_health(index);
    }
    note_interruptions(&mut record);
    record
}

/// Marks the ended containers that the previous agent may have told to stop.
fn note_interruptions(record: &mut PodRecord) {
    let metadata = record.pod.metadata();
    let grace = metadata.deletion_grace_period_seconds.unwrap_or(0);
    let deleted_at = metadata
        .deletion_timestamp
        .map(|end| WallTime::from(end.plus_seconds(-grace)));
    for container in &mut record.containers {
        if let ContainerState::Ended(ended) = &container.state {
            container.progress.is_interrupted =
                ended.reason == NODE_SHUTDOWN || deleted_at.is_some_and(|time| time <= ended.finished_at);
        }
    }
}

/// Puts the parts of the reported status into `pod` that decide how it runs.
fn keep_decisions(pod: &mut Pod, reported: &PodStatus) {
    if reported.pod_ip != reported.host_ip {
        pod.status
            .get_or_insert_default()
            .pod_ip
            .clone_from(&reported.pod_ip);
    }
    if !reported.qos_class.is_empty() {
        pod.status
            .get_or_insert_default()
            .qos_class
            .clone_from(&reported.qos_class);
    }
    if reported.on_node_loss.is_some() {
        pod.status
            .get_or_insert_default()
            .on_node_loss
            .clone_from(&reported.on_node_loss);
    }
    let of_images = reported
        .conditions
        .iter()
        .find(|condition| condition.r#type == FROM_IMAGE);
    if let Some(condition) = of_images {
        pod.status
            .get_or_insert_default()
            .conditions
            .push(condition.clone());
    }
}

/// The record of a pod of which the agent knows only that it has ended. Nothing of it is started again.
pub fn forgotten_record(pod: Pod, now: WallTime) -> PodRecord {
    let mut record = new_record(pod, &[], now);
    for container in &mut record.containers {
        // The servers may have its true exit.
        container.progress.exit_queued = true;
    }
    begin_stop(&mut record, Cause::Forgotten, now);
    record
}

fn phase(reported: &PodStatus) -> Phase {
    match reported.phase.as_str() {
        "Running" => Phase::Running,
        _ => Phase::Pending,
    }
}

/// The record of a container that was never started.
pub(super) fn new_container(name: &str, role: Role, index: usize) -> ContainerRecord {
    ContainerRecord {
        name: name.into(),
        role,
        index,
        run: 0,
        state: ContainerState::Waiting,
        last: None,
        crash_loop: CrashLoop::default(),
        has_started: false,
        image: None,
        run_image: String::new(),
        failed_pulls: 0,
        progress: RunProgress::default(),
        back_off_reported: false,
        problem_reported: String::new(),
    }
}

/// Adds what the previous agent has reported of a container, and what the runtime has.
fn recover(
    record: &mut ContainerRecord,
    found: &[(ContainerId, RunState)],
    reported: &[ContainerStatus],
    now: WallTime,
) {
    if let Some(status) = reported.iter().find(|status| status.name == *record.name) {
        apply_reported(record, status, now);
    }
    for (id, found) in found {
        if id.container == record.name {
            apply_found(record, id.run, found);
        }
    }
    record.crash_loop = CrashLoop::after_runs(record.run);
}

fn apply_reported(record: &mut ContainerRecord, status: &ContainerStatus, now: WallTime) {
    let run = u32::try_from(status.restart_count).unwrap_or(0);
    let last = status
        .last_state
        .as_ref()
        .and_then(|last| last.terminated.as_ref());
    let last = last.map(|terminated| ended(terminated, now));
    let state = status.state.clone().unwrap_or_default();
    record.run = run;
    record.run_image.clone_from(&status.image);
    if !status.image_id.is_empty() {
        record.image = Some(Image {
            id: status.image_id.clone(),
            ..Image::default()
        });
    }
    match state {
        ReportedState {
            terminated: Some(terminated),
            ..
        } => {
            record.state = ContainerState::Ended(ended(&terminated, now));
            record.last = last;
        }
        ReportedState {
            running: Some(running),
            ..
        } => {
            record.state = ContainerState::Ended(Ended {
                exit_code: 137,
                signal: 0,
                reason: STATUS_UNKNOWN.to_owned(),
                message: "the node agent has lost the record of this container, which was running when it was last seen"
                    .to_owned(),
                started_at: running.started_at.map(WallTime::from),
                finished_at: now,
                silent: false,
                usage: None,
            });
            record.last = last;
        }
        // It waits for its restart. The run that has ended counts.
        _ => {
            if let Some(last) = last {
                record.state = ContainerState::Ended(last);
            }
        }
    }
    // A restart of the agent does not make a container unready.
    record.progress.started = status.started == Some(true);
    record.progress.ready = status.ready;
}

fn apply_found(record: &mut ContainerRecord, run: u32, found: &RunState) {
    if run > record.run
        && let ContainerState::Ended(ended) = &record.state
    {
        record.last = Some(ended.clone());
    }
    if run > record.run {
        record.progress = RunProgress::default();
        // Its image was not reported.
        record.run_image.clear();
        record.image = None;
    }
    if run >= record.run {
        record.run = run;
        record.state = match found {
            RunState::Running { started_at } | RunState::Paused { started_at, .. } => {
                ContainerState::Running {
                    started_at: *started_at,
                }
            }
            RunState::Ended(ended) => ContainerState::Ended(ended.clone()),
        };
        if let RunState::Paused { at, .. } = found {
            record.progress.paused_at = Some(*at);
        }
        // It is unknown whether the hook has finished. It is not run twice.
        record.progress.post_start = HookState::Over;
        record.progress.start_reported = true;
    }
}

fn ended(terminated: &ContainerStateTerminated, now: WallTime) -> Ended {
    Ended {
        exit_code: terminated.exit_code,
        signal: terminated.signal,
        reason: terminated.reason.clone(),
        message: terminated.message.clone(),
        started_at: terminated.started_at.map(WallTime::from),
        finished_at: terminated.finished_at.map_or(now, WallTime::from),
        silent: false,
        usage: None,
    }
}
