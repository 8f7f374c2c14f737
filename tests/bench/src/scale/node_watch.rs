//! Watches all nodes all the time, and counts how often one of them stops being Ready.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bosun_client::{Client, Query, Step};
use bosun_core::kinds::node;
use bosun_proto::core_v1::Node;
use bosun_proto::{Kind, Resource, Time};
use parking_lot::{Mutex, MutexGuard};
use tokio::task::JoinSet;
use tokio::time::sleep;

/// The pause after no server has answered for a long time.
const PAUSE: Duration = Duration::from_millis(200);

/// What is known of the nodes. Ends with its watch when dropped.
pub(super) struct NodeWatch {
    seen: Arc<Mutex<Seen>>,
    _watching: JoinSet<()>,
}

#[derive(Default)]
struct Seen {
    /// Since when each node is Ready; `None` if it is not.
    ready_since: BTreeMap<String, Option<Time>>,
    /// The nodes that have stopped being Ready since this was last asked, each as often as that has happened.
    lost: Vec<String>,
}

impl NodeWatch {
    /// Starts to watch.
    pub(super) fn start(client: Client) -> Self {
        let seen = Arc::new(Mutex::new(Seen::default()));
        let mut watching = JoinSet::new();
        bosun_host::spawn_in(&mut watching, watch(client, Arc::clone(&seen)));
        Self {
            seen,
            _watching: watching,
        }
    }

    /// How many nodes are Ready.
    pub(super) fn ready(&self) -> usize {
        let seen = lock(&self.seen);
        seen.ready_since.values().flatten().count()
    }

    /// The nodes that have stopped being Ready since this was last called.
    pub(super) fn take_lost(&self) -> Vec<String> {
        std::mem::take(&mut lock(&self.seen).lost)
    }
}

fn lock(seen: &Mutex<Seen>) -> MutexGuard<'_, Seen> {
    seen.lock()
}

async fn watch(client: Client, seen: Arc<Mutex<Seen>>) {
    loop {
        let mut nodes = client.follow(Query::new(Kind::Node, ""));
        while let Ok(step) = nodes.next().await {
            if let Step::Change(change) = step
                && let Some(node) = Node::from_object(&change.object)
            {
                lock(&seen).observe(node);
            }
        }
        sleep(PAUSE).await;
    }
}

impl Seen {
    fn observe(&mut self, node: &Node) {
        let ready = node::condition(node, "Ready").filter(|ready| ready.status == "True");
        let since = ready.and_then(|ready| ready.last_transition_time);
        let name = &node.metadata().name;
        let before = self.ready_since.insert(name.clone(), since).flatten();
        // If the watch was interrupted, only the later time shows that the node was not Ready in between.
        if before.is_some() && before != since {
            self.lost.push(name.clone());
        }
    }
}

#[cfg(test)]
mod tests {
    use bosun_core::kinds::node::conditions;

    use super::*;

    #[test]
    fn a_node_is_lost_even_if_it_is_ready_again_when_it_is_seen() {
        let mut seen = Seen::default();
        let mut node = Node::default();
        node.metadata_mut().name = "n".to_owned();
        let mut lost_after = |change: fn(&mut Node, Time), seconds| {
            change(&mut node, Time::from_seconds(seconds));
            seen.observe(&node);
            std::mem::take(&mut seen.lost).len()
        };
        let unseen: fn(&mut Node, Time) = |node, time| {
            conditions::set_unreachable(node, time);
            conditions::set_ready(node, time);
        };
        assert_eq!(lost_after(conditions::set_ready, 1), 0);
        assert_eq!(lost_after(conditions::set_ready, 2), 0, "it was Ready before");
        assert_eq!(lost_after(conditions::set_unreachable, 3), 1);
        assert_eq!(lost_after(conditions::set_ready, 4), 0, "that was counted");
        assert_eq!(lost_after(unseen, 5), 1);
    }
}
