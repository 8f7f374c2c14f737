//! Nodes that have both images and host processes: which pods they get, and what admission says about those pods.

use bosun_core::admission::warnings;
use bosun_core::kinds::pod;
use bosun_core::state::Write;
use bosun_proto::Resource;
use bosun_proto::core_v1::Pod;
use bosun_proto::pod_runtime::{
    BUILTIN_RUNTIME, CANNOT_RUN_IMAGES, FROM_IMAGE, IMAGE_ADDRESSES, IMAGE_ISOLATION, MIXED_RUNTIME,
};
use serde_json::json;

use crate::{Fixture, objects_from_yaml};

fn with_node(runtime: &str, features: &[&str]) -> Fixture {
    let mut fixture = Fixture::default();
    add_node(&mut fixture, "n", runtime, features);
    fixture
}

fn add_node(fixture: &mut Fixture, name: &str, runtime: &str, features: &[&str]) {
    let node = format!(
        "{{apiVersion: v1, kind: Node, metadata: {{name: {name}}}, status: {{allocatable: {{pods: 9}}, declaredFeatures: {features:?}, \
         conditions: [{{type: Ready, status: 'True'}}], nodeInfo: {{containerRuntimeVersion: '{runtime}://1'}}}}}}"
    );
    fixture.must(vec![Write::Create(objects_from_yaml(&node).unwrap().remove(0))]);
}

/// Creates three replicas with port 80. Returns the warnings.
fn deploy(fixture: &mut Fixture, of_container: &str, class: &str) -> String {
    let manifest = format!(
        "{{apiVersion: apps/v1, kind: Deployment, metadata: {{name: web, namespace: default}}, spec: {{replicas: 3, \
         selector: {{matchLabels: {{a: b}}}}, template: {{metadata: {{labels: {{a: b}}}}, spec: {{{class} \
         containers: [{{name: c, image: nginx, {of_container} ports: [{{containerPort: 80}}]}}]}}}}}}}}"
    );
    let created = fixture.create(objects_from_yaml(&manifest).unwrap().remove(0));
    warnings(&fixture.snapshot(), &created).join("\n")
}

fn placed(fixture: &mut Fixture) -> Vec<bosun_proto::Key> {
    fixture.settle();
    fixture
        .pods()
        .iter()
        .filter(|pod| !pod::needs_node(pod))
        .map(Resource::key)
        .collect()
}

#[test]
fn placement_and_warnings_follow_from_how_the_node_would_run_the_pod() {
    let (mixed, builtin) = (
        &[MIXED_RUNTIME, IMAGE_ADDRESSES][..],
        &[BUILTIN_RUNTIME, IMAGE_ADDRESSES][..],
    );
    let (command, privileged) = (
        "command: [x],",
        "command: [x], securityContext: {privileged: true},",
    );
    let (image, host) = ("runtimeClassName: bosun-image,", "runtimeClassName: bosun-host,");
    for case @ (runtime, features, of_container, class, count, warning) in [
        ("process", mixed, "", "", 3, ""),
        ("process", &[MIXED_RUNTIME], "", "", 1, ""),
        ("process", mixed, command, "", 1, ""),
        ("process", mixed, privileged, "", 1, "in a host process"),
        ("process", mixed, privileged, image, 3, ""),
        ("process", builtin, privileged, "", 3, ""),
        ("process", builtin, command, host, 1, ""),
        ("process", &[], command, "", 1, "image is ignored"),
        ("process", &[], command, image, 0, "fits no node"),
        ("docker", &[], command, image, 3, ""),
        ("docker", &[], command, host, 0, "fits no node"),
    ] {
        let mut fixture = with_node(runtime, features);
        let told = deploy(&mut fixture, of_container, class);
        assert!(
            told.contains(warning) && told.is_empty() == warning.is_empty(),
            "{case:?}: {told}"
        );
        assert_eq!(placed(&mut fixture).len(), count, "{case:?}");
    }
}

#[test]
fn a_node_that_cannot_run_images_gets_only_pods_that_may_do_without() {
    let command = "command: [x],";
    for case @ (runtime, of_container, class, count) in [
        (MIXED_RUNTIME, "", "", 0),
        (MIXED_RUNTIME, command, "runtimeClassName: bosun-image,", 0),
        (MIXED_RUNTIME, command, "", 1),
        (BUILTIN_RUNTIME, command, "", 0),
        (BUILTIN_RUNTIME, command, "runtimeClassName: bosun-host,", 1),
    ] {
        let mut fixture = with_node("process", &[runtime, CANNOT_RUN_IMAGES]);
        deploy(&mut fixture, of_container, class);
        assert_eq!(placed(&mut fixture).len(), count, "{case:?}");
    }
}

#[test]
fn a_pod_that_may_need_its_image_prefers_a_node_that_can_run_it() {
    let mut fixture = with_node("process", &[MIXED_RUNTIME, CANNOT_RUN_IMAGES]);
    add_node(
        &mut fixture,
        "fit",
        "process",
        &[BUILTIN_RUNTIME, IMAGE_ADDRESSES],
    );
    deploy(&mut fixture, "command: [x],", "");
    fixture.settle();
    assert_eq!(fixture.snapshot().pods_on("fit").count(), 3);
}

#[test]
fn a_pod_says_why_it_shares_the_ports_of_its_node() {
    for (of_container, reason) in [("", "needs root"), ("command: [x],", "as processes")] {
        let mut fixture = with_node("process", &[MIXED_RUNTIME]);
        deploy(&mut fixture, of_container, "");
        fixture.settle();
        let pods = fixture.pods();
        let waiting = pods.iter().find(|pod| pod::needs_node(pod)).unwrap();
        let message = &waiting.status.as_ref().unwrap().conditions[0].message;
        assert!(message.contains(reason), "{message}");
    }
}

#[test]
fn a_pod_frees_its_ports_when_the_agent_gives_it_its_image() {
    let mut fixture = with_node("process", &[MIXED_RUNTIME, IMAGE_ADDRESSES]);
    deploy(&mut fixture, "command: [nginx],", "");
    let first = placed(&mut fixture).remove(0);
    let stored = fixture.get::<Pod>(&first.name);
    let mut decided = Pod::clone(&stored);
    let condition = serde_json::from_value(json!({"type": FROM_IMAGE, "status": "True"})).unwrap();
    pod::set_condition(decided.status.get_or_insert_default(), condition);
    fixture.must(vec![Write::replace(&stored.into(), decided)]);
    assert_eq!(placed(&mut fixture).len(), 2);
}

#[test]
fn a_level_needs_isolated_images_and_servers_that_tell_agents_of_it() {
    for (features, count) in [
        (&[MIXED_RUNTIME, IMAGE_ADDRESSES][..], 0),
        (&[MIXED_RUNTIME, IMAGE_ADDRESSES, IMAGE_ISOLATION], 3),
    ] {
        let mut fixture = with_node("process", features);
        fixture.apply(
            "{apiVersion: v1, kind: Namespace, metadata: {name: default, labels: {pod-security.kubernetes.io/enforce: baseline}}}",
        );
        assert!(
            deploy(&mut fixture, "command: [x],", "runtimeClassName: bosun-host,").contains("is ignored")
        );
        assert_eq!(placed(&mut fixture).len(), count);
    }
}
