//! Gives each node that has a tunnel its part of the range for pods.

use bosun_core::network::FreeNumbers;
use bosun_core::plan::Plan;
use bosun_core::state::{Allocation, Change, Snapshot, Write};
use bosun_proto::core_v1::Node;
use bosun_proto::network::{
    Ipv4Net, NODE_PREFIX_LENGTH, SETTINGS_NAMESPACE, TUNNEL_KEY_ANNOTATION, offered_pod_cidr,
};
use bosun_proto::{Key, Object, Resource, Time};

use crate::controller::Controller;

/// How often a node without a part looks for one that a deleted node has left.
const USED_UP_RETRY_SECONDS: i64 = 5;
const HOST_BITS: u8 = 32 - NODE_PREFIX_LENGTH;

/// Writes `spec.podCIDR` of Nodes.
pub(crate) struct PodCidrController;

impl Controller for PodCidrController {
    fn name(&self) -> &'static str {
        "node-ipam-controller"
    }

    fn keys(&self, snapshot: &Snapshot) -> Vec<Key> {
        snapshot
            .all::<Node>(None)
            .filter(|node| has_tunnel(node))
            .map(|node| node.key())
            .collect()
    }

    fn touched_by(&self, change: &Change, snapshot: &Snapshot) -> Vec<Key> {
        match &change.new {
            Some(Object::Node(node)) if has_tunnel(node) => vec![change.key.clone()],
            Some(Object::Namespace(_)) if change.key.name == SETTINGS_NAMESPACE => self.keys(snapshot),
            _ => Vec::new(),
        }
    }

    fn reconcile(&self, snapshot: &Snapshot, key: &Key, now: Time) -> Plan {
        let mut plan = Plan::default();
        let stored = snapshot.find_key::<Node>(key).filter(|node| has_tunnel(node));
        let (Some(stored), Some(ranges)) = (stored, snapshot.ranges()) else {
            return plan;
        };
        let is_free = |part: Ipv4Net| {
            snapshot
                .other_holder(Allocation::PodCidr(part.network()), key)
                .is_none()
        };
        if offered_pod_cidr(stored).is_some_and(|part| ranges.pods.contains(&part) && is_free(part)) {
            return plan;
        }
        let part = |number: u32| Ipv4Net::new_assert((number << HOST_BITS).into(), NODE_PREFIX_LENGTH);
        let first = ranges.pods.network().to_bits() >> HOST_BITS;
        let end = (ranges.pods.broadcast().to_bits() >> HOST_BITS) + 1;
        let uid = &stored.metadata().uid;
        let picked =
            FreeNumbers::new(uid, snapshot.version()).pick(first..end, |number| is_free(part(number)));
        if picked.is_none() {
            let message = format!(
                "the node stays out of the network of pods, because their range {} is used up: delete a node, or start the servers with a \
                 larger --pod-cidr",
                ranges.pods
            );
            plan.warn(key, uid, "CIDRNotAvailable", message);
            plan.drop_last_note_if_recorded(snapshot, self.name());
            plan.requeue_at(now.plus_seconds(USED_UP_RETRY_SECONDS));
        }
        let mut node = stored.as_ref().clone();
        let spec = node.spec.get_or_insert_default();
        spec.pod_cidrs = Vec::from_iter(picked.map(|number| part(number).to_string()));
        spec.pod_cidr = spec.pod_cidrs.concat();
        if node != **stored {
            node.metadata_mut().generation += 1;
            plan.writes.push(Write::replace(&stored.clone().into(), node));
        }
        plan
    }
}

fn has_tunnel(node: &Node) -> bool {
    node.metadata().annotations.contains_key(TUNNEL_KEY_ANNOTATION)
}
