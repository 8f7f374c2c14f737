//! Lets pods compete for the devices of one node, and deletes them by force. The servers then count a device as free while a
//! container still has it, so only the agent can keep it from being given out twice.

use std::time::Duration;

use bosun_client::Client;
use bosun_host::Host;
use bosun_proto::meta_v1::DeleteOptions;
use bosun_proto::{Key, Object};
use serde_json::json;
use tokio::time::sleep;

use super::operator::{ANSWER_MAX, create, until_done};
use crate::settings::{NODES, SAFETY};
use crate::world::{DEVICE_RESOURCE, DEVICES_REQUESTED, elapsed};

const NAMESPACE: &str = "devices";
/// The pause between two pods.
const PAUSE: Duration = Duration::from_millis(600);
/// How many pods exist before the oldest is deleted.
const PODS_MAX: usize = 3;

/// Does so until things stop going wrong. The last pods end by themselves.
pub(super) async fn compete_for_devices(host: &Host) {
    let namespace = json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": NAMESPACE}});
    create(host, &Object::from_json(namespace).expect("a manifest").0).await;
    let node = format!("node-{}", 1 + host.entropy.next_u64() % NODES as u64);
    let mut pods = Vec::new();
    while elapsed() < SAFETY {
        let pod = pod(pods.len(), &node, 1 + host.entropy.next_u64() % 2);
        pods.push(create(host, &pod).await.key());
        sleep(PAUSE).await;
        if let Some(oldest) = pods.len().checked_sub(PODS_MAX) {
            delete_by_force(host, &pods[oldest]).await;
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

async fn delete_by_force(host: &Host, key: &Key) {
    let delete = |client: Client| async move {
        let options = DeleteOptions {
            grace_period_seconds: Some(0),
            ..DeleteOptions::default()
        };
        match client.delete(key, options).await {
            // The answer to an earlier attempt was lost.
            Err(error) if error.is_not_found() => Ok(()),
            deleted => deleted.map(drop),
        }
    };
    until_done(host, ANSWER_MAX, delete).await;
}
