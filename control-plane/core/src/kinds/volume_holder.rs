//! The record of the nodes that hold a PersistentVolume. `volumes::holders` has the rules by which it changes.

use bosun_proto::core_v1::PersistentVolume;
use bosun_proto::{Object, Resource};
use serde::{Deserialize, Serialize};

/// The annotation with the holders, as a list in JSON.
pub(crate) const ANNOTATION: &str = "bosun.dev/holders";
/// The value by which an operator gives up an unreadable record. It is unreadable too, until the controller has rebuilt the record.
pub(crate) const REBUILD: &str = "rebuild";

/// A node whose kernel may write to a volume, or have it mounted.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Holder {
    /// The name of the node.
    pub node: String,
    /// The claim is for many nodes, so the holder keeps no pod waiting. It only says how long a CSI volume stays attached.
    #[serde(skip_serializing_if = "is_default")]
    pub shared: bool,
    /// The number of the order to release the volume, or to flush it if other writers go on; 0 without an order.
    #[serde(skip_serializing_if = "is_default")]
    pub order: u64,
    /// How many pods on the node write to the NFS export. If the node has fewer, a writer has ended, and no order covers it yet.
    #[serde(skip_serializing_if = "is_default")]
    pub writers: usize,
    /// The node can write no more, but may still have a stale mount.
    #[serde(skip_serializing_if = "is_default")]
    pub fenced: bool,
    /// The longest `delaySeconds` of the pods that the holder has had.
    #[serde(skip_serializing_if = "is_default")]
    pub delay_seconds: i32,
    /// The longest `watchdogSeconds` of these pods; 0 if one of them had none.
    #[serde(skip_serializing_if = "is_default")]
    pub watchdog_seconds: i32,
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// The known holders of a volume. An empty list means that the volume is free only if the record [is readable](is_readable).
pub fn of(volume: &PersistentVolume) -> Vec<Holder> {
    read(volume).unwrap_or_default()
}

/// Whether the holders of a volume are known. If not, any node may write to the volume.
pub fn is_readable(volume: &PersistentVolume) -> bool {
    read(volume).is_some()
}

/// Whether an operator has given up the record.
pub(crate) fn awaits_rebuild(volume: &PersistentVolume) -> bool {
    text(volume).is_some_and(|text| text == REBUILD)
}

fn read(volume: &PersistentVolume) -> Option<Vec<Holder>> {
    let Some(text) = text(volume) else {
        return Some(Vec::new());
    };
    let holders: Vec<Holder> = serde_json::from_str(text).ok()?;
    let names_nodes = holders.iter().all(|holder| !holder.node.is_empty());
    names_nodes.then_some(holders)
}

fn text(volume: &PersistentVolume) -> Option<&String> {
    volume.metadata().annotations.get(ANNOTATION)
}

/// Whether a client's update gives up an unreadable record, which is the only change that a client may make.
pub(crate) fn is_given_up(stored: &Object, sent: &Object) -> bool {
    let volumes = PersistentVolume::from_object(stored).zip(PersistentVolume::from_object(sent));
    volumes.is_some_and(|(stored, sent)| awaits_rebuild(sent) && !is_readable(stored))
}

/// The holders before or after a change; none if the object is missing or no volume.
pub fn of_version(object: Option<&Object>) -> Vec<Holder> {
    let volume = object.and_then(PersistentVolume::from_object);
    volume.map(|volume| of(volume)).unwrap_or_default()
}

/// Replaces the holders of a volume.
pub(crate) fn set(volume: &mut PersistentVolume, holders: &[Holder]) {
    let annotations = &mut volume.metadata_mut().annotations;
    if holders.is_empty() {
        annotations.remove(ANNOTATION);
    } else {
        let text = serde_json::to_string(holders).expect("a holder has only text, numbers and flags");
        annotations.insert(ANNOTATION.to_owned(), text);
    }
}
