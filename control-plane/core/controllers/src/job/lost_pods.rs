//! Tells users which node has lost how many pods of a Job. [`node_losses`] counts them.

use std::collections::BTreeMap;

use bosun_core::kinds::job::node_losses;
use bosun_core::kinds::pod;
use bosun_core::plan::Plan;
use bosun_proto::Resource;

use super::NAME;
use super::context::JobContext;

/// A loss gets an Event for this long. That is shorter than the life of an Event, so an expired one is not written again.
const RECENT_SECONDS: i64 = 1_800;
/// A message names at most this many nodes.
const NAMED_NODES_MAX: usize = 5;

/// Adds a warning for each recent loss that has no Event yet.
pub(super) fn tell(context: &JobContext<'_>, plan: &mut Plan) {
    for loss in &context.status.node_losses {
        let Some(time) = loss
            .time
            .filter(|time| context.now < time.plus_seconds(RECENT_SECONDS))
        else {
            continue;
        };
        let message = format!(
            "node {} failed or shut down at {time} and lost {}; that does not count against the back-off limit",
            loss.node,
            pods(loss.pods)
        );
        plan.warn(&context.key(), &context.job.metadata().uid, "NodeLost", message);
        plan.drop_last_note_if_recorded(context.snapshot, NAME);
    }
}

/// The message of a Job that has too many failures, with the nodes whose lost pods are among these.
pub(super) fn explained(context: &JobContext<'_>, message: String) -> String {
    let mut by_node: BTreeMap<&str, i32> = BTreeMap::new();
    for pod in &context.failed {
        if node_losses::scheduled_time_if_lost(pod).is_some() && !node_losses::is_recorded(context.job, pod) {
            *by_node.entry(&pod::spec(pod).node_name).or_default() += 1;
        }
    }
    if by_node.is_empty() {
        return message;
    }
    let mut parts: Vec<String> = by_node
        .iter()
        .take(NAMED_NODES_MAX)
        .map(|(node, count)| format!("node {node} lost {}", pods(*count)))
        .collect();
    if by_node.len() > NAMED_NODES_MAX {
        parts.push(format!("and so did {} more", by_node.len() - NAMED_NODES_MAX));
    }
    let told = format!("{message}; {}", parts.join(", "));
    if !node_losses::is_full(context.job) {
        return told;
    }
    let failures = context.status.node_losses.len();
    format!("{told}; lost pods count as failed after {failures} failures of nodes, see status.nodeLosses")
}

fn pods(count: i32) -> String {
    format!("{count} {}", if count == 1 { "pod" } else { "pods" })
}
