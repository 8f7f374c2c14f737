//! Pods from images of the built-in runtime beside host processes: in the network of pods, and in the private networks of `bosun up`.

use std::io::Write;
use std::net::{TcpListener, UdpSocket};
use std::sync::OnceLock;
use std::time::Duration;

use bosun_images_testing::{Registry, TestImage};
use bosun_machines::{Lab, Machine, web_server};
use rustix::net::sockopt::set_socket_linger;

use crate::network::{Team, addresses, lab, log_links, policies};

const IMAGE: &str = "runtimeClassName: bosun-image";
/// A machine without an agent, which has the name server. The nodes of both clusters are 1 and 2.
const OUTSIDE: usize = 0;
/// A test cannot unload the module, so it turns the module off and hides its settings.
const WITHOUT_BRIDGE_FILTER: &str = "echo 0 >/proc/sys/net/bridge/bridge-nf-call-iptables
    mkdir /run/net /run/net/ipv4; mount --bind /proc/sys/net/ipv4 /run/net/ipv4; mount --rbind /run/net /proc/sys/net";
const RESOLVER: &str = "echo nameserver 192.0.2.10 >/etc/resolv.conf";

/// Starts a registry with `busybox:lab`, which ends with the test program. Returns the option for it.
pub(super) fn mirror(machine: &Machine) -> String {
    static BUSYBOX: OnceLock<TestImage> = OnceLock::new();
    let registry = Box::leak(Box::new(machine.within(Registry::start)));
    registry.push("library/busybox:lab", BUSYBOX.get_or_init(TestImage::busybox));
    format!("--registry-mirror {}", registry.url())
}

fn lab_with_outside() -> Lab {
    let mut lab = lab(&[]);
    let names =
        "dnsmasq -k -u root -C /dev/null --no-resolv --local=/#/ --host-record=outside.example,192.0.2.10";
    lab.add_machine("true").spawn("dns", names);
    lab
}

fn add_node(lab: &mut Lab, script: &str) {
    let mirror = mirror(lab.add_machine(&format!("{RESOLVER}; {script}")));
    lab.join(&format!("--runtime mixed {mirror}"));
}

fn routed() -> Team {
    static LAB: OnceLock<Lab> = OnceLock::new();
    Team::within(LAB.get_or_init(|| {
        let mut lab = lab_with_outside();
        add_node(&mut lab, "true");
        add_node(&mut lab, WITHOUT_BRIDGE_FILTER);
        lab
    }))
}

/// The hub has no server, and no `nft` for Bosun.
fn laptop() -> Lab {
    let lab = lab_with_outside();
    lab.hub.stop("server", "KILL");
    lab.hub.run(&format!("{RESOLVER}; ln -s /bin/false /run/bin/nft"));
    lab
}

fn start_up(lab: &Lab, options: &str) {
    lab.hub.spawn(
        "up",
        &format!("bosun up --data-dir /run/up {options} {}", mirror(&lab.hub)),
    );
    lab.hub.until("bosun wait --for condition=Ready node/node-1");
}

fn private() -> Team {
    static LAB: OnceLock<Lab> = OnceLock::new();
    Team::within(LAB.get_or_init(|| {
        let lab = laptop();
        start_up(&lab, "--nodes 2");
        lab.hub.until("bosun wait --for condition=Ready node/node-2");
        lab
    }))
}

#[test]
fn images_and_host_processes_find_each_other_and_the_outside() {
    for team in [routed(), private()] {
        team.service("");
        let headless = "spec: {clusterIP: None, selector: {app: web}, ports: [{port: 1, targetPort: http}]}";
        team.pods(&[("process", 1)], "subdomain: all");
        team.apply("v1", "Service", "all", headless);
        // A relay could not have the port of the host process.
        for (name, node) in [("a", 1), ("b", 2), ("c", 2)] {
            let spec = format!("nodeName: node-{node}, hostname: {name}, subdomain: all, {IMAGE}");
            team.apply(
                "v1",
                "Pod",
                name,
                &format!("spec: {{{spec}, {}}}", web_server(80)),
            );
        }
        for client in ["a", "b", "process"] {
            team.expect_answers(client, "web", "a b c process");
            team.expect_answers(client, "c.all", "c");
            team.expect_answers(client, &format!("process.all:{}", team.port), "process");
        }
        team.expect_answers("b", "c.all/cgi-bin/client", &team.field("pod/b", ".status.podIP"));
        for (target, code) in [
            ("$WEB_SERVICE_HOST 80", 0),
            ("web 81", 1),
            ("outside.example 53", 0),
            ("outside.example 54", 1),
            ("kubernetes.default 443", 0),
        ] {
            team.expect(
                "a",
                &format!("nc -w 5 {target} -e true; echo code $?"),
                &format!("code {code}"),
            );
        }
        team.expect("a", "nslookup -type=a outside.example. 192.0.2.10", "Name:");
    }
}

#[test]
fn external_clients_reach_node_ports_host_ports_and_forwarded_ports() {
    for (team, node) in [(routed(), "192.0.2.11"), (private(), "127.0.1.1")] {
        let (hub, port) = (&team.lab.hub, team.port);
        let server = web_server(80).replace("containerPort", &format!("hostPort: {port}, containerPort"));
        team.apply(
            "v1",
            "Pod",
            "a",
            &format!("spec: {{nodeName: node-1, {IMAGE}, {server}}}"),
        );
        team.service("type: NodePort");
        let node_port = team.field("service/web", ".spec.ports[0].nodePort");
        let visit = |address: &str| format!("curl -sS -m 2 http://{address} | grep -x a");
        hub.until(&visit(&format!("{node}:{node_port}")));
        hub.until(&visit(&format!("{node}:{port}")));
        hub.spawn(
            "forward",
            &format!("bosun -n {} port-forward pod/a {port}:80", team.namespace),
        );
        for machine in team.lab.nodes.get(1).into_iter().chain([hub]) {
            machine.until(&visit(&format!("127.0.0.1:{port}")));
        }
        team.bosun("delete pod a");
        hub.until(&format!("curl -s -m 2 http://{node}:{port} || test $? = 7"));
    }
}

#[test]
fn only_port_forward_reaches_the_loopback_of_a_pod() {
    for team in [routed(), private()] {
        addresses::check_loopback(&team, &format!("nodeName: node-1, {IMAGE}"));
    }
}

#[test]
fn a_collector_reads_the_output_of_its_node_unless_another_agent_has_the_links() {
    let team = private();
    log_links::check_collector(&team, &format!("nodeName: node-1, {IMAGE}"), "/tmp");
    log_links::start_collector(&team, "second", &format!("nodeName: node-2, {IMAGE}"), "/tmp");
    let events = format!("bosun -n {} get events", team.namespace);
    team.lab
        .hub
        .until(&format!("{events} | grep 'LogsNotLinked.*second.*/node-1/data'"));
}

#[test]
fn a_host_port_that_another_program_has_is_reported() {
    let team = private();
    let _other = team
        .lab
        .hub
        .within(|| TcpListener::bind(("0.0.0.0", team.port)))
        .unwrap();
    let server = web_server(80).replace(
        "containerPort",
        &format!("hostPort: {}, containerPort", team.port),
    );
    team.apply("v1", "Pod", "a", &format!("spec: {{{IMAGE}, {server}}}"));
    team.lab.hub.until(&format!(
        "bosun -n {} describe pod a | grep 'NotServed.*another program'",
        team.namespace
    ));
}

#[test]
fn policies_hold_between_neighbours_with_and_without_the_bridge_filter() {
    let team = routed();
    let ingress = "ingress: [{from: [{podSelector: {matchLabels: {name: a}}}]}]";
    policies::policy(&team, &format!("podSelector: {{}}, {ingress}"));
    team.pods(&[("a", 1), ("b", 1), ("c", 2), ("d", 2)], IMAGE);
    for (client, server, expected) in [
        ("a", "b", "b"),
        ("a", "d", "d"),
        ("b", "a", "none"),
        ("c", "d", "none"),
    ] {
        let address = team.field(&format!("pod/{server}"), ".status.podIP");
        team.expect_answers(client, &format!("{address}:{}", team.port), expected);
    }
}

#[test]
fn the_first_image_starts_the_network_which_then_outlasts_the_agent() {
    let mut lab = lab_with_outside();
    add_node(&mut lab, "true");
    let team = Team::within(Box::leak(Box::new(lab)));
    let node = &team.lab.nodes[1];
    team.pods(&[("process", 1)], "");
    node.run("! ip link show bosun0");
    team.pods(&[("a", 1)], IMAGE);
    let tunnel = node.run("ip link show bosun-wg | grep -o '^[0-9]*'");
    node.stop("agent", "KILL");
    team.lab.start_agent(1, "");
    team.pods(&[("b", 1)], IMAGE);
    team.expect("a", "nc -w 5 outside.example 53 -e echo; echo code $?", "code 0");
    assert_eq!(node.run("ip link show bosun-wg | grep -o '^[0-9]*'"), tunnel);
}

#[test]
fn a_private_network_changes_nothing_on_the_machine_and_outlasts_agent_and_supervisor() {
    let lab = Box::leak(Box::new(laptop()));
    let state = "ip -4 route show table all; cut -s -d: -f1 /proc/net/dev; cat /proc/sys/net/ipv4/ip_forward";
    let before = lab.hub.run(state);
    start_up(lab, "");
    let team = Team::within(lab);
    team.apply("v1", "ServiceAccount", "robot", "");
    team.pods(&[("a", 1)], &format!("{IMAGE}, serviceAccountName: robot"));
    assert_eq!(team.lab.hub.run(state), before);
    let api = "wget -O- http://$KUBERNETES_SERVICE_HOST:$KUBERNETES_SERVICE_PORT/api/v1/secrets";
    team.expect("a", api, "HTTP/1.1 40");
    team.expect(
        "a",
        "wget -O- http://kubernetes.default:443/api/v1/secrets",
        "HTTP/1.1 40",
    );
    team.expect(
        "a",
        "wget -O- http://$KUBERNETES_SERVICE_HOST:7600/api",
        "refused",
    );
    team.lab.hub.stop("up", "KILL");
    start_up(team.lab, "");
    team.expect("a", api, "HTTP/1.1 40");
    assert_eq!(
        team.field("pod/a", ".status.containerStatuses[0].restartCount"),
        "0"
    );
    team.lab.hub.run("kill -KILL $(cat /run/up/agent/supervisor.pid)");
    // The machine has no route to the pod, yet the agent's HTTP probe has to reach it.
    let server = web_server(team.port).replace("tcpSocket: {", "httpGet: {path: /index.html, ");
    assert!(server.contains("httpGet"), "{server}");
    team.apply("v1", "Pod", "b", &format!("spec: {{{IMAGE}, {server}}}"));
    team.bosun("wait --for condition=Ready --timeout 90s pods --all");
    team.service("");
    team.expect_answers("a", "web", "a b");
}

#[test]
fn the_gateway_passes_on_much_data_resets_and_datagrams() {
    let team = private();
    let (listener, socket) = team.lab.nodes[OUTSIDE].within(|| {
        (
            TcpListener::bind("0.0.0.0:7").unwrap(),
            UdpSocket::bind("0.0.0.0:7").unwrap(),
        )
    });
    std::thread::spawn(move || {
        let mut clients = listener.incoming().flatten();
        let echo = clients.next().unwrap();
        std::io::copy(&mut &echo, &mut &echo).unwrap();
        drop(echo);
        for mut client in clients {
            drop(std::io::Read::read(&mut client, &mut [0; 1024]));
            drop(client.write_all(b"HTTP/1.0 200 OK\r\n\r\nhalf"));
            set_socket_linger(&client, Some(Duration::ZERO)).unwrap();
        }
    });
    team.apply(
        "v1",
        "Service",
        "udp",
        "spec: {ports: [{port: 9, protocol: UDP}]}",
    );
    team.apply(
        "v1",
        "Endpoints",
        "udp",
        "subsets: [{addresses: [{ip: 192.0.2.10}], ports: [{port: 7, protocol: UDP}]}]",
    );
    team.pods(&[("a", 1)], IMAGE);
    assert_eq!(
        team.exec(
            "a",
            "nc 192.0.2.10 7 </bin/busybox | cmp - /bin/busybox && echo equal"
        ),
        "equal"
    );
    team.expect("a", "wget -O- http://192.0.2.10:7", "reset by peer");

    let pod = team.lab.hub.run(&format!(
        "pgrep --oldest --full '^busybox httpd .*:{}$'",
        team.port
    ));
    let client = team
        .lab
        .hub
        .beside_process(&pod, || UdpSocket::bind("0.0.0.0:0"))
        .unwrap();
    client
        .connect(team.field("service/udp", ".spec.clusterIP") + ":9")
        .unwrap();
    for socket in [&client, &socket] {
        socket.set_read_timeout(Some(Duration::from_mins(1))).unwrap();
    }
    let mut buffer = [1; 5001];
    client.send(&buffer).unwrap();
    let (length, gateway) = socket.recv_from(&mut buffer).unwrap();
    socket.send_to(&buffer[..length], gateway).unwrap();
    assert_eq!(client.recv(&mut buffer).unwrap(), 5001);
}
