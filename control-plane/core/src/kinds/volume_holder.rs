//! The record of the nodes that hold a PersistentVolume. `volumes::holders` has the rules by which it changes.

use bosun_proto::core_v1::PersistentVolume;
use bosun_proto::{Object, Resource};
use serde::{Deserialize, Serialize};

/// The annotation with the holders, as a list in JSON.
const ANNOTATION: &str = "bosun.dev/holders";

/// A node whose kernel may write to a volume, or have it mounted.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Holder {
    /// The name of the node.
    pub node: String,
    /// The claim is for many nodes, so the holder keeps no pod waiting. It only says how long a CSI volume stays attached.
    #[serde(skip_serializing_if = "is_default")]
    pub shared: bool,
    /// The number of the order to release the volume; 0 while the volume is in use.
    #[serde(skip_serializing_if = "is_default")]
    pub order: u64,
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

/// The holders of a volume.
pub fn of(volume: &PersistentVolume) -> Vec<Holder> {
    let text = volume.metadata().annotations.get(ANNOTATION);
    let parsed = text.and_then(|text| serde_json::from_str(text).ok());
    parsed.unwrap_or_default()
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
