//! Requests about the servers themselves, and changes of the membership.

use crate::client::Client;
use crate::error::ApiError;
use crate::retry::RetrySafety;
use bosun_proto::{Time, api};
use std::time::Duration;

/// A server's description of itself and its cluster.
#[derive(Clone, Debug)]
pub struct ServerState {
    /// The program's version.
    pub version: String,
    /// The id of its cluster.
    pub cluster_id: String,
    /// Its number.
    pub server_id: u64,
    /// The number of the leader; `None` while none is known.
    pub leader_id: Option<u64>,
    /// The raft term.
    pub term: u64,
    /// The version of the state it has applied.
    pub resource_version: u64,
    /// The release of its time zone database, and where it comes from.
    pub time_zones: String,
}

/// The servers of a cluster.
#[derive(Clone, Debug)]
pub struct Servers {
    /// Ordered by number.
    pub servers: Vec<ServerEntry>,
    /// Whether the list comes from the leader. Only the leader knows the state of each server.
    pub from_leader: bool,
    /// The release of the time zone database of the server that answered.
    pub time_zones: String,
    /// Why no server leads, and what to do about it. Empty while one does.
    pub outage: String,
}

/// One server of a cluster.
#[derive(Clone, Debug)]
pub struct ServerEntry {
    /// Its number.
    pub server_id: u64,
    /// Its name, which people have chosen.
    pub name: String,
    /// The address for other servers.
    pub address: String,
    /// Whether it votes. Otherwise it is a learner that has yet to catch up.
    pub voter: bool,
    /// Whether it leads.
    pub leader: bool,
    /// How long ago it last answered the leader.
    pub heard: Option<Duration>,
    /// Whether it has lost a part of its log, and waits to join again.
    pub has_damaged_log: bool,
    /// Whether its state differs from that of the server that has sent the list.
    pub differs: bool,
    /// How many entries it lags behind the leader, if that is known.
    pub behind: Option<u64>,
    /// While no server leads: whether it answers the server that has sent the list.
    pub answers: Option<bool>,
}

/// What it means for a server to go on alone.
#[derive(Clone, Debug)]
pub struct RecoveryReport {
    /// Its name.
    pub name: String,
    /// Its address.
    pub address: String,
    /// The id of the cluster that it leaves. It gets a new one.
    pub cluster_id: String,
    /// The other servers of that cluster, by their names and addresses.
    pub others: Vec<String>,
    /// When the newest change was made that it has, if that is known.
    pub newest_change: Option<Time>,
    /// The CronJobs that start a run at once, though it may have run before.
    pub due_cron_jobs: Vec<String>,
    /// How long it answers nobody.
    pub pause: Duration,
}

/// A data key that was added to the keyring of a cluster.
#[derive(Clone, Debug)]
pub struct AddedDataKey {
    /// Its number.
    pub number: u64,
    /// The names of the servers that do not have it yet. It is used when there are none.
    pub missing_on: Vec<String>,
}

impl Client {
    /// The servers of the cluster, as the server that answers knows them.
    pub async fn servers(&self) -> Result<Servers, ApiError> {
        let listed = self
            .call(RetrySafety::Safe, || {
                let mut cluster = self.cluster();
                async move {
                    cluster
                        .list_servers(api::ListServersRequest { local: false })
                        .await
                }
            })
            .await?;
        let entry = |server: api::ServerInfo| ServerEntry {
            server_id: server.id,
            name: server.name,
            address: server.address,
            voter: server.voter,
            leader: server.leader,
            heard: server.heard_ms_ago.map(Duration::from_millis),
            has_damaged_log: server.has_damaged_log,
            differs: server.differs,
            behind: server.matched_index.map(|_| server.entries_behind),
            answers: server.answers,
        };
        Ok(Servers {
            servers: listed.servers.into_iter().map(entry).collect(),
            from_leader: listed.from_leader,
            time_zones: listed.time_zones,
            outage: listed.outage,
        })
    }

    /// Removes a server and returns its number. Several servers can have the same name; then `server_id` chooses one
    /// (otherwise 0).
    pub async fn remove_server(&self, name: &str, server_id: u64) -> Result<u64, ApiError> {
        let request = api::RemoveServerRequest {
            name: name.to_owned(),
            server_id,
        };
        let removed = self
            .call(RetrySafety::Change, || {
                let (mut cluster, request) = (self.cluster(), request.clone());
                async move { cluster.remove_server(request).await }
            })
            .await?;
        Ok(removed.server_id)
    }

    /// Transfers the lead to a server and returns its number.
    pub async fn transfer_leader(&self, name: &str) -> Result<u64, ApiError> {
        let request = api::TransferLeaderRequest {
            name: name.to_owned(),
        };
        let transferred = self
            .call(RetrySafety::Change, || {
                let (mut cluster, request) = (self.cluster(), request.clone());
                async move { cluster.transfer_leader(request).await }
            })
            .await?;
        Ok(transferred.server_id)
    }

    /// Says what it means if the server that answers goes on alone, because the majority of its cluster is lost for good. With its `name`,
    /// it does so. Refused while other servers answer, unless with `force`.
    pub async fn recover_server(&self, name: Option<&str>, force: bool) -> Result<RecoveryReport, ApiError> {
        let request = api::RecoverRequest {
            name: name.unwrap_or_default().to_owned(),
            force,
        };
        let answer = self
            .call(RetrySafety::Change, || {
                let (mut cluster, request) = (self.cluster(), request.clone());
                async move { cluster.recover(request).await }
            })
            .await?;
        Ok(RecoveryReport {
            name: answer.name,
            address: answer.address,
            cluster_id: answer.cluster_id,
            others: answer.others,
            newest_change: answer.newest_change,
            due_cron_jobs: answer.due_cron_jobs,
            pause: Duration::from_millis(answer.pause_ms),
        })
    }

    /// Adds a data key, with which the servers encrypt from then on.
    pub async fn rotate_data_key(&self) -> Result<AddedDataKey, ApiError> {
        let added = self
            .call(RetrySafety::Change, || {
                let mut cluster = self.cluster();
                async move { cluster.rotate_data_key(api::RotateDataKeyRequest {}).await }
            })
            .await?;
        Ok(AddedDataKey {
            number: added.data_key,
            missing_on: added.missing_on,
        })
    }

    /// The description of the server that answers.
    pub async fn server_state(&self) -> Result<ServerState, ApiError> {
        let described = self
            .call(RetrySafety::Safe, || {
                let mut cluster = self.cluster();
                async move { cluster.describe(api::DescribeRequest {}).await }
            })
            .await?;
        Ok(ServerState {
            version: described.version,
            cluster_id: described.cluster_id,
            server_id: described.server_id,
            leader_id: (described.leader_id != 0).then_some(described.leader_id),
            term: described.term,
            resource_version: described.resource_version,
            time_zones: described.time_zones,
        })
    }
}
