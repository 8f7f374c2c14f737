//! Short Jobs whose work must not be done twice unnoticed. Most have no retries, and some are deleted as soon as they have ended.

use std::time::Duration;

use bosun_client::{Client, Query};
use bosun_core::kinds::job;
use bosun_proto::api::FindJobRecordsRequest;
use bosun_proto::batch_v1::Job;
use bosun_proto::meta_v1::DeleteOptions;
use bosun_proto::{Kind, Resource};
use serde_json::{Value, json};
use tokio::time::sleep;

use super::manifests::object;
use super::operator::Operator;
use crate::dice::Dice;
use crate::world::{PAYMENT, elapsed};

pub(crate) const NAMESPACE: &str = "payments";
/// How the name of a Job with retries begins.
pub(crate) const WITH_RETRIES: &str = "again-";
/// The shortest pause between two Jobs.
const PAUSE: Duration = Duration::from_millis(150);

/// Submits Jobs until things stop going wrong.
pub(super) async fn pay(operator: &Operator) {
    let (dice, faults_end) = (operator.dice("payments"), operator.shape().faults_end);
    operator.create_namespace(NAMESPACE).await;
    for number in (0..).take_while(|_| elapsed() < faults_end) {
        let created = operator.create(&object(payment(&dice, number))).await;
        operator
            .evidence
            .notes()
            .payments
            .push(created.metadata().name.clone());
        sleep(PAUSE.max(faults_end / 200)).await;
        if dice.one_in(8) {
            delete_ended(operator).await;
        }
    }
}

/// Notes the records that each server has of the payments.
pub(super) async fn read_records(operator: &Operator) {
    for turn in 0..operator.shape().survivors().len() {
        let request = FindJobRecordsRequest {
            namespace: NAMESPACE.to_owned(),
            ..FindJobRecordsRequest::default()
        };
        // Without an answer, the payments have no results, which breaks an invariant.
        let found = operator
            .client(turn)
            .job_records(request)
            .await
            .unwrap_or_default();
        operator.evidence.notes().payment_records.push(found.records);
    }
}

async fn delete_ended(operator: &Operator) {
    let list = |client: Client| async move { client.list(&Query::new(Kind::Job, NAMESPACE)).await };
    let listed = operator.until_done(list).await.items;
    let mut jobs = listed.iter().filter_map(Job::from_object);
    if let Some(failed) = jobs.rfind(|found| job::outcome_of(found) == Some(job::JobOutcome::Failed)) {
        let with_pods = DeleteOptions {
            propagation_policy: Some("Background".to_owned()),
            ..DeleteOptions::default()
        };
        operator.delete(&failed.key(), &with_pods).await;
    }
}

fn payment(dice: &Dice, number: u32) -> Value {
    let has_retries = dice.one_in(3);
    let name = format!("{}{number}", if has_retries { WITH_RETRIES } else { "once-" });
    let fails = !has_retries && dice.one_in(6);
    let container = json!({
        "name": "main",
        "image": "played",
        "command": ["work", dice.one_of(&["20", "300", "1500", "4000"]), u8::from(fails).to_string()],
        "env": [{"name": PAYMENT, "value": name}],
    });
    let restart_policy = if has_retries {
        "Never"
    } else {
        dice.one_of(&["Never", "OnFailure"])
    };
    json!({
        "apiVersion": "batch/v1",
        "kind": "Job",
        "metadata": {"name": name, "namespace": NAMESPACE},
        "spec": {
            "backoffLimit": if has_retries { 1_000 } else { 0 },
            "template": {
                "metadata": {"annotations": {"bosun.dev/on-node-loss": dice.one_of(&["pause", "pause", "stop"])}},
                "spec": {"restartPolicy": restart_policy, "containers": [container]},
            },
        },
    })
}
