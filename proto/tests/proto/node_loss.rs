//! Which policy applies to a pod whose node is lost.

use bosun_proto::Shared;
use bosun_proto::core_v1::{NodeLossPolicy, PersistentVolumeClaimVolumeSource, Pod, Volume, VolumeSource};
use bosun_proto::meta_v1::{ObjectMeta, OwnerReference};
use bosun_proto::node_loss::{ON_NODE_LOSS_ANNOTATION, OnNodeLoss, PAUSE, WAIT, is_fenced};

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
fn only_a_record_makes_a_pod_wait_or_pause() {
    for (action, recorded) in [(WAIT, OnNodeLoss::Wait), (PAUSE, OnNodeLoss::Pause)] {
        let mut pod = pod(None, Some(action));
        // As an agent or server of the release before reads it.
        assert_eq!(OnNodeLoss::of(&pod), OnNodeLoss::Stop);
        pod.status.get_or_insert_default().on_node_loss = Some(NodeLossPolicy {
            action: action.into(),
            ..NodeLossPolicy::default()
        });
        assert_eq!(OnNodeLoss::of(&pod), recorded);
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
