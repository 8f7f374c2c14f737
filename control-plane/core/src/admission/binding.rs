//! The request Binding, by which another scheduler assigns a waiting pod to a node.

use bosun_proto::core_v1::{Node, Pod};
use bosun_proto::pod_runtime::ImageNeed;
use bosun_proto::{Key, Resource};

use super::Admitted;
use super::node_loss_policy;
use super::pod_security::{NEEDS_ISOLATION, needs_isolation};
use crate::kinds::{node, pod};
use crate::refusal::Refusal;
use crate::stamp::Stamp;
use crate::state::{Snapshot, Write, bound};
use crate::volumes::provisioning::SELECTED_NODE;
use crate::volumes::{PodVolumes, TakenStorage, holders};
use crate::{isolation_gaps, rehearsal};

/// Admits the binding of a pod. The preconditions (the pod has no node yet, the node accepts pods and has room) are
/// checked when the write is applied.
///
/// `uid` is the uid of the pod that the client means; empty for any pod of that name.
pub fn bind(
    snapshot: &Snapshot,
    key: &Key,
    uid: &str,
    node: &str,
    stamp: &mut Stamp<'_>,
) -> Result<Admitted, Refusal> {
    let stored = snapshot
        .find_key::<Pod>(key)
        .ok_or_else(|| Refusal::NotFound(key.clone()))?;
    let refuse = |message: String| Err(Refusal::Conflict(key.clone(), message));
    if node.is_empty() {
        return Err(Refusal::BadField(
            "node",
            "say which node the pod shall run on".into(),
        ));
    }
    if !uid.is_empty() && uid != stored.metadata().uid {
        return refuse(format!(
            "the request means uid {uid}, the pod has uid {}",
            stored.metadata().uid
        ));
    }
    let spec = pod::spec(stored);
    if !spec.node_name.is_empty() {
        return refuse(format!("it is on node {} already", spec.node_name));
    }
    if !spec.scheduling_gates.is_empty() {
        return refuse("it waits until all of spec.schedulingGates are taken away".into());
    }
    let stored_node = snapshot.find::<Node>("", node);
    let is_isolated = needs_isolation(snapshot, &key.namespace, stored.metadata.as_ref());
    let need = ImageNeed::of(spec, is_isolated);
    let target = stored_node.map(AsRef::as_ref);
    if let Some(obstacle) =
        isolation_obstacle(snapshot, stored, need, target).or_else(|| rehearsal::obstacle(snapshot, stored))
    {
        return Err(Refusal::Forbidden(key.clone(), obstacle));
    }
    let volumes = PodVolumes::of(snapshot, stored, &TakenStorage::default());
    let on_node_loss = stored_node.map(|node| node_loss_policy::choose(snapshot, stored, &volumes, node));
    let mut writes = vec![Write::Bind {
        pod: key.clone(),
        expected_version: snapshot.version_of(key),
        node: node.to_owned(),
        on_node_loss: on_node_loss.clone(),
    }];
    if let Some(node) = stored_node {
        if node::lacks_runtime_class(node, need) {
            return refuse("the node does not have the runtime of spec.runtimeClassName".into());
        }
        if let Some(obstacle) = volume_obstacle(&volumes, node) {
            return refuse(obstacle);
        }
        writes.extend(volumes.writes(stored, node, stamp.now));
        let name = &node.metadata().name;
        holders::record(
            snapshot,
            stored,
            &volumes.on(node),
            name,
            on_node_loss.as_ref(),
            &mut writes,
        );
    }
    for write in &mut writes {
        if let Write::Create(volume) = write {
            stamp.complete(volume);
        }
    }
    Ok(Admitted {
        writes,
        object: bound(stored, node.to_owned(), on_node_loss, stamp.now),
        warnings: Vec::new(),
    })
}

/// Why the node would not isolate the pod. A node that does not exist isolates nothing.
fn isolation_obstacle(
    snapshot: &Snapshot,
    pod: &Pod,
    need: ImageNeed,
    node: Option<&Node>,
) -> Option<String> {
    if need == ImageNeed::Isolation && !node.is_some_and(node::isolates_pods) {
        return Some(NEEDS_ISOLATION.into());
    }
    let lacks_policies = isolation_gaps::needs_policies(snapshot, pod)
        && !node.is_some_and(|node| isolation_gaps::meets_policies(node, need));
    lacks_policies.then(|| format!("1 {}", isolation_gaps::NO_POLICIES))
}

/// Why a pod with these volumes cannot be bound to the node now.
fn volume_obstacle(volumes: &PodVolumes, node: &Node) -> Option<String> {
    if let Some(problem) = volumes.problem() {
        return Some(problem.to_owned());
    }
    if let Some(objection) = volumes.objection(node) {
        return Some(format!(
            "the volumes of its claims are not on this node: {objection}"
        ));
    }
    volumes.to_provision(node).first().map(|(claim, provisioner)| {
        format!(
            "{} has no volume yet: set its annotation {SELECTED_NODE}, and wait for {provisioner}",
            claim.key()
        )
    })
}
