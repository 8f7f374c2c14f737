//! Servers that are removed or replaced.

use super::*;
use crate::cluster::membership_changes::{self, MembershipError};

impl World {
    /// Has the leader remove a server.
    async fn remove(&self, name: &str) {
        loop {
            self.until("a leader", |world| world.leader().is_some()).await;
            let leader = self.leader().unwrap();
            match membership_changes::remove(&self.running[&leader].replica, name, 0).await {
                Ok(_) => return,
                Err(MembershipError::NotLeader(Some(_))) => {}
                Err(refused) => panic!("{refused:?}"),
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_dead_server_is_replaced_under_its_name_and_a_living_one_is_not() {
    let mut world = World::of_three().await;
    world.write().await;
    let (victim, before) = (world.follower(), 3);
    let number = world.number(&victim);
    let twin = Config {
        advertise: Some(address("d")),
        listen: address("d").parse().unwrap(),
        ..World::config(&victim, "a b c")
    };
    let refused = refusal(world.begin_with("d", twin).await);
    assert!(refused.contains("is alive at"), "{refused}");

    world.stop(&victim).await;
    world.disks.remove(&victim);
    world.start(&victim, "a b c").await;
    world.until_voters("a b c").await;
    assert!(
        world.number(&victim) > number.max(before),
        "a number is not used twice"
    );
    world.write().await;
    world.until_equal().await;
    // The new server votes: writing continues when another one stops.
    let other = ["a", "b", "c"].into_iter().find(|name| *name != victim).unwrap();
    world.stop(other).await;
    world.write().await;
    world.until_equal().await;
}

#[tokio::test(start_paused = true)]
async fn a_removed_server_stops_by_itself_and_does_not_come_back_on_its_directory() {
    let mut world = World::of_three().await;
    let leader = world.leader().unwrap();
    // A leader that is removed hands over the lead first.
    world.remove(&leader).await;
    assert_ne!(world.leader(), Some(leader.clone()));
    let why = timeout(TEST_TIMEOUT, world.running[&leader].failed())
        .await
        .unwrap();
    assert!(
        why.contains("was removed from the cluster") && why.contains("move its data directory"),
        "{why}"
    );
    world.stop(&leader).await;
    world.write().await;
    world.until_equal().await;
    // For a minute after their start, servers ask all others whether their cluster was replaced.
    sleep(Duration::from_mins(1)).await;
    let before = world.network.dialled(&address(&leader));
    sleep(Duration::from_secs(30)).await;
    assert_eq!(
        world.network.dialled(&address(&leader)),
        before,
        "somebody still calls it"
    );

    let refused = refusal(world.begin(&leader, "a b c").await);
    assert!(refused.contains("was removed from the cluster"), "{refused}");
    world.disks.remove(&leader);
    world.start(&leader, "a b c").await;
    world.until_voters("a b c").await;
}

#[tokio::test(start_paused = true)]
async fn a_server_that_was_away_when_it_was_removed_learns_of_it() {
    let mut world = World::of_three().await;
    let (leader, victim) = (world.leader().unwrap(), world.follower());
    world.stop(&victim).await;
    world.remove(&victim).await;
    world.start(&victim, "a b c").await;
    let why = timeout(TEST_TIMEOUT, world.running[&victim].failed())
        .await
        .unwrap();
    assert!(why.contains("was removed from the cluster"), "{why}");
    let leadership = world.leadership(&leader);
    assert!(leadership.leader, "it disturbed the leader");
}
