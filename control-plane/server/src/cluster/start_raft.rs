//! Starts raft for a server, and the loop that keeps its membership up to date.

use std::path::Path;

use bosun_host::Host;
use bosun_raft::{RaftSettings, StartError, damage, holds_log, is_damage};
use tokio::sync::watch;

use super::data_keys::ServerDataKeys;
use super::identity::{ServerIdentity, Stage};
use super::membership_loop::MembershipLoop;
use super::startup::{self, StartingServer};
use super::{rejoin, text_file};
use crate::api::authentication::Authenticator;
use crate::config::{Config, ServerError};
use crate::replica::Replica;

/// Determines the identity of a server and starts raft. If its data is damaged, the server joins again first. `secure` gives the host and the
/// authenticator for a server with a number; those of the final number are returned.
pub(crate) async fn start_as_member(
    server: StartingServer<'_>,
    secure: impl Fn(u64) -> Result<(Host, Authenticator), String>,
) -> Result<(Host, Authenticator, MembershipLoop), ServerError> {
    let mut identity = startup::determine_identity(&server)
        .await
        .map_err(ServerError::Cluster)?;
    let mut has_joined_again = false;
    loop {
        let (host, authenticator) = secure(identity.server_id).map_err(ServerError::Keys)?;
        let (data_keys, address) = (server.data_keys.clone(), server.address.to_owned());
        let damage = match start_raft(server.config, &host, data_keys, identity.clone(), address).await {
            Err(ServerError::Raft(StartError::Storage(error))) if is_damage(&error) && !has_joined_again => {
                error.to_string()
            }
            started => return Ok((host, authenticator, started?)),
        };
        let joined = Box::pin(rejoin::join_again(&server, identity, &damage)).await;
        identity = joined.map_err(ServerError::Cluster)?;
        has_joined_again = true;
    }
}

/// Starts raft as the server that `identity` describes.
async fn start_raft(
    config: &Config,
    host: &Host,
    data_keys: ServerDataKeys,
    mut identity: ServerIdentity,
    address: String,
) -> Result<MembershipLoop, ServerError> {
    let directory = &config.data_directory;
    let raft_directory = startup::raft_directory(directory);
    let mut server = identity.as_member(address, data_keys.numbers());
    server.entry_format = config.entry_format;
    check_log(host, directory, &identity).await?;
    let settings = RaftSettings {
        cluster_id: identity.cluster_id.clone(),
        data_keys: data_keys.subscribe(),
        storage: config.storage,
        ..match identity.stage {
            Stage::Forming => RaftSettings::single(identity.server_id, server.clone(), raft_directory),
            Stage::Gathering
            | Stage::Restoring
            | Stage::Recovering
            | Stage::Joining
            | Stage::Member
            | Stage::Removed
            | Stage::Yielded => RaftSettings::new(identity.server_id, raft_directory),
        }
    };
    let replica = Replica::start(settings, host).await?;
    let next = match identity.stage {
        Stage::Forming | Stage::Gathering if config.servers.len() > 1 => Stage::Gathering,
        Stage::Forming
        | Stage::Gathering
        | Stage::Restoring
        | Stage::Recovering
        | Stage::Joining
        | Stage::Member
        | Stage::Removed
        | Stage::Yielded => Stage::Member,
    };
    if next == Stage::Gathering {
        replica.refuse_writes();
    }
    if let Err(error) = startup::save_stage(host, directory, &mut identity, next).await {
        // This process may open the log again.
        replica.raft().shutdown().await;
        return Err(ServerError::Cluster(error));
    }
    Ok(MembershipLoop {
        replica,
        version: config.version.clone(),
        host: host.clone(),
        identity,
        server,
        data_keys,
        servers: config.servers.clone(),
        data_directory: directory.clone(),
        refused_because: String::new(),
        ending: watch::Sender::new(None),
    })
}

/// Fails with damage if the log is missing, or is known to have lost entries.
async fn check_log(host: &Host, directory: &Path, identity: &ServerIdentity) -> Result<(), ServerError> {
    let lost = text_file::read(host, &rejoin::marker(directory)).await;
    let has_log = holds_log(host, &startup::raft_directory(directory)).await;
    let needs_log = matches!(identity.stage, Stage::Gathering | Stage::Member);
    let what = match (
        lost.map_err(ServerError::Cluster)?,
        has_log.map_err(ServerError::Cluster)?,
    ) {
        (Some(evidence), _) => evidence.trim_end().to_owned(),
        (None, false) if needs_log => format!(
            "the log of server {} (number {}) is missing, and with it its votes",
            identity.name, identity.server_id
        ),
        (None, _) => return Ok(()),
    };
    let damage = damage(format!("data directory {}: {what}", directory.display()));
    Err(StartError::Storage(damage).into())
}
