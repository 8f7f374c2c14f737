//! Keeps a VolumeAttachment for each node that holds a volume of a CSI driver. The driver's attacher does the work.
//!
//! A key is a PersistentVolume. No timeout detaches a volume: its node must have released it or be fenced, or the detach itself must
//! fence. docs/design/fencing.md has the argument.

use std::sync::Arc;

use bosun_core::admission::deletion::{self, Propagation};
use bosun_core::kinds::node::{self, unknown_pods};
use bosun_core::kinds::volume_attachment;
use bosun_core::plan::{PLAN_OBJECTS_MAX, Plan};
use bosun_core::state::{Change, Snapshot, Write};
use bosun_core::volumes::csi;
use bosun_core::volumes::holders::{self, Holder};
use bosun_proto::core_v1::{Node, PersistentVolume};
use bosun_proto::meta_v1::ObjectMeta;
use bosun_proto::scalars::Time;
use bosun_proto::storage_v1::{
    VolumeAttachment, VolumeAttachmentSource, VolumeAttachmentSpec, VolumeAttachmentStatus,
};
use bosun_proto::volumes::csi_source;
use bosun_proto::{Key, Kind, Object, Resource};

use crate::controller::Controller;

/// Creates and deletes VolumeAttachments.
#[derive(Debug)]
pub(crate) struct AttachDetachController;

impl Controller for AttachDetachController {
    fn name(&self) -> &'static str {
        "attachdetach-controller"
    }

    fn keys(&self, snapshot: &Snapshot) -> Vec<Key> {
        let attachments = snapshot.all::<VolumeAttachment>(None);
        let mut keys = csi_keys(snapshot.all::<PersistentVolume>(None));
        keys.extend(attachments.filter_map(|attachment| volume_key(attachment)));
        keys.sort();
        keys.dedup();
        keys
    }

    fn touched_by(&self, change: &Change, snapshot: &Snapshot) -> Vec<Key> {
        match change.object() {
            Object::PersistentVolume(volume) => csi_keys([volume].into_iter()),
            Object::VolumeAttachment(attachment) => {
                let mut keys = Vec::from_iter(volume_key(attachment));
                if change.new.is_none() {
                    // Another PersistentVolume with the same handle may wait for the name.
                    keys.extend(csi_keys(
                        snapshot.volumes_held_by(&volume_attachment::spec(attachment).node_name),
                    ));
                }
                keys
            }
            Object::CsiDriver(_) => self.keys(snapshot),
            Object::Node(_) => {
                let old = change.old.as_ref().and_then(Node::from_object);
                if old.is_some_and(|old| unknown_pods::is_set(old)) && !snapshot.has_nodes_with_unknown_pods()
                {
                    self.keys(snapshot)
                } else {
                    csi_keys(snapshot.volumes_held_by(&change.key.name))
                }
            }
            _ => Vec::new(),
        }
    }

    fn reconcile(&self, snapshot: &Snapshot, key: &Key, now: Time) -> Plan {
        let mut plan = Plan::default();
        let mut staying = Vec::new();
        if let Some(volume) = snapshot.find_key::<PersistentVolume>(key) {
            // Any attachment may be in use.
            if !holders::is_readable(volume) {
                return plan;
            }
            for holder in holders::of(volume).into_iter().filter(|holder| !holder.fenced) {
                if !is_cut_off_by_detach(snapshot, volume, &holder) {
                    staying.push(holder);
                } else if let Some(fence) = fence_if_detached(snapshot, volume, &holder.node) {
                    plan.writes.push(fence);
                    return plan;
                }
            }
            plan.writes.extend(attach(snapshot, volume, &staying));
        }
        // A restored state does not know which nodes use the volume.
        if !snapshot.has_nodes_with_unknown_pods() {
            plan.writes.extend(detach(snapshot, &key.name, &staying, now));
        }
        plan.writes.truncate(PLAN_OBJECTS_MAX - 1);
        if !plan.writes.is_empty() {
            // The holders are part of the volume, so the plan fails if they have changed.
            plan.writes.push(Write::Expect {
                key: key.clone(),
                version: snapshot.version_of(key),
            });
        }
        plan
    }
}

/// Whether the volume is taken from a silent node that has not released it.
fn is_cut_off_by_detach(snapshot: &Snapshot, volume: &PersistentVolume, holder: &Holder) -> bool {
    let stored = snapshot.find::<Node>("", &holder.node);
    stored.is_none_or(|stored| !node::is_ready(stored))
        && csi::detach_fences(snapshot, volume)
        && holders::is_idle(snapshot, volume, holder)
}

/// The attacher's finalizer keeps an attachment until the driver has confirmed the detach.
fn fence_if_detached(snapshot: &Snapshot, volume: &Arc<PersistentVolume>, node: &str) -> Option<Write> {
    if snapshot
        .get(&csi::attachment_key(csi_source(volume)?, node))
        .is_some()
    {
        return None;
    }
    holders::fence(snapshot, volume, node)
}

/// Creates the missing attachments. A node that has to release the volume gets none, because its mount may be stale.
fn attach(snapshot: &Snapshot, volume: &PersistentVolume, staying: &[Holder]) -> Vec<Write> {
    let Some(source) = csi_source(volume).filter(|source| csi::attaches(snapshot, &source.driver)) else {
        return Vec::new();
    };
    let name = &volume.metadata().name;
    let allowed = if csi::is_for_one_node(volume) {
        usize::from(snapshot.attachments_of(name).next().is_none())
    } else {
        usize::MAX
    };
    let users = staying
        .iter()
        .filter(|holder| !holders::is_idle(snapshot, volume, holder));
    let wanted = users.map(|holder| VolumeAttachment {
        metadata: Some(ObjectMeta {
            name: csi::attachment_key(source, &holder.node).name.to_string(),
            ..ObjectMeta::default()
        }),
        spec: Some(VolumeAttachmentSpec {
            attacher: source.driver.clone(),
            source: Some(VolumeAttachmentSource {
                persistent_volume_name: Some(name.clone()),
                inline_volume_spec: None,
            }),
            node_name: holder.node.clone(),
        }),
        status: Some(VolumeAttachmentStatus::default()),
    });
    let missing = wanted.filter(|attachment| snapshot.get(&attachment.key()).is_none());
    missing
        .take(allowed)
        .map(|attachment| Write::Create(attachment.into()))
        .collect()
}

/// Deletes the attachments of all other nodes.
fn detach(snapshot: &Snapshot, volume: &str, staying: &[Holder], now: Time) -> Vec<Write> {
    let surplus = snapshot.attachments_of(volume).filter(|attachment| {
        let node = &volume_attachment::spec(attachment).node_name;
        csi::is_attachment_name(&attachment.metadata().name)
            && staying.iter().all(|holder| holder.node != *node)
    });
    surplus
        .filter_map(|attachment| {
            deletion::begin(&attachment.clone().into(), Propagation::Background, None, now)
        })
        .collect()
}

fn csi_keys<'a>(volumes: impl Iterator<Item = &'a Arc<PersistentVolume>>) -> Vec<Key> {
    let of_drivers = volumes.filter(|volume| csi_source(volume).is_some());
    of_drivers.map(|volume| volume.key()).collect()
}

fn volume_key(attachment: &VolumeAttachment) -> Option<Key> {
    volume_attachment::volume_name(attachment).map(|name| Key::new(Kind::PersistentVolume, "", name))
}
