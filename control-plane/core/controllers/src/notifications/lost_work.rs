//! What has become of the work of a dead node, for the one message about that node.

use std::collections::BTreeMap;

use bosun_core::kinds::job::{self, JobOutcome};
use bosun_core::kinds::notification::is_pending;
use bosun_core::kinds::{self, pod};
use bosun_core::problems::replicas;
use bosun_core::state::Snapshot;
use bosun_proto::core_v1::Event;
use bosun_proto::notifications_v1::NotificationStatus;
use bosun_proto::scalars::Time;
use bosun_proto::{Key, Kind, Object};

use super::outage_kind::OutageKind;
use super::subject::ProblemSubject;

/// The names in each group of workloads take at most this many bytes. The other workloads are counted.
const NAMES_BYTES_MAX: usize = 350;
/// A node that shuts down ends its pods before it stops being ready. Pods that were disrupted up to this long before count as its work.
const SHUTDOWN_SECONDS: i64 = 120;

/// What has become of a workload, the worst first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Fate {
    Down,
    NotMoved,
    Moved,
}

/// Names the workloads in the new problems of these nodes. The pending outages of those workloads become due, so that they are in the
/// same message, and not in a second one half a minute later.
pub(super) fn add(snapshot: &Snapshot, status: &mut NotificationStatus, nodes: &[ProblemSubject], now: Time) {
    let recreations: Vec<&Event> = snapshot
        .all::<Event>(None)
        .filter(|event| event.reason == "RecreatingFailedPod" && event.action != pod::EVICTED)
        .map(AsRef::as_ref)
        .collect();
    for node in nodes {
        let Some(problem) = status.problems.iter_mut().find(|problem| node.has(problem)) else {
            continue;
        };
        let since = problem.latest_time.unwrap_or(now).plus_seconds(-SHUTDOWN_SECONDS);
        let mut fates = BTreeMap::new();
        for workload in workloads(snapshot, &node.name, &recreations, since).values() {
            if let Some(fate) = fate_of(snapshot, workload, &node.name) {
                let worst = fates.entry(ProblemSubject::of_outage(workload)).or_insert(fate);
                *worst = fate.min(*worst);
            }
        }
        for (fate, label) in [
            (Fate::Down, "Down"),
            (Fate::NotMoved, "Not moved yet"),
            (Fate::Moved, "Moved"),
        ] {
            let group: Vec<&ProblemSubject> =
                fates.keys().filter(|subject| fates[*subject] == fate).collect();
            if !group.is_empty() {
                problem.message = format!(
                    "{}. {label}: {}",
                    problem.message.trim_end_matches('.'),
                    names(&group)
                );
            }
        }
        for listed in status.problems.iter_mut().filter(|listed| is_pending(listed)) {
            let is_affected = fates
                .iter()
                .any(|(subject, fate)| *fate != Fate::Moved && subject.is_named_by(listed));
            if is_affected || OutageKind::of(listed) == Some(OutageKind::Further) {
                listed.untold_since = Some(now);
            }
        }
    }
}

/// The workloads that have pods on the node, or have lost pods there since this time.
fn workloads(snapshot: &Snapshot, node: &str, recreations: &[&Event], since: Time) -> BTreeMap<Key, Object> {
    let of_pods = snapshot
        .pods_on(node)
        .filter(|pod| {
            !pod::is_finished(pod) || (pod::is_disrupted(pod) && pod::finished_at(pod) >= Some(since))
        })
        .map(|pod| workload_of(snapshot, Object::from(pod.clone())));
    // A StatefulSet deletes a lost pod to reuse its name, so only its Event still names the node.
    let of_events = recreations
        .iter()
        .filter(|event| {
            event.last_timestamp >= Some(since)
                && event.related.as_ref().is_some_and(|related| related.name == node)
        })
        .filter_map(|event| snapshot.by_uid(&event.involved_object.as_ref()?.uid).cloned());
    of_pods
        .chain(of_events)
        .map(|workload| (workload.key(), workload))
        .collect()
}

/// The Job or workload of a pod. A pod without one stands for itself.
fn workload_of(snapshot: &Snapshot, pod: Object) -> Object {
    let controller = |object: &Object| {
        let metadata = object.metadata();
        let owner = snapshot.owner(&metadata.namespace, kinds::controller_of(metadata)?)?;
        (matches!(owner.kind(), Kind::Job | Kind::DaemonSet | Kind::ReplicaSet)
            || replicas::wanted(owner) > 0)
            .then(|| owner.clone())
    };
    let owner = controller(&pod).unwrap_or(pod);
    controller(&owner).unwrap_or(owner)
}

/// `None` for a DaemonSet that still runs elsewhere, because its pods are not meant to move.
fn fate_of(snapshot: &Snapshot, workload: &Object, node: &str) -> Option<Fate> {
    let waits = || {
        replicas::pods(snapshot, workload)
            .any(|pod| !pod::is_finished(pod) && pod::spec(pod).node_name == node)
    };
    Some(match workload {
        Object::Job(found) => match job::outcome_of(found) {
            Some(JobOutcome::Failed) => Fate::Down,
            None if waits() || replicas::ready(snapshot, workload).next().is_none() => Fate::NotMoved,
            Some(JobOutcome::Complete) | None => Fate::Moved,
        },
        _ if workload.kind() == Kind::Pod || replicas::is_down(snapshot, workload) => Fate::Down,
        Object::DaemonSet(_) => return None,
        _ if replicas::is_short(snapshot, workload) => Fate::NotMoved,
        _ => Fate::Moved,
    })
}

fn names(subjects: &[&ProblemSubject]) -> String {
    let mut bytes = 0;
    let named: Vec<String> = subjects
        .iter()
        .map(ToString::to_string)
        .take_while(|name| {
            bytes += name.len() + ", ".len();
            bytes <= NAMES_BYTES_MAX
        })
        .collect();
    match subjects.len() - named.len() {
        0 => named.join(", "),
        more => format!("{} and {more} more", named.join(", ")),
    }
}
