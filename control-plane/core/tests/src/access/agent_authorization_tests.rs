//! Which messages an agent may send: each of them, about its own node and about another one.

use std::collections::BTreeSet;

use bosun_core::access::{AgentMessage, check_message, relay_id};
use bosun_proto::api::{KeepTailsRequest, Tail, WholeOutput};
use bosun_proto::core_v1::{Node, Pod};
use bosun_proto::meta_v1::ObjectMeta;
use bosun_proto::node::{
    DialogueRelay, EventReport, FetchArchiveRequest, HeartbeatRequest, ImageReport, JoinRequest,
    LastingSessionRequest, LogRelay, ReportRequest,
};
use bosun_proto::{FILE_DESCRIPTOR_SET, Resource};
use prost::Message as _;
use prost_types::FileDescriptorSet;

use crate::Fixture;

/// A method, and a message that it takes.
type Row = (&'static str, Box<dyn AgentMessage>);

/// The nodes n1 and n2 with a pod on each, and a pod without a node.
fn fixture() -> Fixture {
    let mut fixture = Fixture::default();
    fixture.add_node("n1", &[]);
    fixture.add_node("n2", &[]);
    fixture.apply(
        "
{apiVersion: v1, kind: Pod, metadata: {name: on-n1}, spec: {nodeName: n1, containers: [{name: a, image: x}]}}
---
{apiVersion: v1, kind: Pod, metadata: {name: on-n2}, spec: {nodeName: n2, containers: [{name: a, image: x}]}}
---
{apiVersion: v1, kind: Pod, metadata: {name: waiting}, spec: {containers: [{name: a, image: x}]}}
",
    );
    fixture
}

fn row(method: &'static str, message: impl AgentMessage + 'static) -> Row {
    (method, Box::new(message))
}

fn event_about(pod: &str) -> EventReport {
    EventReport {
        namespace: "default".to_owned(),
        pod: pod.to_owned(),
        ..EventReport::default()
    }
}

fn output_of(pod: &str, uid: &str) -> Tail {
    Tail {
        namespace: "default".to_owned(),
        pod: pod.to_owned(),
        pod_uid: uid.to_owned(),
        ..Tail::default()
    }
}

/// The messages about this node and its pod.
fn messages_about(node: &str, fixture: &Fixture) -> Vec<Row> {
    let node_name = node.to_owned();
    let pod = format!("on-{node}");
    let output = output_of(&pod, &fixture.get::<Pod>(&pod).metadata().uid);
    let joining = Node {
        metadata: Some(ObjectMeta {
            name: node_name.clone(),
            ..ObjectMeta::default()
        }),
        ..Node::default()
    };
    let join = JoinRequest {
        node: Some(joining),
        ..JoinRequest::default()
    };
    let lasting_session = LastingSessionRequest {
        node_name: node_name.clone(),
        ..LastingSessionRequest::default()
    };
    let heartbeat = HeartbeatRequest {
        node_name: node_name.clone(),
        ..HeartbeatRequest::default()
    };
    let report = ReportRequest {
        node_name,
        ..ReportRequest::default()
    };
    let logs = LogRelay {
        relay_id: relay_id(node, "1"),
        ..LogRelay::default()
    };
    let stream = DialogueRelay {
        relay_id: relay_id(node, "1"),
        ..DialogueRelay::default()
    };
    let fetch = FetchArchiveRequest {
        node_name: node.into(),
        ..FetchArchiveRequest::default()
    };
    let mut image = ImageReport::default();
    image.copy.get_or_insert_default().node = node.into();
    let last_lines = KeepTailsRequest {
        tails: vec![output_of("deleted", "1"), output.clone()],
        local: false,
    };
    let whole = WholeOutput {
        tail: Some(output),
        ..WholeOutput::default()
    };
    vec![
        row("NodeAgents/Join", join),
        row("NodeAgents/LastingSession", lasting_session),
        row("NodeAgents/Heartbeats", heartbeat),
        row("NodeAgents/Report", report),
        row("NodeAgents/Report", event_about(&pod)),
        row("NodeAgents/SendLogs", logs),
        row("NodeAgents/Dialogue", stream),
        row("NodeImages/Fetch", fetch),
        row("NodeImages/Report", image),
        row("Tails/Keep", last_lines),
        row("Tails/KeepWhole", whole),
    ]
}

#[test]
fn an_agent_speaks_for_its_own_node_only() {
    let fixture = fixture();
    let snapshot = fixture.snapshot();
    for (method, message) in messages_about("n1", &fixture) {
        assert_eq!(check_message(&snapshot, "n1", &*message), Ok(()), "{method}");
    }
    for (method, message) in messages_about("n2", &fixture) {
        let refused = check_message(&snapshot, "n1", &*message).expect_err(method);
        let names_both = refused.contains("\"n1\"") && refused.contains("\"n2\"");
        assert!(names_both, "{method}: {refused}");
    }
}

/// Fails for a new method until the table above has a message for it.
#[test]
fn each_method_for_agents_has_a_row() {
    let files = FileDescriptorSet::decode(FILE_DESCRIPTOR_SET).expect("the generator wrote it");
    let mut methods = BTreeSet::new();
    for service in files.file.iter().flat_map(|file| &file.service) {
        let of_service = service.method.iter();
        methods.extend(of_service.map(|method| format!("{}/{}", service.name(), method.name())));
    }
    // People ask for what agents have delivered.
    methods.remove("Tails/Find");
    methods.retain(|method| method.starts_with("Node") || method.starts_with("Tails/"));
    let rows = messages_about("n1", &fixture()).into_iter();
    let mut tested: BTreeSet<String> = rows.map(|(method, _)| method.to_owned()).collect();
    // This one is about the servers.
    tested.insert("NodeAgents/LeaderContact".to_owned());
    assert_eq!(tested, methods);
}

#[test]
fn late_output_is_taken_although_the_state_does_not_know_its_pod() {
    let fixture = fixture();
    let snapshot = fixture.snapshot();
    let waiting = fixture.get::<Pod>("waiting").metadata().uid.clone();
    // Whether the agent of n1 may report an Event about a pod, and deliver its output.
    for (pod, uid, expected) in [
        ("deleted", "1", (true, true)),
        // An earlier pod of that name may have been on n1.
        ("on-n2", "1", (false, true)),
        // This server may not have heard yet that the pod is on n1.
        ("waiting", waiting.as_str(), (false, true)),
    ] {
        let is_allowed = |message: &dyn AgentMessage| check_message(&snapshot, "n1", message).is_ok();
        let answers = (is_allowed(&event_about(pod)), is_allowed(&output_of(pod, uid)));
        assert_eq!(answers, expected, "{pod}");
    }
}

/// An Event without a namespace is stored in `default`.
#[test]
fn a_missing_namespace_hides_no_pod() {
    let event = EventReport {
        namespace: String::new(),
        ..event_about("on-n2")
    };
    assert!(check_message(&fixture().snapshot(), "n1", &event).is_err());
}
