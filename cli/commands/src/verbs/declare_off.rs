//! Owns `bosun declare-off`: an operator says that the machine of a silent node is off, so that all its pods are replaced.

use anyhow::{Result, bail};
use bosun_client::PatchKind;
use bosun_core::kinds::node::{self, taints};
use bosun_proto::core_v1::Node;
use bosun_proto::node_loss::OUT_OF_SERVICE;
use bosun_proto::{Key, Kind, Resource};
use clap::Args as ClapArgs;
use serde_json::json;

use super::cordon::node_name;
use crate::command_context::CommandContext;
use crate::output::terminal::print_line;

/// The arguments.
#[derive(Debug, ClapArgs)]
pub struct Args {
    /// The nodes; node/NAME does, too. Make sure first that their machines are off: otherwise their pods may run twice
    #[arg(required = true, value_name = "NODE")]
    nodes: Vec<String>,
}

/// Gives the nodes the taint for machines that are off. The servers remove it when a node is back.
pub async fn run(context: &CommandContext, args: Args) -> Result<()> {
    let client = context.client()?;
    for name in args.nodes.iter().map(|word| node_name(word)) {
        let node = client.get_as::<Node>("", name).await?;
        if node::is_ready(&node) {
            bail!(
                "node/{name} cannot be declared off, because its agent sends heartbeats: use `bosun drain {name}` to move its pods"
            );
        }
        let mut taints = node::spec(&node).taints.clone();
        if !taints.iter().any(|taint| taint.key == OUT_OF_SERVICE) {
            taints.push(taints::declared_off());
            // With the version, the patch fails if the node has come back meanwhile.
            let patch = json!({"metadata": {"resourceVersion": node.metadata().resource_version}, "spec": {"taints": taints}});
            let key = Key::new(Kind::Node, "", name);
            client.patch(&key, PatchKind::Merge, &patch, false).await?;
        }
        print_line(&format!("node/{name} declared off"))?;
    }
    Ok(())
}
