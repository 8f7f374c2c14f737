//! The parts of the specs of pods that copy data.

use std::collections::BTreeMap;

use bosun_proto::core_v1::{
    Container, NodeSelector, NodeSelectorRequirement, NodeSelectorTerm, PersistentVolumeClaimVolumeSource,
    PodAffinityTerm, PodSpec, PreferredSchedulingTerm, SecretVolumeSource, Toleration, Volume, VolumeMount,
    VolumeSource,
};
use bosun_proto::meta_v1::LabelSelector;
use bosun_proto::pod_runtime::IMAGE_CLASS;

/// The highest weight of a preference. Source: Kubernetes.
const WEIGHT_MAX: i32 = 100;

/// A pod that runs this container once.
pub(super) fn of(container: Container) -> PodSpec {
    PodSpec {
        // The runtime `mixed` would run a script on the host, which has a shell. Under an agent without root, a host process could not
        // read the files of the containers' users.
        runtime_class_name: Some(IMAGE_CLASS.into()),
        restart_policy: "Never".into(),
        automount_service_account_token: Some(false),
        containers: vec![container].into(),
        ..PodSpec::default()
    }
}

/// Adds a volume, and mounts it in the container.
pub(super) fn mount(spec: &mut PodSpec, name: &str, path: &str, source: VolumeSource) {
    spec.volumes.push(Volume {
        name: name.into(),
        volume_source: Some(source),
    });
    spec.containers[0].volume_mounts.push(VolumeMount {
        name: name.into(),
        mount_path: path.into(),
        ..VolumeMount::default()
    });
}

pub(super) fn claim_source(name: &str) -> VolumeSource {
    let claim = PersistentVolumeClaimVolumeSource {
        claim_name: name.into(),
        read_only: false,
    };
    VolumeSource {
        persistent_volume_claim: Some(claim.into()),
        ..VolumeSource::default()
    }
}

pub(super) fn read_only_claim_source(name: &str) -> VolumeSource {
    let mut source = claim_source(name);
    source.persistent_volume_claim.get_or_insert_default().read_only = true;
    source
}

pub(super) fn secret_source(name: &str, default_mode: Option<i32>) -> VolumeSource {
    let secret = SecretVolumeSource {
        secret_name: name.into(),
        default_mode,
        ..SecretVolumeSource::default()
    };
    VolumeSource {
        secret: Some(secret.into()),
        ..VolumeSource::default()
    }
}

/// Tolerates all taints with this effect, or with any if it is empty.
pub(super) fn tolerate(spec: &mut PodSpec, effect: &str) {
    spec.tolerations.push(Toleration {
        operator: "Exists".into(),
        effect: effect.into(),
        ..Toleration::default()
    });
}

/// Keeps the pod waiting while a pod with these labels runs, in any namespace and on any node.
pub(super) fn exclude_in_cluster(spec: &mut PodSpec, match_labels: BTreeMap<String, String>) {
    let term = PodAffinityTerm {
        label_selector: Some(LabelSelector {
            match_labels,
            ..LabelSelector::default()
        }),
        namespace_selector: Some(LabelSelector::default()),
        // All nodes have the same value.
        topology_key: "kubernetes.io/os".into(),
        ..PodAffinityTerm::default()
    };
    let anti_affinity = spec
        .affinity
        .get_or_insert_default()
        .pod_anti_affinity
        .get_or_insert_default();
    anti_affinity
        .required_during_scheduling_ignored_during_execution
        .push(term);
}

/// Leaves the scheduler only this node.
pub(super) fn require_node(spec: &mut PodSpec, node: &str) {
    let affinity = spec
        .affinity
        .get_or_insert_default()
        .node_affinity
        .get_or_insert_default();
    affinity.required_during_scheduling_ignored_during_execution = Some(NodeSelector {
        node_selector_terms: vec![is_named(node)],
    });
}

/// Asks the scheduler for this node, if it has capacity.
pub(super) fn prefer_node(spec: &mut PodSpec, node: &str) {
    let affinity = spec
        .affinity
        .get_or_insert_default()
        .node_affinity
        .get_or_insert_default();
    let preferred = PreferredSchedulingTerm {
        weight: WEIGHT_MAX,
        preference: Some(is_named(node)),
    };
    affinity
        .preferred_during_scheduling_ignored_during_execution
        .push(preferred);
}

fn is_named(node: &str) -> NodeSelectorTerm {
    let name = NodeSelectorRequirement {
        key: "metadata.name".into(),
        operator: "In".into(),
        values: vec![node.into()],
    };
    NodeSelectorTerm {
        match_fields: vec![name],
        ..NodeSelectorTerm::default()
    }
}
