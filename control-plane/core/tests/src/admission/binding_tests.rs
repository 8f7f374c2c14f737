//! Binding a pod to a node by request.

use bosun_core::admission::{Admitted, bind};
use bosun_core::kinds::{persistent_volume_claim, pod};
use bosun_core::refusal::Refusal;
use bosun_proto::core_v1::{PersistentVolume, PersistentVolumeClaim, Pod};
use bosun_proto::{Key, Resource};

use crate::Fixture;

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
