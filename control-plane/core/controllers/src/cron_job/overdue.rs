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

#[cfg(test)]
mod tests {
    use bosun_core::state::{Command, Machine, NO_REQUEST, Write};
    use bosun_proto::batch_v1::{CronJobSpec, CronJobStatus};
    use bosun_proto::core_v1::Namespace;
    use bosun_proto::meta_v1::ObjectMeta;

    use super::*;

    #[test]
    fn what_was_due_and_is_not_suspended_is_overdue() {
        let now = Time::from_seconds(1_000);
        let metadata = |name: &str, namespace: &str| ObjectMeta {
            name: name.to_owned(),
            namespace: namespace.to_owned(),
            uid: format!("{namespace}/{name}"),
            ..ObjectMeta::default()
        };
        let cron_job = |name, suspend, next: Option<i64>| CronJob {
            metadata: Some(metadata(name, "shop")),
            spec: Some(CronJobSpec {
                suspend: Some(suspend),
                ..CronJobSpec::default()
            }),
            status: Some(CronJobStatus {
                next_schedule_time: next.map(Time::from_seconds),
                ..CronJobStatus::default()
            }),
        };
        let namespace = Namespace {
            metadata: Some(metadata("shop", "")),
            ..Namespace::default()
        };
        let mut machine = Machine::default();
        machine.execute(Command {
            request_id: NO_REQUEST,
            time: now,
            writes: vec![Write::Create(namespace.into())],
        });
        for cron_job in [
            cron_job("due", false, Some(999)),
            cron_job("later", false, Some(1_001)),
            cron_job("new", false, None),
            cron_job("suspended", true, Some(999)),
        ] {
            machine.execute(Command {
                request_id: NO_REQUEST,
                time: now,
                writes: vec![Write::Create(cron_job.into())],
            });
        }
        let overdue = overdue(&machine.snapshot(), now);
        let names: Vec<&str> = overdue.iter().map(|key| &*key.name).collect();
        assert_eq!(names, ["due"]);
    }
}
