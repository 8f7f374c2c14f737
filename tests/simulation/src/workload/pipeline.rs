//! A pipeline of three steps that runs on a schedule, and once by a trigger.

use std::time::Duration;

use bosun_client::{Client, PatchKind};
use bosun_core::kinds::cron_job;
use bosun_host::WallTime;
use bosun_proto::batch_v1::CronJob;
use bosun_proto::{Key, Object, Resource, Time};
use serde_json::{Value, json};
use tokio::time::sleep;

use super::manifests::object;
use super::operator::Operator;
use crate::settings::{PIPELINE_NAMESPACE, PIPELINE_PERIOD, PIPELINE_STEPS, TRIGGERED_TIME};
use crate::shape::Shape;
use crate::world::{elapsed, epoch};

/// The pause between two reads of the first step, and how many there are at most.
const LOOK: Duration = Duration::from_millis(250);
const LOOKS_MAX: usize = 80;

/// Lets the pipeline run until things stop going wrong.
pub(super) async fn run_pipeline(operator: &Operator) {
    operator.create_namespace(PIPELINE_NAMESPACE).await;
    // The first step comes last, so that each run has all steps. It is refused until the servers have agreed on the entry format.
    let [first, second, third] = PIPELINE_STEPS;
    let waiting = [(third, second), (second, first)]
        .map(|(name, after)| step(name, &json!({}), &json!({"bosun.dev/after": after})));
    for later in &waiting {
        operator.create(later).await;
    }
    let options = json!({"bosun.dev/catch-up": "all"});
    let first = operator.create(&step(first, &options, &json!({}))).await;
    trigger(operator, &first).await;
    for later in &waiting {
        patch_spec(operator, later, &json!({"suspend": false})).await;
    }
    patch_spec(operator, &first, &json!({"suspend": false})).await;
    sleep(operator.shape().faults_end.saturating_sub(elapsed())).await;
    wait_for_catch_up(operator, &first.key()).await;
    patch_spec(operator, &first, &json!({"suspend": true})).await;
}

/// The runs that are due up to this time have to take place.
pub(crate) fn pipeline_end(shape: &Shape) -> Time {
    (epoch() + shape.faults_end).into()
}

/// Gives up after a while, because a wall clock that was wrong may hold the schedule back. The invariant judges the other cases.
async fn wait_for_catch_up(operator: &Operator, key: &Key) {
    for _ in 0..LOOKS_MAX {
        let first = operator
            .until_done(|client| async move { client.get_as::<CronJob>(&key.namespace, &key.name).await })
            .await;
        let last = cron_job::status(&first)
            .last_schedule_time
            .or(first.metadata().creation_timestamp);
        if last.is_some_and(|last| {
            Time::from(WallTime::from(last) + PIPELINE_PERIOD) > pipeline_end(operator.shape())
        }) {
            return;
        }
        sleep(LOOK).await;
    }
}

/// Asks for the additional run of a pipeline.
pub(super) async fn trigger(operator: &Operator, first_step: &Object) {
    let annotations = json!({"bosun.dev/trigger": format!("{TRIGGERED_TIME}/extra")});
    operator
        .merge(
            &first_step.key(),
            &json!({"metadata": {"annotations": annotations}}),
        )
        .await;
}

async fn patch_spec(operator: &Operator, step: &Object, spec: &Value) {
    let (key, patch) = (&step.key(), &json!({"spec": spec}));
    let patch = |client: Client| async move { client.patch(key, PatchKind::Merge, patch, false).await };
    operator.until_done(patch).await;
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
