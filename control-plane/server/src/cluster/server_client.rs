//! Calls to the Cluster service of other servers. Each has a timeout.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use bosun_host::Network;
use bosun_proto::api;
use bosun_proto::api::cluster_client::ClusterClient;
use bosun_proto::log::BackupHead;
use bosun_raft::server_channel;
use bosun_raft::server_channel::error_text;
use prost::Message as _;
use tonic::transport::Channel;
use tonic::{Code, Response, Status};

use crate::headers;

/// How long another server may take to describe itself.
const DESCRIBE_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a change of the membership may take: two entries must be committed, perhaps after an election.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(5);

/// How long another server may take to encode its state.
const BACKUP_TIMEOUT: Duration = Duration::from_secs(30);

/// Why a server could not join.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum JoinError {
    /// No server that could decide has answered, or it cannot be decided at the moment.
    TryLater(String),
    /// The leader refused; contains the reason.
    Refused(String),
}

/// Asks the server at `address` for its description.
pub(crate) async fn describe(
    network: &Arc<dyn Network>,
    address: &str,
) -> Result<api::DescribeResponse, String> {
    let mut client = client(network, address)?;
    bounded(DESCRIBE_TIMEOUT, client.describe(api::DescribeRequest {}))
        .await
        .map_err(|status| not_described(address, &status))
}

/// Why the server at `address` has not described itself.
fn not_described(address: &str, status: &Status) -> String {
    // What it says to unknown clients tells people how to log in.
    if status.code() == Code::PermissionDenied {
        return format!(
            "{address} refuses this server, because they have no common keyring: copy the file keyring from the data directory there, and \
             start this one with --keys FILE"
        );
    }
    error_text(status)
}

/// Asks to join at each of `addresses` in turn, and at the leader that one of them names.
pub(crate) async fn join(
    network: &Arc<dyn Network>,
    addresses: &[String],
    request: &api::JoinServerRequest,
) -> Result<api::JoinServerResponse, JoinError> {
    let mut waiting: VecDeque<String> = addresses.iter().cloned().collect();
    let mut asked = BTreeSet::new();
    let mut last = "no other server is known".to_owned();
    while let Some(address) = waiting.pop_front() {
        if !asked.insert(address.clone()) {
            continue;
        }
        let answer = async {
            let mut client = client(network, &address).map_err(Status::unavailable)?;
            bounded(CHANGE_TIMEOUT, client.join_server(request.clone())).await
        };
        match answer.await {
            Ok(answer) => return Ok(answer),
            Err(status) if status.code() == Code::FailedPrecondition => {
                return Err(JoinError::Refused(status.message().to_owned()));
            }
            Err(status) => {
                last = format!("{address}: {}", error_text(&status));
                if let Some(leader) = leader_named(&status) {
                    waiting.push_front(leader);
                }
            }
        }
    }
    Err(JoinError::TryLater(last))
}

/// Asks the leader for the list of servers.
pub(crate) async fn list(
    network: &Arc<dyn Network>,
    leader: &str,
) -> Result<api::ListServersResponse, String> {
    let mut client = client(network, leader)?;
    let request = api::ListServersRequest { local: true };
    bounded(DESCRIBE_TIMEOUT, client.list_servers(request))
        .await
        .map_err(|status| error_text(&status))
}

/// Asks the server at `address` for its data keys with these numbers, or for all. Connects by TLS only.
pub(crate) async fn data_keys(
    network: &Arc<dyn Network>,
    address: &str,
    numbers: Vec<u64>,
) -> Result<Vec<api::DataKey>, String> {
    let mut client = client(&server_channel::encrypted(network), address)?;
    let request = api::ShareDataKeysRequest { numbers };
    bounded(DESCRIBE_TIMEOUT, client.share_data_keys(request))
        .await
        .map(|shared| shared.data_keys)
        .map_err(|status| error_text(&status))
}

/// Asks the server at `address` for the beginning of a backup, which has its keyring. Connects by TLS only.
pub(crate) async fn backup_head(network: &Arc<dyn Network>, address: &str) -> Result<BackupHead, String> {
    let mut client = client(&server_channel::encrypted(network), address)?;
    let first = async {
        let mut parts = client.backup(api::BackupRequest {}).await?.into_inner();
        parts.message().await.map(Response::new)
    };
    let part = bounded(BACKUP_TIMEOUT, first)
        .await
        .map_err(|status| error_text(&status))?;
    BackupHead::decode(part.unwrap_or_default().content).map_err(|error| error.to_string())
}

fn leader_named(status: &Status) -> Option<String> {
    let named = status.metadata().get(headers::LEADER)?;
    Some(named.to_str().ok()?.to_owned())
}

fn client(network: &Arc<dyn Network>, address: &str) -> Result<ClusterClient<Channel>, String> {
    let channel = server_channel::open(network, address);
    Ok(ClusterClient::new(channel.map_err(|error| error.to_string())?))
}

async fn bounded<T>(
    call_timeout: Duration,
    call: impl Future<Output = Result<Response<T>, Status>>,
) -> Result<T, Status> {
    match tokio::time::timeout(call_timeout, call).await {
        Ok(answer) => answer.map(Response::into_inner),
        Err(_) => Err(Status::unavailable(format!("no answer within {call_timeout:?}"))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_server_without_the_common_keyring_is_not_told_to_log_in() {
        let refused =
            Status::permission_denied("refused a request in plain text: run `bosun invite user NAME`");
        let reason = not_described("a:1", &refused);
        assert!(
            reason.contains("a:1") && reason.contains("--keys FILE"),
            "{reason}"
        );
        let silent = not_described("a:1", &Status::unavailable("no answer within 1 s"));
        assert_eq!(silent, "no answer within 1 s");
    }
}
