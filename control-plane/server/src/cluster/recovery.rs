//! Lets a server go on alone after the majority of its cluster was lost for good, for `bosun servers recover`.
//!
//! The running server checks that the others are gone ([`recovery_rules`]), notes in its identity that it shall go on alone, and starts
//! again. When it starts, [`go_on_alone`] forms a cluster of one server, which begins with everything that the old one had here. That
//! can be interrupted and begins again. docs/design/fencing.md says why no pod runs twice.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use std::{fmt, io};

use bosun_controllers::cron_job;
use bosun_core::cron::TimeZones;
use bosun_core::state::{Snapshot, encode_snapshot};
use bosun_core::volumes::lines;
use bosun_host::{Host, Listener};
use bosun_proto::api;
use bosun_raft::{LogEnd, Member, RaftSettings, ServerAddress, StateMachine, begin_alone, replay_all};
use futures::future::join_all;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until};

use super::data_keys::ServerDataKeys;
use super::identity::{LeftCluster, ServerIdentity, Stage};
use super::membership_loop::{MembershipLoop, ServerStop};
use super::recovery_rules::{self, Claim, OtherAnswer, OtherServer, Survivor};
use super::replaced_cluster::{replaced_message, replaces};
use super::{server_client, startup};
use crate::api::authentication::Authenticator;
use crate::config::Config;
use crate::replica::{Replica, ReplicatedState};

/// How long the answer has to reach the client before the server cuts all connections.
const ANSWER_TIME: Duration = Duration::from_millis(500);
/// The pause between two rounds of questions to the other servers, before this one goes on alone.
const ASK_PAUSE: Duration = Duration::from_secs(1);

/// What a running server needs for this.
pub(crate) struct ServerRecovery {
    host: Host,
    replica: Replica,
    identity: ServerIdentity,
    server: ServerAddress,
    /// The list it was started with.
    servers: Vec<String>,
    data_directory: PathBuf,
    /// For how long the server answers nobody when it starts.
    pause: Duration,
    ending: watch::Sender<Option<ServerStop>>,
}

impl ServerRecovery {
    pub(crate) fn new(host: &Host, config: &Config, membership_loop: &MembershipLoop) -> Self {
        Self {
            host: host.clone(),
            replica: membership_loop.replica.clone(),
            identity: membership_loop.identity.clone(),
            server: membership_loop.server.clone(),
            servers: membership_loop.servers.clone(),
            data_directory: config.data_directory.clone(),
            pause: config.nodes.longest().lost_after,
            ending: membership_loop.ending.clone(),
        }
    }

    /// Says what would happen if this server went on alone. Begins with that if the request names this server. An error says why that
    /// is refused, and what to do instead.
    pub(crate) async fn answer(&self, request: &api::RecoverRequest) -> Result<api::RecoverResponse, String> {
        let is_confirmed = !request.name.is_empty();
        if is_confirmed && request.name != self.server.name {
            return Err(format!(
                "this is server {}, not {}: run the command on the machine of the one that shall go on, or name its address with --server",
                self.server, request.name
            ));
        }
        let raft = self.replica.raft();
        let members = raft.members();
        let cluster = OldCluster {
            identity: &self.identity,
            address: &self.server.address,
            data_directory: &self.data_directory,
            members: &members.servers,
            servers: &self.servers,
            restores: Snapshot::restores_at(self.replica.snapshot().version()),
        };
        let others = cluster.ask_others(&self.host).await?;
        let survivor = Survivor {
            name: &self.server.name,
            is_led: raft.is_led(),
            applied_index: raft.status().applied_index.unwrap_or_default(),
        };
        recovery_rules::check(survivor, &others, request.force)?;
        let newest_change = raft.newest_change().await.map_err(|error| error.to_string())?;
        let overdue = cron_job::overdue(&self.replica.snapshot(), self.replica.now());
        if is_confirmed {
            self.begin().await?;
        }
        Ok(api::RecoverResponse {
            name: self.server.name.clone(),
            address: self.server.address.clone(),
            cluster_id: self.identity.cluster_id.clone(),
            others: others.into_iter().map(|other| other.server).collect(),
            newest_change,
            due_cron_jobs: overdue
                .iter()
                .map(|key| format!("{}/{}", key.namespace, key.name))
                .collect(),
            pause_ms: u64::try_from(self.pause.as_millis()).unwrap_or(u64::MAX),
        })
    }

    /// Notes that this server shall go on alone, and has it started again.
    async fn begin(&self) -> Result<(), String> {
        let mut identity = self.identity.clone();
        startup::save_stage(&self.host, &self.data_directory, &mut identity, Stage::Recovering).await?;
        tracing::warn!(server = %self.server, "starting again, to go on without the other servers");
        let ending = self.ending.clone();
        bosun_host::spawn(async move {
            sleep(ANSWER_TIME).await;
            ending.send_replace(Some(ServerStop::Restart));
        });
        Ok(())
    }
}

/// Forms a cluster of this server alone, if `identity` says so, and returns its new identity. The others reached it at `address`.
/// Meanwhile it describes itself, so that other survivors know what it does.
pub(super) async fn go_on_alone(
    config: &Config,
    host: &Host,
    answering: (&Arc<dyn Listener>, &Authenticator),
    data_keys: &ServerDataKeys,
    identity: ServerIdentity,
    address: &str,
) -> Result<ServerIdentity, String> {
    if identity.stage != Stage::Recovering {
        return Ok(identity);
    }
    let server = identity.as_member(address.to_owned(), data_keys.numbers());
    let settings = RaftSettings {
        data_keys: data_keys.subscribe(),
        storage: config.storage,
        ..RaftSettings::single(
            identity.server_id,
            server,
            startup::raft_directory(&config.data_directory),
        )
    };
    let (reading, stored) = (host.clone(), settings.clone());
    let read = move || read_state(&stored, &reading);
    let read = host.workers.run("recovery-read", read).await;
    let (end, state) = read.and_then(|read| read).map_err(|error| failed(&error))?;
    let description = api::DescribeResponse {
        version: config.version.clone(),
        cluster_id: identity.cluster_id.clone(),
        server_id: identity.server_id,
        // No member of the old cluster has such a high version. By that, others know that this server has begun to go on alone.
        resource_version: state.version(),
        name: identity.name.clone(),
        address: address.to_owned(),
        servers: config.servers.clone(),
        ..api::DescribeResponse::default()
    };
    let stored = StoredCluster { settings, end, state };
    let leaving = Box::pin(leave(config, host, identity, address, stored));
    startup::describe_during(host, answering, description, leaving).await
}

/// What a server has of the cluster that it leaves.
struct StoredCluster {
    settings: RaftSettings,
    end: LogEnd,
    /// With the versions that it has in the new cluster.
    state: Snapshot,
}

/// Leaves the old cluster, unless that works again or another survivor does the same.
async fn leave(
    config: &Config,
    host: &Host,
    mut identity: ServerIdentity,
    address: &str,
    StoredCluster { settings, end, state }: StoredCluster,
) -> Result<ServerIdentity, String> {
    let directory = &config.data_directory;
    let pause = config.nodes.longest().lost_after;
    tracing::warn!(
        ?pause,
        "going on alone; waiting until no node runs a pod that the lost servers have started and that must not run twice"
    );
    let cluster = OldCluster {
        identity: &identity,
        address,
        data_directory: directory,
        members: &end.members,
        servers: &config.servers,
        restores: Snapshot::restores_at(state.version()).saturating_sub(1),
    };
    let left = cluster.left();
    // If this was interrupted at its end, the directory names no other server any more, and there is no way back.
    let obstacle = if end.members.len() > 1 {
        let claim = Claim::new(state.version(), identity.server_id);
        cluster.find_obstacle(host, pause, claim).await?
    } else {
        sleep(pause).await;
        None
    };
    if let Some(why) = obstacle {
        tracing::warn!(why, "not going on alone");
        startup::save_stage(host, directory, &mut identity, Stage::Member).await?;
        return Ok(identity);
    }

    let cluster_id = host.entropy.uuid().to_string();
    let state = lines::begin(&state, &cluster_id);
    let writing = host.clone();
    let write = move || {
        begin_alone(
            &settings,
            &writing,
            &end,
            Box::new(move |out| encode_snapshot(&state, out)),
        )
    };
    let written = host.workers.run("recovery-write", write).await;
    written
        .map_err(|error| failed(&error))?
        .map_err(|error| failed(&error))?;
    let identity = ServerIdentity {
        cluster_id,
        stage: Stage::Member,
        left_cluster: Some(left),
        ..identity
    };
    startup::write(host, directory, &identity).await?;
    tracing::warn!("this server is a cluster of its own now, with everything that it had");
    Ok(identity)
}

fn failed(error: &dyn fmt::Display) -> String {
    format!("this server cannot go on alone: {error}. Nothing is lost; start it again when that is mended")
}

/// Reads everything that the directory has. The state gets versions that the lost servers have not given out.
fn read_state(settings: &RaftSettings, host: &Host) -> io::Result<(LogEnd, Snapshot)> {
    let (mut machine, _) = ReplicatedState::new(TimeZones::default());
    let end = replay_all(settings, host, &mut machine)?;
    let mut encoded = Vec::<u8>::new();
    let encode = machine.snapshot();
    encode(&mut encoded)?;
    let state = Snapshot::decode_backup(&mut encoded.as_slice()).map_err(io::Error::other)?;
    Ok((end, state))
}

/// The cluster that a server may leave to go on alone.
struct OldCluster<'a> {
    identity: &'a ServerIdentity,
    /// Where the others reach this server.
    address: &'a str,
    data_directory: &'a Path,
    /// The members that this server knows.
    members: &'a [Member],
    /// The list with which this server was started. It may name servers that have moved or joined while this one was cut off.
    servers: &'a [String],
    /// How many times it has begun with a backup, or with what one server had.
    restores: u64,
}

impl OldCluster<'_> {
    /// Where the other servers may be.
    fn addresses(&self) -> BTreeSet<String> {
        let members = self.members.iter().map(|member| &member.server.address);
        let addresses = members.chain(self.servers);
        addresses
            .filter(|address| *address != self.address)
            .cloned()
            .collect()
    }

    /// What this server notes of the cluster when it leaves it.
    fn left(&self) -> LeftCluster {
        LeftCluster {
            cluster_id: self.identity.cluster_id.clone(),
            addresses: self.addresses(),
        }
    }

    /// Asks the other servers for as long as `pause`, and once more after it. Returns why this server, which has this claim, must stay in
    /// the cluster, if it must.
    async fn find_obstacle(
        &self,
        host: &Host,
        pause: Duration,
        own: Claim,
    ) -> Result<Option<String>, String> {
        let end = Instant::now() + pause;
        let mut winner = None;
        loop {
            let is_last = Instant::now() >= end;
            let others = self.ask_others(host).await?;
            // It counts from then on: while it starts as a cluster of its own, it does not answer.
            winner = winner.or_else(|| recovery_rules::winner(&others, own).map(str::to_owned));
            if is_last {
                // With enough of the others, there would be two clusters.
                return Ok(if recovery_rules::can_work(&others) {
                    Some("enough servers of the cluster answer again".to_owned())
                } else {
                    winner.map(|server| format!("{server} does, and has the same changes or newer ones"))
                });
            }
            sleep_until(end.min(Instant::now() + ASK_PAUSE)).await;
        }
    }

    /// Asks the other servers what they say about themselves. The error says that another server goes on already.
    async fn ask_others(&self, host: &Host) -> Result<Vec<OtherServer>, String> {
        let addresses = self.addresses();
        let answers = addresses
            .iter()
            .map(|address| server_client::describe(&host.network, address));
        let answers = join_all(answers).await;
        let mut by_id = BTreeMap::new();
        for (address, answer) in addresses.iter().zip(answers) {
            let Ok(other) = answer else { continue };
            if replaces(&other, &self.identity.cluster_id, self.restores) {
                return Err(replaced_message(self.identity, self.data_directory, address));
            }
            // After a server was replaced, its address may belong to one of another cluster.
            if other.cluster_id == self.identity.cluster_id && other.server_id != self.identity.server_id {
                by_id.insert(other.server_id, other);
            }
        }
        let answer = |other: &api::DescribeResponse| OtherAnswer {
            has_leader: other.leader_id != 0,
            applied_index: other.applied_index,
            claim: (Snapshot::restores_at(other.resource_version) > self.restores)
                .then(|| Claim::new(other.resource_version, other.server_id)),
        };
        let members = self.members.iter();
        let known = members.filter(|member| member.server_id != self.identity.server_id);
        let mut others: Vec<OtherServer> = known
            .map(|member| OtherServer {
                server: member.server.to_string(),
                voter: member.voter,
                answer: by_id.remove(&member.server_id).as_ref().map(answer),
            })
            .collect();
        others.extend(by_id.values().map(|other| OtherServer {
            server: format!("{} ({})", other.name, other.address),
            voter: true,
            answer: Some(answer(other)),
        }));
        Ok(others)
    }
}
