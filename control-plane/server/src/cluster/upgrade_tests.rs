//! Clusters in which one server runs an older version.

use bosun_core::state::ENTRY_FORMAT;
use bosun_proto::core_v1::ServiceAccount;
use bosun_proto::rbac_v1::ClusterRole;
use bosun_raft::{MembershipChange, ServerAddress};

use super::*;

impl World {
    /// The format in which the leader writes entries; 0 while there is no leader.
    fn entry_format(&self) -> u32 {
        let leader = self.leader();
        leader.map_or(0, |leader| self.running[&leader].replica.raft().entry_format())
    }

    /// Gives the membership of a stopped server the form that it has for commit 6b23446, which does not say what it reads.
    async fn forget_what_it_reads(&self, name: &str) {
        self.until("a leader", |world| world.leader().is_some()).await;
        let raft = self.running[&self.leader().unwrap()].replica.raft();
        let members = raft.members();
        let mut servers = members.servers.iter();
        let member = servers.find(|member| member.server.name == name).unwrap();
        let silent = MembershipChange::Update {
            server_id: member.server_id,
            server: ServerAddress {
                entry_format: 0,
                ..member.server.clone()
            },
        };
        raft.change_members(&members, silent).await.unwrap();
        self.until("the format of the old server", |world| world.entry_format() == 3)
            .await;
    }

    /// Whether every running server has this default role.
    fn all_have_role(&self, name: &str) -> bool {
        self.running
            .values()
            .all(|server| server.replica.snapshot().find::<ClusterRole>("", name).is_some())
    }
}

#[tokio::test(start_paused = true)]
async fn a_server_that_says_nothing_holds_back_the_entry_format_until_it_is_upgraded() {
    let mut world = World::of_three().await;
    assert_eq!(world.entry_format(), ENTRY_FORMAT);
    world.write().await;
    let old = world.follower();
    world.stop(&old).await;
    world.forget_what_it_reads(&old).await;
    let account = ServiceAccount {
        metadata: Some(ObjectMeta {
            name: "robot".into(),
            namespace: "written-1".into(),
            uid: "robot".into(),
            ..ObjectMeta::default()
        }),
        ..ServiceAccount::default()
    };
    let leader = world.leader().unwrap();
    let create = vec![Write::Create(account.into())];
    let refused = world.running[&leader].replica.propose(create.clone()).await;
    assert!(
        matches!(&refused, Err(ProposeError::KindTooNew { server }) if *server == old),
        "{refused:?}"
    );
    world.write().await;

    world.start(&old, "a b c").await;
    world
        .until("the newest format", |world| world.entry_format() == ENTRY_FORMAT)
        .await;
    let leader = world.leader().unwrap();
    let created = world.running[&leader].replica.propose(create).await;
    assert!(matches!(created, Ok(Outcome::Applied(_))), "{created:?}");
    world.until_equal().await;
}

#[tokio::test(start_paused = true)]
async fn the_leader_creates_default_roles_as_soon_as_the_last_server_can_read_them() {
    let mut world = World::of_three().await;
    world
        .until("the default roles", |world| world.all_have_role("view"))
        .await;
    // As before the upgrade, there is no such role.
    let leader = world.leader().unwrap();
    let replica = &world.running[&leader].replica;
    let view = Key::new(Kind::ClusterRole, "", "view");
    let deletion = Write::delete(replica.snapshot().get(&view).unwrap());
    let deleted = replica.propose(vec![deletion]).await;
    assert!(matches!(deleted, Ok(Outcome::Applied(_))), "{deleted:?}");
    let old = world.follower();
    world.stop(&old).await;
    world.forget_what_it_reads(&old).await;

    // The next leader finds that the role is missing, and cannot store it yet.
    let leader = world.leader().unwrap();
    world.stop(&leader).await;
    world.start(&leader, "a b c").await;
    world.write().await;
    sleep(Duration::from_secs(5)).await;
    assert!(!world.all_have_role("view"));
    world.start(&old, "a b c").await;
    world
        .until("the default role", |world| world.all_have_role("view"))
        .await;
}
