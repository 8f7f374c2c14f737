//! Lets pods compete for the devices of one node, and deletes them by force. The servers then count a device as free while a
//! container still has it, so only the agent can keep it from being given out twice.

use std::time::Duration;

use bosun_proto::Object;
use bosun_proto::meta_v1::DeleteOptions;
use serde_json::json;
use tokio::time::sleep;

use super::operator::Operator;
use crate::world::{DEVICE_RESOURCE, DEVICES_REQUESTED, elapsed};

const NAMESPACE: &str = "devices";
/// The pause between two pods.
const PAUSE: Duration = Duration::from_millis(600);
/// How many pods exist before the oldest is deleted.
const PODS_MAX: usize = 3;

/// Does so until things stop going wrong. The last pods end by themselves.
pub(super) async fn compete_for_devices(operator: &Operator) {
    operator.create_namespace(NAMESPACE).await;
    let node = format!(
        "node-{}",
        1 + operator.host.entropy.next_u64() % operator.shape().nodes as u64
    );
    let mut pods = Vec::new();
    while elapsed() < operator.shape().faults_end {
        let pod = pod(pods.len(), &node, 1 + operator.host.entropy.next_u64() % 2);
        pods.push(operator.create(&pod).await.key());
        sleep(PAUSE).await;
        if let Some(oldest) = pods.len().checked_sub(PODS_MAX) {
            let by_force = DeleteOptions {
                grace_period_seconds: Some(0),
                ..DeleteOptions::default()
            };
            operator.delete(&pods[oldest], &by_force).await;
        }
    }
}

fn pod(number: usize, node: &str, devices: u64) -> Object {
    let pod = json!({
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {
            "name": format!("device-user-{number}"),
            "namespace": NAMESPACE,
            // If the node misses the deletion of such a pod, the pod gets its grace period while the next one is there already.
            "annotations": {"bosun.dev/on-node-loss": "keep"},
        },
        "spec": {
            "restartPolicy": "Never",
            "nodeSelector": {"kubernetes.io/hostname": node},
            "containers": [{
                "name": "main",
                "image": "played",
                "command": ["work", "3000", "0"],
                "lifecycle": {"preStop": {"sleep": {"seconds": 1}}},
                "env": [{"name": DEVICES_REQUESTED, "value": devices.to_string()}],
                "resources": {"limits": {DEVICE_RESOURCE: devices.to_string()}},
            }],
        },
    });
    Object::from_json(pod).expect("a manifest").0
}
