//! What the servers know about the volumes of CSI drivers. They call no driver: agents and the drivers' sidecars do.

mod for_agent;
mod slots;

use std::fmt::Write as _;

use bosun_proto::core_v1::{CsiPersistentVolumeSource, PersistentVolume, PersistentVolumeClaim};
use bosun_proto::storage_v1::{CsiDriver, CsiDriverSpec, VolumeAttachment};
use bosun_proto::volumes::{DETACH_FENCES, csi_source};
use bosun_proto::{Key, Kind, Resource};
use ring::digest::{SHA256, digest};

use super::holders;
use crate::kinds::{persistent_volume, persistent_volume_claim, volume_attachment};
use crate::state::{Snapshot, Write};
use crate::validation::names;

pub use for_agent::{for_agent, inputs};
pub(super) use slots::{DriverSlots, Slot, TakenSlots};

const ATTACHMENT_PREFIX: &str = "csi-";
/// The condition by which the resizer leaves the rest of an expansion to a node.
pub(crate) const RESIZE_PENDING: &str = "FileSystemResizePending";

/// The VolumeAttachment of a volume for a node. Source of the name: Kubernetes.
pub fn attachment_key(source: &CsiPersistentVolumeSource, node: &str) -> Key {
    let identity = format!("{}{}{node}", source.volume_handle, source.driver);
    let mut name = ATTACHMENT_PREFIX.to_owned();
    for byte in digest(&SHA256, identity.as_bytes()).as_ref() {
        write!(name, "{byte:02x}").expect("a String takes any text");
    }
    Key::new(Kind::VolumeAttachment, "", &name)
}

/// Whether a VolumeAttachment has a name of the form that [`attachment_key`] gives. The others belong to users.
pub fn is_attachment_name(name: &str) -> bool {
    name.strip_prefix(ATTACHMENT_PREFIX)
        .is_some_and(|hash| names::sha256(hash).is_none())
}

/// Whether the driver's volumes need a VolumeAttachment. As in Kubernetes, they do if it has no CSIDriver.
pub fn attaches(snapshot: &Snapshot, driver: &str) -> bool {
    driver_spec(snapshot, driver).is_none_or(|spec| spec.attach_required != Some(false))
}

fn driver_spec<'a>(snapshot: &'a Snapshot, driver: &str) -> Option<&'a CsiDriverSpec> {
    snapshot.find::<CsiDriver>("", driver)?.spec.as_ref()
}

/// The writes that make attachers repeat the attachments of a node. After a restore, a volume may be detached although its
/// VolumeAttachment says otherwise, and the recorded device may be another disk. The node must have no stale mount, because an attach ends
/// the fence of a detach.
pub(crate) fn attach_again(snapshot: &Snapshot, node: &str) -> Vec<Write> {
    let writes = snapshot.volumes_held_by(node).filter_map(|volume| {
        let stored = snapshot.find_key::<VolumeAttachment>(&attachment_key(csi_source(volume)?, node))?;
        let mut repeated = stored.as_ref().clone();
        repeated.status.as_mut()?.attached = false;
        // Another PersistentVolume may have the same handle.
        let is_own = volume_attachment::volume_name(stored)? == volume.metadata().name;
        is_own.then(|| Write::replace(&stored.clone().into(), repeated))
    });
    writes.collect()
}

/// Whether an administrator has said that no node can write to this volume after its detach.
pub fn detach_fences(snapshot: &Snapshot, volume: &PersistentVolume) -> bool {
    let driver = csi_source(volume).and_then(|source| snapshot.find::<CsiDriver>("", &source.driver));
    driver.map(|driver| driver.metadata()).is_some_and(|driver| {
        driver
            .annotations
            .get(DETACH_FENCES)
            .is_some_and(|value| value == "true")
            && attaches(snapshot, &driver.name)
    })
}

/// Whether the volume may be attached to only one node at a time. Source: Kubernetes.
pub fn is_for_one_node(volume: &PersistentVolume) -> bool {
    let mut modes = persistent_volume::spec(volume).access_modes.iter();
    !modes.any(|mode| mode == "ReadWriteMany" || mode == "ReadOnlyMany")
}

/// Whether the node holds the volume, and is not fenced.
pub(crate) fn is_held_by(volume: &PersistentVolume, node: &str) -> bool {
    holders::of(volume)
        .iter()
        .any(|holder| holder.node == node && !holder.fenced)
}

/// Whether the claim's volume has grown, and its file system has not.
pub(crate) fn awaits_node_expansion(claim: &PersistentVolumeClaim) -> bool {
    let mut conditions = persistent_volume_claim::status(claim).conditions.iter();
    conditions.any(|condition| condition.r#type == RESIZE_PENDING && condition.status == "True")
}
