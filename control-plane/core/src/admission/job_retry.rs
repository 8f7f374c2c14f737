//! A retry of a CronJob's Job obeys the `concurrencyPolicy` of the CronJob, and warns if the CronJob's template has changed.
//!
//! Clients make the retry itself ([`crate::kinds::job::retry`]). These rules are here so that they hold for every client.

use std::sync::Arc;

use bosun_proto::batch_v1::{CronJob, Job, JobSpec};
use bosun_proto::meta_v1::ObjectMeta;
use bosun_proto::scalars::Time;
use bosun_proto::{Object, Resource};

use super::Admitted;
use crate::event;
use crate::kinds::job::retry::{RETRY_OF_ANNOTATION, copy_of, manual_run};
use crate::kinds::{self, cron_job, job};
use crate::plan::Note;
use crate::refusal::Refusal;
use crate::state::{Snapshot, Write};

/// The source of the Event.
const COMPONENT: &str = "server";

/// Completes the admission of a new object if that is a retry of a CronJob's Job.
pub(super) fn admit(snapshot: &Snapshot, mut admitted: Admitted, now: Time) -> Result<Admitted, Refusal> {
    let retry = Job::from_object(&admitted.object)
        .filter(|job| job.metadata().annotations.contains_key(RETRY_OF_ANNOTATION));
    let Some(retry) = retry else {
        return Ok(admitted);
    };
    let Some(cron_job) = snapshot.controller::<CronJob>(retry.metadata()) else {
        return Ok(admitted);
    };
    if ["Forbid", "Replace"].contains(&cron_job::spec(cron_job).concurrency_policy.as_str()) {
        admitted.writes.push(list_as_only_run(snapshot, cron_job, retry)?);
    }
    if let Some(warning) = template_warning(cron_job, retry, now) {
        // The web page shows Events, but no warnings.
        let note = Note {
            about: retry.key(),
            uid: retry.metadata().uid.clone(),
            reason: "OutdatedTemplate".to_owned(),
            message: warning.clone(),
            warning: true,
        };
        admitted
            .writes
            .push(event::record(snapshot, &note, COMPONENT, now));
        admitted.warnings.push(warning);
    }
    Ok(admitted)
}

/// The write that adds the retry to the CronJob's active Jobs. A scheduled run and another retry replace the CronJob as well, so
/// only one of them starts if they are decided on the same state.
fn list_as_only_run(snapshot: &Snapshot, cron_job: &Arc<CronJob>, retry: &Job) -> Result<Write, Refusal> {
    let mut runs = snapshot.controlled_by::<Job>(&cron_job.metadata().uid);
    if let Some(active) = runs.find(|run| job::outcome_of(run).is_none()) {
        let why = format!(
            "job {} still runs, and the CronJob {} has concurrencyPolicy {}; retry when that Job has ended, or delete it",
            active.metadata().name,
            cron_job.metadata().name,
            cron_job::spec(cron_job).concurrency_policy,
        );
        return Err(Refusal::Forbidden(retry.key(), why));
    }
    let ObjectMeta {
        namespace, name, uid, ..
    } = retry.metadata();
    let mut changed = cron_job.as_ref().clone();
    let status = changed.status.get_or_insert_default();
    status.active.push(cron_job::active_job(namespace, name, uid));
    Ok(Write::replace(&Object::from(cron_job.clone()), changed))
}

/// A user who has corrected the CronJob expects the retry to have the correction, but the retry is a copy of the failed Job.
fn template_warning(cron_job: &CronJob, retry: &Job, now: Time) -> Option<String> {
    let name = &cron_job.metadata().name;
    has_newer_template(cron_job, retry, now).then(|| {
        format!(
            "the CronJob {name} has a newer template, but the retry runs that of the failed Job; `bosun create job NAME \
             --from=cronjob/{name}` runs the newer one"
        )
    })
}

/// Whether the CronJob would give a new Job other work than this Job has.
pub(super) fn has_newer_template(cron_job: &CronJob, job: &Job, now: Time) -> bool {
    let mut fresh = Object::from(manual_run(cron_job, &job.metadata().name));
    kinds::fill_defaults(&mut fresh);
    kinds::prepare_create(&mut fresh, now);
    Job::from_object(&fresh).is_some_and(|fresh| work_of(fresh) != work_of(job))
}

/// The Job that a new Job retries. It has to be in the same namespace, because the client's rights may end there.
pub(super) fn retried_job<'a>(snapshot: &'a Snapshot, retry: &ObjectMeta) -> Option<&'a Arc<Job>> {
    let retried = snapshot.by_uid(retry.annotations.get(RETRY_OF_ANNOTATION)?)?;
    Job::from_object(retried).filter(|job| job.metadata().namespace == retry.namespace)
}

/// The spec without what differs between a Job and its retry.
fn work_of(job: &Job) -> JobSpec {
    JobSpec {
        completions: None,
        ..job::spec(&copy_of(job, "")).clone()
    }
}

#[cfg(test)]
mod tests {
    use bosun_proto::Kind;

    use super::*;
    use crate::admission;
    use crate::kinds::job::retry::retry_of;
    use crate::testing::Fixture;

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
}
