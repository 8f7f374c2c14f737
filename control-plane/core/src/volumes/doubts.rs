//! Why a claim of a restored cluster may have later data than its volume, although no node has reported such data. Each doubt is a
//! condition of the claim. A restore sets both, and a proof or a person's choice ends them. docs/design/volume-swap.md has the argument.

use std::sync::Arc;

use bosun_proto::core_v1::{
    Namespace, NamespaceCondition, Node, PersistentVolume, PersistentVolumeClaim,
    PersistentVolumeClaimCondition, Pod,
};
use bosun_proto::network::SETTINGS_NAMESPACE;
use bosun_proto::{Resource, Time};

use super::classes::class_of;
use super::{STATUS_FORMAT, ephemeral, maintenance, volume_of};
use crate::kinds::node::unknown_pods::{self, DIRECTORIES_LOST};
pub use crate::kinds::persistent_volume_claim::{LATER_SNAPSHOT, MAY_BE_OUTDATED};
use crate::kinds::{persistent_volume, persistent_volume_claim, storage_class};
use crate::rehearsal;
use crate::state::{Snapshot, Write};

/// The reasons of the conditions.
pub mod reason {
    /// Nothing was checked yet.
    pub use crate::kinds::persistent_volume_claim::UNCHECKED;
    /// A node that was declared off has not reported. The doubt ends if it does.
    pub const SILENT_NODE: &str = "SilentNode";
    /// A node was deleted or replaced before it had reported.
    pub const LOST_NODE: &str = "LostNode";
    /// The label of the directory says that the claim was about to get another volume.
    pub const REPLACED: &str = "VolumeReplaced";
    /// A person has chosen that a claim without a volume starts empty.
    pub const CHOSEN: &str = "Chosen";
    /// The claim has no volume, and no node that the cluster knows has a directory for it.
    pub const NO_DIRECTORY: &str = "NoDirectory";
    /// A Job reads the repository.
    pub const READING: &str = "ReadingRepository";
    /// That Job has not succeeded in time. It goes on trying, and pods no longer wait for it.
    pub const UNREACHABLE: &str = "RepositoryUnreachable";
    /// The repository has a snapshot of a later generation.
    pub const FOUND: &str = "LaterSnapshot";
}

/// One of the two conditions, unless it has ended.
pub fn get<'a>(claim: &'a PersistentVolumeClaim, name: &str) -> Option<&'a PersistentVolumeClaimCondition> {
    persistent_volume_claim::condition(claim, name).filter(|found| found.status != "False")
}

/// The doubt that people should hear of first.
pub fn first(claim: &PersistentVolumeClaim) -> Option<&PersistentVolumeClaimCondition> {
    blocking(claim).or_else(|| get(claim, LATER_SNAPSHOT))
}

/// The doubt for which no pod starts with the claim. A snapshot comes first, so that people know of it when they choose.
pub(super) fn blocking(claim: &PersistentVolumeClaim) -> Option<&PersistentVolumeClaimCondition> {
    let of_snapshots = get(claim, LATER_SNAPSHOT).filter(|found| found.reason != reason::UNREACHABLE);
    of_snapshots.or_else(|| get(claim, MAY_BE_OUTDATED))
}

/// Whether the claim has or gets a directory that the lost cluster may have replaced.
pub fn apply_to(snapshot: &Snapshot, claim: &PersistentVolumeClaim) -> bool {
    let is_local = match volume_of(snapshot, claim) {
        Some(volume) => {
            persistent_volume::is_provisioned(volume)
                && !ephemeral::is_directory(volume)
                && !maintenance::is_old(volume)
        }
        None => gets_directory(snapshot, claim) && snapshot.controller::<Pod>(claim.metadata()).is_none(),
    };
    is_local && !persistent_volume_claim::is_restored(claim) && !rehearsal::is_on(snapshot)
}

/// Whether the claim gets a new directory with its first pod.
pub(super) fn gets_directory(snapshot: &Snapshot, claim: &PersistentVolumeClaim) -> bool {
    persistent_volume_claim::spec(claim).volume_name.is_empty()
        && class_of(snapshot, claim).is_some_and(|class| storage_class::is_local(class))
}

/// Records a doubt. Its message says what is known, and ends with the way to go on.
pub fn set(claim: &mut PersistentVolumeClaim, name: &str, reason: &str, known: &str, now: Time) {
    let metadata = claim.metadata();
    let message = format!(
        "{known}. To go on with the data that the claim has, run `bosun volume adopt {} -n {} --keep`",
        metadata.name, metadata.namespace
    );
    let is_open = [reason::READING, reason::UNREACHABLE].contains(&reason);
    let stored = persistent_volume_claim::condition(claim, name).filter(|stored| stored.reason == reason);
    let condition = PersistentVolumeClaimCondition {
        r#type: name.into(),
        status: if is_open { "Unknown" } else { "True" }.into(),
        last_probe_time: None,
        last_transition_time: stored.map_or(Some(now), |stored| stored.last_transition_time),
        reason: reason.into(),
        message,
    };
    persistent_volume_claim::set_condition(claim, condition);
}

/// Records that the label of the claim's directory has the mark of a maintenance.
pub fn set_replaced(claim: &mut PersistentVolumeClaim, now: Time) {
    let known = "the lost cluster was moving or restoring the claim, so a node that has joined after the backup may have later data. If \
                 there is such a machine, let it join again";
    set(claim, MAY_BE_OUTDATED, reason::REPLACED, known, now);
}

/// Ends both doubts.
pub fn end(claim: &mut PersistentVolumeClaim) {
    for name in [MAY_BE_OUTDATED, LATER_SNAPSHOT] {
        persistent_volume_claim::remove_condition(claim, name);
    }
}

/// Ends the doubt about the nodes, because all have reported.
pub fn end_of_nodes(snapshot: &Snapshot, claim: &mut PersistentVolumeClaim, now: Time) {
    if gets_directory(snapshot, claim) && snapshot.entry_format() >= STATUS_FORMAT {
        let_start_empty(claim, reason::NO_DIRECTORY, now);
    } else {
        persistent_volume_claim::remove_condition(claim, MAY_BE_OUTDATED);
    }
}

/// Records a person's choice that a claim without a volume starts empty.
pub fn choose_empty(claim: &mut PersistentVolumeClaim, now: Time) {
    let_start_empty(claim, reason::CHOSEN, now);
}

fn let_start_empty(claim: &mut PersistentVolumeClaim, reason: &str, now: Time) {
    let condition = PersistentVolumeClaimCondition {
        r#type: MAY_BE_OUTDATED.into(),
        status: "False".into(),
        last_transition_time: Some(now),
        reason: reason.into(),
        ..PersistentVolumeClaimCondition::default()
    };
    persistent_volume_claim::set_condition(claim, condition);
}

/// Since when a claim that was in doubt may start empty.
pub(super) fn may_start_empty_since(claim: &PersistentVolumeClaim) -> Option<Time> {
    let condition = persistent_volume_claim::condition(claim, MAY_BE_OUTDATED);
    condition
        .filter(|found| found.status == "False")?
        .last_transition_time
}

/// Whether a person has chosen that the claim starts empty.
pub(super) fn has_chosen_empty(claim: &PersistentVolumeClaim) -> bool {
    persistent_volume_claim::condition(claim, MAY_BE_OUTDATED)
        .is_some_and(|found| found.reason == reason::CHOSEN)
}

/// The reason and the explanation if a node may have directories that it has not reported since the restore.
pub fn of_nodes(snapshot: &Snapshot, claim: &PersistentVolumeClaim) -> Option<(&'static str, String)> {
    let settings = snapshot.find::<Namespace>("", SETTINGS_NAMESPACE);
    let mut conditions = settings
        .iter()
        .flat_map(|settings| &settings.status)
        .flat_map(|status| &status.conditions);
    if let Some(lost) = conditions.find(|found| found.r#type == DIRECTORIES_LOST) {
        let known = format!(
            "{}, and may have had later data of the claim. If the claim's own disk is lost, use `bosun volume restore`",
            lost.message
        );
        return Some((reason::LOST_NODE, known));
    }
    if volume_of(snapshot, claim).is_some_and(|volume| awaits_report(snapshot, volume)) {
        let known = "the claim's node has been off since the cluster was restored. If its machine works, start its agent; if its disk is \
                     lost, use `bosun volume restore`";
        return Some((reason::SILENT_NODE, known.to_owned()));
    }
    let silent = snapshot
        .all::<Node>(None)
        .find(|node| unknown_pods::has_unknown_directories(node))?;
    let known = format!(
        "node {} has been off since the cluster was restored, and may have later data of the claim. If its machine works, start its agent",
        silent.metadata().name
    );
    Some((reason::SILENT_NODE, known))
}

/// The write that goes with the deletion or replacement of a node that has not reported. Afterwards the Node no longer shows that.
pub(crate) fn lose_node(snapshot: &Snapshot, node: &Node) -> Option<Write> {
    let stored = snapshot
        .find::<Namespace>("", SETTINGS_NAMESPACE)
        .filter(|_| unknown_pods::has_unknown_directories(node))?;
    let mut settings = stored.as_ref().clone();
    let conditions = &mut settings.status.get_or_insert_default().conditions;
    if conditions.iter().any(|found| found.r#type == DIRECTORIES_LOST) {
        return None;
    }
    conditions.push(NamespaceCondition {
        r#type: DIRECTORIES_LOST.into(),
        status: "True".into(),
        reason: reason::LOST_NODE.into(),
        message: format!(
            "the machine of node {} has not reported since the cluster was restored",
            node.metadata().name
        ),
        ..NamespaceCondition::default()
    });
    Some(Write::replace(&Arc::clone(stored).into(), settings))
}

/// Whether the volume's node has yet to say which generation the directory has.
pub fn awaits_report(snapshot: &Snapshot, volume: &PersistentVolume) -> bool {
    let node = persistent_volume::only_node(volume).and_then(|name| snapshot.find::<Node>("", name));
    node.is_some_and(|node| unknown_pods::has_unknown_directories(node))
}
