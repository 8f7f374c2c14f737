//! What dies: a server, or a tenth of the nodes in the same instant.

use std::time::{Duration, Instant};

use anyhow::Context;
use bosun_client::Query;
use bosun_proto::Kind;

use super::cluster::{Failure, ScaleCluster, is_doomed};
use super::large_jobs;
use super::table::{Figure, Figures};
use crate::lasting_pods::{self, FENCED, KEPT, run_on};

const NAMESPACE: &str = "dead-nodes";
/// How long full load lasts before a server fails.
const LOADED: Duration = Duration::from_secs(25);

/// Kills the leader, and measures how long it takes until all agents have a session with the next one.
pub(super) async fn leader(cluster: &mut ScaleCluster) -> anyhow::Result<Figures> {
    let leader = cluster.servers.leader().await?;
    let took = replace(cluster, leader, Failure::Crash).await?;
    Ok(Figures::from([(Figure::LeaderDeath, format!("{took:.2?}"))]))
}

/// Under full load, lets the leader fail, and then another server.
pub(super) async fn under_load(cluster: &mut ScaleCluster, failure: Failure) -> anyhow::Result<Figures> {
    let (namespace, figure) = match failure {
        Failure::Crash => ("busy-deaths", Figure::BusyDeaths),
        Failure::Hang => ("busy-hangs", Figure::BusyHangs),
    };
    large_jobs::begin_full_load(cluster, namespace).await?;
    cluster.run_for(LOADED).await;
    let first = cluster.servers.leader().await?;
    let leader = replace(cluster, first, failure).await?;
    // The server that has just come back has no agents.
    let spared = [first, cluster.servers.leader().await?];
    let second = (0..cluster.servers.machines.addresses.len()).find(|server| !spared.contains(server));
    let follower = replace(cluster, second.context("there is no third server")?, failure).await?;
    Ok(Figures::from([(figure, format!("{leader:.2?}; {follower:.2?}"))]))
}

/// Lets a server fail for so long that a silent node would be given up. Returns how long its agents needed to come back.
async fn replace(cluster: &mut ScaleCluster, server: usize, failure: Failure) -> anyhow::Result<Duration> {
    let watched = cluster.timeouts().lost_after * 6 / 5;
    cluster.replace_server(server, failure, watched).await
}

/// Kills a tenth of the nodes, and measures how long it takes until their pods run elsewhere.
pub(super) async fn nodes(cluster: &mut ScaleCluster) -> anyhow::Result<Figures> {
    cluster.create_namespace(NAMESPACE).await?;
    let client = cluster.client().clone();
    let mut pods = client.follow(Query::new(Kind::Pod, NAMESPACE));
    lasting_pods::create(&client, NAMESPACE, cluster.nodes).await?;
    for owner in [KEPT, FENCED] {
        let running = run_on(&mut pods, owner, cluster.nodes, |_| true).await;
        running.context("before the nodes die")?;
    }
    let start = Instant::now();
    cluster.kill_doomed_nodes()?;
    let is_alive = |node: &str| !is_doomed(node);
    run_on(&mut pods, KEPT, cluster.nodes, is_alive).await?;
    let kept = start.elapsed();
    run_on(&mut pods, FENCED, cluster.nodes, is_alive).await?;
    let fenced = start.elapsed();
    Ok(Figures::from([(
        Figure::NodeDeaths,
        format!("{kept:.2?}; {fenced:.2?}"),
    )]))
}
