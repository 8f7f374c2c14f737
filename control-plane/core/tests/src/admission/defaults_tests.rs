//! What the system adds to namespaces, pods and templates, and when it takes that back.

use bosun_core::admission::{ServerSideApply, default_account, server_side_apply};
use bosun_core::kinds::pod;
use bosun_core::managed_fields::FieldManager;
use bosun_core::root_ca;
use bosun_proto::apps_v1::Deployment;
use bosun_proto::core_v1::{ConfigMap, Event};
use bosun_proto::{Key, Kind, Resource as _};
use serde_json::json;

use crate::Fixture;

#[test]
fn each_namespace_with_room_gets_its_account_once() {
    let mut fixture = Fixture::default();
    fixture.apply("{apiVersion: v1, kind: Namespace, metadata: {name: other}}");
    fixture.apply("{apiVersion: v1, kind: ResourceQuota, metadata: {name: q}, spec: {hard: {count/serviceaccounts: 0}}}");
    let writes = default_account::writes(&fixture.snapshot());
    let namespaces: Vec<_> = writes.iter().map(|write| write.key().namespace).collect();
    assert_eq!(namespaces, ["other"]);
    fixture.must(writes);
    assert!(default_account::writes(&fixture.snapshot()).is_empty());
}

#[test]
fn the_pod_or_else_the_account_or_else_the_cluster_asks_for_the_default_token() {
    for (by_pod, by_account, by_cluster, expected) in [
        ("null", "null", "", ""),
        ("true", "false", "", "default"),
        ("null", "true", "", "default"),
        ("null", "null", "true", "default"),
        ("null", "false", "true", ""),
        ("false", "true", "true", ""),
        ("true, serviceAccount: robot", "true", "true", "robot"),
    ] {
        let mut fixture = Fixture::default();
        let spec = format!(
            "{{automountServiceAccountToken: {by_pod}, restartPolicy: Never, containers: [{{name: c, image: i}}]}}"
        );
        let single = format!("{{apiVersion: v1, kind: Pod, metadata: {{name: p}}, spec: {spec}}}");
        for manifest in [
            format!(
                "{{apiVersion: v1, kind: Namespace, metadata: {{name: kube-system, annotations: {{bosun.dev/default-tokens: '{by_cluster}'}}}}}}"
            ),
            format!(
                "{{apiVersion: v1, kind: ServiceAccount, metadata: {{name: default}}, automountServiceAccountToken: {by_account}}}"
            ),
            format!(
                "{{apiVersion: batch/v1, kind: Job, metadata: {{name: j}}, spec: {{template: {{spec: {spec}}}}}}}"
            ),
            // The manifest can replace its pod, although it lacks the name of the account.
            single.clone(),
            single,
        ] {
            fixture.apply(&manifest);
        }
        fixture.settle();
        let pods = fixture.pods();
        let accounts: Vec<&str> = pods
            .iter()
            .map(pod::spec)
            .map(|spec| {
                if pod::wants_api_access(spec, None) {
                    spec.service_account_name.as_str()
                } else {
                    ""
                }
            })
            .collect();
        assert_eq!(accounts, [expected; 2], "{by_pod}, {by_account}, {by_cluster}");
    }
}

#[test]
fn an_emptied_root_certificate_is_filled_and_that_of_a_user_stays() {
    for (fields, expected) in [
        ("data: {}", "ours"),
        ("data: {ca.crt: ''}", "ours"),
        ("data: {ca.crt: theirs}", "theirs"),
        ("data: {ca.crt: ''}, immutable: true", ""),
    ] {
        let mut fixture = Fixture::default();
        fixture.apply(&format!(
            "{{apiVersion: v1, kind: ConfigMap, metadata: {{name: kube-root-ca.crt}}, {fields}}}"
        ));
        for write in root_ca::writes(&fixture.snapshot(), "ours") {
            fixture.must(vec![write]);
        }
        assert_eq!(
            fixture.get::<ConfigMap>("kube-root-ca.crt").data["ca.crt"],
            expected
        );
    }
}

/// Applies a Deployment. Returns [`deployed`].
fn deploy(fixture: &mut Fixture, of_pod: &str, of_port: &str) -> (i64, i32) {
    fixture.apply(&format!(
        "{{apiVersion: apps/v1, kind: Deployment, metadata: {{name: d}}, spec: {{selector: {{matchLabels: {{a: b}}}}, template: {{\
         metadata: {{labels: {{a: b}}}}, spec: {{containers: [{{name: c, image: i, ports: [{{containerPort: 80, {of_port}}}]}}], {of_pod}}}}}}}}}"
    ));
    fixture.settle();
    deployed(fixture)
}

/// The generation of the Deployment, and the `hostPort` of its template.
fn deployed(fixture: &Fixture) -> (i64, i32) {
    let deployment = fixture.get::<Deployment>("d");
    let generation = deployment.metadata().generation;
    let spec = deployment.spec.unwrap().template.clone().unwrap().spec.unwrap();
    (generation, spec.containers[0].ports[0].host_port)
}

#[test]
fn only_pods_get_host_ports_from_the_host_network() {
    let mut fixture = Fixture::default();
    assert_eq!(deploy(&mut fixture, "hostNetwork: true", ""), (1, 0));
    assert_eq!(pod::spec(&fixture.pods()[0]).containers[0].ports[0].host_port, 80);
}

#[test]
fn host_ports_that_a_release_has_stored_cause_no_rollout() {
    let mut fixture = Fixture::default();
    deploy(&mut fixture, "hostNetwork: true", "hostPort: 80");
    assert_eq!(deploy(&mut fixture, "hostNetwork: true", ""), (1, 80));
    assert_eq!(deploy(&mut fixture, "", ""), (2, 0));
}

#[test]
fn stored_host_ports_end_with_the_host_network_unless_the_manifest_has_them() {
    let mut fixture = Fixture::default();
    let (without, with) = (
        json!({"containerPort": 80}),
        json!({"containerPort": 80, "hostPort": 80}),
    );
    for (host_network, port, expected) in [
        (true, &with, (1, 80)),
        (true, &without, (1, 80)),
        (false, &without, (2, 0)),
        (true, &without, (3, 0)),
        (false, &with, (4, 80)),
    ] {
        let spec = json!({"hostNetwork": host_network, "containers": [{"name": "c", "image": "i", "ports": [port]}]});
        let template = json!({"metadata": {"labels": {"a": "b"}}, "spec": spec});
        let spec = json!({"selector": {"matchLabels": {"a": "b"}}, "template": template});
        let request = ServerSideApply {
            key: &Key::new(Kind::Deployment, "default", "d"),
            document: &json!({"apiVersion": "apps/v1", "kind": "Deployment", "spec": spec}),
            manager: &FieldManager::new("bosun"),
            force: true,
        };
        let snapshot = fixture.snapshot();
        let admitted = fixture.stamp(|stamp| server_side_apply(&snapshot, &request, stamp));
        fixture.must(admitted.unwrap().writes);
        assert_eq!(deployed(&fixture), expected);
    }
}

#[test]
fn a_changed_event_keeps_its_generation() {
    let mut fixture = Fixture::default();
    let [first, second] = ["a", "b"].map(|message| {
        fixture.apply(&format!(
            "{{apiVersion: v1, kind: Event, metadata: {{name: e}}, involvedObject: {{namespace: default}}, message: {message}}}"
        ));
        fixture.get::<Event>("e").metadata().generation
    });
    assert_eq!(first, second);
}
