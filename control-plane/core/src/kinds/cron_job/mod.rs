//! CronJobs: defaults, checks, columns.

pub mod crontab;
pub mod last_result;
pub mod longest_runs;
mod options;
pub mod parameters;
pub mod since;
pub mod triggers;
pub mod unstarted;

use std::sync::LazyLock;

use bosun_proto::batch_v1::{CronJob, CronJobSpec, CronJobStatus};
use bosun_proto::core_v1::ObjectReference;
use bosun_proto::meta_v1::ObjectMeta;
use bosun_proto::scalars::Time;
use bosun_proto::{Kind, Resource};
use chrono::{DateTime, Utc};

pub use last_result::LAST_RESULT_ANNOTATION;
pub use options::{
    CAUGHT_UP_MAX, CatchUp, EXPECTED_DURATION_ANNOTATION, Expectation, ON_OVERLAP_ANNOTATION, Options,
    PING_ANNOTATION, RUN_OPTIONS, SCHEDULE_RULES_ANNOTATION, schedule,
};
pub use since::SINCE_ANNOTATION;

use super::job::{defaults::fill_template_spec, only_indexes, start, validation};
use super::{Column, Rules, age, metadata, or_none, unenforced, workload};
use crate::cron::{Schedule, TimeZones};
use crate::field_error::{FieldError, FieldErrorKind};
use crate::validation::check::Check;

/// The longest name: a Job's name is a DNS label and has 11 letters more. Source: Kubernetes.
const NAME_MAX: usize = 52;
/// How many successful Jobs are kept by default. Source: Kubernetes.
pub const SUCCESSFUL_JOBS_KEPT: i32 = 3;
/// How many failed Jobs are kept by default. Source: Kubernetes.
pub const FAILED_JOBS_KEPT: i32 = 1;

/// Annotation of a Job: its due time, in the CronJob's time zone. Source: Kubernetes.
pub const SCHEDULED_ANNOTATION: &str = "batch.kubernetes.io/cronjob-scheduled-timestamp";
/// Annotation of a retry: the due time of the Job that it retries. Admission writes it.
pub const DUE_TIME_ANNOTATION: &str = "bosun.dev/due-time";
/// Annotation: the due times that wait for the running Job to end, oldest first. The CronJob controller writes it.
pub const QUEUED_ANNOTATION: &str = "bosun.dev/queued";
/// Annotation, while stored times are in the future: from when the schedule disregards them. The CronJob controller writes it.
pub const RESUMES_ANNOTATION: &str = "bosun.dev/schedule-resumes";
/// The reason of the warning that `concurrencyPolicy: Replace` has stopped a run.
pub const REPLACED_REASON: &str = "ReplacedJob";
/// The message of that warning. It names no Job, so that one Event counts all such runs.
pub const REPLACED_MESSAGE: &str =
    "A run was stopped before it finished, because the next one was due and concurrencyPolicy is Replace";

static NO_SPEC: LazyLock<CronJobSpec> = LazyLock::new(CronJobSpec::default);
static NO_STATUS: LazyLock<CronJobStatus> = LazyLock::new(CronJobStatus::default);

impl Rules for CronJob {
    fn fill_defaults(&mut self) {
        triggers::drop_unused_parameters(self);
        let spec = self.spec.get_or_insert_default();
        if spec.concurrency_policy.is_empty() {
            spec.concurrency_policy = "Allow".into();
        }
        spec.suspend.get_or_insert(false);
        spec.successful_jobs_history_limit
            .get_or_insert(SUCCESSFUL_JOBS_KEPT);
        spec.failed_jobs_history_limit.get_or_insert(FAILED_JOBS_KEPT);
        if let Some(spec) = spec
            .job_template
            .as_mut()
            .and_then(|template| template.spec.as_mut())
        {
            fill_template_spec(spec);
        }
    }

    fn prepare_create(&mut self, _now: Time) {
        self.status = Some(CronJobStatus::default());
    }

    fn validate(&self) -> Vec<FieldError> {
        Check::collect(|check| {
            let length = self.metadata().name.len();
            if length > NAME_MAX {
                let message = format!(
                    "has {length} letters: {NAME_MAX} at most, as 11 are added for the name of each Job"
                );
                check.error(FieldErrorKind::TooLong, "metadata.name", message);
            }
            options::check(check, self);
            check.at("spec", |check| check_spec(check, spec(self)));
        })
    }

    fn validate_update(&self, old: &Self) -> Vec<FieldError> {
        crontab::validate_update(old.metadata(), self.metadata())
    }

    fn validate_time_zone(&self, time_zones: &TimeZones) -> Option<FieldError> {
        let error = time_zones.find(spec(self).time_zone.as_deref()).err()?;
        let path = "spec.timeZone";
        Some(FieldError::new(FieldErrorKind::Invalid, path, error.to_string()))
    }

    fn warnings(&self) -> Vec<String> {
        let spec = spec(self);
        let mut warnings = options::warnings(self);
        warnings.extend(workload::name_warning(&self.metadata().name));
        if let Some(job) = spec
            .job_template
            .as_ref()
            .and_then(|template| template.spec.as_ref())
        {
            warnings.extend(unenforced::of_job(job, "spec.jobTemplate.spec"));
        }
        warnings
    }

    const COLUMNS: &'static [Column] = &[
        Column::new("Schedule"),
        Column::new("Timezone"),
        Column::new("Suspend"),
        Column::new("Active"),
        Column::new("Last Schedule"),
        Column::new("Next Schedule"),
        Column::new("Age"),
        Column::wide("Containers"),
        Column::wide("Images"),
        Column::wide("Selector"),
        // Behind the others, because scripts count columns.
        Column::new("Last Result"),
        Column::new("Last Success"),
    ];

    fn cells(&self, now: Time) -> Vec<String> {
        let (spec, status) = (spec(self), status(self));
        let last = status.last_schedule_time.map(|last| age::since(Some(last), now));
        let job = spec
            .job_template
            .as_ref()
            .and_then(|template| template.spec.as_ref());
        let mut cells = vec![
            spec.schedule.clone(),
            spec.time_zone.clone().unwrap_or_else(|| "UTC".to_owned()),
            if spec.suspend == Some(true) {
                "True"
            } else {
                "False"
            }
            .into(),
            status.active.len().to_string(),
            or_none(&last.unwrap_or_default()),
            next_schedule(self, now),
            age::since(self.metadata().creation_timestamp, now),
        ];
        let template = job.and_then(|job| job.template.as_ref());
        cells.extend(workload::cells(
            template,
            job.and_then(|job| job.selector.as_ref()),
        ));
        let result = last_result::recorded(self).map(|(_, result)| result);
        let success = status.last_successful_time.map(|end| age::since(Some(end), now));
        cells.extend([
            or_none(result.unwrap_or_default()),
            or_none(&success.unwrap_or_default()),
        ]);
        cells
    }
}

/// The spec; an empty one when there is none.
pub fn spec(cron_job: &CronJob) -> &CronJobSpec {
    cron_job.spec.as_ref().unwrap_or(&NO_SPEC)
}

/// The status; an empty one when there is none.
pub fn status(cron_job: &CronJob) -> &CronJobStatus {
    cron_job.status.as_ref().unwrap_or(&NO_STATUS)
}

/// The due times in [`QUEUED_ANNOTATION`].
pub fn queued(cron_job: &CronJob) -> impl Iterator<Item = Time> {
    let text = cron_job.metadata().annotations.get(QUEUED_ANNOTATION);
    let times = text.into_iter().flat_map(|text| text.split(' '));
    times.filter_map(|time| time.parse().ok())
}

/// The metadata of the Job template.
pub fn template_metadata(cron_job: &CronJob) -> Option<&ObjectMeta> {
    spec(cron_job).job_template.as_ref()?.metadata.as_ref()
}

/// The CronJobs or Jobs that the Job template names in `bosun.dev/after`.
pub fn predecessors(cron_job: &CronJob) -> Vec<start::Predecessor> {
    template_metadata(cron_job)
        .and_then(|metadata| start::predecessors(metadata).ok())
        .unwrap_or_default()
}

/// The name of the CronJob that controls a Job.
pub fn owner_name(job: &ObjectMeta) -> Option<&str> {
    let owner = super::controller_of(job)?;
    (owner.kind == Kind::CronJob.info().kind).then_some(owner.name.as_str())
}

/// The time that a CronJob's Job is for. A Job that was created by hand is for the time of its creation.
pub fn due_time(job: &ObjectMeta) -> Option<String> {
    owner_name(job)?;
    let noted = [SCHEDULED_ANNOTATION, DUE_TIME_ANNOTATION]
        .into_iter()
        .find_map(|name| job.annotations.get(name));
    noted
        .cloned()
        .or_else(|| Some(job.creation_timestamp?.to_string()))
}

/// The next due time; `None` when the CronJob is suspended, its schedule is unreadable, or it has no further due
/// time.
pub fn next_start(cron_job: &CronJob, now: Time, time_zones: &TimeZones) -> Option<Time> {
    let delay = Options::of(cron_job).delay.num_seconds();
    let next = next_firing(cron_job, now.plus_seconds(-delay), time_zones)?;
    Some(next.plus_seconds(delay))
}

/// An interval (`@every`) counts from the last due time, from the creation, or from the last change of the schedule.
fn next_firing(cron_job: &CronJob, now: Time, time_zones: &TimeZones) -> Option<Time> {
    let spec = spec(cron_job);
    if spec.suspend == Some(true) {
        return None;
    }
    let zone = time_zones.find(spec.time_zone.as_deref()).ok()?;
    let schedule = schedule(cron_job).ok()?;
    let now = DateTime::<Utc>::from(now);
    let recorded = since::recorded(cron_job);
    if !spec.schedule.starts_with("@every") {
        let recorded = recorded.filter(|(_, in_force)| *in_force);
        let start = recorded.and_then(|(time, _)| since::search_start(time, &schedule, &zone));
        let start = start.map_or(now, |start| start.max(now));
        return schedule.next_after(start, &zone).map(Time::from);
    }
    let metadata = cron_job.metadata();
    let edited = recorded.and_then(|(time, _)| time.parse::<Time>().ok());
    let last = status(cron_job)
        .last_schedule_time
        .or(metadata.creation_timestamp);
    let start = last.into_iter().chain(edited).max();
    let start = start.map_or(now, DateTime::<Utc>::from);
    let period = schedule
        .next_after(start, &zone)?
        .signed_duration_since(start)
        .num_seconds()
        .max(1);
    let periods = now.signed_duration_since(start).num_seconds().max(0) / period + 1;
    schedule
        .next_after(
            Time::from(start)
                .plus_seconds((periods - 1).saturating_mul(period))
                .into(),
            &zone,
        )
        .map(Time::from)
}

/// The leader's time zone database decides, so the time that the leader wrote into the status comes first. Before its
/// first decision, this program's own database is used.
fn next_schedule(cron_job: &CronJob, now: Time) -> String {
    if spec(cron_job).suspend == Some(true) {
        return or_none("");
    }
    let is_seen = since::recorded(cron_job).is_some_and(|(_, in_force)| in_force);
    let told = status(cron_job).next_schedule_time;
    // The step is blocked, or another step has suspended the pipeline.
    let is_held = is_seen && told.is_none();
    let told = told.filter(|next| is_seen && *next > now);
    match told.or_else(|| next_start(cron_job, now, &TimeZones::default())) {
        Some(_) if is_held => or_none(""),
        Some(next) => format!("in {}", age::since(Some(now), next)),
        None => "never".into(),
    }
}

/// Source of the rules: Kubernetes' CronJob validation.
fn check_spec(check: &mut Check, spec: &CronJobSpec) {
    if spec.schedule.is_empty() {
        check.required(
            "schedule",
            "say when to run, as in \"*/5 * * * *\" for every five minutes",
        );
    } else {
        match Schedule::parse(&spec.schedule) {
            Err(error) => check.invalid("schedule", error.to_string()),
            // Kubernetes accepts such a schedule and then warns for ever. Nobody wants it.
            Ok(schedule) if schedule.never_fires() => {
                let message = format!(
                    "{:?} never fires, since no year has such a day: give a day that its months have",
                    spec.schedule
                );
                check.invalid("schedule", message);
            }
            Ok(_) => {}
        }
    }
    check.one_of(
        "concurrencyPolicy",
        &spec.concurrency_policy,
        &["Allow", "Forbid", "Replace"],
    );
    let numbers = [
        ("startingDeadlineSeconds", spec.starting_deadline_seconds),
        (
            "successfulJobsHistoryLimit",
            spec.successful_jobs_history_limit.map(i64::from),
        ),
        (
            "failedJobsHistoryLimit",
            spec.failed_jobs_history_limit.map(i64::from),
        ),
    ];
    for (field, number) in numbers {
        check.not_negative(field, number.unwrap_or(0));
    }
    check.at("jobTemplate", |check| {
        let template = spec.job_template.as_ref();
        if let Some(of_template) = template.and_then(|template| template.metadata.as_ref()) {
            check.at("metadata", |check| {
                metadata::check_template_metadata(check, of_template);
                start::check_annotations(check, of_template);
                if let Some(job) = template.and_then(|template| template.spec.as_ref()) {
                    only_indexes::check(check, of_template, job);
                }
            });
        }
        let Some(job) = template.and_then(|template| template.spec.as_ref()) else {
            return check.required("spec", "describe the Jobs to make");
        };
        check.at("spec", |check| {
            validation::check_spec(check, job);
            if job.selector.is_some() {
                check.forbidden("selector", "each Job gets one of its own: leave it out");
            }
            if job.manual_selector == Some(true) {
                check.forbidden(
                    "manualSelector",
                    "each Job gets a selector of its own: leave it out",
                );
            }
        });
    });
}

/// The entry of `status.active` for a Job.
pub fn active_job(namespace: &str, name: &str, uid: &str) -> ObjectReference {
    ObjectReference {
        kind: Kind::Job.info().kind.to_owned(),
        api_version: Kind::Job.api_version().to_owned(),
        namespace: namespace.to_owned(),
        name: name.to_owned(),
        uid: uid.to_owned(),
        ..ObjectReference::default()
    }
}

#[cfg(test)]
mod cron_job_tests;
