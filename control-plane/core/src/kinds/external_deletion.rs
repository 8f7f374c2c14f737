//! The reclaim policy `Delete` of PersistentVolumes whose data an external provisioner deletes.
//!
//! Admission marks each volume that gets this policy. A migration sets stored volumes without the mark to `Retain`.

use bosun_proto::Resource;
use bosun_proto::core_v1::PersistentVolume;
use bosun_proto::volumes::{LOCAL_PROVISIONER, PROVISIONED_BY, csi_source};

use super::persistent_volume::{self, DELETE};

/// The annotation of a volume whose policy `Delete` is meant.
const MARK: &str = "bosun.dev/deleted-by-provisioner";

/// The external provisioner that is responsible for a volume. That of a CSI driver also deletes volumes that were created by hand.
pub fn provisioner(volume: &PersistentVolume) -> Option<&str> {
    let named = volume.metadata().annotations.get(PROVISIONED_BY);
    let name = named.or(csi_source(volume).map(|source| &source.driver))?;
    (name != LOCAL_PROVISIONER).then_some(name)
}

/// Whether an external provisioner deletes the data once the volume is released.
pub(crate) fn applies(volume: &PersistentVolume) -> bool {
    persistent_volume::spec(volume).persistent_volume_reclaim_policy == DELETE
        && provisioner(volume).is_some()
}

/// Whether a provisioner would delete the data, although Bosun has promised to keep it when it stored the volume.
pub(crate) fn breaks_promise(volume: &PersistentVolume) -> bool {
    applies(volume) && !volume.metadata().annotations.contains_key(MARK)
}

/// Records that the volume's policy is meant.
pub(crate) fn mark(volume: &mut PersistentVolume) {
    if applies(volume) {
        volume
            .metadata_mut()
            .annotations
            .insert(MARK.into(), "true".into());
    } else if volume.metadata().annotations.contains_key(MARK) {
        volume.metadata_mut().annotations.remove(MARK);
    }
}

/// The warning for an update that chooses `Delete`, as an old manifest does.
pub(super) fn warning(old: &PersistentVolume, new: &PersistentVolume) -> Option<String> {
    let provisioner = provisioner(new).filter(|_| applies(new) && !applies(old))?;
    Some(format!(
        "spec.persistentVolumeReclaimPolicy: with {DELETE}, {provisioner} deletes the data as soon as the volume's claim is gone"
    ))
}
