//! The admission of a Job that retries another Job.

use bosun_core::admission::{self, Admitted};
use bosun_core::kinds::job::retry::retry_of;
use bosun_core::refusal::Refusal;
use bosun_proto::{Kind, Resource};

use crate::Fixture;

const FIRST: &str = "c-29453761";

fn apply(fixture: &mut Fixture, policy: &str, image: &str) {
    fixture.apply(&format!(
        "{{apiVersion: batch/v1, kind: CronJob, metadata: {{name: c}}, spec: {{schedule: '* * * * *', concurrencyPolicy: {policy}, \
         jobTemplate: {{spec: {{backoffLimit: 0, template: {{spec: {{restartPolicy: Never, containers: [{{name: c, image: {image}}}]}}}}}}}}}}}}"
    ));
}

fn end(fixture: &mut Fixture, job: &str, exit_code: i32) {
    for pod in fixture.pods_of(Kind::Job, job) {
        fixture.finish(&pod.metadata().name, exit_code);
    }
    fixture.settle();
}

/// A CronJob whose first run has failed.
fn failed(policy: &str) -> Fixture {
    let mut fixture = Fixture::with_node();
    apply(&mut fixture, policy, "old");
    fixture.advance(60);
    end(&mut fixture, FIRST, 1);
    fixture
}

fn decide(fixture: &mut Fixture, name: &str) -> Result<Admitted, Refusal> {
    let (snapshot, (retry, _)) = (fixture.snapshot(), retry_of(&fixture.job(FIRST), name));
    fixture.stamp(|stamp| admission::create(&snapshot, retry.into(), stamp))
}

#[test]
fn a_retry_does_not_start_beside_a_run_unless_the_cron_job_allows_it() {
    for (policy, is_refused) in [("Allow", false), ("Forbid", true), ("Replace", true)] {
        let mut fixture = failed(policy);
        fixture.advance(60);
        let refusal = decide(&mut fixture, "again").err().map(|why| why.to_string());
        let names_the_run = refusal.map(|why| why.contains("job c-29453762 still runs"));
        assert_eq!(names_the_run, is_refused.then_some(true), "{policy}");
    }
}

#[test]
fn a_scheduled_run_waits_for_a_retry() {
    let mut fixture = failed("Forbid");
    let admitted = decide(&mut fixture, "again").unwrap();
    fixture.execute(admitted.writes).unwrap();
    fixture.advance(70);
    assert_eq!(fixture.snapshot().count(Kind::Job), 2);
    end(&mut fixture, "again", 0);
    assert_eq!(fixture.snapshot().count(Kind::Job), 3);
}

#[test]
fn a_retry_that_was_decided_before_a_run_started_is_not_applied() {
    let mut fixture = failed("Forbid");
    let admitted = decide(&mut fixture, "again").unwrap();
    fixture.advance(60);
    assert!(fixture.execute(admitted.writes).is_err());
}

#[test]
fn a_retry_says_that_the_cron_job_has_a_newer_template() {
    let mut fixture = failed("Allow");
    let warns = |admitted: &Admitted| {
        admitted
            .warnings
            .iter()
            .any(|text| text.contains("newer template"))
    };
    assert!(!warns(&decide(&mut fixture, "again").unwrap()));
    apply(&mut fixture, "Allow", "new");
    let admitted = decide(&mut fixture, "again").unwrap();
    assert!(warns(&admitted));
    fixture.execute(admitted.writes).unwrap();
    assert_eq!(fixture.events(Kind::Job, "again")[0].reason, "OutdatedTemplate");
}
