//! What host processes can expect of Services, through the kernel's rules and through relays alike.

use std::io::Write;
use std::net::TcpListener;
use std::sync::OnceLock;
use std::time::Duration;

use bosun_machines::Lab;
use rustix::net::sockopt::set_socket_linger;

use crate::network::{PROCESS, Team, lab};

/// Runs a check with each way. The check gets a function that returns a new team.
fn check_both_ways(check: fn(&dyn Fn() -> Team)) {
    check(&Team::new);
    check(&relayed_team);
}

fn relayed_team() -> Team {
    static RELAYED: OnceLock<Lab> = OnceLock::new();
    Team::within(RELAYED.get_or_init(|| lab(&["process --network relay"])))
}

fn service(team: &Team, name: &str, pod: &str, port: u16) {
    let spec = format!("spec: {{selector: {{name: {pod}}}, ports: [{{port: {port}, targetPort: http}}]}}");
    team.apply("v1", "Service", name, &spec);
}

#[test]
fn a_service_without_backends_does_not_lead_to_another_namespace() {
    check_both_ways(|new_team| {
        let (prod, test) = (new_team(), new_team());
        service(&prod, "db", "server", prod.port);
        prod.pods(&[("server", PROCESS)], "");
        service(&test, "db", "server", prod.port);
        test.pods(&[("client", PROCESS)], "");
        test.expect_answers(
            "client",
            &format!("db.{}:{}", prod.namespace, prod.port),
            "server",
        );
        test.expect("client", "getent ahostsv4 db", "STREAM");
        assert_eq!(test.answers("client", &format!("db:{}", prod.port)), "none");
    });
}

#[test]
fn a_reset_of_the_backend_reaches_the_client() {
    check_both_ways(|new_team| {
        let team = new_team();
        let listener = team.lab.nodes[PROCESS]
            .within(|| TcpListener::bind("0.0.0.0:0"))
            .unwrap();
        let port = listener.local_addr().unwrap().port();
        team.apply("v1", "Service", "web", "spec: {ports: [{port: 7}]}");
        let subsets = format!("subsets: [{{addresses: [{{ip: 192.0.2.10}}], ports: [{{port: {port}}}]}}]");
        team.apply("v1", "Endpoints", "web", &subsets);
        team.pods(&[("a", PROCESS)], "");
        // It ends with the test program.
        std::thread::spawn(move || {
            for mut client in listener.incoming().flatten() {
                // Unread data would cause a reset, too.
                drop(std::io::Read::read(&mut client, &mut [0; 1024]));
                drop(client.write_all(b"HTTP/1.0 200 OK\r\n\r\nhalf"));
                set_socket_linger(&client, Some(Duration::ZERO)).unwrap();
            }
        });
        team.expect("a", "curl -sS -m 5 http://web:7; false", "reset by peer");
    });
}

/// Gives `front` the Service `web`, and then starts a pod of `back` that listens on the Service's port number. Returns the
/// Service's address.
fn listen_on_port_of_service(front: &Team, back: &Team) -> String {
    service(front, "web", "front", back.port);
    front.pods(&[("front", PROCESS)], "");
    let address = format!("web:{}", back.port);
    front.expect_answers("front", &address, "front");
    back.pods(&[("back", PROCESS)], "");
    back.expect_answers("back", &format!("127.0.0.1:{}", back.port), "back");
    assert_eq!(
        back.field("pod/back", ".status.containerStatuses[0].restartCount"),
        "0"
    );
    address
}

#[test]
fn a_routed_service_shares_its_port_number_with_a_pod() {
    let front = Team::new();
    let back = Team::new();
    let address = listen_on_port_of_service(&front, &back);
    assert_eq!(front.answers("front", &address), "front");
    let described = front.bosun("describe service web");
    assert!(!described.contains("NotServed"), "{described}");
}

#[test]
fn a_relayed_service_leaves_its_port_number_to_a_pod_and_gets_an_event() {
    let front = relayed_team();
    let back = relayed_team();
    let address = listen_on_port_of_service(&front, &back);
    assert_eq!(front.answers("front", &address), "none");
    let describe = format!("bosun -n {} describe service web", front.namespace);
    front
        .lab
        .hub
        .until(&format!("{describe} | grep 'NotServed.*a pod has it'"));
}

#[test]
fn a_pod_finds_its_own_name_from_the_start() {
    check_both_ways(|new_team| {
        let team = new_team();
        team.service("clusterIP: None");
        let name = format!("a.web.{}.svc.cluster.local", team.namespace);
        let container = format!("{{name: main, image: none, command: [getent, hosts, {name}]}}");
        let spec = format!("nodeName: node-{PROCESS}, hostname: a, subdomain: web, restartPolicy: Never");
        team.apply(
            "v1",
            "Pod",
            "a",
            &format!("spec: {{{spec}, containers: [{container}]}}"),
        );
        assert_eq!(
            team.field("pod/a", ".status.containerStatuses[0].state.terminated.exitCode"),
            "0"
        );
    });
}

#[test]
fn a_full_name_may_end_with_a_dot() {
    check_both_ways(|new_team| {
        let team = new_team();
        service(&team, "web", "a", 80);
        team.pods(&[("a", PROCESS)], "");
        let name = format!("web.{}.svc.cluster.local.", team.namespace);
        team.expect("a", &format!("getent ahostsv4 {name}"), "STREAM");
    });
}
