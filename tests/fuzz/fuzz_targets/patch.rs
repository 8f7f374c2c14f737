//! Patches of each type, and server-side apply, on a pod that has a little of everything.
#![no_main]

use std::sync::LazyLock;

use bosun_core::admission::{Patch, PatchType, ServerSideApply, patched, server_side_apply};
use bosun_core::managed_fields::FieldManager;
use bosun_core::stamp::Stamp;
use bosun_core::state::{Command, Machine, NO_REQUEST, Snapshot, Write};
use bosun_core::unknown_fields::UnknownFields;
use bosun_proto::{Object, Time};
use libfuzzer_sys::fuzz_target;
use serde_json::json;

static POD: LazyLock<Object> = LazyLock::new(|| {
    let container = json!({
        "name": "c", "image": "i", "env": [{"name": "A", "value": "1"}], "ports": [{"containerPort": 1}],
        "resources": {"limits": {"cpu": "1"}}, "volumeMounts": [{"name": "v", "mountPath": "/v"}],
    });
    let fields = json!({"f:metadata": {"f:labels": {"f:a": {}}}, "f:spec": {"f:containers": {"k:{\"name\":\"c\"}": {"f:image": {}}}}});
    let pod = json!({
        "apiVersion": "v1", "kind": "Pod",
        "metadata": {
            "name": "a", "namespace": "default", "labels": {"a": "b"}, "finalizers": ["a/b"],
            "managedFields": [{"manager": "m", "operation": "Apply", "apiVersion": "v1", "fieldsType": "FieldsV1", "fieldsV1": fields}],
        },
        "spec": {"containers": [container], "volumes": [{"name": "v", "emptyDir": {}}], "tolerations": [{"key": "k"}]},
        "status": {"conditions": [{"type": "Ready", "status": "True"}]},
    });
    Object::from_json(pod).expect("a pod").0
});

static STATE: LazyLock<Snapshot> = LazyLock::new(|| {
    let namespace = json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "default"}});
    let (namespace, _) = Object::from_json(namespace).expect("a namespace");
    let mut machine = Machine::default();
    machine.execute(Command {
        request_id: NO_REQUEST,
        time: Time::from_seconds(1_700_000_000),
        writes: vec![Write::Create(namespace), Write::Create(POD.clone())],
    });
    assert!(
        machine.snapshot().get(&POD.key()).is_some(),
        "there is something to change"
    );
    machine.snapshot()
});

fuzz_target!(|document: &[u8]| {
    for patch_type in [PatchType::Json, PatchType::Merge, PatchType::Strategic] {
        let patch = Patch {
            patch_type,
            document,
            unknown_fields: UnknownFields::Warn,
            other_uid_is_invalid: true,
            is_for_older_autoscaler: false,
        };
        drop(patched(&POD, &patch));
    }
    let Ok(document) = serde_json::from_slice(document) else {
        return;
    };
    for force in [false, true] {
        let request = ServerSideApply {
            key: &POD.key(),
            document: &document,
            manager: &FieldManager::new("m"),
            force,
        };
        let mut entropy = || 7;
        let mut stamp = Stamp {
            now: Time::from_seconds(1_800_000_000),
            entropy: &mut entropy,
        };
        drop(server_side_apply(&STATE, &request, &mut stamp));
    }
});
