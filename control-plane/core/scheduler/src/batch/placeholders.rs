//! Keeps room for the replacements of lost pods that are not created yet. The end of a pod wakes the scheduler and the pod's controller at
//! once, and a gang may have to back off first.

use std::collections::BTreeSet;
use std::sync::Arc;

use bosun_core::admission::pod_template;
use bosun_core::kinds::stateful_set::{self, identity};
use bosun_core::kinds::{named_node, pod};
use bosun_core::state::{Shortfall, Snapshot};
use bosun_proto::core_v1::Pod;
use bosun_proto::{Kind, Name, Object, Time};

use super::Batch;
use super::outlook::Planned;
use super::trial::Assignment;
use crate::filters::selects;
use crate::standing::Standing;

/// A pod for each replacement that its controller may create. These pods are never stored.
pub(crate) fn of(snapshot: &Snapshot) -> Vec<Arc<Pod>> {
    let losses = snapshot.losses(None).into_iter().filter(|loss| loss.vacant > 0);
    losses
        .filter_map(|loss| of_owner(snapshot, &loss))
        .flatten()
        .collect()
}

fn of_owner(snapshot: &Snapshot, loss: &Shortfall<'_>) -> Option<Vec<Arc<Pod>>> {
    let owner = loss.owner.metadata();
    let template = pod_template::admit(snapshot, &owner.namespace, loss.template).ok()?;
    let sample = Arc::new(pod::from_template(
        &template,
        "",
        &owner.namespace,
        Time::default(),
    ));
    let room = snapshot.quota_room(&sample.clone().into());
    let count = room.map_or(loss.vacant, |room| room.count.min(loss.vacant));
    let is_part_of_gang = loss.owner.kind() == Kind::Job && count < loss.vacant;
    if is_part_of_gang || !pod::needs_node(&sample) {
        return None;
    }
    if loss.owner.kind() == Kind::DaemonSet {
        return (count > 0).then(|| on_vacant_nodes(snapshot, &owner.uid, &sample));
    }
    let Object::StatefulSet(set) = loss.owner else {
        return Some(vec![sample; count]);
    };
    // The claims of each pod decide on which node it needs the room.
    let spec = stateful_set::spec(set);
    let vacant = stateful_set::ordinals(spec).filter(|ordinal| {
        let stored = snapshot.find::<Pod>(&owner.namespace, &identity::pod_name(&owner.name, *ordinal));
        stored.is_none_or(|stored| pod::is_finished(stored))
    });
    let with_claims = |ordinal| {
        let mut pod = sample.as_ref().clone();
        identity::add_claims(
            pod.spec.get_or_insert_default(),
            &spec.volume_claim_templates,
            &owner.name,
            ordinal,
        );
        Arc::new(pod)
    };
    Some(vacant.take(count).map(with_claims).collect())
}

/// A pod for each node that the DaemonSet selects, and on which it has none. The scheduler's filters leave out the tainted nodes.
fn on_vacant_nodes(snapshot: &Snapshot, uid: &str, sample: &Pod) -> Vec<Arc<Pod>> {
    let pods = snapshot
        .open_pods_of(uid)
        .filter(|found| !pod::is_finished(found));
    let served: BTreeSet<&str> = pods
        .filter_map(|found| named_node::of_pod(pod::spec(found)))
        .collect();
    let spec = pod::spec(sample);
    let affinity = spec
        .affinity
        .as_ref()
        .and_then(|affinity| affinity.node_affinity.as_ref());
    let vacant = snapshot.node_offers().filter(|(name, offer)| {
        !served.contains(name.as_str()) && selects(&spec.node_selector, affinity, &offer.node)
    });
    let for_node = |(name, _): (&Name, _)| {
        let mut placeholder = sample.clone();
        named_node::choose(placeholder.spec.get_or_insert_default(), name);
        Arc::new(placeholder)
    };
    vacant.map(for_node).collect()
}

impl<'a> Batch<'a> {
    /// Reserves room, for this batch, for each placeholder.
    pub(crate) fn keep_room_for(&mut self, placeholders: &'a [Arc<Pod>]) {
        let (mut assignments, mut planned) = (Vec::new(), Planned::new());
        for pod in placeholders {
            let group = self.group_with(pod, Standing::REPLACEMENT);
            let found = self
                .best_node(group, pod)
                .or_else(|| self.node_to_reserve(group, pod, &planned));
            if let Some(node_index) = found {
                planned
                    .entry(node_index)
                    .or_default()
                    .add(&self.groups[group].requirements.requests);
                let assignment = Assignment {
                    pod,
                    group,
                    node_index,
                };
                self.assign(assignment);
                assignments.push(assignment);
            }
        }
        self.take_back(&assignments);
        for Assignment { pod, node_index, .. } in assignments {
            self.node_infos[node_index].reserve(pod, Standing::REPLACEMENT);
        }
    }
}
