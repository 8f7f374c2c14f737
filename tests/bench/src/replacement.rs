//! From the death of a machine to its pods running elsewhere: pods that may overlap (of a ReplicaSet) and pods that must not
//! (of a Job), both in each trial; alone, and with the leader killed in the same instant.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use anyhow::{Context, bail};
use bosun_client::{Client, Query};
use bosun_local_cluster::is_ready;
use bosun_proto::core_v1::Node;
use bosun_proto::meta_v1::DeleteOptions;
use bosun_proto::{Key, Kind, Object};

use crate::lasting_pods::{self, FENCED, KEPT, run_on, running, until};
use crate::servers::{Servers, awaited, words};
use crate::statistics::Sorted;

const NODES: usize = 3;
/// Pods of each of the two owners.
const PODS: usize = 6;

/// Kills machines; prints how long their pods are away.
pub(crate) async fn measure(trials: usize) -> anyhow::Result<()> {
    let mut bench = Bench::start().await?;
    for with_leader in [false, true] {
        let mut kept = Vec::with_capacity(trials);
        let mut fenced = Vec::with_capacity(trials);
        for trial in 0..trials {
            let times = bench.trial(with_leader).await?;
            println!(
                "  trial {trial}: ReplicaSet {:.2?}, Job {:.2?}",
                times.kept, times.fenced
            );
            kept.push(times.kept);
            fenced.push(times.fenced);
        }
        let also = if with_leader {
            " and the leader in the same instant"
        } else {
            ""
        };
        let what = format!("replacement, kill -9 of a node{also} to all pods running elsewhere");
        println!("{what}, ReplicaSet: {}", Sorted::new(kept));
        println!("{what}, Job: {}", Sorted::new(fenced));
    }
    Ok(())
}

struct Times {
    kept: Duration,
    fenced: Duration,
}

struct Bench {
    servers: Servers,
    client: Client,
}

impl Bench {
    async fn start() -> anyhow::Result<Self> {
        // The agent is the first process of a PID namespace, so killing it kills all that it has started in the same instant.
        let mut unshare = words("unshare --pid --fork --kill-child --mount-proc");
        if !rustix::process::geteuid().is_root() {
            unshare.extend(words("--user --map-root-user"));
        }
        let nodes = u8::try_from(NODES)?;
        let servers =
            Servers::start_with(|layout| (layout.nodes, layout.agent_wrapper) = (nodes, unshare)).await?;
        let client = servers.client()?;
        Ok(Self { servers, client })
    }

    async fn trial(&mut self, with_leader: bool) -> anyhow::Result<Times> {
        self.servers.whole().await?;
        self.nodes_are_ready().await?;
        let mut pods = self.client.follow(Query::new(Kind::Pod, "default"));
        lasting_pods::create(&self.client, "default", PODS).await?;
        for owner in [KEPT, FENCED] {
            run_on(&mut pods, owner, PODS, |_| true)
                .await
                .context("before the trial")?;
        }

        let victim = most_loaded(pods.known())?;
        let leader = self.servers.leader().await?;
        let start = Instant::now();
        self.servers.machines.nodes[victim].kill()?;
        if with_leader {
            self.servers.kill_server(leader)?;
        }
        let is_alive = |node: &str| node != name(victim);
        run_on(&mut pods, KEPT, PODS, is_alive).await?;
        let kept = start.elapsed();
        run_on(&mut pods, FENCED, PODS, is_alive).await?;
        let fenced = start.elapsed();

        for (kind, owner) in [(Kind::ReplicaSet, KEPT), (Kind::Job, FENCED)] {
            let options = DeleteOptions {
                propagation_policy: Some("Background".into()),
                ..DeleteOptions::default()
            };
            self.client
                .delete(&Key::new(kind, "default", owner), options)
                .await?;
        }
        if with_leader {
            self.servers.start_server(leader)?;
        }
        self.servers.machines.nodes[victim].start()?;
        until(&mut pods, BTreeMap::is_empty)
            .await
            .context("the end of the pods")?;
        Ok(Times { kept, fenced })
    }

    async fn nodes_are_ready(&self) -> anyhow::Result<()> {
        awaited("the nodes were not ready", async || {
            let nodes = self.client.list_as::<Node>(Query::new(Kind::Node, "")).await?;
            let fit =
                |node: &Node| is_ready(node) && node.spec.as_ref().is_none_or(|spec| spec.taints.is_empty());
            let ready = nodes.iter().filter(|node| fit(node)).count();
            if ready < NODES {
                bail!("{ready} of {NODES} are");
            }
            Ok(())
        })
        .await
    }
}

fn name(node: usize) -> String {
    format!("node-{}", node + 1)
}

/// The node with the most pods, of those with pods of both owners.
fn most_loaded(known: &BTreeMap<Key, Object>) -> anyhow::Result<usize> {
    let count = |owner: &str, node: usize| running(known, owner, |other| other == name(node));
    let loaded = (0..NODES).filter(|node| count(KEPT, *node) > 0 && count(FENCED, *node) > 0);
    loaded
        .max_by_key(|node| count(KEPT, *node) + count(FENCED, *node))
        .context("no node has pods of both")
}
