//! Where pods are processes of the host, a new pod cannot start on a node whose port an old pod of the same Deployment
//! has. If all nodes are like that, no surplus pod can run, and the rollout would hang.

use bosun_core::kinds::node::shares_ports;
use bosun_core::kinds::{pod, replica_set};
use bosun_proto::core_v1::{ContainerPort, Node, Pod, PodCondition};
use bosun_proto::pod_runtime::{ImageNeed, from_image};

use super::revision::Revision;
use super::rollout::Rollout;

/// What the scheduler has found for a pod without a node. When that changes, the pod may have begun to wait for a port.
pub(super) fn last_attempt(pod: &Pod) -> Option<&PodCondition> {
    pod::condition(pod, "PodScheduled").filter(|_| pod::needs_node(pod))
}

/// Whether old pods of the Deployment keep a new one from starting, and no port becomes free unless one more of them is deleted.
pub(super) fn block(rollout: &Rollout<'_>) -> bool {
    let Some(current) = &rollout.current else {
        return false;
    };
    let holds_one = |old: &Revision<'_>| {
        old.replicas() > 0
            && ports(old).any(|taken| ports(current).any(|port| port.container_port == taken.container_port))
            && !has_own_addresses(rollout, old)
    };
    if current.available() == current.replicas() || !rollout.old.iter().any(holds_one) {
        return false;
    }
    let frees_one = |old: &Revision<'_>| old.pods_max() + old.terminating() > old.replicas();
    if rollout.old.iter().any(frees_one) {
        return false;
    }
    let mut pods = rollout.snapshot.controlled_by::<Pod>(&current.metadata().uid);
    let waiting = pods.find(|pod| last_attempt(pod).is_some());
    waiting.is_some_and(|pod| bosun_scheduler::waits_for_process_port(rollout.snapshot, pod, rollout.now))
}

/// Whether all pods of a revision have got their images and addresses of their own. Deleting one of them would free no port.
fn has_own_addresses(rollout: &Rollout<'_>, revision: &Revision<'_>) -> bool {
    let mut pods = rollout.snapshot.controlled_by::<Pod>(&revision.metadata().uid);
    pods.all(|pod| {
        let node = rollout.snapshot.find::<Node>("", &pod::spec(pod).node_name);
        from_image(pod) == Some(true) && node.is_some_and(|node| !shares_ports(node, ImageNeed::ImageClass))
    })
}

/// The ports of the containers of a revision.
fn ports<'a>(revision: &'a Revision<'_>) -> impl Iterator<Item = &'a ContainerPort> {
    let template = replica_set::spec(revision.set()).template.as_ref();
    let spec = template.and_then(|template| template.spec.as_deref());
    let containers = spec.map_or(&[][..], |spec| &spec.containers);
    containers.iter().flat_map(|container| &container.ports)
}
