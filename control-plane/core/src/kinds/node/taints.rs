//! The taints that follow from a node's conditions and spec. Source: Kubernetes' taints by condition.

use bosun_proto::core_v1::{Node, Taint, Toleration};
use bosun_proto::node_loss::{DECLARED_OFF, OUT_OF_SERVICE, SHUTTING_DOWN};
use bosun_proto::scalars::Time;

use crate::kinds::node;

const NOT_READY: &str = "node.kubernetes.io/not-ready";
const NETWORK_UNAVAILABLE: &str = "node.kubernetes.io/network-unavailable";
/// The taint of a node that sends no heartbeats.
pub const UNREACHABLE: &str = "node.kubernetes.io/unreachable";
/// The taint of a cordoned node.
pub const UNSCHEDULABLE: &str = "node.kubernetes.io/unschedulable";
/// The value of the taint [`OUT_OF_SERVICE`] of a node that was declared off, is back, and may have stale mounts.
const RELEASING_VOLUMES: &str = "releasing-volumes";
/// The conditions that keep new pods away while they are True, and their taints.
const BY_CONDITION: [(&str, &str); 7] = [
    ("MemoryPressure", "node.kubernetes.io/memory-pressure"),
    ("DiskPressure", "node.kubernetes.io/disk-pressure"),
    ("PIDPressure", "node.kubernetes.io/pid-pressure"),
    ("NetworkUnavailable", NETWORK_UNAVAILABLE),
    // Running pods may continue: containers do not need their engine.
    ("ContainerRuntimeUnhealthy", NOT_READY),
    (SHUTTING_DOWN, NOT_READY),
    (node::conditions::OWES_ENDS, "bosun.dev/lost-pods"),
];

/// Adds and removes these taints. In other NoExecute taints, only a missing `timeAdded` is filled in.
pub fn follow_conditions(node: &mut Node, now: Time) {
    let is_ready = node::is_ready(node);
    let wanted = wanted(node);
    let taints = &mut node.spec.get_or_insert_default().taints;
    // On a silent node, the taint would say that the machine is off.
    taints.retain(|taint| is_ready || !is_until_released(taint));
    taints.retain(|taint| !is_ours(taint) || wanted.contains(&(taint.key.as_str(), taint.effect.as_str())));
    // The time for which pods tolerate a taint counts from here.
    for taint in taints.iter_mut().filter(|taint| taint.effect == "NoExecute") {
        taint.time_added.get_or_insert(now);
    }
    for (key, effect) in wanted {
        if !taints
            .iter()
            .any(|taint| taint.key == key && taint.effect == effect)
        {
            let time_added = Some(now);
            taints.push(Taint {
                key: key.into(),
                value: String::new(),
                effect: effect.into(),
                time_added,
            });
        }
    }
}

/// The taint by which an operator says that the machine is off, until the node is back.
pub fn declared_off() -> Taint {
    Taint {
        key: OUT_OF_SERVICE.into(),
        value: DECLARED_OFF.into(),
        effect: "NoSchedule".into(),
        time_added: None,
    }
}

/// The node with the taint of [`declared_off`], unless it has one with that key.
pub(crate) fn with_declared_off(stored: &Node) -> Node {
    let mut node = stored.clone();
    let taints = &mut node.spec.get_or_insert_default().taints;
    if taints.iter().all(|taint| taint.key != OUT_OF_SERVICE) {
        taints.push(declared_off());
    }
    node
}

/// Turns the taint of [`declared_off`] into one that declares nothing, and stays until the node has released its volumes.
pub(crate) fn keep_until_released(node: &mut Node) {
    let taints = node.spec.iter_mut().flat_map(|spec| &mut spec.taints);
    for taint in taints.filter(|taint| taint.key == OUT_OF_SERVICE && taint.value == DECLARED_OFF) {
        taint.value = RELEASING_VOLUMES.into();
    }
}

/// Removes each taint that says that the machine is off.
pub(crate) fn forget_declared_off(node: &mut Node) {
    if let Some(spec) = &mut node.spec {
        spec.taints
            .retain(|taint| taint.key != OUT_OF_SERVICE || is_until_released(taint));
    }
}

/// Whether the taint goes when its node has released its volumes.
pub fn is_until_released(taint: &Taint) -> bool {
    taint.key == OUT_OF_SERVICE && taint.value == RELEASING_VOLUMES
}

/// Whether a node with this taint evicts pods, stops them, or cannot start them.
pub fn endangers_pods(taint: &Taint) -> bool {
    let is_by_condition = BY_CONDITION.iter().any(|(_, key)| *key == taint.key);
    taint.effect == "NoExecute" || (is_by_condition && taint.key != NETWORK_UNAVAILABLE)
}

fn wanted(node: &Node) -> Vec<(&'static str, &'static str)> {
    let is =
        |condition_type, status| node::condition(node, condition_type).is_some_and(|it| it.status == status);
    let mut wanted = Vec::new();
    // A node that was never ready has no taint, and gets no pods either.
    for (status, key) in [("False", NOT_READY), ("Unknown", UNREACHABLE)] {
        if is("Ready", status) {
            wanted.extend([(key, "NoSchedule"), (key, "NoExecute")]);
        }
    }
    wanted.extend(
        BY_CONDITION
            .iter()
            .filter(|(it, _)| is(it, "True"))
            .map(|(_, key)| (*key, "NoSchedule")),
    );
    if node::spec(node).unschedulable {
        wanted.push((UNSCHEDULABLE, "NoSchedule"));
    }
    wanted
}

fn is_ours(taint: &Taint) -> bool {
    let key = taint.key.as_str();
    [NOT_READY, UNREACHABLE, UNSCHEDULABLE].contains(&key)
        || BY_CONDITION.iter().any(|(_, ours)| *ours == key)
}

/// The toleration by which a pod may start on a cordoned node. One without a key does not count, because many charts tolerate everything.
pub fn cordon_toleration() -> Toleration {
    Toleration {
        key: UNSCHEDULABLE.into(),
        operator: "Exists".into(),
        effect: "NoSchedule".into(),
        ..Toleration::default()
    }
}
