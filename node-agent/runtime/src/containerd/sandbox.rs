//! The sandboxes of pods.

use std::path::Path;
use std::time::Duration;

use bosun_host::Disk;
use bosun_proto::cri::{
    ListPodSandboxRequest, PodSandbox, PodSandboxConfig, PodSandboxFilter, PodSandboxMetadata,
    PodSandboxState, PodSandboxStatusRequest, PortMapping, Protocol, RemovePodSandboxRequest,
    RunPodSandboxRequest, StopPodSandboxRequest,
};
use tokio::time::sleep;

use super::client::{CALL_MAX, ContainerdClient, SANDBOX_MAX, WORK_MAX};
use super::create_requests::{self, HOST_NETWORK, OWNER, POD, SharedWithNode};
use super::settings::Settings;
use super::{cni, dns, pod_network};
use crate::error::EngineError;
use crate::prepare::Preparation;

/// How often a request is repeated while containerd is busy with the same sandbox.
const ATTEMPTS_MAX: u32 = 100;
/// The pause between two attempts.
const ATTEMPT_PAUSE: Duration = Duration::from_millis(50);

/// The files that matter to a new sandbox.
pub(super) struct SandboxFiles<'a> {
    pub(super) disk: &'a dyn Disk,
    /// The directory with the output of containers.
    pub(super) logs_root: &'a Path,
    /// See [`pod_network`].
    pub(super) network_record: &'a Path,
}

/// The sandboxes with all of these labels.
pub(super) async fn find(
    client: &ContainerdClient,
    labels: &[(&str, &str)],
) -> Result<Vec<PodSandbox>, EngineError> {
    let request = ListPodSandboxRequest {
        filter: Some(PodSandboxFilter {
            label_selector: create_requests::labels(labels),
        }),
    };
    let found = client
        .call(CALL_MAX, client.runtime().list_pod_sandbox(request))
        .await?;
    Ok(found.items)
}

/// The sandbox in which containers of the pod can start, if there is one.
pub(super) async fn ready(
    client: &ContainerdClient,
    owner: &str,
    pod_uid: &str,
) -> Result<Option<PodSandbox>, EngineError> {
    let found = find(client, &[(OWNER, owner), (POD, pod_uid)]).await?;
    Ok(found
        .into_iter()
        .find(|sandbox| sandbox.state() == PodSandboxState::SandboxReady))
}

/// Creates the sandbox if there is none. Returns the pod's address; `None` if it uses the node's.
pub(super) async fn create(
    client: &ContainerdClient,
    files: &SandboxFiles<'_>,
    owner: &str,
    preparation: &Preparation,
) -> Result<Option<String>, EngineError> {
    let pod_uid = &*preparation.id.pod_uid;
    let mut attempts_made = 0;
    let id = loop {
        let found = find(client, &[(OWNER, owner), (POD, pod_uid)]).await?;
        let ready = |sandbox: &&PodSandbox| sandbox.state() == PodSandboxState::SandboxReady;
        if let Some(sandbox) = found.iter().find(ready) {
            break sandbox.id.clone();
        }
        // A sandbox whose process was killed still has its address and its ports.
        for dead in &found {
            stop_one(client, dead.id.clone()).await?;
        }
        let attempts = found.iter().filter_map(|sandbox| sandbox.metadata.as_ref());
        let attempt = attempts.map(|metadata| metadata.attempt + 1).max().unwrap_or(0);
        if let Some(bridge) = preparation.sandbox.bridge {
            cni::configure(client, files.disk, bridge).await?;
        }
        let settings = Settings::fetch(client).await?;
        if !preparation.sandbox.host_network {
            pod_network::check(files.disk, files.network_record, &settings)?;
        }
        let mut config = config(&settings, owner, preparation, attempt, files.logs_root);
        if !config.labels.contains_key(HOST_NETWORK) {
            config.dns_config = dns::pod_dns(files.disk);
        }
        let request = RunPodSandboxRequest { config: Some(config) };
        match client
            .call(SANDBOX_MAX, client.runtime().run_pod_sandbox(request))
            .await
        {
            Ok(created) => break created.pod_sandbox_id,
            // containerd is still undoing an earlier request that was given up.
            Err(EngineError::Refused(message))
                if message.contains("reserve") && attempts_made < ATTEMPTS_MAX =>
            {
                attempts_made += 1;
                sleep(ATTEMPT_PAUSE).await;
            }
            Err(failure) => return Err(failure),
        }
    };
    if preparation.sandbox.host_network {
        return Ok(None);
    }
    let request = PodSandboxStatusRequest { pod_sandbox_id: id };
    let found = client
        .call(CALL_MAX, client.runtime().pod_sandbox_status(request))
        .await?;
    let network = found.status.and_then(|status| status.network);
    Ok(network
        .map(|network| network.ip)
        .filter(|address| !address.is_empty()))
}

fn config(
    settings: &Settings,
    owner: &str,
    preparation: &Preparation,
    attempt: u32,
    logs_root: &Path,
) -> PodSandboxConfig {
    let pod_uid = &*preparation.id.pod_uid;
    let mut sandbox = preparation.sandbox.clone();
    let host_network = sandbox.host_network || !settings.has_network;
    let shared_with_node = SharedWithNode {
        network: host_network,
        pid: sandbox.host_pid,
        privileged: sandbox.privileged,
    };
    let metadata = PodSandboxMetadata {
        name: sandbox.pod.clone(),
        uid: pod_uid.to_owned(),
        namespace: sandbox.namespace.clone(),
        attempt,
    };
    let mut labels = create_requests::labels(&[(OWNER, owner), (POD, pod_uid)]);
    if host_network {
        labels.insert(HOST_NETWORK.to_owned(), "true".to_owned());
        sandbox.drop_network_sysctls();
    }
    let mapping = |mapping: &crate::prepare::PortMapping| PortMapping {
        protocol: Protocol::from_str_name(&mapping.protocol)
            .unwrap_or_default()
            .into(),
        container_port: mapping.port.into(),
        host_port: mapping.host_port.into(),
        host_ip: mapping.host_address.clone(),
    };
    let mut config = PodSandboxConfig {
        // With the node's network, it has the node's host name.
        hostname: if host_network {
            String::new()
        } else {
            sandbox.hostname.clone()
        },
        port_mappings: sandbox.ports.iter().map(mapping).collect(),
        labels,
        ..create_requests::sandbox(
            pod_uid,
            Some(metadata),
            shared_with_node,
            &settings.cgroup_parent,
            logs_root,
        )
    };
    config.linux.get_or_insert_default().sysctls = sandbox.sysctls;
    config
}

/// Stops the pod's sandboxes. Their containers stay as they are.
pub(super) async fn stop(client: &ContainerdClient, owner: &str, pod_uid: &str) -> Result<(), EngineError> {
    for sandbox in find(client, &[(OWNER, owner), (POD, pod_uid)]).await? {
        stop_one(client, sandbox.id).await?;
    }
    Ok(())
}

async fn stop_one(client: &ContainerdClient, pod_sandbox_id: String) -> Result<(), EngineError> {
    let request = StopPodSandboxRequest { pod_sandbox_id };
    let mut attempts_made = 0;
    loop {
        let mut runtime = client.runtime();
        let stopped = client
            .call(WORK_MAX, runtime.stop_pod_sandbox(request.clone()))
            .await;
        match stopped {
            // A pod that ends and is removed soon after is stopped twice at the same time. Then the requests can
            // fail.
            Err(EngineError::Refused(_)) if attempts_made < ATTEMPTS_MAX => {
                attempts_made += 1;
                sleep(ATTEMPT_PAUSE).await;
            }
            stopped => return stopped.map(drop),
        }
    }
}

/// Removes the pod's sandboxes.
pub(super) async fn remove(client: &ContainerdClient, owner: &str, pod_uid: &str) -> Result<(), EngineError> {
    stop(client, owner, pod_uid).await?;
    for sandbox in find(client, &[(OWNER, owner), (POD, pod_uid)]).await? {
        let request = RemovePodSandboxRequest {
            pod_sandbox_id: sandbox.id,
        };
        client
            .call(WORK_MAX, client.runtime().remove_pod_sandbox(request))
            .await?;
    }
    Ok(())
}
