//! Which claims of a pod are clones or belong to its `ephemeral` volumes, and what that means for its node and its new volumes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bosun_proto::Resource;
use bosun_proto::core_v1::{Node, PersistentVolume, PersistentVolumeClaim, Pod};

use super::clones::{self, CLONE_OF};
use super::ephemeral::{self, EPHEMERAL};
use crate::kinds::persistent_volume;
use crate::state::Snapshot;

/// By the names of the claims.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Origins {
    ephemeral: BTreeSet<String>,
    /// The sources of the clones that have no volume yet.
    sources: BTreeMap<String, Arc<PersistentVolume>>,
}

impl Origins {
    /// Adds a claim of the pod. The error says why the pod has to wait.
    pub(super) fn add(
        &mut self,
        snapshot: &Snapshot,
        pod: &Pod,
        claim: &PersistentVolumeClaim,
    ) -> Result<(), String> {
        let name = &claim.metadata().name;
        if ephemeral::is_named(pod, name) {
            if !ephemeral::belongs_to(claim, pod) {
                return Err(format!(
                    "persistentvolumeclaim {name:?} was not created for this pod; delete it, or rename the pod or its ephemeral volume"
                ));
            }
            self.ephemeral.insert(name.clone());
        }
        let source = clones::source(snapshot, claim)
            .map_err(|why| format!("persistentvolumeclaim {name:?} has no volume: {why}"))?;
        self.sources
            .extend(source.map(|source| (name.clone(), source.clone())));
        Ok(())
    }

    /// The error says why this node will not do, and follows a number.
    pub(super) fn check(&self, node: &Node) -> Result<(), &'static str> {
        let name = node.metadata().name.as_str();
        if self
            .sources
            .values()
            .any(|source| persistent_volume::only_node(source) != Some(name))
        {
            return Err("node(s) didn't have the volume to be cloned");
        }
        Ok(())
    }

    /// The new volume of a claim, with its origin.
    pub(super) fn mark(
        &self,
        claim: &PersistentVolumeClaim,
        mut volume: PersistentVolume,
    ) -> PersistentVolume {
        let name = &claim.metadata().name;
        let source = self.sources.get(name);
        let annotations = &mut volume.metadata_mut().annotations;
        annotations.extend(source.map(|source| (CLONE_OF.into(), source.metadata().name.clone())));
        if self.ephemeral.contains(name) {
            annotations.insert(EPHEMERAL.into(), "true".into());
            if source.is_some() {
                // With a class that retains, each nightly backup would leave a copy on the disk.
                volume
                    .spec
                    .get_or_insert_default()
                    .persistent_volume_reclaim_policy = persistent_volume::DELETE.into();
            }
        }
        volume
    }
}
