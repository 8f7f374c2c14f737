//! A node does not become a router because Bosun has turned forwarding on.

use bosun_machines::{Lab, Machine};

use crate::network::lab;

const SERVICE: &str = "{apiVersion: v1, kind: Service, metadata: {name: s}, spec: {ports: [{port: 80}]}}";
const HUB: &str = "192.0.2.1";
/// The machine behind the node's second interface.
const PRIVATE: &str = "198.18.1.2";
const STATE: &str = "cat /proc/sys/net/ipv4/ip_forward; nft list tables | grep -o bosun-forwarding || true";
const FILTERED: &str = "1\nbosun-forwarding";

/// A script that gives the node the network 198.18.`number`.0/24, with the network namespace `n{number}` at .2.
fn second_interface(name: &str, number: u8) -> String {
    format!(
        "ip netns add n{number}; ip link add {name} up type veth peer name eth0 netns n{number}
         ip address add 198.18.{number}.1/24 dev {name}
         ip -n n{number} link set eth0 up; ip -n n{number} address add 198.18.{number}.2/24 dev eth0
         ip -n n{number} route add default via 198.18.{number}.1"
    )
}

/// Like [`second_interface`], but with a bridge, which has another machine at .3.
fn bridge(name: &str, number: u8) -> String {
    format!(
        "{}
         ip address flush dev port{number}; ip link add {name} up type bridge; ip link set port{number} master {name}
         ip address add 198.18.{number}.1/24 dev {name}
         ip netns add m{number}; ip link add other{number} up master {name} type veth peer name eth0 netns m{number}
         ip -n m{number} link set eth0 up; ip -n m{number} address add 198.18.{number}.3/24 dev eth0",
        second_interface(&format!("port{number}"), number)
    )
}

/// A lab whose only node has run `script`, is in a second network, and has set the pod network up.
fn lab_after(script: &str) -> Lab {
    let mut lab = lab(&[]);
    lab.apply("default", SERVICE);
    lab.add_node("process", &format!("{}; {script}", second_interface("eth1", 1)));
    lab.hub.run("ip route add 198.18.0.0/16 via 192.0.2.10");
    lab.hub.until("bosun network check");
    lab.nodes[0].until(&ping(PRIVATE));
    lab
}

fn ping(address: &str) -> String {
    format!("busybox ping -c 1 -W 1 {address}")
}

fn reaches(machine: &Machine, address: &str) -> bool {
    machine.try_run(&ping(address)).is_ok()
}

#[test]
fn only_containers_virtual_machines_and_bridged_frames_pass() {
    let lab = lab_after("echo 1 >/proc/sys/net/bridge/bridge-nf-call-iptables");
    let node = &lab.nodes[0];
    // The name, and whether new connections may leave and enter the bridge.
    let bridges = [
        ("docker0", (true, false)),
        ("br-0123456789ab", (true, false)),
        ("virbr0", (true, false)),
        ("cni0", (true, true)),
        ("br-lan", (false, false)),
    ];
    for (number, (name, _)) in (2..).zip(bridges) {
        node.run(&bridge(name, number));
    }
    node.until("nft list set ip bosun-forwarding uplinks | grep br-lan");
    for (number, (name, expected)) in (2..).zip(bridges) {
        let from_inside = |address: &str| format!("ip netns exec n{number} {}", ping(address));
        node.until(&from_inside(&format!("198.18.{number}.3")));
        let can_leave = node.try_run(&from_inside(HUB)).is_ok();
        let can_enter = reaches(&lab.hub, &format!("198.18.{number}.2"));
        assert_eq!((can_leave, can_enter), expected, "{name}");
    }
    assert!(node.try_run(&format!("ip netns exec n1 {}", ping(HUB))).is_err());
    // Docker publishes a port in this way.
    node.run(
        "nft 'add table ip t; add chain ip t c { type nat hook prerouting priority 0; ip daddr 198.18.0.9 dnat to 198.18.2.2; }'
         nft list table ip bosun-forwarding | unshare --net nft -f -",
    );
    lab.hub.until(&ping("198.18.0.9"));

    // Docker would not turn forwarding on again.
    node.stop("agent", "TERM");
    node.run("bosun network remove");
    assert_eq!(node.run(STATE), FILTERED);
    assert!(!reaches(&lab.hub, PRIVATE));
    node.until(&format!("ip netns exec n2 {}", ping(HUB)));
}

#[test]
fn the_filter_lasts_as_long_as_the_forwarding_that_bosun_has_turned_on() {
    let lab = lab_after("true");
    let node = &lab.nodes[0];
    let assert_filtered = |after: &str| {
        node.until("nft list table inet bosun && grep 1 /proc/sys/net/ipv4/ip_forward");
        lab.hub.until("bosun network check");
        node.until("nft list table ip bosun-forwarding");
        assert!(!reaches(&lab.hub, PRIVATE), "after {after}");
    };
    assert_filtered("the start");
    node.run("nft flush ruleset");
    assert_filtered("a flush");
    node.stop("agent", "KILL");
    node.run("kill -KILL $(pgrep -of 'network daemon'); nft flush ruleset");
    lab.start_agent(0, "--runtime process");
    assert_filtered("a new daemon");
    node.stop("agent", "TERM");
    assert_eq!(node.run(STATE), "0");
    lab.start_agent(0, "--runtime process");
    assert_filtered("a restart");

    // The manual's way to route without a reboot.
    node.run("rm /run/bosun-network/*.forwarding");
    lab.hub.until(&ping(PRIVATE));
}

#[test]
fn a_router_stays_one() {
    let lab = lab_after("echo 1 >/proc/sys/net/ipv4/ip_forward");
    let node = &lab.nodes[0];
    lab.hub.until(&ping(PRIVATE));
    node.stop("agent", "TERM");
    node.run("bosun network remove");
    assert_eq!(node.run(STATE), "1");

    // Bosun takes over once the administrator has turned forwarding off.
    lab.start_agent(0, "--runtime process");
    node.until("nft list table inet bosun");
    node.run("echo 0 >/proc/sys/net/ipv4/ip_forward");
    node.until("grep 1 /proc/sys/net/ipv4/ip_forward");
    assert_eq!(node.run(STATE), FILTERED);
}
