//! What follows from the pressure that a node reports.

use bosun_core::admission::node_pressure::{report, transitions};
use bosun_core::kinds::node;
use bosun_proto::Kind;
use bosun_proto::core_v1::{Node, NodeCondition};

use crate::Fixture;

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
    let mut short = [says("MemoryPressure", "True"), says("DiskPressure", "False")];
    let taint = vec!["node.kubernetes.io/memory-pressure".to_owned()];
    assert_eq!(tell(&short), (1, taint.clone()));
    assert_eq!(tell(&short), (0, taint.clone()), "it is noted already");
    short[0].message = "evicted a pod".into();
    assert_eq!(tell(&short), (1, taint));
    assert_eq!(tell(&[says("MemoryPressure", "False")]), (1, Vec::new()));
    let taint = vec!["node.kubernetes.io/not-ready".to_owned()];
    assert_eq!(tell(&[says("ContainerRuntimeUnhealthy", "True")]), (1, taint));
    assert_eq!(
        tell(&[says("ContainerRuntimeUnhealthy", "False")]),
        (1, Vec::new())
    );
}

#[test]
fn pressure_has_one_event_at_its_start_and_one_at_its_end() {
    let mut fixture = Fixture::with_node();
    for (status, expected) in [
        ("False", ""),
        ("True", "NodeHasDiskPressure"),
        ("True", ""),
        ("False", "NodeHasNoDiskPressure"),
    ] {
        let said = [says("DiskPressure", status), says("Mine", status)];
        let notes = transitions(&fixture.snapshot(), "n1", &said);
        let reasons: String = notes.into_iter().map(|note| note.reason).collect();
        assert_eq!(reasons, expected);
        let write = report(&fixture.snapshot(), "n1", &said, fixture.now());
        fixture.must(write.into_iter().collect());
    }
}

#[test]
fn a_cordon_has_one_event_at_its_start_and_one_at_its_end() {
    let mut fixture = Fixture::with_node();
    for cordoned in [true, false] {
        fixture.update::<Node>("n1", |node| {
            node.spec.get_or_insert_default().unschedulable = cordoned;
        });
        fixture.settle();
    }
    assert_eq!(
        fixture.reasons(Kind::Node, "n1"),
        ["NodeNotSchedulable", "NodeSchedulable"]
    );
}

#[test]
fn whether_the_node_is_ready_is_not_for_its_agent_to_say() {
    let fixture = Fixture::with_node();
    let said = [says("Ready", "False"), says("Mine", "True")];
    assert_eq!(report(&fixture.snapshot(), "n1", &said, fixture.now()), None);
    assert_eq!(report(&fixture.snapshot(), "n9", &said, fixture.now()), None);
}
