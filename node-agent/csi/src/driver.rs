//! A driver on this node: how it registers, what it can do, and how long a call may take.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bosun_client::endpoint::local_channel;
use bosun_host::Host;
use bosun_proto::csi::node_client::NodeClient;
pub(crate) use bosun_proto::csi::node_service_capability::rpc::Type as Capability;
use bosun_proto::csi::registration_client::RegistrationClient;
use bosun_proto::csi::{
    InfoRequest, NodeGetCapabilitiesRequest, NodeGetInfoRequest, PluginInfo, RegistrationStatus,
};
use bosun_proto::node::RegisteredCsiDriver;
use tokio::time::timeout;
use tonic::transport::Channel;
use tonic::{Response, Status};

/// How long a driver may take to answer. Source: the kubelet.
const CALL_TIMEOUT: Duration = Duration::from_mins(2);
/// How much of a driver's error is kept. Some errors have the whole output of mkfs, and they go into the status of pods.
const ERROR_CHARACTERS_MAX: usize = 1000;

/// A registered driver.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Driver {
    pub(crate) info: RegisteredCsiDriver,
    pub(crate) capabilities: Vec<Capability>,
    socket: Arc<Path>,
}

impl Driver {
    /// Asks the registrar at a socket for its driver, and tells it whether the agent accepts that driver.
    pub(crate) async fn register(host: Host, socket: Arc<Path>) -> Result<Self, String> {
        let mut registrar = RegistrationClient::new(connect(&host, &socket));
        let plugin = call("GetInfo", registrar.get_info(InfoRequest {})).await?;
        let driver = Self::inspect(&host, plugin, socket).await;
        let status = RegistrationStatus {
            plugin_registered: driver.is_ok(),
            error: driver.as_ref().err().cloned().unwrap_or_default(),
        };
        let notified = call(
            "NotifyRegistrationStatus",
            registrar.notify_registration_status(status),
        )
        .await;
        // A refused registrar exits without an answer, so the refusal is the better error.
        driver.and_then(|driver| notified.map(|_| driver))
    }

    async fn inspect(host: &Host, plugin: PluginInfo, registrar: Arc<Path>) -> Result<Self, String> {
        check(&plugin)?;
        let socket = match plugin.endpoint.trim_start_matches("unix://") {
            "" => registrar,
            endpoint => Path::new(endpoint).into(),
        };
        let mut client = NodeClient::new(connect(host, &socket));
        let node = call("NodeGetInfo", client.node_get_info(NodeGetInfoRequest {})).await;
        let node = node.map_err(|problem| format!("{}: {problem}", socket.display()))?;
        if node.node_id.is_empty() {
            return Err("the answer to NodeGetInfo has no node_id".to_owned());
        }
        let asking = client.node_get_capabilities(NodeGetCapabilitiesRequest {});
        let capabilities = call("NodeGetCapabilities", asking).await?.capabilities;
        let calls = capabilities.iter().filter_map(|capability| capability.rpc);
        Ok(Self {
            info: RegisteredCsiDriver {
                name: plugin.name,
                node_id: node.node_id,
                volumes_max: node.max_volumes_per_node,
                topology: node.accessible_topology.unwrap_or_default().segments,
            },
            capabilities: calls.map(|rpc| rpc.r#type()).collect(),
            socket,
        })
    }

    pub(crate) fn has(&self, capability: Capability) -> bool {
        self.capabilities.contains(&capability)
    }

    /// A client with a new connection, because the driver may have restarted since the last call.
    pub(crate) fn client(&self, host: &Host) -> NodeClient<Channel> {
        NodeClient::new(connect(host, &self.socket))
    }
}

/// Waits for the answer to a call. After an error, the driver may have done all of the work, a part, or nothing.
pub(crate) async fn call<T>(
    method: &str,
    answer: impl Future<Output = Result<Response<T>, Status>>,
) -> Result<T, String> {
    match timeout(CALL_TIMEOUT, answer).await {
        Ok(Ok(response)) => Ok(response.into_inner()),
        Ok(Err(status)) => {
            let message: String = status.message().chars().take(ERROR_CHARACTERS_MAX).collect();
            Err(format!("{method} failed with {:?}: {message}", status.code()))
        }
        Err(_) => Err(format!(
            "{method} got no answer within {} s",
            CALL_TIMEOUT.as_secs()
        )),
    }
}

fn connect(host: &Host, socket: &Arc<Path>) -> Channel {
    local_channel(Arc::clone(&host.network), Arc::clone(socket))
}

fn check(plugin: &PluginInfo) -> Result<(), String> {
    let name = &plugin.name;
    if plugin.r#type != "CSIPlugin" {
        return Err(format!(
            "{name:?} is a {}, and Bosun takes only a CSIPlugin",
            plugin.r#type
        ));
    }
    // The name becomes a part of paths.
    if name.is_empty() || name.starts_with('.') || name.contains('/') {
        return Err(format!("{name:?} is no valid name of a driver"));
    }
    let versions = &plugin.supported_versions;
    if !versions
        .iter()
        .any(|version| version.trim_start_matches('v').starts_with("1."))
    {
        return Err(format!(
            "{name:?} speaks the CSI versions {versions:?}, and Bosun needs 1.x"
        ));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_drivers_of_version_one_are_accepted() {
        for (kind, name, version, expected) in [
            ("CSIPlugin", "disk.example.org", "1.0.0", "Ok"),
            ("CSIPlugin", "disk.example.org", "v1.2.0", "Ok"),
            ("CSIPlugin", "disk.example.org", "0.3.0", "needs 1.x"),
            ("CSIPlugin", "../disk", "1.0.0", "no valid name"),
            ("DRAPlugin", "gpu.example.org", "1.0.0", "only a CSIPlugin"),
        ] {
            let checked = check(&PluginInfo {
                r#type: kind.to_owned(),
                name: name.to_owned(),
                supported_versions: vec![version.to_owned()],
                ..PluginInfo::default()
            });
            assert!(format!("{checked:?}").contains(expected), "{checked:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_call_that_hangs_ends() {
        let answer = call::<()>("NodeStageVolume", std::future::pending()).await;
        assert_eq!(answer.unwrap_err(), "NodeStageVolume got no answer within 120 s");
    }
}
