//! Pods that listen on one address only.

use bosun_machines::web_server;

use crate::network::{CONTAINERD, DOCKER, PROCESS, Team};

/// Waits until the pod `a` answers through port-forward.
fn check_port_forward(team: &Team) {
    let Team { lab, namespace, port } = team;
    team.bosun("wait --for condition=Ready --timeout 90s pod/a");
    lab.hub.spawn(
        &format!("forward-{port}"),
        &format!("bosun -n {namespace} port-forward pod/a {port}"),
    );
    lab.hub
        .until(&format!("curl -sS -m 30 http://127.0.0.1:{port} | grep -x a"));
}

/// A web server that answers `a` on this address.
fn server_at(team: &Team, address: &str) -> String {
    web_server(team.port)
        .replace("0.0.0.0", address)
        .replace("$HOSTNAME", "a")
}

#[test]
fn a_pod_on_the_network_of_its_node_may_listen_on_its_pod_ip_alone() {
    // That is the node's own address with hostNetwork, and otherwise the node's address in the pod network.
    for (node, host_network) in [(CONTAINERD, true), (PROCESS, false)] {
        let team = Team::new();
        team.service("");
        team.pods(&[("b", CONTAINERD), ("c", DOCKER)], "");
        let variable = "env: [{name: IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}], ports:";
        let server = server_at(&team, "$IP").replace("ports:", variable);
        team.apply(
            "v1",
            "Pod",
            "a",
            &format!("spec: {{nodeName: node-{node}, hostNetwork: {host_network}, dnsPolicy: ClusterFirstWithHostNet, {server}}}"),
        );
        check_port_forward(&team);
        for client in ["a", "b", "c"] {
            team.expect_answers(client, "web", "a b c");
        }
    }
}

/// `placement` has the fields of the spec that choose the runtime.
pub(super) fn check_loopback(team: &Team, placement: &str) {
    let Team { lab, namespace, port } = team;
    let server = server_at(team, "127.0.0.1")
        .replace("readinessProbe: {tcpSocket: {port: http}, periodSeconds: 1},", "");
    team.apply("v1", "Pod", "a", &format!("spec: {{{placement}, {server}}}"));
    check_port_forward(team);
    let proxy = format!("http://127.0.0.1:7600/api/v1/namespaces/{namespace}/pods/a:{port}/proxy/");
    lab.hub
        .until(&format!("curl -sS {proxy} | grep 'nobody listens'"));
}

#[test]
fn only_port_forward_reaches_the_loopback_of_a_pod() {
    for node in [DOCKER, CONTAINERD] {
        check_loopback(&Team::new(), &format!("nodeName: node-{node}"));
    }
}
