//! What agents say about CSI drivers: which are registered, and which volumes they have expanded. Source of the writes: the kubelet.

use std::collections::BTreeMap;

use bosun_proto::core_v1::{Node, PersistentVolume, PersistentVolumeClaim};
use bosun_proto::meta_v1::{ObjectMeta, OwnerReference};
use bosun_proto::node::{RegisteredCsiDriver, VolumeExpansion};
use bosun_proto::scalars::Time;
use bosun_proto::storage_v1::{CsiNode, CsiNodeDriver, VolumeNodeResources};
use bosun_proto::{Kind, Resource};

use super::node_labels;
use crate::kinds::persistent_volume::{self, STORAGE};
use crate::kinds::{self, Rules, csi_node, persistent_volume_claim};
use crate::plan::Plan;
use crate::stamp::derived_uid;
use crate::state::{Snapshot, Write};
use crate::validation::names;
use crate::volumes::csi;

/// The annotation of a Node with its id for each driver, as JSON.
const NODE_IDS: &str = "csi.volume.kubernetes.io/nodeid";
/// These two limit what an agent can add to its Node.
const DRIVERS_MAX: usize = 32;
const TOPOLOGY_KEYS_MAX: usize = 32;
/// The conditions of a claim that end with its expansion.
const RESIZE_CONDITIONS: [&str; 4] = [
    "Resizing",
    csi::RESIZE_PENDING,
    "ControllerResizeError",
    "NodeResizeError",
];

/// The plan that records all drivers of a node in its CSINode, and their topology in its labels. Labels outlast their driver.
pub fn drivers(snapshot: &Snapshot, name: &str, reported: &[RegisteredCsiDriver], now: Time) -> Plan {
    let mut plan = Plan::default();
    let stored = snapshot.find::<CsiNode>("", name);
    let Some(stored_node) = snapshot.find::<Node>("", name) else {
        return plan;
    };
    if stored.is_none() && reported.is_empty() {
        return plan;
    }
    let mut node = stored_node.as_ref().clone();
    let mut registered = stored.map_or_else(
        || new_csi_node(snapshot, &node, now),
        |stored| stored.as_ref().clone(),
    );
    registered.spec.get_or_insert_default().drivers.clear();
    for driver in reported {
        match with_driver(&registered, &node, driver) {
            Ok(extended) => {
                registered = extended;
                node.metadata_mut().labels.extend(driver.topology.clone());
            }
            Err(why) => {
                let message = format!(
                    "the CSI driver {} is not registered: {why}",
                    names::quoted(&driver.name)
                );
                plan.warn(&node.key(), &node.metadata().uid, "CSIDriverRefused", message);
            }
        }
    }
    set_node_ids(&mut node, &registered);
    if node != **stored_node {
        plan.writes
            .push(Write::replace(&stored_node.clone().into(), node));
    }
    match stored {
        None => plan.writes.push(Write::Create(registered.into())),
        Some(stored) if **stored != registered => plan
            .writes
            .push(Write::replace(&stored.clone().into(), registered)),
        Some(_) => {}
    }
    plan
}

fn new_csi_node(snapshot: &Snapshot, node: &Node, now: Time) -> CsiNode {
    let owner = OwnerReference {
        controller: None,
        block_owner_deletion: None,
        ..kinds::controller_reference(Kind::Node, node.metadata())
    };
    CsiNode {
        metadata: Some(ObjectMeta {
            name: owner.name.clone(),
            uid: derived_uid(&owner.uid, "CSINode", snapshot.version()),
            creation_timestamp: Some(now),
            generation: 1,
            owner_references: vec![owner].into(),
            ..ObjectMeta::default()
        }),
        ..CsiNode::default()
    }
}

/// The CSINode with one more driver, or why the driver is refused.
fn with_driver(registered: &CsiNode, node: &Node, driver: &RegisteredCsiDriver) -> Result<CsiNode, String> {
    if csi_node::drivers(registered).len() == DRIVERS_MAX || driver.topology.len() > TOPOLOGY_KEYS_MAX {
        return Err(format!(
            "a node may have {DRIVERS_MAX} drivers, each with {TOPOLOGY_KEYS_MAX} topology keys"
        ));
    }
    let count = Some(i32::try_from(driver.volumes_max).unwrap_or(i32::MAX));
    let mut extended = registered.clone();
    extended.spec.get_or_insert_default().drivers.push(CsiNodeDriver {
        name: driver.name.clone(),
        node_id: driver.node_id.clone(),
        topology_keys: driver.topology.keys().cloned().collect(),
        allocatable: (driver.volumes_max > 0).then_some(VolumeNodeResources { count }),
    });
    if let Some(error) = extended.validate().first() {
        return Err(error.to_string());
    }
    for (label, value) in &driver.topology {
        if let Some(problem) = names::label_value(value).or_else(|| label_problem(node, label, value)) {
            return Err(format!("its topology has the label {label}: {problem}"));
        }
    }
    Ok(extended)
}

fn label_problem(node: &Node, label: &str, value: &str) -> Option<String> {
    let name = &node.metadata().name;
    let problem = match node.metadata().labels.get(label) {
        Some(stored) if stored != value => format!("the Node has the value {stored:?}"),
        None if node_labels::problem(name, label, value).is_some() => "agents may not set it".to_owned(),
        Some(_) | None => return None,
    };
    Some(format!(
        "{problem}; if the driver is right, run `bosun label node {name} --overwrite {label}={value}`"
    ))
}

fn set_node_ids(node: &mut Node, registered: &CsiNode) {
    let drivers = csi_node::drivers(registered).iter();
    let ids: BTreeMap<_, _> = drivers.map(|driver| (&driver.name, &driver.node_id)).collect();
    let annotations = &mut node.metadata_mut().annotations;
    if ids.is_empty() {
        annotations.remove(NODE_IDS);
    } else {
        annotations.insert(NODE_IDS.into(), serde_json::json!(ids).to_string());
    }
}

/// The plan that ends the expansion of a claim. A report about an earlier size, or from a node without the volume, changes nothing.
pub fn expansion(snapshot: &Snapshot, node: &str, report: &VolumeExpansion) -> Plan {
    let mut plan = Plan::default();
    let volume = snapshot
        .find::<PersistentVolume>("", &report.name)
        .filter(|volume| {
            volume.metadata().uid == report.uid
                && persistent_volume::capacity(volume) == report.bytes
                && csi::is_held_by(volume, node)
        });
    let Some(offered) = volume.map(|volume| persistent_volume::spec(volume)) else {
        return plan;
    };
    let claim = offered
        .claim_ref
        .as_ref()
        .and_then(|claim| snapshot.by_uid(&claim.uid));
    let claim = claim
        .and_then(PersistentVolumeClaim::from_object)
        .filter(|claim| {
            persistent_volume_claim::spec(claim).volume_name == report.name
                && csi::awaits_node_expansion(claim)
        });
    let Some(claim) = claim else {
        return plan;
    };
    let uid = &claim.metadata().uid;
    if !report.error.is_empty() {
        let message = format!("node {node} cannot expand the file system: {}", report.error);
        plan.warn(&claim.key(), uid, "FileSystemResizeFailed", message);
        return plan;
    }
    let mut expanded = claim.as_ref().clone();
    let status = expanded.status.get_or_insert_default();
    status.capacity.clone_from(&offered.capacity);
    status.allocated_resource_statuses.remove(STORAGE);
    status
        .conditions
        .retain(|condition| !RESIZE_CONDITIONS.contains(&condition.r#type.as_str()));
    plan.writes.push(Write::replace(&claim.clone().into(), expanded));
    let message = format!("node {node} has expanded the file system");
    plan.note(&claim.key(), uid, "FileSystemResizeSuccessful", message);
    plan
}
