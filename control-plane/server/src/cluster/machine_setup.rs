//! The MachineSetup service, for `bosun cluster`. It says whether a node may join, whether that node is Ready, and what the cluster would
//! survive. It also lets a node leave, and a new machine replace a dead one.

use std::collections::BTreeMap;

use bosun_core::admission::drain::DrainOptions;
use bosun_core::admission::node_leave::{self, LeaveStep};
use bosun_core::kinds::node::is_ready;
use bosun_core::kinds::persistent_volume_claim;
use bosun_core::state::Snapshot;
use bosun_core::volumes::ClaimFacts;
use bosun_proto::core_v1::{Node, PersistentVolume, PersistentVolumeClaim};
use bosun_proto::node::change_node_request::Change;
use bosun_proto::node::machine_setup_server::MachineSetup;
use bosun_proto::node::{
    AdoptBackupKeyRequest, AdoptBackupKeyResponse, ChangeNodeRequest, ChangeNodeResponse, CheckNodeRequest,
    CheckNodeResponse,
};
use bosun_proto::{Kind, Resource as _};
use tonic::{Request, Response, Status};

use super::backups::Backups;
use super::membership_rules::is_alive;
use crate::caller::{Caller, Requester, caller_of};
use crate::nodes::{AgentCaller, Sessions};
use crate::refusals::status_of;
use crate::registration::Registration;
use crate::replica::{Freshness, Replica};

/// The most transactions of one call by which a node leaves. The caller repeats the call.
const LEAVE_STEPS_MAX: usize = 100;

/// The service on one server.
pub(crate) struct MachineSetupService {
    pub(crate) replica: Replica,
    pub(crate) registration: Registration,
    pub(crate) sessions: Sessions,
    pub(crate) backups: Backups,
}

impl MachineSetupService {
    /// Refuses callers who may not ask about this node. Returns whether the caller may see the Node, which an invitation alone does not allow.
    async fn may_see_node(&self, request: &Request<CheckNodeRequest>) -> Result<bool, Status> {
        let CheckNodeRequest {
            node_name,
            proof,
            replace,
        } = request.get_ref();
        let (Caller::UnknownKey(key), Some(proof)) = (caller_of(request)?, proof) else {
            return require_own_node(request, node_name).map(|()| true);
        };
        if *replace {
            self.registration
                .replace_node(*key, proof, node_name, || false)
                .await?;
        } else {
            self.registration.check_node(*key, proof, node_name).await?;
        }
        Ok(false)
    }

    /// Takes the steps that are possible now. Returns what the next one waits for.
    async fn leave(&self, request: &ChangeNodeRequest) -> Result<String, Status> {
        let name = &request.node_name;
        let options = DrainOptions {
            force: request.force,
            delete_emptydir_data: request.delete_emptydir_data,
            wait_for_jobs: false,
        };
        let obstacles = node_leave::obstacles(&self.replica.snapshot(), name, options, self.replica.now());
        if !obstacles.is_empty() {
            let list = obstacles.join("\n- ");
            return Err(Status::failed_precondition(format!(
                "node {name} cannot leave yet:\n- {list}"
            )));
        }
        if request.dry_run {
            return Ok(String::new());
        }
        for _ in 0..LEAVE_STEPS_MAX {
            let step = self.registration.write(|snapshot, stamp| {
                let step = match snapshot.find::<Node>("", name) {
                    None => LeaveStep::Done,
                    Some(node) if request.change() == Change::Remove => {
                        node_leave::remove(snapshot, node, stamp.now)
                    }
                    Some(node) => node_leave::drain(snapshot, node, options, stamp.now),
                };
                Ok(match step {
                    LeaveStep::Write(writes) => (writes, None),
                    LeaveStep::Wait(awaited) => (Vec::new(), Some(awaited)),
                    LeaveStep::Done => (Vec::new(), Some(String::new())),
                })
            });
            if let Some(awaited) = step.await? {
                return Ok(awaited);
            }
        }
        Ok("the node has further pods".to_owned())
    }

    async fn replace(&self, request: &Request<ChangeNodeRequest>) -> Result<ChangeNodeResponse, Status> {
        let ChangeNodeRequest {
            node_name,
            proof,
            dry_run,
            ..
        } = request.get_ref();
        let is_lost = || self.sessions.is_lost(node_name);
        let may_go_on = match (caller_of(request)?, proof) {
            (Caller::UnknownKey(key), Some(proof)) => {
                let is_due = || !dry_run && is_lost();
                self.registration
                    .replace_node(*key, proof, node_name, is_due)
                    .await?
                    || (*dry_run && is_lost())
            }
            // The answer was lost, or the command is repeated.
            (Caller::Node { .. }, _) => require_own_node(request, node_name).map(|()| true)?,
            _ => require_own_node(request, node_name).map(|()| is_lost())?,
        };
        let snapshot = self.replica.snapshot();
        let mut response = ChangeNodeResponse::default();
        match snapshot.find::<Node>("", node_name) {
            Some(_) if !may_go_on => {
                response.awaited = format!("node {node_name} is not lost; make sure that its machine is off");
            }
            Some(node) if !dry_run => {
                response.restore_steps =
                    restore_steps(&snapshot, node, &request.get_ref().volume_directories);
            }
            Some(_) | None => {}
        }
        Ok(response)
    }
}

#[tonic::async_trait]
impl MachineSetup for MachineSetupService {
    async fn check_node(
        &self,
        request: Request<CheckNodeRequest>,
    ) -> Result<Response<CheckNodeResponse>, Status> {
        let may_see_node = self.may_see_node(&request).await?;
        let name = &request.get_ref().node_name;
        let snapshot = Freshness::MostRecent.snapshot(&self.replica).await;
        let snapshot = snapshot.map_err(status_of)?;
        let node = snapshot.find::<Node>("", name).filter(|_| may_see_node);
        let mut others = snapshot
            .all::<Node>(None)
            .filter(|node| node.metadata().name != *name);
        let members = self.replica.raft().members();
        let living_servers = members.voters().filter(|member| is_alive(member)).count();
        let ranges = snapshot.ranges();
        Ok(Response::new(CheckNodeResponse {
            node: node.map(|node| Node::clone(node)),
            has_other_ready_node: others.any(|node| is_ready(node)),
            servers: members
                .voters()
                .map(|member| member.server.address.clone())
                .collect(),
            living_servers: u32::try_from(living_servers).unwrap_or(u32::MAX),
            pod_cidr: ranges.map(|ranges| ranges.pods.to_string()).unwrap_or_default(),
            service_cidr: ranges
                .map(|ranges| ranges.services.to_string())
                .unwrap_or_default(),
            now_ms: self.replica.now().as_millis(),
        }))
    }

    async fn change_node(
        &self,
        request: Request<ChangeNodeRequest>,
    ) -> Result<Response<ChangeNodeResponse>, Status> {
        let current = Freshness::MostRecent.snapshot(&self.replica).await;
        current.map_err(status_of)?;
        let response = match request.get_ref().change() {
            Change::Replace => self.replace(&request).await?,
            Change::Drain | Change::Remove => {
                require_own_node(&request, &request.get_ref().node_name)?;
                ChangeNodeResponse {
                    awaited: self.leave(request.get_ref()).await?,
                    restore_steps: Vec::new(),
                }
            }
            Change::Unspecified => {
                return Err(Status::invalid_argument(
                    "this server does not know the change; upgrade it",
                ));
            }
        };
        Ok(Response::new(response))
    }

    async fn adopt_backup_key(
        &self,
        request: Request<AdoptBackupKeyRequest>,
    ) -> Result<Response<AdoptBackupKeyResponse>, Status> {
        let (requester, _, request) = Requester::of_call(request)?;
        self.backups.adopt_key(&requester, &request.key).await?;
        Ok(Response::new(AdoptBackupKeyResponse {}))
    }
}

/// Refuses callers other than the node's agent, and those who may do everything.
fn require_own_node<T>(request: &Request<T>, node_name: &str) -> Result<(), Status> {
    match AgentCaller::of(request)? {
        AgentCaller::Agent(own) if own != node_name => Err(Status::permission_denied(format!(
            "this machine has joined as the node \"{own}\", not as \"{node_name}\". If it is a copy of that node's machine, empty \
             /var/lib/bosun/agent; otherwise give --node-name {own}"
        ))),
        AgentCaller::Agent(_) | AgentCaller::AnyNode => Ok(()),
    }
}

/// How to restore the claims whose volumes were made on the node before it got its present key, unless the machine has their
/// `directories`.
fn restore_steps(snapshot: &Snapshot, node: &Node, directories: &[String]) -> Vec<String> {
    let mut keys = snapshot.dependents(&node.metadata().uid);
    let key = keys.find(|object| object.kind() == Kind::Credential);
    let replaced_at = key.and_then(|key| key.metadata().creation_timestamp);
    let is_lost = |facts: &ClaimFacts| {
        let claim = snapshot.find::<PersistentVolumeClaim>(&facts.namespace, &facts.name);
        let volume = claim.and_then(|claim| {
            snapshot.find::<PersistentVolume>("", &persistent_volume_claim::spec(claim).volume_name)
        });
        facts.node.as_ref() == Some(&node.metadata().name)
            && volume.is_some_and(|volume| {
                volume.metadata().creation_timestamp < replaced_at
                    && !directories.contains(&volume.metadata().name)
            })
    };
    let claims = ClaimFacts::all(snapshot, None, &BTreeMap::new());
    claims
        .into_iter()
        .filter(is_lost)
        .map(|facts| facts.restore_step())
        .collect()
}
