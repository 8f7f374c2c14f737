//! The deletion of finished Jobs after their time to live.

use crate::Fixture;
use bosun_proto::{Key, Kind, Resource};

const YEAR: i64 = 365 * 24 * 3_600;

#[test]
fn what_a_leader_has_stored_that_was_a_year_ahead_does_not_stay_for_a_year() {
    let mut fixture = Fixture::with_node();
    fixture.let_time_pass(YEAR);
    fixture.apply(
        "
apiVersion: batch/v1
kind: Job
metadata: {name: job}
spec:
  ttlSecondsAfterFinished: 60
  template: {spec: {restartPolicy: Never, containers: [{name: main, image: busybox, command: [work]}]}}
---
apiVersion: v1
kind: Event
metadata: {name: event}
involvedObject: {kind: Job, namespace: default, name: job}
---
apiVersion: bosun.dev/v1
kind: Invitation
metadata: {name: invitation}
secretHash: '0000000000000000000000000000000000000000000000000000000000000005'
",
    );
    fixture.settle();
    let pod = fixture.pods()[0].metadata().name.clone();
    fixture.finish(&pod, 0);
    fixture.settle();
    let is_there = |fixture: &Fixture, kind: Kind, namespace: &str, name: &str| {
        let key = Key::new(kind, namespace, name);
        fixture.snapshot().get(&key).is_some()
    };
    assert!(is_there(&fixture, Kind::Invitation, "", "invitation"));
    // Now the clock is right.
    fixture.let_time_pass(-YEAR);
    fixture.change_leader();
    fixture.settle();
    assert!(!is_there(&fixture, Kind::Event, "default", "event"));
    assert!(!is_there(&fixture, Kind::Invitation, "", "invitation"));
    fixture.advance(59);
    assert!(is_there(&fixture, Kind::Job, "default", "job"));
    fixture.advance(1);
    assert!(!is_there(&fixture, Kind::Job, "default", "job"));
}
