//! The nights of 29 March and 25 October 2026 in Berlin, also when a leader of 0.6.0 has had a part of them.

use bosun_core::kinds::cron_job::unstarted::Unstarted;
use bosun_core::kinds::cron_job::{self, SCHEDULED_ANNOTATION, since};
use bosun_core::state::Write;
use bosun_proto::batch_v1::{CronJob, Job};
use bosun_proto::{Resource, Time};

use crate::Fixture;

const NIGHTLY: &str = "30 2 * * *";
const SUNDAYS: &str = "30 2 * * sun";

/// Reads `03-29T03:00+02`.
fn at(text: &str) -> Time {
    let (local, offset) = text.split_once('+').unwrap();
    format!("2026-{local}:00+{offset}:00").parse().unwrap()
}

fn seconds_until(fixture: &Fixture, time: &str) -> i64 {
    at(time).millis_since(fixture.now()) / 1_000
}

/// Leads until this time.
fn lead(fixture: &mut Fixture, until: &str) {
    fixture.advance(seconds_until(fixture, until));
}

/// A new leader takes over at this time, and nobody has decided anything since the last call.
fn take_over(fixture: &mut Fixture, time: &str) {
    fixture.let_time_pass(seconds_until(fixture, time));
    fixture.change_leader();
    fixture.settle();
}

/// The Jobs of this CronJob never end.
fn created(time: &str, schedule: &str, annotations: &str, spec: &str) -> Fixture {
    let mut fixture = Fixture::with_node();
    take_over(&mut fixture, time);
    fixture.apply(&format!(
        "{{apiVersion: batch/v1, kind: CronJob, metadata: {{name: c, annotations: {{{annotations}}}}}, spec: {{{spec} schedule: \
         '{schedule}', timeZone: Europe/Berlin, jobTemplate: {{spec: {{template: {{spec: {{restartPolicy: Never, containers: \
         [{{name: c, image: busybox}}]}}}}}}}}}}}}"
    ));
    fixture.settle();
    fixture
}

/// Stores what a leader of 0.6.0 would have.
fn store(fixture: &mut Fixture, next: &str, change: impl FnOnce(&mut CronJob)) {
    let stored = fixture.cron_job("c");
    let mut older = stored.clone();
    older.status.get_or_insert_default().next_schedule_time = Some(at(next));
    change(&mut older);
    fixture.must(vec![Write::replace(&stored.into(), older)]);
}

/// The due times of all Jobs.
fn runs(fixture: &Fixture) -> String {
    let snapshot = fixture.snapshot();
    let times = snapshot.all::<Job>(None).map(|job| {
        let due = &job.metadata().annotations[SCHEDULED_ANNOTATION];
        format!("{}{}", &due[5..16], &due[19..22])
    });
    times.collect::<Vec<_>>().join(" ")
}

#[test]
fn a_time_of_day_runs_once_a_day_under_all_rules() {
    for rules in [
        "",
        "bosun.dev/schedule-rules: kubernetes",
        "bosun.dev/schedule-rules: cron",
    ] {
        let mut spring = created("03-28T00:00+01", NIGHTLY, rules, "");
        lead(&mut spring, "03-30T12:00+02");
        assert_eq!(runs(&spring), "03-28T02:30+01 03-29T03:00+02 03-30T02:30+02");
        let mut autumn = created("10-24T00:00+02", NIGHTLY, rules, "");
        lead(&mut autumn, "10-26T12:00+01");
        assert_eq!(runs(&autumn), "10-24T02:30+02 10-25T02:30+02 10-26T02:30+01");
    }
}

#[test]
fn an_upgrade_repeats_no_run_of_the_repeated_hour() {
    for upgrade in [
        "10-25T02:45+02",
        "10-25T02:15+01",
        "10-25T02:31+01",
        "10-25T23:00+01",
    ] {
        for has_run_twice in [false, true] {
            let mut fixture = created("10-25T00:00+02", NIGHTLY, "bosun.dev/catch-up: all", "");
            lead(&mut fixture, "10-25T02:40+02");
            if has_run_twice && at(upgrade) > at("10-25T02:30+01") {
                store(&mut fixture, "10-26T02:30+01", |older| {
                    since::record(older, "2026-10-25T02:30:00+01:00");
                    older.status.get_or_insert_default().last_schedule_time = Some(at("10-25T02:30+01"));
                });
            } else {
                store(&mut fixture, "10-25T02:30+01", |_| {});
            }
            take_over(&mut fixture, upgrade);
            let found = fixture.cron_job("c");
            assert_eq!(
                cron_job::status(&found).next_schedule_time,
                Some(at("10-26T02:30+01"))
            );
            assert_eq!(Unstarted::of(&found), Unstarted::default(), "{upgrade}");
            lead(&mut fixture, "10-26T12:00+01");
            assert_eq!(runs(&fixture), "10-25T02:30+02 10-26T02:30+01", "{upgrade}");
        }
    }
}

#[test]
fn an_upgrade_catches_up_on_the_skipped_hour_only_for_half_a_day() {
    for (upgrade, annotations, expected) in [
        ("03-29T01:59+01", "", "03-29T03:00+02 "),
        ("03-29T03:01+02", "", "03-29T03:00+02 "),
        ("03-29T15:00+02", "", "03-29T03:00+02 "),
        ("03-29T15:01+02", "", ""),
        ("04-04T12:00+02", "", ""),
        ("04-04T12:00+02", "bosun.dev/catch-up: all", "03-29T03:00+02 "),
    ] {
        let mut fixture = created("03-22T00:00+01", SUNDAYS, annotations, "");
        lead(&mut fixture, "03-23T00:00+01");
        store(&mut fixture, "04-05T02:30+02", |_| {});
        take_over(&mut fixture, upgrade);
        fixture.change_leader();
        lead(&mut fixture, "04-05T12:00+02");
        let expected = format!("03-22T02:30+01 {expected}04-05T02:30+02");
        assert_eq!(runs(&fixture), expected, "{upgrade}");
        assert_eq!(Unstarted::of(&fixture.cron_job("c")), Unstarted::default());
    }
}

#[test]
fn a_run_that_was_known_to_be_due_is_caught_up_on_days_later() {
    let mut without_leader = created("03-23T00:00+01", SUNDAYS, "", "");
    take_over(&mut without_leader, "04-01T00:00+02");
    assert_eq!(runs(&without_leader), "03-29T03:00+02");

    let mut held = created("03-22T00:00+01", SUNDAYS, "", "concurrencyPolicy: Forbid,");
    lead(&mut held, "04-01T00:00+02");
    let name = held.pod_names().remove(0);
    held.finish(&name, 0);
    held.settle();
    assert_eq!(runs(&held), "03-22T02:30+01 03-29T03:00+02");

    // An ordinary due time may be unexpected too, because leaders may have different time zone databases.
    let mut ordinary = created("03-16T00:00+01", SUNDAYS, "", "");
    store(&mut ordinary, "03-22T03:30+01", |_| {});
    take_over(&mut ordinary, "03-25T00:00+01");
    assert_eq!(runs(&ordinary), "03-22T02:30+01");
}
