//! Records what an agent reports about its machine: which resources are short, how its network is, that it shuts down, and that no unknown
//! pod is left.

use bosun_proto::Object;
use bosun_proto::core_v1::{Node, NodeCondition};
use bosun_proto::node_loss::SHUTTING_DOWN;
use bosun_proto::scalars::Time;

use crate::kinds::node;
use crate::state::{Snapshot, Write};

/// The first format of entries whose readers all end a node's shutdown when an agent joins.
const SHUTDOWN_FORMAT: u32 = 6;

/// The write that sets the conditions of the Node object, and the taints that keep new pods away; `None` when nothing
/// changes, or there is no such node.
pub fn report(snapshot: &Snapshot, node: &str, said: &[NodeCondition], now: Time) -> Option<Write> {
    // Nearly all reports are only about pods. To copy the node would take longer than the rest of the decision.
    if said.is_empty() {
        return None;
    }
    let stored = snapshot.find::<Node>("", node)?;
    let mut noted = stored.as_ref().clone();
    let shutting_down = said.iter().find(|condition| condition.r#type == SHUTTING_DOWN);
    if let Some(condition) = shutting_down.filter(|_| snapshot.entry_format() >= SHUTDOWN_FORMAT) {
        node::conditions::set_shutting_down(&mut noted, &condition.reason, now);
    }
    node::conditions::set_network(&mut noted, said, now);
    node::note_pressure(&mut noted, said, now);
    // The taints follow from the status, so it is enough to compare that.
    (noted.status != stored.status).then(|| Write::replace(&Object::from(stored.clone()), noted))
}

/// The write for an agent's report that it has stopped all pods that a restored state does not know; `None` when nothing changes.
pub fn surplus_stopped(snapshot: &Snapshot, node: &str) -> Option<Write> {
    let stored = snapshot
        .find::<Node>("", node)
        .filter(|node| node::unknown_pods::is_set(node))?;
    let mut cleared = stored.as_ref().clone();
    node::unknown_pods::clear(&mut cleared);
    Some(Write::replace(&Object::from(stored.clone()), cleared))
}
