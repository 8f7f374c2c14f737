//! The faults that users can choose, with their names and how the timeline tells them.

use std::time::Duration;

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

impl Choice {
    /// The choice for a fault of a plan.
    pub(super) fn of(fault: Fault) -> Self {
        let choice = CHOICES.into_iter().find(|choice| choice.fault == fault);
        choice.expect("a plan has only choices")
    }

    /// Whether it kills, stops or cuts off the pods of one node. Pods do not notice the restart of an agent.
    pub(super) fn hits_node(self) -> bool {
        self.isolates_node() || self.kills_node() || self.fault == Fault::PauseNode
    }

    /// Whether a node loses power. Only such a fault tests that workloads move.
    pub(super) fn kills_node(self) -> bool {
        matches!(self.fault, Fault::KillNode | Fault::KillLeaderAndNode)
    }

    /// Whether the servers lose a node whose pods can run on. Only such a fault tests fencing.
    pub(super) fn isolates_node(self) -> bool {
        matches!(self.fault, Fault::PauseAgent | Fault::CutOffNode)
    }

    /// Whether it takes the leader away, which starts the Jobs of CronJobs.
    pub(super) fn hits_servers(self) -> bool {
        matches!(
            self.fault,
            Fault::KillLeader
                | Fault::KillLeaderAndNode
                | Fault::LongOutage
                | Fault::PauseLeader
                | Fault::CutOffLeader
        )
    }

    /// A shorter fault would test nothing.
    pub(super) fn length_min(self) -> Duration {
        if self.isolates_node() || self.fault == Fault::PauseNode {
            // The node is lost after 10 s, and then the replacements have to start.
            Duration::from_secs(14)
        } else if self.hits_servers() {
            // It has to last beyond the due time at which it is aimed.
            Duration::from_secs(3)
        } else {
            Duration::ZERO
        }
    }

    /// The names of the servers that it hits.
    pub(super) fn servers(self, cluster: &Cluster, planned: PlannedFault) -> Vec<String> {
        let servers = cluster.servers.iter().enumerate();
        servers
            .filter(|(index, _)| {
                self.fault == Fault::LongOutage || (self.hits_servers() && *index == planned.server)
            })
            .map(|(_, server)| server.name().to_owned())
            .collect()
    }

    /// A sentence for the timeline.
    pub(super) fn describe(self, cluster: &Cluster, planned: PlannedFault) -> String {
        let text = self.text.replace("NODE", cluster.nodes[planned.node].name());
        let text = text.replace("SERVER", cluster.servers[planned.server].name());
        let bound = if self.kills_node() { "at least " } else { "" };
        format!("{text} for {bound}{:.1} s", planned.length.as_secs_f32())
    }
}
