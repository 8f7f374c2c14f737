//! What clients ask of the cluster while it fails under them.

pub(crate) mod autoscaler;
pub(crate) mod branches;
mod claims;
mod client;
mod custom_resources;
mod devices;
mod guest;
pub(crate) mod keys;
mod large_objects;
pub(crate) mod manifests;
pub(crate) mod node_names;
mod observer;
mod operator;
pub(crate) mod payments;
mod pipeline;
pub(crate) mod queue;
pub(crate) mod quota;
mod restore;
mod services;
mod settled;
mod shared_storage;
mod tasks;
pub(crate) mod teams;
pub(crate) mod webhooks;

use bosun_host::PeerIdentity;

use crate::evidence::Evidence;

pub(crate) use client::{REGISTERS, work};
pub(crate) use guest::visit;
pub(crate) use manifests::{WORD, mark_of, value_of};
pub(crate) use observer::observe;
pub(crate) use operator::{LOOK, Operator};
pub(crate) use pipeline::pipeline_end;
pub(crate) use restore::{BACKUP, BACKUP_KEY, BACKUP_KEY_TEXT, back_up, restore_from};
pub(crate) use tasks::operate;

/// The machine of a person who is let in for a while, and their name.
pub(crate) const GUEST: &str = "guest";

/// The owner of the servers, who may do everything. In production, they are known only on the servers' own machines.
pub(crate) fn owner() -> PeerIdentity {
    PeerIdentity::LocalUser {
        uid: 1_000,
        is_own: true,
    }
}

/// The resources that the workloads compete for, and how much of each the node with this index has.
pub(crate) fn resources_of_node(index: usize, evidence: &Evidence) -> Vec<(&'static str, u8)> {
    let mut resources = Vec::new();
    if index < queue::NODES_MAX {
        resources.extend(queue::RESOURCES.map(|resource| (resource, queue::PER_NODE)));
    }
    if index < teams::nodes(evidence).len() {
        resources.push((teams::RESOURCE, teams::PER_NODE));
    }
    resources
}
