//! Keeps room for the replacements of lost pods that are not created yet. The end of a pod wakes the scheduler and the pod's controller at
//! once, and a gang may have to back off first.

use std::sync::Arc;

use bosun_core::admission::pod_template;
use bosun_core::kinds::pod;
use bosun_core::kinds::stateful_set::{self, identity};
use bosun_core::state::{Shortfall, Snapshot};
use bosun_proto::core_v1::Pod;
use bosun_proto::{Kind, Object, Time};

use super::Batch;
use super::outlook::Planned;
use super::trial::Assignment;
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
