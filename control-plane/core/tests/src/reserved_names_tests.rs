//! Each way to write an object obeys the table of `bosun.dev/` names, and the reference shows that table.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use bosun_core::admission::{self, Admitted, Patch, PatchType, ServerSideApply};
use bosun_core::managed_fields::FieldManager;
use bosun_core::reserved_names::{NAMES, Place, ReservedName, Writer};
use bosun_core::state::Write;
use bosun_proto::{Kind, Object};
use bosun_tests::generated_page;
use serde_json::{Value, json};

use crate::{Fixture, objects_from_yaml};

const MANIFESTS: &str = "
{apiVersion: v1, kind: Namespace, metadata: {name: kube-system}}
---
{apiVersion: v1, kind: Node, metadata: {name: a}}
---
{apiVersion: v1, kind: Pod, metadata: {name: a, namespace: default}, spec: {containers: [{name: a, image: x}]}}
---
{apiVersion: batch/v1, kind: Job, metadata: {name: a, namespace: default}, spec: {template: {spec:
 {restartPolicy: Never, containers: [{name: a, image: x}]}}}}
---
{apiVersion: batch/v1, kind: CronJob, metadata: {name: a, namespace: default}, spec: {schedule: '* * * * *', jobTemplate: {spec:
 {template: {spec: {restartPolicy: Never, containers: [{name: a, image: x, env: [{name: A, value: a}]}]}}}}}}
---
{apiVersion: v1, kind: PersistentVolume, metadata: {name: a}, spec: {capacity: {storage: 1Gi}, accessModes: [ReadWriteOnce],
 nfs: {server: s, path: /}}}
---
{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: a, namespace: default}, spec: {accessModes: [ReadWriteOnce],
 resources: {requests: {storage: 1Gi}}}}
---
{apiVersion: coordination.k8s.io/v1, kind: Lease, metadata: {name: a, namespace: default}}";

fn manifest(kind: Kind) -> Option<Value> {
    let mut objects = objects_from_yaml(MANIFESTS).unwrap().into_iter();
    Some(objects.find(|object| object.kind() == kind)?.to_json())
}

fn object(document: &Value) -> Object {
    Object::from_json(document.clone()).unwrap().0
}

/// A label or an annotation on an object that has it with the stored value.
struct Case {
    fixture: Fixture,
    manifest: Value,
    field: &'static str,
    key: String,
}

impl Case {
    fn new(row: &ReservedName, stored_value: Option<&str>) -> Option<Self> {
        let (kind, field) = match row.place {
            Place::Annotation(kinds) => (kinds[0], "annotations"),
            Place::Setting => (Kind::Namespace, "annotations"),
            Place::Label(kind) => (kind, "labels"),
            Place::Finalizer(_) | Place::Condition(_) | Place::Feature | Place::Other(_) => return None,
        };
        let mut case = Self {
            fixture: Fixture::default(),
            manifest: manifest(kind)?,
            field,
            key: row.name.replace('*', "1"),
        };
        case.fixture.create(object(&case.manifest));
        let created = case.stored();
        let changed = object(&case.with(created.to_json(), stored_value));
        if changed != created {
            case.fixture.must(vec![Write::replace(&created, changed)]);
        }
        Some(case)
    }

    fn stored(&self) -> Object {
        let key = object(&self.manifest).key();
        self.fixture.snapshot().get(&key).unwrap().clone()
    }

    fn with(&self, mut document: Value, value: Option<&str>) -> Value {
        if let Some(value) = value {
            document["metadata"][self.field][&self.key] = value.into();
        }
        document
    }

    fn value(&self, admitted: &Admitted) -> Option<String> {
        let document = admitted.object.to_json();
        Some(document["metadata"][self.field][&self.key].as_str()?.to_owned())
    }

    /// As `kubectl replace` does, which adds the version.
    fn replace(&self, value: Option<&str>) -> Admitted {
        let mut sent = object(&self.with(self.manifest.clone(), value));
        // The spec of a Job or a pod has generated fields that may not change.
        sent.copy_spec_from(&self.stored());
        sent.metadata_mut()
            .resource_version
            .clone_from(&self.stored().metadata().resource_version);
        admission::update(&self.fixture.snapshot(), sent, self.fixture.now()).unwrap()
    }

    fn patch(&self, value: Option<&str>, admit: crate::clients::Admit) -> Admitted {
        let patch = json!({"metadata": {self.field: {&self.key: value}}}).to_string();
        let patched = admission::patched(&self.stored(), &Patch::new(PatchType::Merge, patch.as_bytes()));
        admit(&self.fixture.snapshot(), patched.unwrap().0, self.fixture.now()).unwrap()
    }

    fn apply(&mut self, value: Option<&str>) -> Admitted {
        let request = ServerSideApply {
            key: &self.stored().key(),
            document: &self.with(self.manifest.clone(), value),
            manager: &FieldManager::new("test"),
            force: true,
        };
        let snapshot = self.fixture.snapshot();
        let admitted = self
            .fixture
            .stamp(|stamp| admission::server_side_apply(&snapshot, &request, stamp));
        admitted.unwrap()
    }
}

fn rows_of(writers: &[Writer]) -> impl Iterator<Item = &'static ReservedName> {
    NAMES.iter().filter(|row| writers.contains(&row.writer))
}

#[test]
fn no_request_erases_or_forges_a_record() {
    for row in rows_of(&[Writer::Creator, Writer::Servers, Writer::Agents]) {
        for (stored, sent) in [(Some("1"), None), (Some("1"), Some("2")), (None, Some("2"))] {
            let Some(mut case) = Case::new(row, stored) else {
                assert!(
                    !matches!(row.place, Place::Annotation(_) | Place::Label(_)),
                    "{row:?} needs a manifest"
                );
                continue;
            };
            let patched = case.patch(sent, admission::update);
            assert!(patched.warnings.concat().contains(row.name), "{row:?}");
            let others = [
                case.replace(sent),
                case.patch(sent, admission::update_status),
                case.apply(sent),
            ];
            for admitted in others.iter().chain([&patched]) {
                assert_eq!(case.value(admitted).as_deref(), stored, "{row:?} as {sent:?}");
            }
            assert_eq!(case.patch(stored, admission::update).warnings, [""; 0], "{row:?}");
        }
    }
}

#[test]
fn only_the_creators_records_are_taken_from_a_new_object() {
    for row in rows_of(&[Writer::Creator, Writer::Servers, Writer::Agents]) {
        let Some(case) = Case::new(row, None) else {
            continue;
        };
        let created = Fixture::default().create(object(&case.with(case.manifest.clone(), Some("1"))));
        let is_taken = created.to_json()["metadata"][case.field][&case.key].is_string();
        assert_eq!(is_taken, row.writer == Writer::Creator, "{row:?}");
    }
}

#[test]
fn a_setting_is_a_users_own_name_in_another_namespace() {
    let mut fixture = Fixture::default();
    fixture.apply(
        "{apiVersion: v1, kind: Namespace, metadata: {name: a, annotations: {bosun.dev/migration: x}}}",
    );
    let stored = fixture.get::<bosun_proto::core_v1::Namespace>("a");
    assert_eq!(stored.metadata.unwrap().annotations["bosun.dev/migration"], "x");
}

#[test]
fn a_manifest_erases_nothing_that_a_command_has_written() {
    for row in rows_of(&[Writer::Commands, Writer::Administrators]) {
        let value = match row.name {
            "bosun.dev/priority-scope" => "cluster",
            "bosun.dev/stop" => "true",
            "bosun.dev/maintenance" | "bosun.dev/cluster-maintenance" => {
                r#"{"until":"2026-01-02T00:00:00Z","reason":"a"}"#
            }
            // A claim refuses its removal.
            "bosun.dev/replaces" => continue,
            _ => "1",
        };
        let Some((empty, mut case)) = Case::new(row, None).zip(Case::new(row, Some(value))) else {
            continue;
        };
        let set = empty.patch(Some(value), admission::update);
        assert_eq!(empty.value(&set).as_deref(), Some(value), "{row:?}");
        for admitted in [case.replace(None), case.apply(None)] {
            assert_eq!(case.value(&admitted).as_deref(), Some(value), "{row:?}");
            assert!(!admitted.warnings.concat().contains(row.name), "{row:?}");
        }
        let is_removed = case.value(&case.patch(None, admission::update)).is_none();
        assert_eq!(is_removed, row.writer == Writer::Commands, "{row:?}");
    }
}

#[test]
fn no_manifest_changes_the_waiting_runs() {
    const OLD: &str = "2026-01-01T00:00:00Z";
    const NEW: &str = "2026-01-02T00:00:00Z";
    let row = NAMES.iter().find(|row| row.name == "bosun.dev/trigger").unwrap();
    for stored in [None, Some(NEW)] {
        let mut case = Case::new(row, stored).unwrap();
        for sent in [None, Some(OLD)] {
            for admitted in [case.replace(sent), case.apply(sent)] {
                assert_eq!(case.value(&admitted).as_deref(), stored);
            }
            let patched = case.patch(sent, admission::update);
            assert_eq!(case.value(&patched).as_deref(), sent);
        }
        // `kubectl apply` of an export, of the same again, and of a manifest without the annotation.
        for sent in [Some(OLD), Some(OLD), None] {
            let applied = case.with(case.manifest.clone(), sent).to_string();
            let annotations =
                json!({row.name: sent, "kubectl.kubernetes.io/last-applied-configuration": applied});
            let patch = json!({"metadata": {"annotations": annotations}});
            case.fixture
                .try_patch(&case.stored().key(), &patch, admission::update)
                .unwrap();
            let stored_now = case.stored();
            assert_eq!(
                stored_now
                    .metadata()
                    .annotations
                    .get(row.name)
                    .map(String::as_str),
                stored
            );
        }
        let mut export = case.with(case.manifest.clone(), Some(OLD));
        export["metadata"]["name"] = "copy".into();
        case.fixture.create(object(&export));
        assert!(
            !case
                .fixture
                .cron_job("copy")
                .metadata
                .unwrap()
                .annotations
                .contains_key(row.name)
        );
    }
}

#[test]
fn a_manifest_keeps_finalizers_but_not_the_users_own_names() {
    let finalizers = json!(["bosun.dev/directory"]);
    for (kind, field, value, is_kept) in [
        (Kind::PersistentVolume, "finalizers", finalizers, true),
        (
            Kind::CronJob,
            "annotations",
            json!({"bosun.dev/mine": "a", "bosun.dev/holders": "b"}),
            false,
        ),
    ] {
        let mut fixture = Fixture::default();
        let manifest = manifest(kind).unwrap();
        let mut first = manifest.clone();
        first["metadata"][field] = value.clone();
        fixture.create(object(&first));
        let replaced = admission::update(&fixture.snapshot(), object(&manifest), fixture.now()).unwrap();
        let expected = if is_kept { value } else { Value::Null };
        assert_eq!(replaced.object.to_json()["metadata"][field], expected);
    }
}

const INTRODUCTION: &str = "# Names under `bosun.dev/`

<!-- This file is @generated by control-plane/core/tests/src/reserved_names_tests.rs. -->

All names that Bosun gives a meaning to. It treats any other name, and one of these in another place, like a name of your own.
[Extensions](../use/extensions.md) shows how to use the most common ones.

The writer of an annotation or a label decides what your requests can do to it. If you make a change that the writer does not allow,
Bosun ignores that change with a warning, and stores the rest. So you can apply the output of `get -o yaml` again.

| Writer | What your requests can do |
|---|---|
| Users | Everything |
| Commands | Set and change the value. A patch or an edit can remove it, but `replace` with a manifest that has no `uid` keeps it |
| Requests | Set, change and remove the value with a patch or an edit. `create`, `apply` and `replace` ignore the value of a manifest |
| Administrators | Set and change the value, but not remove it |
| Creator | Set the value in a new object |
| Confinement | Remove the mark, if you have [full control](access.md#callers-without-full-control) |
| Admission, Servers, Agents | Nothing. A new object loses the value that you send |

Finalizers follow the rule for commands. Conditions and features are part of `status`, so a client that may write the status can
change them.
";

/// The section of the page, and the place within it.
fn describe(place: Place) -> (&'static str, String) {
    let list = |kinds: &[Kind]| {
        kinds
            .iter()
            .map(|kind| kind.info().kind)
            .collect::<Vec<_>>()
            .join(", ")
    };
    match place {
        Place::Annotation(kinds) => ("Annotations", list(kinds)),
        Place::Setting => ("Annotations", "`kube-system`".to_owned()),
        Place::Label(kind) => ("Labels", list(&[kind])),
        Place::Finalizer(kind) => ("Finalizers", list(&[kind])),
        Place::Condition(kinds) => ("Conditions", list(kinds)),
        Place::Feature => ("Declared features", "Node".to_owned()),
        Place::Other(text) => ("Other names", text.to_owned()),
    }
}

#[test]
fn the_reference_of_reserved_names_is_current() {
    let mut page = INTRODUCTION.to_owned();
    for section in [
        "Annotations",
        "Labels",
        "Finalizers",
        "Conditions",
        "Declared features",
        "Other names",
    ] {
        write!(
            page,
            "\n## {section}\n\n| Name | Where | Writer | Meaning |\n|---|---|---|---|\n"
        )
        .unwrap();
        let mut seen = BTreeSet::new();
        for row in NAMES.iter().filter(|row| describe(row.place).0 == section) {
            assert!(seen.insert(row.name), "{} has two rows", row.name);
            let place = describe(row.place).1;
            writeln!(
                page,
                "| `{}` | {place} | {:?} | {} |",
                row.name, row.writer, row.meaning
            )
            .unwrap();
        }
    }
    generated_page::check("docs/reference/reserved-names.md", &page);
}
