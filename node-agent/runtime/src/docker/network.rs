//! The Docker network that attaches pods to the node's bridge. It has the name of the bridge.

use bosun_network::BRIDGE;
use bosun_proto::network::gateway;
use http::Method;
use serde_json::{Value, json};

use super::{Docker, text};
use crate::error::EngineError;
use crate::prepare::PodBridge;

const MTU: &str = "com.docker.network.driver.mtu";

/// Creates the network if it is missing, as after `docker network prune`, or out of date.
pub(super) async fn ensure(docker: &Docker, bridge: PodBridge) -> Result<(), EngineError> {
    let _lock = docker.loading.lock().await;
    if let Some(found) = docker
        .client
        .get(&format!("/networks/{BRIDGE}"))
        .await?
        .if_found()?
    {
        let has_range = text(&found, "/IPAM/Config/0/Subnet") == Some(&bridge.pod_cidr.to_string());
        let has_mtu = found["Options"][MTU].as_str() == Some(&bridge.mtu.to_string());
        let has_pods = found["Containers"]
            .as_object()
            .is_some_and(|containers| !containers.is_empty());
        if has_range && (has_mtu || has_pods) {
            return Ok(());
        }
        remove(docker).await?;
    }
    let version = docker.client.negotiate().await?;
    let major = text(&version, "/Version").and_then(|version| version.split('.').next()?.parse().ok());
    let description = description(bridge, major.unwrap_or(0));
    docker
        .client
        .post("/networks/create", Some(&description))
        .await?
        .success()
        .map(drop)
}

/// Removes the network, if there is one. Docker refuses while it has containers.
pub(crate) async fn remove(docker: &Docker) -> Result<(), EngineError> {
    let removed = docker
        .client
        .call(Method::DELETE, &format!("/networks/{BRIDGE}"), None)
        .await?;
    let explain =
        |error: EngineError| EngineError::Refused(format!("{}; drain the node first", error.into_message()));
    removed.if_found().map(drop).map_err(explain)
}

fn description(PodBridge { pod_cidr, mtu }: PodBridge, docker_major: u32) -> Value {
    let mut options = json!({
        "com.docker.network.bridge.name": BRIDGE,
        // Docker would also hide the addresses of pods from pods on other nodes.
        "com.docker.network.bridge.enable_ip_masquerade": "false",
        MTU: mtu.to_string(),
    });
    // From 28 on, Docker drops packets that are routed to containers. Bosun's table keeps other machines out instead.
    if docker_major >= 28 {
        options["com.docker.network.bridge.gateway_mode_ipv4"] = json!("nat-unprotected");
    }
    let range = json!({"Subnet": pod_cidr.to_string(), "Gateway": gateway(pod_cidr).to_string()});
    json!({"Name": BRIDGE, "CheckDuplicate": true, "Driver": "bridge", "IPAM": {"Config": [range]}, "Options": options})
}
