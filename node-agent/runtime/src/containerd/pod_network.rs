//! Whether pods have a network of their own.
//!
//! If containerd has no network plugin (CNI), pods use the node's network. With that, a pod could do what the Pod Security
//! level of its namespace forbids, so the control plane needs to know. The plugin may also be missing only for a while,
//! for example after the machine has started. So a data directory records that pods had networks of their own. From then
//! on, new pods wait while containerd has none for them.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::time::Duration;

use bosun_host::{Disk, Host};
use tokio::time::timeout;

use super::client::ContainerdClient;
use super::cni;
use super::settings::Settings;
use crate::error::EngineError;
use crate::prepare::{PodBridge, PodIsolation};

/// The file in the data directory that exists once pods had networks of their own.
const RECORD: &str = "pod-network";
/// An agent that starts waits at most this long for containerd: meanwhile the node sends no heartbeats.
const ANSWER_MAX: Duration = Duration::from_secs(3);

/// Where it is recorded.
pub(super) fn record_path(directory: &Path) -> PathBuf {
    directory.join(RECORD)
}

/// Whether each pod of this data directory gets a network of its own, or waits for one. With a bridge, configures that first.
pub(crate) async fn pod_isolation(
    host: &Host,
    socket: &Path,
    directory: &Path,
    bridge: Option<PodBridge>,
) -> PodIsolation {
    let (disk, record) = (&*host.disk, record_path(directory));
    let client = ContainerdClient::new(host, socket.to_owned());
    let settings = async {
        let settings = Settings::fetch(&client).await?;
        match bridge.filter(|_| cni::missing_plugin(disk, &settings).is_none()) {
            Some(bridge) => cni::configure(&client, disk, bridge).await?,
            None => return Ok(settings),
        }
        Settings::fetch(&client).await
    };
    let settings = timeout(ANSWER_MAX, settings)
        .await
        .ok()
        .and_then(Result::ok)
        .unwrap_or_default();
    let is_isolated = note(disk, &record, &settings).unwrap_or_else(|error| {
        tracing::warn!(path = %record.display(), %error, "cannot tell whether pods have networks of their own");
        false
    });
    PodIsolation {
        is_isolated,
        may_change: true,
        warning: cni::shared_range_warning(disk, &settings),
    }
}

/// Refuses to create a sandbox with the node's network where pods had networks of their own.
pub(super) fn check(disk: &dyn Disk, record: &Path, settings: &Settings) -> Result<(), EngineError> {
    let path = record.display();
    match note(disk, record, settings) {
        Ok(true) if !settings.has_network => Err(EngineError::Refused(format!(
            "containerd has no network for pods at present: check its CNI configuration; if pods shall use the node's network from \
             now on, drain the node, stop its agent and remove {path}"
        ))),
        Ok(_) => Ok(()),
        Err(error) => Err(EngineError::Refused(format!("{path}: {error}"))),
    }
}

/// Whether pods have, or had, networks of their own. Records it.
fn note(disk: &dyn Disk, record: &Path, settings: &Settings) -> io::Result<bool> {
    if is_recorded(disk, record)? {
        return Ok(true);
    }
    if settings.has_network {
        disk.write_atomically(record, b"own\n")?;
    }
    Ok(settings.has_network)
}

fn is_recorded(disk: &dyn Disk, record: &Path) -> io::Result<bool> {
    match disk.read(record) {
        Ok(_) => Ok(true),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(false),
        Err(error) => Err(error),
    }
}

#[cfg(test)]
mod tests {
    use bosun_host_testing::SimulatedDisk;

    use super::*;

    #[test]
    fn pods_that_had_their_own_networks_do_not_get_that_of_the_node() {
        let disk = SimulatedDisk::new();
        disk.create_directory(Path::new("/data")).unwrap();
        let record = record_path(Path::new("/data"));
        let is_created = |has_network| {
            let settings = Settings {
                has_network,
                ..Settings::default()
            };
            check(&disk, &record, &settings).is_ok()
        };
        for (has_network, expected) in [(false, true), (true, true), (false, false), (true, true)] {
            assert_eq!(is_created(has_network), expected);
        }
    }
}
