//! Which nodes have a CSI driver, and room for more of its volumes.

use std::cell::OnceCell;
use std::collections::BTreeMap;

use bosun_proto::Resource;
use bosun_proto::core_v1::{Node, PersistentVolumeClaim};
use bosun_proto::storage_v1::{CsiDriver, CsiNode};
use bosun_proto::volumes::{CSI_VOLUMES, csi_source};
use imbl::{OrdMap, OrdSet};

use super::is_held_by;
use crate::kinds::{csi_node, node, persistent_volume, persistent_volume_claim};
use crate::state::Snapshot;

/// A volume that counts against a node's limit. It goes by its claim, because it may not exist yet.
pub(crate) struct Slot<'a> {
    pub(crate) driver: &'a str,
    pub(crate) claim: &'a PersistentVolumeClaim,
}

/// The slots of all nodes, read when the first pod needs them.
pub(crate) type TakenSlots = OnceCell<DriverSlots>;

/// Where volumes of CSI drivers can go, after the pods that the scheduler has placed on this snapshot. Cloning is cheap.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct DriverSlots {
    /// For each driver, the nodes on which it is registered, with their limits.
    drivers: BTreeMap<String, OrdMap<String, Option<Limit>>>,
    /// By the uid of a claim for one node: the node of the placed pods, which is not a holder yet.
    placed_on: OrdMap<String, String>,
}

#[derive(Clone, Debug, PartialEq)]
struct Limit {
    volumes_max: usize,
    claim_uids: OrdSet<String>,
}

impl DriverSlots {
    pub(crate) fn of(snapshot: &Snapshot) -> Self {
        let mut all = Self::default();
        for declared in snapshot.all::<CsiDriver>(None) {
            all.drivers
                .insert(declared.metadata().name.clone(), OrdMap::new());
        }
        for registered in snapshot.all::<CsiNode>(None) {
            let node = &registered.metadata().name;
            for driver in csi_node::drivers(registered) {
                let limit = csi_node::volumes_max(driver).map(|count| Limit {
                    volumes_max: usize::try_from(count).unwrap_or(0),
                    claim_uids: held_claims(snapshot, node, &driver.name),
                });
                all.drivers
                    .entry(driver.name.clone())
                    .or_default()
                    .insert(node.clone(), limit);
            }
        }
        all
    }

    /// Counts a volume on a node. Returns whether that makes a difference to later pods.
    pub(crate) fn take(&mut self, node: &str, slot: &Slot<'_>) -> bool {
        let uid = &slot.claim.metadata().uid;
        let mut has_changed = false;
        if persistent_volume_claim::has_single_writer(slot.claim) {
            has_changed |= self.placed_on.insert(uid.clone(), node.to_owned()).is_none();
        }
        if let Some(Some(limit)) = self
            .drivers
            .get_mut(slot.driver)
            .and_then(|nodes| nodes.get_mut(node))
        {
            has_changed |= limit.claim_uids.insert(uid.clone()).is_none();
        }
        has_changed
    }

    /// Whether a provisioner is known to be a CSI driver. Others create volumes such as `nfs`, which any node can mount.
    pub(crate) fn is_driver(&self, provisioner: &str) -> bool {
        self.drivers.contains_key(provisioner)
    }

    /// Whether the node can mount volumes of the driver. A CSINode outlasts the downgrade of an agent.
    pub(crate) fn is_on(&self, driver: &str, node: &Node) -> bool {
        self.drivers
            .get(driver)
            .is_some_and(|nodes| nodes.contains_key(&node.metadata().name))
            && node::status(node)
                .declared_features
                .iter()
                .any(|feature| feature == CSI_VOLUMES)
    }

    /// Why the node cannot take these volumes now. Follows a number, as in "2 node(s) ...".
    pub(crate) fn objection(&self, node: &Node, wanted: &[Slot<'_>]) -> Option<String> {
        let name = &node.metadata().name;
        wanted.iter().find_map(|&Slot { driver, claim }| {
            if !self.is_on(driver, node) {
                return Some(format!("node(s) didn't have the CSI driver {driver}"));
            }
            if self
                .placed_on
                .get(&claim.metadata().uid)
                .is_some_and(|other| other != name)
            {
                return Some(
                    "node(s) could not share a ReadWriteOnce volume with a pod on another node".to_owned(),
                );
            }
            let limit = self.drivers.get(driver)?.get(name)?.as_ref()?;
            let is_new = |slot: &&Slot<'_>| {
                slot.driver == driver && !limit.claim_uids.contains(&slot.claim.metadata().uid)
            };
            let free = limit.volumes_max.saturating_sub(limit.claim_uids.len());
            (wanted.iter().filter(is_new).count() > free)
                .then(|| "node(s) exceed max volume count".to_owned())
        })
    }
}

fn held_claims(snapshot: &Snapshot, node: &str, driver: &str) -> OrdSet<String> {
    snapshot
        .volumes_held_by(node)
        .filter(|volume| {
            csi_source(volume).is_some_and(|source| source.driver == driver) && is_held_by(volume, node)
        })
        .filter_map(|volume| Some(persistent_volume::spec(volume).claim_ref.as_ref()?.uid.clone()))
        .collect()
}
