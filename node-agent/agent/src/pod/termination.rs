//! Stops pods and containers: why a pod is stopped, how much time it gets, in which order its containers stop, and
//! the steps from the preStop hook to SIGKILL.

use bosun_host::WallTime;
use bosun_proto::core_v1::LifecycleHandler;
use bosun_proto::node_loss::is_fenced;
use bosun_runtime::StopSignal;
use chrono::TimeDelta;

use super::action::of_hook;
use super::eviction::ScarceResource;
use super::lifecycle::{Advance, Note, Step, restart};
use super::network::drain_until;
use super::probes_and_hooks::{Hook, HookCall};
use super::restart::Restart;
use super::{
    Cause, ContainerRecord, ContainerState, HookState, NodeFacts, PodRecord, PodTermination, Role, Signalled,
};

/// The default grace period in seconds. The API server sets it; this is for pods without it.
const GRACE_DEFAULT_SECONDS: i64 = 30;
/// The longest grace period in seconds, more than a century. So no time that is computed from it is out of range.
const GRACE_MAX_SECONDS: i64 = u32::MAX as i64;
/// The grace period of an evicted pod. Source: the kubelet.
const EVICTION_GRACE: TimeDelta = TimeDelta::seconds(1);
/// The least time between SIGTERM and SIGKILL, if the preStop hook took all of the grace period.
const AFTER_HOOK_MIN: TimeDelta = TimeDelta::seconds(2);
/// The reason for [`Cause::OtherOs`]. Source: the kubelet.
pub(super) const OS_NOT_SUPPORTED: &str = "PodOSNotSupported";
pub(super) const ONLY_LINUX: &str =
    "spec.os.name is windows, but the node runs Linux; set it to linux, or remove it";

/// Stops a pod that the control plane has replaced, or does not know any more. A pod that may run twice gets its grace period.
pub fn remove_surplus(record: &mut PodRecord, now: WallTime) {
    if is_fenced(&record.pod) {
        return remove(record, now);
    }
    begin_stop(record, Cause::Removed, now + TimeDelta::seconds(grace(record)));
    if let Some(ending) = &mut record.ending {
        ending.cause = Cause::Removed;
    }
}

/// Ends a pod whose programs have all succeeded, so that this is reported although the control plane has given the pod up. Returns false
/// for any other pod.
pub fn complete_if_done(record: &mut PodRecord, now: WallTime) -> bool {
    let mut apps = record
        .containers
        .iter()
        .filter(|container| container.role == Role::App);
    let is_done = record.ending.is_none()
        && apps.all(|app| {
            matches!(&app.state, ContainerState::Ended(ended) if ended.exit_code == 0 && restart(record, app, ended) == Restart::No)
        });
    if is_done {
        begin_stop(record, Cause::Completed, now);
        fence(record, now);
    }
    is_done
}

/// Kills a pod that the control plane does not know any more.
pub fn remove(record: &mut PodRecord, now: WallTime) {
    record.ending = Some(PodTermination {
        cause: Cause::Removed,
        kill_at: now,
        at_once: true,
    });
}

/// Stops a pod that may be replaced on another node from now on, without a grace period. If it is being stopped
/// already, the reason stays.
pub fn fence(record: &mut PodRecord, now: WallTime) {
    if !record.stopped {
        begin_stop(record, Cause::NodeLost, now);
        if let Some(ending) = &mut record.ending {
            ending.at_once = true;
        }
    }
}

/// Evicts a pod, with a very short grace period. Source: the kubelet.
pub fn evict(record: &mut PodRecord, scarce: ScarceResource, now: WallTime) {
    begin_stop(record, Cause::Evicted(scarce), now + EVICTION_GRACE);
    record.is_evicted = true;
}

/// Evicts a pod that uses more disk space than its spec allows. `message` names the limit.
pub fn evict_over_limit(record: &mut PodRecord, message: String, now: WallTime) {
    begin_stop(record, Cause::OverDiskLimit, now + EVICTION_GRACE);
    record.is_evicted = true;
    record.exceeded_limit = message;
}

/// Starts the grace period when the deletion is first seen. A shorter one that arrives later shortens it.
pub(super) fn check_deletion(record: &mut PodRecord, now: WallTime) {
    let Some(meta) = &record.pod.metadata else {
        return;
    };
    if meta.deletion_timestamp.is_none() {
        return;
    }
    let grace = meta
        .deletion_grace_period_seconds
        .unwrap_or_else(|| grace(record))
        .clamp(0, GRACE_MAX_SECONDS);
    if record.deletion_grace == Some(grace) {
        return;
    }
    record.deletion_grace = Some(grace);
    begin_stop(record, Cause::Deleted, now + TimeDelta::seconds(grace));
}

/// Fails a pod for Windows, unless it has begun already.
pub(super) fn check_os(record: &mut PodRecord, now: WallTime, advance: &mut Advance) {
    let os = record.pod.spec.as_ref().and_then(|spec| spec.os.as_ref());
    if os.is_some_and(|os| os.name == "windows") && record.ending.is_none() && !record.has_begun() {
        begin_stop(record, Cause::OtherOs, now);
        advance.notes.push(Note {
            warning: true,
            reason: OS_NOT_SUPPORTED,
            message: ONLY_LINUX.to_owned(),
        });
    }
}

pub(super) fn check_deadline(record: &mut PodRecord, now: WallTime, advance: &mut Advance) {
    let deadline = record
        .pod
        .spec
        .as_ref()
        .and_then(|spec| spec.active_deadline_seconds);
    let Some(seconds) = deadline else {
        return;
    };
    if record.ending.is_some() {
        return;
    }
    let at = record
        .start_time
        .checked_add_signed(TimeDelta::try_seconds(seconds).unwrap_or(TimeDelta::MAX))
        .unwrap_or(WallTime::MAX_UTC);
    if now < at {
        advance.requeue_no_later_than(at);
    } else {
        let kill_at = now + TimeDelta::seconds(grace(record));
        begin_stop(record, Cause::Deadline, kill_at);
        advance.notes.push(Note {
            warning: true,
            reason: "DeadlineExceeded",
            message: format!("the pod was active for more than its activeDeadlineSeconds, {seconds}"),
        });
    }
}

/// Stops a pod. If it is being stopped already, the reason stays, and the deadline can only get earlier.
pub(super) fn begin_stop(record: &mut PodRecord, cause: Cause, kill_at: WallTime) {
    record.ending = Some(match record.ending {
        None => PodTermination {
            cause,
            kill_at,
            at_once: false,
        },
        Some(ending) => PodTermination {
            kill_at: ending.kill_at.min(kill_at),
            ..ending
        },
    });
}

/// The pod's grace period in seconds. A negative one means the shortest.
pub(super) fn grace(record: &PodRecord) -> i64 {
    let stated = record
        .pod
        .spec
        .as_ref()
        .and_then(|spec| spec.termination_grace_period_seconds);
    match stated {
        None => GRACE_DEFAULT_SECONDS,
        Some(seconds) if seconds < 0 => 1,
        Some(seconds) => seconds.min(GRACE_MAX_SECONDS),
    }
}

/// Stops all containers: first all but the sidecars, at the same time, and then the sidecars, the last one first.
/// When the grace period ends, all get SIGKILL. Containers that are still starting are stopped once the runtime has
/// confirmed their start.
pub(super) fn stop(record: &mut PodRecord, node: &NodeFacts, now: WallTime, advance: &mut Advance) {
    let longest = grace(record).max(record.deletion_grace.unwrap_or(0));
    let longest = TimeDelta::seconds(longest).max(EVICTION_GRACE);
    let Some(ending) = &mut record.ending else {
        return;
    };
    // Only later if the clock was set back since. Then the time could be a year away.
    ending.kill_at = ending.kill_at.min(now + longest);
    let ending = *ending;
    if let Some(time) = drain_until(record, node, now) {
        return advance.requeue_no_later_than(time);
    }
    let mut later_alive = record
        .containers
        .iter()
        .any(|container| container.role != Role::Sidecar && container.is_alive());
    for index in (0..record.containers.len()).rev() {
        let is_sidecar = record.containers[index].role == Role::Sidecar;
        let options = StopOptions {
            kill_at: ending.kill_at,
            at_once: ending.at_once,
            may_signal: !is_sidecar || !later_alive,
        };
        let begins = stop_container(record, index, options, node, now, advance);
        let container = &record.containers[index];
        if begins && ending.cause != Cause::Removed {
            advance.notes.push(stopping_note(container));
        }
        if is_sidecar {
            later_alive |= container.is_alive();
        }
    }
    record.stopped = !record.containers.iter().any(ContainerRecord::is_alive);
}

/// How to stop a container.
#[derive(Clone, Copy)]
pub(super) struct StopOptions {
    /// When it gets SIGKILL.
    pub(super) kill_at: WallTime,
    /// Even if its preStop hook has not finished.
    pub(super) at_once: bool,
    /// It may get SIGTERM now.
    pub(super) may_signal: bool,
}

/// Takes the next step to stop a running container: its preStop hook, SIGTERM or SIGKILL. Returns true for the
/// first step.
pub(super) fn stop_container(
    record: &mut PodRecord,
    index: usize,
    options: StopOptions,
    node: &NodeFacts,
    now: WallTime,
    advance: &mut Advance,
) -> bool {
    let container = &record.containers[index];
    if !matches!(container.state, ContainerState::Running { .. }) {
        return false;
    }
    let id = record.container_id(container);
    let mut progress = container.progress;
    let untouched = progress.pre_stop == HookState::Waiting && progress.signalled == Signalled::No;
    let patient = !options.at_once && now < options.kill_at;
    progress.is_interrupted |= patient;
    if untouched
        && patient
        && let Some(call) = pre_stop(record, container, node)
    {
        progress.pre_stop = HookState::Running;
        advance.steps.push(Step::Hook(Box::new(call)));
    }
    if progress.pre_stop == HookState::Running && patient {
        advance.requeue_no_later_than(options.kill_at);
        record.containers[index].progress = progress;
        return untouched;
    }
    if progress.pre_stop != HookState::Waiting {
        // The time of an earlier decision is later than this only if the clock was set back since.
        let latest = now + AFTER_HOOK_MIN;
        progress.kill_not_before = Some(progress.kill_not_before.map_or(latest, |time| time.min(latest)));
    }
    let kill_at = match progress.kill_not_before {
        Some(time) if !options.at_once => time.max(options.kill_at),
        _ => options.kill_at,
    };
    let wanted = if options.at_once || now >= kill_at {
        Signalled::Kill
    } else if options.may_signal {
        Signalled::Terminate
    } else {
        Signalled::No
    };
    if wanted > progress.signalled {
        progress.signalled = wanted;
        let signal = match wanted {
            Signalled::Kill => StopSignal::Kill,
            Signalled::Terminate | Signalled::No => StopSignal::Terminate,
        };
        advance.steps.push(Step::Signal(id, signal));
    }
    if progress.signalled < Signalled::Kill {
        advance.requeue_no_later_than(kill_at);
    }
    record.containers[index].progress = progress;
    untouched && wanted > Signalled::No
}

/// Reports that a container is being stopped.
pub(super) fn stopping_note(container: &ContainerRecord) -> Note {
    Note {
        warning: false,
        reason: "Killing",
        message: format!("stopping container {:?}", container.name),
    }
}

fn pre_stop(record: &PodRecord, container: &ContainerRecord, node: &NodeFacts) -> Option<HookCall> {
    let spec = record.spec_of(container)?;
    let handler: &LifecycleHandler = spec.lifecycle.as_ref()?.pre_stop.as_ref()?;
    Some(HookCall {
        id: record.container_id(container),
        hook: Hook::PreStop,
        action: of_hook(handler, spec, record.probe_address(node)),
    })
}
