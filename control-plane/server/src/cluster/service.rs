//! The Cluster service: describes servers, changes the membership, and sends backups.

use std::time::Duration;

use bosun_core::refusal::Refusal;
use bosun_host::Host;
use bosun_proto::api;
use bosun_proto::api::cluster_server::Cluster;
use bosun_raft::{Leader, Member, ServerAddress};
use futures::StreamExt;
use futures::stream::{self, BoxStream};
use tonic::{Request, Response, Status};

use super::backups::Backups;
use super::data_keys::ServerDataKeys;
use super::identity::ServerIdentity;
use super::membership_changes::{JoinOutcome, MembershipError};
use super::recovery::ServerRecovery;
use super::{key_rotation, membership_changes, server_client};
use crate::caller::{Requester, check_sent_by_server};
use crate::headers;
use crate::replica::{Replica, ServerFault};

/// The service on one server.
pub(crate) struct ClusterService {
    /// The version of the program.
    pub(crate) version: String,
    pub(crate) replica: Replica,
    pub(crate) host: Host,
    pub(crate) identity: ServerIdentity,
    pub(crate) data_keys: ServerDataKeys,
    pub(crate) backups: Backups,
    pub(crate) recovery: ServerRecovery,
    /// Where the other servers reach it.
    pub(crate) address: String,
    /// The list of servers it was started with.
    pub(crate) servers: Vec<String>,
}

#[tonic::async_trait]
impl Cluster for ClusterService {
    type BackupStream = BoxStream<'static, Result<api::BackupPart, Status>>;

    async fn describe(
        &self,
        _request: Request<api::DescribeRequest>,
    ) -> Result<Response<api::DescribeResponse>, Status> {
        let status = self.replica.raft().status();
        let leadership = self.replica.leadership().borrow().clone();
        let state_digest = self.replica.comparison().findings().digest;
        Ok(Response::new(api::DescribeResponse {
            version: self.version.clone(),
            cluster_id: self.identity.cluster_id.clone(),
            server_id: status.server_id,
            leader_id: self.leader().map_or(0, |leader| leader.server_id),
            term: leadership.term,
            resource_version: self.replica.snapshot().version(),
            applied_index: status.applied_index.unwrap_or(0),
            name: self.identity.name.clone(),
            address: self.address.clone(),
            servers: self.servers.clone(),
            has_damaged_log: false,
            differs: false,
            state_digest,
            time_zones: self.replica.snapshot().time_zones().to_string(),
        }))
    }

    async fn list_servers(
        &self,
        request: Request<api::ListServersRequest>,
    ) -> Result<Response<api::ListServersResponse>, Status> {
        let leadership = self.replica.leadership().borrow().clone();
        let leader = self.leader();
        let elsewhere = leader.as_ref().filter(|_| !leadership.leader);
        if let Some(leader) = elsewhere.filter(|_| !request.get_ref().local) {
            match server_client::list(&self.host.network, &leader.server.address).await {
                Ok(listed) => return Ok(Response::new(listed)),
                // This server's own knowledge is better than nothing. `from_leader` tells the client.
                Err(why) => {
                    tracing::debug!(%why, "cannot ask the leader for the servers; this server answers with what it knows");
                }
            }
        }
        let members = self.replica.raft().members();
        let outage = self.replica.outage().borrow().clone();
        let outage = outage.filter(|_| leader.is_none());
        let leader_id = leader.map(|leader| leader.server_id);
        let comparison = self.replica.comparison();
        let info = |member: &Member| api::ServerInfo {
            id: member.server_id,
            name: member.server.name.clone(),
            address: member.server.address.clone(),
            // People kill a server as soon as they see three voters. Only the leader knows for certain what is committed.
            voter: member.voter && !(leadership.leader && members.promoting.contains(&member.server_id)),
            leader: leader_id == Some(member.server_id),
            heard_ms_ago: member.heard.filter(|_| leadership.leader).map(milliseconds),
            has_damaged_log: comparison.fault_of(member.server_id) == Some(ServerFault::DamagedLog),
            differs: comparison.differs(member.server_id),
            matched_index: member.matched_index,
            entries_behind: member
                .matched_index
                .map_or(0, |index| members.last_index.saturating_sub(index)),
            answers: outage
                .as_ref()
                .and_then(|outage| outage.answers(member.server_id)),
        };
        Ok(Response::new(api::ListServersResponse {
            servers: members.servers.iter().map(info).collect(),
            from_leader: leadership.leader,
            term: leadership.term,
            cluster_id: self.identity.cluster_id.clone(),
            time_zones: self.replica.snapshot().time_zones().to_string(),
            outage: outage.map_or_else(String::new, |outage| outage.to_string()),
        }))
    }

    async fn join_server(
        &self,
        request: Request<api::JoinServerRequest>,
    ) -> Result<Response<api::JoinServerResponse>, Status> {
        let request = request.into_inner();
        let cluster_id = self.identity.cluster_id.clone();
        if !request.cluster_id.is_empty() && request.cluster_id != cluster_id {
            return Err(Status::failed_precondition(format!(
                "{} belongs to cluster {}, this is a server of {cluster_id}",
                request.name, request.cluster_id
            )));
        }
        let known_as = (request.server_id != 0).then_some(request.server_id);
        let server = ServerAddress {
            name: request.name,
            address: request.address,
            entry_format: request.entry_format,
            data_keys: request.data_keys,
        };
        let place = membership_changes::join(&self.replica, known_as, server).await;
        Ok(Response::new(match place.map_err(status_of)? {
            JoinOutcome::Member(server_id) => api::JoinServerResponse {
                cluster_id,
                server_id,
                removed: false,
            },
            JoinOutcome::Removed => api::JoinServerResponse {
                cluster_id,
                server_id: request.server_id,
                removed: true,
            },
        }))
    }

    async fn remove_server(
        &self,
        request: Request<api::RemoveServerRequest>,
    ) -> Result<Response<api::RemoveServerResponse>, Status> {
        let request = request.into_inner();
        let removed = membership_changes::remove(&self.replica, &request.name, request.server_id).await;
        let server_id = removed.map_err(status_of)?;
        Ok(Response::new(api::RemoveServerResponse { server_id }))
    }

    async fn transfer_leader(
        &self,
        request: Request<api::TransferLeaderRequest>,
    ) -> Result<Response<api::TransferLeaderResponse>, Status> {
        let name = request.into_inner().name;
        let transferred = membership_changes::transfer(&self.replica, &name).await;
        let server_id = transferred.map_err(status_of)?;
        Ok(Response::new(api::TransferLeaderResponse { server_id }))
    }

    async fn rotate_data_key(
        &self,
        _request: Request<api::RotateDataKeyRequest>,
    ) -> Result<Response<api::RotateDataKeyResponse>, Status> {
        let added = key_rotation::rotate(&self.replica, &self.data_keys).await;
        let added = added.map_err(status_of)?;
        Ok(Response::new(api::RotateDataKeyResponse {
            data_key: added.number,
            missing_on: added.missing_on,
        }))
    }

    async fn share_data_keys(
        &self,
        request: Request<api::ShareDataKeysRequest>,
    ) -> Result<Response<api::ShareDataKeysResponse>, Status> {
        check_sent_by_server(&request)?;
        let data_keys = self.data_keys.reveal(&request.into_inner().numbers);
        Ok(Response::new(api::ShareDataKeysResponse { data_keys }))
    }

    async fn backup(
        &self,
        request: Request<api::BackupRequest>,
    ) -> Result<Response<Self::BackupStream>, Status> {
        let (requester, _, _) = Requester::of_call(request)?;
        let parts = self.backups.make(&requester).await?;
        let parts = parts.map(|content| Ok(api::BackupPart { content }));
        Ok(Response::new(stream::iter(parts).boxed()))
    }

    async fn recover(
        &self,
        request: Request<api::RecoverRequest>,
    ) -> Result<Response<api::RecoverResponse>, Status> {
        let answer = self.recovery.answer(request.get_ref()).await;
        answer.map(Response::new).map_err(Status::failed_precondition)
    }
}

impl ClusterService {
    /// The leader, if it was heard lately.
    fn leader(&self) -> Option<Leader> {
        let leadership = self.replica.leadership().borrow().clone();
        leadership.current.filter(|_| self.replica.raft().is_led())
    }
}

fn milliseconds(span: Duration) -> u64 {
    u64::try_from(span.as_millis()).unwrap_or(u64::MAX)
}

fn not_led(message: String) -> Status {
    crate::refusals::status_of(Refusal::NotLed(message))
}

/// FAILED_PRECONDITION is final, UNAVAILABLE may be retried. The metadata has the leader's address.
fn status_of(refused: MembershipError) -> Status {
    match refused {
        MembershipError::Refused(why) => Status::failed_precondition(why),
        MembershipError::TryLater(why) => Status::unavailable(why),
        MembershipError::NotLeader(None) => not_led("no server leads just now; try again shortly".into()),
        MembershipError::NotLeader(Some(leader)) => {
            let mut status = not_led(format!("server {} leads and decides about that", leader.server));
            // An address that cannot be sent could not be reached either.
            if let Ok(address) = leader.server.address.parse() {
                status.metadata_mut().insert(headers::LEADER, address);
            }
            status
        }
    }
}
