//! The faults that users can choose, with their names and how the timeline tells them.

use bosun_local_cluster::Cluster;

use crate::faults::{Fault, PlannedFault};

/// A kind of fault that users can choose.
#[derive(Clone, Copy, Debug)]
pub struct Choice {
    /// What `--faults` calls it.
    pub name: &'static str,
    /// The fault.
    pub fault: Fault,
    /// What happens, with NODE and SERVER for the victims.
    text: &'static str,
}

const fn choice(name: &'static str, fault: Fault, text: &'static str) -> Choice {
    Choice { name, fault, text }
}

/// All of them. The other faults concern Bosun alone.
pub const CHOICES: [Choice; 10] = [
    choice("kill-node", Fault::KillNode, "NODE loses power"),
    choice("kill-leader", Fault::KillLeader, "the leader, SERVER, is killed"),
    choice(
        "kill-both",
        Fault::KillLeaderAndNode,
        "NODE and the leader, SERVER, lose power",
    ),
    choice("kill-agent", Fault::KillAgent, "the agent of NODE is killed"),
    choice("stop-servers", Fault::LongOutage, "all servers are killed"),
    choice(
        "freeze-leader",
        Fault::PauseLeader,
        "the leader, SERVER, stands still",
    ),
    choice(
        "freeze-agent",
        Fault::PauseAgent,
        "the agent of NODE stands still",
    ),
    choice("freeze-node", Fault::PauseNode, "NODE stands still with its pods"),
    choice(
        "cut-leader",
        Fault::CutOffLeader,
        "the leader, SERVER, is cut off",
    ),
    choice("cut-node", Fault::CutOffNode, "NODE is cut off from the servers"),
];

/// The name of a fault, and a sentence about it.
pub(super) fn describe(cluster: &Cluster, planned: PlannedFault) -> (&'static str, String) {
    let choice = CHOICES.iter().find(|choice| choice.fault == planned.fault);
    let choice = choice.expect("a plan has only choices");
    let text = choice.text.replace("NODE", cluster.nodes[planned.node].name());
    let text = text.replace("SERVER", cluster.servers[planned.server].name());
    (
        choice.name,
        format!("{text} for {:.1} s", planned.length.as_secs_f32()),
    )
}
