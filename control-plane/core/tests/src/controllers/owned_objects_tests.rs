//! Users may change and copy the objects that controllers have made. The controllers must come to rest after each such write.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use bosun_core::admission;
use bosun_core::kinds::storage_class;
use bosun_proto::{Kind, Object};

use crate::Fixture;

/// What a user does to an object.
const CHANGES: [&str; 8] = [
    "nothing",
    "no labels",
    "no annotations",
    "no owner",
    "no controller",
    "finalizer",
    "other hash",
    "other content",
];

fn changed(mut object: Object, change: &str) -> Object {
    let metadata = object.metadata_mut();
    match change {
        "no labels" => metadata.labels.clear(),
        "no annotations" => metadata.annotations.clear(),
        "no owner" => metadata.owner_references.clear(),
        "no controller" => metadata
            .owner_references
            .iter_mut()
            .for_each(|owner| owner.controller = None),
        "finalizer" => metadata.finalizers.push("example.com/keep".to_owned()),
        "other hash" => {
            let labels = metadata.labels.iter_mut().filter(|(name, _)| *name != "app");
            labels.for_each(|(_, value)| value.push('0'));
        }
        "other content" => match &mut object {
            Object::ReplicaSet(set) => Arc::make_mut(set).spec.get_or_insert_default().replicas = Some(5),
            Object::ControllerRevision(revision) => Arc::make_mut(revision).revision += 7,
            Object::EndpointSlice(slice) => Arc::make_mut(slice).ports.clear(),
            Object::Endpoints(endpoints) => Arc::make_mut(endpoints).subsets.clear(),
            Object::Job(job) => Arc::make_mut(job).spec.get_or_insert_default().suspend = Some(true),
            _ => {}
        },
        _ => assert_eq!(change, "nothing"),
    }
    object
}

/// Where the user writes the changed object.
#[derive(Clone, Copy, Debug)]
enum Place {
    Same,
    /// After deleting it, and before its controller notices.
    Recreated,
    /// Under a name that sorts before or after its own.
    Copy(&'static str),
}

/// A cluster in which an owner of this kind has made its objects.
fn cluster(owner: &str) -> Fixture {
    let template = |more: &str| {
        format!(
            "template: {{metadata: {{labels: {{app: w}}}}, spec: {{{more} containers: [{{name: a, image: x}}]}}}}"
        )
    };
    let (lasting, ending) = (template(""), template("restartPolicy: Never,"));
    let selected = format!("selector: {{matchLabels: {{app: w}}}}, {lasting}");
    let claims = "volumeClaimTemplates: [{metadata: {name: d}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}}]";
    let (version, spec) = match owner {
        "Deployment" | "DaemonSet" => ("apps/v1", selected),
        "StatefulSet" => ("apps/v1", format!("{selected}, {claims}")),
        "Job" => (
            "batch/v1",
            format!("completionMode: Indexed, completions: 2, parallelism: 2, {ending}"),
        ),
        "CronJob" => (
            "batch/v1",
            format!("schedule: '* * * * *', concurrencyPolicy: Forbid, jobTemplate: {{spec: {{{ending}}}}}"),
        ),
        _ => ("v1", "selector: {app: w}, ports: [{port: 80}]".to_owned()),
    };
    let mut fixture = Fixture::with_node();
    fixture.create(storage_class::built_in());
    fixture.apply(&format!(
        "{{apiVersion: {version}, kind: {owner}, metadata: {{name: w}}, spec: {{{spec}}}}}"
    ));
    fixture.advance(61);
    fixture
}

/// False if admission refuses the write.
fn write(fixture: &mut Fixture, mut object: Object, place: Place) -> bool {
    match place {
        Place::Same => {
            let admitted = admission::update(&fixture.snapshot(), object, fixture.now());
            return admitted.is_ok_and(|admitted| fixture.execute(admitted.writes).is_ok());
        }
        Place::Recreated => fixture.delete(&object.key(), Some("Background")),
        Place::Copy(name) => name.clone_into(&mut object.metadata_mut().name),
    }
    object.metadata_mut().resource_version.clear();
    fixture.try_create(object).is_ok()
}

#[test]
fn controllers_come_to_rest_whatever_a_user_writes_in_place_of_their_objects_or_beside_them() {
    let (mut written, mut restless) = (0, Vec::new());
    for owner in [
        "Deployment",
        "StatefulSet",
        "DaemonSet",
        "Job",
        "CronJob",
        "Service",
    ] {
        let snapshot = cluster(owner).snapshot();
        let kinds = Kind::ALL
            .iter()
            .filter(|kind| **kind != Kind::Event && kind.info().kind != owner);
        for made in kinds.filter_map(|kind| snapshot.list(*kind, Some("default")).next()) {
            for change in CHANGES {
                for place in [Place::Same, Place::Recreated, Place::Copy("a"), Place::Copy("z")] {
                    let mut fixture = cluster(owner);
                    written += usize::from(write(&mut fixture, changed(made.clone(), change), place));
                    let rests = catch_unwind(AssertUnwindSafe(|| {
                        fixture.advance(600);
                        let version = fixture.snapshot().version();
                        fixture.change_leader();
                        // The schedule of a CronJob goes on.
                        fixture.advance(if owner == "CronJob" { 0 } else { 600 });
                        fixture.snapshot().version() == version
                    }));
                    if !rests.unwrap_or(false) {
                        restless.push(format!("{} of {owner}: {change}, {place:?}", made.key()));
                    }
                }
            }
        }
    }
    assert!(
        restless.is_empty() && written > 200,
        "{written} writes: {restless:#?}"
    );
}
