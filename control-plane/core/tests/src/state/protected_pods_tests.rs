//! The index of the pods that PodDisruptionBudgets protect.

use bosun_core::kinds::pod;
use bosun_core::state::{Snapshot, encode_snapshot};
use bosun_proto::core_v1::Pod;
use bosun_proto::{Key, Kind, Resource};

use crate::Fixture;

const BUDGET: &str = "
{apiVersion: policy/v1, kind: PodDisruptionBudget, metadata: {name: b}, spec: {minAvailable: 1, selector: {matchLabels: {app: w}}}}";
const REPLICAS: &str = "
apiVersion: apps/v1
kind: ReplicaSet
metadata: {name: w}
spec:
  replicas: 3
  selector: {matchLabels: {app: w}}
  template: {metadata: {labels: {app: w}}, spec: {containers: [{name: a, image: x}]}}";

/// (pods, healthy ones, controllers) as counted, which must be what a look at all pods finds.
fn counted(fixture: &Fixture) -> (usize, usize, usize) {
    let (snapshot, budget) = (
        fixture.snapshot(),
        Key::new(Kind::PodDisruptionBudget, "default", "b"),
    );
    let mut bytes = Vec::new();
    encode_snapshot(&snapshot, &mut bytes).expect("memory takes it");
    let restored = Snapshot::decode(&mut bytes.as_slice()).expect("it was written just now");
    assert_eq!(restored.protected_by(&budget), snapshot.protected_by(&budget));
    let protected = snapshot.protected_by(&budget).expect("it has a selector");
    let is_meant =
        |pod: &&std::sync::Arc<Pod>| pod.metadata().labels.get("app").is_some_and(|app| app == "w");
    let pods: Vec<_> = snapshot.all::<Pod>(None).filter(is_meant).collect();
    let healthy = pods.iter().filter(|pod| pod::is_healthy(pod)).count();
    assert_eq!((protected.pods, protected.healthy), (pods.len(), healthy));
    (pods.len(), healthy, protected.by_controller.len())
}

#[test]
fn counts_follow_every_change() {
    let mut fixture = Fixture::with_node();
    fixture.apply(REPLICAS);
    fixture.settle();
    fixture.apply(BUDGET);
    assert_eq!(counted(&fixture), (3, 0, 1));
    let names = fixture.pods().into_iter().map(|pod| pod.metadata().name.clone());
    let names: Vec<String> = names.collect();
    for name in &names {
        fixture.run(name);
    }
    assert_eq!(counted(&fixture), (3, 3, 1));
    fixture.update::<Pod>(&names[0], |pod| {
        pod.metadata_mut().labels.insert("app".into(), "other".into());
    });
    assert_eq!(counted(&fixture), (2, 2, 1));
    fixture.delete(&Key::new(Kind::Pod, "default", &names[1]), None);
    assert_eq!(counted(&fixture), (2, 1, 1), "it ends, and is there");
    fixture.stop(&names[1]);
    fixture.settle();
    assert_eq!(counted(&fixture), (3, 1, 1), "it is gone, and two are new");
    fixture.apply("{apiVersion: v1, kind: Pod, metadata: {name: p, labels: {app: w}}, spec: {containers: [{name: a, image: x}]}}");
    assert_eq!(counted(&fixture), (4, 1, 1), "nobody controls this one");
    fixture.delete(&Key::new(Kind::PodDisruptionBudget, "default", "b"), None);
    assert!(
        fixture
            .snapshot()
            .protected_by(&Key::new(Kind::PodDisruptionBudget, "default", "b"))
            .is_none()
    );
}
