//! Finds in the recent changes which Jobs have ended or cannot start, which runs of CronJobs were missed, and which rollouts hang.

use std::sync::Arc;

use bosun_core::job_records::record_at;
use bosun_core::kinds::cron_job;
use bosun_core::kinds::deployment::conditions::{COMPLETE, PROGRESSING};
use bosun_core::kinds::deployment::{condition, status};
use bosun_core::kinds::job::lost_work::UNKNOWN;
use bosun_core::kinds::job::{self, JobOutcome};
use bosun_core::kinds::problem::{self, Problem, Severity};
use bosun_core::problems;
use bosun_core::results;
use bosun_core::state::Snapshot;
use bosun_proto::apps_v1::{Deployment, DeploymentCondition};
use bosun_proto::batch_v1::{CronJob, Job};
use bosun_proto::core_v1::{Event, Pod};
use bosun_proto::notifications_v1::NotificationStatus;
use bosun_proto::records_v1::LostPod;
use bosun_proto::scalars::Time;
use bosun_proto::{Kind, Object, Resource};

use super::lost_runs;
use super::pipeline_news;
use super::subject::ProblemSubject;

/// Annotation of a Job that sends a message of this Notification. Its failure is no news, because the next message would probably fail as
/// well, and so on.
pub(super) const NOTIFICATION_ANNOTATION: &str = "bosun.dev/notification";

/// The reasons of warnings by which the CronJob controller says that a run does not take place, or not to its end. Events with these reasons that are no
/// warnings are about runs that the author of the CronJob did not want, for example because it was suspended. `TooManyMissedTimes` is
/// about runs that `SkippedSchedule` counts already.
const MISSED: [&str; 6] = [
    cron_job::REPLACED_REASON,
    "FailedCreate",
    "MissSchedule",
    "SkippedSchedule",
    "UnknownTimeZone",
    "UnparseableSchedule",
];

/// The reason of the problem of a Job that cannot start, however long it waits.
pub(super) const CANNOT_START: &str = "CannotStart";

/// How much the clocks of two leaders may differ.
const CLOCKS_DIFFER_SECONDS: i64 = 60;

/// Something that has happened to a Job, a CronJob or a Deployment.
#[derive(Clone, Debug, PartialEq)]
pub struct News {
    pub(super) subject: ProblemSubject,
    pub(super) time: Time,
    pub(super) kind: NewsKind,
}

#[derive(Clone, Debug, PartialEq)]
pub(super) enum NewsKind {
    /// A Job has failed or cannot start. Or a run was missed or replaced, or a rollout hangs; then `job` is empty.
    Problem {
        reason: String,
        message: String,
        job: String,
    },
    /// Something has become known about a lost pod. It is told once.
    Finding { reason: &'static str, message: String },
    /// A Job or a rollout is complete.
    Success,
}

/// The news in one change, if there is any.
pub(super) fn of_change(snapshot: &Snapshot, old: Option<&Object>, new: &Object) -> Option<News> {
    let (time, kind) = match new {
        Object::Job(job) if job.metadata().annotations.contains_key(NOTIFICATION_ANNOTATION) => return None,
        Object::Job(job) if job::outcome_of(job).is_none() => stuck_job(old.and_then(Job::from_object), job)?,
        Object::Job(job) if job::result_word(job) == Some(UNKNOWN) => {
            if old
                .and_then(Job::from_object)
                .and_then(|old| job::result_word(old))
                == Some(UNKNOWN)
            {
                return None;
            }
            (
                job::finished_at(job::status(job))?,
                lost_runs::of_job(job, &job.metadata().name)?,
            )
        }
        Object::LostPod(lost) => lost_runs::of_change(
            snapshot,
            old.and_then(LostPod::from_object).map(AsRef::as_ref),
            lost,
        )?,
        Object::Job(job) if job::step::run_of(job.metadata()).is_some() => {
            pipeline_news::of_change(snapshot, old.and_then(Job::from_object).map(AsRef::as_ref), job)?
        }
        Object::Job(job) => {
            let had_ended = old
                .and_then(Job::from_object)
                .is_some_and(|old| job::result_word(old) == job::result_word(job));
            if had_ended {
                return None;
            }
            end_of(snapshot, job)?
        }
        Object::Pod(pod) => stuck_pod(snapshot, old.and_then(Pod::from_object), pod)?,
        Object::Event(event) => missed_run(event)?,
        Object::Deployment(deployment) => rollout(old.and_then(Deployment::from_object), deployment)?,
        _ => return None,
    };
    let subject = ProblemSubject::of(snapshot, new)?;
    if kind == NewsKind::Success
        && Job::from_object(new).is_some_and(|job| open_failure(snapshot, job).is_some())
    {
        return None;
    }
    Some(News { subject, time, kind })
}

/// The name of a failed Job of the same CronJob or pipeline, whose work the success of this Job has not done.
pub(super) fn open_failure(snapshot: &Snapshot, job: &Job) -> Option<String> {
    let metadata = job.metadata();
    let steps = job::step::steps_of(metadata).filter(|_| job::step::run_end(job).is_some());
    let names = steps.map(|(step, _)| step).chain(cron_job::owner_name(metadata));
    let mut owners = names.filter_map(|name| snapshot.find::<CronJob>(&metadata.namespace, name));
    owners.find_map(|owner| Some(results::failed_runs::latest_open(snapshot, owner)?.job))
}

fn end_of(snapshot: &Snapshot, job: &Job) -> Option<(Time, NewsKind)> {
    let kind = match job::lost_work::settled_outcome(job)? {
        JobOutcome::Complete => NewsKind::Success,
        JobOutcome::Failed => NewsKind::Problem {
            reason: String::new(),
            message: failure_of(snapshot, job)?,
            job: job.metadata().name.clone(),
        },
    };
    Some((job::finished_at(job::status(job)).unwrap_or_default(), kind))
}

/// Why a Job has failed; `None` if it has not.
pub(super) fn failure_of(snapshot: &Snapshot, job: &Job) -> Option<String> {
    let failure = problems::of_job(snapshot, job).filter(|found| found.severity == Severity::Failed)?;
    // The record also finds a pod that the Job has deleted, as it does after too many restarts.
    let record = record_at(
        snapshot,
        job,
        job.metadata().resource_version.parse().unwrap_or(0),
    );
    Some(if record.cause == record.reason || record.lost_work.is_some() {
        failure.message
    } else {
        record.message
    })
}

/// That a Job has begun to be stuck.
fn stuck_job(old: Option<&Arc<Job>>, new: &Job) -> Option<(Time, NewsKind)> {
    let stuck = |job: &Job| problem::of_job(job).filter(|found| found.severity == Severity::Stuck);
    let found = stuck(new).filter(|_| old.is_none_or(|old| stuck(old).is_none()))?;
    Some(cannot_start(new, found))
}

/// That a pod of a Job has begun to be stuck.
fn stuck_pod(snapshot: &Snapshot, old: Option<&Arc<Pod>>, new: &Pod) -> Option<(Time, NewsKind)> {
    let found = start_obstacle(new).filter(|_| old.is_none_or(|old| start_obstacle(old).is_none()))?;
    let job = snapshot.controller::<Job>(new.metadata())?;
    let is_news =
        job::outcome_of(job).is_none() && !job.metadata().annotations.contains_key(NOTIFICATION_ANNOTATION);
    is_news.then(|| cannot_start(job, found))
}

/// Why a pod cannot start, however long it waits. A container that crashes fails its Job in the end, which is news then.
pub(super) fn start_obstacle(pod: &Pod) -> Option<Problem> {
    problem::of_pod(pod).filter(|found| found.severity == Severity::Stuck && found.output.is_none())
}

fn cannot_start(job: &Job, found: Problem) -> (Time, NewsKind) {
    let kind = NewsKind::Problem {
        reason: CANNOT_START.to_owned(),
        message: format!("{}: {}", found.reason, found.message),
        job: job.metadata().name.clone(),
    };
    (found.since, kind)
}

fn missed_run(event: &Event) -> Option<(Time, NewsKind)> {
    let is_missed = event.r#type == "Warning" && MISSED.contains(&event.reason.as_str());
    is_missed.then(|| {
        let kind = NewsKind::Problem {
            reason: event.reason.clone(),
            message: event.message.clone(),
            job: String::new(),
        };
        (event.last_timestamp.unwrap_or_default(), kind)
    })
}

/// That a rollout has begun to hang, or has come to its end.
fn rollout(old: Option<&Arc<Deployment>>, new: &Deployment) -> Option<(Time, NewsKind)> {
    let present = progressing(new)?;
    let before = old.and_then(|old| progressing(old));
    if before.is_some_and(|before| before.reason == present.reason) {
        return None;
    }
    let kind = match problem::of_rollout(new) {
        Some(hang) => NewsKind::Problem {
            reason: String::new(),
            message: hang.message,
            job: String::new(),
        },
        None if present.reason == COMPLETE => NewsKind::Success,
        None => return None,
    };
    Some((present.last_update_time.unwrap_or_default(), kind))
}

fn progressing(deployment: &Deployment) -> Option<&DeploymentCondition> {
    condition(status(deployment), PROGRESSING)
}

/// The news in a namespace, or in all, since the version that a Notification has observed.
pub fn since(snapshot: &Snapshot, namespace: Option<&str>, status: &NotificationStatus) -> Vec<News> {
    let observed = u64::try_from(status.observed_version).unwrap_or(0);
    let history = snapshot.history();
    let (mut news, changes) = match history.since(observed) {
        Ok(changes) => (Vec::new(), Some(changes)),
        // A busy cluster changes so often that the history is shorter than the time between two problems.
        Err(too_old) => (
            before_history(snapshot, namespace, status, too_old.oldest),
            history.since(too_old.oldest).ok(),
        ),
    };
    let changes = changes.into_iter().flatten();
    let changes = changes.filter(|change| namespace.is_none_or(|name| change.key.namespace == *name));
    news.extend(changes.filter_map(|change| of_change(snapshot, change.old.as_ref(), change.new.as_ref()?)));
    news
}

/// The news that the history no longer has, which begins after the version `until`. Objects show them as long as they exist, and only the
/// last change of each. Mostly there are none, because the leader has observed them when they came.
fn before_history(
    snapshot: &Snapshot,
    namespace: Option<&str>,
    status: &NotificationStatus,
    until: u64,
) -> Vec<News> {
    let observed = u64::try_from(status.observed_version).unwrap_or(0);
    let is_missing = |object: &&Object| {
        let version = object.metadata().resource_version.parse::<u64>();
        version.is_ok_and(|version| observed < version && version <= until)
    };
    let objects = [Kind::Deployment, Kind::Job, Kind::LostPod, Kind::Event]
        .into_iter()
        .flat_map(|kind| snapshot.list(kind, namespace));
    let mut news: Vec<News> = objects
        .filter(is_missing)
        .filter_map(|object| of_change(snapshot, None, object))
        .filter(|news| !is_old(snapshot, status, news))
        .collect();
    news.sort_by_key(|news| news.time);
    news
}

/// Whether a problem is known already, or was over before now because a later run has succeeded. A Job that had failed long before may
/// have changed since, for example by a new label.
fn is_old(snapshot: &Snapshot, status: &NotificationStatus, news: &News) -> bool {
    let ProblemSubject { namespace, name, .. } = &news.subject;
    let known = status.problems.iter().find(|problem| news.subject.has(problem));
    let known = known.and_then(|problem| problem.latest_time);
    let cron_job = snapshot.find::<CronJob>(namespace, name);
    let succeeded = cron_job.and_then(|cron_job| cron_job::status(cron_job).last_successful_time);
    let succeeded = succeeded.filter(|_| news.subject.kind == Kind::CronJob.info().kind);
    let observed = status
        .observed_time
        .map(|time| time.plus_seconds(-CLOCKS_DIFFER_SECONDS));
    match &news.kind {
        // The success of the first step says nothing about the run.
        NewsKind::Problem { reason, .. } if reason == pipeline_news::PIPELINE_RUN => {
            known.max(observed) >= Some(news.time)
        }
        NewsKind::Problem { .. } => known.max(succeeded).max(observed) >= Some(news.time),
        NewsKind::Success | NewsKind::Finding { .. } => false,
    }
}
