//! Keeps the membership up to date while a server runs. The leader completes changes that were begun. Every other
//! server checks that it is still a member, and that the others know its address and what it can read.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use bosun_host::Host;
use bosun_proto::api;
use bosun_raft::{LogFault, ServerAddress};
use tokio::sync::watch;
use tokio::time::Instant;

use super::data_keys::ServerDataKeys;
use super::identity::{ServerIdentity, Stage};
use super::left_cluster::{find_revival, yielded_message};
use super::membership_changes::{self, JoinOutcome};
use super::outage_watch::watch_outages;
use super::replaced_cluster::{find_replacement, replaced_message};
use super::server_client::{self, JoinError};
use super::silent_servers::SilentServers;
use super::state_comparison::StateComparison;
use super::stopped_servers::watch_stopped_servers;
use super::{membership_rules, peers, quarantine, rejoin, startup, text_file};
use crate::replica::Replica;

/// How often the leader checks whether a learner has caught up.
const LOOK_INTERVAL: Duration = Duration::from_millis(100);
/// How often a follower asks whether it is still a member. A removed server runs at most this long.
const CHECK_IN_INTERVAL: Duration = Duration::from_secs(2);
/// The same while the others do not know what is true of this server: its name, its address and what it can read.
const CHECK_IN_SOON: Duration = Duration::from_millis(200);

/// The state of the loop.
pub(crate) struct MembershipLoop {
    pub(crate) replica: Replica,
    /// The version of the program.
    pub(crate) version: String,
    pub(crate) host: Host,
    pub(crate) identity: ServerIdentity,
    /// This server's name, current address, and what it can read.
    pub(crate) server: ServerAddress,
    pub(crate) data_keys: ServerDataKeys,
    /// The list it was started with.
    pub(crate) servers: Vec<String>,
    pub(crate) data_directory: PathBuf,
    /// Why the leader refused this server last. Logged only once.
    pub(crate) refused_because: String,
    /// Set when this server must not go on as it is.
    pub(crate) ending: watch::Sender<Option<ServerStop>>,
}

/// Why a server must not go on as it is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ServerStop {
    /// The cluster has removed it, another cluster has its place, or it cannot save a fault of its data. Contains the message for the user.
    Removed(String),
    /// It has to start again: to go on alone, to join again, or to serve nothing.
    Restart,
}

impl MembershipLoop {
    /// Runs until it is dropped, or until this server must not go on.
    pub(crate) async fn run(mut self) {
        let replacement = find_replacement(
            self.replica.clone(),
            Arc::clone(&self.host.network),
            self.identity.cluster_id.clone(),
            self.other_addresses().collect(),
        );
        let revival = find_revival(
            self.replica.clone(),
            Arc::clone(&self.host.network),
            self.identity.clone(),
        );
        let outages = watch_outages(
            self.replica.clone(),
            Arc::clone(&self.host.network),
            self.identity.cluster_id.clone(),
        );
        let comparison = StateComparison {
            replica: self.replica.clone(),
            host: self.host.clone(),
            cluster_id: self.identity.cluster_id.clone(),
            version: self.version.clone(),
        };
        let stopped_servers = watch_stopped_servers(self.replica.clone(), Arc::clone(&self.host.network));
        let (replica, directory) = (self.replica.clone(), self.data_directory.clone());
        tokio::select! {
            biased;
            fault = replica.raft().log_fault() => match fault {
                LogFault::Lost(evidence) => self.restart_with(&rejoin::marker(&directory), evidence).await,
                LogFault::Contradicted(evidence) => self.restart_with(&quarantine::marker(&directory), evidence).await,
            },
            evidence = Box::pin(comparison.until_outvoted()) => {
                self.restart_with(&quarantine::marker(&directory), evidence).await;
            }
            () = stopped_servers => {}
            Some(address) = replacement => {
                let message = replaced_message(&self.identity, &self.data_directory, &address);
                self.ending.send_replace(Some(ServerStop::Removed(message)));
            }
            Some(address) = revival => {
                let message = yielded_message(&self.identity, &self.data_directory, &address);
                self.end(Stage::Yielded, message).await;
            }
            () = outages => {}
            () = self.update_membership() => {}
        }
    }

    /// Runs until it is dropped, or until this server is removed.
    async fn update_membership(&mut self) {
        let mut seen_before = None;
        let mut silent = SilentServers::default();
        let mut check_in_at = Instant::now();
        let mut saved_peers = None;
        loop {
            let leadership = self.replica.leadership().borrow().clone();
            if leadership.leader {
                let members = self.replica.raft().members();
                let last_index = members.last_index;
                let led = leadership.since.map_or(Duration::ZERO, |since| since.elapsed());
                silent.update(&members, led);
                if let Some(caught_up_at) = seen_before
                    && let Some(step) = membership_rules::next_change(&members, caught_up_at)
                {
                    tracing::info!(%step, "changing the members of the cluster");
                    if let Err(error) = self.replica.raft().change_members(&members, step).await {
                        tracing::warn!(%error, "cannot change the members of the cluster");
                    }
                    // At once: if this server's log is damaged from now on, a new voter has the data.
                    self.save_peers(&mut saved_peers).await;
                }
                seen_before = Some(last_index);
            } else {
                seen_before = None;
                silent = SilentServers::default();
            }
            if self.identity.stage == Stage::Gathering {
                self.accept_writes_with_majority().await;
            }
            // The leader has just added a data key.
            let has_new_key = self.data_keys.numbers() != self.server.data_keys;
            if has_new_key || Instant::now() >= check_in_at {
                self.save_peers(&mut saved_peers).await;
                self.update_data_keys().await;
                if self.confirm_membership().await == Some(JoinOutcome::Removed) {
                    let message = startup::removed_message(&self.identity, &self.data_directory);
                    self.end(Stage::Removed, message).await;
                    return;
                }
                let known = self.replica.raft().members();
                let known = known.find(self.identity.server_id).map(|member| &member.server);
                let pause = if known == Some(&self.server) {
                    CHECK_IN_INTERVAL
                } else {
                    CHECK_IN_SOON
                };
                check_in_at = Instant::now() + pause;
            }
            tokio::time::sleep(LOOK_INTERVAL).await;
        }
    }

    /// Saves the addresses of the other voters, unless they are those in `saved`.
    async fn save_peers(&self, saved: &mut Option<BTreeSet<String>>) {
        let (members, own) = (self.replica.raft().members(), self.identity.server_id);
        let others = members.voters().filter(|voter| voter.server_id != own);
        let peers: BTreeSet<String> = others.map(|voter| voter.server.address.clone()).collect();
        // A server that has just joined does not know the members yet.
        if members.servers.is_empty() || saved.as_ref() == Some(&peers) {
            return;
        }
        match peers::save(&self.host, &self.data_directory, &peers).await {
            Ok(()) => *saved = Some(peers),
            Err(error) => tracing::warn!(%error, "cannot save the addresses of the other servers"),
        }
    }

    /// Gets the data keys that are to be used next, and forgets those that nothing here needs. Then this server can say which
    /// ones it has.
    async fn update_data_keys(&mut self) {
        let raft = self.replica.raft();
        if let Some(only) = raft.only_data_key() {
            self.data_keys.forget_older(only).await;
        }
        self.data_keys
            .fetch_new(&self.host.network, &raft.members())
            .await;
        self.server.data_keys = self.data_keys.numbers();
    }

    /// Accepts writes as soon as a majority of the list votes. From then on, acknowledged writes survive the loss of
    /// any single server.
    async fn accept_writes_with_majority(&mut self) {
        let members = self.replica.raft().members();
        if !members.settled || members.voters().count() < self.servers.len() / 2 + 1 {
            return;
        }
        match startup::save_stage(
            &self.host,
            &self.data_directory,
            &mut self.identity,
            Stage::Member,
        )
        .await
        {
            Ok(()) => self.replica.accept_writes(),
            Err(error) => tracing::error!(%error, "cannot save that the cluster is formed"),
        }
    }

    /// Asks the leader whether this server is a member; `None` if no server could tell.
    async fn confirm_membership(&mut self) -> Option<JoinOutcome> {
        let leadership = self.replica.leadership().borrow().clone();
        let number = self.identity.server_id;
        if leadership.leader {
            let known = self.replica.raft().members();
            if known
                .find(number)
                .is_some_and(|member| member.server == self.server)
            {
                return Some(JoinOutcome::Member(number));
            }
            return membership_changes::join(&self.replica, Some(number), self.server.clone())
                .await
                .ok();
        }
        let request = api::JoinServerRequest {
            cluster_id: self.identity.cluster_id.clone(),
            server_id: number,
            name: self.server.name.clone(),
            address: self.server.address.clone(),
            entry_format: self.server.entry_format,
            data_keys: self.server.data_keys.clone(),
        };
        let leader = leadership.current.map(|leader| leader.server.address);
        let leader = leader.filter(|address| *address != self.server.address);
        let addresses: Vec<String> = leader.into_iter().chain(self.other_addresses()).collect();
        match server_client::join(&self.host.network, &addresses, &request).await {
            Ok(answer) if answer.removed => Some(JoinOutcome::Removed),
            Ok(answer) => Some(JoinOutcome::Member(answer.server_id)),
            Err(JoinError::Refused(why)) => {
                if self.refused_because != why {
                    tracing::warn!(%why, "the leader refuses this server as a member");
                    self.refused_because = why;
                }
                None
            }
            Err(JoinError::TryLater(why)) => {
                tracing::debug!(%why, "cannot ask the leader whether this server is still a member");
                self.learn_addresses().await;
                None
            }
        }
    }

    /// Where the other members were last, and where the list that this server was started with has them.
    fn other_addresses(&self) -> impl Iterator<Item = String> {
        let members = self.replica.raft().members().servers.into_iter();
        members
            .map(|member| member.server.address)
            .chain(self.servers.iter().cloned())
            .filter(move |address| *address != self.server.address)
    }

    /// Without a leader, servers that have new addresses cannot agree on them. The list with which this server was
    /// started has the addresses.
    async fn learn_addresses(&self) {
        for address in self
            .servers
            .iter()
            .filter(|address| **address != self.server.address)
        {
            let Ok(described) = server_client::describe(&self.host.network, address).await else {
                continue;
            };
            if described.cluster_id == self.identity.cluster_id
                && described.server_id != self.identity.server_id
            {
                self.replica.raft().learn_address(described.server_id, address);
            }
        }
    }

    /// Has this server started again, after writing the evidence to the file that tells the next start what is wrong with the data.
    async fn restart_with(&self, marker: &Path, evidence: String) {
        tracing::error!(
            evidence,
            "this server stops serving, because its data contradicts its cluster"
        );
        let stop = match text_file::write(&self.host, marker, format!("{evidence}\n")).await {
            Ok(()) => ServerStop::Restart,
            Err(error) => ServerStop::Removed(format!("{evidence}, and {error}")),
        };
        self.ending.send_replace(Some(stop));
    }

    /// Ends this server, and notes why it must not simply start again.
    async fn end(&mut self, stage: Stage, message: String) {
        let written = startup::save_stage(&self.host, &self.data_directory, &mut self.identity, stage).await;
        if let Err(error) = written {
            tracing::error!(%error, "cannot save why this server must not start again");
        }
        self.ending.send_replace(Some(ServerStop::Removed(message)));
    }
}
