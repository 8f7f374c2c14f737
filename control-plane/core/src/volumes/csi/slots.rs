//! Which nodes have a CSI driver, and room for more of its volumes.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};

use bosun_proto::Resource;
use bosun_proto::core_v1::Node;
use bosun_proto::storage_v1::{CsiDriver, CsiNode};
use bosun_proto::volumes::{CSI_VOLUMES, csi_source};
use imbl::OrdMap;

use super::is_held_by;
use crate::kinds::{csi_node, node, persistent_volume};
use crate::state::Snapshot;

/// A volume that counts against a node's limit. It goes by its claim, because it may not exist yet.
pub(crate) struct Slot<'a> {
    pub(crate) driver: &'a str,
    pub(crate) claim_uid: &'a str,
}

/// The slots of all nodes, read when the first pod needs them, and with the pods that have got a node since.
#[derive(Debug, Default)]
pub(crate) struct TakenSlots(OnceCell<DriverSlots>);

impl TakenSlots {
    pub(crate) fn get(&self, snapshot: &Snapshot) -> &DriverSlots {
        self.0.get_or_init(|| DriverSlots::of(snapshot))
    }

    pub(crate) fn add(&mut self, node: &str, slot: &Slot<'_>) {
        let nodes = self.0.get_mut().and_then(|all| all.0.get_mut(slot.driver));
        if let Some(Some(limit)) = nodes.and_then(|nodes| nodes.get_mut(node)) {
            limit.claim_uids.insert(slot.claim_uid.to_owned());
        }
    }
}

/// For each CSI driver, the nodes on which it is registered, with their limits. Cloning is cheap.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct DriverSlots(BTreeMap<String, OrdMap<String, Option<Limit>>>);

#[derive(Clone, Debug, PartialEq)]
struct Limit {
    volumes_max: usize,
    claim_uids: BTreeSet<String>,
}

impl DriverSlots {
    fn of(snapshot: &Snapshot) -> Self {
        let declared = snapshot.all::<CsiDriver>(None);
        let mut all = Self(
            declared
                .map(|driver| (driver.metadata().name.clone(), OrdMap::new()))
                .collect(),
        );
        for registered in snapshot.all::<CsiNode>(None) {
            let node = &registered.metadata().name;
            for driver in csi_node::drivers(registered) {
                let limit = csi_node::volumes_max(driver).map(|count| Limit {
                    volumes_max: usize::try_from(count).unwrap_or(0),
                    claim_uids: held_claims(snapshot, node, &driver.name),
                });
                all.0
                    .entry(driver.name.clone())
                    .or_default()
                    .insert(node.clone(), limit);
            }
        }
        all
    }

    /// Whether a provisioner is known to be a CSI driver. Others create volumes such as `nfs`, which any node can mount.
    pub(crate) fn is_driver(&self, provisioner: &str) -> bool {
        self.0.contains_key(provisioner)
    }

    /// Whether the node can mount volumes of the driver. A CSINode outlasts the downgrade of an agent.
    pub(crate) fn is_on(&self, driver: &str, node: &Node) -> bool {
        self.0
            .get(driver)
            .is_some_and(|nodes| nodes.contains_key(&node.metadata().name))
            && node::status(node)
                .declared_features
                .iter()
                .any(|feature| feature == CSI_VOLUMES)
    }

    /// Why the node cannot take these volumes now. Follows a number, as in "2 node(s) ...".
    pub(crate) fn objection(&self, node: &Node, wanted: &[Slot<'_>]) -> Option<String> {
        wanted.iter().find_map(|&Slot { driver, .. }| {
            if !self.is_on(driver, node) {
                return Some(format!("node(s) didn't have the CSI driver {driver}"));
            }
            let limit = self.0.get(driver)?.get(&node.metadata().name)?.as_ref()?;
            let is_new =
                |slot: &&Slot<'_>| slot.driver == driver && !limit.claim_uids.contains(slot.claim_uid);
            let free = limit.volumes_max.saturating_sub(limit.claim_uids.len());
            (wanted.iter().filter(is_new).count() > free)
                .then(|| "node(s) exceed max volume count".to_owned())
        })
    }
}

fn held_claims(snapshot: &Snapshot, node: &str, driver: &str) -> BTreeSet<String> {
    snapshot
        .volumes_held_by(node)
        .filter(|volume| {
            csi_source(volume).is_some_and(|source| source.driver == driver) && is_held_by(volume, node)
        })
        .filter_map(|volume| Some(persistent_volume::spec(volume).claim_ref.as_ref()?.uid.clone()))
        .collect()
}
