//! Datagrams between pods and nodes. The image has no UDP server, so the tests open sockets in the network namespaces of pods.

use std::net::UdpSocket;
use std::time::Duration;

use bosun_machines::eventually;

use crate::network::{CONTAINERD, DOCKER, PROCESS, Team};

/// Starts a pod on each node, and returns a socket on the address of each.
fn sockets_of_pods(team: &Team) -> [UdpSocket; 3] {
    let pods = [("a", PROCESS), ("b", DOCKER), ("c", CONTAINERD)];
    team.service("");
    team.pods(&pods, "");
    pods.map(|(pod, node)| {
        let (node, address) = (
            &team.lab.nodes[node],
            team.field(&format!("pod/{pod}"), ".status.podIP"),
        );
        let pid = node.run(&format!(
            "pgrep --oldest --full '^[^ ]*busybox httpd .*:{}$'",
            team.port
        ));
        node.beside_process(&pid, || UdpSocket::bind((address.as_str(), 0)))
            .unwrap()
    })
}

/// The client sends a datagram, and gets a response from the address to which it has sent.
fn check_round_trip(client: &UdpSocket, server: &UdpSocket) {
    let address = server.local_addr().unwrap();
    for socket in [client, server] {
        socket.set_read_timeout(Some(Duration::from_millis(200))).unwrap();
    }
    let round_trip = || -> std::io::Result<()> {
        client.send_to(b"x", address)?;
        // Earlier attempts may have left datagrams.
        while let Ok((_, sender)) = server.recv_from(&mut [0]) {
            server.send_to(b"y", sender)?;
        }
        let mut response = [0];
        while client.recv_from(&mut response)?.1 != address || response != *b"y" {}
        Ok(())
    };
    eventually(|| round_trip().map_err(|error| format!("from {client:?} to {address}: {error}")));
}

#[test]
fn should_function_for_intra_pod_communication_udp() {
    let team = Team::new();
    let [a, b, c] = sockets_of_pods(&team);
    for (client, server) in [(&a, &b), (&b, &c), (&c, &a)] {
        check_round_trip(client, server);
    }
}

#[test]
fn should_function_for_node_pod_communication_udp() {
    let team = Team::new();
    let servers = sockets_of_pods(&team);
    for node in &team.lab.nodes {
        let client = node.within(|| UdpSocket::bind("0.0.0.0:0")).unwrap();
        for server in &servers {
            check_round_trip(&client, server);
        }
    }
}
