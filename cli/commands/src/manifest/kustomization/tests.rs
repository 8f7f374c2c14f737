//! What becomes of Kustomizations as objects, and the messages about them. `recorded_tests.rs` compares the documents with Kustomize.

#![expect(clippy::disallowed_methods, reason = "the tests need files of their own")]

use super::*;
use crate::failure::render;
use serde_json::{Value, json};

const JOB: &str = "apiVersion: batch/v1\nkind: Job\nmetadata: {name: j}\nspec:\n  template:\n    spec:\n      containers:\n      - {name: a, image: \"a:1\", command: [run], envFrom: [{configMapRef: {name: cfg}}]}\n";
const SET: &str = "apiVersion: apps/v1\nkind: ReplicaSet\nmetadata: {name: web}\nspec:\n  selector: {matchLabels: {app: web}}\n  template:\n    metadata: {labels: {app: web}}\n    spec: {containers: [{name: a, image: \"a:1\"}]}\n";
const BASE: &str = "resources: [job.yaml, set.yaml]\nnamePrefix: b-\nconfigMapGenerator: [{name: cfg, literals: [a=1, b=2]}]\n";

/// The objects of the Kustomization with this text, or what is wrong with it. The folder `base` has another one, and `more` is a file beside
/// it.
fn load_with(kustomization: &str, more: &str) -> Result<Vec<Value>, String> {
    let folder = tempfile::tempdir().unwrap();
    let base = folder.path().join("base");
    std::fs::create_dir(&base).unwrap();
    for (name, text) in [
        ("base/job.yaml", JOB),
        ("base/set.yaml", SET),
        ("base/kustomization.yml", BASE),
        ("more", more),
        ("kustomization.yaml", kustomization),
    ] {
        std::fs::write(folder.path().join(name), text).unwrap();
    }
    let namespace = Namespace {
        name: "default",
        explicit: false,
    };
    let manifests = layer::build_top(folder.path()).and_then(|output| {
        let manifests = manifests(output.documents, namespace, Purpose::Apply);
        manifests.checked(Purpose::Apply, || "no object in it".to_owned())
    });
    let manifests = manifests.map_err(|error| render(&error))?;
    let objects = manifests.objects.into_iter();
    Ok(objects.map(|manifest| manifest.json).collect())
}

fn load(kustomization: &str) -> Vec<Value> {
    load_with(kustomization, "").unwrap()
}

fn object(objects: &[Value], kind: &str) -> Value {
    let mut found = objects.iter().filter(|object| object["kind"] == kind);
    found.next().cloned().unwrap_or_default()
}

fn names(objects: &[Value]) -> String {
    let name = |object: &Value| {
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let metadata = &object["metadata"];
        format!(
            "{} {}/{}",
            text(&object["kind"]),
            text(&metadata["namespace"]),
            text(&metadata["name"])
        )
    };
    objects.iter().map(name).collect::<Vec<_>>().join(", ")
}

#[test]
fn resources_are_patched() {
    for patch in [
        "patches:\n- patch: |\n    kind: Job\n    metadata: {name: j}\n    spec: {template: {spec: {containers: [{name: a, image: \"a:2\"}]}}}\nresources: [base]\n",
        "resources: [base]\npatches:\n- target: {kind: Job}\n  patch: '[{op: replace, path: /spec/template/spec/containers/0/image, value: \"a:2\"}]'\n",
        "resources: [base]\npatchesStrategicMerge:\n- |\n  kind: Job\n  metadata: {name: b-j}\n  spec: {template: {spec: {containers: [{name: a, image: \"a:2\"}]}}}\n",
        "resources: [base]\npatchesJson6902:\n- target: {kind: Job, name: j}\n  patch: '[{op: replace, path: /spec/template/spec/containers/0/image, value: \"a:2\"}]'\n",
        "resources: [base]\nimages: [{name: a, newTag: \"2\"}]\n",
    ] {
        let job = object(&load(patch), "Job");
        let container = &job["spec"]["template"]["spec"]["containers"][0];
        assert!(
            container["image"] == "a:2" && container["command"][0] == "run",
            "{patch}{container}"
        );
    }
    let without_job =
        load("resources: [base]\npatches: [{patch: \"{kind: Job, metadata: {name: j}, $patch: delete}\"}]\n");
    assert!(object(&without_job, "Job").is_null());
}

#[test]
fn references_follow_names_through_all_layers() {
    let objects = load(
        "resources: [base]\nnamespace: shop\nnameSuffix: -v1\nconfigMapGenerator: [{name: cfg, behavior: merge, literals: [b=3, c=4]}]\n",
    );
    assert_eq!(
        names(&objects),
        "ConfigMap shop/b-cfg-v1-fbcmkbc66h, ReplicaSet shop/b-web-v1, Job shop/b-j-v1"
    );
    let container = object(&objects, "Job")["spec"]["template"]["spec"]["containers"][0].clone();
    assert_eq!(
        container["envFrom"][0]["configMapRef"]["name"],
        "b-cfg-v1-fbcmkbc66h"
    );
}

#[test]
fn bindings_follow_their_service_accounts() {
    let binding = "apiVersion: v1\nkind: ServiceAccount\nmetadata: {name: robot}\n---\napiVersion: rbac.authorization.k8s.io/v1\nkind: RoleBinding\nmetadata: {name: robot}\n\
                   roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: view}\nsubjects:\n- {kind: ServiceAccount, name: robot, namespace: default}\n\
                   - {kind: ServiceAccount, name: default, namespace: default}\n";
    let objects = load_with("resources: [more]\nnamespace: shop\nnamePrefix: a-\n", binding).unwrap();
    let account = |name: &str| json!({"kind": "ServiceAccount", "name": name, "namespace": "shop"});
    let subjects = object(&objects, "RoleBinding")["subjects"].clone();
    assert_eq!(subjects, json!([account("a-robot"), account("default")]));
}

#[test]
fn labels_reach_templates_and_selectors() {
    for (fields, in_template, in_selector) in [
        ("commonLabels: {l: m}", true, true),
        ("labels: [{pairs: {l: m}, includeSelectors: true}]", true, true),
        ("labels: [{pairs: {l: m}, includeTemplates: true}]", true, false),
        ("labels: [{pairs: {l: m}}]", false, false),
    ] {
        let objects = load(&format!(
            "resources: [base]\n{fields}\ncommonAnnotations: {{note: x}}\n"
        ));
        let set = object(&objects, "ReplicaSet");
        let template = &set["spec"]["template"]["metadata"];
        assert_eq!(set["metadata"]["labels"]["l"], "m", "{fields}");
        assert_eq!(template["labels"]["l"] == "m", in_template, "{fields}");
        assert_eq!(template["annotations"]["note"], "x", "{fields}");
        let selector = &set["spec"]["selector"]["matchLabels"];
        assert_eq!(selector["l"] == "m", in_selector, "{fields}");
        // A Job finds its pods by itself.
        assert!(object(&objects, "Job")["spec"]["selector"].is_null(), "{fields}");
    }
}

#[test]
fn generated_names_are_those_of_kubectl() {
    let long = format!(
        "secretGenerator: [{{name: s, literals: [u=admin, long.txt={}]}}]",
        "a".repeat(100)
    );
    for (generator, expected) in [
        (
            "configMapGenerator: [{name: c, literals: [FOO=Bar]}]",
            "ConfigMap default/c-42cfbf598f",
        ),
        (
            "configMapGenerator: [{name: c, envs: [more]}]",
            "ConfigMap default/c-42cfbf598f",
        ),
        (
            "secretGenerator: [{name: s, literals: [username=admin, \"password='secret'\"]}]",
            "Secret default/s-8c5228dkb9",
        ),
        (long.as_str(), "Secret default/s-mtm4tc4f86"),
        (
            "generatorOptions: {disableNameSuffixHash: true}\nconfigMapGenerator: [{name: c, files: [x=more]}]",
            "ConfigMap default/c",
        ),
    ] {
        let objects = load_with(generator, "# a comment\nFOO=Bar\n").unwrap();
        assert_eq!(names(&objects), expected, "{generator}");
    }
}

#[test]
fn a_refused_kind_does_not_keep_the_others_back() {
    let absent = "apiVersion: v1\nkind: ComponentStatus\nmetadata: {name: s}\n";
    let kustomization = "resources: [more, base]\npatches: [{patch: \"{kind: ComponentStatus, metadata: {name: s}, spec: {a: b}}\"}]\nreplicas: [{name: web, count: 5}]\n";
    let objects = load_with(kustomization, absent).unwrap();
    assert_eq!(object(&objects, "ReplicaSet")["spec"]["replicas"], 5);
    let told = load_with("resources: [more]\n", absent).unwrap_err();
    assert!(told.contains("ComponentStatus s not applied"), "{told}");
}

#[test]
fn a_deleted_object_of_an_absent_kind_is_not_refused() {
    let absent = "apiVersion: v1\nkind: ComponentStatus\nmetadata: {name: s}\n";
    let patch = "patches: [{patch: \"{apiVersion: v1, kind: ComponentStatus, metadata: {name: s}, $patch: delete}\"}]";
    let told = load_with(&format!("resources: [more]\n{patch}\n"), absent).unwrap_err();
    assert_eq!(told, "no object in it");
}

#[test]
fn finished_objects_are_checked_with_their_lines() {
    let pod = "apiVersion: v1\nkind: Pod\nmetadata: {name: p}\nspec:\n  hostname: a\n  nodeNam: b\n";
    let told = load_with("resources: [more]\nnamePrefix: a-\n", pod).unwrap_err();
    assert!(
        told.contains("more:6: Pod a-p not applied: spec.nodeNam: unknown field"),
        "{told}"
    );
    let patch =
        "patches: [{target: {kind: Pod}, patch: '- {op: move, from: /spec/nodeNam, path: /spec/nodeName}'}]";
    let objects = load_with(&format!("resources: [more]\n{patch}\n"), pod).unwrap();
    assert_eq!(objects[0]["spec"]["nodeName"], "b");
}

#[test]
fn cluster_scoped_kinds_of_bosun_get_no_namespace() {
    let user = "apiVersion: bosun.dev/v1\nkind: User\nmetadata: {name: u}\n";
    let objects = load_with("resources: [more]\nnamespace: shop\n", user).unwrap();
    assert_eq!(names(&objects), "User /u");
}

/// Kustomize prints `"2"` and `"0.5"` here.
#[test]
fn a_quantity_is_the_same_with_and_without_quotes() {
    let pod = |limits: &str| {
        format!(
            "{{apiVersion: v1, kind: Pod, metadata: {{name: a}}, spec: {{containers: [{{name: a, resources: {{limits: {limits}}}}}]}}}}"
        )
    };
    let patched = |limits: &str| {
        let text = format!("resources: [more]\npatches: [{{patch: '{}'}}]\n", pod(limits));
        let mut objects = load_with(&text, &pod(r#"{cpu: "1", memory: "1"}"#)).unwrap();
        bosun_proto::Object::from_json(objects.remove(0)).unwrap().0
    };
    assert_eq!(
        patched("{cpu: 0.5, memory: 2}"),
        patched(r#"{cpu: "0.5", memory: "2"}"#)
    );
}

#[test]
fn what_would_be_missing_is_refused() {
    for (text, expected) in [
        (
            "resources: [base]\nvars: []\n",
            "kustomization.yaml:2: vars: Bosun does not know this field",
        ),
        ("resources: [nothing.yaml]\n", "neither a file nor a folder"),
        ("resources: [\"https://example.org/x\"]\n", "over the network"),
        (
            "resources: [base]\npatches: [{patch: '[{op: remove, path: /spec}]'}]\n",
            "needs a target",
        ),
        (
            "resources: [base]\npatches: [{patch: \"{kind: Pod, metadata: {name: x}}\"}]\n",
            "no resource is the Pod",
        ),
        (
            "resources: [base]\npatches: [{target: {name: \"a[0-9]\"}, patch: \"{}\"}]\n",
            "only names",
        ),
        (
            "resources: [base]\nreplicas: [{name: x, count: 1}]\n",
            "is called \"x\"",
        ),
        (
            "resources: [base, base/job.yaml, base/job.yaml]\n",
            "the same name",
        ),
        ("resources: [base]\nnamePrefix: 1\n", "write it in quotes"),
        (
            "configMapGenerator: [{name: c, files: [/proc/version]}]\n",
            "not in the folder",
        ),
        (
            "configMapGenerator: [{name: c, behavior: merge, literals: [a=b]}]\n",
            "no such ConfigMap",
        ),
        ("resources: []\n", "no object in it"),
    ] {
        let told = load_with(text, "").unwrap_err();
        assert!(told.contains(expected), "{text}: {told}");
    }
}
