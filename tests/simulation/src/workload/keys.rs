//! Sends the same few requests to `Jobs.Run` and `Jobs.Start` again and again, each with its key. Most of their Jobs are deleted as soon
//! as they end, so the servers have to remember the keys.

use std::time::Duration;

use bosun_client::{ApiError, Client};
use bosun_proto::api::RunJobRequest;
use bosun_proto::api::run_job_request::Work;
use serde_json::json;
use tokio::time::{sleep, timeout};

use super::operator::Operator;
use crate::rare_paths::RarePath;
use crate::world::elapsed;

pub(crate) const NAMESPACE: &str = "keys";
/// How many keys there are.
const KEYS: u64 = 4;
/// How long the client follows a Job before it gives up, and goes on with another request.
const FOLLOW_MAX: Duration = Duration::from_secs(1);

/// Does so until things stop going wrong.
pub(super) async fn run_with_keys(operator: &Operator) {
    let (dice, faults_end) = (operator.dice("keys"), operator.shape().faults_end);
    operator.create_namespace(NAMESPACE).await;
    while elapsed() < faults_end {
        let (client, key) = (
            operator.client(dice.index(operator.shape().servers)),
            dice.below(KEYS),
        );
        // Any outcome is right. The invariant counts the Jobs.
        if dice.one_in(2) {
            drop(timeout(FOLLOW_MAX, start(operator, client, key)).await);
        } else {
            let mut events = client.run_job(request(key));
            let follow = async { while let Ok(Some(_)) = events.next().await {} };
            drop(timeout(FOLLOW_MAX, follow).await);
        }
        sleep(dice.up_to(faults_end / 12)).await;
    }
    repeat_keys(operator).await;
}

/// Sends each request until a server has answered it.
pub(super) async fn repeat_keys(operator: &Operator) {
    for key in 0..KEYS {
        operator.until_done(|client| start(operator, client, key)).await;
    }
}

async fn start(operator: &Operator, client: Client, key: u64) -> Result<(), ApiError> {
    let started = client.start_job(request(key)).await?;
    if started.created {
        operator
            .evidence
            .notes()
            .started_by_key
            .push((elapsed(), started.name));
    } else {
        operator.reach(RarePath::KnownKey);
    }
    Ok(())
}

fn request(key: u64) -> RunJobRequest {
    let container = json!({"name": "main", "image": "played", "command": ["work", "150", "0"]});
    let mut job = json!({
        "apiVersion": "batch/v1",
        "kind": "Job",
        "metadata": {"name": format!("pay-{key}")},
        "spec": {"backoffLimit": 1_000, "template": {"spec": {"restartPolicy": "Never", "containers": [container]}}},
    });
    if key > 0 {
        job["spec"]["ttlSecondsAfterFinished"] = json!(0);
    }
    RunJobRequest {
        namespace: NAMESPACE.to_owned(),
        key: format!("key-{key}"),
        work: Some(Work::Manifest(job.to_string())),
        ..RunJobRequest::default()
    }
}
