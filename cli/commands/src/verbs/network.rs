//! Owns `bosun network` as a client has it: checks the network between nodes. `bosun-daemons` adds the other subcommands.

use crate::command_context::CommandContext;
use crate::output::terminal::print_line;
use anyhow::{Result, bail};
use bosun_client::{PatchKind, Query};
use bosun_core::kinds::node;
use bosun_proto::core_v1::Node;
use bosun_proto::network::{
    CHECK_ANNOTATION, CHECK_CONDITION, NETWORK_CONDITION, SETTINGS_NAMESPACE, routed_pod_cidr,
};
use bosun_proto::{Key, Kind, Resource};
use clap::{Args as ClapArgs, Subcommand};
use serde_json::json;
use std::sync::Arc;
use std::time::Duration;

/// How often, and after which pause, the results of the nodes are read.
const POLLS_MAX: u32 = 60;
const POLL_PAUSE: Duration = Duration::from_millis(500);

/// The arguments of `network`.
#[derive(Debug, ClapArgs)]
pub struct Args {
    #[command(subcommand)]
    command: Command,
}

/// The subcommands that need only a client.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Let every node probe all others, and name the cause of each failure
    Check,
}

impl Args {
    /// Whether the subcommand asks a cluster.
    pub fn needs_cluster(&self) -> bool {
        matches!(self.command, Command::Check)
    }
}

/// Runs the subcommand.
pub async fn run(context: &CommandContext, args: Args) -> Result<()> {
    match args.command {
        Command::Check => check(context).await,
    }
}

/// Lets every node probe all others, and prints the results.
pub async fn check(context: &CommandContext) -> Result<()> {
    let client = context.client()?;
    let list_nodes = || client.list_as::<Node>(Query::new(Kind::Node, ""));
    let mut nodes = list_nodes().await?;
    if nodes
        .iter()
        .all(|node| node::condition(node, NETWORK_CONDITION).is_none())
    {
        bail!(
            "no node has started the network of pods; they do so with the first Service, unless their agents are older or have --network off"
        );
    }
    let id = format!("Check{:x}", context.host.entropy.next_u64() >> 32);
    let patch = json!({"metadata": {"annotations": {CHECK_ANNOTATION: id}}});
    client
        .patch(
            &Key::new(Kind::Namespace, "", SETTINGS_NAMESPACE),
            PatchKind::Merge,
            &patch,
            false,
        )
        .await?;
    for _ in 0..POLLS_MAX {
        if nodes.iter().all(|node| verdict(node, &id).is_some()) {
            break;
        }
        tokio::time::sleep(POLL_PAUSE).await;
        nodes = list_nodes().await?;
    }
    report(&nodes, &id)
}

fn report(nodes: &[Arc<Node>], id: &str) -> Result<()> {
    let absent = nodes
        .iter()
        .filter(|node| !node::is_ready(node) || routed_pod_cidr(node).is_none());
    let absent: Vec<&str> = absent.map(|node| node.metadata().name.as_str()).collect();
    let width = nodes
        .iter()
        .map(|node| node.metadata().name.len())
        .max()
        .unwrap_or(0);
    let mut failures = 0;
    for node in nodes {
        let verdict = verdict(node, id).unwrap_or(Err(
            "the agent has sent no result; see network.log in its data directory",
        ));
        // The line of a node that is down or out of the network has the cause already.
        let is_news = |line: &&str| !absent.iter().any(|name| line.split(' ').next() == Some(name));
        let verdict =
            match verdict.map_err(|problem| problem.lines().filter(is_news).collect::<Vec<_>>().join("\n")) {
                Err(problem) if problem.is_empty() => Ok("reaches the nodes that are in the network"),
                verdict => verdict,
            };
        let (word, text) = verdict
            .as_ref()
            .map_or_else(|problem| ("FAILED", problem.as_str()), |how| ("ok", *how));
        failures += usize::from(verdict.is_err());
        for line in text.lines() {
            print_line(&format!("{word:6}  {:width$}  {line}", node.metadata().name))?;
        }
    }
    if failures > 0 {
        bail!("the network of pods fails on {failures} of {} nodes", nodes.len());
    }
    Ok(())
}

/// `None` while the node has not answered the check with this id.
fn verdict<'a>(node: &'a Node, id: &str) -> Option<Result<&'a str, &'a str>> {
    Some(match node::condition(node, NETWORK_CONDITION) {
        _ if !node::is_ready(node) => Err("the node is not ready"),
        None => Err("the agent has --network off"),
        Some(network) if network.reason != "Routed" => Err(&network.message),
        Some(network) => match node::condition(node, CHECK_CONDITION).filter(|check| check.reason == id)? {
            check if check.status == "True" => Ok(&network.message),
            check => Err(&check.message),
        },
    })
}
