//! The limits of finished pods and of Events.

use bosun_controllers::Controller;
use bosun_controllers::object_limit::{EVENTS, FINISHED_PODS};
use bosun_core::plan::PLAN_OBJECTS_MAX;
use bosun_proto::core_v1::{Event, ObjectReference, Pod};
use bosun_proto::{Kind, Resource};

use crate::Fixture;

/// Creates an Event a second after the one before.
fn add_event(fixture: &mut Fixture, name: &str, event_type: &str, bytes: usize) {
    fixture.let_time_pass(1);
    let mut event = Event {
        involved_object: Some(ObjectReference {
            namespace: "default".into(),
            ..ObjectReference::default()
        }),
        r#type: event_type.into(),
        message: "x".repeat(bytes),
        ..Event::default()
    };
    event.metadata_mut().name = name.into();
    fixture.create(event);
}

#[test]
fn the_oldest_events_go_first_and_warnings_stay_longer() {
    let mut fixture = Fixture::default();
    for (name, event_type) in [("warning", "Warning"), ("old", "Normal"), ("new", "Normal")] {
        add_event(&mut fixture, name, event_type, 1);
    }
    let surplus = |fixture: &Fixture, count_max| -> Vec<String> {
        let mut controller = EVENTS;
        controller.count_max = count_max;
        let snapshot = fixture.snapshot();
        controller
            .surplus(&snapshot)
            .map(|key| key.name.to_string())
            .collect()
    };
    assert_eq!(surplus(&fixture, 1), ["old", "new"]);
    assert!(surplus(&fixture, 3).is_empty());
    fixture.let_time_pass(1);
    let now = fixture.now();
    fixture.update::<Event>("old", |event| event.last_timestamp = Some(now));
    assert_eq!(surplus(&fixture, 2), ["new"], "the other one has happened again");
}

#[test]
fn large_events_are_limited_by_their_bytes() {
    let mut fixture = Fixture::default();
    for number in 0..40 {
        add_event(&mut fixture, &format!("e{number:02}"), "Normal", 1_000_000);
    }
    fixture.settle();
    let snapshot = fixture.snapshot();
    let left: Vec<_> = snapshot.list(Kind::Event, None).collect();
    assert_eq!((left.len(), left[0].metadata().name.as_str()), (31, "e09"));
}

/// Named after the test of Kubernetes, which has a limit of 100, too.
#[test]
fn should_handle_the_creation_of_1000_pods() {
    let mut controller = FINISHED_PODS;
    controller.count_max = 100;
    let mut fixture = Fixture::default();
    for number in 0..1_000 {
        let name = format!("p{number:03}");
        fixture.apply(&format!(
            "{{apiVersion: v1, kind: Pod, metadata: {{name: {name}}}, spec: {{containers: [{{name: a, image: x}}]}}}}"
        ));
        let mut pod = fixture.get::<Pod>(&name);
        pod.status.get_or_insert_default().phase = "Failed".into();
        let now = fixture.now();
        let failed = bosun_core::admission::update_status(&fixture.snapshot(), pod.into(), now);
        fixture
            .execute(failed.expect("admitted").writes)
            .expect("applied");
    }
    assert_eq!(controller.surplus(&fixture.snapshot()).count(), 900);
    // With one plan at a time, finished pods piled up under load, and memory kept growing.
    let snapshot = fixture.snapshot();
    for key in controller.keys(&snapshot) {
        let plan = controller.reconcile(&snapshot, &key, fixture.now());
        assert!(plan.writes.len() <= PLAN_OBJECTS_MAX);
        fixture
            .execute(plan.writes)
            .expect("plans of one round do not conflict");
    }
    assert_eq!(controller.keys(&fixture.snapshot()), []);
    let left = fixture.pods();
    assert_eq!(left.len(), 100);
    assert_eq!(left[0].metadata().name, "p900", "the oldest went first");
}
