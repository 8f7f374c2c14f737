//! Judges whether pods ran beside their replacements (docs/design/fencing.md).

use std::collections::BTreeSet;

use bosun_core::kinds::{node, pod};
use bosun_local_cluster::Awakening;
use bosun_proto::Resource as _;
use bosun_proto::core_v1::{Node, Pod};
use bosun_proto::node_loss::{self, ON_NODE_LOSS_ANNOTATION, OnNodeLoss, STOP};

use super::counted;
use crate::trial::history::{History, Seen, Strike, replaces};
use crate::trial::moves::LOST_SECONDS;
use crate::trial::report::{Finding, Status};

/// How long the lease of a node lasts into a fault, at least: 8 s, less the time since its last heartbeat and since the last sample.
const LEASE_SECONDS: f64 = 6.5;

/// `None` if no pod depends on fencing.
pub(super) fn of_fencing(history: &History, awakenings: &[Awakening]) -> Option<Finding> {
    let finding = |status, text| Some(Finding::new("fencing".into(), status, text));
    if let Some(text) = fenced_overlap(history, awakenings) {
        return finding(Status::Broken, text);
    }
    let (mut tested, mut has_isolated) = (BTreeSet::new(), false);
    for strike in history
        .faults
        .iter()
        .filter(|strike| strike.choice.isolates_node())
    {
        has_isolated = true;
        let pods = strike.exposed.iter().map(|(pod, _)| pod);
        tested.extend(pods.filter(|pod| needed_fencing(history, strike, &history.objects[*pod])));
    }
    if !tested.is_empty() {
        let pods = counted(tested.len(), "fenced pod");
        return finding(
            Status::Held,
            format!("{pods} outlived a lease on a lost node, and none ran beside another copy"),
        );
    }
    let mut fenced = history.objects.values().filter(|seen| is_fenced(seen));
    let advice = if has_isolated {
        // A pod that ends within a lease is gone before any replacement starts.
        fenced.find(|seen| seen.alive.is_some_and(|(from, to)| to - from >= LEASE_SECONDS))?;
        "that needs a pod that runs for long, and that another node can take over"
    } else {
        fenced.next()?;
        "add the fault freeze-agent or cut-node"
    };
    finding(
        Status::Untested,
        format!("no fenced pod was replaced while it could still run; {advice}"),
    )
}

/// Whether only fencing has kept this pod, on a node that was cut off, from running beside another copy.
fn needed_fencing(history: &History, strike: &Strike, seen: &Seen) -> bool {
    let (Some(pod), Some((_, alive_until))) = (Pod::from_object(&seen.object), seen.alive) else {
        return false;
    };
    let replacements = history.objects.values().filter(|later| replaces(seen, later));
    let mut starts = replacements
        .filter_map(|later| Some(later.alive?.0))
        .filter(|start| strike.span.to.is_none_or(|to| *start <= to));
    let mut nodes = history
        .objects
        .values()
        .filter_map(|seen| Node::from_object(&seen.object));
    let can_pause = nodes.all(|node| node::can_pause(node, pod::spec(pod)));
    match OnNodeLoss::of(pod) {
        OnNodeLoss::Keep | OnNodeLoss::KeepOnNode => false,
        OnNodeLoss::Wait => alive_until >= strike.span.from + LOST_SECONDS,
        OnNodeLoss::Pause if can_pause => starts.any(|start| start <= alive_until),
        // Fencing kills these, so their processes are gone when the replacement starts.
        OnNodeLoss::Pause | OnNodeLoss::Stop => {
            alive_until >= strike.span.from + LEASE_SECONDS && starts.next().is_some()
        }
    }
}

fn fenced_overlap(history: &History, awakenings: &[Awakening]) -> Option<String> {
    history.overlaps.iter().find_map(|((earlier, later), times)| {
        let (earlier, later) = (&history.objects[earlier], &history.objects[later]);
        let node = &pod::spec(Pod::from_object(&earlier.object).filter(|_| is_fenced(earlier))?).node_name;
        // Nothing can stop a pod that wakes up with its node before the node has checked its lease.
        let is_waking = |time: f64| {
            awakenings
                .iter()
                .any(|woke| woke.node == *node && woke.seconds.contains(&(history.origin + time)))
        };
        let time = times.iter().find(|time| !is_waking(**time))?;
        Some(format!(
            "{} still ran on {node} at {time:.1} s, beside its replacement {}",
            earlier.name(),
            later.name()
        ))
    })
}

/// Names the longest overlap of two copies in a workload that allows overlaps.
pub(super) fn unfenced_overlap(history: &History, subject: &Seen) -> Option<String> {
    let overlaps = history.overlaps.iter().filter_map(|((earlier, later), times)| {
        let (earlier, later) = (&history.objects[earlier], &history.objects[later]);
        let is_own = history.subject_of(earlier).uid() == subject.uid() && !is_fenced(earlier);
        is_own.then_some((times.last()? - times.first()?, earlier, later))
    });
    let (seconds, earlier, later) = overlaps.max_by(|one, other| one.0.total_cmp(&other.0))?;
    Some(format!(
        "warning: {} ran beside its replacement {} for {seconds:.1} s, which the pod annotation {ON_NODE_LOSS_ANNOTATION}: {STOP} prevents",
        earlier.name(),
        later.name()
    ))
}

fn is_fenced(seen: &Seen) -> bool {
    Pod::from_object(&seen.object).is_some_and(|pod| node_loss::is_fenced(pod))
}
