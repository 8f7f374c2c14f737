//! Records what an agent reports about its machine: which resources are short, how its network is, that it shuts down, and that no unknown
//! pod is left.

use bosun_proto::core_v1::{Node, NodeCondition};
use bosun_proto::node_loss::SHUTTING_DOWN;
use bosun_proto::scalars::Time;
use bosun_proto::{Object, Resource};

use crate::kinds::node;
use crate::plan::Note;
use crate::state::{Snapshot, Write};
use crate::volumes::csi;

/// Each condition of pressure, with the reasons of the Events about its start and its end. Source: the kubelet.
const PRESSURE_EVENTS: [[&str; 3]; 3] = [
    [
        "MemoryPressure",
        "NodeHasInsufficientMemory",
        "NodeHasSufficientMemory",
    ],
    ["DiskPressure", "NodeHasDiskPressure", "NodeHasNoDiskPressure"],
    ["PIDPressure", "NodeHasInsufficientPID", "NodeHasSufficientPID"],
];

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
    if let Some(condition) = shutting_down {
        node::conditions::set_shutting_down(&mut noted, &condition.reason, now);
    }
    node::conditions::set_volumes_released(&mut noted, said, now);
    node::conditions::set_network(&mut noted, said, now);
    node::note_pressure(&mut noted, said, now);
    // The taints follow from the status, so it is enough to compare that.
    (noted.status != stored.status).then(|| Write::replace(&Object::from(stored.clone()), noted))
}

/// The Events about pressure that starts or ends with this report.
pub fn transitions(snapshot: &Snapshot, node: &str, said: &[NodeCondition]) -> Vec<Note> {
    let note = |reported: &NodeCondition| {
        let [name, start, end] = PRESSURE_EVENTS
            .into_iter()
            .find(|[name, ..]| *name == reported.r#type)?;
        let stored = snapshot.find::<Node>("", node)?;
        let was_short = node::condition(stored, name).is_some_and(|condition| condition.status == "True");
        let is_short = reported.status == "True";
        (is_short != was_short).then(|| Note {
            about: stored.key(),
            uid: stored.metadata().uid.clone(),
            reason: if is_short { start } else { end }.into(),
            message: reported.message.clone(),
            warning: false,
            failed_pod: None,
        })
    };
    said.iter().filter_map(note).collect()
}

/// The writes for an agent's report that it has stopped all pods that a restored state does not know, and released their volumes.
pub fn surplus_stopped(snapshot: &Snapshot, node: &str) -> Vec<Write> {
    let stored = snapshot.find::<Node>("", node);
    let Some(stored) = stored.filter(|node| node::unknown_pods::owes_report(node)) else {
        return Vec::new();
    };
    let mut cleared = stored.as_ref().clone();
    node::unknown_pods::note_report(&mut cleared);
    let mut writes = csi::attach_again(snapshot, node);
    writes.push(Write::replace(&Object::from(stored.clone()), cleared));
    writes
}
