//! One team's Services and NetworkPolicies stop no others, whatever the kernel or nft makes of them.

use bosun_chaos::Random;
use bosun_machines::{Lab, web_deployment, web_server};

use crate::network::{CONTAINERD, Team, lab};

/// Stands in for nft on a node, and refuses the scripts with a pattern.
fn refusing(pattern: &str) -> String {
    format!(
        r#"cat >/run/bin/nft <<'END'
#!/bin/sh
script=$(cat)
case $script in *'{pattern}'*) echo 'Error: not today' >&2; exit 1 ;; esac
printf '%s\n' "$script" | /usr/sbin/nft "$@"
END
chmod +x /run/bin/nft"#
    )
}

/// Creates a Service for the pods of `web_deployment`, and waits until the first node serves it.
fn assert_new_service_works(lab: &Lab, name: &str) {
    let spec = "{selector: {app: web}, ports: [{port: 80, targetPort: http}]}";
    lab.apply(
        "default",
        &format!("{{apiVersion: v1, kind: Service, metadata: {{name: {name}}}, spec: {spec}}}"),
    );
    let address = lab.field(&format!("service/{name}"), ".spec.clusterIP");
    lab.nodes[0].until(&format!("timeout 2 busybox wget -qO- http://{address}"));
}

/// Ranges in 11.0.0.0/8 that may overlap, touch or repeat.
fn ranges(random: &mut Random, count: usize) -> String {
    let range = |_| {
        let free_bits = [0, 0, 0, 1, 4, 8][random.below(6)];
        let [.., second, third, fourth] = (random.below(1 << 24) >> free_bits << free_bits).to_be_bytes();
        format!("11.{second}.{third}.{fourth}/{}", 32 - free_bits)
    };
    (0..count).map(range).collect::<Vec<_>>().join(", ")
}

fn service(random: &mut Random, number: usize, source_ranges: usize) -> String {
    let ports = (0..[1, 3, 70, 2_100][number % 4]).map(|port| {
        let protocol = ["TCP", "UDP", "SCTP"][random.below(3)];
        let port = 10_000 + number * 2_100 + port;
        format!("{{name: p{port}, port: {port}, targetPort: 8080, protocol: {protocol}}}")
    });
    let ports = ports.collect::<Vec<_>>().join(", ");
    format!(
        "{{apiVersion: v1, kind: Service, metadata: {{name: s{number}}}, spec: {{type: LoadBalancer, allocateLoadBalancerNodePorts: false, \
         selector: {{app: web}}, ports: [{ports}], loadBalancerSourceRanges: [{}], sessionAffinity: {}, externalTrafficPolicy: Cluster}}}}",
        ranges(random, source_ranges),
        ["None", "ClientIP"][random.below(2)],
    )
}

fn policy(random: &mut Random, number: usize, exceptions: usize) -> String {
    let block = format!(
        "{{ipBlock: {{cidr: 0.0.0.0/0, except: [{}]}}}}",
        ranges(random, exceptions)
    );
    let peers = (0..random.below(12)).map(|peer| match random.below(3) {
        0 => format!("{{podSelector: {{matchLabels: {{peer: p{peer}}}}}}}"),
        1 => "{namespaceSelector: {}}".to_owned(),
        _ => "{ipBlock: {cidr: '::/0', except: ['::1/128']}}".to_owned(),
    });
    let peers = peers.chain([block]).collect::<Vec<_>>().join(", ");
    let ports = (0..random.below(12)).map(|_| {
        let ports = [
            "{}",
            "{port: http}",
            "{port: other, protocol: UDP}",
            "{port: 1, endPort: 65535, protocol: SCTP}",
        ];
        ports[random.below(ports.len())]
    });
    let ports = ports.collect::<Vec<_>>().join(", ");
    format!(
        "{{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {{name: p{number}}}, spec: {{podSelector: {{}}, \
         ingress: [{{from: [{peers}], ports: [{ports}]}}], egress: [{{to: [{peers}], ports: [{ports}]}}]}}}}"
    )
}

#[test]
fn the_kernel_takes_generated_services_and_policies_up_to_the_limits_and_beyond() {
    let (lab, mut random) = (lab(&["containerd"]), Random::new(1, 0));
    lab.apply("default", &web_deployment());
    lab.hub.run("bosun rollout status deployment/web --timeout 60s");
    for (number, count) in [0, 1, 63, 70, 300, 4_000, 6_000].into_iter().enumerate() {
        let objects = [
            service(&mut random, number, count),
            policy(&mut random, number, count),
        ];
        lab.apply("default", &objects.join("\n---\n"));
    }
    assert_new_service_works(&lab, "later");
    lab.hub.run("bosun network check");
    for limit in ["only the lowest 5000", "over 5000 exceptions"] {
        lab.hub.until(&format!("bosun get events | grep '{limit}'"));
    }
}

#[test]
fn a_refused_service_is_left_out_and_a_refused_policy_closes_its_pods() {
    let mut lab = lab(&[]);
    lab.add_node("containerd", &refusing("4242"));
    lab.apply("default", &web_deployment());
    lab.hub.run("bosun create namespace other");
    let server = web_server(80).replace("name: http,", "name: http, hostPort: 88,");
    lab.apply(
        "other",
        &format!(
            "{{apiVersion: v1, kind: Pod, metadata: {{name: p, labels: {{app: p}}}}, spec: {{{server}}}}}"
        ),
    );
    let visit = "timeout 1 busybox wget -qO- http://192.0.2.10:88";
    lab.hub.until(visit);
    lab.apply(
        "other",
        "{apiVersion: v1, kind: Service, metadata: {name: s}, spec: {selector: {app: p}, ports: [{port: 4242, targetPort: 80}]}}\n---\n\
         {apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: p}, spec: {podSelector: {}, \
         ingress: [{ports: [{port: 80}, {port: 4242}]}]}}",
    );
    for (object, event) in [("service s", "left out"), ("networkpolicy p", "allow nothing")] {
        lab.hub.until(&format!(
            "bosun describe -n other {object} | grep '{event}.*not today'"
        ));
    }
    assert!(lab.hub.try_run(visit).is_err());
    assert_new_service_works(&lab, "later");
    let report = lab.hub.try_run("bosun network check").unwrap_err();
    assert!(report.contains("NetworkPolicy other/p"), "{report}");

    // A new daemon loads the whole table.
    let daemon = lab.nodes[0].run("pgrep -f 'network daemon'");
    lab.nodes[0].stop("agent", "KILL");
    lab.start_agent(0, "--runtime containerd");
    lab.nodes[0].until(&format!("test ! -e /proc/{daemon}"));
    assert_new_service_works(&lab, "after-restart");
    assert!(lab.hub.try_run(visit).is_err());

    lab.hub.run("bosun delete -n other service/s networkpolicy/p");
    lab.hub.until(visit);
    lab.hub.until("bosun network check");
}

/// Ubuntu 22.04 has nft 1.0.2.
#[test]
fn services_work_with_an_nft_that_takes_no_random_number_in_a_key() {
    let mut lab = lab(&[]);
    lab.add_node("process", &refusing(". numgen"));
    lab.apply("default", &web_deployment());
    assert_new_service_works(&lab, "other");
    lab.hub.until("bosun network check");
}

#[test]
fn a_saved_ruleset_loads_while_its_interfaces_are_missing() {
    let team = Team::new();
    team.service("");
    team.lab.nodes[CONTAINERD].until("nft list table inet bosun | unshare --net nft -f -");
}

#[test]
fn a_load_balancer_does_not_take_the_host_port_of_another_team() {
    let (owner, other) = (Team::new(), Team::new());
    let (port, address) = (owner.port + 1_000, "192.0.2.12");
    let server = web_server(owner.port).replace("name: http,", &format!("name: http, hostPort: {port},"));
    owner.apply(
        "v1",
        "Pod",
        "owner",
        &format!("spec: {{nodeName: node-{CONTAINERD}, {server}}}"),
    );
    let visit = |address| format!("timeout 1 busybox wget -qO- http://{address}:{port}");
    owner.lab.hub.until(&visit(address));
    other.pods(&[("other", CONTAINERD)], "");
    let spec = format!(
        "spec: {{type: LoadBalancer, selector: {{app: web}}, ports: [{{port: {port}, targetPort: http}}]}}"
    );
    other.apply("v1", "Service", "web", &spec);
    assert_eq!(other.lab.hub.until(&visit("192.0.2.10")), "other");
    other.lab.hub.until(&format!(
        "bosun -n {} describe service web | grep 'node-2.*hostPort'",
        other.namespace
    ));
    assert_eq!(owner.lab.hub.run(&visit(address)), "owner");
}
