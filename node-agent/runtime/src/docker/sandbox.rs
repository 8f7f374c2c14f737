//! The sandbox of a pod: a network with one address, a host name, and shared memory. A container that does nothing
//! holds them, so that they stay the same while the other containers come and go.

use http::{Method, StatusCode};
use serde_json::{Map, Value, json};
use tokio::time::sleep;

use super::client::{DockerResponse, url_encoded};
use super::create_requests::{OWNER, POD, SHAREABLE, extra_hosts, sandbox_name};
use super::{Docker, REMOVAL_PAUSE, REMOVALS_MAX, network, pause, text};
use crate::agent_address::API_HOST;
use crate::error::EngineError;
use crate::linux::oom_score;
use crate::prepare::{PortMapping, Preparation, SandboxSpec};

/// Below the value of every container, because killing a sandbox frees no memory and restarts its whole pod.
const OOM_SCORE_ADJ: i32 = -998;

/// Creates the sandbox container if there is none. Returns the pod's address; `None` if it uses the node's network.
/// A pod that uses the node's network and has a single container needs no sandbox, and is spared its cost.
pub(super) async fn create(
    docker: &Docker,
    owner: &str,
    preparation: &Preparation,
) -> Result<Option<String>, EngineError> {
    let host_network = preparation.sandbox.host_network;
    if host_network && !preparation.sandbox.needs_ipc_namespace() {
        return Ok(None);
    }
    if let Some(bridge) = preparation.sandbox.bridge {
        network::ensure(docker, bridge).await?;
    }
    let pod_uid = &*preparation.id.pod_uid;
    let name = sandbox_name(owner, pod_uid);
    let path = format!("/containers/create?name={}", url_encoded(&name));
    let mut body = description(owner, pod_uid, &preparation.sandbox);
    body["HostConfig"]["OomScoreAdj"] = oom_score::for_container(&*docker.host.disk, OOM_SCORE_ADJ).into();
    let start = format!("/containers/{}/start", url_encoded(&name));
    let mut attempts = 0;
    loop {
        let created = create_container(docker, &path, &body).await?;
        let was_there = created.status == StatusCode::CONFLICT;
        if !was_there {
            created.success()?;
        }
        // Also if it existed: it may have been killed, or the request that created it may not have started it yet.
        let started = docker.client.post(&start, None).await?;
        attempts += 1;
        let is_being_removed = matches!(started.status, StatusCode::NOT_FOUND | StatusCode::CONFLICT);
        if !(was_there && is_being_removed && attempts < REMOVALS_MAX) {
            let started = started.success();
            if matches!(&started, Err(EngineError::Refused(why)) if preparation.sandbox.is_refused_for_sysctls(why))
            {
                // The next attempt creates it without them. Docker keeps one that another attempt has started.
                docker
                    .client
                    .call(
                        Method::DELETE,
                        &format!("/containers/{}", url_encoded(&name)),
                        None,
                    )
                    .await?;
            }
            started?;
            break;
        }
        // Its removal, requested when the pod last ended, is not complete yet.
        sleep(REMOVAL_PAUSE).await;
    }
    if host_network {
        return Ok(None);
    }
    let found = docker.find(&name).await?;
    let address = found.as_ref().and_then(address);
    let missing = || EngineError::Refused("Docker gave the pod no address".to_owned());
    address.map(Some).ok_or_else(missing)
}

/// Creates the container. If Docker does not have its image, loads it first.
async fn create_container(docker: &Docker, path: &str, body: &Value) -> Result<DockerResponse, EngineError> {
    let created = docker.client.post(path, Some(body)).await?;
    if created.status != StatusCode::NOT_FOUND {
        return Ok(created);
    }
    let _lock = docker.loading.lock().await;
    // Another pod may have loaded it meanwhile. A second image would take the name from the first one.
    let created = docker.client.post(path, Some(body)).await?;
    if created.status != StatusCode::NOT_FOUND {
        return Ok(created);
    }
    pause::load(&docker.client).await?;
    docker.client.post(path, Some(body)).await
}

fn description(owner: &str, pod_uid: &str, sandbox: &SandboxSpec) -> Value {
    let mut bindings = Map::new();
    for PortMapping {
        host_address,
        host_port,
        port,
        protocol,
    } in &sandbox.ports
    {
        let binding = json!({ "HostIp": host_address, "HostPort": host_port.to_string() });
        let port = format!("{port}/{}", protocol.to_lowercase());
        let of_port = bindings.entry(port).or_insert_with(|| json!([]));
        if let Some(of_port) = of_port.as_array_mut() {
            of_port.push(binding);
        }
    }
    let exposed: Map<String, Value> = bindings.keys().map(|port| (port.clone(), json!({}))).collect();
    // With the node's network, it has the node's host name.
    let (network, hostname) = if sandbox.host_network {
        ("host", "")
    } else {
        (
            sandbox.bridge.map_or("default", |_| bosun_network::BRIDGE),
            sandbox.hostname.as_str(),
        )
    };
    let mut hosts = Vec::new();
    if !sandbox.host_network {
        // Docker knows by which address its containers reach the node.
        hosts.extend(sandbox.uses_api.then(|| format!("{API_HOST}:host-gateway")));
        hosts.extend(extra_hosts(&sandbox.host_aliases));
    }
    json!({
        "Image": pause::IMAGE,
        "Hostname": hostname,
        "Labels": {
            OWNER: owner,
            POD: pod_uid,
            "dev.bosun.pod": format!("{}/{}", sandbox.namespace, sandbox.pod),
        },
        "ExposedPorts": exposed,
        "HostConfig": {
            "NetworkMode": network,
            "ExtraHosts": hosts,
            "IpcMode": SHAREABLE,
            "Sysctls": sandbox.sysctls,
            "PortBindings": bindings,
            "LogConfig": { "Type": "none" },
        },
    })
}

fn address(container: &Value) -> Option<String> {
    let networks = container.pointer("/NetworkSettings/Networks")?.as_object()?;
    let mut addresses = networks
        .values()
        .filter_map(|network| text(network, "/IPAddress"));
    addresses.find(|address| !address.is_empty()).map(str::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ports_of_the_node_lead_to_those_of_the_pod() {
        let mapping = |host_port| PortMapping {
            host_address: String::new(),
            host_port,
            port: 80,
            protocol: "TCP".to_owned(),
        };
        let sandbox = SandboxSpec {
            ports: vec![mapping(8080), mapping(8081)],
            ..SandboxSpec::default()
        };
        let description = description("o", "p", &sandbox);
        let ports = description.pointer("/HostConfig/PortBindings/80~1tcp/1/HostPort");
        assert_eq!(ports, Some(&json!("8081")));
        assert!(description.pointer("/ExposedPorts/80~1tcp").is_some());
    }

    #[test]
    fn only_pods_that_use_the_api_find_the_agent() {
        for (uses_api, host_network, expected) in [
            (true, false, json!(["bosun.internal:host-gateway"])),
            (false, false, json!([])),
            // Docker refuses names for the network of the node.
            (true, true, json!([])),
        ] {
            let sandbox = SandboxSpec {
                host_network,
                uses_api,
                ..SandboxSpec::default()
            };
            let description = description("o", "p", &sandbox);
            assert_eq!(description.pointer("/HostConfig/ExtraHosts"), Some(&expected));
        }
    }
}
