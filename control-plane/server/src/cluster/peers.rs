//! The file `peers` in the data directory: the addresses of the other servers that vote, one on each line. A server needs them when it cannot
//! read its log or its identity, and `--servers` may be absent or outdated.

use std::collections::BTreeSet;
use std::path::Path;

use bosun_host::{Disk, Host};
use bosun_raft::{Member, stored_members};

use super::data_keys::ServerDataKeys;
use super::{startup, text_file};
use crate::config::Config;

const FILE_NAME: &str = "peers";

/// Writes the file.
pub(super) async fn save(host: &Host, directory: &Path, peers: &BTreeSet<String>) -> Result<(), String> {
    let text = peers.iter().flat_map(|peer| [peer.as_str(), "\n"]).collect();
    text_file::write(host, &directory.join(FILE_NAME), text).await
}

/// Whether the file names any server. Blocks.
pub(super) fn are_recorded(disk: &dyn Disk, directory: &Path) -> bool {
    disk.read(&directory.join(FILE_NAME))
        .is_ok_and(|text| !text.is_empty())
}

/// The addresses in the file; `None` in a directory of a release that did not write it.
pub(super) async fn recorded(host: &Host, directory: &Path) -> Result<Option<BTreeSet<String>>, String> {
    let text = text_file::read(host, &directory.join(FILE_NAME)).await?;
    Ok(text.map(|text| text.lines().map(str::to_owned).collect()))
}

/// Where the peers of the server at `address` may be. Empty if it is a cluster of its own.
pub(super) async fn find(
    config: &Config,
    host: &Host,
    data_keys: &ServerDataKeys,
    address: &str,
) -> Result<BTreeSet<String>, String> {
    let recorded = recorded(host, &config.data_directory).await?;
    let mut peers = recorded.clone().unwrap_or_default();
    let members = in_log(config, host, data_keys).await.unwrap_or_default();
    // An only member is this server, even if it had another address.
    if members.len() > 1 {
        peers.extend(members.into_iter().map(|member| member.server.address));
    }
    // After `bosun servers recover`, the list still names the lost servers.
    if recorded.is_some() && peers.is_empty() {
        return Ok(peers);
    }
    peers.extend(config.servers.iter().cloned());
    peers.remove(address);
    Ok(peers)
}

/// The members according to the log and the snapshots.
pub(super) async fn in_log(
    config: &Config,
    host: &Host,
    data_keys: &ServerDataKeys,
) -> Result<Vec<Member>, String> {
    let directory = startup::raft_directory(&config.data_directory);
    let (reading, data_keys) = (host.clone(), data_keys.subscribe());
    let read = move || stored_members(&reading, &directory, data_keys);
    let members = host.workers.run("members-read", read).await;
    members
        .and_then(|members| members)
        .map_err(|error| error.to_string())
}
