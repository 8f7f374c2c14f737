//! Admission as a client meets it: what is completed, what is refused, and how things end.

use bosun_core::admission::{
    DeleteRequest, OBJECT_BYTES_MAX, Patch, PatchType, ServerSideApply, create, delete, patched, pod_status,
    server_side_apply, tracked, update, update_status, warnings,
};
use bosun_core::managed_fields::FieldManager;
use bosun_core::node_health::NodeHealth;
use bosun_core::refusal::Refusal;
use bosun_core::stamp::Stamp;
use bosun_core::state::{Snapshot, Write};
use bosun_core::unknown_fields::UnknownFields;
use bosun_proto::batch_v1::Job;
use bosun_proto::core_v1::{Pod, PodStatus};
use bosun_proto::meta_v1::{DeleteOptions, ObjectMeta, Preconditions};
use bosun_proto::{Key, Kind, Object, Resource, Time};

use crate::Fixture;

#[path = "deletion_tests.rs"]
mod deletion_tests;

const POD: &str = "{apiVersion: v1, kind: Pod, metadata: {name: p}, spec: {containers: [{name: c, image: busybox, command: [sleep]}]}}";
const JOB: &str = "{apiVersion: batch/v1, kind: Job, metadata: {name: j}, spec: {template: {spec: {restartPolicy: Never, containers: [{name: c, image: busybox, command: ['true']}]}}}}";

fn object(yaml: &str) -> Object {
    crate::objects_from_yaml(yaml).expect("valid").remove(0)
}

fn stored(snapshot: &Snapshot, kind: Kind, name: &str) -> Object {
    snapshot
        .get(&Key::new(kind, "default", name))
        .cloned()
        .expect("it was created")
}

fn refused(fixture: &mut Fixture, object: Object) -> String {
    fixture
        .try_create(object)
        .map(|object| object.key())
        .expect_err("must be refused")
        .to_string()
}

#[test]
fn a_new_object_gets_what_only_the_system_gives_and_no_more_of_what_the_client_made_up() {
    let mut fixture = Fixture::default();
    let mut pod = object(POD);
    pod.metadata_mut().uid = "made-up".into();
    pod.metadata_mut().generation = 9;
    let created = fixture.create(pod);
    let metadata = created.metadata();
    assert_eq!(metadata.namespace, "default");
    assert_eq!(metadata.uid.len(), 36);
    assert_eq!(metadata.generation, 1);
    assert_eq!(metadata.creation_timestamp, Some(fixture.now()));
}

#[test]
fn a_new_object_with_a_resource_version_or_a_namespace_it_cannot_have_is_refused() {
    let mut fixture = Fixture::default();
    let mut pod = object(POD);
    pod.metadata_mut().resource_version = "12".into();
    assert!(refused(&mut fixture, pod).contains("metadata.resourceVersion"));
    let mut node = object("{apiVersion: v1, kind: Node, metadata: {name: n}}");
    node.metadata_mut().namespace = "default".into();
    assert!(refused(&mut fixture, node).contains("metadata.namespace"));
    fixture.apply(POD);
    assert_eq!(refused(&mut fixture, object(POD)), "pods \"p\" already exists");
}

#[test]
fn an_update_keeps_status_and_system_fields_and_raises_the_generation_when_the_spec_changes() {
    let mut fixture = Fixture::default();
    fixture.apply(JOB);
    let before = stored(&fixture.snapshot(), Kind::Job, "j");
    let mut job = before.clone();
    let Object::Job(changed) = &mut job else {
        panic!("a job")
    };
    let changed = std::sync::Arc::make_mut(changed);
    changed.spec.get_or_insert_default().parallelism = Some(3);
    changed.status.get_or_insert_default().succeeded = 5;
    changed.metadata.get_or_insert_default().uid.clear();
    let admitted = update(&fixture.snapshot(), job, fixture.now()).expect("it may be changed");
    let after = admitted.object.metadata();
    assert_eq!((after.generation, &after.uid), (2, &before.metadata().uid));
    let job = Job::from_object(&admitted.object).expect("a job");
    assert_eq!(job.status.clone().unwrap_or_default().succeeded, 0);
}

#[test]
fn a_rule_that_is_newer_than_an_object_allows_changes_of_its_other_fields() {
    let mut fixture = Fixture::default();
    fixture.create(object(JOB));
    let old = stored(&fixture.snapshot(), Kind::Job, "j");
    let mut job = Job::from_object(&old).expect("a Job").as_ref().clone();
    let template = job.spec.get_or_insert_default().template.get_or_insert_default();
    let container = &mut template.spec.get_or_insert_default().containers[0];
    container.lifecycle.get_or_insert_default().stop_signal = Some("NOSUCH".into());
    fixture
        .execute(vec![Write::replace(&old, job)])
        .expect("no other change");
    fixture.update::<Job>("j", |job| {
        job.spec.get_or_insert_default().parallelism = Some(2);
    });
}

#[test]
fn a_change_to_an_older_version_or_another_uid_is_a_conflict() {
    let mut fixture = Fixture::default();
    fixture.apply(POD);
    let mut pod = stored(&fixture.snapshot(), Kind::Pod, "p");
    pod.metadata_mut().resource_version = "1".into();
    let conflict = update(&fixture.snapshot(), pod.clone(), fixture.now()).expect_err("older");
    assert!(matches!(conflict, Refusal::Conflict(..)), "{conflict}");
    pod.metadata_mut().resource_version.clear();
    pod.metadata_mut().uid = "another".into();
    let conflict = update(&fixture.snapshot(), pod, fixture.now()).expect_err("another");
    assert!(conflict.to_string().contains("another"), "{conflict}");
}

fn patched_by(stored: &Object, patch_type: PatchType, document: &str) -> Result<Object, Refusal> {
    patched(stored, &Patch::new(patch_type, document.as_bytes())).map(|(object, _)| object)
}

#[test]
fn a_patch_that_renames_or_sets_an_unknown_field_is_refused_and_one_that_fits_applies() {
    let mut fixture = Fixture::default();
    fixture.apply(POD);
    let pod = stored(&fixture.snapshot(), Kind::Pod, "p");
    let merge = |patch: &str| patched_by(&pod, PatchType::Merge, patch);
    assert!(merge(r#"{"metadata":{"name":"q"}}"#).is_err());
    assert!(
        merge(r#"{"spec":{"colour":"red"}}"#)
            .expect_err("unknown")
            .to_string()
            .contains("colour")
    );
    assert!(merge("[1]").is_err());
    assert!(merge("{").is_err());
    let labelled = merge(r#"{"metadata":{"labels":{"a":"1"}}}"#).expect("fits");
    assert_eq!(labelled.metadata().labels["a"], "1");
    let json = r#"[{"op":"add","path":"/metadata/labels","value":{"b":"2"}}]"#;
    let labelled = patched_by(&pod, PatchType::Json, json).expect("fits");
    assert_eq!(labelled.metadata().labels["b"], "2");
    // Kubernetes: 400 for what is no patch, 422 for one that does not fit the object.
    for (patch, code) in [
        ("{", 400),
        (r#"[{"op":"remove","path":"/spec/nothing"}]"#, 422),
        (r#"[{"op":"test","path":"/metadata/name","value":"q"}]"#, 422),
        (r#"[{"op":"replace","path":"/spec/containers","value":1}]"#, 422),
    ] {
        let refusal = patched_by(&pod, PatchType::Json, patch).expect_err(patch);
        assert_eq!(refusal.code(), code, "{refusal}");
    }
    let strategic = r#"{"spec":{"containers":[{"name":"c","image":"new"}]}}"#;
    let changed = patched_by(&pod, PatchType::Strategic, strategic).expect("fits");
    let container = &changed.to_json()["spec"]["containers"][0];
    assert_eq!(
        (&container["image"], &container["command"][0]),
        (&"new".into(), &"sleep".into())
    );
}

#[test]
fn unknown_fields_are_refused_warned_of_or_dropped_as_the_client_wants() {
    let mut fixture = Fixture::default();
    fixture.apply(POD);
    let pod = stored(&fixture.snapshot(), Kind::Pod, "p");
    let with = |unknown_fields| {
        let patch = Patch {
            unknown_fields,
            ..Patch::new(PatchType::Merge, br#"{"spec":{"colour":"red","shape":"round"}}"#)
        };
        patched(&pod, &patch).map(|(_, warnings)| warnings)
    };
    let names = ["unknown field \"spec.colour\"", "unknown field \"spec.shape\""];
    let refusal = with(UnknownFields::Refuse).expect_err("unknown").to_string();
    let problem = format!("strict decoding error: {}", names.join(", "));
    assert_eq!(
        refusal,
        format!("Pod \"p\" is invalid: patch: Invalid value: {problem}")
    );
    assert_eq!(with(UnknownFields::Warn), Ok(names.map(str::to_owned).to_vec()));
    assert_eq!(with(UnknownFields::Drop), Ok(Vec::new()));
}

/// Each `bosun apply` said "configured" if a field that is replaced as a whole had defaults in it, such as `fieldRef`.
#[test]
fn applying_the_same_again_later_writes_nothing() {
    for text in [
        include_str!("../../../../../examples/daemonset.yaml"),
        include_str!("../../../../../examples/deployment.yaml"),
        include_str!("../../../../../examples/statefulset.yaml"),
    ] {
        let mut fixture = Fixture::default();
        let object = crate::objects_from_yaml(text).expect("it is YAML").remove(0);
        let request = ServerSideApply {
            key: &Key::new(object.kind(), "default", &object.metadata().name),
            document: &object.to_json(),
            manager: &FieldManager::new("one"),
            force: false,
        };
        let writes = [0, 60].map(|later| {
            let mut stamp = Stamp {
                now: fixture.now().plus_seconds(later),
                entropy: &mut || 7,
            };
            let admitted = server_side_apply(&fixture.snapshot(), &request, &mut stamp);
            let writes = admitted.expect("it can be applied").writes;
            fixture.execute(writes).expect("nothing changed meanwhile").len()
        });
        assert_eq!(writes, [1, 0], "{}", request.key);
    }
}

#[test]
fn applying_creates_an_object_and_then_changes_only_what_its_manager_cares_for() {
    let mut fixture = Fixture::default();
    let key = Key::new(Kind::Job, "default", "j");
    let manager = FieldManager::new("one");
    let mut apply = |spec: &str| {
        let template = "{spec: {restartPolicy: Never, containers: [{name: c, image: busybox}]}}";
        let yaml = format!(
            "{{apiVersion: batch/v1, kind: Job, metadata: {{name: j}}, spec: {{{spec} template: {template}}}}}"
        );
        let mut document = object(&yaml).to_json();
        document["metadata"]
            .as_object_mut()
            .expect("metadata")
            .remove("namespace");
        let request = ServerSideApply {
            key: &key,
            document: &document,
            manager: &manager,
            force: false,
        };
        let mut entropy = || 7;
        let mut stamp = Stamp {
            now: fixture.now(),
            entropy: &mut entropy,
        };
        let admitted =
            server_side_apply(&fixture.snapshot(), &request, &mut stamp).expect("it can be applied");
        let writes = admitted.writes.len();
        fixture
            .execute(admitted.writes)
            .expect("nothing changed meanwhile");
        let Object::Job(job) = stored(&fixture.snapshot(), Kind::Job, "j") else {
            panic!("a job")
        };
        let spec = job.spec.clone().unwrap_or_default();
        (
            writes,
            spec.parallelism,
            spec.backoff_limit,
            job.metadata().managed_fields.len(),
        )
    };
    assert_eq!(
        apply("parallelism: 2, completions: 4, backoffLimit: 1,"),
        (1, Some(2), Some(1), 1)
    );
    assert_eq!(
        apply("parallelism: 2, completions: 4, backoffLimit: 1,"),
        (0, Some(2), Some(1), 1)
    );
    // What it no longer says has its default again.
    assert_eq!(apply("parallelism: 3, completions: 4,"), (1, Some(3), Some(6), 1));
}

#[test]
fn managers_are_noted_by_what_is_stored_and_cost_nothing_to_others() {
    let mut fixture = Fixture::default();
    let manager = FieldManager::new("one");
    let pod = tracked(&fixture.snapshot(), object(POD), &manager, fixture.now());
    let created = fixture.create(pod);
    assert_eq!(created.metadata().managed_fields.len(), 1);
    let mut changed = created.clone();
    changed.metadata_mut().labels.insert("a".into(), "1".into());
    changed.metadata_mut().managed_fields.clear();
    let admitted = update(&fixture.snapshot(), changed.clone(), fixture.now()).expect("it may be changed");
    assert_eq!(
        admitted.object.metadata().managed_fields,
        created.metadata().managed_fields
    );
    let two = FieldManager::new("two");
    let changed = tracked(&fixture.snapshot(), changed, &two, fixture.now());
    let admitted = update(&fixture.snapshot(), changed, fixture.now()).expect("it may be changed");
    let entries = &admitted.object.metadata().managed_fields;
    assert_eq!(entries.len(), 2);
    let own = entries
        .iter()
        .find(|entry| entry.manager == "two")
        .expect("noted");
    let fields = own.fields_v1.as_ref().expect("its fields");
    assert_eq!(fields.raw, r#"{"f:metadata":{"f:labels":{".":{},"f:a":{}}}}"#);
}

#[test]
fn a_dry_run_finds_the_namespace_that_is_missing_or_ends() {
    let mut fixture = Fixture::with_node();
    fixture.apply("{apiVersion: v1, kind: Namespace, metadata: {name: ends}, spec: {finalizers: [a.b/c]}}");
    fixture.delete(&Key::new(Kind::Namespace, "", "ends"), None);
    let mut ask = |namespace: &str| {
        let mut pod = object(POD);
        pod.metadata_mut().namespace = namespace.into();
        let snapshot = fixture.snapshot();
        let admitted = fixture.stamp(|stamp| create(&snapshot, pod, stamp));
        admitted.expect_err("nothing can be made there").to_status()
    };
    assert_eq!(ask("nowhere").message, "namespaces \"nowhere\" not found");
    let ends = ask("ends");
    assert_eq!(ends.code, 403);
    assert!(
        ends.message.contains("because it is being terminated"),
        "{}",
        ends.message
    );
    assert_eq!(
        ends.details.unwrap_or_default().causes[0].reason,
        "NamespaceTerminating"
    );
}

#[test]
fn a_finished_pod_keeps_the_status_it_finished_with() {
    let mut fixture = Fixture::with_node();
    fixture.apply(POD);
    fixture.settle();
    let report = |fixture: &mut Fixture, phase: &str| {
        let snapshot = fixture.snapshot();
        let pod = snapshot.find::<Pod>("default", "p").expect("it is there").clone();
        let status = PodStatus {
            phase: phase.into(),
            ..PodStatus::default()
        };
        let writes = pod_status::report(&snapshot, &pod, status, false, fixture.now());
        fixture.execute(writes).expect("nothing changed meanwhile");
        fixture.get::<Pod>("p").status.unwrap_or_default()
    };
    assert_eq!(report(&mut fixture, "Running").phase, "Running");
    assert_eq!(report(&mut fixture, "Pending").phase, "Running");
    let finished = report(&mut fixture, "Succeeded");
    assert_eq!(finished.phase, "Succeeded");
    assert!(
        finished
            .conditions
            .iter()
            .any(|condition| condition.r#type == "PodScheduled")
    );
    assert_eq!(report(&mut fixture, "Failed").phase, "Succeeded");
}

#[test]
fn metadata_names_what_is_wrong() {
    let mut fixture = Fixture::default();
    let mut pod = object(POD);
    *pod.metadata_mut() = ObjectMeta {
        name: "Not_A_Name".into(),
        ..ObjectMeta::default()
    };
    let refusal = refused(&mut fixture, pod);
    assert!(refusal.contains("metadata.name"), "{refusal}");
}

#[test]
fn an_object_too_large_for_the_log_is_refused_when_it_is_made_and_when_it_grows() {
    let mut fixture = Fixture::default();
    fixture.apply(JOB);
    let grown = |mut object: Object| {
        let Object::Job(job) = &mut object else {
            panic!("a job")
        };
        let spec = std::sync::Arc::make_mut(job).spec.get_or_insert_default();
        let pod = spec.template.get_or_insert_default().spec.get_or_insert_default();
        pod.containers[0].args = vec!["x".repeat(OBJECT_BYTES_MAX)];
        object
    };
    let mut new = grown(object(JOB));
    new.metadata_mut().name = "large".into();
    let message = refused(&mut fixture, new);
    assert!(message.contains("an object may have 1310720"), "{message}");
    let stored = stored(&fixture.snapshot(), Kind::Job, "j");
    let refusal = update(&fixture.snapshot(), grown(stored), fixture.now()).map(|_| ());
    assert!(matches!(refusal, Err(Refusal::BadRequest(_))), "{refusal:?}");
}

#[test]
fn a_grace_beyond_reason_is_refused() {
    let mut fixture = Fixture::default();
    fixture.apply(POD);
    let delete_with = |seconds| {
        let options = DeleteOptions {
            grace_period_seconds: Some(seconds),
            ..DeleteOptions::default()
        };
        let key = Key::new(Kind::Pod, "default", "p");
        delete(
            &fixture.snapshot(),
            &DeleteRequest { key, options },
            fixture.now(),
        )
        .map(|_| ())
    };
    assert_eq!(delete_with(i32::MAX.into()), Ok(()));
    for seconds in [i64::from(i32::MAX) + 1, i64::MAX] {
        let refusal = delete_with(seconds).expect_err("must be refused").to_string();
        assert!(refusal.contains("gracePeriodSeconds"), "{refusal}");
    }
}

#[test]
fn images_are_not_ignored_where_all_nodes_have_them() {
    let check = |runtimes: &[&str]| {
        let mut fixture = Fixture::default();
        for (number, runtime) in runtimes.iter().enumerate() {
            let node = format!(
                "{{apiVersion: v1, kind: Node, metadata: {{name: n{number}}}, status: {{nodeInfo: {{containerRuntimeVersion: '{runtime}'}}}}}}"
            );
            fixture
                .execute(vec![Write::Create(object(&node))])
                .expect("the name is free");
        }
        let warnings = warnings(&fixture.snapshot(), &fixture.create(object(POD)));
        warnings.iter().any(|text| text.contains("image is ignored"))
    };
    assert!(!check(&[]), "the default runtime has images");
    assert!(check(&["docker://20.10", "process://0.1"]));
    assert!(!check(&["docker://20.10", "containerd://1.6"]));
}

/// Older programs stored times with fractions, which JSON does not show.
#[test]
fn what_was_shown_can_be_sent_back_and_changes_nothing() {
    let mut fixture = Fixture::default();
    fixture.apply(POD);
    fixture.apply(JOB);
    let fraction = |time: Time| Some(time.plus_millis(123));
    for (kind, name) in [(Kind::Pod, "p"), (Kind::Job, "j")] {
        let mut fine = stored(&fixture.snapshot(), kind, name);
        let before = fine.clone();
        let now = fixture.now();
        fine.metadata_mut().creation_timestamp = fraction(now);
        match &mut fine {
            Object::Pod(pod) => {
                std::sync::Arc::make_mut(pod)
                    .status
                    .get_or_insert_default()
                    .start_time = fraction(now);
            }
            Object::Job(job) => {
                std::sync::Arc::make_mut(job)
                    .status
                    .get_or_insert_default()
                    .start_time = fraction(now);
            }
            _ => unreachable!("only these two"),
        }
        fixture
            .execute(vec![Write::replace(&before, fine.clone())])
            .expect("nothing came in between");
        let shown = stored(&fixture.snapshot(), kind, name).to_json();
        let (shown, _) = Object::from_json(shown).expect("its own JSON");
        for admitted in [
            update(&fixture.snapshot(), shown.clone(), now),
            update_status(&fixture.snapshot(), shown, now),
        ] {
            assert_eq!(admitted.expect("it is as it was").writes, [], "{name}");
        }
    }
}
