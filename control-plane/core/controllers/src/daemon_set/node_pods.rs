//! The nodes from the view of a DaemonSet: where it wants a pod, and which pods it has there.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

use bosun_core::admission::{pod_security, runtime_class};
use bosun_core::kinds::{named_node, node, pod, toleration};
use bosun_core::state::Snapshot;
use bosun_proto::core_v1::{Node, Pod, PodSpec, PodTemplateSpec, Toleration};
use bosun_proto::pod_runtime::ImageNeed;
use bosun_proto::{Name, Resource};

/// Whether a DaemonSet has a pod on a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Eligibility {
    /// It needs one there.
    ShouldRun,
    /// It creates none, but keeps one that exists.
    MayStay,
    /// It deletes those that exist.
    MustNotRun,
}

/// A node with the pods that the DaemonSet has for it.
pub(super) struct NodePods {
    pub(super) name: Name,
    pub(super) eligibility: Eligibility,
    /// As they will be after the plan, the one that counts first.
    pub(super) pods: Vec<Arc<Pod>>,
}

/// All nodes in the order of their names, and those that do not exist any more but have pods.
pub(super) fn nodes_with_pods(
    snapshot: &Snapshot,
    namespace: &str,
    template: &PodTemplateSpec,
    pods: impl Iterator<Item = Arc<Pod>>,
) -> Vec<NodePods> {
    let mut by_node: BTreeMap<Name, Vec<Arc<Pod>>> = BTreeMap::new();
    for pod in pods {
        // An adopted pod has a node once the scheduler has assigned it.
        if let Some(node) = named_node::of_pod(pod::spec(&pod)) {
            by_node.entry(node.into()).or_default().push(pod);
        }
    }
    let needs_isolation = pod_security::needs_isolation(snapshot, namespace, template.metadata.as_ref());
    let nothing = PodSpec::default();
    let spec = template.spec.as_deref().unwrap_or(&nothing);
    let need = ImageNeed::of(spec, needs_isolation);
    let mut nodes: Vec<NodePods> = snapshot
        .node_offers()
        .map(|(name, offer)| NodePods {
            name: name.clone(),
            eligibility: eligibility(snapshot, spec, need, &offer.node),
            pods: by_node.remove(name).unwrap_or_default(),
        })
        .collect();
    nodes.extend(by_node.into_iter().map(|(name, pods)| NodePods {
        name,
        eligibility: Eligibility::MustNotRun,
        pods,
    }));
    for node in &mut nodes {
        node.pods.sort_by_cached_key(|pod| {
            let metadata = pod.metadata();
            let is_assigned = !pod::spec(pod).node_name.is_empty();
            let (is_active, created) = (pod::is_active(pod), metadata.creation_timestamp);
            (Reverse((is_active, is_assigned)), created, metadata.name.clone())
        });
    }
    nodes
}

/// Source: Kubernetes, except that no pod is created where the runtime can never run it.
fn eligibility(snapshot: &Snapshot, spec: &PodSpec, need: ImageNeed, node: &Node) -> Eligibility {
    let is_named = spec.node_name.is_empty() || spec.node_name == node.metadata().name;
    let affinity = spec
        .affinity
        .as_ref()
        .and_then(|affinity| affinity.node_affinity.as_ref());
    if !is_named || !bosun_scheduler::selects(&spec.node_selector, affinity, node) {
        return Eligibility::MustNotRun;
    }
    let has_taint = |effect: &str| {
        // The node may need the pod of a CSI driver to release its volumes.
        let mut taints = node::spec(node)
            .taints
            .iter()
            .filter(|taint| !node::taints::is_until_released(taint));
        taints.any(|taint| taint.effect == effect && toleration::covering(&spec.tolerations, taint).is_none())
    };
    if has_taint("NoExecute") {
        return Eligibility::MustNotRun;
    }
    let of_class = runtime_class::of(snapshot, spec).and_then(|class| class.scheduling.as_ref());
    let is_suited = (need != ImageNeed::Isolation || node::isolates_pods(node))
        && !node::lacks_runtime_class(node, need)
        && of_class.is_none_or(|class| bosun_scheduler::selects(&class.node_selector, None, node))
        && (!pod::lacks_image(spec) || node::runs_processes(node));
    if is_suited && !has_taint("NoSchedule") {
        Eligibility::ShouldRun
    } else {
        Eligibility::MayStay
    }
}

/// Adds the tolerations of all pods of DaemonSets: they stay on nodes in trouble, and run on cordoned ones. Source:
/// Kubernetes.
pub fn add_tolerations(spec: &mut PodSpec) {
    let network = ("network-unavailable", "NoSchedule");
    let tolerated = [
        ("not-ready", "NoExecute"),
        ("unreachable", "NoExecute"),
        ("disk-pressure", "NoSchedule"),
        ("memory-pressure", "NoSchedule"),
        ("pid-pressure", "NoSchedule"),
        ("unschedulable", "NoSchedule"),
    ];
    let tolerated = tolerated
        .into_iter()
        .chain(Some(network).filter(|_| spec.host_network));
    for (taint, effect) in tolerated {
        let toleration = Toleration {
            key: format!("node.kubernetes.io/{taint}"),
            operator: "Exists".into(),
            effect: effect.into(),
            ..Toleration::default()
        };
        // Also one that ends after some time.
        spec.tolerations.retain(|present| {
            let lasting = Toleration {
                toleration_seconds: None,
                ..present.clone()
            };
            lasting != toleration
        });
        spec.tolerations.push(toleration);
    }
}
