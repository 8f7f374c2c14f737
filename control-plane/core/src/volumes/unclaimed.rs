//! The directories on the nodes that no PersistentVolume names, for `bosun volume directories`.

use std::collections::BTreeMap;
use std::sync::Arc;

use bosun_proto::Resource;
use bosun_proto::core_v1::PersistentVolumeClaim;
use bosun_proto::node::{NodeUsage, VolumeDirectory};
use serde::{Deserialize, Serialize};

use super::generations::{self, Generation};
use crate::state::Snapshot;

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
}

impl UnclaimedDirectory {
    /// Those of all nodes that have a measurement in `usages`.
    pub fn all(snapshot: &Snapshot, usages: &BTreeMap<String, Arc<NodeUsage>>) -> Vec<Self> {
        let mut all = Vec::new();
        for (node, usage) in usages {
            let unknown = usage
                .directories
                .iter()
                .filter(|found| !generations::is_known(snapshot, node, found));
            all.extend(unknown.map(|found| Self {
                generation: Generation::of(node, found),
                claim_uid: found.claim_uid.clone(),
                claim: claim_of(snapshot, found),
                used_bytes: usage.volume_bytes.get(&found.name).copied(),
            }));
        }
        all
    }
}

fn claim_of(snapshot: &Snapshot, directory: &VolumeDirectory) -> Option<String> {
    if directory.has_label {
        return Some(format!("{}/{}", directory.namespace, directory.claim));
    }
    let metadata = PersistentVolumeClaim::from_object(snapshot.by_uid(&directory.claim_uid)?)?.metadata();
    Some(format!("{}/{}", metadata.namespace, metadata.name))
}
