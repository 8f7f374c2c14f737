//! The data of a volume is on one node, and containers with that volume run nowhere else.
//!
//! The transaction that assigns the first pod with a claim creates the volume for the node of that pod. The name of the
//! volume has the uid of the claim, so no other transaction can create it again. Later pods are assigned to that node.

use std::collections::BTreeMap;

use bosun_core::kinds::persistent_volume::only_node;
use bosun_proto::Resource;

use crate::evidence::{Evidence, Notes};

pub(super) fn check(_: &Evidence, notes: &Notes) -> Result<(), String> {
    let mut nodes: BTreeMap<&str, &str> = BTreeMap::new();
    let named = notes
        .seen_volumes()
        .filter_map(|volume| Some((&*volume.metadata().name, only_node(volume)?)));
    // Each container writes where it runs.
    let written = notes.volume_data.iter().map(|data| (&*data.volume, &*data.node));
    for (volume, node) in named.chain(written) {
        let first = *nodes.entry(volume).or_insert(node);
        if first != node {
            return Err(format!("{volume} is on {first} and on {node}"));
        }
    }
    Ok(())
}
