//! The Jobs and CronJobs that are submitted.

use bosun_proto::batch_v1::{CronJob, CronJobSpec, Job, JobSpec, JobTemplateSpec};
use bosun_proto::core_v1::PodTemplateSpec;
use bosun_proto::meta_v1::ObjectMeta;
use bosun_proto::{Object, Shared};

use crate::latency::true_spec;

/// How many pods a Job has, how many at once, and the command of each.
#[derive(Clone, Copy, Debug)]
pub(super) struct Pods {
    pub(super) count: usize,
    pub(super) at_once: usize,
    pub(super) command: &'static str,
}

/// A single pod that ends at once.
pub(super) const SINGLE: Pods = Pods {
    count: 1,
    at_once: 1,
    command: "true",
};

fn metadata(namespace: &str, name: &str) -> ObjectMeta {
    ObjectMeta {
        name: name.to_owned(),
        namespace: namespace.to_owned(),
        ..ObjectMeta::default()
    }
}

fn job_spec(pods: Pods) -> Shared<JobSpec> {
    let mut pod = true_spec();
    pod.containers[0].command = pods.command.split(' ').map(str::to_owned).collect();
    Shared::from(JobSpec {
        completions: i32::try_from(pods.count).ok(),
        parallelism: i32::try_from(pods.at_once).ok(),
        // Pods that are lost with their nodes count as failures.
        backoff_limit: Some(i32::MAX),
        template: Some(PodTemplateSpec {
            spec: Some(pod.into()),
            ..PodTemplateSpec::default()
        }),
        ..JobSpec::default()
    })
}

/// A Job with these pods.
pub(super) fn job(namespace: &str, name: &str, pods: Pods) -> Object {
    Job {
        metadata: Some(metadata(namespace, name)),
        spec: Some(job_spec(pods)),
        ..Job::default()
    }
    .into()
}

/// A CronJob whose Jobs have a single pod. Its schedule is in UTC.
pub(super) fn cron_job(namespace: &str, name: &str, schedule: &str) -> Object {
    CronJob {
        metadata: Some(metadata(namespace, name)),
        spec: Some(CronJobSpec {
            schedule: schedule.to_owned(),
            time_zone: Some("Etc/UTC".to_owned()),
            job_template: Some(JobTemplateSpec {
                metadata: None,
                spec: Some(job_spec(SINGLE)),
            }),
            ..CronJobSpec::default()
        }),
        ..CronJob::default()
    }
    .into()
}
