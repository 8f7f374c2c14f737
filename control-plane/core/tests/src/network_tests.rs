//! Ranges, allocations and the controllers of the network, where `tests/scripts/` cannot reach.

use bosun_core::admission::node_join::{self, AllowedLabels};
use bosun_core::admission::{self, node_pressure};
use bosun_core::kinds::{endpoint_slice, node};
use bosun_core::network::{RangeSettings, writes};
use bosun_core::node_health::NodeHealth;
use bosun_core::plan::Plan;
use bosun_core::state::{Command, Machine, NO_REQUEST, Outcome, Reason};
use bosun_proto::core_v1::{Node, NodeCondition, Pod, Service};
use bosun_proto::discovery_v1::Endpoint;
use bosun_proto::network::{NETWORK_CONDITION, Ranges, TUNNEL_KEY_ANNOTATION, gateway, offered_pod_cidr};
use bosun_proto::{Key, Kind, Resource};
use serde_json::json;

use crate::{Fixture, objects_from_yaml};

fn settings(pods: &str, services: &str) -> RangeSettings {
    RangeSettings {
        pods: pods.parse().ok(),
        services: services.parse().ok(),
    }
}

fn service(name: &str, spec: &str) -> String {
    format!(
        "{{apiVersion: v1, kind: Service, metadata: {{name: {name}}}, spec: {{selector: {{app: web}}, {spec}}}}}"
    )
}

fn admit(fixture: &mut Fixture, yaml: &str) -> admission::Admitted {
    let (snapshot, object) = (fixture.snapshot(), objects_from_yaml(yaml).unwrap().remove(0));
    fixture
        .stamp(|stamp| admission::create(&snapshot, object, stamp))
        .unwrap()
}

/// An agent joins, which asks for a range of its own choice.
fn join(fixture: &mut Fixture, name: &str, key: Option<&str>) -> Node {
    let reported = json!({
        "metadata": {"name": name, "annotations": key.map(|key| json!({TUNNEL_KEY_ANNOTATION: key}))},
        "spec": {"podCIDR": "10.192.0.0/24"},
        "status": {"allocatable": {"pods": "999"}},
    });
    let (snapshot, reported) = (fixture.snapshot(), serde_json::from_value(reported).unwrap());
    let joined = fixture.stamp(|stamp| node_join::join(&snapshot, &reported, AllowedLabels::All, stamp));
    fixture.execute(joined.unwrap().0).unwrap();
    fixture.settle();
    fixture.get(name)
}

fn report(fixture: &mut Fixture, status: &str, message: &str) -> Option<String> {
    let said = NodeCondition {
        r#type: NETWORK_CONDITION.into(),
        status: status.into(),
        message: message.into(),
        ..NodeCondition::default()
    };
    let write = node_pressure::report(&fixture.snapshot(), "a", &[said], fixture.now());
    fixture.execute(Vec::from_iter(write)).unwrap();
    fixture.settle();
    network_message(&fixture.get("a"))
}

fn network_message(node: &Node) -> Option<String> {
    node::condition(node, NETWORK_CONDITION).map(|found| found.message.clone())
}

fn start_pod(fixture: &mut Fixture, name: &str, address: &str) {
    let spec = "{hostname: h, subdomain: web, containers: [{name: c, image: i, command: [c]}]}";
    fixture.apply(&format!(
        "{{apiVersion: v1, kind: Pod, metadata: {{name: {name}, labels: {{app: web}}}}, spec: {spec}}}"
    ));
    fixture.settle();
    fixture.run(name);
    fixture.give_address(name, address);
}

fn backends(fixture: &mut Fixture, service: &str) -> Vec<Endpoint> {
    fixture.settle();
    let snapshot = fixture.snapshot();
    let slices = snapshot.endpoint_slices_of("default", service);
    slices.flat_map(|slice| slice.endpoints.clone()).collect()
}

#[test]
fn unusable_ranges_are_refused() {
    for (pods, services, expected) in [
        ("10.0.0.0/25", "", "from /8 to /24"),
        ("", "10.0.0.0/29", "from /12 to /28"),
        ("10.1.2.0/16", "", "write 10.1.0.0/16"),
        ("127.1.0.0/16", "", "cannot be routed"),
        ("", "239.0.0.0/16", "cannot be routed"),
        ("10.0.0.0/8", "", "overlap"),
    ] {
        let message = settings(pods, services).for_new_cluster().unwrap_err();
        assert!(message.contains(expected), "{message}");
    }
}

#[test]
fn a_range_changes_only_while_nothing_uses_it() {
    let mut fixture = Fixture::with_node();
    fixture.record_ranges(Ranges::DEFAULT);
    let other = settings("10.1.0.0/16", "10.2.0.0/16");
    let change = writes(
        &fixture.snapshot(),
        other.for_cluster(&fixture.snapshot()).unwrap(),
        &[],
    );
    let late = admit(&mut fixture, &service("late", "ports: [{port: 80}]"));
    fixture.apply(&service("web", "ports: [{port: 80}]"));
    start_pod(&mut fixture, "user", "10.192.0.2");
    assert!(fixture.execute(change.clone()).is_err());
    assert!(
        other
            .for_cluster(&fixture.snapshot())
            .unwrap_err()
            .contains("web")
    );
    fixture.delete(&Key::new(Kind::Service, "default", "web"), None);
    assert!(
        other
            .for_cluster(&fixture.snapshot())
            .unwrap_err()
            .contains("user")
    );
    fixture.finish("user", 0);
    fixture.execute(change).unwrap();
    assert!(
        fixture.execute(late.writes).is_err(),
        "its address is from the old range"
    );

    // Neither a server without the options nor a manifest changes the ranges.
    let namespace = |annotations| {
        format!(
            "{{apiVersion: v1, kind: Namespace, metadata: {{name: kube-system, annotations: {annotations}}}}}"
        )
    };
    fixture.apply(&namespace("{}"));
    fixture.apply(&namespace("{bosun.dev/pod-cidr: x}"));
    assert_eq!(
        settings("", "").for_cluster(&fixture.snapshot()),
        other.for_new_cluster()
    );
}

#[test]
fn apply_gives_nothing_out_twice() {
    for spec in [
        "clusterIP: 10.96.0.5, ports: [{port: 80}]",
        "type: NodePort, ports: [{port: 80, nodePort: 30005}]",
    ] {
        let mut fixture = Fixture::default();
        fixture.record_ranges(Ranges::DEFAULT);
        let [first, second] = ["a", "b"].map(|name| admit(&mut fixture, &service(name, spec)).writes);
        assert!(fixture.execute([first.clone(), second.clone()].concat()).is_err());
        fixture.execute(first).unwrap();
        let reason = fixture.execute(second.clone()).unwrap_err().reason;
        assert!(matches!(reason, Reason::NotAllocatable { .. }), "{reason:?}");
        fixture.delete(&Key::new(Kind::Service, "default", "a"), None);
        fixture.execute(second).unwrap();
    }
}

#[test]
fn only_older_entries_may_give_two_nodes_one_range() {
    for (format, is_applied) in [(5, true), (6, false)] {
        let (mut fixture, mut machine) = (Fixture::default(), Machine::default());
        let node = |name| {
            format!(
                "{{apiVersion: v1, kind: Node, metadata: {{name: {name}}}, spec: {{podCIDR: 10.0.0.0/24}}}}"
            )
        };
        let writes = ["a", "b"]
            .map(|name| admit(&mut fixture, &node(name)).writes)
            .concat();
        let command = Command {
            request_id: NO_REQUEST,
            time: fixture.now(),
            writes,
        };
        let commands = vec![command.into_wire(format, &machine.snapshot())];
        let outcomes = machine
            .apply(bosun_proto::log::Entry { commands, format })
            .unwrap();
        assert_eq!(matches!(outcomes[0], Outcome::Applied(_)), is_applied);
    }
}

#[test]
fn nodes_with_a_key_get_a_part_of_the_range() {
    let mut fixture = Fixture::default();
    assert_eq!(node::spec(&join(&mut fixture, "a", Some("key"))).pod_cidr, "");
    fixture.record_ranges(settings("10.1.0.0/24", "").for_new_cluster().unwrap());
    assert_eq!(node::spec(&join(&mut fixture, "plain", None)).pod_cidr, "");
    assert_eq!(node::spec(&fixture.get("a")).pod_cidrs, ["10.1.0.0/24"]);
    assert_eq!(offered_pod_cidr(&join(&mut fixture, "b", Some("key"))), None);
    assert!(fixture.reasons(Kind::Node, "b").contains(&"CIDRNotAvailable"));
    fixture.delete(&Key::new(Kind::Node, "", "a"), None);
    fixture.advance(5);
    fixture.apply("{apiVersion: v1, kind: Node, metadata: {name: b}}");
    assert_eq!(offered_pod_cidr(&fixture.get("b")), "10.1.0.0/24".parse().ok());
    fixture.record_ranges(Ranges::DEFAULT);
    fixture.settle();
    assert!(
        Ranges::DEFAULT
            .pods
            .contains(&offered_pod_cidr(&fixture.get("b")).unwrap())
    );
    assert_eq!(offered_pod_cidr(&join(&mut fixture, "b", None)), None);

    let policy = admit(
        &mut fixture,
        "{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: p}}",
    );
    assert!(policy.warnings[0].contains("not enforced on node b and 1 more"));
}

#[test]
fn the_parts_of_the_range_count_upwards_also_for_many_nodes_at_once() {
    let mut fixture = Fixture::default();
    for number in 0..70 {
        join(&mut fixture, &format!("n{number:02}"), Some("key"));
    }
    fixture.record_ranges(Ranges::DEFAULT);
    assert_eq!(
        node::spec(&join(&mut fixture, "z", Some("key"))).pod_cidr,
        "10.192.70.0/24"
    );
    assert_eq!(node::spec(&fixture.get("n41")).pod_cidr, "10.192.41.0/24");
}

#[test]
fn the_condition_of_the_network_follows_the_agent() {
    let mut fixture = Fixture::default();
    join(&mut fixture, "a", Some("key"));
    report(&mut fixture, "False", "one");
    assert_eq!(report(&mut fixture, "False", "two").unwrap(), "two");
    fixture.set_node_health("a", NodeHealth::Lost);
    assert_eq!(
        network_message(&join(&mut fixture, "a", Some("key"))).unwrap(),
        "two"
    );
    assert_eq!(network_message(&join(&mut fixture, "a", Some("other"))), None);
    report(&mut fixture, "True", "");
    assert_eq!(report(&mut fixture, "Unknown", ""), None);
}

#[test]
fn host_processes_are_reached_at_the_gateway_of_a_routed_node() {
    let mut fixture = Fixture::default();
    fixture.apply(&service("web", "ports: [{port: 80}]"));
    let range = offered_pod_cidr(&join(&mut fixture, "a", Some("key"))).unwrap();
    start_pod(&mut fixture, "one", "192.0.2.1");
    start_pod(&mut fixture, "two", "192.0.2.1");
    let found = backends(&mut fixture, "web");
    assert_eq!(found[1].addresses, [gateway(range).to_string()]);
    assert_eq!((found[1].hostname(), found[1].node_name()), ("h", "a"));
    report(&mut fixture, "False", "");
    assert_eq!(backends(&mut fixture, "web")[1].addresses, ["192.0.2.1"]);
    fixture.set_node_health("a", NodeHealth::Unreachable);
    assert!(!backends(&mut fixture, "web").iter().any(endpoint_slice::is_ready));
}

#[test]
fn a_change_of_one_pod_writes_one_slice() {
    let mut fixture = Fixture::with_node();
    for number in 0..250 {
        start_pod(&mut fixture, &format!("p{number}"), &format!("10.192.0.{number}"));
    }
    fixture.apply(&service("web", "ports: [{port: 80}]"));
    assert_eq!(backends(&mut fixture, "web").len(), 250);
    assert_eq!(fixture.snapshot().count(Kind::EndpointSlice), 3);
    let mut check = |change: fn(&mut Fixture), expected: usize| {
        let version = fixture.snapshot().version();
        change(&mut fixture);
        assert_eq!(backends(&mut fixture, "web").len(), expected);
        let snapshot = fixture.snapshot();
        let changes = snapshot.history().since(version).unwrap();
        assert_eq!(
            changes
                .filter(|change| change.key.kind == Kind::EndpointSlice)
                .count(),
            1
        );
    };
    check(|fixture| fixture.finish("p0", 0), 249);
    check(|fixture| start_pod(fixture, "new", "10.192.1.2"), 250);
    check(
        |fixture| fixture.update::<Pod>("p7", |pod| pod.metadata_mut().labels.clear()),
        249,
    );
}

#[test]
fn should_have_endpoints_and_endpoint_slices_pointing_to_api_server() {
    let mut fixture = Fixture::default();
    fixture.record_ranges(Ranges::DEFAULT);
    let servers = ["192.0.2.1:7600", "192.0.2.2:7600"].map(|address| address.parse().unwrap());
    let snapshot = fixture.snapshot();
    let mut plan = Plan {
        writes: writes(&snapshot, Ranges::DEFAULT, &servers),
        ..Plan::default()
    };
    fixture.stamp(|stamp| stamp.complete_plan(&mut plan, &snapshot));
    fixture.execute(plan.writes).unwrap();
    assert_eq!(backends(&mut fixture, "kubernetes").len(), 2);
    assert_eq!(
        fixture
            .get::<bosun_proto::core_v1::Endpoints>("kubernetes")
            .subsets
            .len(),
        1
    );
    assert_eq!(
        fixture
            .get::<bosun_proto::discovery_v1::EndpointSlice>("kubernetes")
            .endpoints
            .len(),
        2
    );
    assert_eq!(writes(&fixture.snapshot(), Ranges::DEFAULT, &servers), []);
}

#[test]
fn the_ports_of_a_load_balancer_count_as_node_ports_in_that_range_from_entry_format_7_on() {
    let mut fixture = Fixture::with_node();
    fixture.apply(
        "{apiVersion: v1, kind: ResourceQuota, metadata: {name: q}, spec: {hard: {services.nodeports: 2}}}",
    );
    let mut apply = |ports: &[u16]| {
        let ports: Vec<_> = ports
            .iter()
            .map(|port| format!("{{name: p{port}, port: {port}}}"))
            .collect();
        let spec = format!(
            "type: LoadBalancer, allocateLoadBalancerNodePorts: false, ports: [{}]",
            ports.join(", ")
        );
        fixture.try_apply(&format!(
            "{{apiVersion: v1, kind: Service, metadata: {{name: s}}, spec: {{{spec}}}}}"
        ))
    };
    assert!(
        apply(&[30_000, 30_001, 30_002])
            .unwrap_err()
            .contains("exceeded quota")
    );
    apply(&[80, 30_000, 30_001]).unwrap();
    let mut machine = bosun_core::state::Machine::new(fixture.snapshot());
    for (format, used) in [(6, "0"), (7, "2")] {
        let commands = Vec::new();
        machine
            .apply(bosun_proto::log::Entry { commands, format })
            .unwrap();
        let counted = machine
            .snapshot()
            .quota_used(&Key::new(Kind::ResourceQuota, "default", "q"));
        assert_eq!(counted["services.nodeports"].to_string(), used);
    }
}

/// Does the leader's work, and returns the address of kube-dns.
fn kube_dns(fixture: &mut Fixture, services: &str) -> Option<String> {
    let snapshot = fixture.snapshot();
    let ranges = settings("", services).for_cluster(&snapshot).unwrap();
    let mut plan = Plan {
        writes: writes(&snapshot, ranges, &[]),
        ..Plan::default()
    };
    fixture.stamp(|stamp| stamp.complete_plan(&mut plan, &snapshot));
    fixture.execute(plan.writes).unwrap();
    let snapshot = fixture.snapshot();
    let service = snapshot.find::<Service>("kube-system", "kube-dns")?;
    Some(service.spec.as_ref()?.cluster_ip.clone())
}

const KUBE_DNS: &str = "kube-dns, namespace: kube-system";

#[test]
fn kube_dns_follows_the_range_and_takes_no_selector() {
    let mut fixture = Fixture::default();
    fixture.record_ranges(Ranges::DEFAULT);
    assert_eq!(kube_dns(&mut fixture, "").unwrap(), "10.96.0.10");
    assert_eq!(kube_dns(&mut fixture, "10.2.0.0/16").unwrap(), "10.2.0.10");
    let own = service(KUBE_DNS, "ports: [{port: 53}]");
    assert!(fixture.try_apply(&own).unwrap_err().contains("spec.selector"));
    fixture.apply(&own.replace("selector: {app: web}, ", ""));
}

#[test]
fn kube_dns_gives_way_to_a_users_service_and_to_a_quota() {
    let own = service(KUBE_DNS, "clusterIP: 10.96.0.53, ports: [{port: 53}]");
    let quota = "{apiVersion: v1, kind: ResourceQuota, metadata: {name: q, namespace: kube-system}, spec: {hard: {services: 0}}}";
    for (object, expected) in [(own.as_str(), Some("10.96.0.53")), (quota, None)] {
        let mut fixture = Fixture::default();
        fixture.record_ranges(Ranges::DEFAULT);
        fixture.apply(object);
        assert_eq!(kube_dns(&mut fixture, "").as_deref(), expected);
    }
}
