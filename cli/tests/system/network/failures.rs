//! Restarts, rollouts and bad luck, each in a cluster of its own.

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::time::{Duration, Instant};

use bosun_machines::{Lab, under_load, web_deployment, web_server};

use crate::network::builtin::mirror;
use crate::network::lab;

/// Host processes, with the Deployment and the Service `web`. Also returns the address of the Service.
///
/// The first two nodes have a backend each. Further nodes join afterwards, because the scheduler chooses at random among equal nodes.
fn lab_with_web(nodes: usize) -> (Lab, String) {
    let backends = nodes.min(2);
    let mut lab = lab(&vec!["process"; backends]);
    assert_eq!(
        lab.nodes[0].run("nft list tables; ip -o link | grep -c bosun || true"),
        "0",
        "the network is not needed yet"
    );
    // Two host processes of one node cannot share the port.
    let replicas = format!("replicas: {backends}");
    lab.apply("default", &web_deployment().replace("replicas: 2", &replicas));
    lab.hub.run("bosun rollout status deployment/web --timeout 60s");
    for _ in backends..nodes {
        lab.add_node("process", "true");
    }
    lab.hub.until("bosun network check");
    let address = lab.field("service/web", ".spec.clusterIP") + ":80";
    (lab, address)
}

fn gateway(lab: &Lab, node: usize) -> String {
    lab.field(&format!("node/node-{node}"), ".spec.podCIDR")
        .replace(".0/24", ".1")
}

#[test]
fn no_request_fails_during_a_rollout_a_drain_and_a_shutdown() {
    let (lab, web) = lab_with_web(3);
    let results = under_load(&lab.nodes[0], &web, 50, || {
        let rolled_out = "bosun rollout status deployment/web --timeout 90s";
        lab.hub.run(&format!(
            "bosun rollout restart deployment/web; {rolled_out}; bosun drain node-1 --delete-emptydir-data; {rolled_out}"
        ));
        lab.nodes[2].stop("agent", "TERM");
        // Now node-0 has the only backend.
        lab.hub.run("bosun scale deployment/web --replicas 1; bosun uncordon node-1; bosun drain node-0 --delete-emptydir-data");
    });
    let failures: Vec<_> = results.iter().filter(|(_, result)| result.is_err()).collect();
    assert!(
        results.len() > 50 && failures.is_empty(),
        "{failures:?} of {}",
        results.len()
    );
    assert_eq!(
        lab.nodes[2].run("nft list tables; ip route | grep -c bosun-wg || true"),
        "0"
    );
}

#[test]
fn a_removed_backend_keeps_only_the_connections_that_it_has_answered() {
    let (lab, _) = lab_with_web(2);
    let (node, address) = (&lab.nodes[0], gateway(&lab, 1));
    let [old, _new] = [98, 99].map(|port| {
        lab.nodes[1]
            .within(|| TcpListener::bind(("0.0.0.0", port)))
            .unwrap()
    });
    let apply = |fields: &str| {
        lab.apply(
            "default",
            &format!("{{apiVersion: v1, metadata: {{name: echo}}, {fields}}}"),
        );
    };
    let send_to = |port: u16| {
        apply(&format!(
            "kind: Endpoints, subsets: [{{addresses: [{{ip: {address}}}], ports: [{{port: {port}}}]}}]"
        ));
    };
    apply("kind: Service, spec: {clusterIP: 10.96.0.99, ports: [{port: 9}]}");
    send_to(98);
    node.until(&format!("nft list ruleset | grep '{address}.\\{{1,3\\}}98'"));
    let timeout = Duration::from_secs(45);
    let connect = || node.within(|| TcpStream::connect_timeout(&"10.96.0.99:9".parse().unwrap(), timeout));
    let mut answered = connect().unwrap();
    let (mut server, _) = old.accept().unwrap();
    lab.nodes[1].run("nft 'add table ip t; add chain ip t c { type filter hook input priority 0; tcp dport 98 tcp flags syn counter drop; }'");
    std::thread::scope(|scope| {
        let unanswered = scope.spawn(connect);
        lab.nodes[1].until("nft list table ip t | grep 'packets [1-9]'");
        send_to(99);
        unanswered.join().unwrap().unwrap();
    });
    answered.write_all(b"x").unwrap();
    server.set_read_timeout(Some(timeout)).unwrap();
    server.read_exact(&mut [0]).unwrap();
}

#[test]
fn connections_and_names_outlive_agents_servers_and_other_programs() {
    let (lab, _) = lab_with_web(2);
    let node = &lab.nodes[0];
    let listener = lab.nodes[1].within(|| TcpListener::bind("0.0.0.0:99")).unwrap();
    let endpoints = format!(
        "subsets: [{{addresses: [{{ip: {}}}], ports: [{{port: 99}}]}}]",
        gateway(&lab, 1)
    );
    for (kind, fields) in [
        ("Service", "spec: {clusterIP: 10.96.0.99, ports: [{port: 9}]}"),
        ("Endpoints", &endpoints),
    ] {
        lab.apply(
            "default",
            &format!("apiVersion: v1\nkind: {kind}\nmetadata: {{name: echo}}\n{fields}"),
        );
    }
    node.until("nft list ruleset | grep 10.96.0.99");
    let mut client = node.within(|| TcpStream::connect("10.96.0.99:9")).unwrap();
    let (mut server, _) = listener.accept().unwrap();
    // Less than the 15 s after which WireGuard gives a session up by itself.
    client.set_read_timeout(Some(Duration::from_secs(10))).unwrap();
    let by_name =
        "nsenter --mount --target $(pgrep -of '^busybox httpd') timeout 9 busybox wget -qO- http://web";
    let mut check = || {
        server.write_all(b"x").unwrap();
        client.read_exact(&mut [0]).unwrap();
        node.run(by_name);
    };
    let daemon = node.run("pgrep -f 'network daemon'");
    node.stop("agent", "KILL");
    lab.start_agent(0, "");
    node.until(&format!("test ! -e /proc/{daemon}"));
    lab.hub.run("bosun rollout status deployment/web --timeout 60s");
    check();
    lab.hub.stop("server", "KILL");
    node.stop("agent", "KILL");
    check();
    for damage in [
        "nft flush ruleset",
        "nft flush table inet bosun",
        "ip route flush dev bosun-wg",
        "ip link delete bosun-wg",
        "ip link delete bosun0",
        "cp /etc/resolv.conf /etc/new; mv /etc/new /etc/resolv.conf",
    ] {
        node.run(damage);
        node.until(&format!(
            "{} # after {damage}",
            by_name.replace("timeout 9", "timeout 1")
        ));
    }
    node.run("bosun network remove");
    assert_eq!(
        node.run("nft list tables; ip -o link | grep bosun || pgrep -f 'network daemon' || true"),
        ""
    );
}

#[test]
fn the_lan_sees_no_plain_text_and_a_removed_node_is_locked_out() {
    let (lab, _) = lab_with_web(2);
    let (address, node) = (gateway(&lab, 0), &lab.nodes[1]);
    let fetch =
        |address: &str, word: &str| format!("timeout 2 busybox wget -qO- http://{address}:8080/?{word}");
    lab.hub
        .spawn("capture", "tcpdump -Z root -i node-1 -nlA --immediate-mode");
    lab.hub.until("grep listening /run/capture.log");
    node.until(&fetch(&address, "confidential"));
    node.until(&fetch("192.0.2.10", "public"));
    lab.hub.until("grep public /run/capture.log");
    lab.hub.run("! grep confidential /run/capture.log");
    // Its daemon goes on with the old peers.
    node.stop("agent", "KILL");
    lab.hub.run("bosun delete node node-1");
    node.until(&format!("! {}", fetch(&address, "")));
    node.run(&format!(
        "bosun network remove; ip route add {address} via 192.0.2.10; ! {}",
        fetch(&address, "")
    ));
}

#[test]
fn the_check_names_a_closed_port_the_mtu_and_an_overlap() {
    let (mut lab, _) = lab_with_web(3);
    lab.add_node("process", "ip route add 10.0.0.0/8 via 192.0.2.1");
    lab.hub.until("bosun describe node node-3 | grep overlaps");
    lab.nodes[1].run(
        "nft 'add table ip t; add chain ip t c { type filter hook input priority 0; udp dport 7691 drop; }'",
    );
    lab.nodes[2].run("nft 'add table ip t; add chain ip t c { type filter hook input priority 0; udp length > 1300 drop; }'");
    let report = lab.hub.try_run("bosun network check").unwrap_err();
    assert!(!report.contains("node-3 does not answer"), "{report}");
    for cause in [
        "open UDP to 192.0.2.11:7691",
        "node-2 answers small packets",
        "route to 10.0.0.0/8; give the servers another --pod-cidr",
    ] {
        assert!(report.contains(cause), "{report}");
    }
    assert_eq!(
        lab.nodes[3].run("nft list tables; ip -o link | grep -c bosun || true"),
        "0"
    );
    lab.nodes[3].stop("agent", "TERM");
    lab.start_agent(3, "--allow-wider-routes");
    lab.nodes[3].until(&format!(
        "timeout 1 busybox wget -qO- http://{}:8080",
        gateway(&lab, 0)
    ));
}

#[test]
fn the_check_names_the_rule_that_a_firewall_lacks_and_a_hanging_daemon_is_replaced() {
    let (lab, web) = lab_with_web(1);
    let node = &lab.nodes[0];
    lab.hub
        .run(r#"bosun patch service web --type merge -p '{"spec": {"type": "LoadBalancer"}}'"#);
    let visit = "timeout 1 busybox wget -qO- http://192.0.2.10";
    lab.hub.until(visit);
    node.run(
        "for open in '-i lo' '-m state --state ESTABLISHED' '-p tcp --dport 80'; do iptables -A INPUT $open -j ACCEPT; done
         iptables -P INPUT DROP",
    );
    let address = gateway(&lab, 0);
    lab.hub.until(&format!(
        "! {visit} && (bosun network check || true) | grep 'ufw allow to {address} port 8080 proto tcp'"
    ));
    node.run(&format!(
        "iptables -A INPUT -d {address} -p tcp --dport 8080 -j ACCEPT"
    ));
    lab.hub.until(&format!("{visit} && bosun network check"));

    let daemon = node.run("pgrep -of 'network daemon'");
    let stopped_at = Instant::now();
    node.run(&format!("kill -STOP {daemon}"));
    node.until(&format!(
        "test ! -e /proc/{daemon} && timeout 1 busybox wget -qO- http://{web}"
    ));
    assert!(stopped_at.elapsed() < Duration::from_secs(40));
}

/// Starts the pod `p` with a web server, and waits until it is ready.
fn start_web_pod(lab: &Lab) {
    let server = web_server(80);
    lab.apply(
        "default",
        &format!("{{apiVersion: v1, kind: Pod, metadata: {{name: p}}, spec: {{{server}}}}}"),
    );
    lab.hub
        .run("bosun wait --for condition=Ready --timeout 60s pod/p");
}

#[test]
fn a_new_containerd_node_takes_pods_with_a_security_level() {
    let lab = lab(&["containerd"]);
    lab.hub
        .run("bosun label namespace default pod-security.kubernetes.io/enforce=baseline");
    start_web_pod(&lab);
}

#[test]
fn pods_outlive_their_bridge() {
    let lab = lab(&["containerd"]);
    start_web_pod(&lab);
    lab.nodes[0].run("ip link delete bosun0");
    lab.nodes[0].until(&format!(
        "timeout 1 busybox wget -qO- http://{}",
        lab.field("pod/p", ".status.podIP")
    ));
}

#[test]
fn a_node_warns_of_the_cni_file_of_podman() {
    let mut lab = lab(&[]);
    let podman = r#"{"cniVersion": "0.4.0", "name": "podman", "plugins": [{"type": "bridge", "ipam": {"type": "host-local", "subnet": "10.88.0.0/16"}}]}"#;
    lab.add_node(
        "containerd",
        &format!("mkdir -p /run/cni; echo '{podman}' >/run/cni/87-podman-bridge.conflist"),
    );
    lab.hub
        .until("bosun describe node node-0 | grep 'Degraded.*87-podman-bridge.conflist'");
}

#[test]
fn a_cable_of_the_server_costs_no_pod_and_no_request() {
    let (lab, web) = lab_with_web(2);
    let pods = || {
        lab.hub
            .run("bosun get pods -o name; bosun get pods -o 'jsonpath={.items[*].status.phase}'")
    };
    lab.apply("default", "{apiVersion: v1, kind: Pod, metadata: {name: p}, spec: {containers: [{name: a, command: [sleep, '1000']}]}}");
    lab.hub.run("bosun wait --for condition=Ready pod/p");
    let before = pods();
    let results = under_load(&lab.nodes[0], &web, 20, || {
        lab.hub.run("nft 'add table ip t; add chain ip t c { type filter hook input priority 0; iif != lo tcp dport 7600 drop; }'");
        lab.hub
            .until("test $(bosun get nodes -o yaml | grep -c 'reason: AllNodesSilent') = 2");
        // Their leases end 2 s before the nodes are lost.
        lab.hub.until("test $(grep -c 'health=Lost' /run/server.log) = 2");
        lab.hub
            .run("nft delete table ip t; bosun wait --for condition=Ready --timeout 60s nodes --all");
        lab.hub.until("bosun get events | grep Resumed");
    });
    assert_eq!(pods(), before);
    assert!(results.iter().all(|(_, result)| result.is_ok()), "{results:?}");
}

#[test]
fn a_laptop_needs_no_root_and_keeps_its_routes() {
    let lab = lab(&[]);
    let example = concat!(env!("CARGO_MANIFEST_DIR"), "/../examples/service.yaml");
    // Another user may not enter the directory of this file.
    lab.hub.run(&format!(
        "sed 's/image: busybox/&:lab/' {example} >/run/service.yaml; mkdir -m 777 /run/home-0 /run/home-65534"
    ));
    let run = format!("bosun run {} /run/service.yaml", mirror(&lab.hub));
    for user in [0, 65534] {
        let output = lab.hub.run(&format!(
            "HOME=/run/home-{user} setpriv --reuid {user} --regid {user} --clear-groups {run}"
        ));
        assert!(output.contains("hello from web-"), "{output}");
    }
    assert_eq!(
        lab.hub.run("nft list tables; ip -o link | grep -c bosun || true"),
        "0"
    );
}

#[test]
fn a_policy_holds_across_a_restart_of_the_agent_and_a_firewall_lets_names_through() {
    let mut lab = lab(&["process"]);
    let dockerd = lab.hub.try_run("command -v dockerd");
    dockerd.expect("this test needs dockerd: install the Debian package docker.io");
    lab.add_node("docker", "iptables -P INPUT DROP; iptables -A INPUT -i eth0 -j ACCEPT; iptables -A INPUT -m state --state ESTABLISHED -j ACCEPT");
    let server = web_server(80).replace("name: http,", "name: http, hostPort: 88,");
    lab.apply(
        "default",
        &format!(
            "{{apiVersion: v1, kind: Pod, metadata: {{name: p}}, spec: {{nodeName: node-1, {server}}}}}"
        ),
    );
    let visit = "timeout 1 busybox wget -qO- http://192.0.2.11:88";
    lab.hub.until(&format!(
        "{visit}; bosun exec p -- nslookup kubernetes.default.svc.cluster.local"
    ));
    lab.apply("default", "{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: p}, spec: {podSelector: {}}}");
    lab.hub.until(&format!("! {visit}"));
    let (node, address) = (&lab.nodes[1], lab.field("pod/p", ".status.podIP"));
    let daemon = node.run("pgrep -f 'network daemon'");
    node.stop("agent", "KILL");
    // As if the agent had died before its report. A route that overlaps must not take the node out any more.
    lab.hub.run(r#"curl -fX PATCH -H 'Content-Type: application/merge-patch+json' -d '{"status": {"podIP": null, "podIPs": null}}' \
        http://127.0.0.1:7600/api/v1/namespaces/default/pods/p/status"#);
    node.run("ip route add 10.96.200.0/24 via 192.0.2.1");
    lab.start_agent(1, "");
    node.until(&format!("test ! -e /proc/{daemon}"));
    lab.hub.until("bosun describe node node-1 | grep Degraded");
    assert_eq!(lab.field("pod/p", ".status.podIP"), address);
    lab.hub.run(&format!("! {visit} || exit 1; bosun delete pod p"));
    assert_eq!(node.run("iptables -S | grep -c 'comment bosun'"), "5");
    node.stop("agent", "KILL");
    lab.start_agent(1, "--network off");
    node.until("! (nft list table inet bosun || iptables -S | grep 'comment bosun')");
    node.run("bosun network remove; ! docker network inspect bosun0");
}

#[test]
fn an_agent_gets_its_pod_over_a_narrow_link() {
    let lab = lab(&["process"]);
    lab.hub
        .run("tc qdisc add dev node-0 root tbf rate 1mbit burst 10k latency 200ms");
    let names = ["a", "b", "c", "d", "e"];
    for name in names {
        let fields = format!(
            "metadata: {{name: {name}}}, data: {{a: {}}}",
            name.repeat(900_000)
        );
        lab.apply(
            "default",
            &format!("{{apiVersion: v1, kind: ConfigMap, {fields}}}"),
        );
    }
    let volumes = names
        .map(|name| format!("{{name: {name}, configMap: {{name: {name}}}}}"))
        .join(", ");
    let container = "{name: a, command: [sleep, '1000'], volumeMounts: [{name: e, mountPath: /srv}]}";
    lab.apply("default", &format!("{{apiVersion: v1, kind: Pod, metadata: {{name: p}}, spec: {{volumes: [{volumes}], containers: [{container}]}}}}"));
    lab.hub
        .run("bosun wait --for condition=Ready --timeout 150s pod/p");
    assert_eq!(lab.hub.run("bosun exec p -- wc -c /srv/a"), "900000 /srv/a");
}

#[test]
fn an_agent_that_has_restarted_without_servers_replaces_a_dead_daemon() {
    let (lab, _) = lab_with_web(1);
    let node = &lab.nodes[0];
    lab.apply("default", "{apiVersion: v1, kind: Service, metadata: {name: late}, spec: {clusterIP: 10.96.0.99, ports: [{port: 9}]}}");
    let server = gateway(&lab, 0);
    let lookup = format!(
        "timeout 1 busybox nslookup -type=a late.default.svc.cluster.local {server}:7653 | grep 10.96.0.99"
    );
    node.until(&format!("{lookup} && grep late /run/bosun-network/*.records"));
    lab.hub.stop("server", "KILL");
    node.stop("agent", "KILL");
    lab.start_agent(0, "");
    let daemon = node.run("pgrep -of 'network daemon'");
    node.run(&format!("kill -KILL {daemon}"));
    node.until(&format!("test ! -e /proc/{daemon} && {lookup}"));
}
