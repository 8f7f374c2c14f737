//! A workload that names its node gets at most one new pod for each fault, however long the fault lasts.

use std::collections::{BTreeMap, BTreeSet};

use bosun_core::kinds::{controller_of, node, pod};
use bosun_proto::Resource;
use bosun_proto::core_v1::Node;

use super::gangs::seen_pods;
use crate::evidence::{Evidence, Notes};
use crate::workload::node_names::PREFIX;

pub(super) fn check(_: &Evidence, notes: &Notes) -> Result<(), String> {
    let mut by_owner: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
    for pod in seen_pods(notes).into_values() {
        if let Some(owner) = controller_of(pod.metadata()).filter(|owner| owner.name.starts_with(PREFIX)) {
            let uids = by_owner
                .entry((&owner.name, &pod::spec(pod).node_name))
                .or_default();
            uids.insert(&pod.metadata().uid);
        }
    }
    for ((owner, node), uids) in by_owner {
        let faults =
            notes.faults.len() + notes.taints + outages(notes, node) + usize::from(notes.restored.is_some());
        if uids.len() > 1 + faults {
            return Err(format!(
                "{owner} has got {} pods on {node}, after {faults} faults and outages",
                uids.len()
            ));
        }
    }
    Ok(())
}

/// How often the node has stopped being ready. One bad link can cause that many times.
fn outages(notes: &Notes, name: &str) -> usize {
    let seen = notes
        .seen
        .iter()
        .filter(|seen| seen.object.metadata().name == name);
    let readiness: BTreeMap<u64, bool> = seen
        .filter_map(|seen| Some((seen.version, node::is_ready(Node::from_object(&seen.object)?))))
        .collect();
    let mut readiness: Vec<bool> = readiness.into_values().collect();
    readiness.dedup();
    readiness.into_iter().filter(|is_ready| !is_ready).count()
}
