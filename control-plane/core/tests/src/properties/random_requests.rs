//! Clients and agents do anything, controllers and the scheduler look at it, and nobody panics.

use bosun_core::admission::{self, Admitted, DeleteRequest, Patch, PatchType, pod_status};
use bosun_core::kinds;
use bosun_core::refusal::Refusal;
use bosun_proto::core_v1::Pod;
use bosun_proto::meta_v1::DeleteOptions;
use bosun_proto::{Key, Kind, Object};
use proptest::collection::vec;
use proptest::prelude::*;
use serde_json::Value;

use super::schema::Choices;
use super::{CHOICES_MAX, Decisions, alter, cases, manifest, manifest_of, read};
use crate::Fixture;

/// A run with more pods than this ends: what is left of it would only take time.
const PODS_MAX: usize = 60;
/// What the leader does at a time.
const ROUNDS: usize = 4;
/// The kinds that make something happen.
const MOVING: [Kind; 7] = [
    Kind::Pod,
    Kind::ReplicaSet,
    Kind::Deployment,
    Kind::StatefulSet,
    Kind::DaemonSet,
    Kind::Job,
    Kind::CronJob,
];
/// How far the clock moves, in seconds: up to thirty years.
const SPANS: [i64; 6] = [1, 10, 60, 3_600, 86_400, 1_000_000_000];

proptest! {
    #![proptest_config(cases(200))]

    #[test]
    fn nothing_that_is_asked_for_or_reported_stops_the_core(
        manifests in vec(manifest_of(&MOVING), 1..4),
        surroundings in vec(manifest(), 0..3),
        deeds in vec(vec(any::<u16>(), 2..CHOICES_MAX), 0..50),
    ) {
        let mut fixture = Fixture::with_node();
        for object in surroundings.into_iter().chain(manifests).filter_map(|manifest| read(manifest).ok()) {
            drop(fixture.try_create(object));
        }
        for deed in &deeds {
            if fixture.snapshot().count(Kind::Pod) > PODS_MAX {
                break;
            }
            happen(&mut fixture, deed);
        }
        for object in everything(&fixture) {
            look_at(&object, &fixture);
        }
    }
}

fn happen(fixture: &mut Fixture, deed: &Decisions) {
    let choices = &mut Choices(deed.iter());
    let what = choices.pick(16);
    let objects = everything(fixture);
    let object = objects[choices.pick(objects.len())].clone();
    match what {
        // Not all that was decided lands before something else happens.
        0..8 => {
            let mut rounds = 0;
            while rounds < ROUNDS && fixture.snapshot().count(Kind::Pod) <= PODS_MAX {
                fixture.decide_some();
                fixture.land_one(choices.pick(8));
                rounds += 1;
            }
        }
        8 => fixture.change_leader(),
        9 => fixture.let_time_pass(SPANS[choices.pick(SPANS.len())]),
        10..12 => report(fixture, deed),
        12 => request(fixture, &object, &deed[2..], admission::update),
        13 => request(fixture, &object, &deed[2..], admission::update_status),
        14 => delete(fixture, object.key(), choices),
        _ => drop(fixture.try_evict(&object.metadata().name)),
    }
}

/// Everything there is; never empty, since there is the default namespace.
fn everything(fixture: &Fixture) -> Vec<Object> {
    let snapshot = fixture.snapshot();
    let kinds = Kind::ALL.iter();
    kinds
        .flat_map(|kind| snapshot.list(*kind, None).cloned())
        .collect()
}

/// A client patches one field of what is there.
fn request(
    fixture: &mut Fixture,
    stored: &Object,
    decisions: &[u16],
    admit: fn(&bosun_core::state::Snapshot, Object, bosun_proto::Time) -> Result<Admitted, Refusal>,
) {
    let mut changed = stored.to_json();
    alter(&mut changed, &decisions.to_vec());
    let document = changed.to_string();
    let patched = admission::patched(stored, &Patch::new(PatchType::Merge, document.as_bytes()));
    let snapshot = fixture.snapshot();
    if let Ok(admitted) = patched.and_then(|(object, _)| admit(&snapshot, object, fixture.now())) {
        drop(fixture.execute(admitted.writes));
    }
}

fn delete(fixture: &mut Fixture, key: Key, choices: &mut Choices<'_>) {
    let policies = [None, Some("Background"), Some("Foreground"), Some("Orphan")];
    let options = DeleteOptions {
        propagation_policy: policies[choices.pick(4)].map(str::to_owned),
        grace_period_seconds: [None, Some(0), Some(-1), Some(i32::MAX.into())][choices.pick(4)],
        ..DeleteOptions::default()
    };
    if let Ok(admitted) = admission::delete(
        &fixture.snapshot(),
        &DeleteRequest { key, options },
        fixture.now(),
    ) {
        drop(fixture.execute(admitted.writes));
    }
}

/// An agent says anything about one of its pods.
fn report(fixture: &mut Fixture, deed: &Decisions) {
    let snapshot = fixture.snapshot();
    let pods: Vec<_> = snapshot.pods_on("n1").collect();
    let choices = &mut Choices(deed[1..].iter());
    let Some(pod) = pods.get(choices.pick(pods.len())) else {
        return;
    };
    let said = Pod {
        status: pod.status.clone(),
        ..Pod::default()
    };
    let mut reported = Object::from(said).to_json();
    super::schema::change(&mut reported["status"], ".k8s.io.api.core.v1.PodStatus", choices);
    reported["status"]["phase"] = ["Running", "Succeeded", "Failed", "Pending"][choices.pick(4)].into();
    let Ok(Object::Pod(reported)) = read(reported) else {
        return;
    };
    let status = reported.status.clone().unwrap_or_default();
    let writes = pod_status::report(&snapshot, pod, status, choices.pick(2) == 0, fixture.now());
    drop(fixture.execute(writes));
}

/// What is printed, selected and warned of.
fn look_at(object: &Object, fixture: &Fixture) {
    let cells = kinds::cells(object, fixture.now());
    assert_eq!(cells.len(), kinds::columns(object.kind()).len());
    drop((
        kinds::warnings(object),
        kinds::process_warnings(object),
        kinds::value_rules::errors(object, []),
    ));
    for field in kinds::selectable_fields(object.kind()) {
        assert!(kinds::selectable_field(object, field).is_some(), "{field}");
    }
}

#[test]
fn a_report_reaches_the_pod() {
    let mut fixture = Fixture::with_node();
    fixture.create(read(super::good(Kind::ConfigMap)).expect("good"));
    let mut pod: Value = super::good(Kind::Pod);
    pod["spec"]["affinity"] = Value::Null;
    fixture.create(read(pod).expect("good"));
    fixture.settle();
    report(&mut fixture, &vec![0]);
    assert_eq!(kinds::pod::status(&fixture.get::<Pod>("pod")).phase, "Running");
}
