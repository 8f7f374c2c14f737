//! The request Binding, by which another scheduler assigns a waiting pod to a node.

use bosun_proto::core_v1::{Node, Pod};
use bosun_proto::{Key, Resource};

use super::Admitted;
use super::node_loss_policy;
use super::pod_security::{NEEDS_ISOLATION, needs_isolation};
use crate::kinds::{node, pod};
use crate::refusal::Refusal;
use crate::stamp::Stamp;
use crate::state::{Snapshot, Write, bound};
use crate::volumes::{PodVolumes, TakenBytes};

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
    let is_isolating = stored_node.is_some_and(|node| node::isolates_pods(node));
    if !is_isolating && needs_isolation(snapshot, &key.namespace) {
        return Err(Refusal::Forbidden(key.clone(), NEEDS_ISOLATION.into()));
    }
    let volumes = PodVolumes::of(snapshot, stored, &TakenBytes::default());
    let on_node_loss =
        stored_node.and_then(|node| node_loss_policy::choose(snapshot, stored, &volumes, node));
    let mut writes = vec![Write::Bind {
        pod: key.clone(),
        expected_version: snapshot.version_of(key),
        node: node.to_owned(),
        on_node_loss: on_node_loss.clone(),
    }];
    if let Some(node) = stored_node {
        if let Some(problem) = volumes.problem() {
            return refuse(problem.to_owned());
        }
        if let Some(objection) = volumes.objection(node) {
            return refuse(format!(
                "the volumes of its claims are not on this node: {objection}"
            ));
        }
        writes.extend(volumes.writes(stored, node, stamp.now));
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

#[cfg(test)]
mod tests {
    use bosun_proto::core_v1::{PersistentVolume, PersistentVolumeClaim};

    use super::*;
    use crate::kinds::persistent_volume_claim;
    use crate::testing::Fixture;

    fn bind_pod(fixture: &mut Fixture, name: &str, uid: &str) -> Result<Admitted, Refusal> {
        let key = Key::new(bosun_proto::Kind::Pod, "default", name);
        let snapshot = fixture.snapshot();
        fixture.stamp(|stamp| bind(&snapshot, &key, uid, "n1", stamp))
    }

    #[test]
    fn a_pod_of_another_scheduler_is_bound_once() {
        let mut fixture = Fixture::with_node();
        fixture.apply(
            "
{apiVersion: v1, kind: Pod, metadata: {name: p}, spec: {schedulerName: mine, containers: [{name: a, image: x}]}}
---
{apiVersion: v1, kind: Pod, metadata: {name: gated}, spec: {schedulingGates: [{name: a.io/b}], containers: [{name: a, image: x}]}}
",
        );
        fixture.settle();
        assert!(matches!(
            bind_pod(&mut fixture, "p", "other"),
            Err(Refusal::Conflict(..))
        ));
        assert!(matches!(
            bind_pod(&mut fixture, "gated", ""),
            Err(Refusal::Conflict(..))
        ));
        let admitted = bind_pod(&mut fixture, "p", "").expect("it waits");
        fixture.execute(admitted.writes).expect("there is room");
        let pod = fixture.get::<Pod>("p");
        assert_eq!(pod::spec(&pod).node_name, "n1");
        assert!(pod::condition(&pod, "PodScheduled").is_some_and(|it| it.status == "True"));
        assert!(matches!(
            bind_pod(&mut fixture, "p", ""),
            Err(Refusal::Conflict(..))
        ));
    }

    #[test]
    fn the_claims_of_a_pod_get_their_volumes_with_its_node() {
        let mut fixture = Fixture::with_node();
        fixture.apply(
            "
{apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: {name: local}, provisioner: bosun.dev/local,
 volumeBindingMode: WaitForFirstConsumer}
---
{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: data},
 spec: {storageClassName: local, accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}
---
{apiVersion: v1, kind: Pod, metadata: {name: p}, spec: {schedulerName: mine, containers: [{name: a, image: x}],
 volumes: [{name: v, persistentVolumeClaim: {claimName: data}}]}}
---
{apiVersion: v1, kind: Pod, metadata: {name: unclaimed}, spec: {schedulerName: mine,
 containers: [{name: a, image: x, volumeMounts: [{name: v, mountPath: /data}]}],
 volumes: [{name: v, persistentVolumeClaim: {claimName: other}}]}}
",
        );
        assert!(matches!(
            bind_pod(&mut fixture, "unclaimed", ""),
            Err(Refusal::Conflict(..))
        ));
        let admitted = bind_pod(&mut fixture, "p", "").expect("the class creates volumes on every node");
        fixture.execute(admitted.writes).expect("nothing has changed");
        let claim = fixture.get::<PersistentVolumeClaim>("data");
        assert!(persistent_volume_claim::is_bound(&claim));
        let volume = fixture.get::<PersistentVolume>(&persistent_volume_claim::spec(&claim).volume_name);
        assert!(!volume.metadata().uid.is_empty());
    }
}
