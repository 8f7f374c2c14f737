//! What happens to a pod when its node is cut off from the control plane. Both sides use this rule: the control plane
//! to decide when it replaces the pod, the agent to decide whether it must stop the pod before that.

use crate::Resource;
use crate::core_v1::Pod;
use crate::kind::Kind;

/// The annotation of a pod that chooses: `stop` or `keep`.
pub const ON_NODE_LOSS_ANNOTATION: &str = "bosun.dev/on-node-loss";
/// The values it may have.
pub const ON_NODE_LOSS_VALUES: [&str; 2] = ["stop", "keep"];
/// The status reason of a pod that failed because its node was lost, or was stopped because its node was cut off.
pub const NODE_LOST: &str = "NodeLost";

/// What happens to a pod when its node is cut off from the control plane.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OnNodeLoss {
    /// `stop`: the node stops the pod when its lease expires, and the pod is replaced when the node is lost. The pod is
    /// *fenced*: two copies never run at the same time, but the replacement comes late.
    StopThenReplace,
    /// `keep`: the node lets the pod run, and the pod is replaced as soon as the node is unreachable. So it stays
    /// available, but two copies may run for a while.
    ReplaceAtOnce,
    /// `keep` for a pod of a DaemonSet: the node lets it run, and it is not replaced, because it belongs to the node.
    WaitForNode,
}

impl OnNodeLoss {
    /// The choice in the pod's annotation. Without one, pods of ReplicaSets and DaemonSets are kept, and all others are
    /// stopped. Another node needs no copy of a DaemonSet's pod. Pods of ReplicaSets with a PersistentVolumeClaim are
    /// stopped, too: if a database ran twice, it could ruin its data.
    pub fn of(pod: &Pod) -> Self {
        let metadata = pod.metadata();
        let mut owners = metadata.owner_references.iter();
        let controller = owners.find(|owner| owner.controller == Some(true));
        let belongs_to = |kind: Kind| controller.is_some_and(|owner| owner.kind == kind.info().kind);
        let choice = metadata.annotations.get(ON_NODE_LOSS_ANNOTATION);
        match choice.map(String::as_str) {
            None | Some("keep") if belongs_to(Kind::DaemonSet) => Self::WaitForNode,
            Some("keep") => Self::ReplaceAtOnce,
            None if belongs_to(Kind::ReplicaSet) && !has_claim(pod) => Self::ReplaceAtOnce,
            // "stop". Admission refuses other values; if there is one all the same, stopping is the safe choice.
            None | Some(_) => Self::StopThenReplace,
        }
    }
}

fn has_claim(pod: &Pod) -> bool {
    let mut volumes = pod.spec.iter().flat_map(|spec| &spec.volumes);
    volumes.any(|volume| {
        let source = volume.volume_source.as_ref();
        source.is_some_and(|source| source.persistent_volume_claim.is_some())
    })
}

/// Whether the pod must not run twice: see [`OnNodeLoss::StopThenReplace`].
pub fn is_fenced(pod: &Pod) -> bool {
    OnNodeLoss::of(pod) == OnNodeLoss::StopThenReplace
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Shared;
    use crate::core_v1::{PersistentVolumeClaimVolumeSource, Volume, VolumeSource};
    use crate::meta_v1::{ObjectMeta, OwnerReference};

    const CONTROLS: Option<bool> = Some(true);

    fn pod(owner: Option<(&str, Option<bool>)>, choice: Option<&str>) -> Pod {
        Pod {
            metadata: Some(ObjectMeta {
                owner_references: owner
                    .into_iter()
                    .map(|(kind, controller)| OwnerReference {
                        kind: kind.into(),
                        controller,
                        ..OwnerReference::default()
                    })
                    .collect(),
                annotations: choice
                    .into_iter()
                    .map(|choice| (ON_NODE_LOSS_ANNOTATION.to_owned(), choice.to_owned()))
                    .collect(),
                ..ObjectMeta::default()
            }),
            ..Pod::default()
        }
    }

    #[test]
    fn the_annotation_decides_and_without_one_the_owner() {
        for (owner, choice, fenced) in [
            (None, None, true),
            (None, Some("keep"), false),
            (Some(("Job", CONTROLS)), None, true),
            (Some(("Job", CONTROLS)), Some("keep"), false),
            (Some(("ReplicaSet", CONTROLS)), None, false),
            (Some(("ReplicaSet", CONTROLS)), Some("stop"), true),
            (Some(("ReplicaSet", None)), None, true),
            (Some(("StatefulSet", CONTROLS)), None, true),
            (Some(("DaemonSet", CONTROLS)), None, false),
            (Some(("DaemonSet", CONTROLS)), Some("stop"), true),
            (Some(("ReplicaSet", CONTROLS)), Some("perhaps"), true),
        ] {
            assert_eq!(is_fenced(&pod(owner, choice)), fenced, "{owner:?} {choice:?}");
        }
    }

    #[test]
    fn two_pods_of_a_replica_set_do_not_ruin_their_data() {
        let claim = PersistentVolumeClaimVolumeSource::default();
        let source = VolumeSource {
            persistent_volume_claim: Some(Shared::from(claim)),
            ..VolumeSource::default()
        };
        let volume = Volume {
            volume_source: Some(source),
            ..Volume::default()
        };
        for (choice, fenced) in [(None, true), (Some("keep"), false)] {
            let mut pod = pod(Some(("ReplicaSet", CONTROLS)), choice);
            pod.spec.get_or_insert_default().volumes.push(volume.clone());
            assert_eq!(is_fenced(&pod), fenced, "{choice:?}");
        }
    }
}
