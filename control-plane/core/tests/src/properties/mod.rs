//! What holds for whatever clients and agents come up with: good manifests with any changes the schema allows, in any order.
//!
//! A failure is reduced to the fewest changes that show it, and printed as manifests.

mod random_requests;
mod schema;

use std::sync::LazyLock;

use bosun_core::refusal::Refusal;
use bosun_core::{admission, kinds};
use bosun_proto::{Kind, Object, api};
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use prost::Message;
use schema::Choices;
use serde_json::{Value, json};

use super::fixture::Fixture;
use super::manifests;

/// Valid manifests that name much of what their kinds have. A kind that needs no more than a name may be missing.
const GOOD: &str = include_str!("good.yaml");
/// Changes of one manifest at most.
const CHANGES_MAX: usize = 5;
/// A change takes a decision for each step down and a few for the value; the deepest fields are about 15 steps down.
const CHOICES_MAX: usize = 40;

/// Decisions that follow each other.
type Decisions = Vec<u16>;

/// A manifest of any kind.
fn manifest() -> impl Strategy<Value = Value> {
    manifest_of(Kind::ALL)
}

/// A good manifest of one of these kinds, with changes.
fn manifest_of(kinds: &'static [Kind]) -> impl Strategy<Value = Value> {
    let change = vec(any::<u16>(), 1..CHOICES_MAX);
    (0..kinds.len(), vec(change, 0..CHANGES_MAX)).prop_map(|(kind, changes)| {
        let mut manifest = good(kinds[kind]);
        for change in &changes {
            alter(&mut manifest, change);
        }
        manifest
    })
}

fn good(kind: Kind) -> Value {
    static MANIFESTS: LazyLock<Vec<Value>> = LazyLock::new(|| manifests::values(GOOD).expect("it is YAML"));
    let is_of_kind = |manifest: &&Value| manifest["kind"] == kind.info().kind;
    MANIFESTS.iter().find(is_of_kind).cloned().unwrap_or_else(
        || json!({"apiVersion": kind.api_version(), "kind": kind.info().kind, "metadata": {"name": "named"}}),
    )
}

/// Changes one field of a manifest, wherever the decisions lead.
fn alter(manifest: &mut Value, decisions: &Decisions) {
    let known = |kind: &&Kind| manifest["kind"] == kind.info().kind;
    let kind = *Kind::ALL.iter().find(known).expect("kinds do not change");
    schema::change(
        manifest,
        &schema::message_of(kind),
        &mut Choices(decisions.iter()),
    );
}

/// Tries `usual` cases, unless `PROPTEST_CASES` sets another number. Each run tries the same ones, so that a failure is due to a
/// change and not to chance. `PROPTEST_RNG_SEED=$RANDOM` tries others. A failed case prints its manifests, which belong into a
/// test of their own.
pub(crate) fn cases(usual: u32) -> ProptestConfig {
    const UNASKED: u32 = 256;
    let asked = ProptestConfig::default();
    ProptestConfig {
        cases: if asked.cases == UNASKED {
            usual
        } else {
            asked.cases
        },
        failure_persistence: None,
        rng_seed: match asked.rng_seed {
            RngSeed::Random => RngSeed::Fixed(1),
            given @ RngSeed::Fixed(_) => given,
        },
        ..asked
    }
}

/// Reads as servers do.
fn read(manifest: Value) -> Result<Object, String> {
    let (object, unknown) = Object::from_json(manifest).map_err(|error| error.to_string())?;
    assert_eq!(unknown, [""; 0], "the schema has each field");
    Ok(object)
}

#[test]
fn the_manifests_to_begin_with_are_good() {
    for kind in Kind::ALL {
        let object = read(good(*kind)).unwrap_or_else(|error| panic!("{kind}: {error}"));
        let created = Fixture::with_node().try_create(object);
        assert!(
            created.is_ok(),
            "write a valid {kind} into good.yaml: {created:?}"
        );
    }
}

proptest! {
    #![proptest_config(cases(1_000))]

    #[test]
    fn defaults_twice_are_defaults_once(manifest in manifest()) {
        let Ok(mut object) = read(manifest) else { return Ok(()) };
        kinds::fill_defaults(&mut object);
        let once = object.clone();
        kinds::fill_defaults(&mut object);
        prop_assert_eq!(object, once);
    }

    #[test]
    fn what_is_refused_is_named_and_what_is_accepted_survives(manifest in manifest()) {
        let Ok(object) = read(manifest) else { return Ok(()) };
        let mut fixture = Fixture::with_node();
        match fixture.try_create(object) {
            Err(Refusal::Invalid(_, errors)) => {
                let named = errors.iter().all(|error| !error.field.is_empty() && !error.message.is_empty());
                prop_assert!(named && !errors.is_empty(), "{:?}", errors);
            }
            Err(refusal) => prop_assert!(!refusal.to_string().is_empty()),
            Ok(created) => {
                let snapshot = fixture.snapshot();
                let stored = snapshot.get(&created.key()).expect("it was created");
                survives(stored)?;
                // `get -o yaml | apply` changes nothing.
                let again = admission::update(&snapshot, stored.clone(), fixture.now());
                prop_assert_eq!(again.map(|admitted| admitted.writes), Ok(Vec::new()));
            }
        }
    }
}

/// The object is the same after a trip through each of the three encodings.
fn survives(object: &Object) -> Result<(), TestCaseError> {
    let (read, unknown) = Object::from_json(object.to_json()).expect("what is written can be read");
    prop_assert_eq!(&read, object, "Kubernetes JSON");
    prop_assert_eq!(unknown, [""; 0]);
    let bytes = object.to_wire().encode_to_vec();
    let wire = api::Object::decode(bytes.as_slice()).expect("what is written can be read");
    let read = Object::from_wire(wire).expect("it is of a known kind");
    prop_assert_eq!(&read, object, "bosun.api.v1");
    let bytes = object.to_kubernetes_bytes();
    let read = Object::from_kubernetes_bytes(object.kind(), &bytes).expect("what is written can be read");
    prop_assert_eq!(&read, object, "bare protobuf");
    Ok(())
}
