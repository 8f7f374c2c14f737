//! The index of VolumeAttachments by their PersistentVolume.

use std::sync::Arc;

use bosun_proto::storage_v1::VolumeAttachment;
use bosun_proto::{Key, Name, Object, Resource};
use imbl::OrdSet;

use super::Snapshot;
use crate::kinds::volume_attachment;

/// (PersistentVolume, VolumeAttachment)
#[derive(Clone, Debug, Default)]
pub(super) struct Attachments(OrdSet<(Name, Name)>);

impl Attachments {
    pub(super) fn update(&mut self, key: &Key, old: Option<&Object>, new: Option<&Object>) {
        let entry = |object: &Object| {
            let volume = volume_attachment::volume_name(VolumeAttachment::from_object(object)?)?;
            Some((Name::from(volume), key.name.clone()))
        };
        if let Some(old) = old.and_then(entry) {
            self.0.remove(&old);
        }
        self.0.extend(new.and_then(entry));
    }
}

impl Snapshot {
    /// The VolumeAttachments of the PersistentVolume with this name.
    pub fn attachments_of(&self, volume: &str) -> impl Iterator<Item = &Arc<VolumeAttachment>> + use<'_> {
        let volume = Name::from(volume);
        let entries = self.index.attachments.0.range((volume.clone(), Name::from(""))..);
        entries
            .take_while(move |(of, _)| *of == volume)
            .filter_map(|(_, name)| self.find("", name))
    }
}
