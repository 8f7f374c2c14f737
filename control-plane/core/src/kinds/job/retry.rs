//! A new Job that is like an old one, or that only runs what the old one has not completed.
//!
//! A finished Job cannot run again: its end is final for everything that waits for it, counts it or was told of it.

use std::sync::Arc;

use bosun_proto::batch_v1::{CronJob, Job};
use bosun_proto::meta_v1::{ObjectMeta, OwnerReference};
use bosun_proto::{Kind, Resource};

use super::{
    AFTER_ANNOTATION, CONTROLLER_UID_LABELS, Indexes, JOB_NAME_LABELS, ONLY_INDEXES_ANNOTATION, is_indexed,
    spec, status,
};
use crate::kinds::{controller_of, controller_reference};

/// Annotation of a Job that retries another one: the uid of that Job.
pub const RETRY_OF_ANNOTATION: &str = "bosun.dev/retry-of";
/// How a Job of a CronJob is marked that was not made by the schedule. Source: kubectl.
pub const INSTANTIATE: (&str, &str) = ("cronjob.kubernetes.io/instantiate", "manual");
/// The annotations that only hold for the old Job: what has applied it, its due time, and what it has waited for.
const OF_OLD_JOB: [&str; 6] = [
    crate::kinds::cron_job::DUE_TIME_ANNOTATION,
    "kubectl.kubernetes.io/last-applied-configuration",
    "batch.kubernetes.io/cronjob-scheduled-timestamp",
    AFTER_ANNOTATION,
    RETRY_OF_ANNOTATION,
    ONLY_INDEXES_ANNOTATION,
];

/// Between the name of a Job and the number of the retry.
const RETRY: &str = "-retry-";
/// The longest name that a retry gets: that of a host, with room for an index. Source: Kubernetes.
const NAME_MAX: usize = 57;
/// How many letters at the end of a long name are kept, because they tell the runs of a CronJob apart.
const END_KEPT: usize = 12;

/// What a finished Job has not completed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Unfinished {
    /// These indexes.
    Indexes(Indexes),
    /// The number of pods that still have to succeed.
    Pods(i32),
    /// All of it, because it was one piece of work for all pods.
    Everything,
}

/// A Job with the work of another one, from the beginning, and with the same owners.
pub fn copy_of(job: &Job, name: &str) -> Job {
    let old = job.metadata();
    let mut metadata = ObjectMeta {
        name: name.to_owned(),
        namespace: old.namespace.clone(),
        labels: old.labels.clone(),
        annotations: old.annotations.clone(),
        owner_references: old.owner_references.clone(),
        ..ObjectMeta::default()
    };
    metadata
        .annotations
        .retain(|name, _| !OF_OLD_JOB.contains(&name.as_str()));
    super::step::unmark(&mut metadata);
    if controller_of(old).is_some_and(|owner| owner.kind == Kind::CronJob.info().kind) {
        let (name, value) = INSTANTIATE;
        metadata.annotations.insert(name.to_owned(), value.to_owned());
    }
    let mut new = spec(job).clone();
    new.suspend = None;
    if new.manual_selector != Some(true) {
        new.selector = None;
        remove_generated_labels(&mut metadata);
        let template = new.template.as_mut();
        if let Some(of_pods) = template.and_then(|template| template.metadata.as_mut()) {
            remove_generated_labels(of_pods);
            if metadata.labels == of_pods.labels {
                // The server copies them again, together with those that it generates.
                metadata.labels.clear();
            }
        }
    }
    Job {
        metadata: Some(metadata),
        spec: Some(new.into()),
        status: None,
    }
}

/// A Job that runs a CronJob outside of its schedule. Source: `kubectl create job --from`.
pub fn manual_run(cron_job: &CronJob, name: &str) -> Job {
    let template = cron_job.spec.as_ref().and_then(|spec| spec.job_template.clone());
    let template = template.unwrap_or_default();
    let of_template = template.metadata.unwrap_or_default();
    let mut annotations = of_template.annotations;
    annotations.insert(INSTANTIATE.0.to_owned(), INSTANTIATE.1.to_owned());
    let owner = OwnerReference {
        block_owner_deletion: None,
        ..controller_reference(Kind::CronJob, cron_job.metadata())
    };
    let metadata = ObjectMeta {
        name: name.to_owned(),
        namespace: cron_job.metadata().namespace.clone(),
        labels: of_template.labels,
        annotations,
        owner_references: vec![owner].into(),
        ..ObjectMeta::default()
    };
    Job {
        metadata: Some(metadata),
        spec: template.spec,
        status: None,
    }
}

/// A Job that runs what a finished one has not completed.
pub fn retry_of(job: &Job, name: &str) -> (Job, Unfinished) {
    let mut retry = copy_of(job, name);
    let unfinished = unfinished(job);
    let uid = job.metadata().uid.clone();
    let annotations = &mut retry.metadata_mut().annotations;
    annotations.insert(RETRY_OF_ANNOTATION.to_owned(), uid);
    match &unfinished {
        Unfinished::Indexes(indexes) => {
            annotations.insert(ONLY_INDEXES_ANNOTATION.to_owned(), indexes.to_string());
        }
        Unfinished::Pods(pods) => retry.spec.get_or_insert_default().completions = Some(*pods),
        Unfinished::Everything => {}
    }
    (retry, unfinished)
}

/// The request to run `step` and the steps after it again. `job` is any Job of the run; admission takes the work from the templates.
pub fn retry_from(job: &Job, step: &str, name: &str) -> Job {
    let mut retry = copy_of(job, name);
    let annotations = &mut retry.metadata_mut().annotations;
    annotations.insert(RETRY_OF_ANNOTATION.to_owned(), job.metadata().uid.clone());
    annotations.insert(super::step::RETRY_FROM_ANNOTATION.to_owned(), step.to_owned());
    retry
}

fn unfinished(job: &Job) -> Unfinished {
    let (spec, status) = (spec(job), status(job));
    let late = super::lost_work::stored(job).cloned().unwrap_or_default();
    match spec.completions {
        None => Unfinished::Everything,
        Some(completions) if is_indexed(spec) => {
            let completed = Indexes::parse_lenient(&status.completed_indexes);
            let late = Indexes::parse_lenient(&late.succeeded_indexes);
            Unfinished::Indexes(completed.others_below(completions).without(&late))
        }
        Some(completions) => Unfinished::Pods((completions - status.succeeded - late.succeeded).max(1)),
    }
}

/// The name of the retry with this number of the Job with this name: `nightly-29453761-retry-1`. The name may be that of a
/// retry.
pub fn retry_name(job: &str, number: u32) -> String {
    let (first, _) = split_name(job);
    let end = format!("{RETRY}{number}");
    let room = NAME_MAX.saturating_sub(end.len());
    if first.len() <= room {
        return format!("{first}{end}");
    }
    // Names are ASCII. If one is not, it stays long, and the server says what is wrong with it.
    let beginning = first.get(..room.saturating_sub(END_KEPT)).unwrap_or(first);
    let last = first.get(first.len() - END_KEPT..).unwrap_or_default();
    format!("{}{last}{end}", beginning.trim_end_matches(['-', '.']))
}

/// The last retry of a Job that has failed, or else the Job itself. `find` looks up a Job of its namespace.
pub fn last_attempt<'a>(first: &'a Arc<Job>, find: impl Fn(&str) -> Option<&'a Arc<Job>>) -> &'a Arc<Job> {
    if super::lost_work::settled_outcome(first) != Some(super::JobOutcome::Failed) {
        return first;
    }
    let retries = (1..).map_while(|number| find(&retry_name(&first.metadata().name, number)));
    // An earlier Job of this name may have left its retries behind.
    let own =
        retries.filter(|retry| retry.metadata().creation_timestamp >= first.metadata().creation_timestamp);
    own.last().unwrap_or(first)
}

/// The number of a retry by its name; 0 for a Job that is none.
pub fn retry_number(job: &str) -> u32 {
    split_name(job).1
}

/// The name of the Job with which a series of retries began; its own name for a Job that is no retry.
pub fn first_name(metadata: &ObjectMeta) -> &str {
    // A name of this length may have been shortened.
    if metadata.annotations.contains_key(RETRY_OF_ANNOTATION) && metadata.name.len() < NAME_MAX {
        split_name(&metadata.name).0
    } else {
        &metadata.name
    }
}

fn split_name(job: &str) -> (&str, u32) {
    let parts = job.rsplit_once(RETRY);
    parts
        .and_then(|(first, number)| Some((first, number.parse().ok()?)))
        .unwrap_or((job, 0))
}

fn remove_generated_labels(metadata: &mut ObjectMeta) {
    let generated = [CONTROLLER_UID_LABELS, JOB_NAME_LABELS].concat();
    metadata
        .labels
        .retain(|label, _| !generated.contains(&label.as_str()));
}

#[cfg(test)]
mod tests {
    use bosun_proto::Object;

    use super::*;
    use crate::kinds::fixtures::{changed, created, errors, object};

    const FAILED: &str = "
apiVersion: batch/v1
kind: Job
metadata:
  name: nightly-29453761
  namespace: default
  annotations: {mine: kept, batch.kubernetes.io/cronjob-scheduled-timestamp: '2026-01-01T00:01:00Z', bosun.dev/after: load}
  ownerReferences: [{apiVersion: batch/v1, kind: CronJob, name: nightly, uid: c, controller: true}]
spec:
  completions: 50
  completionMode: Indexed
  template:
    metadata: {labels: {app: x}}
    spec:
      restartPolicy: Never
      containers: [{name: a, image: busybox, command: [sh]}]
";

    fn retried(changes: &str) -> (Object, Unfinished) {
        let failed = changed(&created(object(FAILED)), changes);
        let (retry, unfinished) = retry_of(Job::from_object(&failed).unwrap(), "again");
        (created(Object::from(retry)), unfinished)
    }

    #[test]
    fn only_the_index_that_failed_runs_again() {
        let (retry, unfinished) = retried(
            "status.succeeded = 49\nstatus.failedIndexes = \"17\"\nstatus.completedIndexes = \"0-16,18-49\"",
        );
        assert_eq!(unfinished, Unfinished::Indexes([17].into_iter().collect()));
        assert_eq!(errors(&retry), []);
        let retry = retry.to_json();
        assert_eq!(retry["status"]["completedIndexes"], "0-16,18-49");
        assert_eq!(retry["status"]["succeeded"], 49);
        assert_eq!(retry["spec"]["completions"], 50);
        let annotations = retry["metadata"]["annotations"].as_object().unwrap();
        let names: Vec<&str> = annotations.keys().map(String::as_str).collect();
        let expected = [
            RETRY_OF_ANNOTATION,
            ONLY_INDEXES_ANNOTATION,
            INSTANTIATE.0,
            "mine",
        ];
        assert!(
            names.len() == 4 && expected.iter().all(|name| names.contains(name)),
            "{names:?}"
        );
        assert_eq!(retry["metadata"]["ownerReferences"][0]["name"], "nightly");
        assert_eq!(retry["metadata"]["labels"]["job-name"], "again");
    }

    #[test]
    fn pods_without_numbers_run_as_often_as_is_missing() {
        let modes = "spec.completionMode = \"NonIndexed\"\n";
        for (changes, expected) in [
            ("status.succeeded = 30", Unfinished::Pods(20)),
            ("status.succeeded = 50", Unfinished::Pods(1)),
            ("spec.completions = -", Unfinished::Everything),
        ] {
            let (retry, unfinished) = retried(&format!("{modes}{changes}"));
            assert_eq!(unfinished, expected, "{changes}");
            assert_eq!(errors(&retry), [], "{changes}");
        }
    }

    #[test]
    fn names_of_retries_are_numbered_and_short_enough_for_hosts() {
        assert_eq!(retry_name("x", 1), "x-retry-1");
        assert_eq!(retry_name("x-retry-1", 2), "x-retry-2");
        assert_eq!((retry_number("x"), retry_number("x-retry-12")), (0, 12));
        assert_eq!(retry_number("x-retry-now"), 0);
        let long = format!("{}-29453761", "a".repeat(52));
        let name = retry_name(&long, 1);
        assert!(
            name.len() <= NAME_MAX && name.ends_with("-29453761-retry-1"),
            "{name}"
        );
    }
}
