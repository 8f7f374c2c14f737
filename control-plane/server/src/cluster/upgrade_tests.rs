//! Clusters in which one server runs an older version.

use bosun_core::state::ENTRY_FORMAT;
use bosun_proto::log::Entry;
use bosun_proto::minimum_version::ENTRY_FORMAT_MIN;
use bosun_raft::{MembershipChange, ServerAddress};

use super::*;

impl World {
    /// The format in which the leader writes entries; 0 while there is no leader.
    fn entry_format(&self) -> u32 {
        let leader = self.leader();
        leader.map_or(0, |leader| self.running[&leader].replica.raft().entry_format())
    }

    /// Gives the membership of a stopped server the form that it has for the release with this entry format.
    async fn say_it_reads(&self, name: &str, entry_format: u32) {
        self.until("a leader", |world| world.leader().is_some()).await;
        let raft = self.running[&self.leader().unwrap()].replica.raft();
        let members = raft.members();
        let mut servers = members.servers.iter();
        let member = servers.find(|member| member.server.name == name).unwrap();
        let update = MembershipChange::Update {
            server_id: member.server_id,
            server: ServerAddress {
                entry_format,
                ..member.server.clone()
            },
        };
        raft.change_members(&members, update).await.unwrap();
        self.until("the format of the old server", |world| {
            world.entry_format() == entry_format
        })
        .await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_server_before_the_minimum_stops_all_writes_until_it_is_upgraded() {
    let mut world = World::of_three().await;
    world.write().await;
    let old = world.follower();
    world.stop(&old).await;
    world.say_it_reads(&old, ENTRY_FORMAT_MIN - 1).await;
    let leader = world.leader().unwrap();
    let refused = world.running[&leader].replica.propose(Vec::new()).await;
    assert!(
        matches!(&refused, Err(ProposeError::ServerTooOld { server }) if *server == old),
        "{refused:?}"
    );

    world.say_it_reads(&old, ENTRY_FORMAT_MIN).await;
    world.write().await;
    assert_eq!(
        world.running[&leader].replica.snapshot().entry_format(),
        ENTRY_FORMAT_MIN
    );

    world.start(&old, "a b c").await;
    world
        .until("the newest format", |world| world.entry_format() == ENTRY_FORMAT)
        .await;
    world.write().await;
    world.until_equal().await;
}

#[tokio::test(start_paused = true)]
async fn the_migrations_begin_before_any_other_write() {
    let mut world = World::of_three().await;
    world.write().await;
    let leader = world.leader().unwrap();
    let replica = world.running[&leader].replica.clone();
    world
        .until("the namespaces", |_| replica.snapshot().migration().is_some())
        .await;
    let newest = replica.snapshot().migration();
    let old_entry = Entry {
        commands: Vec::new(),
        format: ENTRY_FORMAT_MIN - 1,
    };
    // Lets the leader create its first objects.
    sleep(Duration::from_secs(5)).await;
    replica.raft().propose(old_entry).await.unwrap();
    assert!(replica.propose(Vec::new()).await.is_err());

    let before = replica.snapshot().version();
    drop(replica);
    world.stop(&leader).await;
    world.write().await;
    let replica = &world.running[&world.leader().unwrap()].replica;
    world
        .until("all migrations", |_| replica.snapshot().migration() == newest)
        .await;
    let snapshot = replica.snapshot();
    let first = snapshot.history().since(before).unwrap().next().unwrap();
    let annotations = &first.new.as_ref().unwrap().metadata().annotations;
    assert_eq!(annotations["bosun.dev/migration"], "0");
}
