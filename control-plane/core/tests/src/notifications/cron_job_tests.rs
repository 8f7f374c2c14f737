//! What Notifications tell about the runs of CronJobs, and what their watchdogs hear.

use bosun_controllers::notifications::pings;

use super::*;
use crate::pipelines::pipelines_tests::{add_chain, end_steps, retry};

#[test]
fn a_later_run_ends_the_problem_of_its_cron_job() {
    let mut fixture = fixture(TEAM);
    start_hourly(&mut fixture, "suspend: false");
    fixture.advance(3_600);
    end_run(&mut fixture, 1);
    let failed = messages(&mut fixture, 1);
    assert!(
        failed.len() == 1 && failed[0].starts_with("CronJob default/hourly has failed\n"),
        "{failed:?}"
    );
    // The same again is no news for some hours.
    fixture.advance(3_600);
    end_run(&mut fixture, 1);
    assert_eq!(messages(&mut fixture, 1), [""; 0]);
    fixture.advance(3_600);
    end_run(&mut fixture, 0);
    let ended = messages(&mut fixture, 1);
    assert!(
        ended.len() == 1 && ended[0].starts_with("CronJob default/hourly is well again\n"),
        "{ended:?}"
    );
    assert_eq!(status(&fixture.get::<Notification>("team")).problems, []);
}

#[test]
fn a_run_that_is_replaced_is_a_problem_until_a_run_succeeds() {
    let mut fixture = fixture(TEAM);
    start_hourly(&mut fixture, "concurrencyPolicy: Replace");
    fixture.advance(3 * 3_600);
    let replaced = messages(&mut fixture, 1);
    assert!(
        replaced.len() == 1
            && replaced[0].starts_with("CronJob default/hourly has not finished a run\nA run was stopped")
            && replaced[0].contains("(2 times since"),
        "{replaced:?}"
    );
    fixture.stop_ending();
    end_run(&mut fixture, 0);
    assert!(messages(&mut fixture, 1)[0].starts_with("CronJob default/hourly is well again\n"));
    fixture.advance(3_600);
    assert_eq!(messages(&mut fixture, 1), [""; 0], "the last run had finished");
}

#[test]
fn a_missed_run_is_told() {
    let mut fixture = fixture(TEAM);
    start_hourly(&mut fixture, "startingDeadlineSeconds: 600");
    // Nobody led for a while.
    fixture.let_time_pass(3_600 + 1_800);
    fixture.change_leader();
    let missed = messages(&mut fixture, 1);
    assert!(
        missed.len() == 1
            && missed[0].starts_with("CronJob default/hourly has missed a run\nmissed the start at"),
        "{missed:?}"
    );
    // With the next run, an Event names the missed one again.
    fixture.advance(3_600);
    assert_eq!(status(&fixture.get::<Notification>("team")).problems[0].count, 1);
}

#[test]
fn each_run_that_is_not_made_up_for_is_told() {
    let mut fixture = fixture(TEAM);
    start_hourly(&mut fixture, "suspend: false");
    // Nobody leads when three runs are due. Only the last one starts afterwards.
    fixture.let_time_pass(3 * 3_600 + 1_800);
    fixture.change_leader();
    let missed = messages(&mut fixture, 1);
    assert!(
        missed.len() == 1
            && missed[0].starts_with("CronJob default/hourly has missed a run\nthe start at")
            && missed[0].contains("(at least 2 times since"),
        "{missed:?}"
    );
}

#[test]
fn what_was_due_while_a_cron_job_was_suspended_is_no_problem() {
    for more in ["suspend: true", "suspend: true, startingDeadlineSeconds: 600"] {
        let mut fixture = fixture(TEAM);
        start_hourly(&mut fixture, more);
        // More than a hundred runs are due, which has an Event of its own.
        fixture.advance(120 * 3_600 + 3_000);
        fixture.update::<CronJob>("hourly", |cron_job| {
            cron_job.spec.get_or_insert_default().suspend = Some(false);
        });
        // Until after the next run is due.
        assert_eq!(messages(&mut fixture, 11), [""; 0], "{more}");
        end_run(&mut fixture, 0);
        assert_eq!(messages(&mut fixture, 1), [""; 0], "{more}");
    }
}

#[test]
fn runs_that_wait_for_a_long_one_are_no_problem() {
    let mut fixture = fixture(TEAM);
    start_hourly(
        &mut fixture,
        "concurrencyPolicy: Forbid, startingDeadlineSeconds: 600",
    );
    fixture.advance(20 * 3_600 + 1_800);
    end_run(&mut fixture, 0);
    fixture.advance(3_600);
    assert_eq!(post_all(&mut fixture), [""; 0]);
}

#[test]
fn a_watchdog_hears_of_each_run() {
    let mut fixture = Fixture::with_node();
    start_hourly(&mut fixture, "suspend: false");
    fixture.update::<CronJob>("hourly", |cron_job| {
        let address = "https://hc-ping.com/check/?a=b".to_owned();
        let annotations = &mut cron_job.metadata_mut().annotations;
        annotations.insert("bosun.dev/ping".to_owned(), address);
    });
    let mut heard = Vec::new();
    for exit_code in [0, 1] {
        let mut version = fixture.snapshot().version();
        let mut hear = |fixture: &Fixture| {
            let snapshot = fixture.snapshot();
            let pings = pings::since(&snapshot, Some(version), fixture.now());
            version = snapshot.version();
            heard.extend(pings.iter().filter_map(|ping| ping.request(&snapshot)));
        };
        fixture.advance(3_600);
        hear(&fixture);
        end_run(&mut fixture, exit_code);
        fixture.settle();
        hear(&fixture);
    }
    let requests = heard
        .into_iter()
        .map(|request| request.expect("it has an address"));
    let heard: Vec<(String, String)> = requests
        .map(|request| {
            let (address, uid) = request.url.split_once("a=b&rid=").expect("the uid of the Job");
            assert_eq!(uid.len(), 36);
            (address.to_owned(), request.body)
        })
        .collect();
    let expected = [
        ("https://hc-ping.com/check/start?", ""),
        ("https://hc-ping.com/check?", ""),
        ("https://hc-ping.com/check/start?", ""),
        (
            "https://hc-ping.com/check/fail?",
            "exit code 1 (BackoffLimitExceeded: 1 pod has failed, spec.backoffLimit allows 0)",
        ),
    ];
    assert_eq!(
        heard,
        expected.map(|(address, text)| (address.to_owned(), text.to_owned()))
    );
    // A new leader does not know what the previous one has sent.
    let snapshot = fixture.snapshot();
    assert_eq!(pings::since(&snapshot, None, fixture.now()).len(), 1);
    assert_eq!(pings::since(&snapshot, None, fixture.now().plus_seconds(60)), []);
}

#[test]
fn a_pipeline_has_one_problem_until_a_whole_run_is_complete() {
    let mut fixture = fixture(TEAM);
    add_chain(&mut fixture, "", "concurrencyPolicy: Replace");
    fixture.advance(3_600);
    end_steps(&mut fixture, "a", 1, 1);
    let expected = "Pipeline default/a has failed\nThe run of 2026-01-01T01:00:00Z has failed at the step a. exit code 1 (BackoffLimitExceeded: 1 pod \
                    has failed, spec.backoffLimit allows 0). See: bosun logs job/a-29453820 -n default";
    assert_eq!(messages(&mut fixture, 1), [expected]);
    retry(&mut fixture, "a", 1).unwrap();
    end_steps(&mut fixture, "a b", 1, 0);
    assert_eq!(messages(&mut fixture, 1), [""; 0]);
    end_steps(&mut fixture, "c", 1, 0);
    assert!(messages(&mut fixture, 1)[0].starts_with("Pipeline default/a is well again"));
    fixture.advance(3_600);
    end_steps(&mut fixture, "a b", 2, 0);
    fixture.advance(3_600);
    let expected = "Pipeline default/a has not finished a run\nThe run of 2026-01-01T02:00:00Z was stopped (deleted: c). See: bosun \
                    history pipeline/a -n default";
    assert_eq!(messages(&mut fixture, 1), [expected]);
}

#[test]
fn the_watchdog_of_the_first_step_hears_of_the_whole_run() {
    let mut fixture = Fixture::with_node();
    add_chain(&mut fixture, "", "");
    fixture.update("a", |first: &mut CronJob| {
        first
            .metadata_mut()
            .annotations
            .insert("bosun.dev/ping".into(), "https://watchdog.example".into());
    });
    fixture.advance(3_600);
    let started = fixture.snapshot().version();
    end_steps(&mut fixture, "a", 1, 0);
    end_steps(&mut fixture, "b", 1, 1);
    let snapshot = fixture.snapshot();
    let pings = pings::since(&snapshot, Some(started), fixture.now());
    let request = pings[0].request(&snapshot).unwrap().unwrap();
    assert_eq!((pings.len(), &*request.body), (1, "failed: b; skipped: c"));
    assert!(request.url.contains("/fail?"));
}
