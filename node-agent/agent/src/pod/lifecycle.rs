//! Decides what to do next for a pod: which containers to start or restart, when to check again, and its phase.
//!
//! Init containers run one after the other; of sidecars among them, only the start is awaited. Then the app
//! containers start in order, each after the postStart hook of the one before. Containers are restarted in place, depending on their policy and after a
//! back-off: only the one that ended or, if a rule says so, all. [`super::termination`] stops them.

use bosun_host::WallTime;
use bosun_proto::Kind;
use bosun_proto::node_loss::is_at_most_once;
use bosun_runtime::{
    ContainerId, ContainerSpec, Ended, Mount, Preparation, RuntimeEvent, StopSignal, TotalUsage,
};
use chrono::TimeDelta;

use super::probes::ProbeState;
use super::probes_and_hooks::{HookCall, run_hooks_and_probes};
use super::programs::NeededProgram;
use super::restart::{Restart, decide};
pub use super::starting::{PathProblem, RETRY_AFTER, cannot_start};
use super::starting::{start, write_files};
use super::termination::{
    StopOptions, begin_stop, check_deadline, check_deletion, check_os, grace, stop, stop_container,
    stopping_note,
};
pub use super::termination::{complete_if_done, evict, evict_over_limit, fence, remove, remove_surplus};
use super::{
    Cause, ContainerRecord, ContainerState, NodeFacts, Phase, PodRecord, Role, RunProgress, images, pause,
};
use crate::volumes::files::VolumeFiles;

/// How long after its start a container is reported as running, even if it has ended, when it was created for a client.
/// The client attaches to it once it is ready. A kubelet notices ends about as late.
const CLIENT_TIME: TimeDelta = TimeDelta::seconds(2);

/// A step to carry out for a pod.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// Look for these programs on the node, and report the result for this run.
    SearchPrograms(ContainerId, Vec<NeededProgram>),
    /// Prepare a container, and report the result.
    Prepare(Box<Preparation>),
    /// Check what a container mounts from the node, and report the result.
    CheckPaths(ContainerId, Vec<Mount>),
    /// Start a container.
    Start(Box<ContainerSpec>),
    /// Write the files of the pod's volumes, before the steps that follow.
    Files(Vec<VolumeFiles>),
    /// Signal a container.
    Signal(ContainerId, StopSignal),
    /// Let a paused container go on.
    Resume(ContainerId),
    /// Run this probe as long as its container runs.
    Probe(Box<ProbeState>),
    /// Run this hook once, and report its result.
    Hook(Box<HookCall>),
}

/// An Event to report about the pod.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Note {
    /// Whether it is a warning.
    pub warning: bool,
    /// The reason, in one word.
    pub reason: &'static str,
    /// The message for users.
    pub message: String,
}

/// What to do for a pod.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Advance {
    /// Steps to carry out. The record already counts them as done.
    pub steps: Vec<Step>,
    /// Events to report.
    pub notes: Vec<Note>,
    /// When to advance the pod again, even if nothing happens.
    pub requeue_at: Option<WallTime>,
}

impl Advance {
    /// Advances the pod again at `time` or earlier.
    pub(crate) fn requeue_no_later_than(&mut self, time: WallTime) {
        self.requeue_at = Some(self.requeue_at.map_or(time, |earlier| earlier.min(time)));
    }

    /// Records that a container could not be started, and tries again after a while.
    pub(crate) fn postpone(
        &mut self,
        record: &mut PodRecord,
        id: &ContainerId,
        problem: &str,
        now: WallTime,
    ) {
        self.notes.extend(cannot_start(record, id, problem, now));
        self.requeue_no_later_than(now + RETRY_AFTER);
    }
}

/// Advances the pod as far as possible at `now`.
pub fn advance(record: &mut PodRecord, node: &NodeFacts, now: WallTime) -> Advance {
    let mut advance = Advance::default();
    for container in &mut record.containers {
        container.progress.awaits_client = false;
    }
    if !record.stopped {
        super::once::check_boot(record, node, now);
        check_deletion(record, now);
        check_os(record, now, &mut advance);
        check_deadline(record, now, &mut advance);
        if record.ending.is_none() {
            record.renew_stopped_sandbox(now);
        }
        if record.is_paused() {
            pause::advance(record, now, &mut advance);
        } else {
            if record.ending.is_none() {
                start_due_containers(record, node, now, &mut advance);
            }
            // A pod that stops may need its token for hours.
            if record.containers.iter().any(ContainerRecord::is_alive) {
                // If something is missing, running containers keep their current files.
                drop(write_files(record, node, &mut advance));
            }
        }
        if record
            .ending
            .is_some_and(|ending| ending.at_once || !record.is_paused())
        {
            stop(record, node, now, &mut advance);
        }
    }
    settle_phase(record);
    advance
}

/// Starts the containers that are due. Stops the pod when it has completed, or cannot.
fn start_due_containers(record: &mut PodRecord, node: &NodeFacts, now: WallTime, advance: &mut Advance) {
    if restart_all(record, node, now, advance) {
        return;
    }
    if let Some(index) = record.inspected_container() {
        // Its image also decides how the containers before it run.
        run_container(record, index, node, now, advance);
        return;
    }
    let regular = record.regular_containers().count();
    // They do not wait for init containers, which may be what somebody wants to debug.
    if !record.is_undecided(node) {
        for index in regular..record.containers.len() {
            run_container(record, index, node, now, advance);
        }
    }
    let mut over = true;
    for index in 0..regular {
        let role = record.containers[index].role;
        if role == Role::App && !record.is_initialized() {
            // An earlier init container has not finished.
            return;
        }
        match run_container(record, index, node, now, advance) {
            Outcome::Going if role == Role::Init => return,
            Outcome::Going if role == Role::Sidecar && !record.containers[index].has_started => return,
            Outcome::Going if role == Role::App => over = false,
            Outcome::Over { failed: true } if role == Role::Init => {
                let kill_at = now + TimeDelta::seconds(grace(record));
                begin_stop(record, Cause::InitFailed, kill_at);
                return;
            }
            Outcome::Going | Outcome::Over { .. } => {}
        }
    }
    if over {
        let kill_at = now + TimeDelta::seconds(grace(record));
        begin_stop(record, Cause::Completed, kill_at);
    }
}

/// Whether a container has more to do.
enum Outcome {
    Going,
    Over { failed: bool },
}

fn run_container(
    record: &mut PodRecord,
    index: usize,
    node: &NodeFacts,
    now: WallTime,
    advance: &mut Advance,
) -> Outcome {
    loop {
        match &record.containers[index].state {
            ContainerState::Preparing | ContainerState::Starting => return Outcome::Going,
            // A time that is further away is by the clock as it was before it was set back.
            ContainerState::Blocked {
                retry_at: Some(time), ..
            } if now < *time && *time <= now + images::PULL_BACKOFF.longest() => {
                advance.requeue_no_later_than(*time);
                images::show_pull_back_off(&mut record.containers[index], now, advance);
                return Outcome::Going;
            }
            ContainerState::Waiting | ContainerState::Blocked { .. } => {
                if !record.held {
                    start(record, index, node, now, advance);
                }
                if !matches!(record.containers[index].state, ContainerState::Ended(_)) {
                    return Outcome::Going;
                }
            }
            ContainerState::Running { .. } => {
                let has_other_image = matches!(record.containers[index].role, Role::Sidecar | Role::App)
                    && record.has_other_image(&record.containers[index]);
                match record.containers[index].progress.stop_by {
                    None if has_other_image => stop_for_new_image(record, index, node, now, advance),
                    None => run_hooks_and_probes(record, index, node, now, advance),
                    Some(kill_at) => stop_one(record, index, kill_at, node, now, advance),
                }
                return Outcome::Going;
            }
            ContainerState::Ended(ended) => {
                let ended = ended.clone();
                if restart(record, &record.containers[index], &ended) == Restart::No {
                    return Outcome::Over {
                        failed: ended.exit_code != 0,
                    };
                }
                if let Some(until) = client_deadline(record, index, &ended)
                    && now < until
                {
                    record.containers[index].progress.awaits_client = true;
                    advance.requeue_no_later_than(until);
                    return Outcome::Going;
                }
                if let Some(due) = record.containers[index].crash_loop.wait_until(&ended, now) {
                    advance.requeue_no_later_than(due);
                    report_back_off(record, index, &ended, advance);
                    return Outcome::Going;
                }
                next_run(&mut record.containers[index], ended);
            }
        }
    }
}

/// Until when the client of a container that has ended may still come. `None` if it was created for no client.
fn client_deadline(record: &PodRecord, index: usize, ended: &Ended) -> Option<WallTime> {
    let container = &record.containers[index];
    let has_client = record.spec_of(container).is_some_and(|spec| spec.stdin_once);
    let may_come = has_client && container.role == Role::App && container.progress.stop_by.is_none();
    let started_at = ended.started_at.filter(|_| may_come)?;
    Some(started_at + CLIENT_TIME)
}

/// Accepts a run that the previous agent requested, and that a slow engine has started only now. The runtime reports a start once,
/// so requesting the run again would leave the container starting for ever.
pub(super) fn adopt_late_start(record: &mut PodRecord, event: &RuntimeEvent) {
    let RuntimeEvent::Started { id, .. } = event else {
        return;
    };
    let Some(container) = record
        .containers
        .iter_mut()
        .find(|container| container.name == id.container)
    else {
        return;
    };
    if let ContainerState::Ended(ended) = &container.state
        && id.run == container.run + 1
    {
        let ended = ended.clone();
        next_run(container, ended);
    }
    let is_unstarted = matches!(
        container.state,
        ContainerState::Waiting | ContainerState::Preparing | ContainerState::Blocked { .. }
    );
    if is_unstarted && id.run == container.run {
        container.state = ContainerState::Starting;
    }
}

/// Resets a container for its next run.
pub(super) fn next_run(container: &mut ContainerRecord, mut ended: Ended) {
    // The record keeps only one earlier run, so that run carries the usage of all.
    let earlier = container.last.as_ref().and_then(|last| last.usage);
    ended.usage = earlier.into_iter().chain(ended.usage).reduce(TotalUsage::then);
    container.crash_loop.restarted(&ended);
    container.run += 1;
    container.last = Some(ended);
    container.state = ContainerState::Waiting;
    container.progress = RunProgress::default();
    container.back_off_reported = false;
}

/// Takes the next step to stop a container whose pod goes on.
fn stop_one(
    record: &mut PodRecord,
    index: usize,
    kill_at: WallTime,
    node: &NodeFacts,
    now: WallTime,
    advance: &mut Advance,
) {
    let options = StopOptions {
        kill_at,
        at_once: false,
        may_signal: true,
    };
    if stop_container(record, index, options, node, now, advance) {
        advance.notes.push(stopping_note(&record.containers[index]));
    }
}

/// Stops a container whose spec has another image now. It is restarted with that one, whatever its restartPolicy.
/// Source: the kubelet.
fn stop_for_new_image(
    record: &mut PodRecord,
    index: usize,
    node: &NodeFacts,
    now: WallTime,
    advance: &mut Advance,
) {
    let kill_at = now + TimeDelta::seconds(grace(record));
    let progress = &mut record.containers[index].progress;
    progress.stop_by = Some(kill_at);
    progress.has_new_image = true;
    stop_one(record, index, kill_at, node, now, advance);
}

/// Restarts all containers of a pod, including init containers, if a rule of an ended container says so. Returns
/// true while they are being stopped.
fn restart_all(record: &mut PodRecord, node: &NodeFacts, now: WallTime, advance: &mut Advance) -> bool {
    let cause = record.containers.iter().position(|container| {
        matches!(&container.state, ContainerState::Ended(ended) if restart(record, container, ended) == Restart::All)
    });
    let Some(cause) = cause else {
        return false;
    };
    let ContainerState::Ended(ended) = record.containers[cause].state.clone() else {
        return false;
    };
    if record.containers.iter().any(ContainerRecord::is_alive) {
        let kill_at = ended.finished_at + TimeDelta::seconds(grace(record));
        for index in (0..record.containers.len()).rev() {
            stop_one(record, index, kill_at, node, now, advance);
        }
        return true;
    }
    if let Some(due) = record.containers[cause].crash_loop.wait_until(&ended, now) {
        advance.requeue_no_later_than(due);
        report_back_off(record, cause, &ended, advance);
        return true;
    }
    for container in &mut record.containers {
        container.has_started = false;
        if let ContainerState::Ended(ended) = &container.state
            && container.role != Role::Ephemeral
        {
            let ended = ended.clone();
            next_run(container, ended);
        }
    }
    false
}

fn restart_policy(record: &PodRecord) -> &str {
    if is_at_most_once(&record.pod) {
        return "Never";
    }
    let spec = record.pod.spec.as_ref();
    spec.map_or("Always", |spec| spec.restart_policy.as_str())
}

pub(super) fn restart(record: &PodRecord, container: &ContainerRecord, ended: &Ended) -> Restart {
    let policy = restart_policy(record);
    let Some(spec) = record.spec_of(container) else {
        return Restart::No;
    };
    if container.progress.has_new_image {
        return Restart::Alone;
    }
    match decide(container.role, spec, policy, ended.exit_code) {
        // It was stopped because a probe or hook failed. That counts as a failure, whatever its exit code is.
        Restart::No if container.progress.stop_by.is_some() => decide(container.role, spec, policy, 137),
        // A service that the node's shutdown has stopped has not done its work.
        Restart::No
            if container.progress.is_interrupted && policy == "Always" && container.role == Role::App =>
        {
            decide(container.role, spec, policy, 137)
        }
        decision => decision,
    }
}

fn report_back_off(record: &mut PodRecord, index: usize, ended: &Ended, advance: &mut Advance) {
    let container = &mut record.containers[index];
    if !container.back_off_reported {
        container.back_off_reported = true;
        let seconds = container.crash_loop.delay(ended).as_secs();
        advance.notes.push(Note {
            warning: true,
            reason: "BackOff",
            message: format!(
                "waiting {seconds} s before container {:?} is started again; it last ended with exit code {}",
                container.name, ended.exit_code
            ),
        });
    }
}

/// Updates the phase from the states of the containers. It never moves back.
fn settle_phase(record: &mut PodRecord) {
    let is_of_job = super::shutdown::controller_kind(&record.pod) == Some(Kind::Job.info().kind);
    let succeeded = |container: &super::ContainerRecord| {
        matches!(&container.state, ContainerState::Ended(ended) if ended.exit_code == 0)
            && !(is_of_job && container.progress.is_interrupted)
    };
    let apps = || {
        record
            .containers
            .iter()
            .filter(|container| container.role == Role::App)
    };
    let phase = match record.ending {
        Some(ending) if record.stopped => match ending.cause {
            Cause::Completed | Cause::Deleted | Cause::Removed | Cause::Forgotten
                if apps().all(succeeded) =>
            {
                Phase::Succeeded
            }
            // A service that exits with 0 when it is asked to has not completed anything.
            Cause::Shutdown if apps().all(succeeded) && restart_policy(record) != "Always" => {
                Phase::Succeeded
            }
            Cause::NodeLost if is_of_job && apps().all(succeeded) => Phase::Succeeded,
            Cause::ShutdownUntilNextAgent => record.phase,
            Cause::Completed
            | Cause::Shutdown
            | Cause::Deleted
            | Cause::Removed
            | Cause::InitFailed
            | Cause::Deadline
            | Cause::OtherOs
            | Cause::Evicted(_)
            | Cause::OverDiskLimit
            | Cause::NodeLost
            | Cause::Forgotten => Phase::Failed,
        },
        _ if record.is_initialized() && apps().all(super::ContainerRecord::was_tried) => Phase::Running,
        _ => Phase::Pending,
    };
    record.phase = record.phase.max(phase);
}
