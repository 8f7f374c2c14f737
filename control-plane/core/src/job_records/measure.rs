//! Adds to the record of a Job what its pods have used, and how often and how late they started.

use std::sync::Arc;

use bosun_proto::Resource;
use bosun_proto::batch_v1::Job;
use bosun_proto::core_v1::{Pod, RunUsage};
use bosun_proto::records_v1::JobRecord;
use bosun_proto::scalars::Time;

use crate::kinds::job::retry::INSTANTIATE;
use crate::kinds::{job, pod};

/// How many pods of a Job have ended, by its status.
pub(super) fn ended_pods(job: &Job) -> i32 {
    let status = job::status(job);
    let lost = status.node_losses.iter().map(|loss| loss.pods);
    lost.chain([status.succeeded, status.failed])
        .fold(0, i32::saturating_add)
}

/// `pods` are those of the Job that can still be read.
pub(super) fn add(record: &mut JobRecord, job: &Job, pods: &[&Arc<Pod>]) {
    let count = |number: usize| i32::try_from(number).unwrap_or(i32::MAX);
    let unstarted = pods.iter().filter(|pod| job::node_losses::is_lost_unstarted(pod));
    let started = ended_pods(job).max(count(pods.len())) - count(unstarted.count());
    let containers = pods.iter().flat_map(|pod| pod::container_statuses(pod));
    let restarts = containers.map(|container| container.restart_count);
    record.attempts = restarts.fold(started, i32::saturating_add);

    let usages = || {
        pods.iter()
            .filter_map(|pod| pod::status(pod).usage.as_deref().copied())
    };
    record.usage = usages().reduce(combined);
    let measured = usages().filter(|usage| usage.peak_memory_bytes > 0).count();
    record.unmeasured_pods = started - count(measured);

    let metadata = job.metadata();
    let is_scheduled = !metadata.annotations.contains_key(INSTANTIATE.0);
    let due = record.due_time.parse::<Time>().ok().filter(|_| is_scheduled);
    let wanted = due.or(metadata.creation_timestamp).zip(record.usage);
    record.wait_seconds =
        wanted.map(|(due, usage)| usage.start_millis.saturating_sub(due.as_millis()).max(0) / 1_000);
}

/// The usage of two pods. Clients may write the status of a pod, so no sum may overflow.
fn combined(one: RunUsage, other: RunUsage) -> RunUsage {
    let end = |usage: RunUsage| usage.start_millis.saturating_add(usage.duration_millis);
    let start_millis = one.start_millis.min(other.start_millis);
    RunUsage {
        start_millis,
        duration_millis: end(one).max(end(other)).saturating_sub(start_millis),
        cpu_millis: one.cpu_millis.saturating_add(other.cpu_millis),
        sampled: one.sampled || other.sampled,
        ..std::cmp::max_by_key(one, other, |usage| usage.peak_memory_bytes)
    }
}
