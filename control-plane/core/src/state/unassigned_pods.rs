//! The pods that have no node and have not finished, in the order in which the scheduler tries them. So a batch reads only the first of
//! them, however many wait.

use std::cmp::Reverse;

use bosun_proto::core_v1::Pod;
use bosun_proto::scalars::Time;
use bosun_proto::{Key, Resource};
use imbl::OrdSet;

use crate::kinds::pod;

/// The priority of a pod, the highest first, and its creation time.
type Turn = (Reverse<i32>, Option<Time>);

/// Part of the indexes of the state.
#[derive(Clone, Debug, Default)]
pub(super) struct UnassignedPods {
    in_turn: OrdSet<(Turn, Key)>,
    /// How many of them are for our scheduler, and have no condition that says why they wait.
    untried: usize,
}

impl UnassignedPods {
    /// By priority, then age, then name.
    pub(super) fn keys(&self) -> impl Iterator<Item = &Key> {
        self.in_turn.iter().map(|(_, key)| key)
    }

    /// How many of them the scheduler has not tried yet.
    pub(super) fn count_untried(&self) -> usize {
        self.untried
    }

    pub(super) fn update(&mut self, key: &Key, old: Option<&Pod>, new: Option<&Pod>) {
        let is_unassigned = |pod: &&Pod| pod::spec(pod).node_name.is_empty() && !pod::is_finished(pod);
        let (old, new) = (old.filter(is_unassigned), new.filter(is_unassigned));
        let is_untried = |pod: &Pod| pod::needs_node(pod) && pod::condition(pod, "PodScheduled").is_none();
        self.untried += usize::from(new.is_some_and(is_untried));
        self.untried -= usize::from(old.is_some_and(is_untried));
        let (was, is) = (old.map(turn), new.map(turn));
        if was == is {
            return;
        }
        if let Some(turn) = was {
            self.in_turn.remove(&(turn, key.clone()));
        }
        if let Some(turn) = is {
            self.in_turn.insert((turn, key.clone()));
        }
    }
}

fn turn(pod: &Pod) -> Turn {
    let priority = pod::spec(pod).priority.unwrap_or(0);
    (Reverse(priority), pod.metadata().creation_timestamp)
}
