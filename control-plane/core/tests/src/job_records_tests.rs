//! The records of finished Jobs.

use bosun_core::job_records::{cells, ended_since, finished_since, version_of};
use bosun_core::kinds::pod;
use bosun_proto::records_v1::JobRecord;
use bosun_proto::scalars::Time;
use bosun_proto::{Key, Kind, Resource};

use crate::Fixture;

/// A CronJob that is due each minute; `more` goes into its spec.
fn cron_job(more: &str) -> Fixture {
    let mut fixture = Fixture::with_node();
    fixture.apply(&format!(
        "{{apiVersion: batch/v1, kind: CronJob, metadata: {{name: c}}, spec: {{schedule: '* * * * *', timeZone: \
         Europe/Berlin, {more} jobTemplate: {{spec: {{backoffLimit: 0, template: {{spec: {{restartPolicy: Never, \
         containers: [{{name: c, image: busybox, command: [date]}}]}}}}}}}}}}}}"
    ));
    fixture
}

/// Lets a minute pass, and ends the pod of the Job that is due.
fn run(fixture: &mut Fixture, exit_code: i32) {
    fixture.advance(60);
    let pods = fixture.pods();
    let pod = pods.iter().find(|pod| !pod::is_finished(pod)).expect("a pod");
    fixture.run(&pod.metadata().name);
    fixture.finish(&pod.metadata().name, exit_code);
    fixture.settle();
}

fn rows(records: &[JobRecord], now: Time) -> Vec<String> {
    let row = |record: &JobRecord| cells(record, now)[..7].join(" | ");
    records.iter().map(row).collect()
}

#[test]
fn each_run_has_one_record_though_its_job_and_pod_are_deleted() {
    let mut fixture = cron_job("successfulJobsHistoryLimit: 0, failedJobsHistoryLimit: 0,");
    run(&mut fixture, 3);
    let first = fixture.snapshot().version();
    run(&mut fixture, 0);
    let (snapshot, now) = (fixture.snapshot(), fixture.now());
    assert_eq!((snapshot.count(Kind::Job), snapshot.count(Kind::Pod)), (0, 0));
    let records = ended_since(&snapshot, 0, now).expect("a short history");
    assert_eq!(
        rows(&records, now),
        [
            "2026-01-01T01:01:00+01:00 | 60s ago | 0s | Failed | 3 | n1 | BackoffLimitExceeded",
            "2026-01-01T01:02:00+01:00 | 0s ago | 0s | Complete | 0 | n1 | <none>",
        ]
    );
    assert_eq!(records[0].cron_job, "c");
    assert!(version_of(&records[0]) <= first);
    assert_eq!(ended_since(&snapshot, first, now), Ok(records[1..].to_vec()));
}

#[test]
fn a_job_that_is_deleted_while_it_runs_has_a_record() {
    let mut fixture = cron_job("");
    fixture.advance(60);
    fixture.delete(&Key::new(Kind::Job, "default", "c-29453761"), Some("Background"));
    let records = ended_since(&fixture.snapshot(), 0, fixture.now()).expect("a short history");
    assert_eq!(
        rows(&records, fixture.now()),
        ["2026-01-01T01:01:00+01:00 | 0s ago | 0s | Deleted | <none> | n1 | <none>"]
    );
}

#[test]
fn a_record_names_the_pod_that_made_the_job_fail() {
    for (spec, event, names_first) in [
        // The Job stops the second pod, because the first has failed.
        ("parallelism: 2, backoffLimit: 0", "none", true),
        ("parallelism: 2, backoffLimit: 1", "evict", false),
        (
            "parallelism: 2, backoffLimit: 9, activeDeadlineSeconds: 5",
            "none",
            false,
        ),
        ("parallelism: 1, backoffLimit: 1", "delete", false),
    ] {
        let mut fixture = Fixture::with_node();
        fixture.apply(&format!(
            "{{apiVersion: batch/v1, kind: Job, metadata: {{name: j}}, spec: {{{spec}, completions: 2, template: {{spec: \
             {{restartPolicy: Never, containers: [{{name: c, image: busybox, command: [date]}}]}}}}}}}}"
        ));
        fixture.settle();
        let names = fixture.pod_names();
        for name in &names {
            fixture.run(name);
        }
        fixture.finish(&names[0], 3);
        fixture.advance(20);
        let second = fixture
            .pod_names()
            .into_iter()
            .find(|name| *name != names[0])
            .expect("another pod");
        match event {
            "evict" => fixture.try_evict(&second).expect("it has no budget"),
            "delete" => fixture.delete(&Key::new(Kind::Pod, "default", &second), None),
            _ => {}
        }
        fixture.finish(&second, 143);
        fixture.settle();
        fixture.stop_ending();
        let records = ended_since(&fixture.snapshot(), 0, fixture.now()).expect("a short history");
        let expected = if names_first {
            (&names[0], Some(3))
        } else {
            (&second, Some(143))
        };
        assert_eq!((&records[0].pod, records[0].exit_code), expected, "{spec}");
    }
}

#[test]
fn finished_jobs_are_found_without_the_history() {
    let mut fixture = cron_job("");
    run(&mut fixture, 3);
    let snapshot = fixture.snapshot();
    let records = finished_since(&snapshot, 0);
    assert_eq!(
        rows(&records, fixture.now()),
        ["2026-01-01T01:01:00+01:00 | 0s ago | 0s | Failed | 3 | n1 | BackoffLimitExceeded"]
    );
    assert_eq!(finished_since(&snapshot, snapshot.version()), []);
}

#[test]
fn the_attempt_that_a_job_has_stopped_is_not_the_cause_of_its_failure() {
    let mut fixture = Fixture::with_node();
    fixture.apply(
        "{apiVersion: batch/v1, kind: Job, metadata: {name: x}, spec: {backoffLimit: 1, template: {spec: {restartPolicy: OnFailure, \
         containers: [{name: c, image: i}]}}}}",
    );
    fixture.settle();
    let name = fixture.pod_names().remove(0);
    let mut report = |phase: &str, state: serde_json::Value| {
        let failed = serde_json::json!({"terminated": {"exitCode": 7, "reason": "Error"}});
        let containers =
            serde_json::json!([{"name": "c", "restartCount": 2, "state": state, "lastState": failed}]);
        fixture.report(&name, phase == "Failed", |_, status| {
            status.phase = phase.into();
            status.container_statuses = serde_json::from_value(containers).unwrap();
        });
        fixture.advance(1);
    };
    report("Running", serde_json::json!({"running": {}}));
    report(
        "Failed",
        serde_json::json!({"terminated": {"exitCode": 143, "finishedAt": "2026-01-01T00:00:01Z"}}),
    );
    let records = ended_since(&fixture.snapshot(), 0, fixture.now()).unwrap();
    assert_eq!(records[0].exit_code, Some(7));
}
