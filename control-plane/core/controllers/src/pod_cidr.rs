//! Gives each node that has a tunnel the next free part of the range for pods, as Kubernetes does. Programs such as Patroni rely on
//! the pods of a small cluster being close together.
//!
//! The only key is the namespace of the settings, because decisions about single nodes would all choose the same part.

use bosun_core::plan::Plan;
use bosun_core::state::{Allocation, Change, Snapshot, Write};
use bosun_proto::core_v1::Node;
use bosun_proto::network::{
    Ipv4Net, NODE_PREFIX_LENGTH, Ranges, SETTINGS_NAMESPACE, TUNNEL_KEY_ANNOTATION, offered_pod_cidr,
};
use bosun_proto::{Key, Kind, Object, Resource, Time};

use crate::controller::Controller;

/// The most nodes in one plan. A change of any of them fails the whole plan, and nodes change often while they join.
const NODES_PER_PLAN_MAX: usize = 32;

/// Writes `spec.podCIDR` of Nodes.
pub(crate) struct PodCidrController;

impl Controller for PodCidrController {
    fn name(&self) -> &'static str {
        "node-ipam-controller"
    }

    fn keys(&self, _snapshot: &Snapshot) -> Vec<Key> {
        vec![settings_key()]
    }

    fn touched_by(&self, change: &Change, snapshot: &Snapshot) -> Vec<Key> {
        let is_touched = match (&change.new, change.key.kind) {
            (Some(Object::Node(node)), _) => snapshot
                .ranges()
                .is_some_and(|ranges| needs_part(snapshot, node, ranges)),
            // Another node may wait for its part.
            (None, Kind::Node) => true,
            _ => change.key == settings_key(),
        };
        Vec::from_iter(is_touched.then(settings_key))
    }

    fn reconcile(&self, snapshot: &Snapshot, key: &Key, _now: Time) -> Plan {
        let mut plan = Plan::default();
        let Some(ranges) = snapshot.ranges() else {
            return plan;
        };
        let parts = ranges.pods.subnets(NODE_PREFIX_LENGTH).into_iter().flatten();
        let mut free = parts.filter(|part| is_free(snapshot, *part, key));
        for stored in snapshot
            .all::<Node>(None)
            .filter(|node| needs_part(snapshot, node, ranges))
        {
            if plan.writes.len().max(plan.notes.len()) == NODES_PER_PLAN_MAX {
                break;
            }
            let part = free.next();
            if part.is_none() {
                let message = format!(
                    "the node stays out of the network of pods, because their range {} is used up: delete a node, or start the servers with a \
                     larger --pod-cidr",
                    ranges.pods
                );
                plan.warn(&stored.key(), &stored.metadata().uid, "CIDRNotAvailable", message);
                plan.drop_last_note_if_recorded(snapshot, self.name());
            }
            let mut node = stored.as_ref().clone();
            let spec = node.spec.get_or_insert_default();
            spec.pod_cidrs = Vec::from_iter(part.map(|part| part.to_string()));
            spec.pod_cidr = spec.pod_cidrs.concat();
            if node != **stored {
                node.metadata_mut().generation += 1;
                plan.writes.push(Write::replace(&stored.clone().into(), node));
            }
        }
        plan
    }
}

fn settings_key() -> Key {
    Key::new(Kind::Namespace, "", SETTINGS_NAMESPACE)
}

fn needs_part(snapshot: &Snapshot, node: &Node, ranges: Ranges) -> bool {
    let is_usable = |part| ranges.pods.contains(&part) && is_free(snapshot, part, &node.key());
    node.metadata().annotations.contains_key(TUNNEL_KEY_ANNOTATION)
        && !offered_pod_cidr(node).is_some_and(is_usable)
}

/// Whether no other object than this one has the part.
fn is_free(snapshot: &Snapshot, part: Ipv4Net, asking: &Key) -> bool {
    snapshot
        .other_holder(Allocation::PodCidr(part.network()), asking)
        .is_none()
}
