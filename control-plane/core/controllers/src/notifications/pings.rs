//! Pings for watchdogs of CronJobs, such as Healthchecks: a run has started, succeeded or failed.
//!
//! A watchdog alarms when a ping is missing, also if the whole cluster is silent. So pings are not stored: the leader reads them off the
//! changes, and a new leader repeats those of the last minute. A lost ping causes a false alarm, and never hides a failure.

use bosun_core::kinds;
use bosun_core::kinds::cron_job::PING_ANNOTATION;
use bosun_core::kinds::job::{self, JobOutcome, step};
use bosun_core::pipelines::RunState;
use bosun_core::state::Snapshot;
use bosun_proto::batch_v1::{CronJob, Job};
use bosun_proto::scalars::Time;
use bosun_proto::{Key, Kind, Resource};

use super::address::{self, Address};
use super::news;
use super::webhook::WebhookRequest;

/// A new leader repeats the pings of this time, because the previous one may not have sent them.
const REPEATED_MILLIS: i64 = 60_000;

/// A sign of life of a CronJob.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ping {
    /// The CronJob.
    pub cron_job: Key,
    /// The uid of the Job, by which the watchdog knows which start and end belong together.
    job_uid: String,
    signal: Signal,
    /// Why the Job has failed.
    text: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Signal {
    Start,
    Success,
    Failure,
}

/// The pings for the changes after this version. Without a version, or if the changes are no longer known, those of the last minute.
pub fn since(snapshot: &Snapshot, version: Option<u64>, now: Time) -> Vec<Ping> {
    match version.map(|version| snapshot.history().since(version)) {
        Some(Ok(changes)) => {
            let jobs = changes.filter(|change| change.key.kind == Kind::Job);
            jobs.filter_map(|change| {
                let old = change.old.as_ref().and_then(Job::from_object);
                let new = change.new.as_ref().and_then(Job::from_object)?;
                let signal = signal_of(new)?.0;
                let is_new = old.and_then(|old| signal_of(old)).map(|(signal, _)| signal) != Some(signal);
                if is_new { ping(snapshot, new, signal) } else { None }
            })
            .collect()
        }
        None | Some(Err(_)) => recent(snapshot, now),
    }
}

fn recent(snapshot: &Snapshot, now: Time) -> Vec<Ping> {
    let cron_jobs = snapshot.all::<CronJob>(None);
    let watched = cron_jobs.filter(|cron_job| {
        let annotations = &cron_job.metadata().annotations;
        annotations.contains_key(PING_ANNOTATION)
    });
    let jobs = watched.flat_map(|cron_job| snapshot.controlled_by::<Job>(&cron_job.metadata().uid));
    jobs.filter_map(|job| {
        let (signal, time) = signal_of(job)?;
        if now.millis_since(time) < REPEATED_MILLIS {
            ping(snapshot, job, signal)
        } else {
            None
        }
    })
    .collect()
}

/// The latest sign of life of a Job, and its time. `None` before it starts. The first step of a pipeline reports the whole run.
fn signal_of(job: &Job) -> Option<(Signal, Time)> {
    let status = job::status(job);
    if step::pipeline_of(job.metadata())
        .is_some_and(|first| kinds::cron_job::owner_name(job.metadata()) == Some(first))
    {
        let end = step::run_end(job).and_then(|end| end.last_transition_time);
        return Some(match RunState::recorded_in(job) {
            RunState::Running => (Signal::Start, status.start_time?),
            RunState::Complete => (Signal::Success, end?),
            RunState::Failed | RunState::Unknown | RunState::Stopped => (Signal::Failure, end?),
        });
    }
    // An unknown result is a failure until it is corrected.
    Some(
        match job::lost_work::settled_outcome(job).or(job::outcome_of(job)) {
            Some(JobOutcome::Complete) => (Signal::Success, job::finished_at(status)?),
            Some(JobOutcome::Failed) => (Signal::Failure, job::finished_at(status)?),
            None => (Signal::Start, status.start_time?),
        },
    )
}

/// The ping about a Job, if a CronJob with a watchdog controls it.
fn ping(snapshot: &Snapshot, job: &Job, signal: Signal) -> Option<Ping> {
    let metadata = job.metadata();
    let owner = snapshot.owner(&metadata.namespace, kinds::controller_of(metadata)?)?;
    let cron_job = CronJob::from_object(owner)?;
    cron_job.metadata().annotations.get(PING_ANNOTATION)?;
    let open = (signal == Signal::Success)
        .then(|| news::open_failure(snapshot, job))
        .flatten();
    Some(Ping {
        cron_job: cron_job.key(),
        job_uid: metadata.uid.clone(),
        signal: if open.is_some() { Signal::Failure } else { signal },
        text: open
            .map(|failed| {
                format!(
                    "job {} has succeeded, but has not done the work of the failed job {failed}",
                    metadata.name
                )
            })
            .or_else(|| Some(step::run_end(job)?.message.clone()))
            .or_else(|| news::failure_of(snapshot, job))
            .unwrap_or_default(),
    })
}

impl Ping {
    /// Whether this ping says that the Job of the other one is over.
    pub fn replaces(&self, other: &Self) -> bool {
        self.job_uid == other.job_uid && other.signal == Signal::Start
    }

    /// The request that delivers it. `None` if the CronJob has no watchdog any more.
    pub fn request(&self, snapshot: &Snapshot) -> Option<Result<WebhookRequest, String>> {
        let cron_job = snapshot.find_key::<CronJob>(&self.cron_job)?;
        let target = cron_job.metadata().annotations.get(PING_ANNOTATION)?;
        let address = if target.contains("://") {
            Ok(Address {
                url: target.clone(),
                authorization: None,
            })
        } else {
            address::of_secret(snapshot, &self.cron_job.namespace, target)
        };
        Some(address.map(|address| {
            let url = self.url(&address.url);
            WebhookRequest::with_text(Address { url, ..address }, self.text.clone())
        }))
    }

    /// The address of the CronJob with the path for this signal. Source: the pinging API of Healthchecks.
    fn url(&self, of_cron_job: &str) -> String {
        let (base, query) = of_cron_job.split_once('?').unwrap_or((of_cron_job, ""));
        let base = base.trim_end_matches('/');
        let path = match self.signal {
            Signal::Start => "/start",
            Signal::Success => "",
            Signal::Failure => "/fail",
        };
        let and = if query.is_empty() { "" } else { "&" };
        format!("{base}{path}?{query}{and}rid={}", self.job_uid)
    }
}
