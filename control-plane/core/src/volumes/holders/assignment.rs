//! When and where the holders of its volumes let a pod run, and the record that goes with its assignment.

use std::collections::BTreeSet;

use bosun_proto::core_v1::{Node, NodeLossPolicy, PersistentVolume, PersistentVolumeClaim, Pod};
use bosun_proto::node_loss::{ON_NODE_LOSS_ANNOTATION, WAIT};
use bosun_proto::{Object, Resource};

use super::ended_writers::owes_flush;
use super::usage::{Access, access, holder, using_nodes};
use super::{add, is_readable, of};
use crate::kinds::volume_holder::{self, ANNOTATION, REBUILD};
use crate::kinds::{node, pod};
use crate::state::{Snapshot, Write};
use crate::volumes::ClaimOnNode;

/// The nodes that the holders of its volumes leave to a pod.
#[derive(Clone, Debug, Default, PartialEq)]
pub(in crate::volumes) struct AllowedNodes {
    /// The nodes that use one of the volumes which only one node may mount.
    required: BTreeSet<String>,
    /// The nodes that may have a stale mount of one of the volumes.
    fenced: BTreeSet<String>,
}

impl AllowedNodes {
    /// Adds a bound claim of the pod. The error says why no node will do for now.
    pub(in crate::volumes) fn add(
        &mut self,
        snapshot: &Snapshot,
        pod: &Pod,
        claim: &PersistentVolumeClaim,
        volume: &PersistentVolume,
    ) -> Result<(), String> {
        let Some(access) = access(pod, claim, volume) else {
            return Ok(());
        };
        let name = &claim.metadata().name;
        if let Some(why) = why_waiting(snapshot, pod, volume, access) {
            return Err(format!("persistentvolumeclaim {name:?} {why}"));
        }
        for holder in of(volume) {
            if holder.fenced {
                self.fenced.insert(holder.node);
            } else if access == Access::OneNode {
                self.required.insert(holder.node);
            }
        }
        // An objection would fail a pod that names its node, and each replacement too.
        let named = &pod::spec(pod).node_name;
        match self.objection(named).filter(|_| !named.is_empty()) {
            Some(why) => Err(format!(
                "persistentvolumeclaim {name:?} is not free for node {named}: {why}"
            )),
            None => Ok(()),
        }
    }

    /// Why this node will not do. Follows a number, as in "2 node(s) ...".
    pub(in crate::volumes) fn objection(&self, node: &str) -> Option<&'static str> {
        if self.fenced.contains(node) {
            Some("node(s) had not released an earlier mount of the volume")
        } else if self.required.iter().any(|required| required != node) {
            Some("node(s) could not mount a ReadWriteOnce volume that another node uses")
        } else {
            None
        }
    }
}

/// Which proof the pod waits for. Follows the name of the claim.
fn why_waiting(snapshot: &Snapshot, pod: &Pod, volume: &PersistentVolume, access: Access) -> Option<String> {
    if !is_readable(volume) {
        return Some(why_unreadable(volume));
    }
    if access == Access::Shared {
        return None;
    }
    if snapshot.has_nodes_with_unknown_pods() {
        let why = "may be in use on a node that has not reported since the cluster was restored: start the agents of all nodes, or \
                   run `bosun declare-off NODE` for machines that are off";
        return Some(why.to_owned());
    }
    let chosen = pod.metadata().annotations.get(ON_NODE_LOSS_ANNOTATION);
    let takes_the_risk = access == Access::NfsWriter && chosen.is_some_and(|chosen| chosen != WAIT);
    let using = using_nodes(snapshot, volume);
    of(volume).iter().filter(|holder| !holder.fenced).find_map(|holder| {
        let name = holder.node.as_str();
        if !snapshot.find::<Node>("", name).is_some_and(|found| node::is_ready(found)) {
            return (!takes_the_risk).then(|| {
                format!(
                    "is held by node {name}, which is silent and may still write to it: the pod starts when the node is back or \
                     fenced; if its machine is off, say so with `bosun declare-off {name}`"
                )
            });
        }
        // Under a watchdog, `stop` is no consent to lost writes.
        let needs_release = !takes_the_risk || holder.watchdog_seconds > 0;
        let is_releasing = using
            .get(name)
            .is_none_or(|&writers| access == Access::NfsWriter && owes_flush(holder, writers));
        (needs_release && is_releasing).then(|| {
            format!(
                "is being released by node {name}: if that does not end, check that the node reaches the storage, or restart its \
                 machine"
            )
        })
    })
}

fn why_unreadable(volume: &PersistentVolume) -> String {
    format!(
        "may be in use on any node, because the annotation {ANNOTATION} of its volume is unreadable: restart or switch off the \
         machines that may still write for an earlier pod, then run `bosun annotate --overwrite pv {} {ANNOTATION}={REBUILD}`",
        volume.metadata().name
    )
}

/// The volumes of a pod that get a holder with its assignment. The controller adds shared holders afterwards, so that the assignments of
/// many pods do not conflict.
pub(crate) fn recorded_volumes<'a>(
    snapshot: &'a Snapshot,
    pod: &'a Pod,
    claims: &'a [ClaimOnNode<'a>],
) -> impl Iterator<Item = (&'a PersistentVolume, Access)> {
    claims.iter().filter_map(move |on_node| {
        let volume = on_node.volume?;
        let claim = snapshot.find::<PersistentVolumeClaim>(&pod.metadata().namespace, on_node.name)?;
        let access = access(pod, claim, volume)?;
        (access != Access::Shared).then_some((volume, access))
    })
}

/// Makes the node a holder, in the transaction `writes` that assigns the pod to it. The transaction may change the volumes already.
pub fn record(
    snapshot: &Snapshot,
    pod: &Pod,
    claims: &[ClaimOnNode<'_>],
    node: &str,
    policy: Option<&NodeLossPolicy>,
    writes: &mut Vec<Write>,
) {
    for (stored, access) in recorded_volumes(snapshot, pod, claims).filter(|(volume, _)| is_readable(volume))
    {
        let key = stored.key();
        let earlier = writes.iter().position(|write| write.key() == key);
        let mut volume = match earlier.map(|position| writes.remove(position)) {
            Some(Write::Replace {
                object: Object::PersistentVolume(changed),
                ..
            }) => changed.as_ref().clone(),
            _ => stored.clone(),
        };
        let mut holders = of(&volume);
        add(&mut holders, holder(node, access, policy));
        volume_holder::set(&mut volume, &holders);
        writes.push(if volume == *stored {
            let version = snapshot.version_of(&key);
            Write::Expect { key, version }
        } else {
            Write::replace(&Object::from(stored.clone()), volume)
        });
    }
}
