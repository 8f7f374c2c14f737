//! Configures the standard CNI plugins, so that containerd attaches pods to the node's bridge.

use std::path::Path;
use std::time::Duration;

use bosun_host::{Disk, OpenMode};
use bosun_network::BRIDGE;
use serde_json::json;
use tokio::time::sleep;

use super::client::ContainerdClient;
use super::settings::Settings;
use crate::error::EngineError;
use crate::prepare::PodBridge;

/// containerd takes the first file by name, so a CNI that is installed later wins.
const FILE_NAME: &str = "99-bosun.conflist";
const PLUGINS: [&str; 4] = ["bridge", "host-local", "portmap", "loopback"];
/// How often, and after which pause, containerd is asked whether it has read a new file.
const CHECKS_MAX: u32 = 40;
const CHECK_PAUSE: Duration = Duration::from_millis(50);

/// Does nothing on a node that has a CNI of its own, or lacks the plugins.
pub(super) async fn configure(
    client: &ContainerdClient,
    disk: &dyn Disk,
    bridge: PodBridge,
) -> Result<(), EngineError> {
    let settings = Settings::fetch(client).await?;
    let directory = Path::new(&settings.cni_config);
    let (path, files) = (
        directory.join(FILE_NAME),
        disk.list(directory).unwrap_or_default(),
    );
    let is_foreign = |name: &String| {
        name != FILE_NAME
            && [".conf", ".conflist", ".json"]
                .iter()
                .any(|end| name.ends_with(end))
    };
    if files.iter().any(is_foreign) {
        return Ok(());
    }
    let is_installed = |plugin: &&str| {
        settings
            .cni_plugins
            .iter()
            .any(|place| disk.open(&Path::new(place).join(plugin), OpenMode::Read).is_ok())
    };
    if let Some(plugin) = PLUGINS.iter().find(|plugin| !is_installed(plugin)) {
        tracing::warn!(plugin, directories = ?settings.cni_plugins, "a pod uses the node's network, because a CNI plugin is missing");
        return Ok(());
    }
    let content = content(bridge);
    let is_current = || disk.read(&path).is_ok_and(|found| found == content.as_bytes());
    if is_current() && settings.has_network {
        return Ok(());
    }
    // Another pod may write the file at the same time.
    if let Err(error) = disk
        .create_directory(directory)
        .and_then(|()| disk.write_atomically(&path, content.as_bytes()))
        && !is_current()
    {
        return Err(EngineError::Refused(format!("{}: {error}", path.display())));
    }
    for _ in 0..CHECKS_MAX {
        sleep(CHECK_PAUSE).await;
        if Settings::fetch(client).await?.has_network {
            return Ok(());
        }
    }
    Err(EngineError::Refused(format!(
        "containerd has not loaded {}; see its log",
        path.display()
    )))
}

/// Removes the file, if there is one.
pub(crate) async fn remove(containerd: &super::Containerd) -> Result<(), EngineError> {
    let path = Path::new(&Settings::fetch(&containerd.client).await?.cni_config).join(FILE_NAME);
    match containerd.host.disk.remove(&path) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
            Err(EngineError::Refused(format!("{}: {error}", path.display())))
        }
        Ok(()) | Err(_) => Ok(()),
    }
}

fn content(PodBridge { pod_cidr, mtu }: PodBridge) -> String {
    // Below /run, so that a reboot frees the addresses.
    let addresses = json!({"type": "host-local", "subnet": pod_cidr.to_string(), "dataDir": "/run/bosun-network/addresses"});
    let bridge =
        json!({"type": "bridge", "bridge": BRIDGE, "mtu": mtu, "isDefaultGateway": true, "ipam": addresses});
    let host_ports = json!({"type": "portmap", "capabilities": {"portMappings": true}});
    format!(
        "{:#}\n",
        json!({"cniVersion": "0.4.0", "name": "bosun", "plugins": [bridge, host_ports]})
    )
}
