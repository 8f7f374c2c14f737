//! The CronJobs that start a run as soon as there is a leader again.

use bosun_core::kinds::cron_job::{spec, status};
use bosun_core::state::Snapshot;
use bosun_proto::batch_v1::CronJob;
use bosun_proto::scalars::Time;
use bosun_proto::{Key, Resource};

/// The CronJobs with a run that was due by `now` and that this state does not have. If the state is not the latest one, the run may have
/// taken place nevertheless.
pub fn overdue(snapshot: &Snapshot, now: Time) -> Vec<Key> {
    let cron_jobs = snapshot.all::<CronJob>(None).filter(|cron_job| {
        let next = status(cron_job).next_schedule_time;
        spec(cron_job).suspend != Some(true) && next.is_some_and(|next| next <= now)
    });
    cron_jobs.map(|cron_job| cron_job.key()).collect()
}
