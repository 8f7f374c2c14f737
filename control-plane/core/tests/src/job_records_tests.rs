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
