//! Extends the lease while the control plane has no leader, if a majority of the servers confirms that.
//!
//! Asks the servers in rounds, and decides which responses count together. docs/design/fencing.md explains why that is
//! safe.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bosun_host::Host;
use bosun_proto::node::node_agents_client::NodeAgentsClient;
use bosun_proto::node::{LeaderContactRequest, LeaderContactResponse};
use futures::stream::{FuturesUnordered, StreamExt};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};
use tonic::transport::Channel;

use crate::session::Sessions;
use crate::session::known_servers::{KnownServers, ServerList};
use crate::session::lease::SharedLease;
use crate::session::paused_pods::PausedPods;
use crate::session::server_clients::{ClientsByAddress, ServerClients, dial};

/// How long one round takes. Later responses do not count.
pub const ROUND_MAX: Duration = Duration::from_secs(1);
/// How long connections are kept after the last round. Thousands of agents would otherwise stay connected to all servers.
const CONNECTIONS_IDLE_MAX: Duration = Duration::from_secs(10);

/// Whether the responses of one round prove that no leader was in contact with its majority since the round began:
/// a majority of one set of voters knows no leader. While the voters change, that takes a majority of the old set
/// and of the new one.
pub fn majority_knows_no_leader<'a>(answers: impl IntoIterator<Item = &'a LeaderContactResponse>) -> bool {
    // Grouped by voters: the log entry that defined them, and their sets.
    let mut groups: BTreeMap<_, BTreeSet<u64>> = BTreeMap::new();
    for answer in answers.into_iter().filter(|answer| answer.knows_no_leader) {
        if let Some(voters) = &answer.voters {
            let sets: Vec<Vec<u64>> = voters.sets.iter().map(|set| set.server_ids.clone()).collect();
            let made_by = (voters.term, voters.leader_id, voters.index);
            groups
                .entry((made_by, sets))
                .or_default()
                .insert(answer.server_id);
        }
    }
    groups.iter().any(|((_, sets), confirming)| {
        let is_majority = |set: &Vec<u64>| {
            let voters: BTreeSet<u64> = set.iter().copied().collect();
            !voters.is_empty() && voters.intersection(confirming).count() * 2 > voters.len()
        };
        !sets.is_empty() && sets.iter().all(is_majority)
    })
}

/// Asks the servers whether there is a leader.
///
/// Asks over the connections that the agent has anyway. In a large cluster, it opens others only after a server has said that it knows no
/// leader. There, most leases get old because the servers are busy, and handshakes of all agents with all servers would keep them so.
pub(crate) struct LeaderQuestions {
    host: Host,
    servers: watch::Receiver<ServerList>,
    sessions: Sessions,
    /// Those of detours and of attempts to join.
    borrowed_clients: watch::Receiver<ClientsByAddress>,
    own_clients: ClientsByAddress,
}

impl LeaderQuestions {
    pub(crate) fn new(
        host: &Host,
        servers: &KnownServers,
        sessions: &Sessions,
        clients: &ServerClients,
    ) -> Self {
        Self {
            host: host.clone(),
            servers: servers.subscribe(),
            sessions: sessions.clone(),
            borrowed_clients: clients.subscribe(),
            own_clients: BTreeMap::new(),
        }
    }

    /// Asks whenever the lease gets old and there are fenced pods. Once the lease has expired, asks about the paused pods instead.
    /// Runs as long as the agent.
    pub(crate) async fn keep_extending(mut self, shared_lease: Arc<SharedLease>, mut paused: PausedPods) {
        let mut lease = shared_lease.subscribe();
        let mut is_needed = shared_lease.needed_flag().subscribe();
        let mut asked_at = Instant::now();
        loop {
            if asked_at.elapsed() > CONNECTIONS_IDLE_MAX {
                self.own_clients.clear();
            }
            let now = shared_lease.now();
            let valid = lease.borrow_and_update().filter(|lease| lease.is_valid_at(now));
            let wait = valid.map(|lease| {
                shared_lease
                    .extension_due_at(lease)
                    .saturating_duration_since(now)
            });
            // The waits for changes cannot fail, because `shared_lease` has the senders.
            match wait {
                None => tokio::select! {
                    _ = lease.changed() => {}
                    () = paused.due() => {
                        asked_at = Instant::now();
                        paused.ask(self.all_clients()).await;
                    }
                },
                Some(wait) if !wait.is_zero() => drop(timeout(wait, lease.changed()).await),
                Some(_) if !*is_needed.borrow_and_update() => tokio::select! {
                    _ = is_needed.changed() => {}
                    _ = lease.changed() => {}
                },
                Some(_) => {
                    asked_at = Instant::now();
                    self.run_round(&shared_lease).await;
                }
            }
        }
    }

    /// Extends the lease, or else returns when the next round may begin.
    async fn run_round(&mut self, lease: &SharedLease) {
        let began = lease.now();
        let is_confirmed = timeout(ROUND_MAX, self.ask(lease)).await.unwrap_or(false);
        if is_confirmed && lease.now() - began <= ROUND_MAX {
            tracing::debug!("a majority of the servers confirms that there is no leader; extended the lease");
            lease.extend_without_leader(began);
        } else {
            sleep(ROUND_MAX.saturating_sub(lease.now() - began)).await;
        }
    }

    /// Returns true as soon as a majority confirms that there is no leader.
    async fn ask(&mut self, lease: &SharedLease) -> bool {
        let addresses = self.servers.borrow().addresses.clone();
        self.own_clients.retain(|address, _| addresses.contains(address));
        let (mut calls, mut unconnected) = (FuturesUnordered::new(), Vec::new());
        for address in addresses {
            match self.existing_client(&address) {
                Some(client) => calls.push(ask_server(client)),
                None if lease.is_patient() => unconnected.push(address),
                None => calls.extend(self.connect(address).map(ask_server)),
            }
        }
        let mut confirmations = Vec::new();
        while let Some(answer) = calls.next().await {
            let Some(answer) = answer.filter(|answer| answer.knows_no_leader) else {
                continue;
            };
            confirmations.push(answer);
            if majority_knows_no_leader(&confirmations) {
                return true;
            }
            let clients = unconnected.drain(..).filter_map(|address| self.connect(address));
            calls.extend(clients.map(ask_server));
        }
        false
    }

    fn all_clients(&mut self) -> Vec<NodeAgentsClient<Channel>> {
        let addresses = self.servers.borrow().addresses.clone();
        let client = |address: String| self.existing_client(&address).or_else(|| self.connect(address));
        addresses.into_iter().filter_map(client).collect()
    }

    fn existing_client(&self, address: &str) -> Option<NodeAgentsClient<Channel>> {
        let own = self.own_clients.get(address).cloned();
        own.or_else(|| self.borrowed_clients.borrow().get(address).cloned())
            .or_else(|| {
                let session = self.sessions.borrow();
                let session = session.as_ref().filter(|session| *session.server == *address)?;
                Some(session.client.clone())
            })
    }

    fn connect(&mut self, address: String) -> Option<NodeAgentsClient<Channel>> {
        let client = dial(&self.host, &address)
            .inspect_err(|status| tracing::debug!(%address, %status, "cannot be asked"))
            .ok()?;
        self.own_clients.insert(address, client.clone());
        Some(client)
    }
}

/// What a server knows about the leader; `None` if the call fails.
pub(crate) async fn ask_server(mut client: NodeAgentsClient<Channel>) -> Option<LeaderContactResponse> {
    let request = LeaderContactRequest {
        round_ms: i64::try_from(ROUND_MAX.as_millis()).unwrap_or(i64::MAX),
        ..LeaderContactRequest::default()
    };
    let answer = client.leader_contact(request).await;
    let answer = answer.inspect_err(|status| tracing::trace!(%status, "no answer about leaders"));
    Some(answer.ok()?.into_inner())
}

#[cfg(test)]
mod tests {
    use bosun_proto::node::{VoterSet, Voters};

    use super::*;

    /// A response of server `server_id`, which knows no leader and whose voters were defined by entry `index`.
    fn answer(server_id: u64, index: u64, sets: &[&[u64]]) -> LeaderContactResponse {
        let sets = sets
            .iter()
            .map(|set| VoterSet {
                server_ids: set.to_vec(),
            })
            .collect();
        LeaderContactResponse {
            server_id,
            knows_no_leader: true,
            leads: false,
            replaced_uids: Vec::new(),
            voters: Some(Voters {
                term: 1,
                leader_id: 1,
                index,
                sets,
            }),
        }
    }

    #[test]
    fn only_a_majority_of_one_set_of_voters_counts() {
        let three: &[&[u64]] = &[&[1, 2, 3]];
        let one = answer(1, 5, three);
        let two = answer(2, 5, three);
        assert!(!majority_knows_no_leader([]));
        assert!(!majority_knows_no_leader([&one]));
        assert!(
            !majority_knows_no_leader([&one, &one]),
            "one server, reached twice"
        );
        assert!(majority_knows_no_leader([&one, &two]));
        let knows = LeaderContactResponse {
            knows_no_leader: false,
            ..two.clone()
        };
        assert!(!majority_knows_no_leader([&one, &knows]));
        assert!(
            !majority_knows_no_leader([&one, &answer(2, 6, three)]),
            "the same voters, but made by another entry"
        );
        assert!(!majority_knows_no_leader([
            &one,
            &answer(2, 5, &[&[1, 2, 3, 4, 5]])
        ]));
        assert!(
            !majority_knows_no_leader([&one, &answer(4, 5, three)]),
            "4 has no vote"
        );
        let five: &[&[u64]] = &[&[1, 2, 3, 4, 5]];
        assert!(!majority_knows_no_leader([
            &answer(1, 5, five),
            &answer(2, 5, five)
        ]));
        assert!(majority_knows_no_leader([
            &answer(1, 5, five),
            &answer(2, 5, five),
            &answer(5, 5, five)
        ]));
        let without = LeaderContactResponse { voters: None, ..one };
        assert!(!majority_knows_no_leader([&without, &without]));
        assert!(
            !majority_knows_no_leader([&answer(1, 0, &[])]),
            "a server of no cluster"
        );
        assert!(!majority_knows_no_leader([&answer(1, 0, &[&[]])]));
    }

    #[test]
    fn while_voters_change_both_majorities_are_needed() {
        let joint: &[&[u64]] = &[&[1, 2, 3], &[3, 4, 5]];
        let of = |ids: &[u64]| ids.iter().map(|id| answer(*id, 9, joint)).collect::<Vec<_>>();
        assert!(!majority_knows_no_leader(&of(&[1, 2])));
        assert!(!majority_knows_no_leader(&of(&[1, 2, 3])));
        assert!(majority_knows_no_leader(&of(&[1, 3, 4])));
        assert!(majority_knows_no_leader(&of(&[2, 1, 4, 5])));
    }
}
