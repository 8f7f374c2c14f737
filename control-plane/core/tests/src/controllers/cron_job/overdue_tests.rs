//! Which CronJobs are overdue.

use bosun_controllers::cron_job::overdue;
use bosun_core::state::{Command, Machine, NO_REQUEST, Write};
use bosun_proto::Time;
use bosun_proto::batch_v1::{CronJob, CronJobSpec, CronJobStatus};
use bosun_proto::core_v1::Namespace;
use bosun_proto::meta_v1::ObjectMeta;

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
