//! What a pod requires of its node: the part of its spec that decides where it may and should run.

use std::collections::BTreeMap;

use bosun_core::admission::pod_security;
use bosun_core::isolation_gaps;
use bosun_core::kinds::{loaded_image, node, persistent_volume_claim, pod};
use bosun_core::resource_amounts::ResourceAmounts;
use bosun_core::state::Snapshot;
use bosun_core::volumes::{PodVolumes, TakenStorage};
use bosun_proto::apps_v1::DaemonSet;
use bosun_proto::core_v1::{Node, NodeAffinity, PersistentVolumeClaim, Pod, Toleration};
use bosun_proto::pod_runtime::ImageNeed;
use bosun_proto::{Kind, Resource};

use super::priority::Priority;
use super::standing::Standing;
use super::topology_rules::TopologyRules;

/// Pods with equal requirements are suited to the same nodes, equally well, so a batch computes them once.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct PodRequirements<'a> {
    /// The resources that it requests.
    pub(crate) requests: ResourceAmounts,
    /// Ports that it needs on the node itself, some only on nodes that run pods as processes.
    pub(crate) host_ports: Vec<HostPort<'a>>,
    /// Labels the node must have.
    pub(crate) node_selector: &'a BTreeMap<String, String>,
    /// Rules for the node's labels and name, required and preferred.
    pub(crate) node_affinity: Option<&'a NodeAffinity>,
    /// Whether it needs a node that isolates pods, runs images, or runs host processes.
    pub(crate) image_need: ImageNeed,
    /// A NetworkPolicy selects it, so it needs a node that enforces policies.
    pub(crate) needs_policies: bool,
    /// A container has no image, so it needs a node that runs pods as processes.
    pub(crate) lacks_image: bool,
    /// A container names a LoadedImage, which only the built-in image runtime can use.
    pub(crate) has_loaded_image: bool,
    /// It belongs to a DaemonSet.
    pub(crate) is_daemon: bool,
    /// It may start on cordoned nodes.
    pub(crate) ignores_cordon: bool,
    /// Taints that it tolerates.
    pub(crate) tolerations: &'a [Toleration],
    /// Its priority; higher is more important.
    pub(crate) priority: Priority,
    /// Which reservations of its priority hold against it.
    pub(crate) standing: Standing,
    /// Its namespace, if its local priority matters against other pods there. Otherwise pods of all namespaces can share requirements.
    pub(crate) preempts_in: Option<&'a str>,
    /// Whether it may preempt pods of lower priority.
    pub(crate) may_preempt: bool,
    /// Its affinity, anti-affinity and spread rules; `None` for nearly all pods.
    pub(crate) topology_rules: Option<TopologyRules>,
    /// The anti-affinity terms of other pods that match it, by number.
    pub(crate) kept_away_by: Vec<usize>,
    /// The volumes of its PersistentVolumeClaims; nearly all pods have none.
    pub(crate) volumes: PodVolumes,
}

impl<'a> PodRequirements<'a> {
    pub(crate) fn of(
        snapshot: &Snapshot,
        pod: &'a Pod,
        kept_away_by: Vec<usize>,
        taken: &TakenStorage,
    ) -> Self {
        let spec = pod::spec(pod);
        let priority = Priority::of(snapshot, spec);
        let image_need = ImageNeed::of(
            spec,
            pod_security::needs_isolation(snapshot, &pod.metadata().namespace, pod.metadata.as_ref()),
        );
        let mut volumes = PodVolumes::of(snapshot, pod, taken);
        if let Some(problem) = why_claim_is_reserved(snapshot, pod, priority) {
            volumes.block(problem);
        }
        Self {
            requests: ResourceAmounts::of_pod(spec),
            host_ports: host_ports(pod)
                .map(|port| HostPort { image_need, ..port })
                .collect(),
            node_selector: &spec.node_selector,
            node_affinity: spec
                .affinity
                .as_ref()
                .and_then(|affinity| affinity.node_affinity.as_ref()),
            image_need,
            needs_policies: isolation_gaps::needs_policies(snapshot, pod),
            lacks_image: pod::lacks_image(spec),
            has_loaded_image: snapshot.count(Kind::LoadedImage) > 0
                && loaded_image::keys_named_by(pod).any(|key| snapshot.get(&key).is_some()),
            is_daemon: snapshot.controller::<DaemonSet>(pod.metadata()).is_some(),
            ignores_cordon: snapshot.ignores_cordon(pod),
            tolerations: &spec.tolerations,
            priority,
            standing: Standing::ORDINARY,
            preempts_in: priority
                .may_preempt_locally(snapshot, &pod.metadata().namespace)
                .then_some(pod.metadata().namespace.as_str()),
            may_preempt: may_preempt(pod),
            topology_rules: TopologyRules::of(pod),
            kept_away_by,
            volumes,
        }
    }

    /// True if every node that accepts pods and has no taints meets them, as long as it has room.
    pub(crate) fn fit_open_nodes(&self) -> bool {
        self.node_selector.is_empty()
            && self.node_affinity.is_none()
            && matches!(self.image_need, ImageNeed::Entrypoint | ImageNeed::Optional)
            && !self.has_loaded_image
            && !self.needs_policies
            && self.volumes.is_empty()
    }
}

fn may_preempt(pod: &Pod) -> bool {
    pod::spec(pod).preemption_policy.as_deref() != Some("Never")
}

/// Says which ReadWriteOncePod claim of the pod is kept for a nominated pod that would preempt it.
fn why_claim_is_reserved(snapshot: &Snapshot, pod: &Pod, priority: Priority) -> Option<String> {
    pod::claims_named_by(pod).into_iter().find_map(|key| {
        if !persistent_volume_claim::is_for_one_pod(snapshot.find_key::<PersistentVolumeClaim>(&key)?) {
            return None;
        }
        let next = snapshot.pods_with_claim(&key).find(|other| {
            pod::nominated_node(other).is_some() && may_preempt(other) && Priority::of(snapshot, pod::spec(other)) > priority
        })?;
        Some(format!(
            "persistentvolumeclaim {:?} is for one pod at a time (ReadWriteOncePod), and is reserved for pod {:?}",
            key.name,
            next.metadata().name
        ))
    })
}

/// A port on the node's own addresses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct HostPort<'a> {
    port: i32,
    protocol: &'a str,
    /// The address; empty for all addresses of the node.
    address: &'a str,
    /// It is a containerPort. It is a port of the node if the pod gets no address of its own.
    is_of_process: bool,
    /// The need of its pod, or what the pod has got.
    image_need: ImageNeed,
}

impl HostPort<'_> {
    /// Whether the port is taken on this node while the pod is there.
    pub(crate) fn is_on(&self, node: &Node) -> bool {
        !self.is_of_process || node::shares_ports(node, self.image_need)
    }

    /// Whether a pod needs the port only because the node runs pods as processes.
    pub(crate) fn is_of_process(&self) -> bool {
        self.is_of_process
    }

    /// Two pods cannot both listen on the same port of the same address.
    pub(crate) fn collides_with(&self, other: &HostPort<'_>) -> bool {
        let addresses_meet =
            self.address.is_empty() || other.address.is_empty() || self.address == other.address;
        self.port == other.port && self.protocol == other.protocol && addresses_meet
    }
}

/// The host ports of a pod. Its container ports are among them if its controller replaces pods step by step: the new pod
/// and the old one must not come to the same node where both would listen on the same port.
pub(crate) fn host_ports(pod: &Pod) -> impl Iterator<Item = HostPort<'_>> {
    let ports = pod::spec(pod).running_ports();
    let has_revision = pod::has_revision(pod);
    ports.flat_map(move |port| {
        let host_port = HostPort {
            port: port.host_port,
            protocol: if port.protocol.is_empty() {
                "TCP"
            } else {
                &port.protocol
            },
            address: if port.host_ip == "0.0.0.0" {
                ""
            } else {
                &port.host_ip
            },
            is_of_process: false,
            image_need: ImageNeed::of_pod(pod),
        };
        let container_port = HostPort {
            port: port.container_port,
            address: "",
            is_of_process: true,
            ..host_port
        };
        let is_another = has_revision && port.container_port != port.host_port;
        [
            Some(host_port).filter(|_| port.host_port > 0),
            Some(container_port).filter(|_| is_another),
        ]
        .into_iter()
        .flatten()
    })
}
