//! Writes a large ConfigMap now and then, and measures how long it keeps a small write waiting.

use std::time::Duration;

use bosun_client::RetryTimeout;
use bosun_proto::Object;
use serde_json::json;
use tokio::time::{sleep, timeout};

use super::manifests::object;
use super::operator::Operator;
use crate::evidence::LargeWrite;
use crate::world::elapsed;

const NAMESPACE: &str = "large-objects";
/// How many large objects a run has at most.
const OBJECTS_MAX: usize = 2;
/// How long the answer to a large write is waited for.
const ANSWER_MAX: Duration = Duration::from_secs(10);

pub(super) async fn write_large_objects(operator: &Operator) {
    let (dice, faults_end) = (operator.dice("large objects"), operator.shape().faults_end);
    operator.create_namespace(NAMESPACE).await;
    for number in 0..OBJECTS_MAX {
        sleep(faults_end / 8 + dice.up_to(faults_end / 4)).await;
        if elapsed() >= faults_end {
            return;
        }
        let (bytes, sent) = (dice.within(100_000..=350_000), elapsed());
        // Only once: each repetition would need the link for as long again.
        let client = operator
            .client(0)
            .with_retry_timeout(RetryTimeout(Duration::ZERO));
        let large = config_map(&format!("large-{number}"), bytes);
        drop(timeout(ANSWER_MAX, client.create(&large, false)).await);
        operator.create(&config_map(&format!("small-{number}"), 1)).await;
        let passed = elapsed();
        operator
            .evidence
            .notes()
            .large_writes
            .push(LargeWrite { bytes, sent, passed });
    }
}

fn config_map(name: &str, bytes: u64) -> Object {
    object(json!({
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": {"name": name, "namespace": NAMESPACE},
        "data": {"text": "x".repeat(usize::try_from(bytes).expect("below a megabyte"))},
    }))
}
