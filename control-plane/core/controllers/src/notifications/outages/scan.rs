//! Picks the outages from the problems that the overview lists. It leaves out harmless waits, and the problems that `news` reports.

use bosun_core::kinds::deployment::conditions::{COMPLETE, PROGRESSING};
use bosun_core::kinds::problem::{Problem, Severity};
use bosun_core::kinds::{self, deployment, pod};
use bosun_core::problems::{
    self, BLOCKED, EVICTION_LOOP, LATE, OUTDATED_SUPERVISOR, RUNS_TOO_LONG, SLOW, replicas,
};
use bosun_core::state::Snapshot;
use bosun_proto::core_v1::Pod;
use bosun_proto::scalars::Time;
use bosun_proto::{Kind, Object};
use bosun_scheduler::SuitableNodes;

use crate::notifications::news::NOTIFICATION_ANNOTATION;
use crate::notifications::outage_kind::OutageKind;
use crate::notifications::subject::ProblemSubject;

/// An outage as one scan sees it.
#[derive(Clone, Debug)]
pub struct Outage {
    pub(super) kind: OutageKind,
    pub(super) subject: ProblemSubject,
    pub(super) problem: Problem,
}

/// The outages of the whole cluster at this moment, the most urgent first. Reads every workload and pod.
pub fn scan(snapshot: &Snapshot, now: Time) -> Vec<Outage> {
    let mut suitable_nodes = SuitableNodes::new(snapshot);
    let mut outages = Vec::new();
    for (object, problem) in problems::all(snapshot, now) {
        let metadata = object.metadata();
        if metadata.deletion_timestamp.is_some() || metadata.annotations.contains_key(NOTIFICATION_ANNOTATION)
        {
            continue;
        }
        let cause = cause_of(snapshot, &mut suitable_nodes, object, &problem, now);
        outages.extend(kind_of(snapshot, object, &problem, cause).map(|kind| Outage {
            kind,
            subject: ProblemSubject::of_outage(object),
            problem,
        }));
    }
    outages.sort_by(|one, other| (one.kind, &one.subject).cmp(&(other.kind, &other.subject)));
    // Several runs of a CronJob may wait.
    outages.dedup_by(|one, other| one.kind == other.kind && one.subject == other.subject);
    outages
}

/// Why pods do not run.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Cause {
    /// The wait is part of a normal start, or the manifest asks for it.
    Intended,
    /// Other pods have the room, on nodes or in a quota.
    NoRoom,
    /// A pod is not ready, although nothing has failed.
    Slow,
    DeadNode,
    Fault,
}

fn cause_of<'a>(
    snapshot: &'a Snapshot,
    suitable_nodes: &mut SuitableNodes<'a>,
    object: &Object,
    problem: &Problem,
    now: Time,
) -> Cause {
    if problem.severity != Severity::Waiting {
        return Cause::Fault;
    }
    let pod = snapshot.find::<Pod>(&object.metadata().namespace, &problem.pod);
    match (problem.reason.as_str(), pod) {
        (pod::NODE_NOT_READY, _) => Cause::DeadNode,
        (SLOW, Some(pod)) if has_time_to_start(object, pod, now) => Cause::Intended,
        // Each scan may see the start of another short pod.
        (SLOW, _) if object.kind() == Kind::Job && problems::may_be_starting(problem, now) => Cause::Intended,
        (SLOW, _) => Cause::Slow,
        ("SchedulingGated" | "Pending", _) => Cause::Intended,
        ("OverQuota", _) => Cause::NoRoom,
        ("Unschedulable", Some(pod)) if pod::needs_node(pod) && suitable_nodes.exist_for(pod) => {
            Cause::NoRoom
        }
        _ => Cause::Fault,
    }
}

/// Whether the pod's first start is within the time that its probes, or the deadline of its rollout, allow.
fn has_time_to_start(object: &Object, pod: &Pod, now: Time) -> bool {
    if pod::container_statuses(pod).any(|container| container.restart_count > 0) {
        return false;
    }
    if let Object::Deployment(found) = object
        && deployment::condition(deployment::status(found), PROGRESSING)
            .is_some_and(|said| said.status == "True" && said.reason != COMPLETE)
    {
        return true;
    }
    let spec = pod::spec(pod);
    spec.init_containers
        .iter()
        .chain(&spec.containers)
        .any(|container| {
            pod::container_status(pod, &container.name).is_some_and(|status| {
                let started_at = status
                    .state
                    .as_ref()
                    .and_then(|state| state.running.as_ref()?.started_at);
                let delay = container
                    .readiness_probe
                    .as_ref()
                    .map_or(0, |probe| probe.initial_delay_seconds);
                let awaits_probe = container.startup_probe.is_some() && status.started != Some(true);
                started_at.is_some_and(|at| awaits_probe || now < at.plus_seconds(delay.into()))
            })
        })
}

fn kind_of(snapshot: &Snapshot, object: &Object, problem: &Problem, cause: Cause) -> Option<OutageKind> {
    let has_failed = problem.severity == Severity::Failed;
    match object.kind() {
        _ if problem.reason == EVICTION_LOOP => Some(OutageKind::EvictionLoop),
        Kind::CronJob if problem.reason == RUNS_TOO_LONG => Some(OutageKind::RunsTooLong),
        Kind::Namespace => has_failed.then_some(OutageKind::BackupOverdue),
        Kind::Node => {
            (!has_failed && problem.reason != OUTDATED_SUPERVISOR).then_some(OutageKind::NodeUnhealthy)
        }
        Kind::PersistentVolume => None,
        Kind::PersistentVolumeClaim => has_failed.then_some(OutageKind::ClaimLost),
        Kind::CronJob => matches!(problem.reason.as_str(), BLOCKED | LATE).then_some(OutageKind::CannotStart),
        Kind::Job => of_work(cause).filter(|_| problem.severity == Severity::Waiting),
        Kind::Pod if replicas::wanted(object) == 0 => of_work(cause).filter(|_| !has_failed),
        // Its operator replaces it.
        Kind::Pod if has_failed && kinds::controller_of(object.metadata()).is_some() => None,
        _ if replicas::is_down(snapshot, object) => {
            let only_hangs = has_failed && problem.pod.is_empty();
            (cause != Cause::Intended && !only_hangs).then_some(OutageKind::Down)
        }
        // The pod serves only its node, which has an alert of its own.
        Kind::DaemonSet if cause == Cause::DeadNode => None,
        _ => (matches!(cause, Cause::DeadNode | Cause::Fault)
            && !has_failed
            && replicas::is_short(snapshot, object))
        .then_some(OutageKind::Degraded),
    }
}

/// The outage of a Job, or of a pod that ends by itself.
fn of_work(cause: Cause) -> Option<OutageKind> {
    match cause {
        Cause::Intended | Cause::NoRoom => None,
        Cause::DeadNode => Some(OutageKind::WaitsForNode),
        Cause::Slow | Cause::Fault => Some(OutageKind::CannotStart),
    }
}
