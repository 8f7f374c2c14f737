//! Owns `bosun what-if`: what would happen if nodes died.

use super::cordon::node_name;
use crate::command_context::CommandContext;
use crate::failure::AlreadyReported;
use crate::output::age;
use crate::output::table::Table;
use crate::output::terminal::{print_line, print_lines};
use anyhow::Result;
use bosun_proto::api::NodeLossRequest;
use bosun_proto::previews_v1::{NodeLoss, NodeLossEffect, NodeLossReport};
use clap::Args as ClapArgs;

/// The summary names this many nodes, and counts the others.
const NODES_NAMED: usize = 3;

/// The arguments of `what-if`.
#[derive(Debug, ClapArgs)]
#[command(
    after_help = "It changes nothing. With -n, it shows only the effects in that namespace.\n\n\
                        Examples:\n  bosun what-if node-1\n  bosun what-if node-1 node-2\n  bosun what-if --exit-code"
)]
pub struct Args {
    /// The nodes that die together. Without any, each node dies in turn
    #[arg(value_name = "NODE")]
    nodes: Vec<String>,
    /// Exit with 1 if something would not survive, or if not all nodes were checked
    #[arg(long)]
    exit_code: bool,
    /// `json` is for programs
    #[arg(short, long, value_name = "FORM", value_parser = ["json"])]
    output: Option<String>,
}

/// Prints the preview.
pub async fn run(context: &CommandContext, args: Args) -> Result<()> {
    let request = NodeLossRequest {
        nodes: args.nodes.iter().map(|node| node_name(node).to_owned()).collect(),
        namespace: context.chosen_namespace().unwrap_or_default().to_owned(),
    };
    let report = context.client()?.node_loss(request).await?;
    if args.output.is_some() {
        print_line(&serde_json::to_string_pretty(&report)?)?;
    } else if args.nodes.is_empty() {
        print_line(&format!("The cluster {}.", summary(&report)))?;
        print_lines(
            report
                .losses
                .iter()
                .flat_map(|loss| [String::new()].into_iter().chain(lines(loss))),
        )?;
    } else {
        print_lines(report.losses.iter().flat_map(lines))?;
    }
    let survives = report.losses.iter().all(|loss| casualties(loss).next().is_none());
    if args.exit_code
        && (!survives || report.checked_nodes != report.total_nodes || report.checked_nodes == Some(0))
    {
        return Err(AlreadyReported.into());
    }
    Ok(())
}

/// Completes "The cluster", for a report about each single node.
pub(super) fn summary(report: &NodeLossReport) -> String {
    let (checked, total) = (report.checked_nodes.unwrap_or(0), report.total_nodes.unwrap_or(0));
    let scope = format!("({checked} of {total} nodes checked)");
    if report.losses.is_empty() {
        return match checked {
            0 => format!("is not known to survive the loss of a node {scope}"),
            _ if checked < total => format!("survives the loss of any checked node {scope}"),
            _ => format!("survives the loss of any one node {scope}"),
        };
    }
    let describe = |loss: &NodeLoss| {
        let first = casualties(loss)
            .next()
            .map(|effect| format!("{} {}", subject(effect), effect.outcome));
        let more = if casualties(loss).nth(1).is_some() {
            ", and more"
        } else {
            ""
        };
        format!("{} ({}{more})", loss.nodes.join(", "), first.unwrap_or_default())
    };
    let named: Vec<String> = report.losses.iter().take(NODES_NAMED).map(describe).collect();
    let others = match report.losses.len() - named.len() {
        0 => String::new(),
        count => format!(" or {count} other nodes"),
    };
    format!(
        "would be harmed by the loss of {}{others} {scope}",
        named.join(" or ")
    )
}

fn casualties(loss: &NodeLoss) -> impl Iterator<Item = &NodeLossEffect> {
    loss.effects
        .iter()
        .filter(|effect| effect.survives == Some(false))
}

fn subject(effect: &NodeLossEffect) -> String {
    if effect.name.is_empty() {
        return effect.kind.to_lowercase();
    }
    format!("{}/{}", effect.kind.to_lowercase(), effect.name)
}

fn lines(loss: &NodeLoss) -> Vec<String> {
    let verb = if loss.nodes.len() == 1 { "dies" } else { "die" };
    let heading = format!("If {} {verb}", loss.nodes.join(" and "));
    if loss.effects.is_empty() {
        return vec![format!("{heading}, no workload has to move.")];
    }
    let mut table = Table::new(["NAMESPACE", "OBJECT", "PODS", "OUTCOME", "AFTER", "DETAILS"]);
    let or_dash = |text: Option<String>| {
        text.filter(|text| !text.is_empty())
            .unwrap_or_else(|| "-".to_owned())
    };
    for effect in &loss.effects {
        table.push(vec![
            or_dash(Some(effect.namespace.clone())),
            subject(effect),
            or_dash((effect.pods > 0).then(|| effect.pods.to_string())),
            effect.outcome.clone(),
            or_dash(effect.seconds.map(|seconds| age::short(seconds.into()))),
            effect.message.clone(),
        ]);
    }
    let mut lines = vec![format!("{heading}:")];
    lines.extend(table.lines(true));
    if loss.omitted_effects > 0 {
        lines.push(format!(
            "and {} more; ask for one node or one namespace",
            loss.omitted_effects
        ));
    }
    lines.extend(
        loss.assumptions
            .iter()
            .map(|assumption| format!("Assumed: {assumption}")),
    );
    lines
}
