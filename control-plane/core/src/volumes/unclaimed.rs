//! The directories on the nodes that no claim has and no bin holds. The servers record each as a released volume with the reason
//! [`FOUND`], so that no claim of its name starts empty beside it.

use std::collections::BTreeMap;
use std::sync::Arc;

use bosun_proto::core_v1::{
    Node, PersistentVolume, PersistentVolumeClaim, PersistentVolumeClaimSpec, Pod, VolumeResourceRequirements,
};
use bosun_proto::meta_v1::ObjectMeta;
use bosun_proto::node::{NodeUsage, VolumeDirectory};
use bosun_proto::scalars::Quantity;
use bosun_proto::{Resource, Time};
use serde::{Deserialize, Serialize};

use super::generations::{self, Generation};
use super::{DIRECTORY_OWNER, directory_owner, doubts, found_volume, set_phase};
use crate::kinds::node::unknown_pods;
use crate::kinds::persistent_volume::{self, FILESYSTEM, STORAGE, phase};
use crate::kinds::persistent_volume_claim::COMMAND;
use crate::rehearsal;
use crate::state::Snapshot;

/// `status.reason` of a volume that stands for such a directory.
pub const FOUND: &str = "FoundOnNode";

/// A directory that the state does not know, or only as it was earlier.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct UnclaimedDirectory {
    /// Where it is.
    pub generation: Generation,
    /// The uid of the last claim that has used it.
    pub claim_uid: String,
    /// That claim as `NAMESPACE/NAME`. `None` if the directory has no label, and the claim is gone.
    pub claim: Option<String>,
    /// The disk space that the files take. `None` until the agent has measured it.
    pub used_bytes: Option<u64>,
    /// When the agent last wrote its label, which is when the claim got it or lost it.
    pub labelled_at: Option<Time>,
}

impl UnclaimedDirectory {
    /// Those that a measurement in `usages` has, and those that only a volume records, because measurements come later.
    pub fn all(snapshot: &Snapshot, usages: &BTreeMap<String, Arc<NodeUsage>>) -> Vec<Self> {
        let mut all = Vec::new();
        for (node, usage) in usages {
            let unknown = usage
                .directories
                .iter()
                .filter(|found| !generations::is_known(snapshot, node, found));
            all.extend(unknown.map(|found| {
                Self {
                    generation: Generation::of(node, found),
                    claim_uid: found.claim_uid.clone(),
                    claim: claim_of(snapshot, found),
                    labelled_at: i64::try_from(found.label_seconds)
                        .ok()
                        .filter(|seconds| *seconds > 0)
                        .map(Time::from_seconds),
                    used_bytes: usage.volume_bytes.get(&found.name).copied(),
                }
            }));
        }
        let recorded = snapshot
            .all::<PersistentVolume>(None)
            .filter(|volume| is_found(volume));
        for volume in recorded.filter(|volume| volume.metadata().deletion_timestamp.is_none()) {
            if !all.iter().any(|listed: &Self| listed.generation.is_of(volume)) {
                all.extend(Self::of_volume(volume));
            }
        }
        all
    }

    fn of_volume(volume: &PersistentVolume) -> Option<Self> {
        let former = persistent_volume::spec(volume).claim_ref.as_ref()?;
        Some(Self {
            generation: Generation {
                node: persistent_volume::only_node(volume)?.to_owned(),
                directory: volume.metadata().name.clone(),
                path: persistent_volume::source(volume)?.local.as_ref()?.path.clone(),
                number: generations::of(volume),
                ..Generation::default()
            },
            claim_uid: directory_owner(volume).to_owned(),
            claim: (!former.name.is_empty()).then(|| format!("{}/{}", former.namespace, former.name)),
            ..Self::default()
        })
    }
}

/// Whether the volume stands for an unclaimed directory.
pub fn is_found(volume: &PersistentVolume) -> bool {
    persistent_volume::status(volume).reason == FOUND
}

/// The volume for an unclaimed directory. It retains the data, names the label's claim as one that is gone, and takes next to no capacity.
pub fn volume_for(directory: &VolumeDirectory, node: &Node, now: Time) -> PersistentVolume {
    let gone = PersistentVolumeClaim {
        metadata: Some(ObjectMeta {
            name: directory.claim.clone(),
            namespace: directory.namespace.clone(),
            uid: format!("deleted-{}", directory.name),
            ..ObjectMeta::default()
        }),
        spec: Some(PersistentVolumeClaimSpec {
            access_modes: vec!["ReadWriteOnce".into()],
            volume_mode: Some(FILESYSTEM.into()),
            resources: Some(VolumeResourceRequirements {
                requests: [(STORAGE.to_owned(), Quantity { string: "1Mi".into() })].into(),
                ..VolumeResourceRequirements::default()
            }),
            ..PersistentVolumeClaimSpec::default()
        }),
        status: None,
    };
    let mut found = Generation::of(&node.metadata().name, directory);
    // The first directories of all claims have the generation 0.
    found.number = found.number.max(directory.label_seconds);
    let mut volume = found_volume(&gone, &found, node, now);
    volume
        .metadata_mut()
        .annotations
        .insert(DIRECTORY_OWNER.into(), directory.claim_uid.clone());
    set_phase(&mut volume, phase::RELEASED, now);
    volume.status.get_or_insert_default().reason = FOUND.into();
    volume
}

/// Of the unclaimed directories of claims with this one's name, the one with the latest data.
pub fn latest_for(snapshot: &Snapshot, claim: &PersistentVolumeClaim) -> Option<Generation> {
    let ObjectMeta { namespace, name, .. } = claim.metadata();
    let is_of_name = |volume: &&Arc<PersistentVolume>| {
        let former = persistent_volume::spec(volume).claim_ref.as_ref();
        is_found(volume)
            && former.is_some_and(|former| former.namespace == *namespace && former.name == *name)
    };
    let latest = snapshot
        .all::<PersistentVolume>(None)
        .filter(is_of_name)
        .max_by_key(|volume| generations::of(volume))?;
    Some(Generation {
        is_of_other_claim: directory_owner(latest) != claim.metadata().uid,
        reported_owner: Some(directory_owner(latest).to_owned()),
        // The volume does not record the mark, so it counts as set.
        is_leaving: true,
        ..UnclaimedDirectory::of_volume(latest)?.generation
    })
}

/// The reason and the explanation if a claim gets no new directory, because a node has or may have data of a claim with its name.
pub(crate) fn obstacle(snapshot: &Snapshot, claim: &PersistentVolumeClaim) -> Option<(&'static str, String)> {
    let ObjectMeta { namespace, name, .. } = claim.metadata();
    // The claim of a restore, a move or a pod has the name of earlier ones, but never wants their data.
    let is_scratch = claim.metadata().annotations.contains_key(COMMAND)
        || snapshot.controller::<Pod>(claim.metadata()).is_some();
    if is_scratch || !doubts::gets_directory(snapshot, claim) || doubts::has_chosen_empty(claim) {
        return None;
    }
    let adopt = format!("bosun volume adopt {name} -n {namespace}");
    let silent = snapshot
        .all::<Node>(None)
        .find(|node| unknown_pods::has_unknown_directories(node) && !unknown_pods::is_set(node));
    if let Some(silent) = silent.filter(|_| !rehearsal::is_on(snapshot)) {
        let message = format!(
            "node {0} has been off since the cluster was restored, and may have data of a claim of this name. If its machine works, start its \
             agent. If its disk is lost, run `bosun delete node {0}`. To start this claim empty, run `{adopt} --keep`",
            silent.metadata().name
        );
        return Some((doubts::reason::SILENT_NODE, message));
    }
    let latest = latest_for(snapshot, claim)?;
    let message = format!(
        "node {} has a directory with data of a claim of this name. Use that data with `{adopt} --directory {}`, or start empty with `{adopt} --keep`",
        latest.node, latest.directory
    );
    Some((FOUND, message))
}

fn claim_of(snapshot: &Snapshot, directory: &VolumeDirectory) -> Option<String> {
    if directory.has_label {
        return Some(format!("{}/{}", directory.namespace, directory.claim));
    }
    let metadata = PersistentVolumeClaim::from_object(snapshot.by_uid(&directory.claim_uid)?)?.metadata();
    Some(format!("{}/{}", metadata.namespace, metadata.name))
}
