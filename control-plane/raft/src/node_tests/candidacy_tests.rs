//! Who leads next if a follower has the log, but has not applied it yet.

use super::*;

/// So many commands make an entry that another thread applies, so raft goes on while it is held.
const LARGE: u64 = 10_000;

/// Three servers that have applied one command. Returns the leader, the follower that times out first, and the other follower.
async fn start_with_one_slow_timer() -> (Cluster, u64, u64, u64) {
    let cluster = Cluster::start(|settings| match settings.server_id {
        3 => RaftSettings {
            election_timeout_min: Duration::from_secs(1),
            election_timeout_max: Duration::from_secs(2),
            ..settings
        },
        _ => settings,
    })
    .await;
    cluster.propose(0).await;
    cluster.converge(1).await;
    let leader = cluster.leader().await;
    let mut followers = (1..=3).filter(|id| *id != leader);
    let (first, other) = (followers.next().unwrap(), followers.next().unwrap());
    (cluster, leader, first, other)
}

/// Commits a large entry that this server does not apply. All running servers know that it is committed.
async fn leave_behind(cluster: &Cluster, behind: u64) -> HeldMachine {
    let held = HeldMachine::new(&cluster.running[&behind].seen);
    cluster.propose_all(1..LARGE).await;
    let committed = cluster.running[&cluster.leader().await]
        .node
        .status()
        .applied_index;
    for member in cluster.running.values() {
        let wait = member.node.inner.raft.wait(Some(TEST_TIMEOUT));
        let knowing = wait.metrics(|it| it.local_committed.map(|id| id.index) >= committed, "commit");
        knowing.await.unwrap();
    }
    held
}

#[tokio::test]
async fn a_server_that_has_not_applied_its_log_leaves_the_lead_to_another() {
    let (mut cluster, leader, behind, other) = start_with_one_slow_timer().await;
    let held = leave_behind(&cluster, behind).await;
    cluster.stop(leader).await;
    assert_eq!(cluster.leader().await, other);
    cluster.propose(LARGE).await;
    drop(held);
    cluster.converge(LARGE + 1).await;
}

#[tokio::test]
async fn a_server_with_the_longest_log_leads_once_it_has_applied_it() {
    let (mut cluster, leader, behind, other) = start_with_one_slow_timer().await;
    cluster.stop(other).await;
    let held = leave_behind(&cluster, behind).await;
    cluster.stop(leader).await;
    cluster.restart(other).await;
    drop(held);
    assert_eq!(cluster.leader().await, behind);
    cluster.converge(LARGE).await;
}
