//! Once nothing goes wrong any more, all Jobs complete, all ReplicaSets are full, all Deployments and StatefulSets have
//! all their pods from the latest template, all Services have their ready pods as backends, all nodes are ready, and all
//! servers are at the same version.
//!
//! This is all that is said of a rollout. How many pods are available meanwhile also depends on faults, and on whatever
//! has happened since the servers last heard of a pod.

use crate::evidence::{Evidence, Notes};

pub(super) fn check(_: &Evidence, notes: &Notes) -> Result<(), String> {
    match &notes.missing {
        None => Ok(()),
        Some(missing) => Err(format!("after {:?}: {missing}", notes.end)),
    }
}
