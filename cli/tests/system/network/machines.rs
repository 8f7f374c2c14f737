//! Machines that differ from the usual one: in their kernel, in their name servers, or because they reach no server.

use crate::network::lab;

const SERVICE: &str = "{apiVersion: v1, kind: Service, metadata: {name: s}, spec: {ports: [{port: 80}]}}";

/// A test cannot unload the module, so a mount hides its settings until `modprobe` runs.
#[test]
fn loading_the_bridge_filter_leaves_other_bridges_unfiltered() {
    let mut lab = lab(&[]);
    lab.add_node(
        "containerd",
        r"echo 1 >/proc/sys/net/bridge/bridge-nf-call-iptables
          mkdir /run/net /run/net/ipv4; mount --bind /proc/sys/net/ipv4 /run/net/ipv4; mount --rbind /run/net /proc/sys/net
          printf '#!/bin/sh\n[ $1 = br_netfilter ] && umount -l /proc/sys/net' >/run/bin/modprobe; chmod +x /run/bin/modprobe",
    );
    lab.nodes[0].until("ip -d link show bosun0 | grep 'nf_call_iptables 1'");
    assert_eq!(
        lab.nodes[0].run("cat /proc/sys/net/bridge/bridge-nf-call-iptables"),
        "0"
    );
}

#[test]
fn the_node_names_the_option_that_its_kernel_lacks() {
    let mut lab = lab(&[]);
    lab.apply("default", SERVICE);
    for (number, (word, option)) in [("numgen", "NFT_NUMGEN"), ("fib", "NFT_FIB_INET")]
        .iter()
        .enumerate()
    {
        let refusing = format!(
            r#"printf '#!/bin/sh\nsed s/{word}/missing/ | %s "$@"' $(command -v nft) >/run/bin/nft; chmod +x /run/bin/nft"#
        );
        lab.add_node("process", &refusing);
        lab.hub
            .until(&format!("bosun describe node node-{number} | grep {option}"));
    }
}

#[test]
fn a_silent_first_name_server_is_passed_over() {
    let mut lab = lab(&[]);
    lab.hub.spawn(
        "dns",
        "dnsmasq -k -u root -C /dev/null --no-resolv --address=/example/198.51.100.7",
    );
    lab.apply("default", SERVICE);
    lab.add_node(
        "process",
        r"ip neighbour add 192.0.2.53 lladdr 02:00:00:00:00:53 dev eth0; printf 'nameserver %s\n' 192.0.2.53 192.0.2.1 >/etc/resolv.conf",
    );
    let server = lab
        .field("node/node-0", ".spec.podCIDR")
        .replace(".0/24", ".1:7653");
    // Each attempt has another name, so the cache does not help.
    lab.nodes[0].until(&format!(
        "timeout 1 busybox nslookup -type=a $$.example {server} | grep 198.51.100.7"
    ));
}

/// Needs a machine of its own, because no server may listen on the default port.
#[test]
fn a_command_that_is_meant_for_a_cluster_gets_no_temporary_one() {
    let mut lab = lab(&[]);
    let machine = lab.add_machine("rm -rf /etc/bosun /etc/systemd/system/*.wants/bosun-*");
    let run = |options: &str| format!("HOME=/run/home bosun run {options} -- echo it has run");
    machine.says(&run(""), "it has run");
    for nodes in ["--each-node", "--node local"] {
        machine.refuses(&run(nodes), "need a cluster");
        machine.refuses(&run(&format!("{nodes} --runtime process")), "remove --runtime");
    }
    machine.run("install -D -m 600 /dev/null /etc/bosun/agent.env");
    machine.refuses(&run(""), "belongs to a cluster");
    let as_nobody = "HOME=/tmp setpriv --reuid 65534 --regid 65534 --clear-groups bosun run -- true";
    machine.refuses(as_nobody, "belongs to a cluster");
    machine.says(&run("--runtime process"), "it has run");
}
