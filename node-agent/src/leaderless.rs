//! Extends the lease while the control plane has no leader, if a majority of the servers confirms that.
//!
//! Asks all servers in rounds, and decides which responses count together. docs/fencing.md explains why that is
//! safe.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bosun_client::endpoint::channel;
use bosun_host::Host;
use bosun_proto::node::node_agents_client::NodeAgentsClient;
use bosun_proto::node::{LeaderContactRequest, LeaderContactResponse};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};
use tonic::transport::Channel;

use crate::known_servers::ServerList;
use crate::lease::{Lease, SharedLease};

/// How long one round takes. Later responses do not count.
pub const ROUND_MAX: Duration = Duration::from_secs(1);
/// Re-check the clock at least this often. Timers pause while the machine is suspended; leases do not.
const SLEEP_MAX: Duration = Duration::from_secs(1);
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

/// Starts the task that asks the servers whenever the lease gets old and there are fenced pods.
pub(crate) fn extend_without_leader(
    tasks: &mut JoinSet<()>,
    host: Host,
    lease: Arc<SharedLease>,
    servers: watch::Receiver<ServerList>,
) {
    bosun_host::spawn_in(tasks, keep_extending(host, lease, servers));
}

async fn keep_extending(host: Host, shared_lease: Arc<SharedLease>, servers: watch::Receiver<ServerList>) {
    let mut lease = shared_lease.subscribe();
    let is_needed = shared_lease.needed_flag();
    let mut clients = BTreeMap::new();
    let mut asked_at = Instant::now();
    loop {
        if asked_at.elapsed() > CONNECTIONS_IDLE_MAX {
            clients.clear();
        }
        let running = lease
            .borrow_and_update()
            .filter(|lease| lease.is_valid_at(shared_lease.now()));
        let wait = running.map(|lease: Lease| {
            shared_lease
                .extension_due_at(lease)
                .saturating_duration_since(shared_lease.now())
        });
        match wait {
            // There is no lease to extend.
            None => {
                if lease.changed().await.is_err() {
                    return;
                }
            }
            Some(wait) if !wait.is_zero() || !is_needed.load(Ordering::Relaxed) => {
                let wait = if wait.is_zero() { SLEEP_MAX } else { wait };
                tokio::select! {
                    () = sleep(wait.min(SLEEP_MAX)) => {}
                    changed = lease.changed() => if changed.is_err() { return },
                }
            }
            Some(_) => {
                asked_at = Instant::now();
                let began = shared_lease.now();
                let addresses = servers.borrow().addresses.clone();
                if ask(&host, &addresses, &mut clients).await && shared_lease.now() - began <= ROUND_MAX {
                    tracing::debug!(
                        "a majority of the servers confirms that there is no leader; extended the lease"
                    );
                    shared_lease.extend_without_leader(began);
                } else {
                    let rest = ROUND_MAX.saturating_sub(shared_lease.now() - began);
                    sleep(rest).await;
                }
            }
        }
    }
}

/// Runs one round. Returns true as soon as a majority confirms that there is no leader.
async fn ask(
    host: &Host,
    addresses: &[String],
    clients: &mut BTreeMap<String, NodeAgentsClient<Channel>>,
) -> bool {
    clients.retain(|address, _| addresses.contains(address));
    let mut calls = JoinSet::new();
    for address in addresses {
        if !clients.contains_key(address) {
            match channel(Arc::clone(&host.network), std::slice::from_ref(address)) {
                Ok(channel) => {
                    clients.insert(address.clone(), NodeAgentsClient::new(channel));
                }
                Err(error) => {
                    tracing::debug!(%address, %error, "cannot be asked");
                    continue;
                }
            }
        }
        let Some(mut client) = clients.get(address).cloned() else {
            continue;
        };
        let request = LeaderContactRequest {
            round_ms: i64::try_from(ROUND_MAX.as_millis()).unwrap_or(i64::MAX),
        };
        bosun_host::spawn_in(&mut calls, async move { client.leader_contact(request).await });
    }
    let mut answers = Vec::new();
    let all = async {
        while let Some(answer) = calls.join_next().await {
            match answer {
                Ok(Ok(answer)) => answers.push(answer.into_inner()),
                Ok(Err(status)) => tracing::trace!(%status, "no answer about leaders"),
                Err(error) => tracing::debug!(%error, "a question was not asked"),
            }
            if majority_knows_no_leader(&answers) {
                return true;
            }
        }
        false
    };
    timeout(ROUND_MAX, all).await.unwrap_or(false)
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
