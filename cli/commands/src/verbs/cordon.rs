//! Owns `bosun cordon` and `bosun uncordon`: whether a node takes new pods.

use crate::command_context::CommandContext;
use crate::output::terminal::print_line;
use anyhow::Result;
use bosun_client::{Client, PatchKind};
use bosun_proto::core_v1::Node;
use bosun_proto::{Key, Kind};
use clap::Args as ClapArgs;
use serde_json::json;

/// The arguments of both.
#[derive(Debug, ClapArgs)]
pub struct Args {
    /// The nodes; node/NAME does, too
    #[arg(required = true, value_name = "NODE")]
    nodes: Vec<String>,
}

/// Keeps new pods away from the nodes.
pub async fn run_cordon(context: &CommandContext, args: Args) -> Result<()> {
    set_all(context, args, true).await
}

/// Lets the nodes take pods again.
pub async fn run_uncordon(context: &CommandContext, args: Args) -> Result<()> {
    set_all(context, args, false).await
}

async fn set_all(context: &CommandContext, args: Args, unschedulable: bool) -> Result<()> {
    let client = context.client()?;
    for node in &args.nodes {
        set(context, &client, node_name(node), unschedulable).await?;
    }
    Ok(())
}

/// A node's name as it was given, without the kind in front.
pub(super) fn node_name(word: &str) -> &str {
    ["node/", "nodes/", "no/"]
        .iter()
        .find_map(|kind| word.strip_prefix(kind))
        .unwrap_or(word)
}

/// Makes one node take no new pods, or take them again, and says so.
pub(super) async fn set(
    context: &CommandContext,
    client: &Client,
    node: &str,
    unschedulable: bool,
) -> Result<()> {
    let present = client.get_as::<Node>("", node).await?;
    let word = if unschedulable { "cordoned" } else { "uncordoned" };
    if present.spec.as_ref().is_some_and(|spec| spec.unschedulable) == unschedulable {
        return Ok(print_line(&format!("node/{node} already {word}"))?);
    }
    let patch = json!({"spec": {"unschedulable": unschedulable}});
    let key = Key::new(Kind::Node, "", node);
    let written = client.patch(&key, PatchKind::Merge, &patch, false).await?;
    context.warn_all(&format!("node/{node}"), &written.warnings);
    Ok(print_line(&format!("node/{node} {word}"))?)
}
