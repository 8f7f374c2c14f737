//! Runs of pipelines in a whole control plane.

use bosun_controllers::Controller;
use bosun_controllers::cron_job::CronJobController;
use bosun_core::admission;
use bosun_core::kinds::job::retry::{manual_run, retry_from, retry_name, retry_number, retry_of};
use bosun_core::kinds::{self, job, pod};
use bosun_core::pipelines::{Run, RunState, StepState};
use bosun_proto::batch_v1::{CronJob, Job};
use bosun_proto::{Key, Kind, Resource};

use crate::Fixture;

const HOUR: i64 = 3_600;

/// An hourly CronJob. The last three arguments go into its annotations, its spec and the spec of its Jobs.
pub(super) fn step(name: &str, after: &str, annotations: &str, spec: &str, job: &str) -> String {
    let after = after_annotation(after);
    format!(
        "{{apiVersion: batch/v1, kind: CronJob, metadata: {{name: {name}, annotations: {{{annotations}}}}}, spec: {{schedule: '0 * * * *', \
         jobTemplate: {{metadata: {{annotations: {{{after}}}}}, spec: {{backoffLimit: 0, template: {{spec: {{restartPolicy: Never, \
         containers: [{{name: c, image: old}}]}}}}, {job}}}}}, {spec}}}}}"
    )
}

/// A Job outside of any pipeline, which is deleted as soon as it ends.
pub(super) fn plain_job(name: &str, after: &str) -> String {
    let after = after_annotation(after);
    format!(
        "{{apiVersion: batch/v1, kind: Job, metadata: {{name: {name}, annotations: {{{after}}}}}, spec: {{backoffLimit: 0, \
         ttlSecondsAfterFinished: 0, template: {{spec: {{restartPolicy: Never, containers: [{{name: c, image: old}}]}}}}}}}}"
    )
}

fn after_annotation(after: &str) -> String {
    if after.is_empty() {
        String::new()
    } else {
        format!("bosun.dev/after: '{after}'")
    }
}

/// Adds the steps a, b and c. The middle one has the settings, which hold for all.
pub(crate) fn add_chain(fixture: &mut Fixture, annotations: &str, spec: &str) {
    fixture.apply(&step("c", "b", "", "", ""));
    fixture.apply(&step("b", "a", annotations, spec, ""));
    fixture.apply(&step("a", "", "", "", ""));
    fixture.settle();
}

fn chain(annotations: &str, spec: &str) -> Fixture {
    let mut fixture = Fixture::with_node();
    add_chain(&mut fixture, annotations, spec);
    fixture
}

/// The latest Job of a step in the run of an hour.
fn job_of(fixture: &Fixture, step: &str, hour: i64) -> String {
    let (snapshot, first) = (fixture.snapshot(), format!("{step}-{}", 29_453_760 + 60 * hour));
    let names = snapshot.all::<Job>(None).map(|job| job.metadata().name.clone());
    names.filter(|name| name.starts_with(&first)).max().expect(&first)
}

pub(crate) fn end_steps(fixture: &mut Fixture, steps: &str, hour: i64, exit_code: i32) {
    for step in steps.split(' ') {
        let pods = fixture.pods_of(Kind::Job, &job_of(fixture, step, hour));
        let open = pods.iter().find(|pod| !pod::is_finished(pod)).expect(step);
        fixture.finish(&open.metadata().name, exit_code);
        fixture.advance(1);
    }
}

pub(crate) fn retry(fixture: &mut Fixture, step: &str, hour: i64) -> Result<(), String> {
    let failed = job_of(fixture, step, hour);
    let (retry, _) = retry_of(
        &fixture.job(&failed),
        &retry_name(&failed, retry_number(&failed) + 1),
    );
    fixture.try_create(retry).map_err(|refusal| refusal.to_string())?;
    fixture.settle();
    Ok(())
}

fn delete(fixture: &mut Fixture, kind: Kind, name: &str) {
    fixture.delete(&Key::new(kind, "default", name), Some("Background"));
    fixture.settle();
}

fn trigger(fixture: &mut Fixture, step: &str, entries: &str) {
    fixture.update(step, |step: &mut CronJob| {
        step.metadata_mut()
            .annotations
            .insert("bosun.dev/trigger".into(), entries.into());
    });
    fixture.settle();
}

/// Compares the runs, each as its hour, its recorded end and its steps.
#[track_caller]
fn check(fixture: &Fixture, expected: &[&str]) {
    let snapshot = fixture.snapshot();
    let runs = (-9..9).filter_map(|hour| {
        let name = format!("a-{}", 29_453_760 + 60 * hour);
        let run = Run::find(&snapshot, "default", &name);
        let state = RunState::recorded_in(run.jobs.last()?).word();
        Some(format!("{hour} {state}, {}", StepState::summary(&run.states())))
    });
    assert_eq!(runs.collect::<Vec<_>>(), expected);
}

fn variable(fixture: &Fixture, step: &str, name: &str) -> String {
    let pods = fixture.pods_of(Kind::Job, &job_of(fixture, step, 1));
    let mut variables = pod::spec(&pods[0]).containers[0].env.iter();
    variables
        .find(|variable| variable.name == name)
        .expect(name)
        .value
        .clone()
}

#[test]
fn branches_join_and_a_step_for_failures_is_not_needed() {
    let mut fixture = chain("", "");
    fixture.apply(&step("other", "", "", "", ""));
    fixture.apply(&step("c", "b, other", "", "", ""));
    fixture.apply(&step("alarm", "c=failed", "", "", ""));
    fixture.advance(HOUR);
    end_steps(&mut fixture, "a b", 1, 0);
    fixture.change_leader();
    check(&fixture, &["1 Running, running: other; waiting: c, alarm"]);
    end_steps(&mut fixture, "other c", 1, 0);
    check(&fixture, &["1 Complete, skipped: alarm"]);
    assert!(
        retry(&mut fixture, "alarm", 1)
            .unwrap_err()
            .contains("needs a retry")
    );
}

#[test]
fn a_retry_runs_the_failed_and_later_steps_with_the_results_and_the_new_template() {
    let mut fixture = chain("", "");
    fixture.advance(HOUR);
    fixture.succeed_with(&fixture.pod_names()[0], "$(HOME) 7\n");
    fixture.settle();
    delete(&mut fixture, Kind::Job, "a-29453820");
    for _ in 0..2 {
        end_steps(&mut fixture, "b", 1, 1);
        check(&fixture, &["1 Failed, failed: b; skipped: c"]);
        fixture.apply(&step("b", "a", "", "", "").replace("old", "new"));
        retry(&mut fixture, "b", 1).unwrap();
        check(&fixture, &["1 Running, running: b; waiting: c"]);
        assert!(retry(&mut fixture, "b", 1).is_err());
    }
    let pods = fixture.pods_of(Kind::Job, "b-29453820-retry-2");
    assert_eq!(pod::spec(&pods[0]).containers[0].image, "new");
    end_steps(&mut fixture, "b c", 1, 0);
    assert_eq!(variable(&fixture, "c", "BOSUN_RESULT_A"), "$$(HOME) 7");
    assert_eq!(variable(&fixture, "c", "BOSUN_DUE_TIME"), "2026-01-01T01:00:00Z");
    check(&fixture, &["1 Complete, all 3 steps have succeeded"]);
}

#[test]
fn a_retry_keeps_the_completed_indexes() {
    let mut fixture = chain("", "");
    fixture.apply(&step("a", "", "", "", "completions: 2, completionMode: Indexed"));
    fixture.advance(HOUR);
    end_steps(&mut fixture, "a", 1, 0);
    end_steps(&mut fixture, "a", 1, 1);
    retry(&mut fixture, "a", 1).unwrap();
    end_steps(&mut fixture, "a", 1, 0);
    check(&fixture, &["1 Running, running: b; waiting: c"]);
}

#[test]
fn forbid_holds_for_the_whole_run_also_when_it_catches_up_or_is_retried() {
    let mut fixture = chain("bosun.dev/catch-up: all", "concurrencyPolicy: Forbid");
    fixture.let_time_pass(3 * HOUR);
    fixture.change_leader();
    fixture.settle();
    end_steps(&mut fixture, "a b", 1, 0);
    check(&fixture, &["1 Running, running: c"]);
    end_steps(&mut fixture, "c", 1, 1);
    check(
        &fixture,
        &["1 Failed, failed: c", "2 Running, running: a; waiting: b, c"],
    );
    assert!(
        retry(&mut fixture, "c", 1)
            .unwrap_err()
            .contains("of another run")
    );
}

#[test]
fn of_a_retry_and_a_start_that_were_decided_on_one_state_only_one_is_applied() {
    let mut fixture = chain("", "concurrencyPolicy: Forbid");
    fixture.advance(HOUR);
    end_steps(&mut fixture, "a", 1, 0);
    end_steps(&mut fixture, "b", 1, 1);
    let key = fixture.cron_job("a").key();
    let start = CronJobController.reconcile(&fixture.snapshot(), &key, fixture.now().plus_seconds(HOUR));
    retry(&mut fixture, "b", 1).unwrap();
    assert!(fixture.execute(start.writes).is_err());
}

#[test]
fn a_run_that_is_cut_short_is_not_complete() {
    let mut fixture = chain("", "concurrencyPolicy: Replace, failedJobsHistoryLimit: 9");
    fixture.advance(HOUR);
    end_steps(&mut fixture, "a", 1, 0);
    fixture.advance(HOUR);
    fixture.stop_ending();
    delete(&mut fixture, Kind::Job, "a-29453880");
    check(
        &fixture,
        &["1 Stopped, deleted: b, c", "2 Running, deleted: a; waiting: b, c"],
    );
    fixture.stop_ending();
    check(
        &fixture,
        &[
            "1 Stopped, deleted: b, c",
            "2 Stopped, failed: b; deleted: a; skipped: c",
        ],
    );
    retry(&mut fixture, "b", 2).unwrap();
    end_steps(&mut fixture, "a b", 2, 0);
    // The skipped Job of the first attempt does not stand in for this one.
    delete(&mut fixture, Kind::Job, "c-29453880-retry-1");
    check(&fixture, &["1 Stopped, deleted: b, c", "2 Stopped, deleted: c"]);
    let request = retry_from(&fixture.job("b-29453880-retry-1"), "c", "c-29453880-retry-2");
    let refusal = fixture.try_create(request).unwrap_err().to_string();
    assert!(refusal.contains("of a deleted Job still runs"), "{refusal}");
}

#[test]
fn deadlines_are_about_the_run() {
    let mut fixture = chain("bosun.dev/run-deadline: 20m", "startingDeadlineSeconds: 60");
    fixture.apply(&step("alarm", "c=failed", "", "", ""));
    fixture.let_time_pass(HOUR + 600);
    fixture.advance(HOUR);
    end_steps(&mut fixture, "a b", 2, 0);
    check(&fixture, &["2 Running, running: c; waiting: alarm"]);
    fixture.advance(600);
    fixture.stop_ending();
    end_steps(&mut fixture, "alarm", 2, 0);
    check(&fixture, &["2 Failed, failed: c"]);
}

#[test]
fn jobs_are_kept_as_long_as_their_run_needs_them() {
    let mut fixture = chain("", "successfulJobsHistoryLimit: 1");
    fixture.apply(&step("a", "", "", "", "ttlSecondsAfterFinished: 0"));
    for (hour, exit_code) in [(1, 1), (2, 1), (3, 0), (4, 0)] {
        fixture.advance(HOUR);
        end_steps(&mut fixture, "a b", hour, 0);
        end_steps(&mut fixture, "c", hour, exit_code);
    }
    check(
        &fixture,
        &["2 Failed, failed: c", "4 Complete, all 3 steps have succeeded"],
    );
    assert_eq!(fixture.snapshot().count(Kind::Job), 3 + 2);
}

#[test]
fn triggered_runs_take_turns_and_the_schedule_does_not_repeat_them() {
    let settings = "concurrencyPolicy: Replace, successfulJobsHistoryLimit: 0";
    let mut fixture = chain("", &format!("suspend: true, {settings}"));
    fixture.advance(2 * HOUR);
    trigger(
        &mut fixture,
        "c",
        "2025-12-31T23:00:00Z 2026-01-01T05:00:00Z 2026-01-01T02:00:00Z",
    );
    for hour in [-1, 2] {
        check(&fixture, &[&format!("{hour} Running, running: a; waiting: b, c")]);
        fixture.change_leader();
        end_steps(&mut fixture, "a b c", hour, 0);
    }
    add_chain(&mut fixture, "", settings);
    check(&fixture, &[]);
}

#[test]
fn a_step_that_leaves_its_pipeline_repeats_no_due_time() {
    let mut fixture = chain("", "successfulJobsHistoryLimit: 0");
    fixture.advance(HOUR);
    end_steps(&mut fixture, "a b c", 1, 0);
    fixture.apply(&step("b", "", "", "", ""));
    fixture.advance(60);
    assert_eq!(fixture.snapshot().count(Kind::Job), 0);
    fixture.advance(HOUR);
    assert_eq!(fixture.snapshot().count(Kind::Job), 3);
}

#[test]
fn a_wait_that_cannot_end_is_refused_or_reported() {
    let refusal = chain("", "").try_apply(&step("a", "c", "", "", "")).unwrap_err();
    assert!(refusal.contains("a after c after b after a"), "{refusal}");
    for (manifest, expected) in [
        (step("b", "typo", "", "", ""), "no CronJob or Job has that name"),
        (
            step("b", "a", "", "timeZone: Asia/Tokyo", ""),
            "the same schedule and timeZone",
        ),
    ] {
        let mut fixture = chain("", "");
        fixture.apply(&manifest);
        fixture.advance(HOUR);
        assert_eq!(fixture.snapshot().count(Kind::Job), 1);
        for (step, expected) in [("b", expected), ("c", "b, which cannot start")] {
            let events = fixture.events(Kind::CronJob, step);
            assert!(
                events
                    .iter()
                    .any(|event| event.reason == "FailedCreate" && event.message.contains(expected)),
                "{events:?}"
            );
        }
    }
}

#[test]
fn the_largest_pipeline_replaces_its_run_in_one_transaction() {
    let mut fixture = chain("", "concurrencyPolicy: Replace");
    for number in 3..50 {
        fixture.apply(&step(&format!("s{number}"), "a", "", "", ""));
    }
    assert!(
        fixture
            .try_apply(&step("more", "a", "", "", ""))
            .unwrap_err()
            .contains("at most 50 steps")
    );
    fixture.advance(2 * HOUR);
    assert_eq!(fixture.snapshot().count(Kind::Job), 50);
}

#[test]
fn a_job_from_one_step_runs_at_once_and_a_template_may_name_it() {
    let mut fixture = chain("", "");
    fixture.apply(&step("later", "setup", "", "", ""));
    fixture.advance(HOUR);
    let (snapshot, setup) = (fixture.snapshot(), manual_run(&fixture.cron_job("b"), "setup"));
    let admitted = fixture
        .stamp(|stamp| admission::create(&snapshot, setup.into(), stamp))
        .unwrap();
    assert!(
        admitted
            .warnings
            .iter()
            .any(|text| text.contains("bosun trigger"))
    );
    fixture.execute(admitted.writes).unwrap();
    fixture.settle();
    let pods = fixture.pods_of(Kind::Job, "setup");
    let mut variables = pod::spec(&pods[0]).containers[0].env.iter();
    assert!(variables.any(|variable| variable.name == "BOSUN_RUN" && variable.value == "setup"));
    assert!(job::is_waiting(&fixture.job("later-29453820")));
}

#[test]
fn failed_runs_outlast_a_mistake_in_a_manifest_and_a_retry_repeats_no_other_branch() {
    let mut fixture = chain("", "failedJobsHistoryLimit: 2");
    fixture.apply(&step("mail", "a", "", "", ""));
    for hour in [1, 2] {
        fixture.advance(HOUR);
        end_steps(&mut fixture, "a mail", hour, 0);
        end_steps(&mut fixture, "b", hour, 1);
    }
    fixture.apply(&step("b", "typo", "", "failedJobsHistoryLimit: 2", ""));
    delete(&mut fixture, Kind::Job, "mail-29453820");
    assert!(
        retry(&mut fixture, "b", 1)
            .unwrap_err()
            .contains("it waits for typo")
    );
    add_chain(&mut fixture, "", "failedJobsHistoryLimit: 2");
    retry(&mut fixture, "b", 1).unwrap();
    check(
        &fixture,
        &[
            "1 Running, running: b; waiting: c",
            "2 Failed, failed: b; skipped: c",
        ],
    );
}

#[test]
fn a_result_that_is_not_whole_fails_its_step_and_a_retry_runs_it_again() {
    let mut fixture = chain("", "");
    fixture.apply(&step("a", "", "", "", "completions: 1, completionMode: Indexed"));
    fixture.advance(HOUR);
    for message in ["x".repeat(4_096).as_str(), "a\0b", "a\u{fffd}b"] {
        let pods = fixture.pods_of(Kind::Job, &job_of(&fixture, "a", 1));
        fixture.succeed_with(&pods[0].metadata().name, message);
        fixture.settle();
        check(&fixture, &["1 Failed, failed: a; skipped: b, c"]);
        retry(&mut fixture, "a", 1).unwrap();
    }
}

#[test]
fn a_result_outlasts_its_pod_and_the_retries_of_other_indexes() {
    let mut fixture = chain("", "");
    fixture.apply(&step("a", "", "", "", "completions: 3, completionMode: Indexed"));
    fixture.advance(HOUR);
    for result in ["v41", "v42"] {
        let name = fixture.pod_names().remove(0);
        fixture.succeed_with(&name, result);
        fixture.advance(1);
        delete(&mut fixture, Kind::Pod, &name);
    }
    for _ in 0..2 {
        end_steps(&mut fixture, "a", 1, 1);
        retry(&mut fixture, "a", 1).unwrap();
    }
    end_steps(&mut fixture, "a", 1, 0);
    assert_eq!(variable(&fixture, "b", "BOSUN_RESULT_A"), "v42");
}

#[test]
fn a_run_without_its_blocked_steps_fails_and_goes_on_after_the_correction() {
    let mut fixture = chain("", "");
    fixture.apply(&step("b", "a", "", "timeZone: Asia/Tokyo", ""));
    for hour in [1, 2] {
        fixture.advance(HOUR);
        end_steps(&mut fixture, "a", hour, 0);
    }
    check(&fixture, &["2 Failed, blocked: b, c"]);
    let request = retry_from(&fixture.job("a-29453880"), "b", "b-29453880-retry-1");
    assert!(fixture.try_create(request.clone()).is_err());
    add_chain(&mut fixture, "", "");
    fixture.create(request);
    fixture.settle();
    end_steps(&mut fixture, "b c", 2, 0);
    check(&fixture, &["2 Complete, all 3 steps have succeeded"]);
}

#[test]
fn a_step_that_will_not_run_shows_no_next_run() {
    for (spec, expected) in [
        ("suspend: true", [false; 3]),
        ("timeZone: Asia/Tokyo", [true, false, false]),
    ] {
        let fixture = chain("", spec);
        let has_next = |name| {
            kinds::cells(&fixture.cron_job(name).into(), fixture.now())
                .iter()
                .any(|cell| cell.starts_with("in "))
        };
        assert_eq!(["a", "b", "c"].map(has_next), expected);
    }
}

#[test]
fn scheduled_and_triggered_runs_alternate_if_each_outlasts_the_period() {
    let mut fixture = chain("", "concurrencyPolicy: Forbid, successfulJobsHistoryLimit: 0");
    fixture.advance(HOUR);
    trigger(&mut fixture, "a", "2025-12-31T22:00:00Z 2025-12-31T23:00:00Z");
    for hour in [1, -2, 3, -1, 5] {
        fixture.advance(HOUR);
        check(&fixture, &[&format!("{hour} Running, running: a; waiting: b, c")]);
        end_steps(&mut fixture, "a b c", hour, 0);
    }
}

#[test]
fn a_job_that_ignores_the_concurrency_policy_gets_a_warning() {
    let mut fixture = Fixture::with_node();
    fixture.apply(&step("a", "", "", "concurrencyPolicy: Forbid", ""));
    let (snapshot, now) = (fixture.snapshot(), manual_run(&fixture.cron_job("a"), "now"));
    let admitted = fixture
        .stamp(|stamp| admission::create(&snapshot, now.into(), stamp))
        .unwrap();
    assert!(admitted.warnings.concat().contains("concurrencyPolicy Forbid"));
}

#[test]
fn a_cleanup_waits_for_the_pod_of_a_deleted_step_and_raises_no_alarm() {
    let mut fixture = chain("", "");
    for (name, after) in [
        ("c", "b=finished"),
        ("rollback", "c=failed"),
        ("alarm", "rollback=failed"),
    ] {
        fixture.apply(&step(name, after, "", "", ""));
    }
    fixture.advance(HOUR);
    delete(&mut fixture, Kind::Job, "a-29453820");
    check(
        &fixture,
        &["1 Running, deleted: a; waiting: b, c, rollback, alarm"],
    );
    fixture.stop_ending();
    end_steps(&mut fixture, "c", 1, 0);
    check(
        &fixture,
        &["1 Stopped, failed: b; deleted: a; skipped: rollback, alarm"],
    );
}

#[test]
fn a_plain_cleanup_waits_for_the_pod_of_a_deleted_job_but_not_for_a_job_that_never_came() {
    let mut fixture = Fixture::with_node();
    for (name, after) in [
        ("load", ""),
        ("check", ""),
        ("publish", "check, load, typo"),
        ("undo", "publish=failed"),
    ] {
        fixture.apply(&plain_job(name, after));
    }
    fixture.settle();
    let pods = fixture.pods_of(Kind::Job, "check");
    fixture.fail(&pods[0].metadata().name);
    fixture.settle();
    delete(&mut fixture, Kind::Job, "load");
    assert!(job::is_waiting(&fixture.job("undo")));
    fixture.stop_ending();
    assert_eq!(fixture.pods_of(Kind::Job, "undo").len(), 1);
}

#[test]
fn a_wait_for_a_job_outside_of_the_pipeline_does_not_turn_later_steps_into_cleanup() {
    let mut fixture = chain("", "");
    fixture.apply(&plain_job("setup", ""));
    fixture.apply(&step("a", "setup=finished", "", "", ""));
    fixture.advance(HOUR);
    assert!(!job::step::is_cleanup(fixture.job("b-29453820").metadata()));
}

#[test]
fn deleting_a_whole_retry_restores_no_success() {
    let mut fixture = chain("", "");
    fixture.advance(HOUR);
    end_steps(&mut fixture, "a b c", 1, 0);
    let request = retry_from(&fixture.job("a-29453820"), "c", "c-29453820-retry-1");
    fixture.create(request);
    fixture.settle();
    delete(&mut fixture, Kind::Job, "c-29453820-retry-1");
    check(&fixture, &["1 Stopped, deleted: c"]);
}

#[test]
fn later_steps_wait_for_an_unknown_step_until_its_node_or_a_person_tells() {
    use crate::controllers::job::results_tests::{add_node, answer, cluster, lose_node, say, start_all};
    for word in ["node", "Complete", "Failed"] {
        let mut fixture = cluster();
        add_chain(&mut fixture, "", "");
        fixture.advance(HOUR);
        start_all(&mut fixture);
        lose_node(&mut fixture);
        add_node(&mut fixture, "b");
        assert_eq!(fixture.pods().len(), 1);
        assert!(retry(&mut fixture, "a", 1).is_err());
        match word {
            "node" => answer(&mut fixture, Some(0)),
            _ => say(&mut fixture, &serde_json::json!({"resolved": word})),
        }
        if word == "Failed" {
            check(&fixture, &["1 Failed, failed: a; skipped: b, c"]);
            answer(&mut fixture, Some(0));
            check(&fixture, &["1 Failed, failed: b; skipped: c"]);
            assert!(
                bosun_core::results::failed_runs::latest_open(&fixture.snapshot(), &fixture.cron_job("b"))
                    .is_some()
            );
            retry(&mut fixture, "b", 1).unwrap();
            end_steps(&mut fixture, "b c", 1, 0);
            check(&fixture, &["1 Complete, all 3 steps have succeeded"]);
        } else {
            end_steps(&mut fixture, "b c", 1, 0);
            check(&fixture, &["1 Complete, all 3 steps have succeeded"]);
        }
    }
}
