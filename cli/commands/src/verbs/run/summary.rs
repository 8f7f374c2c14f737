//! Describes a run in text: a line for each root object while it runs, and a table at the end. Pure; [`super::display`]
//! prints it.

use super::output::LastLines;
use super::progress::{self, Progress, WorkOutcome, job_condition};
use crate::output::names::reference_to;
use crate::output::table::{Table, one_line};
use crate::output::{age, job_progress};
use crate::verbs::pod_problems;
use bosun_core::kinds;
use bosun_core::kinds::job::lost_work::UNKNOWN;
use bosun_proto::batch_v1::CronJob;
use bosun_proto::core_v1::Pod;
use bosun_proto::{Object, Resource as _, Time};
use std::sync::Arc;

/// How many failed pods of one root are described in full.
const FAILED_PODS_SHOWN_MAX: usize = 3;

/// One line on how an object is, without its duration: it changes only when something happened.
pub(super) fn line(progress: &Progress, object: &Object) -> String {
    let name = reference_to(object);
    let text = match (progress.outcome(object), object) {
        (Some(WorkOutcome::Succeeded), _) => "completed".to_owned(),
        (Some(WorkOutcome::Failed(why)), _) => format!("failed: {why}"),
        (None, Object::Job(job)) => job_progress::counts(job),
        (None, Object::CronJob(cron_job)) => cron_job_line(cron_job),
        (None, Object::Pod(pod)) => kinds::pod::status(pod).phase.to_lowercase(),
        (None, object) => ready_pods(object).unwrap_or_else(|| "there".to_owned()),
    };
    let pull = progress
        .pull_of(object)
        .map_or_else(String::new, |pull| format!("; {pull}"));
    format!("{name}: {}", one_line(&(text + &pull)))
}

/// The line with how long it has taken and, for a Job of several pods, how long it probably still takes.
pub(super) fn timed_line(progress: &Progress, object: &Object, now: Time) -> String {
    let seconds = progress::seconds(object, now);
    let time = seconds.map_or_else(String::new, |seconds| format!("  {}", age::short(seconds)));
    let bar = match object {
        Object::Job(job) if progress.outcome(object).is_none() => job_progress::bar(job, now),
        _ => None,
    };
    let bar = bar.map_or_else(String::new, |bar| format!("  {bar}"));
    format!("{}{time}{bar}", line(progress, object))
}

/// How many pods are ready of an object that keeps pods running; `None` for others.
fn ready_pods(object: &Object) -> Option<String> {
    let (ready, wanted) = match object {
        Object::ReplicaSet(set) => (
            kinds::replica_set::status(set).ready_replicas,
            kinds::replica_set::spec(set).replicas.unwrap_or(1),
        ),
        Object::ReplicationController(set) => (
            kinds::replication_controller::status(set).ready_replicas,
            kinds::replication_controller::spec(set).replicas.unwrap_or(1),
        ),
        Object::Deployment(deployment) => (
            kinds::deployment::status(deployment).ready_replicas,
            kinds::deployment::spec(deployment).replicas.unwrap_or(1),
        ),
        Object::StatefulSet(set) => (
            kinds::stateful_set::status(set).ready_replicas,
            kinds::stateful_set::spec(set).replicas.unwrap_or(1),
        ),
        Object::DaemonSet(set) => {
            let status = kinds::daemon_set::status(set);
            (status.number_ready, status.desired_number_scheduled)
        }
        _ => return None,
    };
    Some(format!("{ready}/{wanted} ready"))
}

fn cron_job_line(cron_job: &CronJob) -> String {
    let status = cron_job.status.clone().unwrap_or_default();
    let schedule = cron_job
        .spec
        .as_ref()
        .map(|spec| spec.schedule.clone())
        .unwrap_or_default();
    let last = status
        .last_schedule_time
        .and_then(|time| serde_json::to_value(time).ok());
    let last = last
        .and_then(|time| time.as_str().map(|time| format!(", last {time}")))
        .unwrap_or_default();
    format!("schedule {schedule}, {} active{last}", status.active.len())
}

/// What is worth a line about a root: which of its pods are in trouble, or that there are none, each with the cause.
pub(super) fn troubles(progress: &Progress, root: &Object) -> Vec<(String, String)> {
    if let Some(why) = progress.why_without_pods(root) {
        let name = reference_to(root);
        return vec![(name, format!("cannot create its pods: {}", one_line(why)))];
    }
    let pods = progress.pods_of(root).into_iter();
    let told = pods.filter_map(|pod| {
        Some((
            format!("pod {}", pod.metadata().name),
            one_line(&pod_problems::trouble(pod)?),
        ))
    });
    told.collect()
}

/// What is printed at the end of a run.
#[derive(Debug)]
pub(super) struct Summary {
    /// How each root ended, as the lines of a table.
    pub(super) table: Vec<String>,
    /// Each piece of work that failed or did not end: which, why, by which pods, with their last lines.
    pub(super) failures: Vec<String>,
}

/// Summarizes a run.
pub(super) fn summarize(progress: &Progress, last_lines: &LastLines, now: Time) -> Summary {
    let failure = |root: &Object| {
        let name = reference_to(root);
        match progress.outcome(root) {
            Some(WorkOutcome::Succeeded) => None,
            Some(WorkOutcome::Failed(why)) => Some(format!(
                "{name} failed: {why}{}",
                told_culprits(progress, root, last_lines)
            )),
            None => Some(format!("{name} had not ended when the run did")),
        }
    };
    Summary {
        table: table(progress, now).lines(true),
        failures: progress.work().filter_map(failure).collect(),
    }
}

/// The pods because of which a root object failed, each with the reason and its last lines.
fn told_culprits(progress: &Progress, root: &Object, last_lines: &LastLines) -> String {
    let (pods, more) = culprits(progress, root);
    let advice = pods.first().and_then(|pod| pod_problems::image_advice(pod));
    let mut lines = Vec::new();
    for pod in pods {
        lines.push(format!("  {}", why(pod)));
        lines.extend(
            last_lines
                .of(&pod.metadata().name)
                .map(|line| format!("    | {}", one_line(line))),
        );
    }
    lines.extend((more > 0).then(|| format!("  ... and {more} more pods")));
    lines.extend(advice.map(|advice| format!("  {}", one_line(advice))));
    lines
        .iter()
        .map(|line| format!("\n{line}"))
        .collect::<Vec<_>>()
        .concat()
}

/// The final table: how each root ended.
fn table(progress: &Progress, now: Time) -> Table {
    let mut table = Table::new(["Kind", "Name", "Result", "Succeeded", "Failed", "Duration"]);
    for object in progress.roots() {
        let (succeeded, failed) = counts(progress, object);
        let duration = progress::seconds(object, now).map_or_else(|| "-".to_owned(), age::short);
        table.push(vec![
            object.kind_name().to_owned(),
            object.metadata().name.clone(),
            result(progress, object),
            succeeded.to_string(),
            failed.to_string(),
            duration,
        ]);
    }
    table
}

fn result(progress: &Progress, object: &Object) -> String {
    match (progress.outcome(object), object) {
        (Some(WorkOutcome::Succeeded), _) => "Completed".to_owned(),
        (_, Object::Job(job)) if kinds::job::result_word(job) == Some(UNKNOWN) => UNKNOWN.to_owned(),
        (Some(WorkOutcome::Failed(_)), Object::Job(job)) => {
            let reason = job_condition(job, "Failed").map(|failed| format!("Failed ({})", failed.reason));
            reason.unwrap_or_else(|| "Failed".to_owned())
        }
        (Some(WorkOutcome::Failed(_)), _) => "Failed".to_owned(),
        (None, Object::Job(_) | Object::Pod(_)) => "Unfinished".to_owned(),
        (None, object) => ready_pods(object).unwrap_or_else(|| "-".to_owned()),
    }
}

/// How many pods of an object ended well and badly: the Job's own counters where it has them.
fn counts(progress: &Progress, object: &Object) -> (i64, i64) {
    if let Object::Job(job) = object {
        let status = job.status.clone().unwrap_or_default();
        return (status.succeeded.into(), status.failed.into());
    }
    let count = |phase: &str| {
        let pods = progress.pods_of(object).into_iter();
        let fitting = pods.filter(|pod| kinds::pod::status(pod).phase == phase).count();
        i64::try_from(fitting).unwrap_or(i64::MAX)
    };
    (
        count(kinds::pod::phase::SUCCEEDED),
        count(kinds::pod::phase::FAILED),
    )
}

/// The pods of a failed root that tell why it failed, the latest first, and how many more there are.
fn culprits<'progress>(progress: &'progress Progress, root: &Object) -> (Vec<&'progress Arc<Pod>>, usize) {
    let mut bad: Vec<&Arc<Pod>> = progress
        .pods_of(root)
        .into_iter()
        .filter(|pod| pod_problems::failure(pod).is_some() || pod_problems::bad_container(pod).is_some())
        .collect();
    bad.sort_by_key(|pod| std::cmp::Reverse(kinds::pod::finished_at(pod)));
    let more = bad.len().saturating_sub(FAILED_PODS_SHOWN_MAX);
    bad.truncate(FAILED_PODS_SHOWN_MAX);
    (bad, more)
}

/// Why a pod of a failed root failed.
fn why(pod: &Pod) -> String {
    let of_container = || {
        let (name, end) = pod_problems::bad_container(pod)?;
        Some(format!("container {name}: {}", pod_problems::terminated(end)))
    };
    let node = kinds::pod::spec(pod).node_name.as_str();
    let place = if node.is_empty() {
        String::new()
    } else {
        format!(" (on node {node})")
    };
    let why = pod_problems::failure(pod)
        .or_else(of_container)
        .unwrap_or_else(|| "failed".to_owned());
    format!("pod {}{place}: {}", pod.metadata().name, one_line(&why))
}

#[cfg(test)]
mod tests {
    use super::*;
    use bosun_client::{Change, ChangeKind};
    use serde_json::{Value, json};

    fn progress(objects: Vec<Value>) -> Progress {
        let mut progress = Progress::default();
        for value in objects {
            let is_root = value["kind"] == "Job";
            let object = Object::from_json(value).unwrap().0;
            if is_root {
                progress.add_root(&object);
            }
            progress.observe(&Change {
                kind: ChangeKind::Modified,
                object,
            });
        }
        progress
    }

    fn job(status: Value) -> Value {
        json!({"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": "j", "uid": "j", "namespace": "default"}, "spec": {"completions": 6}, "status": status})
    }

    fn pod(name: &str, status: Value) -> Value {
        let owner =
            json!({"apiVersion": "batch/v1", "kind": "Job", "name": "j", "uid": "j", "controller": true});
        json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name, "uid": name, "namespace": "default", "ownerReferences": [owner]}, "status": status})
    }

    #[test]
    fn a_running_job() {
        let progress = progress(vec![job(
            json!({"succeeded": 2, "failed": 1, "active": 2, "startTime": "1970-01-01T00:00:00Z"}),
        )]);
        let root = progress.roots().next().unwrap();
        assert_eq!(
            timed_line(&progress, root, Time::from_seconds(75)),
            "job.batch/j: 2/6 succeeded, 1 failed, 2 active  75s  about 2m30s left  [######..............]"
        );
    }

    #[test]
    fn a_failed_job_names_its_pod_and_the_cause() {
        let failed = json!({"type": "Failed", "status": "True", "reason": "BackoffLimitExceeded", "message": "m", "lastTransitionTime": "1970-01-01T00:00:09Z"});
        let container = json!({"name": "main", "state": {"terminated": {"exitCode": 3, "reason": "Error"}}});
        let progress = progress(vec![
            job(json!({"failed": 1, "conditions": [failed], "startTime": "1970-01-01T00:00:00Z"})),
            pod(
                "j-x",
                json!({"phase": "Failed", "containerStatuses": [container]}),
            ),
            pod("j-y", json!({"phase": "Succeeded"})),
        ]);
        let root = progress.roots().next().unwrap();
        assert_eq!(
            line(&progress, root),
            "job.batch/j: failed: BackoffLimitExceeded: m"
        );
        let (pods, more) = culprits(&progress, root);
        assert_eq!((pods.len(), more), (1, 0));
        assert_eq!(why(pods[0]), "pod j-x: container main: Error, exit code 3");
        let table = table(&progress, Time::from_seconds(60)).lines(true);
        assert_eq!(
            table[1],
            "Job    j      Failed (BackoffLimitExceeded)   0           1        9s"
        );
    }

    #[test]
    fn a_job_without_pods_says_why_there_are_none() {
        let about = json!({"kind": "Job", "name": "j", "uid": "j"});
        let event = json!({"apiVersion": "v1", "kind": "Event", "metadata": {"name": "e", "uid": "e", "namespace": "default"}, "involvedObject": about, "message": "no such class"});
        let told = |progress: &Progress| troubles(progress, progress.roots().next().unwrap());
        let why = "cannot create its pods: no such class".to_owned();
        let without_pods = progress(vec![job(json!({})), event.clone()]);
        assert_eq!(told(&without_pods), [("job.batch/j".to_owned(), why)]);
        let with_pod = progress(vec![job(json!({})), event, pod("a", json!({"phase": "Running"}))]);
        assert!(told(&with_pod).is_empty());
    }

    #[test]
    fn trouble_is_told_before_the_end() {
        let unschedulable = json!({"type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": "0/1 nodes fit"});
        let crash = json!({"name": "main", "restartCount": 2, "state": {"waiting": {"reason": "CrashLoopBackOff"}}, "lastState": {"terminated": {"exitCode": 1, "reason": "Error"}}});
        let creating = json!({"name": "main", "state": {"waiting": {"reason": "ContainerCreating"}}});
        let progress = progress(vec![
            job(json!({})),
            pod("a", json!({"phase": "Pending", "conditions": [unschedulable]})),
            pod("b", json!({"phase": "Running", "containerStatuses": [crash]})),
            pod("c", json!({"phase": "Pending", "containerStatuses": [creating]})),
        ]);
        let told = troubles(&progress, progress.roots().next().unwrap());
        let told: Vec<String> = told
            .into_iter()
            .map(|(name, why)| format!("{name}: {why}"))
            .collect();
        assert_eq!(
            told,
            [
                "pod a: Unschedulable: 0/1 nodes fit",
                "pod b: container main: CrashLoopBackOff; last run: Error, exit code 1",
            ]
        );
    }
}
