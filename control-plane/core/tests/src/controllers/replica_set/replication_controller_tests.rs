//! Where ReplicationControllers differ from ReplicaSets, and that the other components know them.

use bosun_core::kinds::{pod, replication_controller};
use bosun_core::{admission, problems};
use bosun_proto::core_v1::ReplicationController;
use bosun_proto::{Key, Kind, Resource};
use serde_json::json;

use crate::Fixture;

const KIND: Kind = Kind::ReplicationController;
const WEB: &str = "
apiVersion: v1
kind: ReplicationController
metadata: {name: web}
spec: {replicas: 3, template: {metadata: {labels: {app: web}}, spec: {containers: [{name: main, image: web}]}}}
";

fn with(manifest: &str) -> Fixture {
    let mut fixture = Fixture::with_node();
    fixture.apply(manifest);
    fixture.apply(WEB);
    fixture.settle();
    fixture
}

#[test]
fn it_adopts_pods_releases_them_with_a_new_selector_and_leaves_them_when_deleted() {
    let mut fixture = with(
        "{apiVersion: v1, kind: Pod, metadata: {name: a, labels: {app: web}}, spec: {containers: [{name: a, image: a}]}}",
    );
    let counts = |fixture: &Fixture| {
        (
            fixture.pods_of(KIND, "web").len(),
            fixture.pods().into_iter().filter(pod::is_active).count(),
        )
    };
    assert_eq!(counts(&fixture), (3, 3));
    assert_eq!(fixture.reasons(KIND, "web"), ["SuccessfulCreate"]);
    fixture.apply(&WEB.replace("app: web", "app: new"));
    fixture.settle();
    assert_eq!(counts(&fixture), (3, 6));
    fixture.delete(&Key::new(KIND, "default", "web"), None);
    fixture.settle();
    assert_eq!(counts(&fixture), (0, 6));
}

#[test]
fn it_waits_at_a_quota_and_says_so() {
    let mut fixture = with(
        "{apiVersion: v1, kind: ResourceQuota, metadata: {name: q}, spec: {hard: {pods: 2, replicationcontrollers: 1}}}",
    );
    assert!(
        fixture
            .try_apply(&WEB.replace("web", "second"))
            .unwrap_err()
            .contains("quota")
    );
    let web = fixture.get::<ReplicationController>("web");
    let status = replication_controller::status(&web);
    assert_eq!(
        (status.replicas, &*status.conditions[0].r#type),
        (2, "ReplicaFailure")
    );
    assert!(problems::uncreated_pods(&fixture.snapshot(), &web.into()).is_some());
    let (quota, more) = (
        Key::new(Kind::ResourceQuota, "default", "q"),
        json!({"spec": {"hard": {"pods": 3}}}),
    );
    fixture.try_patch(&quota, &more, admission::update).unwrap();
    fixture.settle();
    let status = fixture.get::<ReplicationController>("web").status.unwrap();
    assert_eq!((status.replicas, status.conditions.len()), (3, 0));
}

#[test]
fn a_budget_counts_its_replicas() {
    let mut fixture = with(
        "{apiVersion: policy/v1, kind: PodDisruptionBudget, metadata: {name: b}, spec: {maxUnavailable: 1, selector: {}}}",
    );
    let pods = fixture.pod_names();
    for name in &pods {
        fixture.run(name);
    }
    fixture.settle();
    fixture.try_evict(&pods[0]).unwrap();
    fixture.try_evict(&pods[1]).unwrap_err();
}

#[test]
fn its_pods_run_on_when_their_node_is_cut_off() {
    let mut fixture = Fixture::with_node();
    fixture.apply(WEB);
    fixture.settle();
    let pod = &fixture.pods()[0];
    assert!(!bosun_proto::node_loss::is_fenced(pod), "{}", pod.key());
}
