//! The objects that clients create.

use bosun_proto::meta_v1::ObjectMeta;
use bosun_proto::volumes::LOCAL_PROVISIONER;
use bosun_proto::{Key, Kind, Object};
use serde_json::{Value, json};

use crate::evidence::Submitted;
use crate::settings::LONGER_THAN_A_RUN;
use crate::world::{JOB, MEMBER, key_of};

/// A word that clients write into labels and into a Secret. No server may store it in plain text.
pub(crate) const WORD: &str = "sesame";
/// The role of the people who are let in.
pub(super) const EDIT: &str = "edit";
/// What the guest says to have made.
pub(super) const GUEST_MARK: &str = "sesame-guest";

/// The StorageClass that each cluster has. Claims that name no class get it, and their data goes with them.
pub(crate) const DEFAULT_CLASS: &str = "local";
/// A StorageClass whose volumes keep their data when their claim is deleted.
pub(super) const RETAINING_CLASS: &str = "retaining";
/// The claim that Jobs use, and the volume in their pods.
const DATA: &str = "data";

/// The label of the pods of a workload, with its name.
const APP: &str = "app";
/// The annotation of a template that tells releases apart.
const RELEASE: &str = "release";
/// The label of a register that holds its value.
const VALUE: &str = "value";
/// The label of a mark that says which request made it.
const MARK: &str = "made-by";

pub(crate) fn object(value: Value) -> Object {
    Object::from_any_json(value).expect("a manifest").0
}

/// A ConfigMap with these metadata in the namespace `default`: one of the smallest objects there are.
fn config_map(mut metadata: Value) -> Object {
    metadata["namespace"] = json!("default");
    object(json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata}))
}

/// An object under a name that the server chooses: made twice, it is there twice.
pub(super) fn mark(request: &str) -> Object {
    config_map(json!({"generateName": "mark-", "labels": {MARK: request}}))
}

/// Which request made an object, if it is a mark.
pub(crate) fn mark_of(object: &Object) -> Option<&str> {
    object.metadata().labels.get(MARK).map(String::as_str)
}

/// A register is a ConfigMap with a label.
pub(super) fn register(name: &str, value: u64) -> Object {
    config_map(json!({"name": name, "labels": {VALUE: value.to_string()}}))
}

/// The key of the register with this name.
pub(super) fn register_key(name: &str) -> Key {
    Key::new(Kind::ConfigMap, "default", name)
}

/// A Secret that has [`WORD`] in it.
pub(super) fn secret() -> Object {
    object(json!({
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": {"name": "secret", "namespace": "default"},
        "data": {"word": "c2VzYW1l"},
    }))
}

/// A person.
pub(super) fn user(name: &str) -> Object {
    object(json!({"apiVersion": "bosun.dev/v1", "kind": "User", "metadata": {"name": name}}))
}

/// Says that the key on the machine with this name is that of the person with the same name.
pub(super) fn credential(name: &str, user_uid: &str) -> Object {
    let owner = json!({"apiVersion": "bosun.dev/v1", "kind": "User", "name": name, "uid": user_uid});
    object(json!({
        "apiVersion": "bosun.dev/v1",
        "kind": "Credential",
        "metadata": {"name": key_of(name).to_string(), "ownerReferences": [owner]},
    }))
}

/// Gives a person the role [`EDIT`].
pub(super) fn editor(name: &str) -> Object {
    object(json!({
        "apiVersion": "rbac.authorization.k8s.io/v1",
        "kind": "RoleBinding",
        "metadata": {"name": name, "namespace": "default"},
        "roleRef": {"kind": "ClusterRole", "name": EDIT},
        "subjects": [{"kind": "User", "name": name}],
    }))
}

/// A patch that replaces a register's value if it is as expected.
pub(super) fn compare_and_set(expected: u64, new: u64) -> Value {
    let path = format!("/metadata/labels/{VALUE}");
    json!([
        {"op": "test", "path": path, "value": expected.to_string()},
        {"op": "replace", "path": path, "value": new.to_string()},
    ])
}

/// What a register holds.
pub(crate) fn value_of(register: &Object) -> Option<u64> {
    register.metadata().labels.get(VALUE)?.parse().ok()
}

fn template(app: &str, restart_policy: &str, command: &Value, environment: &Value) -> Value {
    json!({
        "metadata": {"labels": {APP: app}},
        "spec": {
            "restartPolicy": restart_policy,
            "containers": [{
                "name": "main",
                "image": "played",
                "command": command,
                "env": environment,
                "resources": {"requests": {"cpu": "100m"}},
            }],
        },
    })
}

/// Lets the container of a template write into the volume [`DATA`].
fn mount_data(template: &mut Value) {
    let mount = json!([{"name": DATA, "mountPath": "/data"}]);
    template["spec"]["containers"][0]["volumeMounts"] = mount;
}

/// Gives each pod of a Job an ephemeral clone of the claim `source`.
pub(super) fn add_clone(job: &mut Object, source: &str) {
    let mut spec = claim_spec();
    spec["dataSource"] = json!({"kind": "PersistentVolumeClaim", "name": source});
    let mut manifest = serde_json::to_value(&*job).expect("objects are JSON");
    let pod = &mut manifest["spec"]["template"]["spec"];
    pod["volumes"] = json!([{"name": DATA, "ephemeral": {"volumeClaimTemplate": {"spec": spec}}}]);
    pod["containers"][0]["volumeMounts"] = json!([{"name": DATA, "mountPath": crate::world::CLONE_PATH}]);
    *job = object(manifest);
}

/// The spec of a claim that names no class.
fn claim_spec() -> Value {
    json!({"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Mi"}}})
}

/// The claim that Jobs use, with the default class or another one.
pub(crate) fn claim(class: Option<&str>) -> Object {
    let mut spec = claim_spec();
    if let Some(class) = class {
        spec["storageClassName"] = json!(class);
    }
    object(json!({
        "apiVersion": "v1",
        "kind": "PersistentVolumeClaim",
        "metadata": {"name": DATA, "namespace": "default"},
        "spec": spec,
    }))
}

/// The StorageClass [`RETAINING_CLASS`].
pub(super) fn retaining_class() -> Object {
    object(json!({
        "apiVersion": "storage.k8s.io/v1",
        "kind": "StorageClass",
        "metadata": {"name": RETAINING_CLASS},
        "provisioner": LOCAL_PROVISIONER,
        "reclaimPolicy": "Retain",
    }))
}

/// A Job whose pods work for some milliseconds each, perhaps with the claim.
pub(super) fn job(name: &str, submitted: &Submitted, milliseconds: u64, has_claim: bool) -> Object {
    let command = json!(["work", milliseconds.to_string(), "0"]);
    let mut template = template(name, "Never", &command, &json!([{"name": JOB, "value": name}]));
    template["metadata"]["annotations"] = match milliseconds % 8 {
        0 => json!({"bosun.dev/on-node-loss": "stop"}),
        1 => json!({"bosun.dev/on-node-loss": "wait"}),
        2 => json!({"bosun.dev/on-node-loss": "pause", "bosun.dev/pause-limit": "1s"}),
        3 => json!({"bosun.dev/on-node-loss": "pause", "bosun.dev/node-loss-delay": "1s"}),
        4 => json!({"bosun.dev/on-node-loss": "stop", "bosun.dev/node-loss-delay": "2s"}),
        _ => json!({}),
    };
    if has_claim {
        mount_data(&mut template);
        let volume = json!({"name": DATA, "persistentVolumeClaim": {"claimName": DATA}});
        template["spec"]["volumes"] = json!([volume]);
    }
    object(json!({
        "apiVersion": "batch/v1",
        "kind": "Job",
        "metadata": {"name": name, "namespace": "default"},
        "spec": {
            "completions": submitted.completions,
            "parallelism": submitted.parallelism,
            "completionMode": if submitted.indexed { "Indexed" } else { "NonIndexed" },
            "activeDeadlineSeconds": LONGER_THAN_A_RUN.as_secs(),
            "ttlSecondsAfterFinished": LONGER_THAN_A_RUN.as_secs(),
            // Lost nodes count against it.
            "backoffLimit": 1_000,
            "template": template,
        },
    }))
}

/// A ReplicaSet whose pods run until they are told to stop.
pub(super) fn replica_set(name: &str, replicas: u64) -> Object {
    object(json!({
        "apiVersion": "apps/v1",
        "kind": "ReplicaSet",
        "metadata": {"name": name, "namespace": "default"},
        "spec": {
            "replicas": replicas,
            "selector": {"matchLabels": {APP: name}},
            "template": template(name, "Always", &json!(["serve"]), &json!([])),
        },
    }))
}

/// A Deployment of such pods.
pub(super) fn deployment(name: &str, replicas: u64) -> Object {
    object(json!({
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": name, "namespace": "default"},
        "spec": {
            "replicas": replicas,
            "selector": {"matchLabels": {APP: name}},
            "template": template(name, "Always", &json!(["serve"]), &json!([])),
        },
    }))
}

/// A Deployment with one replica, and the claim to which it writes. Its pods all have one name as a member, so none may overlap.
pub(super) fn database(name: &str) -> [Object; 2] {
    let mut manifest = deployment(name, 1).to_json();
    let template = &mut manifest["spec"]["template"];
    *template = stateful_set_manifest(name, 1)["spec"]["template"].take();
    mount_data(template);
    template["spec"]["volumes"] = json!([{"name": DATA, "persistentVolumeClaim": {"claimName": name}}]);
    template["spec"]["containers"][0]["env"] = json!([{"name": MEMBER, "value": name}]);
    let mut claim = claim(None);
    name.clone_into(&mut claim.metadata_mut().name);
    [claim, object(manifest)]
}

/// A StatefulSet of such pods. They are paused when their lease expires.
pub(super) fn stateful_set(name: &str, replicas: u64) -> Object {
    object(stateful_set_manifest(name, replicas))
}

/// A StatefulSet whose pods each have a claim of their own. They run on when their lease expires.
pub(crate) fn stateful_set_with_claims(name: &str, replicas: u64) -> Object {
    let mut set = stateful_set_manifest(name, replicas);
    mount_data(&mut set["spec"]["template"]);
    set["spec"]["volumeClaimTemplates"] = json!([{"metadata": {"name": DATA}, "spec": claim_spec()}]);
    object(set)
}

fn stateful_set_manifest(name: &str, replicas: u64) -> Value {
    let member = json!({"name": MEMBER, "valueFrom": {"fieldRef": {"fieldPath": "metadata.name"}}});
    let mut template = template(name, "Always", &json!(["serve"]), &json!([member]));
    template["spec"]["initContainers"] =
        json!([{"name": "prepare", "image": "played", "command": ["work", "20", "0"]}]);
    json!({
        "apiVersion": "apps/v1",
        "kind": "StatefulSet",
        "metadata": {"name": name, "namespace": "default"},
        "spec": {
            "replicas": replicas,
            "selector": {"matchLabels": {APP: name}},
            "template": template,
        },
    })
}

/// A LoadBalancer for the pods of a workload. All ask for the same port.
pub(super) fn service(name: &str) -> Object {
    object(json!({
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": {"name": name, "namespace": "default"},
        "spec": {"type": "LoadBalancer", "selector": {APP: name}, "ports": [{"port": 80}]},
    }))
}

/// A patch that gives a Deployment or a StatefulSet the template of this release.
pub(super) fn release(number: u64) -> Value {
    let template = json!({"metadata": {"annotations": {RELEASE: number.to_string()}}});
    json!({"spec": {"template": template}})
}

/// The release that a template or a pod is of. There is none before the first patch.
pub(super) fn release_of(metadata: &ObjectMeta) -> Option<&str> {
    metadata.annotations.get(RELEASE).map(String::as_str)
}

/// Whether these are the metadata of a pod that belongs to the workload of this name.
pub(super) fn is_pod_of(metadata: &ObjectMeta, name: &str) -> bool {
    metadata.labels.get(APP).is_some_and(|app| app == name)
}

/// A CronJob that is due every so many seconds.
pub(super) fn cron_job(name: &str, seconds: u64) -> Object {
    let command = json!(["work", "100", "0"]);
    object(json!({
        "apiVersion": "batch/v1",
        "kind": "CronJob",
        "metadata": {"name": name, "namespace": "default"},
        "spec": {
            "schedule": format!("@every {seconds}s"),
            "successfulJobsHistoryLimit": 1_000,
            "failedJobsHistoryLimit": 1_000,
            "jobTemplate": {"spec": {
                "template": template(name, "Never", &command, &json!([])),
                "backoffLimit": 1_000,
            }},
        },
    }))
}
