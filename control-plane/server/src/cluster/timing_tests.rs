//! Servers with slow disks, far from each other, or with a wrong clock.

use bosun_host::Clock;
use bosun_proto::Time;
use bosun_proto::access_v1::Invitation;
use bosun_proto::core_v1::Event;
use bosun_raft::ClockVerdict;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::*;

/// The wall clocks of all machines. They run with tokio's clock, also while a server is stopped.
#[derive(Clone)]
pub(super) struct WallClocks {
    start: Instant,
    ahead: Arc<Mutex<BTreeMap<String, Duration>>>,
}

impl WallClocks {
    pub(super) fn new() -> Self {
        Self {
            start: Instant::now(),
            ahead: Arc::default(),
        }
    }

    pub(super) fn of(&self, machine: &str) -> Arc<dyn Clock> {
        Arc::new(MachineClock(self.clone(), machine.to_owned()))
    }

    fn set_ahead(&self, machine: &str, ahead: Duration) {
        self.ahead.lock().insert(machine.to_owned(), ahead);
    }

    fn truth(&self) -> WallTime {
        WallTime::UNIX_EPOCH + self.start.elapsed()
    }
}

struct MachineClock(WallClocks, String);

impl Clock for MachineClock {
    fn wall(&self) -> WallTime {
        let ahead = self.0.ahead.lock().get(&self.1).copied();
        self.0.truth() + ahead.unwrap_or_default()
    }
}

impl World {
    fn set_sync_time(&self, name: &str, time: Duration) {
        self.disks[name].set_sync_times(move || time);
    }

    /// Cuts the leader off, and returns how long it takes until another server leads.
    async fn fail_over(&mut self) -> Duration {
        self.write().await;
        self.until_equal().await;
        let old = self.leader().unwrap();
        self.network.cut_off(&address(&old));
        let begin = Instant::now();
        self.until("another leader", |world| {
            world.leader().is_some_and(|leader| leader != old)
        })
        .await;
        let took = begin.elapsed();
        self.stop(&old).await;
        took
    }

    /// Writes and reads for a while. The leader must be certain all the time, because it answers agents only then.
    async fn keep_leader(&mut self) {
        sleep(Duration::from_secs(1)).await;
        let (leader, follower) = (self.leader().unwrap(), self.follower());
        let since = |world: &Self| Some(world.running[&leader].replica.raft().certain_contact()?.since);
        let before = since(self).expect("the leader is certain");
        for _ in 0..4 {
            let reader = self.running[&follower].replica.clone();
            let ((), read) = tokio::join!(self.write(), reader.current());
            read.expect("a follower answers reads");
        }
        sleep(Duration::from_secs(2)).await;
        assert_eq!(since(self), Some(before), "the contact has had a gap");
    }

    fn verdict(&self, name: &str) -> ClockVerdict {
        self.running[name].replica.raft().clocks().now().1
    }

    /// By how many seconds the time that a server goes by is wrong.
    fn error_seconds(&self, name: &str) -> i64 {
        let now = self.running[name].replica.now();
        now.millis_since(self.clocks.truth().into()).abs() / 1_000
    }
}

#[tokio::test(start_paused = true)]
async fn failover_takes_half_a_second_at_most_on_good_machines() {
    let mut world = World::of_three().await;
    for _ in 0..5 {
        world.until("a leader", |world| world.leader().is_some()).await;
        let old = world.leader().unwrap();
        let took = world.fail_over().await;
        assert!(took <= Duration::from_millis(500), "{took:?}");
        world.network.heal();
        world.start(&old, "a b c").await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_leader_is_elected_and_stays_with_slow_disks() {
    for millis in [[130; 3], [1_000; 3], [1, 1, 1_000], [1, 1_000, 300]] {
        let mut world = World::of_three().await;
        for (name, millis) in ["a", "b", "c"].into_iter().zip(millis) {
            world.set_sync_time(name, Duration::from_millis(millis));
        }
        let took = world.fail_over().await;
        let slowest = Duration::from_millis(millis.into_iter().max().unwrap());
        assert!(
            took <= Duration::from_millis(600) + slowest * 4,
            "{took:?} with {millis:?}"
        );
        world.keep_leader().await;
    }
}

#[tokio::test(start_paused = true)]
async fn far_servers_form_a_cluster_and_elect_a_leader_that_stays() {
    for sync_millis in [1, 1_000] {
        let mut world = World::new();
        world.network.set_delay(Duration::from_millis(100));
        let starts = ["a", "b", "c"].map(|name| world.begin(name, "a b c"));
        for name in ["a", "b", "c"] {
            world.set_sync_time(name, Duration::from_millis(sync_millis));
        }
        world.form(starts).await;
        let took = world.fail_over().await;
        assert!(
            took <= Duration::from_millis(2_000 + 4 * sync_millis),
            "{took:?} with {sync_millis} ms"
        );
        world.keep_leader().await;
    }
}

#[tokio::test(start_paused = true)]
async fn an_outage_names_the_disks_that_hang() {
    let mut world = World::of_three().await;
    world.write().await;
    let leader = world.leader().unwrap();
    let replica = world.running[&leader].replica.clone();
    for name in ["a", "b", "c"].into_iter().filter(|name| *name != leader) {
        world.set_sync_time(name, Duration::from_hours(1));
    }
    let nothing = Write::Expect {
        key: Key::new(Kind::Node, "", "none"),
        version: 0,
    };
    assert!(
        timeout(Duration::from_secs(10), replica.propose(vec![nothing]))
            .await
            .is_err()
    );
    let told = replica.current().await.err().unwrap().to_string();
    assert_eq!(told.matches("is slow: an fsync takes").count(), 2, "{told}");
    assert!(
        told.contains("3 of 3 servers answer") && !told.contains("recover"),
        "{told}"
    );
}

#[tokio::test(start_paused = true)]
async fn a_leader_whose_clock_jumps_keeps_the_right_time_says_so_and_hands_over() {
    let mut world = World::of_three().await;
    world.write().await;
    let wrong = world.leader().unwrap();
    world.clocks.set_ahead(&wrong, Duration::from_hours(23));
    assert_eq!(world.error_seconds(&wrong), 0);
    world
        .until("another leader", |world| {
            world.leader().is_some_and(|leader| leader != wrong)
        })
        .await;
    let is_told = |world: &World| {
        let snapshot = world.running[&wrong].replica.snapshot();
        let mut events = snapshot.all::<Event>(None);
        events.any(|event| event.reason == "WrongClock" && event.message.contains("s ahead of"))
    };
    world.until("an Event", is_told).await;

    world.stop(&wrong).await;
    world.start(&wrong, "a b c").await;
    world
        .until("a verdict", |world| world.verdict(&wrong).knows_time())
        .await;
    assert!(world.error_seconds(&wrong) <= 1);
    world.clocks.set_ahead(&wrong, Duration::ZERO);
    assert_eq!(world.verdict(&wrong), ClockVerdict::Right);
}

#[tokio::test(start_paused = true)]
async fn two_servers_that_start_with_different_times_delete_nothing_by_time_until_a_third_decides() {
    let mut world = World::of_three().await;
    world.write().await;
    for name in ["a", "b", "c"] {
        world.stop(name).await;
    }
    world.clocks.set_ahead("a", Duration::from_hours(23));
    for name in ["a", "b"] {
        world.start(name, "a b c").await;
    }
    world.write().await;
    assert_eq!(
        [world.verdict("a"), world.verdict("b")],
        [ClockVerdict::Disputed; 2]
    );
    let expired = Invitation {
        metadata: Some(ObjectMeta {
            name: "expired".to_owned(),
            uid: "expired".to_owned(),
            creation_timestamp: Some(Time::from_seconds(-400 * 86_400)),
            ..ObjectMeta::default()
        }),
        ..Invitation::default()
    };
    let replica = world.running[&world.leader().unwrap()].replica.clone();
    replica
        .propose(vec![Write::Create(expired.into())])
        .await
        .unwrap();
    let exists = || replica.snapshot().find::<Invitation>("", "expired").is_some();
    sleep(Duration::from_secs(10)).await;
    assert!(exists());
    world.start("c", "a b c").await;
    world.until("the deletion", |_| !exists()).await;
}
