//! Configures the standard CNI plugins, so that containerd attaches pods to the node's bridge.

use std::path::{Path, PathBuf};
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
/// The range in the files that Podman and the script `install-cni` of containerd write.
const DEFAULT_RANGE: &str = "10.88.0.0/16";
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
    let path = directory.join(FILE_NAME);
    if foreign_file(disk, &settings).is_some() {
        return Ok(());
    }
    if let Some(plugin) = missing_plugin(disk, &settings) {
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

/// The first of the plugins for Bosun's file that is not installed.
pub(super) fn missing_plugin(disk: &dyn Disk, settings: &Settings) -> Option<&'static str> {
    PLUGINS.into_iter().find(|plugin| {
        let mut paths = settings
            .cni_plugins
            .iter()
            .map(|place| Path::new(place).join(plugin));
        !paths.any(|path| disk.open(&path, OpenMode::Read).is_ok())
    })
}

/// The first configuration of another program.
fn foreign_file(disk: &dyn Disk, settings: &Settings) -> Option<PathBuf> {
    let directory = Path::new(&settings.cni_config);
    let files = disk.list(directory).unwrap_or_default().into_iter();
    let is_foreign = |name: &String| {
        name != FILE_NAME
            && [".conf", ".conflist", ".json"]
                .iter()
                .any(|end| name.ends_with(end))
    };
    Some(directory.join(files.filter(is_foreign).min()?))
}

/// Says that the pods of different nodes would get the same addresses.
pub(super) fn shared_range_warning(disk: &dyn Disk, settings: &Settings) -> Option<String> {
    let path = foreign_file(disk, settings)?;
    String::from_utf8_lossy(&disk.read(&path).ok()?).contains(DEFAULT_RANGE).then(|| {
        format!(
            "{} gives pods addresses of {DEFAULT_RANGE}, as on every machine with that file, so Services may lead to wrong pods; move \
             the file away, restart the agent and recreate the pods",
            path.display()
        )
    })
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
