//! Which volume a PersistentVolumeClaim gets, what the claims of a pod mean for its node, and when data may be deleted. Pure, for
//! the scheduler, for admission and for the controller of volumes. docs/design/volume-swap.md says why no data is deleted by mistake.

pub mod backups;
pub mod bin;
mod binding;
mod claim_facts;
mod classes;
pub mod clones;
pub mod csi;
pub mod doubts;
pub mod ephemeral;
pub mod generations;
mod handover;
pub mod holders;
pub mod lines;
pub mod maintenance;
mod matching;
pub mod one_writer;
mod origins;
mod pod_volumes;
pub mod provisioning;
mod removal;
pub mod unclaimed;

use std::cell::OnceCell;
use std::collections::BTreeMap;
use std::sync::Arc;

use bosun_proto::Resource;
use bosun_proto::core_v1::{Node, PersistentVolume, PersistentVolumeClaim};
use bosun_proto::scalars::Quantity;

use crate::kinds::{node, persistent_volume, persistent_volume_claim};
use crate::state::Snapshot;

pub use binding::DIRECTORY_OWNER;
pub use binding::bind;
pub use binding::directory_owner;
pub use binding::first_volume_name;
pub use binding::found_volume;
pub use binding::hand_over;
pub use binding::reference_to;
pub(crate) use binding::set_path;
pub use binding::set_phase;
pub use binding::with_volume;
pub use claim_facts::{BACKUP_OF, ClaimFacts, VolumeBackups};
pub use classes::bootstrap;
pub use classes::choose_class;
pub(crate) use classes::class_of;
pub use clones::FREEZE_SECONDS;
pub use handover::Handover;
pub use matching::best_volume;
pub use matching::gets_volume_with_pod;
pub use matching::why_unbound;
pub use pod_volumes::ClaimOnNode;
pub use pod_volumes::PodVolumes;
pub use removal::{removal, removals};
pub use unclaimed::UnclaimedDirectory;

/// The first entry format in which every server keeps Bosun's own fields of a volume's status.
const STATUS_FORMAT: u32 = 10;
/// The resource by which a node says how much its disk holds.
const DISK: &str = "ephemeral-storage";

/// The bytes of the local volumes and the slots of CSI drivers on each node, with those of pods that are about to get the node. Few pods
/// need either, so they are counted when the first one does.
#[derive(Debug, Default)]
pub struct TakenStorage {
    bytes: OnceCell<BTreeMap<String, i64>>,
    slots: csi::TakenSlots,
}

impl TakenStorage {
    fn get(&self, snapshot: &Snapshot) -> &BTreeMap<String, i64> {
        self.bytes.get_or_init(|| taken_bytes(snapshot))
    }

    /// Adds a volume that is about to be created.
    pub fn add(&mut self, snapshot: &Snapshot, node: &str, bytes: i64) {
        self.get(snapshot);
        if let Some(taken) = self.bytes.get_mut() {
            add_bytes(taken, node, bytes);
        }
    }
}

/// The bytes of the volumes whose directories are on each node. What is in them does not count, and neither does the bin, which
/// gives way when the disk fills.
pub fn taken_bytes(snapshot: &Snapshot) -> BTreeMap<String, i64> {
    let mut taken = BTreeMap::new();
    let volumes = snapshot.all::<PersistentVolume>(None);
    for volume in volumes
        .filter(|volume| persistent_volume::is_provisioned(volume) && bin::kept_until(volume).is_none())
    {
        if let Some(node) = persistent_volume::only_node(volume) {
            add_bytes(&mut taken, node, persistent_volume::capacity(volume));
        }
    }
    taken
}

/// The volume of a claim. Any claim can name any volume, so only the volume says which claim has it.
pub fn volume_of<'a>(
    snapshot: &'a Snapshot,
    claim: &PersistentVolumeClaim,
) -> Option<&'a Arc<PersistentVolume>> {
    let volume = snapshot.find::<PersistentVolume>("", &persistent_volume_claim::spec(claim).volume_name)?;
    let owner = persistent_volume::spec(volume).claim_ref.as_ref()?;
    (owner.uid == claim.metadata().uid).then_some(volume)
}

/// The claim that has a volume.
pub fn claim_of<'a>(
    snapshot: &'a Snapshot,
    volume: &PersistentVolume,
) -> Option<&'a Arc<PersistentVolumeClaim>> {
    let owner = persistent_volume::spec(volume).claim_ref.as_ref()?;
    PersistentVolumeClaim::from_object(snapshot.by_uid(&owner.uid)?)
}

/// Adds the bytes of a volume to those on its node.
fn add_bytes(taken: &mut BTreeMap<String, i64>, node: &str, bytes: i64) {
    let sum = taken.entry(node.to_owned()).or_default();
    *sum = sum.saturating_add(bytes);
}

/// How many bytes the volumes on a node may have together; unlimited if the node does not say how large its disk is.
pub fn disk_bytes(node: &Node) -> i64 {
    let disk = node::status(node).allocatable.get(DISK).map(Quantity::value);
    disk.filter(|bytes| *bytes > 0).unwrap_or(i64::MAX)
}
