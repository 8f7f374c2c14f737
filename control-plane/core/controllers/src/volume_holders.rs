//! Keeps the holders of each PersistentVolume in line with its pods. [`bosun_core::volumes::holders`] has the rules.

use bosun_core::kinds::{persistent_volume_claim, pod};
use bosun_core::plan::Plan;
use bosun_core::state::{Change, Snapshot};
use bosun_core::volumes::holders;
use bosun_proto::core_v1::{PersistentVolume, PersistentVolumeClaim, Pod};
use bosun_proto::scalars::Time;
use bosun_proto::{Key, Kind, Object, Resource};

use crate::controller::Controller;

/// Orders nodes to release volumes. Its keys are PersistentVolumes.
#[derive(Debug)]
pub(crate) struct VolumeHolderController;

impl Controller for VolumeHolderController {
    fn name(&self) -> &'static str {
        "volume-holder-controller"
    }

    fn keys(&self, snapshot: &Snapshot) -> Vec<Key> {
        snapshot
            .list(Kind::PersistentVolume, None)
            .map(Object::key)
            .collect()
    }

    fn touched_by(&self, change: &Change, snapshot: &Snapshot) -> Vec<Key> {
        match change.key.kind {
            Kind::PersistentVolume => vec![change.key.clone()],
            Kind::Node => snapshot
                .volumes_held_by(&change.key.name)
                .map(|volume| volume.key())
                .collect(),
            Kind::Pod => match (assigned(change.old.as_ref()), assigned(change.new.as_ref())) {
                (Some(pod), None) | (None, Some(pod)) => volumes_of(snapshot, pod),
                (Some(_), Some(_)) | (None, None) => Vec::new(),
            },
            _ => Vec::new(),
        }
    }

    fn reconcile(&self, snapshot: &Snapshot, key: &Key, _now: Time) -> Plan {
        let volume = snapshot.find_key::<PersistentVolume>(key);
        Plan {
            writes: Vec::from_iter(volume.and_then(|volume| holders::follow_pods(snapshot, volume))),
            ..Plan::default()
        }
    }
}

/// The pod, if it has volumes and may run on a node.
fn assigned(object: Option<&Object>) -> Option<&Pod> {
    let pod: &Pod = Pod::from_object(object?)?;
    let spec = pod::spec(pod);
    let may_run = || !spec.node_name.is_empty() && !pod::is_finished(pod) && !pod::awaits_node_admission(pod);
    (!spec.volumes.is_empty() && may_run()).then_some(pod)
}

fn volumes_of(snapshot: &Snapshot, pod: &Pod) -> Vec<Key> {
    pod::claims_named_by(pod)
        .iter()
        .filter_map(|key| snapshot.find_key::<PersistentVolumeClaim>(key))
        .map(|claim| {
            Key::new(
                Kind::PersistentVolume,
                "",
                &persistent_volume_claim::spec(claim).volume_name,
            )
        })
        .collect()
}
