//! A pipeline of three steps that runs on a schedule, and once by a trigger.

use std::time::Duration;

use bosun_client::{Client, PatchKind};
use bosun_core::kinds::cron_job;
use bosun_host::{Host, WallTime};
use bosun_proto::batch_v1::CronJob;
use bosun_proto::{Key, Object, Resource, Time};
use serde_json::{Value, json};
use tokio::time::sleep;

use super::operator::{ANSWER_MAX, create, until_done};
use crate::settings::{PIPELINE_NAMESPACE, PIPELINE_PERIOD, PIPELINE_STEPS, SAFETY, TRIGGERED_TIME};
use crate::world::{elapsed, epoch};

/// The pause between two reads of the first step, and how many there are at most.
const LOOK: Duration = Duration::from_millis(250);
const LOOKS_MAX: usize = 80;

/// Lets the pipeline run until things stop going wrong.
pub(super) async fn run_pipeline(host: &Host) {
    let namespace =
        json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": PIPELINE_NAMESPACE}});
    create(host, &object(namespace)).await;
    // The first step comes last, so that each run has all steps. It is refused until the servers have agreed on the entry format.
    let [first, second, third] = PIPELINE_STEPS;
    let waiting = [(third, second), (second, first)]
        .map(|(name, after)| step(name, &json!({}), &json!({"bosun.dev/after": after})));
    for later in &waiting {
        create(host, later).await;
    }
    let options =
        json!({"bosun.dev/catch-up": "all", "bosun.dev/trigger": format!("{TRIGGERED_TIME}/extra")});
    let first = create(host, &step(first, &options, &json!({}))).await;
    for later in &waiting {
        patch_spec(host, later, &json!({"suspend": false})).await;
    }
    patch_spec(host, &first, &json!({"suspend": false})).await;
    sleep(SAFETY.saturating_sub(elapsed())).await;
    wait_for_catch_up(host, &first.key()).await;
    patch_spec(host, &first, &json!({"suspend": true})).await;
}

/// The runs that are due up to this time have to take place.
pub(crate) fn pipeline_end() -> Time {
    (epoch() + SAFETY).into()
}

/// Gives up after a while, because a wall clock that was wrong may hold the schedule back. The invariant judges the other cases.
async fn wait_for_catch_up(host: &Host, key: &Key) {
    for _ in 0..LOOKS_MAX {
        let first = until_done(host, ANSWER_MAX, |client| async move {
            client.get_as::<CronJob>(&key.namespace, &key.name).await
        })
        .await;
        let last = cron_job::status(&first)
            .last_schedule_time
            .or(first.metadata().creation_timestamp);
        if last.is_some_and(|last| Time::from(WallTime::from(last) + PIPELINE_PERIOD) > pipeline_end()) {
            return;
        }
        sleep(LOOK).await;
    }
}

async fn patch_spec(host: &Host, step: &Object, spec: &Value) {
    let (key, patch) = (&step.key(), &json!({"spec": spec}));
    let patch = |client: Client| async move { client.patch(key, PatchKind::Merge, patch, false).await };
    until_done(host, ANSWER_MAX, patch).await;
}

fn step(name: &str, of_cron_job: &Value, of_jobs: &Value) -> Object {
    let container = json!({"name": "main", "image": "played", "command": ["work", "100", "0"]});
    object(json!({
        "apiVersion": "batch/v1",
        "kind": "CronJob",
        "metadata": {"name": name, "namespace": PIPELINE_NAMESPACE, "annotations": of_cron_job},
        "spec": {
            "schedule": format!("@every {}s", PIPELINE_PERIOD.as_secs()),
            "suspend": true,
            "successfulJobsHistoryLimit": 1_000,
            "jobTemplate": {
                "metadata": {"annotations": of_jobs},
                "spec": {"backoffLimit": 1_000, "template": {"spec": {"restartPolicy": "Never", "containers": [container]}}},
            },
        },
    }))
}

fn object(value: Value) -> Object {
    Object::from_json(value).expect("a manifest").0
}
