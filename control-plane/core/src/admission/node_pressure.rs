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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::Fixture;

    fn says(condition_type: &str, status: &str) -> NodeCondition {
        NodeCondition {
            r#type: condition_type.into(),
            status: status.into(),
            reason: "Measured".into(),
            ..NodeCondition::default()
        }
    }

    #[test]
    fn pressure_taints_the_node_until_it_is_over() {
        let mut fixture = Fixture::with_node();
        let mut tell = |said: &[NodeCondition]| {
            let write = report(&fixture.snapshot(), "n1", said, fixture.now());
            let writes = write.into_iter().collect::<Vec<_>>();
            let count = writes.len();
            fixture.execute(writes).expect("nothing came in between");
            let node = fixture.get::<Node>("n1");
            let taints = node::spec(&node).taints.iter().map(|taint| taint.key.clone());
            (count, taints.collect::<Vec<_>>())
        };
        let short = [says("MemoryPressure", "True"), says("DiskPressure", "False")];
        let taint = vec!["node.kubernetes.io/memory-pressure".to_owned()];
        assert_eq!(tell(&short), (1, taint.clone()));
        assert_eq!(tell(&short), (0, taint), "it is noted already");
        assert_eq!(tell(&[says("MemoryPressure", "False")]), (1, Vec::new()));
        let taint = vec!["node.kubernetes.io/not-ready".to_owned()];
        assert_eq!(tell(&[says("ContainerRuntimeUnhealthy", "True")]), (1, taint));
        assert_eq!(
            tell(&[says("ContainerRuntimeUnhealthy", "False")]),
            (1, Vec::new())
        );
    }

    #[test]
    fn whether_the_node_is_ready_is_not_for_its_agent_to_say() {
        let fixture = Fixture::with_node();
        let said = [says("Ready", "False"), says("Mine", "True")];
        assert_eq!(report(&fixture.snapshot(), "n1", &said, fixture.now()), None);
        assert_eq!(report(&fixture.snapshot(), "n9", &said, fixture.now()), None);
    }
}
