//! Compares our schema with upstream's. For JSON, the crate k8s-openapi gives an object of every kind in which every field is
//! set. For the binary form, `fields.txt` lists the number and type of every field.

mod full;

use std::collections::{BTreeMap, BTreeSet};

use bosun_proto::{FILE_DESCRIPTOR_SET, Kind, Object, events_v1};
use k8s_openapi::api::batch::v1 as open_batch;
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions;
use k8s_openapi::kube_aggregator::pkg::apis::apiregistration;
use prost::Message;
use prost_types::field_descriptor_proto::{Label, Type};
use prost_types::{DescriptorProto, FieldDescriptorProto, FileDescriptorSet, MessageOptions};
use serde::{Deserialize, Serialize};
use serde_json::json;

/// The messages of Kubernetes 1.35 with their fields. Its first lines say where they are from.
const UPSTREAM: &str = include_str!("fields.txt");

/// A message of k8s.io.api, one of its fields, and the number of this field.
type Field = (&'static str, &'static str, i32);

/// Fields of Kubernetes 1.36 and 1.37, which k8s-openapi has and fields.txt (1.35) does not. The numbers are upstream's: its
/// files generated.proto of core/v1 and batch/v1 soon after the release of 1.37.0 (kubernetes at 121460de and fde22c3f), and
/// that of scheduling/v1alpha3 of the same time. Those of autoscaling/v2 and storage/v1 are from kubernetes/api at 10b39a39.
/// A field must leave this list when fields.txt has it.
const NEWER: [Field; 72] = [
    (
        "autoscaling.v2.HorizontalPodAutoscalerCondition",
        "observedGeneration",
        6,
    ),
    ("storage.v1.CSIDriverSpec", "preventPodSchedulingIfMissing", 11),
    ("storage.v1.CSINode", "status", 3),
    ("storage.v1.CSINodeStatus", "storageHealth", 1),
    ("storage.v1.StorageHealth", "name", 1),
    ("storage.v1.StorageHealth", "healthConditions", 2),
    ("storage.v1.StorageHealthCondition", "status", 1),
    ("storage.v1.StorageHealthCondition", "reason", 2),
    ("storage.v1.StorageHealthCondition", "message", 3),
    ("storage.v1.StorageHealthCondition", "accessMode", 4),
    ("storage.v1.StorageHealthCondition", "volumeMode", 5),
    ("storage.v1.StorageHealthCondition", "lastTransitionTime", 6),
    ("core.v1.ClusterTrustBundleProjection", "user", 6),
    ("core.v1.ConfigMapVolumeSource", "defaultUser", 5),
    ("core.v1.DownwardAPIVolumeFile", "user", 5),
    ("core.v1.DownwardAPIVolumeSource", "defaultUser", 3),
    ("core.v1.EmptyDirVolumeSource", "mode", 3),
    ("core.v1.EvictionResponder", "name", 1),
    ("core.v1.EvictionResponder", "priority", 2),
    ("core.v1.GRPCAction", "mode", 3),
    ("core.v1.HTTPGetAction", "protocol", 6),
    ("core.v1.ImageVolumeStatus", "imageRef", 1),
    ("core.v1.KeyToPath", "user", 4),
    ("core.v1.NodeAllocatableMappedResources", "name", 1),
    ("core.v1.NodeAllocatableMappedResources", "quantity", 2),
    ("core.v1.NodeAllocatableOverheadResources", "name", 1),
    ("core.v1.NodeAllocatableOverheadResources", "perPod", 2),
    ("core.v1.NodeAllocatableOverheadResources", "perContainer", 3),
    (
        "core.v1.NodeAllocatableResourceClaimStatus",
        "resourceClaimName",
        1,
    ),
    ("core.v1.NodeAllocatableResourceClaimStatus", "containers", 2),
    ("core.v1.NodeAllocatableResourceClaimStatus", "mapping", 4),
    ("core.v1.NodeAllocatableResourceClaimStatus", "overhead", 5),
    ("core.v1.NodePodPreemptionPolicy", "disableResizePreemption", 1),
    ("core.v1.NodeSpec", "podPreemptionPolicy", 8),
    ("core.v1.NodeSystemInfo", "runningInUserNamespace", 12),
    ("core.v1.PersistentVolumeClaimStatus", "healthStatus", 10),
    ("core.v1.PodCertificateProjection", "user", 8),
    ("core.v1.PodSchedulingGroup", "podGroupName", 1),
    ("core.v1.PodSpec", "schedulingGroup", 43),
    ("core.v1.PodSpec", "evictionResponders", 44),
    ("core.v1.PodStatus", "nodeAllocatableResourceClaimStatuses", 21),
    ("core.v1.PodStatus", "volumeHealth", 22),
    ("core.v1.PodVolumeHealth", "name", 1),
    ("core.v1.PodVolumeHealth", "healthConditions", 2),
    ("core.v1.PodVolumeHealth", "lastTransitionTime", 3),
    ("core.v1.ProjectedVolumeSource", "defaultUser", 3),
    ("core.v1.ResourceHealth", "message", 6),
    ("core.v1.SecretVolumeSource", "defaultUser", 5),
    ("core.v1.ServiceAccountTokenProjection", "user", 4),
    ("core.v1.VolumeHealthCondition", "status", 1),
    ("core.v1.VolumeHealthCondition", "reason", 2),
    ("core.v1.VolumeHealthCondition", "message", 3),
    ("core.v1.VolumeHealthStatus", "healthConditions", 1),
    ("core.v1.VolumeHealthStatus", "lastTransitionTime", 2),
    ("core.v1.VolumeMount", "bindMountOptions", 8),
    ("core.v1.VolumeMountStatus", "volumeStatus", 5),
    ("core.v1.VolumeStatus", "image", 1),
    ("batch.v1.JobSchedulingConfiguration", "schedulingPolicy", 1),
    ("batch.v1.JobSchedulingConfiguration", "schedulingConstraints", 2),
    ("batch.v1.JobSchedulingConfiguration", "disruptionMode", 3),
    ("batch.v1.JobSchedulingConfiguration", "resourceClaims", 4),
    ("batch.v1.JobSpec", "scheduling", 17),
    ("scheduling.v1alpha3.TopologyConstraint", "key", 1),
    ("scheduling.v1alpha3.WorkloadPodGroupDisruptionMode", "single", 1),
    ("scheduling.v1alpha3.WorkloadPodGroupDisruptionMode", "all", 2),
    (
        "scheduling.v1alpha3.WorkloadPodGroupGangSchedulingPolicy",
        "minCount",
        1,
    ),
    ("scheduling.v1alpha3.WorkloadPodGroupResourceClaim", "name", 1),
    (
        "scheduling.v1alpha3.WorkloadPodGroupResourceClaim",
        "resourceClaimName",
        2,
    ),
    (
        "scheduling.v1alpha3.WorkloadPodGroupResourceClaim",
        "resourceClaimTemplateName",
        3,
    ),
    (
        "scheduling.v1alpha3.WorkloadPodGroupSchedulingConstraints",
        "topology",
        1,
    ),
    ("scheduling.v1alpha3.WorkloadPodGroupSchedulingPolicy", "basic", 1),
    ("scheduling.v1alpha3.WorkloadPodGroupSchedulingPolicy", "gang", 2),
];

/// Fields that Bosun has added to messages of Kubernetes.
const ONLY_OURS: [Field; 44] = [
    ("apiextensions.v1.JSONSchemaProps", "json", 100),
    ("autoscaling.v2.HorizontalPodAutoscalerStatus", "changes", 1001),
    (
        "autoscaling.v2.HorizontalPodAutoscalerStatus",
        "recommendations",
        1000,
    ),
    ("autoscaling.v2.TimedReplicas", "replicas", 2),
    ("autoscaling.v2.TimedReplicas", "time", 1),
    ("batch.v1.CronJobStatus", "failedRuns", 1001),
    ("batch.v1.CronJobStatus", "nextScheduleTime", 1000),
    ("batch.v1.FailedRun", "cleared", 6),
    ("batch.v1.FailedRun", "creationTime", 3),
    ("batch.v1.FailedRun", "dueTime", 2),
    ("batch.v1.FailedRun", "endTime", 4),
    ("batch.v1.FailedRun", "job", 1),
    ("batch.v1.FailedRun", "parameters", 5),
    ("batch.v1.JobNodeLoss", "node", 1),
    ("batch.v1.JobNodeLoss", "pods", 3),
    ("batch.v1.JobNodeLoss", "time", 2),
    ("batch.v1.JobStatus", "lostWork", 1001),
    ("batch.v1.JobStatus", "nodeLosses", 1000),
    ("batch.v1.LostWork", "message", 7),
    ("batch.v1.LostWork", "repeated", 6),
    ("batch.v1.LostWork", "result", 1),
    ("batch.v1.LostWork", "succeeded", 3),
    ("batch.v1.LostWork", "succeededIndexes", 4),
    ("batch.v1.LostWork", "twice", 5),
    ("batch.v1.LostWork", "unknown", 2),
    ("core.v1.DeletedClaim", "claim", 1),
    ("core.v1.DeletedClaim", "keptUntil", 3),
    ("core.v1.DeletedClaim", "namespaceUid", 2),
    ("core.v1.NodeLossPolicy", "action", 1),
    ("core.v1.NodeLossPolicy", "atMostOnce", 5),
    ("core.v1.NodeLossPolicy", "delaySeconds", 2),
    ("core.v1.NodeLossPolicy", "pauseLimitSeconds", 3),
    ("core.v1.NodeLossPolicy", "permittedBoot", 6),
    ("core.v1.NodeLossPolicy", "watchdogSeconds", 4),
    ("core.v1.PersistentVolumeStatus", "deletedClaim", 1000),
    ("core.v1.PersistentVolumeStatus", "generationBeforeRestore", 1001),
    ("core.v1.PodStatus", "onNodeLoss", 1000),
    ("core.v1.PodStatus", "usage", 1001),
    ("core.v1.RunUsage", "cpuMillis", 3),
    ("core.v1.RunUsage", "durationMillis", 2),
    ("core.v1.RunUsage", "memoryIsUpperBound", 6),
    ("core.v1.RunUsage", "peakMemoryBytes", 4),
    ("core.v1.RunUsage", "sampled", 5),
    ("core.v1.RunUsage", "startMillis", 1),
];

/// Packages that Kubernetes does not have.
const OUR_PACKAGES: [&str; 6] = [
    "k8s.io.api.access.",
    "k8s.io.api.custom.",
    "k8s.io.api.images.",
    "k8s.io.api.notifications.",
    "k8s.io.api.previews.",
    "k8s.io.api.records.",
];

/// Fields that Kubernetes has removed since 1.35.
const REMOVED: [Field; 1] = [("core.v1.PodSpec", "workloadRef", 42)];

/// Fields of Kubernetes that our messages leave out. The .proto files say why.
const LEFT_OUT: [Field; 4] = [
    ("authentication.v1.TokenReview", "status", 3),
    ("authorization.v1.ResourceAttributes", "fieldSelector", 8),
    ("authorization.v1.ResourceAttributes", "labelSelector", 9),
    ("authorization.v1.SubjectAccessReviewSpec", "extra", 5),
];

/// The fields of each message as lines of fields.txt, made [`comparable`]: `2 containers: repeated api.core.v1.container`.
type Messages = BTreeMap<String, BTreeSet<String>>;

/// The text without capital letters and underscores, which prost changes in names, and without the common part of all packages.
fn comparable(text: &str) -> String {
    text.to_lowercase().replace('_', "").replace("k8s.io.", "")
}

fn upstream_messages() -> Messages {
    let text = comparable(UPSTREAM);
    let paragraphs = text.split("\n\n").skip(1);
    let messages = paragraphs.filter_map(|paragraph| {
        let (message, fields) = paragraph.split_once('\n')?;
        let fields = fields.lines().map(|field| field.trim().to_owned());
        Some((message.to_owned(), fields.collect()))
    });
    messages.collect()
}

/// The messages of Kubernetes in our .proto files. Our Rust code is generated from the same descriptors.
fn our_messages() -> Messages {
    let files = FileDescriptorSet::decode(FILE_DESCRIPTOR_SET).unwrap().file;
    let is_ours = |package: &str| OUR_PACKAGES.iter().any(|ours| package.starts_with(ours));
    let is_upstreams = |package: &str| package.starts_with("k8s.io.") && !is_ours(package);
    let mut messages = Messages::new();
    for file in files.iter().filter(|file| is_upstreams(file.package())) {
        for message in &file.message_type {
            let fields = message.field.iter().map(|field| {
                let type_name = type_name(message, field);
                comparable(&format!("{} {}: {type_name}", field.number(), field.name()))
            });
            let name = comparable(&format!("{}.{}", file.package(), message.name()));
            messages.insert(name, fields.collect());
        }
    }
    messages
}

/// The type of a field of the message, written as in fields.txt.
fn type_name(message: &DescriptorProto, field: &FieldDescriptorProto) -> String {
    let name = match field.r#type() {
        Type::Message | Type::Enum => field.type_name().trim_start_matches('.'),
        scalar => scalar.as_str_name().trim_start_matches("TYPE_"),
    };
    // A map is a list of entries, and their message is nested in that of the map.
    let is_entry = |nested: &&DescriptorProto| {
        nested.options.as_ref().is_some_and(MessageOptions::map_entry)
            && name.ends_with(&format!(".{}.{}", message.name(), nested.name()))
    };
    if let Some(entry) = message.nested_type.iter().find(is_entry) {
        let [key, value] = [0, 1].map(|index| type_name(entry, &entry.field[index]));
        return format!("map<{key}, {value}>");
    }
    let can_be_packed = !matches!(field.r#type(), Type::Message | Type::String | Type::Bytes);
    let is_unpacked = field
        .options
        .as_ref()
        .is_some_and(|options| options.packed == Some(false));
    match field.label() {
        // Kubernetes packs no numbers, but proto3 does, unless the field says otherwise.
        Label::Repeated if can_be_packed && !is_unpacked => format!("packed {name}"),
        Label::Repeated => format!("repeated {name}"),
        Label::Optional | Label::Required => name.to_owned(),
    }
}

/// Removes the fields that the other side is expected to lack. Fails if one of them is not there under its number.
fn remove(messages: &mut Messages, expected: &[Field]) {
    for (message, field, number) in expected {
        let start = comparable(&format!("{number} {field}: "));
        let fields = messages.entry(comparable(&format!("api.{message}"))).or_default();
        let count = fields.len();
        fields.retain(|field| !field.starts_with(&start));
        assert_eq!(
            fields.len() + 1,
            count,
            "{message} has no field {field} = {number}"
        );
    }
}

#[test]
fn every_field_has_upstreams_number_and_type() {
    let (mut ours, mut upstream) = (our_messages(), upstream_messages());
    remove(&mut ours, &NEWER);
    remove(&mut ours, &ONLY_OURS);
    remove(&mut upstream, &REMOVED);
    remove(&mut upstream, &LEFT_OUT);
    // A schema is kept as JSON. proto/src/scalars/json_schema/ reads the binary form of Kubernetes.
    upstream.remove("api.apiextensions.v1.jsonschemaprops");
    let mut differences = Vec::new();
    for (message, fields) in &ours {
        let expected = upstream.remove(message).unwrap_or_default();
        let (wrong, missing) = (fields.difference(&expected), expected.difference(fields));
        differences.extend(wrong.map(|field| format!("only ours: {message} {field}")));
        differences.extend(missing.map(|field| format!("only upstream's: {message} {field}")));
    }
    assert!(
        differences.is_empty(),
        "fields in proto/proto/k8s and tests/kubernetes/src/upstream/fields.txt differ; for a new package, run fields.py there:\n  {}",
        differences.join("\n  ")
    );
}

/// Checks the JSON of an object of the kind with every field set, and that its bytes keep every value.
fn check_kind<Open>(kind: Kind)
where
    Open: for<'de> Deserialize<'de> + Serialize,
{
    let full: Open = full::full(kind.api_version(), kind.info().kind);
    let upstream = serde_json::to_value(&full).unwrap();
    let (object, unknown) = Object::from_json(upstream.clone()).unwrap();
    assert_eq!(unknown, Vec::<String>::new(), "{kind}: every field is known");
    assert_eq!(
        object.to_json(),
        upstream,
        "{kind}: every value comes back under its name"
    );
    let again = Object::from_kubernetes_bytes(kind, &object.to_kubernetes_bytes()).unwrap();
    assert_eq!(again, object, "{kind}: every value comes back from its bytes");
}

/// Compares a kind with upstream's. Upstream does not have the kinds of the packages `access`, `custom`, `images`, `notifications` and
/// `records`, which are Bosun's own.
macro_rules! check_upstream {
    (access $version:ident $kind:ident) => {};
    (images $version:ident $kind:ident) => {};
    (notifications $version:ident $kind:ident) => {};
    (records $version:ident $kind:ident) => {};
    (custom $version:ident $kind:ident) => {};
    (apiextensions v1 $kind:ident) => {
        check_kind::<apiextensions::v1::$kind>(Kind::$kind)
    };
    (apiregistration v1 ApiService) => {
        check_kind::<apiregistration::v1::APIService>(Kind::ApiService)
    };
    (storage v1 CsiDriver) => {
        check_kind::<k8s_openapi::api::storage::v1::CSIDriver>(Kind::CsiDriver)
    };
    (storage v1 CsiNode) => {
        check_kind::<k8s_openapi::api::storage::v1::CSINode>(Kind::CsiNode)
    };
    (storage v1 CsiStorageCapacity) => {
        check_kind::<k8s_openapi::api::storage::v1::CSIStorageCapacity>(Kind::CsiStorageCapacity)
    };
    ($group:ident $version:ident $kind:ident) => {
        check_kind::<k8s_openapi::api::$group::$version::$kind>(Kind::$kind)
    };
}

macro_rules! check_kinds {
    ($($number:literal $kind:ident $field:ident $group:ident::$version:ident $parts:ident $info:tt;)*) => {{
        $(check_upstream!($group $version $kind);)*
    }};
}

#[test]
fn every_field_of_every_kind_is_upstreams() {
    bosun_proto::for_each_kind!(check_kinds);
}

/// The second form of Events is no kind of its own, but clients send it, too.
#[test]
fn the_newer_form_of_events_is_upstreams() {
    type Open = k8s_openapi::api::events::v1::Event;
    let full: Open = full::full("events.k8s.io/v1", "Event");
    let mut upstream = serde_json::to_value(&full).unwrap();
    let fields = upstream.as_object_mut().unwrap();
    fields.retain(|name, _| !["apiVersion", "kind"].contains(&name.as_str()));
    let event: events_v1::Event = serde_json::from_value(upstream.clone()).unwrap();
    assert_eq!(serde_json::to_value(&event).unwrap(), upstream);
    let again = events_v1::Event::decode(event.encode_to_vec().as_slice()).unwrap();
    assert_eq!(again, event);
}

#[test]
fn a_secret_keeps_its_content_to_itself() {
    let document = json!({
        "apiVersion": "v1", "kind": "Secret", "type": "Opaque", "immutable": true,
        "metadata": {"name": "s", "annotations": {"last": "hunter2"}},
        "data": {"a": "aHVudGVyMg=="}, "stringData": {"b": "hunter2"},
    });
    let (object, unknown) = Object::from_json(document.clone()).unwrap();
    assert_eq!((object.to_json(), unknown), (document.clone(), vec![]));
    // In bytes, nothing is base64. These are the fields from 2 to 5: data, type, stringData and immutable.
    let content = [
        &b"\x12\x0c\x0a\x01a\x12\x07hunter2"[..],
        b"\x1a\x06Opaque",
        b"\x22\x0c\x0a\x01b\x12\x07hunter2",
        b"\x28\x01",
    ]
    .concat();
    assert!(object.to_kubernetes_bytes().ends_with(&content));

    let shown = format!("{object:?}");
    assert!(shown.contains("(\"a\", 7)"), "{shown}");
    assert!(!shown.contains("hunter2") && !shown.contains("104"), "{shown}");
    for (path, value) in [("/data/a", json!("hunter2")), ("/stringData/b", json!(112_233))] {
        let mut wrong = document.clone();
        *wrong.pointer_mut(path).unwrap() = value;
        let error = Object::from_json(wrong).unwrap_err().to_string();
        assert!(error.starts_with(&path[1..path.len() - 2]), "{error}");
        assert!(!error.contains("hunter2") && !error.contains("112233"), "{error}");
    }
}

/// What a manifest from the wild looks like, with the values that decide between zero, empty and absent.
#[test]
fn pointers_keep_their_zero() {
    let document = json!({
        "apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": "zero"},
        "spec": {
            "parallelism": 0, "completions": 0, "backoffLimit": 0, "suspend": false, "ttlSecondsAfterFinished": 0,
            "template": {"metadata": {}, "spec": {
                "terminationGracePeriodSeconds": 0, "enableServiceLinks": false, "priority": 0,
                "securityContext": {"runAsUser": 0, "runAsNonRoot": false},
                "containers": [{
                    "name": "main", "resources": {}, "env": [{"name": "EMPTY"}],
                    "ports": [{"containerPort": 80}],
                    "livenessProbe": {"httpGet": {"port": 0}, "terminationGracePeriodSeconds": 0},
                    "readinessProbe": {"tcpSocket": {"port": "http"}},
                }],
                "volumes": [{"name": "a", "emptyDir": {}}, {"name": "b", "configMap": {"name": "c", "optional": false}}],
            }},
        },
        "status": {"ready": 0, "terminating": 0},
    });
    let (object, unknown) = Object::from_json(document.clone()).unwrap();
    assert_eq!((object.to_json(), unknown), (document.clone(), vec![]));
    let open: open_batch::Job = serde_json::from_value(document).unwrap();
    let again: open_batch::Job = serde_json::from_value(object.to_json()).unwrap();
    assert_eq!(again, open);
    let ours = object.to_kubernetes_bytes();
    // The status (3) with its fields ready (9) and terminating (11).
    assert!(ours.ends_with(&[0x1a, 4, 0x48, 0, 0x58, 0]), "{ours:?}");
    assert_eq!(Object::from_kubernetes_bytes(Kind::Job, &ours).unwrap(), object);
}

/// A Pod as a Go client would send it: plain fields are written although they are zero, and so are times that were never set.
#[test]
fn bytes_of_a_go_client() {
    let mut bytes = Vec::new();
    let metadata = [&[0x0a, 1, b'p', 0x12, 0, 0x1a, 0, 0x38, 0, 0x42, 0][..]].concat();
    let container = [&[0x0a, 1, b'c', 0x12, 4][..], b"busy", &[0x42, 0, 0x80, 1, 0]].concat();
    let spec = [
        &[0x12, u8::try_from(container.len()).unwrap()][..],
        &container,
        &[0x58, 0, 0x60, 0],
    ]
    .concat();
    for (tag, message) in [(0x0a, metadata), (0x12, spec), (0x1a, vec![0x0a, 0])] {
        bytes.extend([tag, u8::try_from(message.len()).unwrap()]);
        bytes.extend(message);
    }
    let object = Object::from_kubernetes_bytes(Kind::Pod, &bytes).unwrap();
    let expected = json!({
        "apiVersion": "v1", "kind": "Pod", "metadata": {"name": "p"},
        "spec": {"containers": [{"name": "c", "image": "busy", "resources": {}}]}, "status": {},
    });
    assert_eq!(object.to_json(), expected);
}
