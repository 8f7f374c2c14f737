//! Connections to pods and Services.

use std::net::{TcpListener, UdpSocket};
use std::time::{Duration, Instant};

use bosun_machines::{eventually, get};

use crate::network::{CONTAINERD, DOCKER, PROCESS, Team};

#[test]
fn should_function_for_intra_pod_communication_http() {
    let team = Team::new();
    let pods = [
        ("a", PROCESS),
        ("b", DOCKER),
        ("c", DOCKER),
        ("d", CONTAINERD),
        ("e", CONTAINERD),
    ];
    team.service("");
    team.pods(&pods, "");
    let addresses = pods.map(|(pod, _)| team.field(&format!("pod/{pod}"), ".status.podIP"));
    for ((client, _), own) in pods.iter().zip(&addresses) {
        for server in &addresses {
            team.expect(
                client,
                &format!("busybox wget -qO- http://{server}:{}/cgi-bin/client", team.port),
                own,
            );
        }
        // Also itself, and its neighbour on the bridge.
        team.expect_answers(client, "web", "a b c d e");
        team.expect(
            client,
            "busybox nc -w 1 192.0.2.1 7600 -e true && echo reaches the LAN",
            "reaches",
        );
    }
}

#[test]
fn should_serve_a_basic_endpoint_from_pods() {
    let team = Team::new();
    team.service("");
    team.pods(&[("a", PROCESS), ("b", CONTAINERD)], "");
    team.expect_answers("b", "$WEB_SERVICE_HOST:$WEB_SERVICE_PORT_HTTP", "a b");
    team.bosun("label pod b app-");
    team.expect_answers("b", "web/cgi-bin/client", &team.field("pod/b", ".status.podIP"));
    team.bosun("label pod a app-");
    for pod in ["a", "b"] {
        team.expect(pod, "busybox timeout 2 busybox wget -qO- http://web", "refused");
    }
}

#[test]
fn should_serve_multiport_endpoints_from_pods() {
    let team = Team::new();
    let ports = format!(
        "{{name: a, port: 1, targetPort: http}}, {{name: b, port: 2, targetPort: {}}}, {{name: c, port: 3, targetPort: no-such}}",
        team.port
    );
    team.apply(
        "v1",
        "Service",
        "web",
        &format!("spec: {{selector: {{app: web}}, ports: [{ports}]}}"),
    );
    team.pods(&[("a", PROCESS)], "");
    for (address, expected) in [("web:1", "a"), ("web:2", "a"), ("web:3", "none")] {
        team.expect_answers("a", address, expected);
    }
}

#[test]
fn should_be_able_to_create_a_functioning_node_port_service() {
    let team = Team::new();
    let visit = |address: &str| {
        team.lab
            .hub
            .within(|| get(address))
            .map_err(|error| format!("{address}: {error}"))
    };
    team.service("type: LoadBalancer");
    team.pods(&[("a", DOCKER)], "");
    for node in [PROCESS, DOCKER, CONTAINERD] {
        assert_eq!(eventually(|| visit(&team.node_port(node))), "a");
        assert_eq!(eventually(|| visit(&format!("192.0.2.1{node}:80"))), "a");
    }
    team.service(
        "type: LoadBalancer, externalTrafficPolicy: Local, loadBalancerSourceRanges: [192.0.2.0/31]",
    );
    eventually(|| visit(&team.node_port(PROCESS)).map_or(Ok(()), Err));
    assert_eq!(
        team.lab
            .hub
            .run("busybox wget -qO- http://192.0.2.11/cgi-bin/client"),
        "192.0.2.1"
    );
    assert_eq!(eventually(|| visit(&team.node_port(DOCKER))), "a");
    for address in ["192.0.2.11", &team.node_port(DOCKER)] {
        team.lab.nodes[PROCESS].until(&format!("! timeout 1 busybox wget -qO- http://{address}"));
    }
}

#[test]
fn each_node_serves_the_address_of_another_load_balancer() {
    let team = Team::new();
    team.service("type: LoadBalancer, loadBalancerClass: example.com/other");
    team.pods(&[("a", DOCKER), ("b", CONTAINERD)], "");
    team.bosun("label pod b app-");
    let status = r#"{"status": {"loadBalancer": {"ingress": [{"ip": "198.51.100.80"}]}}}"#;
    team.lab.hub.run(&format!(
        "curl --fail --noproxy '*' -X PATCH -H 'Content-Type: application/merge-patch+json' -d '{status}' \
         http://127.0.0.1:7600/api/v1/namespaces/{}/services/web/status",
        team.namespace
    ));
    for node in [PROCESS, DOCKER, CONTAINERD] {
        team.lab
            .hub
            .run(&format!("ip route replace 198.51.100.80 via 192.0.2.1{node}"));
        let visit = || {
            team.lab
                .hub
                .within(|| get("198.51.100.80:80"))
                .map_err(|error| error.to_string())
        };
        assert_eq!(eventually(visit), "a");
    }
    team.expect_answers("b", "198.51.100.80", "a");
}

#[test]
fn the_external_policy_local_spares_pods_at_their_own_node() {
    let team = Team::new();
    team.service("type: NodePort, externalTrafficPolicy: Local");
    team.pods(&[("a", DOCKER), ("b", PROCESS), ("c", CONTAINERD)], "");
    for (client, node) in [("b", PROCESS), ("c", CONTAINERD)] {
        team.bosun(&format!("label pod {client} app-"));
        team.expect_answers("a", &team.node_port(node), "none");
    }
    team.expect_answers("b", &team.node_port(PROCESS), "a");
    team.expect_answers("c", &team.node_port(CONTAINERD), "a");
}

#[test]
fn a_node_port_does_not_take_the_port_of_another_program() {
    let team = Team::new();
    team.service("type: NodePort");
    team.pods(&[("a", PROCESS)], "");
    let address = team.node_port(DOCKER);
    let _other = team.lab.nodes[DOCKER]
        .within(|| TcpListener::bind(&address))
        .unwrap();
    team.lab.hub.until(&format!(
        "bosun -n {} describe service web | grep 'node-1, another program listens'",
        team.namespace
    ));
}

/// `steps` says whether the Service has affinity, one step after the other.
fn check_affinity(kind: &str, steps: &[&str]) {
    let team = Team::new();
    team.pods(&[("a", PROCESS), ("b", CONTAINERD)], "");
    for affinity in steps {
        team.service(&format!("type: {kind}, sessionAffinity: {affinity}"));
        let address = if kind == "NodePort" {
            team.node_port(DOCKER)
        } else {
            "web".to_owned()
        };
        eventually(|| match (*affinity, team.answers("a", &address).as_str()) {
            ("None", "a b") | ("ClientIP", "a" | "b") => Ok(()),
            other => Err(format!("{other:?}")),
        });
    }
}

#[test]
fn should_have_session_affinity_work_for_service_with_type_cluster_ip() {
    check_affinity("ClusterIP", &["ClientIP"]);
}

#[test]
fn should_have_session_affinity_work_for_node_port_service() {
    check_affinity("NodePort", &["ClientIP"]);
}

#[test]
fn should_be_able_to_switch_session_affinity_for_service_with_type_cluster_ip() {
    check_affinity("ClusterIP", &["None", "ClientIP", "None"]);
}

#[test]
fn should_be_able_to_switch_session_affinity_for_node_port_service() {
    check_affinity("NodePort", &["None", "ClientIP", "None"]);
}

fn check_change_of_type(types: [&str; 2]) {
    let team = Team::new();
    team.pods(&[("a", PROCESS)], "");
    for kind in types {
        if kind == "ExternalName" {
            team.service("type: ExternalName, externalName: kubernetes.default.svc.cluster.local");
            team.expect("a", "getent ahostsv4 web", "10.96.0.1 ");
        } else {
            team.service(&format!("type: {kind}"));
            team.expect_answers("a", "web", "a");
        }
        if kind == "NodePort" {
            team.expect_answers("a", &team.node_port(PROCESS), "a");
        }
    }
}

#[test]
fn should_be_able_to_change_the_type_from_external_name_to_cluster_ip() {
    check_change_of_type(["ExternalName", "ClusterIP"]);
}

#[test]
fn should_be_able_to_change_the_type_from_external_name_to_node_port() {
    check_change_of_type(["ExternalName", "NodePort"]);
}

#[test]
fn should_be_able_to_change_the_type_from_cluster_ip_to_external_name() {
    check_change_of_type(["ClusterIP", "ExternalName"]);
}

#[test]
fn should_be_able_to_change_the_type_from_node_port_to_external_name() {
    check_change_of_type(["NodePort", "ExternalName"]);
}

/// Also shows that a UDP client which keeps its socket follows a change of the backend.
#[test]
fn should_serve_endpoints_on_same_port_and_different_protocols() {
    let team = Team::new();
    team.pods(&[("a", PROCESS)], "");
    let ports =
        |port: u16| format!("ports: [{{name: t, port: {port}}}, {{name: u, port: {port}, protocol: UDP}}]");
    team.apply("v1", "Service", "web", &format!("spec: {{{}}}", ports(80)));
    let service = team.field("service/web", ".spec.clusterIP") + ":80";
    let client = team.lab.nodes[DOCKER]
        .within(|| UdpSocket::bind("0.0.0.0:0"))
        .unwrap();
    for (machine, address) in [
        (&team.lab.hub, "192.0.2.1".to_owned()),
        (&team.lab.nodes[PROCESS], team.field("pod/a", ".status.podIP")),
    ] {
        let backend = machine
            .within(|| UdpSocket::bind((address.as_str(), team.port)))
            .unwrap();
        backend
            .set_read_timeout(Some(Duration::from_millis(100)))
            .unwrap();
        team.apply(
            "v1",
            "Endpoints",
            "web",
            &format!(
                "subsets: [{{addresses: [{{ip: {address}}}], {}}}]",
                ports(team.port)
            ),
        );
        eventually(|| {
            client
                .send_to(b"x", &service)
                .and_then(|_| backend.recv(&mut [0]))
                .map_err(|error| error.to_string())
        });
    }
    team.expect_answers("a", "web", "a");
}

#[test]
fn the_service_kubernetes_leads_to_the_api_and_gives_no_rights() {
    let team = Team::new();
    team.apply("v1", "ServiceAccount", "robot", "");
    team.pods(&[("a", PROCESS), ("b", DOCKER)], "serviceAccountName: robot");
    let curl = "cd /var/run/secrets/kubernetes.io/serviceaccount; curl -sS --cacert ca.crt https://kubernetes.default.svc/api/v1/secrets";
    team.expect("a", curl, "refused");
    team.expect("a", &format!("{curl} --oauth2-bearer $(cat token)"), "robot");
    for address in [
        "kubernetes.default 443",
        "$KUBERNETES_SERVICE_HOST $KUBERNETES_SERVICE_PORT",
        "$KUBERNETES_SERVICE_HOST $KUBERNETES_SERVICE_PORT_HTTPS",
        "$KUBERNETES_PORT_443_TCP_ADDR $KUBERNETES_PORT_443_TCP_PORT",
    ] {
        team.expect(
            "b",
            &format!("nc -w 1 {address} -e true && echo is open"),
            "is open",
        );
    }
}

#[test]
fn traefik_serves_an_ingress() {
    let lab = crate::network::lab(&["process", "process"]);
    let traefik = lab.hub.try_run("command -v traefik");
    traefik.expect("this test needs traefik on PATH: install it from conda-forge or traefik.io");
    for node in &lab.nodes {
        // Host processes have the default PATH.
        node.run("ln -s $(command -v traefik) /run/bin; mount --bind /run/bin /usr/local/sbin");
    }
    lab.apply("default", include_str!("../../../../examples/service.yaml"));
    lab.apply("default", include_str!("../../../../examples/traefik.yaml"));
    for index in 0..2 {
        let node = lab.field(
            "ingress/web",
            &format!(".status.loadBalancer.ingress[{index}].ip"),
        );
        lab.hub.until(&format!(
            "curl -sS -m 2 -H 'Host: web.example' http://{node} | grep 'hello from web-'"
        ));
    }
}

/// Each slice has one pod, and one of the ports `p1` and `p2`.
fn check_slices(pods: [&str; 2]) {
    let team = Team::new();
    team.pods(&[("a", PROCESS), ("b", CONTAINERD)], "");
    team.apply(
        "v1",
        "Service",
        "web",
        "spec: {ports: [{name: p1, port: 1}, {name: p2, port: 2}]}",
    );
    for (port, pod) in (1..).zip(pods) {
        let slice = format!(
            "{{apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {{name: s{port}, labels: {{kubernetes.io/service-name: web}}}}, \
             addressType: IPv4, endpoints: [{{addresses: [{}]}}], ports: [{{name: p{port}, port: {}}}]}}",
            team.field(&format!("pod/{pod}"), ".status.podIP"),
            team.port
        );
        team.lab.apply(&team.namespace, &slice);
    }
    team.expect_answers("a", "web:2", pods[1]);
    team.expect_answers("a", "web:1", pods[0]);
}

#[test]
fn should_support_a_service_with_multiple_ports_specified_in_multiple_endpoint_slices() {
    check_slices(["b", "b"]);
}

#[test]
fn should_support_a_service_with_multiple_endpoint_ips_specified_in_multiple_endpoint_slices() {
    check_slices(["a", "b"]);
}

#[test]
fn should_contain_environment_variables_for_services() {
    let team = Team::new();
    team.service("");
    team.pods(&[("a", PROCESS)], "");
    let variables = team.exec(
        "a",
        "echo $WEB_SERVICE_HOST $WEB_SERVICE_PORT $WEB_PORT $WEB_PORT_80_TCP_ADDR $WEB_PORT_80_TCP_PROTO",
    );
    assert_eq!(
        variables.replace(&team.field("service/web", ".spec.clusterIP"), "IP"),
        "IP 80 tcp://IP:80 IP tcp"
    );
}

/// Kubernetes allows each of its 200 Services 50 s. Here, all of them together get that time.
#[test]
fn service_endpoints_latency_should_not_be_very_high() {
    let team = Team::new();
    team.pods(&[("a", PROCESS)], "");
    let services = (0..200).map(|number| {
        format!("{{apiVersion: v1, kind: Service, metadata: {{name: s{number}}}, spec: {{selector: {{app: web}}, ports: [{{port: 80}}]}}}}")
    });
    let start = Instant::now();
    team.lab
        .apply(&team.namespace, &services.collect::<Vec<_>>().join("\n---\n"));
    team.lab.hub.until(&format!(
        "test $(bosun -n {} get endpoints | grep -c :80) = 200",
        team.namespace
    ));
    assert!(start.elapsed() < Duration::from_secs(50));
}
