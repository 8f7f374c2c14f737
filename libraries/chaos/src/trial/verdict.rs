//! Judges the workloads of a trial by its history. Pure.

use std::collections::{BTreeMap, BTreeSet};

use bosun_core::cron::TimeZones;
use bosun_core::kinds::cron_job::{self, SCHEDULED_ANNOTATION};
use bosun_core::kinds::job::node_losses::lost_pods;
use bosun_core::kinds::job::{self, JobOutcome};
use bosun_core::kinds::{pod, service};
use bosun_local_cluster::Awakening;
use bosun_proto::batch_v1::{CronJob, Job};
use bosun_proto::core_v1::{Pod, Service};
use bosun_proto::records_v1::JobRecord;
use bosun_proto::{Object, Resource as _, Time, node_loss};

use super::history::{History, Seen};
use super::report::{Finding, Status};

/// For how long a workload has to be whole at the end, if one of its containers has crashed.
const STABLE_SECONDS: f64 = 30.0;

/// Whether everything that can run does, so that faults may begin.
pub(super) fn has_started(history: &History) -> bool {
    history.objects.values().all(|seen| match &seen.object {
        _ if seen.owner().is_some() || seen.started.is_some() || seen.until.is_some() => true,
        Object::Job(job) => job::is_waiting(job) || is_suspended(job),
        Object::Pod(pod) => pod::is_ready(pod),
        _ => seen.replicas().is_none(),
    })
}

/// Whether nothing is left to wait for. What came due after `end` does not count.
pub(super) fn is_settled(history: &History, end: Time) -> bool {
    history.objects.values().all(|seen| match &seen.object {
        Object::Job(job) => {
            seen.until.is_some() || is_suspended(job) || due_time(job).is_some_and(|due| due > end)
        }
        Object::CronJob(cron_job) => {
            let last = cron_job::status(cron_job).last_schedule_time;
            due_times(cron_job, end)
                .last()
                .is_none_or(|due| last >= Some(*due))
        }
        Object::Service(service) => !seen.is_low() || has_done_its_work(history, service),
        _ => {
            seen.replicas().is_none()
                || (seen.started.is_some() && !seen.is_low() && !may_crash_again(history, seen))
        }
    })
}

/// One finding for each object without an owner, and one for fencing. `records` are those of the Jobs that have ended.
pub(super) fn findings(
    history: &History,
    records: &[JobRecord],
    awakenings: &[Awakening],
    end: Time,
) -> Vec<Finding> {
    let mut findings = Vec::new();
    for seen in history.objects.values().filter(|seen| seen.owner().is_none()) {
        let (status, text) = match (&seen.object, seen.replicas()) {
            (Object::Job(job), _) => of_job(history, seen, job),
            (Object::CronJob(cron_job), _) => of_cron_job(history, cron_job, records, end),
            (Object::Pod(pod), _) => of_pod(seen, pod),
            (Object::Service(service), _) if seen.needs_backends() => of_service(history, seen, service),
            (_, Some(wanted)) => of_workload(history, seen, wanted),
            (_, None) => continue,
        };
        findings.push(Finding::new(seen.name(), status, text));
    }
    findings.sort_by(|one, other| one.subject.cmp(&other.subject));
    findings.extend(of_fencing(history, awakenings));
    findings
}

fn of_job(history: &History, seen: &Seen, job: &Job) -> (Status, String) {
    let status = job::status(job);
    if let Some(problem) = job_problem(history, job) {
        return (Status::Broken, problem);
    }
    if is_suspended(job) {
        return (Status::Untested, "it is suspended".into());
    }
    let count = job::spec(job)
        .completions
        .map_or_else(String::new, |wanted| format!(" of {wanted}"));
    let done = format!("complete with {}{count}", status.succeeded);
    let met = history
        .faults
        .iter()
        .filter(|fault| Some(fault.from) < seen.until)
        .count();
    if met == 0 {
        return (
            Status::Untested,
            format!("{done} before the first fault; let it run for longer"),
        );
    }
    let (lost, failed, faults) = (lost_pods(status), status.failed, history.faults.len());
    (
        Status::Held,
        format!("{done}, during {met} of {faults} faults; pods lost: {lost}, failed: {failed}"),
    )
}

/// Why a Job has not completed with exactly its count.
fn job_problem(history: &History, job: &Job) -> Option<String> {
    let (spec, status, uid) = (job::spec(job), job::status(job), &job.metadata().uid);
    let pods = || {
        history
            .controlled_by(uid)
            .filter_map(|seen| Pod::from_object(&seen.object))
    };
    match job::outcome_of(job) {
        None if is_suspended(job) => None,
        None => Some(format!(
            "not finished, with {} succeeded{}",
            status.succeeded,
            obstacle(history, uid).unwrap_or_else(|| "; if it needs more time, use --settle".into())
        )),
        Some(JobOutcome::Failed) => {
            let failure = job::condition(status, "Failed").cloned().unwrap_or_default();
            let was_lost = pods().any(|pod| job::node_losses::scheduled_time_if_lost(pod).is_some());
            let tries_once =
                was_lost && [spec.backoff_limit, spec.backoff_limit_per_index].contains(&Some(0));
            let hint = if tries_once {
                ". A pod was lost with its node, and with a backoffLimit of 0 nothing runs again"
            } else {
                ""
            };
            Some(format!(
                "failed: {}: {}{hint}",
                failure.reason,
                failure.message.trim_end_matches('.')
            ))
        }
        Some(JobOutcome::Complete) => {
            let wanted = spec.completions.filter(|_| spec.success_policy.is_none())?;
            let succeeded = pods()
                .filter(|pod| pod::status(pod).phase == pod::phase::SUCCEEDED)
                .count();
            let succeeded = i32::try_from(succeeded).unwrap_or(i32::MAX).max(status.succeeded);
            (succeeded != wanted)
                .then(|| format!("complete with {succeeded} succeeded pods instead of {wanted}"))
        }
    }
}

fn of_cron_job(history: &History, cron_job: &CronJob, records: &[JobRecord], end: Time) -> (Status, String) {
    let (metadata, due) = (cron_job.metadata(), due_times(cron_job, end));
    let jobs = || {
        history
            .controlled_by(&metadata.uid)
            .filter_map(|seen| Some((seen, Job::from_object(&seen.object)?)))
    };
    let seen = jobs().filter_map(|(_, job)| Some((due_time(job)?, job.metadata().uid.as_str())));
    let recorded = records.iter().filter_map(|record| {
        let of_job = record
            .metadata
            .as_ref()
            .filter(|of_job| of_job.namespace == metadata.namespace)?;
        Some((record.due_time.parse().ok()?, of_job.uid.as_str()))
            .filter(|_| record.cron_job == metadata.name)
    });
    let mut runs = BTreeMap::<Time, BTreeSet<&str>>::new();
    for (time, uid) in seen.chain(recorded).filter(|(time, _)| *time <= end) {
        runs.entry(time).or_default().insert(uid);
    }
    let is_forbidden = |time: &Time| {
        let was_active = |job: &Job| {
            due_time(job) < Some(*time)
                && job::finished_at(job::status(job)).is_none_or(|ended| ended >= *time)
        };
        cron_job::spec(cron_job).concurrency_policy == "Forbid" && jobs().any(|(_, job)| was_active(job))
    };
    let (skipped, missed): (Vec<Time>, Vec<Time>) = due
        .iter()
        .filter(|time| !runs.contains_key(time))
        .partition(|time| is_forbidden(time));
    let mut problems = Vec::new();
    if let Some(first) = missed.first() {
        problems.push(format!(
            "{} missed, the first at {first}; of the runs that come due while no server leads, only the latest is made up for, unless \
             bosun.dev/catch-up is all",
            missed.len()
        ));
    }
    for (time, jobs) in runs
        .iter()
        .filter(|(time, jobs)| jobs.len() > 1 || !due.contains(time))
    {
        problems.push(format!("{} Jobs for {time}", jobs.len()));
    }
    // A Job that was deleted unfinished was replaced by the next one.
    let judged = jobs().filter(|(seen, job)| {
        due_time(job) <= Some(end) && (seen.until.is_none() || job::outcome_of(job).is_some())
    });
    let failed: Vec<String> = judged
        .filter_map(|(seen, job)| Some(format!("{} {}", seen.name(), job_problem(history, job)?)))
        .collect();
    problems.extend(
        failed
            .first()
            .map(|first| format!("{} Jobs did not complete, such as {first}", failed.len())),
    );
    let skipped = if skipped.is_empty() {
        String::new()
    } else {
        format!(", {} were skipped by concurrencyPolicy", skipped.len())
    };
    let ran = format!("{} of {} due times ran{skipped}", runs.len(), due.len());
    match (problems.is_empty(), due.is_empty()) {
        (false, _) => (Status::Broken, format!("{ran}; {}", problems.join("; "))),
        (true, true) => (
            Status::Untested,
            "it was never due; use a longer --duration, or a schedule such as @every 20s".into(),
        ),
        (true, false) => (Status::Held, format!("{ran}, each once")),
    }
}

/// The due times from its creation on whose Jobs should have started by `end`.
fn due_times(cron_job: &CronJob, end: Time) -> Vec<Time> {
    let spec = cron_job::spec(cron_job);
    let (Ok(schedule), Ok(zone), Some(created), None | Some(false)) = (
        cron_job::schedule(cron_job),
        TimeZones::default().find(spec.time_zone.as_deref()),
        cron_job.metadata().creation_timestamp,
        spec.suspend,
    ) else {
        return Vec::new();
    };
    let end = end.plus_seconds(-cron_job::Options::of(cron_job).delay.num_seconds());
    let times = std::iter::successors(Some(created.into()), |time| schedule.next_after(*time, &zone));
    times
        .skip(1)
        .map(Time::from)
        .take_while(|time| *time <= end)
        .collect()
}

fn of_pod(seen: &Seen, pod: &Pod) -> (Status, String) {
    let status = pod::status(pod);
    if status.phase == pod::phase::SUCCEEDED || (seen.until.is_none() && pod::is_ready(pod)) {
        return (Status::Held, format!("it is {}", status.phase));
    }
    let why = pod::obstacle(pod).unwrap_or_else(|| format!("{} {}", status.phase, status.reason));
    (
        Status::Broken,
        format!(
            "{}; nothing replaces a pod without an owner, so use a Job or a Deployment",
            why.trim_end()
        ),
    )
}

fn of_workload(history: &History, seen: &Seen, wanted: i32) -> (Status, String) {
    let why = || obstacle(history, &seen.object.metadata().uid).unwrap_or_default();
    if seen.started.is_none() {
        return (
            Status::Broken,
            format!("it never had its {wanted} replicas{}", why()),
        );
    }
    let lows = || {
        seen.lows
            .iter()
            .map(|low| low.to.unwrap_or(history.now) - low.from)
    };
    let (total, longest) = (lows().sum::<f64>(), lows().fold(0.0, f64::max));
    let below = format!("below its {wanted} replicas for {total:.1} s in all, {longest:.1} s at most");
    let crash = crash(history, seen).unwrap_or_default();
    match seen.lows.last() {
        _ if seen.is_low() => (
            Status::Broken,
            format!("{below}, and still at the end{}{crash}", why()),
        ),
        _ if may_crash_again(history, seen) => (
            Status::Broken,
            format!("{below}, and not stable at the end{crash}"),
        ),
        None => (Status::Held, format!("never below its {wanted} replicas{crash}")),
        Some(_) => (Status::Held, format!("{below}{crash}")),
    }
}

fn of_service(history: &History, seen: &Seen, service: &Service) -> (Status, String) {
    if seen.started.is_none() {
        return (
            Status::Broken,
            "it never had a ready backend; compare its selector with the labels of the pods".into(),
        );
    }
    if seen.is_low() && !has_done_its_work(history, service) {
        return (Status::Broken, "without a ready backend at the end".into());
    }
    let lows = || seen.lows.iter().filter_map(|low| Some(low.to? - low.from));
    let text = match lows().reduce(f64::max) {
        None => "never without a ready backend".into(),
        Some(longest) => format!(
            "without a ready backend for {:.1} s in all, {longest:.1} s at most",
            lows().sum::<f64>()
        ),
    };
    (Status::Held, text)
}

/// Whether all pods of a Service belong to Jobs that have ended, so that it needs no backend any more.
fn has_done_its_work(history: &History, service: &Service) -> bool {
    let neighbours = history
        .objects
        .values()
        .filter(|seen| seen.object.metadata().namespace == service.metadata().namespace);
    let pods = neighbours
        .filter(|seen| Pod::from_object(&seen.object).is_some_and(|pod| service::selects(service, pod)));
    let mut owners = pods.map(|pod| history.objects.get(pod.owner()?));
    owners.all(|owner| owner.is_some_and(|owner| owner.until.is_some()))
}

/// Tells of a container of a workload that has ended by itself and was started again.
fn crash(history: &History, seen: &Seen) -> Option<String> {
    let pods = history.controlled_by(&seen.object.metadata().uid);
    let mut containers = pods
        .filter_map(|pod| Pod::from_object(&pod.object))
        .flat_map(|pod| &pod::status(pod).container_statuses);
    containers.find_map(|container| {
        let end = container.last_state.as_ref()?.terminated.as_ref()?;
        let is_own = ["Completed", "Error", "OOMKilled"].contains(&end.reason.as_str());
        is_own.then(|| {
            format!(
                "; container {} has exited with code {}",
                container.name, end.exit_code
            )
        })
    })
}

/// A container that keeps crashing is ready for a moment each time.
fn may_crash_again(history: &History, seen: &Seen) -> bool {
    let whole_since = seen.lows.last().and_then(|low| low.to).or(seen.started);
    whole_since.is_some_and(|since| history.now - since < STABLE_SECONDS) && crash(history, seen).is_some()
}

/// `None` if no pod is fenced.
fn of_fencing(history: &History, awakenings: &[Awakening]) -> Option<Finding> {
    let pods = history
        .objects
        .values()
        .filter_map(|seen| Pod::from_object(&seen.object));
    let fenced = pods.filter(|pod| node_loss::is_fenced(pod)).count();
    let twice = history.overlaps.iter().find_map(|((earlier, later), times)| {
        let (earlier, later) = (&history.objects[earlier], &history.objects[later]);
        let node = &pod::spec(Pod::from_object(&earlier.object)?).node_name;
        // Nothing can stop a pod that wakes up with its node before the node has looked at its lease (docs/design/fencing.md).
        let is_waking = |time: f64| {
            awakenings
                .iter()
                .any(|woke| woke.node == *node && woke.seconds.contains(&(history.origin + time)))
        };
        let time = times.iter().find(|time| !is_waking(**time))?;
        Some(format!(
            "{} still ran on {node} at {time:.1} s, beside its replacement {}",
            earlier.name(),
            later.name()
        ))
    });
    let (status, text) = twice.map_or_else(
        || {
            (
                Status::Held,
                format!("none of {fenced} fenced pods ran beside another copy"),
            )
        },
        |text| (Status::Broken, text),
    );
    (fenced > 0).then(|| Finding::new("fencing".into(), status, text))
}

/// Why a pod of this owner is not ready, after a colon.
fn obstacle(history: &History, uid: &str) -> Option<String> {
    let mut pods = history.controlled_by(uid).filter(|seen| seen.until.is_none());
    pods.find_map(|seen| {
        Some(format!(
            ": {}: {}",
            seen.name(),
            pod::obstacle(Pod::from_object(&seen.object)?)?
        ))
    })
}

fn due_time(job: &Job) -> Option<Time> {
    job.metadata().annotations.get(SCHEDULED_ANNOTATION)?.parse().ok()
}

fn is_suspended(job: &Job) -> bool {
    job::spec(job).suspend == Some(true)
}
