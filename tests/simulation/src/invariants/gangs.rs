//! No gang is bound in part: the pods that were created together get their nodes in one transaction, so at consecutive versions.

use std::collections::BTreeMap;

use bosun_core::kinds::{self, pod};
use bosun_proto::Resource;
use bosun_proto::core_v1::Pod;

use crate::evidence::{Evidence, Notes};
use crate::workload::queue::GANGS;
use crate::workload::teams;

pub(super) fn check(_: &Evidence, notes: &Notes) -> Result<(), String> {
    let mut first_binds = BTreeMap::new();
    for (version, pod) in seen_pods(notes) {
        if pod.metadata().namespace != GANGS && !pod.metadata().name.starts_with(teams::GANG) {
            continue;
        }
        let job = kinds::controller_of(pod.metadata()).map(|owner| &owner.uid);
        let mut variables = pod::spec(pod).containers[0].env.iter();
        let attempt = variables.find(|variable| variable.name == "BOSUN_ATTEMPT");
        let gang = (job, &attempt.ok_or("a pod has no attempt number")?.value);
        if is_just_bound(pod) {
            // A gang of the workload has two pods.
            let first = *first_binds.entry(gang).or_insert(version);
            if version > first + 1 {
                return Err(format!(
                    "{} is bound at {version}, and its gang at {first}",
                    pod.key()
                ));
            }
        } else if let Some(first) = first_binds
            .get(&gang)
            .filter(|_| pod::spec(pod).node_name.is_empty())
        {
            return Err(format!(
                "{} has no node at {version}, though its gang was bound at {first}",
                pod.key()
            ));
        }
    }
    Ok(())
}

/// The changes of pods that any watcher saw, by version.
pub(super) fn seen_pods(notes: &Notes) -> BTreeMap<u64, &Pod> {
    let seen = notes.seen.iter();
    seen.filter_map(|seen| Some((seen.version, Pod::from_object(&seen.object)?.as_ref())))
        .collect()
}

/// Whether the pod is as its bind has left it.
pub(super) fn is_just_bound(pod: &Pod) -> bool {
    let status = pod::status(pod);
    !pod::spec(pod).node_name.is_empty()
        && pod::is_active(pod)
        && status.conditions.len() == 1
        && status.start_time.is_none()
}
