//! The metrics of one node, at the paths of a kubelet.

use std::sync::Arc;
use std::time::Duration;

use bosun_core::metrics::{HeardNode, KubeletEndpoint};
use bosun_core::node_health::NodeHealth;
use bosun_core::refusal::Refusal;
use bosun_proto::node::{ContainerUsage, NodeUsage};
use bosun_proto::{Resource, Time};

use crate::Fixture;

fn heard(usage: Option<NodeUsage>) -> HeardNode {
    HeardNode {
        name: "n1".to_owned(),
        silence: Duration::ZERO,
        usage: usage.map(Arc::new),
    }
}

#[test]
fn each_path_has_the_labels_of_a_kubelet() {
    let mut fixture = Fixture::with_node();
    fixture.apply("{apiVersion: v1, kind: Pod, metadata: {name: a}, spec: {containers: [{name: c, image: i}, {name: d, image: i}]}}");
    fixture.settle();
    let uid = fixture.pods().remove(0).metadata().uid.clone();
    let measured = |name: &str| ContainerUsage {
        pod_uid: uid.clone(),
        container: name.to_owned(),
        cpu_total_nanos: 1_500_000_000,
        memory_bytes: 100,
        ..ContainerUsage::default()
    };
    let node = heard(Some(NodeUsage {
        time: Some(Time::from_seconds(7)),
        memory_bytes: 900,
        containers: vec![measured("c"), measured("d")],
        ..NodeUsage::default()
    }));
    let own = "kubelet_node_name{node=\"n1\"} 1\nkubelet_running_pods 0";
    let cadvisor = r#"container_memory_working_set_bytes{id="/"} 900 7000
container_cpu_usage_seconds_total{container="c",namespace="default",pod="a",id="",image="i",name="",cpu="total"} 1.5 7000"#;
    let resource = r#"scrape_error 0
node_memory_working_set_bytes 900 7000
pod_memory_working_set_bytes{namespace="default",pod="a"} 200 7000
container_cpu_usage_seconds_total{container="d",namespace="default",pod="a"} 1.5 7000"#;
    for (endpoint, expected) in [
        (KubeletEndpoint::Metrics, own),
        (KubeletEndpoint::Cadvisor, cadvisor),
        (KubeletEndpoint::Resource, resource),
    ] {
        let text = endpoint.scrape(&fixture.snapshot(), "n1", Some(&node)).unwrap();
        for line in expected.lines() {
            assert!(text.lines().any(|found| found == line), "no {line} in\n{text}");
        }
    }
}

#[test]
fn only_a_node_with_heartbeats_is_up() {
    let mut fixture = Fixture::with_node();
    let node = heard(None);
    let scrape =
        |fixture: &Fixture, name, heard| KubeletEndpoint::Resource.scrape(&fixture.snapshot(), name, heard);
    assert!(
        scrape(&fixture, "n1", Some(&node))
            .unwrap()
            .ends_with("scrape_error 1\n")
    );
    assert!(matches!(
        scrape(&fixture, "n1", None),
        Err(Refusal::Unavailable(_))
    ));
    assert!(matches!(scrape(&fixture, "n2", None), Err(Refusal::NotFound(_))));
    fixture.set_node_health("n1", NodeHealth::Unreachable);
    assert!(matches!(
        scrape(&fixture, "n1", Some(&node)),
        Err(Refusal::Unavailable(_))
    ));
}
