//! Lets a server that has lost a part of its log, or its identity, join its cluster again. It may have forgotten its vote, so it needs a new
//! number, and begins as a learner with an empty log. Until a leader with a majority has given it that number, it answers no message of raft
//! and changes no file.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use bosun_host::Disk;
use bosun_proto::api;

use super::identity::ServerIdentity;
use super::peers;
use super::server_client::JoinError;
use super::startup::{self, StartingServer};

/// Where the damaged files are kept, in the data directory. It has those of the latest damage only.
const DAMAGED_NAME: &str = "raft.damaged";
/// The pause between two attempts to join.
const PAUSE: Duration = Duration::from_millis(500);

/// The file that says that the log has lost entries although it looks intact. It has the evidence.
pub(super) fn marker(directory: &Path) -> PathBuf {
    startup::raft_directory(directory).join("lost-entries")
}

/// Joins again in place of the server `old`, whose cluster id is empty if it is unknown. Returns the new identity, which is durable. Fails if
/// the server has no peers.
pub(super) async fn join_again(
    server: &StartingServer<'_>,
    old: ServerIdentity,
    damage: &str,
) -> Result<ServerIdentity, String> {
    let StartingServer { config, host, .. } = *server;
    let directory = &config.data_directory;
    let peers = peers::find(config, host, server.data_keys, server.address).await?;
    if peers.is_empty() {
        return Err(format!(
            "{damage}. This server knows no other server that has the data. Check the disk; then restore the data directory from a copy, \
             or move it away and begin with a backup (--restore). See \"A damaged disk\" in docs/operate/operations.md"
        ));
    }
    tracing::error!(
        damage,
        "this server has lost data and does not vote; it joins again under a new number as soon as the others have a leader. Check its disk"
    );
    let description = api::DescribeResponse {
        has_damaged_log: true,
        ..server.description()
    };
    let joining = ask_for_number(server, &old, &peers);
    let joined = startup::describe_during(host, server.answering, description, joining).await;

    // After a crash at any of these steps, the server finds peers, and its log damaged or missing, so it begins again.
    peers::save(host, directory, &peers).await?;
    let (disk, moved) = (Arc::clone(&host.disk), directory.clone());
    let kept = host
        .workers
        .run("log-move", move || move_aside(&*disk, &moved))
        .await;
    let damaged = directory.join(DAMAGED_NAME);
    kept.and_then(|kept| kept).map_err(|error| {
        format!(
            "the damaged log cannot be moved to {}: {error}",
            damaged.display()
        )
    })?;
    let identity = ServerIdentity {
        backup_time: old.backup_time,
        left_cluster: old.left_cluster,
        ..joined
    };
    startup::write(host, directory, &identity).await?;
    tracing::warn!(
        number = identity.server_id,
        damaged_files = %damaged.display(),
        "this server has joined again, and gets the data from the leader"
    );
    Ok(identity)
}

/// Asks until a leader takes this server in.
async fn ask_for_number(
    server: &StartingServer<'_>,
    old: &ServerIdentity,
    peers: &BTreeSet<String>,
) -> ServerIdentity {
    let StartingServer {
        host,
        data_keys,
        address,
        ..
    } = *server;
    let peers: Vec<String> = peers.iter().cloned().collect();
    let mut told = String::new();
    loop {
        match startup::join(host, data_keys, (&old.cluster_id, &old.name), address, &peers).await {
            Ok(identity) => return identity,
            // The leader refuses the name until the old number has been silent for a moment.
            Err(JoinError::TryLater(why) | JoinError::Refused(why)) => {
                if told != why {
                    tracing::warn!(%why, "cannot join again yet; that needs a majority of the servers without this one");
                    told = why;
                }
            }
        }
        tokio::time::sleep(PAUSE).await;
    }
}

fn move_aside(disk: &dyn Disk, directory: &Path) -> io::Result<()> {
    let (raft, damaged) = (startup::raft_directory(directory), directory.join(DAMAGED_NAME));
    match disk.list(&raft) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        listed => drop(listed?),
    }
    disk.remove_directory(&damaged)?;
    disk.rename(&raft, &damaged)?;
    disk.sync_directory(directory)
}
