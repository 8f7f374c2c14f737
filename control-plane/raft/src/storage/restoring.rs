//! Creates the directory of a raft node whose cluster begins with a state from a backup: a snapshot of that state, and an empty
//! log. The node that is started there leads at once.

use std::io;
use std::sync::Arc;

use bosun_host::Host;
use openraft::vote::RaftLeaderId;

use super::encryption::Encryption;
use super::log::Log;
use super::opening::make_directories;
use super::snapshots::Snapshots;
use crate::SnapshotEncoder;
use crate::error::StartError;
use crate::settings::RaftSettings;
use crate::types::{LeaderId, LogId, Membership, SnapshotMeta, StoredMembership};

/// Creates the directory in `settings`, whose servers are those to bootstrap with. Replaces what is there, so it can be called
/// again after an interruption. The log goes on after the entry `last_index`.
pub async fn create_with_state(
    settings: &RaftSettings,
    host: &Host,
    last_index: u64,
    state: SnapshotEncoder,
) -> Result<(), StartError> {
    let (log_directory, snapshot_directory) = (
        settings.directory.join("log"),
        settings.directory.join("snapshots"),
    );
    // Of the term before the first election.
    let meta = meta(settings, LogId::new(LeaderId::new(0, 0), last_index))?;
    let encryption = Encryption::new(settings.data_keys.clone(), Arc::clone(&host.entropy));
    let (disk, directory, log) = (
        Arc::clone(&host.disk),
        settings.directory.clone(),
        log_directory.clone(),
    );
    let write = move || {
        disk.remove_directory(&directory)?;
        make_directories(&*disk, &directory, &[&log, &snapshot_directory])?;
        let snapshots = Snapshots::new(disk, snapshot_directory, encryption);
        snapshots.build(meta, state)?;
        Ok::<_, io::Error>(())
    };
    host.workers.run("snapshot-build", write).await??;
    let log = Log::open(host.clone(), log_directory, settings.log_limits()).await?;
    log.close().await;
    Ok(())
}

/// What the first snapshot of a new cluster covers: the entries of the lost one up to `last`.
pub(crate) fn meta(settings: &RaftSettings, last: LogId) -> Result<SnapshotMeta, StartError> {
    let servers = settings.bootstrap.clone().unwrap_or_default();
    let voters = servers.keys().copied().collect();
    let membership = Membership::new(vec![voters], servers).map_err(|error| StartError::Library {
        reason: error.to_string(),
    })?;
    Ok(SnapshotMeta {
        last_log_id: Some(last),
        last_membership: StoredMembership::new(Some(last), membership),
    })
}
