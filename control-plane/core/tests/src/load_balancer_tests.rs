//! The addresses of other load balancers.

use bosun_core::admission;
use bosun_core::kinds::service;
use bosun_core::load_balancers::foreign_addresses;
use bosun_proto::{Key, Kind};
use serde_json::{Value, json};

use crate::Fixture;

fn cluster() -> Fixture {
    let mut fixture = Fixture::with_node();
    let status = json!({"status": {"addresses": [{"type": "InternalIP", "address": "192.0.2.1"}]}});
    fixture
        .try_patch(&Key::new(Kind::Node, "", "n1"), &status, admission::update_status)
        .unwrap();
    fixture.apply("{apiVersion: v1, kind: Endpoints, metadata: {name: kubernetes}, subsets: [{addresses: [{ip: 192.0.2.9}], ports: [{port: 1}]}]}");
    fixture
}

fn add(fixture: &mut Fixture, name: &str, class: &str) {
    fixture.apply(&format!("{{apiVersion: v1, kind: Service, metadata: {{name: {name}}}, spec: {{type: LoadBalancer, ports: [{{port: 80}}], {class}}}}}"));
    fixture.settle();
}

fn publish(fixture: &mut Fixture, name: &str, entry: &Value) {
    let status = json!({"status": {"loadBalancer": {"ingress": [entry]}}});
    fixture
        .try_patch(
            &Key::new(Kind::Service, "default", name),
            &status,
            admission::update_status,
        )
        .unwrap();
    fixture.settle();
}

fn published(fixture: &Fixture, name: &str) -> Vec<String> {
    service::ingress(&fixture.get(name))
        .iter()
        .map(|entry| entry.ip.clone())
        .collect()
}

#[test]
fn nodes_serve_no_address_of_a_machine_or_of_the_ranges_of_the_cluster() {
    let mut fixture = cluster();
    add(&mut fixture, "web", "loadBalancerClass: example.com/other");
    for (address, mode, is_served) in [
        ("192.0.2.80", "VIP", true),
        ("192.0.2.80", "Proxy", false),
        ("192.0.2.1", "VIP", false),
        ("192.0.2.9", "VIP", false),
        ("10.96.0.1", "VIP", false),
        ("10.192.3.4", "VIP", false),
        ("127.0.0.1", "VIP", false),
        ("169.254.169.254", "VIP", false),
    ] {
        publish(&mut fixture, "web", &json!({"ip": address, "ipMode": mode}));
        let served = foreign_addresses(&fixture.snapshot(), &fixture.get("web"));
        assert_eq!(served.len(), usize::from(is_served), "{address} {mode}");
    }
}

#[test]
fn the_built_in_balancer_hands_over_when_it_is_turned_off_and_takes_over_again() {
    let mut fixture = cluster();
    add(&mut fixture, "a", "");
    add(&mut fixture, "b", "");
    assert_eq!(published(&fixture, "a"), ["192.0.2.1"]);
    let turn = |fixture: &mut Fixture, value: &str| {
        let patch = json!({"metadata": {"annotations": {"bosun.dev/load-balancer": value}}});
        let result = fixture.try_patch(
            &Key::new(Kind::Namespace, "", "kube-system"),
            &patch,
            admission::update,
        );
        fixture.settle();
        result
    };
    assert!(turn(&mut fixture, "false").is_err());
    turn(&mut fixture, "off").unwrap();
    assert_eq!(published(&fixture, "a"), [""; 0]);
    for (name, address) in [("a", "192.0.2.80"), ("b", "192.0.2.81")] {
        // kube-vip also writes the ports.
        publish(
            &mut fixture,
            name,
            &json!({"ip": address, "ports": [{"port": 80, "protocol": "TCP"}]}),
        );
        assert_eq!(published(&fixture, name), [address]);
        assert_eq!(
            foreign_addresses(&fixture.snapshot(), &fixture.get(name)).len(),
            1
        );
    }
    turn(&mut fixture, "on").unwrap();
    assert_eq!(
        [published(&fixture, "a"), published(&fixture, "b")].concat(),
        ["192.0.2.1"]
    );
}
