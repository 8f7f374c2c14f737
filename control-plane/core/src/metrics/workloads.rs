//! The metrics of Jobs, CronJobs, ReplicaSets and ReplicationControllers.

use bosun_proto::Resource;
use bosun_proto::apps_v1::ReplicaSet;
use bosun_proto::batch_v1::{CronJob, Job};
use bosun_proto::core_v1::ReplicationController;

use super::text::push_label;
use super::{Measured, Metric, Samples, add_condition, add_owners, add_time, gauge};
use crate::kinds::job::{self, JobOutcome};
use crate::kinds::{cron_job, replica_set, replication_controller};

/// The reasons for which kube-state-metrics has a sample each.
const FAILURE_REASONS: [&str; 3] = ["BackoffLimitExceeded", "DeadlineExceeded", "Evicted"];

impl Measured for Job {
    const METRICS: &'static [Metric<Self>] = &[
        gauge("kube_job_info", "That a Job exists.", |_: &Self, samples| {
            samples.add(&[], 1);
        }),
        gauge(
            "kube_job_created",
            "When a Job was created, in seconds since 1970.",
            |job: &Self, samples| add_time(samples, job.metadata().creation_timestamp),
        ),
        gauge(
            "kube_job_owner",
            "Which object a Job belongs to.",
            |job: &Self, samples| add_owners(job.metadata(), samples),
        ),
        gauge(
            "kube_job_spec_parallelism",
            "How many pods of a Job may run at once.",
            |job: &Self, samples| add_number(samples, job::spec(job).parallelism),
        ),
        gauge(
            "kube_job_spec_completions",
            "How many pods of a Job have to succeed.",
            |job: &Self, samples| add_number(samples, job::spec(job).completions),
        ),
        gauge(
            "kube_job_spec_active_deadline_seconds",
            "How long a Job may take.",
            |job: &Self, samples| add_number(samples, job::spec(job).active_deadline_seconds),
        ),
        gauge(
            "kube_job_status_active",
            "How many pods of a Job have not ended.",
            |job: &Self, samples| samples.add(&[], job::status(job).active),
        ),
        gauge(
            "kube_job_status_succeeded",
            "How many pods of a Job have succeeded.",
            |job: &Self, samples| samples.add(&[], job::status(job).succeeded),
        ),
        gauge(
            "kube_job_status_failed",
            "How many pods of a Job have failed or, after the Job has failed, why.",
            add_failed,
        ),
        gauge(
            "kube_job_status_start_time",
            "When a Job was started, in seconds since 1970.",
            |job: &Self, samples| add_time(samples, job::status(job).start_time),
        ),
        gauge(
            "kube_job_status_completion_time",
            "When a Job was complete, in seconds since 1970.",
            |job: &Self, samples| add_time(samples, job::status(job).completion_time),
        ),
        gauge(
            "kube_job_status_suspended",
            "Whether a Job is suspended.",
            |job: &Self, samples| {
                if let Some(suspended) = job::condition(job::status(job), "Suspended") {
                    samples.add(&[], i32::from(suspended.status == "True"));
                }
            },
        ),
        gauge(
            "kube_job_complete",
            "Whether a Job has succeeded.",
            |job: &Self, samples| add_job_condition(samples, job, "Complete"),
        ),
        gauge(
            "kube_job_failed",
            "Whether a Job has failed.",
            |job: &Self, samples| add_job_condition(samples, job, "Failed"),
        ),
    ];

    /// The name is not in the label `job`, which Prometheus needs itself.
    fn push_labels(&self, labels: &mut String) {
        push_label(labels, "namespace", &self.metadata().namespace);
        push_label(labels, "job_name", &self.metadata().name);
    }
}

fn add_job_condition(samples: &mut Samples<'_>, job: &Job, condition_type: &str) {
    if let Some(condition) = job::condition(job::status(job), condition_type) {
        add_condition(samples, &[], "condition", &condition.status);
    }
}

fn add_failed(job: &Job, samples: &mut Samples<'_>) {
    let status = job::status(job);
    if status.failed == 0 {
        return samples.add(&[], 0);
    }
    let reason = job::condition(status, "Failed").map(|failed| failed.reason.as_str());
    if reason.is_some() {
        for known in FAILURE_REASONS {
            samples.add(&[("reason", known)], i32::from(reason == Some(known)));
        }
    }
    if !reason.is_some_and(|reason| FAILURE_REASONS.contains(&reason)) {
        samples.add(&[("reason", "")], status.failed);
    }
}

impl Measured for CronJob {
    const METRICS: &'static [Metric<Self>] = &[
        gauge("kube_cronjob_info", "What a CronJob is.", add_cron_job_info),
        gauge(
            "kube_cronjob_created",
            "When a CronJob was created, in seconds since 1970.",
            |cron_job: &Self, samples| add_time(samples, cron_job.metadata().creation_timestamp),
        ),
        gauge(
            "kube_cronjob_metadata_resource_version",
            "The version of a CronJob.",
            |cron_job: &Self, samples| samples.add(&[], &cron_job.metadata().resource_version),
        ),
        gauge(
            "kube_cronjob_spec_suspend",
            "Whether a CronJob is suspended.",
            |cron_job: &Self, samples| {
                let is_suspended = cron_job::spec(cron_job).suspend == Some(true);
                samples.add(&[], i32::from(is_suspended));
            },
        ),
        gauge(
            "kube_cronjob_spec_starting_deadline_seconds",
            "How late a CronJob may start its Job.",
            |cron_job: &Self, samples| {
                add_number(samples, cron_job::spec(cron_job).starting_deadline_seconds);
            },
        ),
        gauge(
            "kube_cronjob_status_active",
            "How many Jobs of a CronJob have not ended.",
            |cron_job: &Self, samples| samples.add(&[], cron_job::status(cron_job).active.len()),
        ),
        gauge(
            "kube_cronjob_status_last_schedule_time",
            "The due time of the latest Job, in seconds since 1970.",
            |cron_job: &Self, samples| add_time(samples, cron_job::status(cron_job).last_schedule_time),
        ),
        gauge(
            "kube_cronjob_status_last_successful_time",
            "When a Job of a CronJob has last succeeded, in seconds since 1970.",
            |cron_job: &Self, samples| add_time(samples, cron_job::status(cron_job).last_successful_time),
        ),
        gauge(
            "kube_cronjob_next_schedule_time",
            "The next due time, in seconds since 1970.",
            |cron_job: &Self, samples| add_time(samples, cron_job::status(cron_job).next_schedule_time),
        ),
        gauge(
            "bosun_cronjob_last_run_failed",
            "Whether the latest run of a CronJob that has ended has failed.",
            |cron_job: &Self, samples| {
                if let Some((_, result)) = cron_job::last_result::recorded(cron_job) {
                    samples.add(&[], i32::from(result == JobOutcome::Failed.word()));
                }
            },
        ),
    ];

    fn push_labels(&self, labels: &mut String) {
        push_label(labels, "namespace", &self.metadata().namespace);
        push_label(labels, "cronjob", &self.metadata().name);
    }
}

fn add_cron_job_info(cron_job: &CronJob, samples: &mut Samples<'_>) {
    let spec = cron_job::spec(cron_job);
    samples.add(
        &[
            ("schedule", &spec.schedule),
            ("concurrency_policy", &spec.concurrency_policy),
            ("timezone", spec.time_zone.as_deref().unwrap_or("UTC")),
        ],
        1,
    );
}

impl Measured for ReplicaSet {
    const METRICS: &'static [Metric<Self>] = &[
        gauge(
            "kube_replicaset_created",
            "When a ReplicaSet was created, in seconds since 1970.",
            |set: &Self, samples| add_time(samples, set.metadata().creation_timestamp),
        ),
        gauge(
            "kube_replicaset_owner",
            "Which object a ReplicaSet belongs to.",
            |set: &Self, samples| add_owners(set.metadata(), samples),
        ),
        gauge(
            "kube_replicaset_metadata_generation",
            "How often the spec of a ReplicaSet was written.",
            |set: &Self, samples| samples.add(&[], set.metadata().generation),
        ),
        gauge(
            "kube_replicaset_status_observed_generation",
            "The generation that the status of a ReplicaSet is about.",
            |set: &Self, samples| samples.add(&[], replica_set::status(set).observed_generation),
        ),
        gauge(
            "kube_replicaset_spec_replicas",
            "How many pods a ReplicaSet shall have.",
            |set: &Self, samples| add_number(samples, replica_set::spec(set).replicas),
        ),
        gauge(
            "kube_replicaset_status_replicas",
            "How many pods a ReplicaSet has.",
            |set: &Self, samples| samples.add(&[], replica_set::status(set).replicas),
        ),
        gauge(
            "kube_replicaset_status_fully_labeled_replicas",
            "How many pods of a ReplicaSet have all labels of its template.",
            |set: &Self, samples| samples.add(&[], replica_set::status(set).fully_labeled_replicas),
        ),
        gauge(
            "kube_replicaset_status_ready_replicas",
            "How many pods of a ReplicaSet are ready.",
            |set: &Self, samples| samples.add(&[], replica_set::status(set).ready_replicas),
        ),
    ];

    fn push_labels(&self, labels: &mut String) {
        push_label(labels, "namespace", &self.metadata().namespace);
        push_label(labels, "replicaset", &self.metadata().name);
    }
}

fn add_number(samples: &mut Samples<'_>, number: Option<impl Into<i64>>) {
    if let Some(number) = number {
        let number: i64 = number.into();
        samples.add(&[], number);
    }
}

impl Measured for ReplicationController {
    const METRICS: &'static [Metric<Self>] = &[
        gauge(
            "kube_replicationcontroller_created",
            "When a ReplicationController was created, in seconds since 1970.",
            |set: &Self, samples| add_time(samples, set.metadata().creation_timestamp),
        ),
        gauge(
            "kube_replicationcontroller_spec_replicas",
            "How many pods a ReplicationController shall have.",
            |set: &Self, samples| add_number(samples, replication_controller::spec(set).replicas),
        ),
        gauge(
            "kube_replicationcontroller_status_replicas",
            "How many pods a ReplicationController has.",
            |set: &Self, samples| samples.add(&[], replication_controller::status(set).replicas),
        ),
        gauge(
            "kube_replicationcontroller_status_ready_replicas",
            "How many pods of a ReplicationController are ready.",
            |set: &Self, samples| samples.add(&[], replication_controller::status(set).ready_replicas),
        ),
        gauge(
            "kube_replicationcontroller_status_available_replicas",
            "How many pods of a ReplicationController are available.",
            |set: &Self, samples| samples.add(&[], replication_controller::status(set).available_replicas),
        ),
    ];

    fn push_labels(&self, labels: &mut String) {
        push_label(labels, "namespace", &self.metadata().namespace);
        push_label(labels, "replicationcontroller", &self.metadata().name);
    }
}
