//! Servers whose disks are damaged or go back to an older copy, and servers whose states differ.

use std::path::PathBuf;

use bosun_proto::api;
use tokio::task::JoinHandle;

use super::*;
use crate::api::rest::health_of;
use crate::cluster::server_client;
use crate::replica::ServerFault;

const SEGMENT: &str = "/data/raft/log/0000000000000000.log";
/// Long enough for a server to join again, and for the first comparison of a leader.
const A_WHILE: Duration = Duration::from_secs(6);

impl World {
    /// Three servers with some writes.
    async fn with_writes() -> Self {
        let mut world = Self::of_three().await;
        world.write_many(5).await;
        world.until_equal().await;
        world
    }

    async fn write_many(&mut self, count: u32) {
        for _ in 0..count {
            self.write().await;
        }
    }

    /// The leader, and the two others.
    fn roles(&self) -> [String; 3] {
        let leader = self.leader().unwrap();
        let mut names = ["a", "b", "c"].map(str::to_owned);
        names.sort_by_key(|name| *name != leader);
        names
    }

    fn has_file(&self, name: &str, path: &str) -> bool {
        self.disks[name].read(Path::new(path)).is_ok()
    }

    /// All files below a directory of a server.
    fn files(&self, name: &str, path: &Path) -> Vec<(PathBuf, Vec<u8>)> {
        match self.disks[name].list(path) {
            Ok(names) => names
                .iter()
                .flat_map(|inner| self.files(name, &path.join(inner)))
                .collect(),
            Err(_) => vec![(path.to_owned(), self.disks[name].read(path).unwrap())],
        }
    }

    /// Waits until a server, which was just started, votes under a new number and has everything.
    async fn until_joined_again(&mut self, name: &str, old_number: u64) {
        assert!(self.number(name) > old_number);
        self.until("only the new number is a member", |world| {
            let knows_old = |server: &Server| server.replica.raft().members().find(old_number).is_some();
            !world.running.values().any(knows_old)
        })
        .await;
        self.until_voters("a b c").await;
        self.write().await;
        self.until_equal().await;
        assert_eq!(self.state(name), self.state(&self.leader().unwrap()));
    }

    /// Waits until a server has stopped because its state differs, starts it again, and checks that the leader knows.
    async fn until_quarantined(&mut self, name: &str) -> JoinHandle<Result<Server, ServerError>> {
        let number = self.number(name);
        self.stop_for_restart(name).await;
        let before = self.files(name, Path::new("/data/raft"));
        let held = tokio::spawn(self.begin(name, "a b c"));
        self.until("the leader knows", |world| {
            let leader = world.leader();
            leader.is_some_and(|leader| world.running[&leader].replica.comparison().differs(number))
        })
        .await;
        self.write().await;
        sleep(A_WHILE).await;
        assert!(!held.is_finished(), "it serves");
        let is_unchanged = self.files(name, Path::new("/data/raft")) == before;
        assert!(is_unchanged, "it was refilled");
        let network = self.network.at("10.0.0.99:1");
        let listed = server_client::list(&network, &address(&self.leader().unwrap()))
            .await
            .unwrap();
        let differs = |server: &&api::ServerInfo| server.differs;
        let differing: Vec<u64> = listed
            .servers
            .iter()
            .filter(differs)
            .map(|server| server.id)
            .collect();
        assert_eq!(differing, [number]);
        held
    }

    /// The third server is down, the others acknowledge 20 writes, the first stops, the disk of the second goes back, and the second and the
    /// third go on. Returns the name of the first, which is down and has the only copy of these writes.
    async fn lose_twenty_writes(&mut self) -> String {
        let [first, second, third] = self.roles();
        self.stop(&third).await;
        let copy = self.disks[&second].fork();
        self.write_many(20).await;
        self.stop(&first).await;
        self.stop(&second).await;
        self.disks.insert(second.clone(), copy);
        self.start(&second, "a b c").await;
        self.start(&third, "a b c").await;
        self.write().await;
        first
    }

    /// The disks of two servers go back, and the same server wins the same term again. Its entries have the ids of those of its first lead,
    /// so the logs seem to agree. Returns the name of the third server, which is down and has 20 writes of the first lead.
    async fn lead_one_term_twice(&mut self) -> String {
        let names = self.roles();
        for name in &names {
            self.stop(name).await;
        }
        let copies = [&names[0], &names[1]].map(|name| (name, self.disks[name].fork()));
        let mut leads = Vec::new();
        for _ in 0..2 {
            // The hosts of a test draw the same timeouts at each start.
            for (name, copy) in &copies {
                self.disks.insert((*name).clone(), copy.fork());
                self.start(name, "a b c").await;
            }
            self.write().await;
            let leader = self.leader().unwrap();
            leads.push((self.leadership(&leader).term, leader));
            if leads.len() == 1 {
                self.start(&names[2], "a b c").await;
                self.write_many(20).await;
                self.until_equal().await;
                for name in &names {
                    self.stop(name).await;
                }
            }
        }
        assert_eq!(leads[0], leads[1]);
        names[2].clone()
    }

    /// Why a server says that its state differs.
    fn evidence(&self, name: &str) -> String {
        String::from_utf8(self.disks[name].read(Path::new("/data/raft/differs")).unwrap()).unwrap()
    }
}

fn has_written(server: &Server, number: u32) -> bool {
    let name = format!("written-{number}");
    server.replica.snapshot().find::<Namespace>("", &name).is_some()
}

#[tokio::test(start_paused = true)]
async fn a_server_with_the_only_copy_of_acknowledged_writes_stops_and_keeps_them() {
    let mut world = World::with_writes().await;
    let first = world.lose_twenty_writes().await;
    world.start(&first, "a b c").await;
    let held = world.until_quarantined(&first).await;
    held.abort();
    assert!(held.await.is_err());

    // The operator gets at the writes as the docs say: with a copy of the directory, where it reaches no other server.
    let mut elsewhere = World::new();
    let copy = world.disks[&first].fork();
    copy.remove(Path::new("/data/raft/differs")).unwrap();
    elsewhere.disks.insert(first.clone(), copy);
    elsewhere.start(&first, "a b c").await;
    elsewhere.until_alone(&first).await;
    recovered::recover(&elsewhere, &first, &first).await.unwrap();
    elsewhere.stop_for_restart(&first).await;
    elsewhere.start(&first, "a b c").await;
    assert!((1..=25).all(|number| has_written(&elsewhere.running[&first], number)));

    // Then the server joins again.
    let disk = &world.disks[&first];
    disk.rename(Path::new("/data/raft"), Path::new("/kept")).unwrap();
    world.start(&first, "a b c").await;
    world.until_voters("a b c").await;
    world.until_equal().await;
}

#[tokio::test(start_paused = true)]
async fn a_server_with_another_history_and_a_higher_term_does_not_stop_the_majority() {
    let mut world = World::with_writes().await;
    let [first, second, third] = world.roles();
    world.stop(&third).await;
    let copy = world.disks[&second].fork();
    for _ in 0..4 {
        world.stop(&first).await;
        world.stop(&second).await;
        world.start(&first, "a b c").await;
        world.start(&second, "a b c").await;
        world.write().await;
    }
    let term = world.leadership(&first).term;
    world.stop(&first).await;
    world.stop(&second).await;
    world.disks.insert(second.clone(), copy);
    world.start(&second, "a b c").await;
    world.start(&third, "a b c").await;
    world.write_many(20).await;
    assert!(world.leadership(&second).term < term);
    world.start(&first, "a b c").await;
    world.until_quarantined(&first).await;
}

#[tokio::test(start_paused = true)]
async fn a_snapshot_does_not_overwrite_the_only_copy() {
    let mut world = World::with_writes().await;
    let first = world.lose_twenty_writes().await;
    for _ in 0..2 {
        world.write_many(30).await;
        world.until_equal().await;
        for server in world.running.values() {
            server.replica.raft().snapshot().await.unwrap();
        }
        sleep(Duration::from_secs(2)).await;
    }
    let leader = &world.running[&world.leader().unwrap()];
    let purged = leader.replica.raft().status().purged_index;
    world.start(&first, "a b c").await;
    assert!(purged > world.running[&first].replica.raft().status().last_index);
    world.until_quarantined(&first).await;
}

#[tokio::test(start_paused = true)]
async fn a_server_that_has_applied_more_than_the_leader_has_committed_stops() {
    let mut world = World::with_writes().await;
    let ahead = world.lead_one_term_twice().await;
    world.start(&ahead, "a b c").await;
    world.until_quarantined(&ahead).await;
    assert!(world.evidence(&ahead).contains("has not committed"));
}

#[tokio::test(start_paused = true)]
async fn a_server_against_which_the_majority_agrees_stops() {
    let mut world = World::with_writes().await;
    let ahead = world.lead_one_term_twice().await;
    // The second lead gets as far as the first, so that only the content of the logs differs.
    world.write_many(40).await;
    world.start(&ahead, "a b c").await;
    world.until_quarantined(&ahead).await;
    assert!(world.evidence(&ahead).contains("a majority"));
}

#[tokio::test(start_paused = true)]
async fn healthy_servers_agree_and_an_idle_cluster_writes_nothing_for_that() {
    let mut world = World::with_writes().await;
    let [leader, restarted, _] = world.roles();
    world.running[&restarted].replica.raft().snapshot().await.unwrap();
    sleep(Duration::from_secs(1)).await;
    world.stop(&restarted).await;
    world.start(&restarted, "a b c").await;
    world.write().await;
    sleep(A_WHILE).await;
    let digests = |world: &World| -> Vec<_> {
        let servers = world.running.values();
        servers
            .map(|server| server.replica.comparison().findings().digest)
            .collect()
    };
    let index = world.running[&leader].replica.raft().status().last_index;
    let found = digests(&world);
    assert_eq!(found[0].map(|digest| digest.index), index);
    assert_eq!(found, [found[0]; 3]);
    // Longer than the time between two comparisons.
    sleep(Duration::from_secs(35)).await;
    assert_eq!(digests(&world), found);
}

#[tokio::test(start_paused = true)]
async fn a_follower_whose_disk_went_back_joins_again() {
    let mut world = World::with_writes().await;
    let victim = world.follower();
    let (number, copy) = (world.number(&victim), world.disks[&victim].fork());
    world.write_many(20).await;
    world.until_equal().await;
    world.stop(&victim).await;
    world.disks.insert(victim.clone(), copy);
    world.start(&victim, "a b c").await;
    world.stop_for_restart(&victim).await;
    world.start(&victim, "a b c").await;
    world.until_joined_again(&victim, number).await;
}

#[tokio::test(start_paused = true)]
async fn a_server_with_damaged_files_keeps_them_and_joins_again_even_without_a_list() {
    let damages: [fn(&SimulatedDisk); 4] = [
        |disk| disk.tamper(Path::new(SEGMENT), |bytes| bytes[200] ^= 1).unwrap(),
        |disk| {
            disk.tamper(Path::new(SEGMENT), |bytes| bytes[200..].fill(0))
                .unwrap();
        },
        |disk| disk.remove(Path::new("/data/identity")).unwrap(),
        // As in a directory of an older release.
        |disk| {
            disk.remove(Path::new("/data/identity")).unwrap();
            disk.remove(Path::new("/data/peers")).unwrap();
        },
    ];
    let mut world = World::with_writes().await;
    for damage in damages {
        sleep(Duration::from_secs(3)).await;
        let victim = world.leader().unwrap();
        let number = world.number(&victim);
        world.stop(&victim).await;
        damage(&world.disks[&victim]);
        world.start(&victim, "").await;
        world.until_joined_again(&victim, number).await;
        assert!(world.has_file(&victim, &SEGMENT.replace("raft", "raft.damaged")));
    }
}

#[tokio::test(start_paused = true)]
async fn without_a_healthy_majority_a_damaged_server_changes_nothing_and_counts_for_nothing() {
    let mut world = World::with_writes().await;
    let [away, victim, healthy] = world.roles();
    let number = world.number(&victim);
    world.stop(&away).await;
    world.stop(&victim).await;
    let flip = |bytes: &mut Vec<u8>| bytes[200] ^= 1;
    world.disks[&victim].tamper(Path::new(SEGMENT), flip).unwrap();
    let before = world.files(&victim, Path::new("/data/raft"));
    let waiting = tokio::spawn(world.begin(&victim, "a b c"));
    sleep(A_WHILE).await;
    assert_eq!((waiting.is_finished(), world.leader()), (false, None));
    let is_unchanged = world.files(&victim, Path::new("/data/raft")) == before;
    assert!(is_unchanged);
    let comparison = world.running[&healthy].replica.comparison();
    assert_eq!(comparison.fault_of(number), Some(ServerFault::DamagedLog));
    // It does not keep the last healthy server from going on alone.
    recovered::recover(&world, &healthy, "").await.unwrap();

    world.start(&away, "a b c").await;
    let server = timeout(TEST_TIMEOUT, waiting).await.unwrap().unwrap().unwrap();
    world.running.insert(victim.clone(), server);
    world.until_joined_again(&victim, number).await;
}

#[tokio::test(start_paused = true)]
async fn a_server_without_peers_goes_on_without_its_identity() {
    let mut world = World::new();
    world.start("a", "").await;
    world.write().await;
    world.stop("a").await;
    world.disks["a"].remove(Path::new("/data/identity")).unwrap();
    world.start("a", "").await;
    world.write().await;
    assert!(has_written(&world.running["a"], 1));
}

#[tokio::test(start_paused = true)]
async fn a_server_that_knows_a_leader_but_cannot_answer_reads_is_not_ready() {
    let world = World::with_writes().await;
    let follower = world.follower();
    let (replica, uri) = (&world.running[&follower].replica, "/readyz".parse().unwrap());
    assert_eq!(health_of(&uri, replica).await.unwrap().status(), 200);
    world.network.deafen(&address(&follower));
    assert_eq!(replica.leader_problem(), None);
    assert_eq!(health_of(&uri, replica).await.unwrap().status(), 500);
}
