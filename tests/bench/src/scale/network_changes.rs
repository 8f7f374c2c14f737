//! What a change of the network costs the servers. Every node hears of each Service, and of each pod once there is a NetworkPolicy.

use std::time::Duration;

use anyhow::{Context, ensure};
use bosun_client::{Client, PatchKind};
use bosun_core::kinds::pod;
use bosun_proto::core_v1::{Node, Pod};
use bosun_proto::network::{Ipv4Net, TUNNEL_KEY_ANNOTATION, offered_pod_cidr};
use bosun_proto::{Key, Kind, Object};
use serde_json::json;
use tokio::time::{Instant, sleep_until};

use super::cluster::ScaleCluster;
use super::table::{Figure, Figures};
use crate::servers::awaited;

const NAMESPACE: &str = "network";
/// The name of the Service, the pod and the policy.
const NAME: &str = "web";
/// The node of the pod.
const NODE: &str = "node-0";
const CHANGES: u32 = 30;
/// The time between two changes. It is long enough for all nodes to hear of one, so that no message has two.
const INTERVAL: Duration = Duration::from_millis(300);

/// Changes the port of a Service, and then the address of a pod, as when another pod starts.
pub(super) async fn measure(cluster: &mut ScaleCluster) -> anyhow::Result<Figures> {
    cluster.create_namespace(NAMESPACE).await?;
    let client = cluster.client();
    let addresses = create_objects(client).await?;
    let idle = cost(cluster, async |_| Ok(())).await?;
    let service = cost(cluster, async |number| {
        let patch = json!({"spec": {"ports": [{"port": 8_000 + number}]}});
        let key = Key::new(Kind::Service, NAMESPACE, NAME);
        client.patch(&key, PatchKind::Merge, &patch, false).await?;
        Ok(())
    });
    let service = service.await?.saturating_sub(idle);
    let pod = cost(cluster, async |number| {
        // The first address is the node's.
        let address = addresses.hosts().nth(1 + usize::try_from(number)?);
        let mut pod = Pod::clone(&*client.get_as::<Pod>(NAMESPACE, NAME).await?);
        let status = pod.status.get_or_insert_default();
        status.pod_ip = address.context("the node has too few addresses")?.to_string();
        status.pod_ips.clear();
        client.update_status(&pod.into(), false).await?;
        Ok(())
    });
    let pod = pod.await?.saturating_sub(idle);
    Ok(Figures::from([(
        Figure::NetworkChanges,
        format!("{service:.1?}; {pod:.1?}"),
    )]))
}

/// Returns the addresses that the pod can have.
async fn create_objects(client: &Client) -> anyhow::Result<Ipv4Net> {
    // Only a node with a tunnel gets addresses for its pods.
    let tunnel = json!({"metadata": {"annotations": {TUNNEL_KEY_ANNOTATION: "none"}}});
    let node = Key::new(Kind::Node, "", NODE);
    client.patch(&node, PatchKind::Merge, &tunnel, false).await?;
    let container = json!({"name": NAME, "image": "busybox", "command": ["sleep", "1000000"]});
    let pod = json!({"nodeName": NODE, "containers": [container]});
    for (version, kind, spec) in [
        ("v1", "Pod", pod),
        ("v1", "Service", json!({"ports": [{"port": 80}]})),
        (
            "networking.k8s.io/v1",
            "NetworkPolicy",
            json!({"podSelector": {}}),
        ),
    ] {
        let metadata = json!({"namespace": NAMESPACE, "name": NAME});
        let object = json!({"apiVersion": version, "kind": kind, "metadata": metadata, "spec": spec});
        client.create(&Object::from_json(object)?.0, false).await?;
    }
    awaited("the pod did not run on a node with addresses", async || {
        let found = client.get_as::<Pod>(NAMESPACE, NAME).await?;
        ensure!(pod::status(&found).phase == "Running", "the pod waits");
        offered_pod_cidr(&*client.get_as::<Node>("", NODE).await?).context("the node has none")
    })
    .await
}

/// The CPU time of all servers in one interval that begins with a change.
async fn cost(
    cluster: &ScaleCluster,
    change: impl AsyncFn(u32) -> anyhow::Result<()>,
) -> anyhow::Result<Duration> {
    let (start, before) = (Instant::now(), cluster.servers.processor_time()?);
    for number in 1..=CHANGES {
        change(number).await?;
        sleep_until(start + number * INTERVAL).await;
    }
    Ok(cluster.servers.processor_time()?.saturating_sub(before) / CHANGES)
}
