//! A server that goes on alone after the others of its cluster were lost.

use bosun_proto::api;
use bosun_proto::api::cluster_client::ClusterClient;
use bosun_raft::server_channel;
use tonic::{Code, Response, Status};

use super::*;

/// Asks a server to go on alone or, without `name`, what that means.
pub(super) async fn recover(world: &World, server: &str, name: &str) -> Result<api::RecoverResponse, Status> {
    let request = api::RecoverRequest {
        name: name.to_owned(),
        force: false,
    };
    send(world, server, request).await
}

async fn send(
    world: &World,
    server: &str,
    request: api::RecoverRequest,
) -> Result<api::RecoverResponse, Status> {
    let network = world.network.at("10.0.0.99:1");
    let channel = server_channel::open(&network, &address(server)).unwrap();
    let answer = ClusterClient::new(channel).recover(request).await;
    answer.map(Response::into_inner)
}

impl World {
    /// Stops all servers but one follower. Returns its name, and those of the others.
    async fn lose_two(&mut self) -> (String, [&'static str; 2]) {
        let survivor = self.follower();
        let others: Vec<&str> = ["a", "b", "c"]
            .into_iter()
            .filter(|name| *name != survivor)
            .collect();
        for name in &others {
            self.stop(name).await;
        }
        self.until_alone(&survivor).await;
        (survivor, others.try_into().unwrap())
    }

    pub(super) async fn until_alone(&self, name: &str) {
        self.until("the server knows that it is alone", |world| {
            world.running[name].replica.outage().borrow().is_some()
        })
        .await;
    }

    /// Stops a server that has to start again.
    pub(super) async fn stop_for_restart(&mut self, name: &str) {
        let requested = self.running[name].restart_requested();
        timeout(TEST_TIMEOUT, requested).await.unwrap();
        self.stop(name).await;
    }
}

#[tokio::test(start_paused = true)]
async fn the_last_of_three_servers_goes_on_alone_with_all_that_it_has() {
    let mut world = World::of_three().await;
    for _ in 0..5 {
        world.write().await;
    }
    world.until_equal().await;
    let (survivor, lost) = world.lose_two().await;
    let replica = &world.running[&survivor].replica;
    let last_seen = replica.snapshot().version();
    let refused = replica.current().await.map(drop).unwrap_err().to_string();
    let counts = "1 of 3 servers answers, and 2 are needed";
    assert!(refused.contains(counts), "{refused}");
    assert_eq!(replica.leader_problem().as_deref(), Some(counts));

    let told = recover(&world, &survivor, "").await.unwrap();
    assert_eq!((told.name.as_str(), told.others.len()), (survivor.as_str(), 2));
    assert!(told.newest_change.is_some());
    let refused = recover(&world, &survivor, lost[0]).await.unwrap_err();
    assert!(refused.message().contains("this is server"), "{refused}");
    recover(&world, &survivor, &survivor).await.unwrap();
    world.stop_for_restart(&survivor).await;
    let interrupted = timeout(Duration::from_secs(1), world.begin(&survivor, "a b c")).await;
    assert!(interrupted.is_err());

    // Until then, a node may run a fenced pod that this server does not know.
    let begun = tokio::time::Instant::now();
    world.start(&survivor, "a b c").await;
    assert!(begun.elapsed() >= World::config(&survivor, "a b c").nodes.longest().lost_after);
    world.write().await;
    let state = world.running[&survivor].replica.snapshot();
    for number in 1..=world.written {
        let name = format!("written-{number}");
        assert!(state.find::<Namespace>("", &name).is_some(), "{name} is lost");
    }
    assert!(state.version() > last_seen + 1_000_000);

    // A new server takes the place of a lost one, and the disk of the other one comes back.
    world.disks.remove(lost[0]);
    world.start(lost[0], "a b c").await;
    let mut members = [survivor.as_str(), lost[0]];
    members.sort_unstable();
    world.until_voters(&members.join(" ")).await;
    world.write().await;
    world.until_equal().await;
    let server = world.begin(lost[1], "a b c").await.unwrap();
    let reason = timeout(TEST_TIMEOUT, server.failed()).await.unwrap();
    assert!(reason.contains("belongs to a cluster that was lost"), "{reason}");
    server.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_server_does_not_go_on_alone_while_another_one_lives() {
    let mut world = World::of_three().await;
    let dead = world.follower();
    world.stop(&dead).await;
    world.write().await;
    for name in world.running.keys() {
        let refused = recover(&world, name, name).await.unwrap_err();
        assert_eq!(refused.code(), Code::FailedPrecondition);
        assert!(refused.message().contains("has a leader and works"), "{refused}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_server_stays_a_member_if_the_others_come_back_in_time() {
    let mut world = World::of_three().await;
    world.write().await;
    let (survivor, others) = world.lose_two().await;
    recover(&world, &survivor, &survivor).await.unwrap();
    world.stop_for_restart(&survivor).await;
    let starting = world.begin(&survivor, "a b c");
    for name in others {
        world.start(name, "a b c").await;
    }
    let server = timeout(TEST_TIMEOUT, starting).await.unwrap().unwrap();
    world.running.insert(survivor, server);
    world.until_voters("a b c").await;
    world.write().await;
    world.until_equal().await;
}

#[tokio::test(start_paused = true)]
async fn a_server_that_went_on_alone_by_mistake_ends_when_it_reaches_the_others() {
    let mut world = World::of_three().await;
    world.write().await;
    // Soon after their start, servers stop asking whether their cluster was replaced.
    sleep(Duration::from_secs(10)).await;
    let mistaken = world.follower();
    let others: Vec<&str> = ["a", "b", "c"]
        .into_iter()
        .filter(|name| *name != mistaken)
        .collect();
    for name in &others {
        world.network.cut_off(&address(name));
    }
    world.until_alone(&mistaken).await;
    recover(&world, &mistaken, &mistaken).await.unwrap();
    world.stop_for_restart(&mistaken).await;
    world.start(&mistaken, "a b c").await;
    world.write().await;

    // Only one server can go on alone.
    world.network.heal();
    world.network.cut_off(&address(others[0]));
    let refused = recover(&world, others[1], others[1]).await.unwrap_err();
    assert!(
        refused.message().contains("belongs to a cluster that was lost"),
        "{refused}"
    );

    world.network.heal();
    let reason = timeout(TEST_TIMEOUT, world.running[&mistaken].failed()).await;
    let reason = reason.unwrap();
    assert!(reason.contains("were not lost"), "{reason}");
    world.stop(&mistaken).await;
    let refused = refusal(world.begin(&mistaken, "a b c").await);
    assert!(refused.contains("were not lost"), "{refused}");
    world.write().await;
    world.until_equal().await;
}

/// Neither answered the other one while it waited, and there were two clusters for ever.
#[tokio::test(start_paused = true)]
async fn of_two_servers_that_shall_go_on_alone_at_once_one_does() {
    const SURVIVORS: [&str; 2] = ["d", "e"];
    let mut world = World::of_three().await;
    for name in SURVIVORS {
        world.start(name, "a b c").await;
    }
    world.until_voters("a b c d e").await;
    world.write().await;
    world.until_equal().await;
    for name in ["a", "b", "c"] {
        world.stop(name).await;
    }
    for name in SURVIVORS {
        world.until_alone(name).await;
        let request = api::RecoverRequest {
            name: name.to_owned(),
            force: true,
        };
        send(&world, name, request).await.unwrap();
    }
    for name in SURVIVORS {
        world.stop_for_restart(name).await;
    }
    let (first, second) = (world.begin("d", "a b c"), world.begin("e", "a b c"));
    let started = timeout(TEST_TIMEOUT, futures::future::join(first, second)).await;
    let (first, second) = started.unwrap();
    let mut servers = vec![first.unwrap(), second.unwrap()];
    let ends = futures::future::select_all(servers.iter().map(Server::failed));
    let (reason, loser, _) = timeout(TEST_TIMEOUT, ends).await.unwrap();
    assert!(reason.contains("belongs to a cluster that was lost"), "{reason}");
    servers.remove(loser).stop().await;
    let winner = SURVIVORS[1 - loser].to_owned();
    world.running.insert(winner, servers.remove(0));
    world.write().await;
}
