//! What the table should have. `cli/tests/system/network/` sends packets through it.

use std::net::SocketAddrV4;

use bosun_proto::network::{TCP, record_key};
use bosun_proto::networking_v1::NetworkPolicy;
use bosun_proto::node::network_record::Value;
use bosun_proto::node::{NetworkBackend, NetworkNamespace, NetworkPod, NetworkPort, NetworkService};
use bosun_proto::{Kind, Object, Resource};
use serde_json::json;

use super::services::{Frontend, LocalFacts, frontends};
use super::*;
use crate::testing::{address, backend, put, service, view};

fn part(service: &NetworkService) -> (String, Part) {
    let facts = LocalFacts {
        has_shared_chains: true,
        ..LocalFacts::default()
    };
    let (frontends, _) = frontends(service, &facts);
    (service.name.clone(), services::part(&frontends, &facts))
}

#[test]
fn a_change_touches_only_its_service_and_shared_chains_go_with_their_last_user() {
    let mut table = Table::default();
    let first = |pod| part(&service("a", "10.96.0.2", [backend(pod, 81)]));
    table.update(vec![
        first("10.192.0.2"),
        part(&service("b", "10.96.0.3", [backend("10.192.0.3", 81)])),
    ]);
    assert_eq!(table.update(vec![first("10.192.0.2")]), "");
    assert_eq!(
        table.update(vec![first("10.192.0.9")]),
        "delete element inet bosun one-of-1 { 10.96.0.2 . 6 . 80 . 0 }\n\
         add element inet bosun one-of-1 { 10.96.0.2 . 6 . 80 . 0 : 10.192.0.9 . 81 }\n"
    );
    assert!(
        !table
            .update(vec![("a".to_owned(), Part::new())])
            .contains("chain")
    );
    let last = table.update(vec![("b".to_owned(), Part::new())]);
    assert!(
        last.ends_with("delete chain inet bosun one-of-1\ndelete map inet bosun one-of-1\n"),
        "{last}"
    );
    assert_eq!(table, Table::default());
}

#[test]
fn a_node_chooses_only_backends_that_can_answer() {
    type Change = fn(&mut NetworkService, &mut LocalFacts);
    let cases: [(Change, &str); 10] = [
        (
            |service, facts| (service.ports[0].node_port, facts.taken_ports) = (2, [(TCP, 2)].into()),
            "[[1, 2]] 1",
        ),
        (|_, _| {}, "[[1, 2], [1, 2]] 0"),
        (|service, _| service.backends[0].ready = false, "[[2], [2]] 0"),
        (
            |service, _| {
                service
                    .backends
                    .iter_mut()
                    .for_each(|backend| backend.ready = false);
            },
            "[[1, 2], [1, 2]] 0",
        ),
        (
            |service, _| {
                service
                    .backends
                    .iter_mut()
                    .for_each(|backend| backend.node_local = true);
            },
            "[[1], [1]] 1",
        ),
        (|service, _| service.internal_local = true, "[[1], [1, 2]] 0"),
        (
            |service, _| service.external_local = true,
            "[[1, 2], [1], [1, 2]] 0",
        ),
        (
            |_, facts| {
                let [endpoint, target] = ["10.192.0.2:1", "192.0.2.1:7"].map(|text| text.parse().unwrap());
                facts.redirects = [((TCP, endpoint), target)].into();
            },
            "[[2, 7], [2, 7]] 0",
        ),
        (
            |_, facts| facts.paused = [("default".to_owned(), "p".to_owned())].into(),
            "[[2], [2]] 0",
        ),
        (|_, facts| facts.taken_ports = [(TCP, 30080)].into(), "[[1, 2]] 1"),
    ];
    for (change, expected) in cases {
        let local = NetworkBackend {
            node: "n".to_owned(),
            pod: "p".to_owned(),
            ..backend("10.192.0.2", 1)
        };
        let mut service = service(
            "a",
            "10.96.0.2",
            [local, backend("10.192.1.2", 2), backend("127.0.0.1", 3)],
        );
        service.ports[0].node_port = 30080;
        let mut facts = LocalFacts {
            node: "n".to_owned(),
            ..LocalFacts::default()
        };
        change(&mut service, &mut facts);
        let (frontends, warnings) = frontends(&service, &facts);
        let ports_of = |frontend: &Frontend| frontend.backends.iter().map(SocketAddrV4::port).collect();
        let ports: Vec<Vec<_>> = frontends.iter().map(ports_of).collect();
        assert_eq!(format!("{ports:?} {}", warnings.len()), expected);
    }
}

/// Ranges that cannot be joined.
fn addresses(count: usize) -> Vec<String> {
    let address = |number| format!("1.{}.{}.1/32", number / 256, number % 256);
    (0..count).map(address).collect()
}

#[test]
fn a_service_beyond_a_limit_says_so_and_keeps_its_backends() {
    let mut service = service("a", "10.96.0.2", []);
    service.backends = (1..=2_001).map(|port| backend("10.192.0.2", port)).collect();
    (service.affinity_seconds, service.ports[0].load_balancer) = (1, true);
    service.source_ranges = addresses(RANGES_MAX + 1);
    let (frontends, warnings) = frontends(&service, &LocalFacts::default());
    assert_eq!((frontends[1].backends.len(), warnings.len()), (2_001, 2));
    assert_eq!(frontends[1].sources.as_ref().unwrap().len(), RANGES_MAX);
    let sets = part(&service)
        .1
        .into_keys()
        .filter(|item| matches!(item, Item::Set(_)));
    assert_eq!(sets.count(), 1);
}

#[test]
fn source_ranges_cover_each_frontend_except_the_cluster_ip() {
    let mut service = service("a", "10.96.0.2", [backend("10.192.0.2", 81)]);
    service.source_ranges = addresses(1);
    service.balancer_addresses = Vec::from_iter(address("192.0.2.80"));
    service.external_local = true;
    service.ports[0].node_port = 30080;
    service.ports[0].load_balancer = true;
    let (frontends, _) = frontends(&service, &LocalFacts::default());
    let open = frontends.iter().filter(|frontend| frontend.sources.is_none());
    assert_eq!(
        open.map(|frontend| frontend.address).collect::<Vec<_>>(),
        ["10.96.0.2".parse().ok()]
    );
    let rules: String = part(&service).1.into_values().collect();
    assert_eq!(rules.matches("ip saddr != @ranges").count(), 6, "{rules}");
}

/// The rules and set members that one policy gives to the local pod, which has the label `app: db`.
fn policy_rules(spec: serde_json::Value) -> String {
    let mut api = service("kubernetes", "10.96.0.1", [backend("192.0.2.1", 7600)]);
    api.ports[0].port = 443;
    let mut view = view([api]);
    let labels = |value: &str| [("app".to_owned(), value.to_owned())].into();
    let pod = |namespace: &str, app, ip| NetworkPod {
        namespace: namespace.to_owned(),
        labels: labels(app),
        address: address(ip),
        ports: vec![NetworkPort {
            name: app.to_owned(),
            protocol: TCP,
            port: 99,
            ..NetworkPort::default()
        }],
        ..NetworkPod::default()
    };
    view.set_local_pod("uid", Some(pod("a", "db", "10.192.0.2")));
    // The servers still list an earlier pod with the address of the local one.
    for (name, ip) in [("a", "10.192.1.2"), ("b", "10.192.1.3"), ("a", "10.192.0.2")] {
        put(
            &mut view,
            record_key(Kind::Pod, name, ip),
            Value::Pod(pod(name, "web", ip)),
        );
        let namespace = NetworkNamespace {
            name: name.to_owned(),
            labels: labels(name),
        };
        put(
            &mut view,
            record_key(Kind::Namespace, "", name),
            Value::Namespace(namespace),
        );
    }
    let policy = json!({"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": {"namespace": "a"}, "spec": spec});
    let policy =
        NetworkPolicy::clone(NetworkPolicy::from_object(&Object::from_json(policy).unwrap().0).unwrap());
    put(
        &mut view,
        record_key(Kind::NetworkPolicy, "a", "p"),
        Value::Policy(policy),
    );
    let (parts, _) = policies::parts(
        &view,
        "10.192.0.0/24".parse().unwrap(),
        "10.192.0.1:7690".parse().ok(),
    );
    let words = parts[0].part.iter().flat_map(|(item, content)| match item {
        Item::Chain(_) => content.split_whitespace().collect(),
        Item::Set(_) => content.split(['{', '}']).skip(1).take(1).map(str::trim).collect(),
        Item::Element { key, .. } if content.is_empty() => vec![key.as_str()],
        _ => Vec::new(),
    });
    // Without the digests in the names of sets.
    let words = words.map(|word| word.split('-').next().unwrap());
    words.collect::<Vec<_>>().join(" ")
}

#[test]
fn policies_allow_what_they_name_and_their_text_stays_out_of_rules() {
    let app = |value| json!({"matchLabels": {"app": value}});
    for (rule, expected) in [
        (json!({}), "return drop"),
        (json!({"ports": vec![json!({}); 1001]}), "drop"),
        (
            json!({"from": [{"podSelector": app("web")}]}),
            "ip saddr @peers return drop 10.192.1.2",
        ),
        (
            json!({"from": [{"namespaceSelector": app("b")}]}),
            "ip saddr @peers return drop 10.192.1.3",
        ),
        (
            json!({"from": [{"namespaceSelector": app("b"), "podSelector": app("db")}]}),
            "ip saddr @peers return drop",
        ),
        (
            json!({"from": [{"ipBlock": {"cidr": "1.2.3.4/8", "except": ["1.1.0.0/16"]}}]}),
            "1.1.0.0/16 ip saddr 1.0.0.0/8 ip saddr != @ranges return drop",
        ),
        (json!({"from": [{"ipBlock": {"cidr": "::/0"}}]}), "drop"),
        (
            json!({"from": [{"ipBlock": {"cidr": "0.0.0.0/0", "except": addresses(RANGES_MAX + 1)}}]}),
            "drop",
        ),
        (
            json!({"from": [{"ipBlock": {"cidr": "1.0.0.0/8", "except": ["1.1.0.0/16; flush ruleset"]}}]}),
            "drop",
        ),
        (
            json!({"ports": [{"protocol": "UDP", "port": 1, "endPort": 9}]}),
            "meta l4proto 17 th dport >= 1 th dport <= 9 return drop",
        ),
        (
            json!({"ports": [{"port": "db"}]}),
            "meta l4proto 6 th dport 99 return drop",
        ),
        (json!({"ports": [{"port": "web"}]}), "drop"),
    ] {
        assert_eq!(
            policy_rules(json!({"policyTypes": ["Ingress"], "ingress": [rule]})),
            expected
        );
    }
    assert_eq!(
        policy_rules(json!({"policyTypes": ["Ingress", "Egress"]})),
        "drop"
    );
    assert_eq!(
        policy_rules(json!({"policyTypes": ["Ingress"], "podSelector": app("web")})),
        ""
    );
    assert_eq!(
        policy_rules(json!({"policyTypes": ["Egress"], "egress": [{"ports": [{"port": "web"}]}]})),
        "meta l4proto 6 ip daddr . th dport @ports return drop 10.192.1.2 . 99 10.192.1.3 . 99"
    );
}

#[test]
fn an_egress_rule_for_the_api_also_allows_its_proxy() {
    let block = |cidr: &str, except: &[&str]| json!([{"ipBlock": {"cidr": cidr, "except": except}}]);
    for (rule, expected) in [
        (json!({"ports": [{"port": 443}, {"port": 6443}]}), true),
        (json!({"ports": [{"port": 7000, "endPort": 7600}]}), true),
        (json!({"ports": [{"protocol": "TCP"}]}), true),
        (json!({"ports": [{"port": 80}, {"port": "https"}]}), false),
        (json!({"ports": [{"port": 443, "protocol": "UDP"}]}), false),
        (json!({"to": block("10.96.0.1/32", &[])}), true),
        (
            json!({"to": block("192.0.2.1/32", &[]), "ports": [{"port": 443}]}),
            true,
        ),
        (
            json!({"to": block("192.0.2.1/32", &[]), "ports": [{"port": 22}]}),
            false,
        ),
        (
            json!({"to": block("192.0.2.2/32", &[]), "ports": [{"port": 443}]}),
            false,
        ),
        (json!({"to": block("0.0.0.0/0", &["192.0.2.0/24"])}), false),
        (json!({"to": [{"namespaceSelector": {}}]}), false),
    ] {
        let rules = policy_rules(json!({"policyTypes": ["Egress"], "egress": [rule]}));
        assert_eq!(
            rules.contains("ip daddr 10.192.0.1 tcp dport 7690 return"),
            expected,
            "{rule}"
        );
    }
}

#[test]
fn the_address_of_another_balancer_has_its_own_map_and_is_dropped_without_backends() {
    let script = |backends: &[&str], is_local| {
        let mut found = service(
            "a",
            "10.96.0.2",
            backends.iter().map(|pod| backend(pod, 81)).collect::<Vec<_>>(),
        );
        found.balancer_addresses = Vec::from_iter(address("192.0.2.80"));
        found.external_local = is_local;
        Table::default().update(vec![part(&found)])
    };
    let served = "balancer-ips { 192.0.2.80 . 6 . 80 : goto";
    assert!(script(&["10.192.0.2"], false).contains(&format!(" {served}")));
    assert!(script(&["10.192.0.2"], true).contains(&format!("internal-{served}")));
    assert!(script(&[], false).contains("192.0.2.80 . 6 . 80 : drop"));
}
