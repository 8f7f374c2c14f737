//! What happens to a Node when its agent joins.

use std::collections::BTreeMap;

use bosun_core::admission::node_join::{AllowedLabels, join_with_new_key};
use bosun_core::kinds::node;
use bosun_core::node_health::NodeHealth;
use bosun_proto::core_v1::{Node, NodeCondition, NodeStatus, Taint};
use bosun_proto::meta_v1::ObjectMeta;
use bosun_proto::scalars::Amount;
use bosun_proto::{Kind, Resource};

use crate::Fixture;

const TRUSTED: &str = "node-restriction.kubernetes.io/trusted";

/// The node n1 after its agent has joined with a label, or why it may not.
fn join(fixture: &mut Fixture, allowed: AllowedLabels, label: &str) -> Result<Node, String> {
    let reported = Node {
        metadata: Some(ObjectMeta {
            name: "n1".into(),
            labels: [(label.to_owned(), "yes".to_owned())].into(),
            ..ObjectMeta::default()
        }),
        ..Node::default()
    };
    let snapshot = fixture.snapshot();
    let joined =
        fixture.stamp(|stamp| bosun_core::admission::node_join::join(&snapshot, &reported, allowed, stamp));
    let (writes, _) = joined.map_err(|refusal| refusal.to_string())?;
    fixture.execute(writes).expect("nothing has changed meanwhile");
    Ok(fixture.get("n1"))
}

#[test]
fn an_agent_with_a_key_cannot_say_that_its_node_is_trusted() {
    let mut fixture = Fixture::default();
    let refused = join(&mut fixture, AllowedLabels::OfAgents, TRUSTED).expect_err("it is for users");
    let way_out = "kubectl label node n1 node-restriction.kubernetes.io/trusted=yes";
    assert!(refused.contains(way_out), "{refused}");
    let node = join(&mut fixture, AllowedLabels::All, TRUSTED).expect("it may do everything");
    assert_eq!(node.metadata().labels[TRUSTED], "yes");
    // The agent got a key later, and still has the option.
    join(&mut fixture, AllowedLabels::OfAgents, TRUSTED).expect("it changes nothing");
}

/// Each of thousands of agents caused an entry in the log when it came back, and changed nothing by it.
#[test]
fn an_agent_that_comes_back_unchanged_writes_nothing() {
    let mut fixture = Fixture::default();
    let memory = NodeCondition {
        r#type: "MemoryPressure".into(),
        status: "False".into(),
        ..NodeCondition::default()
    };
    let writes_with = |cpus| {
        let reported = Node {
            metadata: Some(ObjectMeta {
                name: "n1".into(),
                labels: [("kubernetes.io/os".to_owned(), "linux".to_owned())].into(),
                ..ObjectMeta::default()
            }),
            status: Some(NodeStatus {
                capacity: BTreeMap::from([("cpu".to_owned(), Amount::from_value(cpus).into())]),
                conditions: vec![memory.clone()],
                ..NodeStatus::default()
            }),
            ..Node::default()
        };
        let snapshot = fixture.snapshot();
        let joined = fixture.stamp(|stamp| {
            bosun_core::admission::node_join::join(&snapshot, &reported, AllowedLabels::OfAgents, stamp)
        });
        let (writes, uid) = joined.expect("a good node");
        let count = writes.len();
        fixture.execute(writes).expect("nothing has changed meanwhile");
        assert_eq!(fixture.get::<Node>("n1").metadata().uid, uid);
        fixture.let_time_pass(60);
        count
    };
    assert_eq!([4, 4, 8, 8].map(writes_with), [1, 0, 1, 0]);
}

#[test]
fn only_a_node_that_was_not_ready_has_an_event_when_it_joins_again() {
    let mut fixture = Fixture::default();
    let mut events_after_join = |health: Option<NodeHealth>| {
        if let Some(health) = health {
            fixture.set_node_health("n1", health);
        }
        join(&mut fixture, AllowedLabels::All, "first").expect("it may join");
        let events = fixture.events(Kind::Node, "n1");
        let told = events.iter().filter(|event| event.reason == "NodeReady");
        told.map(|event| event.count).sum::<i32>()
    };
    assert_eq!(events_after_join(None), 0, "it is new");
    assert_eq!(events_after_join(None), 0, "it was ready");
    assert_eq!(events_after_join(Some(NodeHealth::Unreachable)), 1);
    assert_eq!(events_after_join(None), 1, "it was ready again");
    assert_eq!(events_after_join(Some(NodeHealth::Lost)), 2);
}

/// The node is up to date, so joining alone would write nothing, and both keys would speak for the node.
#[test]
fn of_two_agents_with_new_keys_only_one_gets_a_node() {
    let mut fixture = Fixture::default();
    let reported = Node {
        metadata: Some(ObjectMeta {
            name: "n1".into(),
            ..ObjectMeta::default()
        }),
        ..Node::default()
    };
    join(&mut fixture, AllowedLabels::All, "first").expect("a new node");
    let snapshot = fixture.snapshot();
    let mut decide = || {
        let joined = fixture.stamp(|stamp| join_with_new_key(&snapshot, &reported, stamp));
        joined.expect("a good node").0
    };
    let (first, second) = (decide(), decide());
    assert!(fixture.execute(first).is_ok());
    assert!(fixture.execute(second).is_err());
}

#[test]
fn labels_and_taints_of_users_stay_when_the_agent_joins_again() {
    let mut fixture = Fixture::default();
    join(&mut fixture, AllowedLabels::OfAgents, "first").expect("a new node");
    let taint = Taint {
        key: "dedicated".into(),
        effect: "NoSchedule".into(),
        ..Taint::default()
    };
    fixture.update("n1", |node: &mut Node| {
        node.metadata_mut().labels.insert(TRUSTED.into(), "no".into());
        node.spec.get_or_insert_default().taints.push(taint.clone());
    });
    for allowed in [AllowedLabels::OfAgents, AllowedLabels::All] {
        let node = join(&mut fixture, allowed, TRUSTED).expect("a known node");
        assert_eq!(node.metadata().labels[TRUSTED], "no");
        assert_eq!(node::spec(&node).taints, std::slice::from_ref(&taint));
    }
}

#[test]
fn an_agent_before_the_minimum_release_is_told_to_upgrade() {
    use bosun_proto::minimum_version::RELEASE_MIN;

    let mut fixture = Fixture::with_node();
    let mut join_as = |release: &str| {
        let mut reported = fixture.get::<Node>("n1");
        let info = reported
            .status
            .get_or_insert_default()
            .node_info
            .get_or_insert_default();
        info.kubelet_version = format!("v1.37.0-bosun.{release}");
        let snapshot = fixture.snapshot();
        let joined = fixture.stamp(|stamp| join_with_new_key(&snapshot, &reported, stamp));
        joined.map(drop).map_err(|refusal| refusal.to_string())
    };
    let refusal = join_as("0.0.1").unwrap_err();
    assert!(
        refusal.contains(&format!("upgrade that machine to {RELEASE_MIN}")),
        "{refusal}"
    );
    assert_eq!(join_as(RELEASE_MIN), Ok(()));
}
