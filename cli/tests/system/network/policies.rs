//! NetworkPolicies.

use bosun_machines::web_server;

use crate::network::{CONTAINERD, DOCKER, PROCESS, Team};

pub(super) fn policy(team: &Team, spec: &str) {
    team.apply(
        "networking.k8s.io/v1",
        "NetworkPolicy",
        "policy",
        &format!("spec: {{{spec}}}"),
    );
}

#[test]
fn only_allowed_connections_pass_on_one_node_and_between_nodes() {
    let team = Team::new();
    team.apply(
        "v1",
        "Service",
        "db",
        "spec: {selector: {name: db}, ports: [{port: 80, targetPort: http}]}",
    );
    team.pods(&[("db", DOCKER), ("near", DOCKER), ("far", CONTAINERD)], "");
    let direct = format!("{}:{}", team.field("pod/db", ".status.podIP"), team.port);
    let ingress = |rule: &str| format!("podSelector: {{matchLabels: {{name: db}}}}, ingress: [{{{rule}}}]");
    let egress = |rule: &str| {
        format!("podSelector: {{matchLabels: {{name: far}}}}, policyTypes: [Egress], egress: [{{{rule}}}]")
    };
    for (spec, near, far) in [
        (
            ingress("from: [{podSelector: {matchLabels: {name: far}}}], ports: [{port: http}]"),
            "none",
            "db",
        ),
        (
            ingress("from: [{namespaceSelector: {}, podSelector: {matchLabels: {name: near}}}]"),
            "db",
            "none",
        ),
        (
            egress("to: [{ipBlock: {cidr: 0.0.0.0/0}}], ports: [{port: 8000, endPort: 9000}]"),
            "db",
            "db",
        ),
        (
            egress("to: [{ipBlock: {cidr: 0.0.0.0/0, except: [10.0.0.0/8]}}]"),
            "db",
            "none",
        ),
    ] {
        policy(&team, &spec);
        team.expect_answers("near", &direct, near);
        team.expect_answers("far", "db", far);
    }
    team.bosun("delete networkpolicy policy");
    team.expect_answers("far", "db", "db");
}

#[test]
fn the_first_packet_of_a_pod_meets_its_policy() {
    let team = Team::new();
    policy(
        &team,
        "podSelector: {matchExpressions: [{key: name, operator: NotIn, values: [free]}]}, policyTypes: [Egress]",
    );
    let container = "{name: main, image: 'busybox:lab', command: [busybox, ping, -c1, -W2, 192.0.2.1]}";
    for (name, node, code) in [("a", DOCKER, "1"), ("b", CONTAINERD, "1"), ("free", DOCKER, "0")] {
        team.apply(
            "v1",
            "Pod",
            name,
            &format!("spec: {{nodeName: node-{node}, restartPolicy: Never, containers: [{container}]}}"),
        );
        assert_eq!(
            team.field(
                &format!("pod/{name}"),
                ".status.containerStatuses[0].state.terminated.exitCode"
            ),
            code,
            "{name}"
        );
    }
}

#[test]
fn a_pod_waits_for_its_policy_unless_less_is_accepted() {
    let team = Team::new();
    policy(&team, "podSelector: {}");
    let spec = format!("spec: {{nodeName: node-{PROCESS}, {}}}", web_server(team.port));
    team.apply("v1", "Pod", "a", &spec);
    let advice = "bosun.dev/unenforced=accept";
    team.lab.hub.until(&format!(
        "bosun -n {} describe pod a | grep {advice}",
        team.namespace
    ));
    assert_eq!(team.field("pod/a", ".status.phase"), "Pending");
    team.bosun(&format!("label namespace {} {advice}", team.namespace));
    team.bosun("wait --for condition=Ready --timeout 90s pod/a");
    team.lab.hub.until(&format!(
        "bosun -n {} describe networkpolicy policy | grep 'NotEnforced.*node-0'",
        team.namespace
    ));
}
