//! What fits and waits gets its turn. Judged when the pods of the teams stand still: all nodes are ready, and only pods that never end
//! are running. A pod that waits then would wait for ever.

use std::collections::{BTreeMap, BTreeSet};

use bosun_core::kinds::job::gang;
use bosun_core::kinds::{controller_of, pod};
use bosun_proto::Resource;
use bosun_proto::core_v1::Pod;

use super::gangs::seen_pods;
use crate::evidence::{Evidence, Notes};
use crate::workload::teams::{PER_NODE, nodes, slots};

/// No pod waits that fits beside the running pods, or in the place of pods with a lower priority.
pub(super) fn check_turn(evidence: &Evidence, notes: &Notes) -> Result<(), String> {
    for waiting in waiting(notes) {
        if let Some(node) = nodes(evidence)
            .iter()
            .find(|node| fits(notes, waiting, node, |_| true))
        {
            return Err(format!("{} waits, although it fits on {node}", waiting.key()));
        }
    }
    Ok(())
}

/// No pod waits only because pods that never end have taken the room that it had reserved.
pub(super) fn check_reservations(evidence: &Evidence, notes: &Notes) -> Result<(), String> {
    for waiting in waiting(notes) {
        let borrowers = borrowers(notes, waiting);
        let is_no_borrower = |other: &Pod| !borrowers.contains(&other.metadata().name);
        let is_starved_on = |node: &&String| {
            fits(notes, waiting, node, is_no_borrower) && !fits(notes, waiting, node, |_| true)
        };
        if let Some(node) = nodes(evidence).iter().find(is_starved_on) {
            return Err(format!(
                "{} had reserved room on {node}, and waits for ever behind {borrowers:?}",
                waiting.key()
            ));
        }
    }
    Ok(())
}

/// Pods of gangs are left out, because they do not fit one by one.
fn waiting(notes: &Notes) -> impl Iterator<Item = &Pod> {
    let pods = notes.standstill.iter().map(AsRef::as_ref);
    pods.filter(|pod| pod::needs_node(pod) && gang::job_uid(pod).is_none())
}

/// Whether the pod fits on the node beside the pods that it may not preempt, as far as `counts` selects them.
fn fits(notes: &Notes, waiting: &Pod, node: &str, counts: impl Fn(&Pod) -> bool) -> bool {
    let running = notes.standstill.iter().filter(|other| {
        pod::spec(other).node_name == node && priority(other) >= priority(waiting) && counts(other)
    });
    running.map(|other| slots(other)).sum::<u8>() + slots(waiting) <= PER_NODE
}

fn priority(pod: &Pod) -> i32 {
    pod::spec(pod).priority.unwrap_or(0)
}

/// The names of the pods that were bound to a node while `waiting` had reserved it. Pods with a higher priority may do that, and so may
/// the replacement of a lost pod, a pod with an older reservation, and a pod that takes only what `waiting` would leave over.
fn borrowers<'a>(notes: &'a Notes, waiting: &Pod) -> BTreeSet<&'a String> {
    let (mut reserved, mut borrowers) = ("", BTreeSet::new());
    let (mut first_of_owner, mut unbound) = (BTreeMap::new(), BTreeSet::new());
    let mut older_holders = BTreeSet::new();
    // The pods that have been bound so far, and never end.
    let mut staying = BTreeSet::new();
    for other in seen_pods(notes).into_values() {
        let (metadata, node) = (other.metadata(), &pod::spec(other).node_name);
        let owner = controller_of(metadata).map(|owner| &owner.uid);
        let is_replacement = *first_of_owner.entry(owner).or_insert(&metadata.uid) != &metadata.uid;
        let stays = notes
            .standstill
            .iter()
            .any(|last| last.metadata().uid == metadata.uid);
        if stays && !node.is_empty() {
            staying.insert(&metadata.uid);
        }
        if metadata.uid == waiting.metadata().uid {
            reserved = &pod::status(other).nominated_node_name;
        } else if node.is_empty() {
            unbound.insert(&metadata.uid);
            if pod::nominated_node(other).is_none() {
                older_holders.remove(&metadata.uid);
            } else if reserved.is_empty() {
                older_holders.insert(&metadata.uid);
            }
        } else if unbound.remove(&metadata.uid)
            && node == reserved
            && !is_replacement
            && !older_holders.contains(&metadata.uid)
            && priority(other) <= priority(waiting)
            && !fits(notes, waiting, node, |pod| staying.contains(&pod.metadata().uid))
        {
            borrowers.insert(&metadata.name);
        }
    }
    borrowers
}
