//! The containers of a pod share its network and its memory.

use bosun_runtime::{ContainerSpec, HostAlias, PortMapping, Runtime, SandboxSpec};

use super::{Rig, id, logs};
use crate::engines;

/// A script that succeeds as soon as a server at this address says hello.
fn ask(address: &str, port: u16) -> String {
    format!("until nc {address} {port} </dev/null | grep -q hello; do sleep 0.01; done")
}

pub async fn a_pod_without_a_network_of_its_own_has_no_address(rig: &mut Rig) {
    assert_eq!(
        rig.prepare_in(&id("p", 0), with_port(engines::free_port()))
            .await
            .address,
        None
    );
}

/// A sandbox whose port 80 is this port of the node's loopback.
fn with_port(host_port: u16) -> SandboxSpec {
    let mapping = PortMapping {
        host_address: "127.0.0.1".to_owned(),
        host_port,
        port: 80,
        protocol: "TCP".to_owned(),
    };
    SandboxSpec {
        ports: vec![mapping],
        ..SandboxSpec::default()
    }
}

pub async fn containers_of_a_pod_share_a_network(rig: &mut Rig) {
    let server = rig.shell("server", "while :; do echo hello | nc -l -p 80; done");
    let host_port = engines::free_port();
    let prepared = rig.prepare_in(&server.id, with_port(host_port)).await;
    let address = prepared.address.unwrap();
    rig.runtime().start(server);
    rig.started().await;

    // Also by its host name.
    let own_name = format!("test $HOSTNAME = box && hostname -i | grep -qw {address}");
    let script = format!("{own_name} && {}", ask("127.0.0.1", 80));
    let mut beside = rig.shell("server", &script);
    beside.id.container = "beside".into();
    assert_eq!(rig.run(&beside).await.exit_code, 0);
    // The network survives a restart of the agent.
    rig.connect().await;
    let other = rig.shell("other", &ask(&address, 80));
    assert_eq!(rig.run(&other).await.exit_code, 0);

    let from_node = ContainerSpec {
        host_network: true,
        ..rig.shell("node", &ask("127.0.0.1", host_port))
    };
    let of_node = SandboxSpec {
        host_network: true,
        ..SandboxSpec::default()
    };
    assert_eq!(rig.prepare_in(&from_node.id, of_node).await.address, None);
    rig.runtime().start(from_node);
    rig.started().await;
    assert_eq!(rig.ended().await.exit_code, 0);
}

pub async fn containers_of_a_pod_share_memory(rig: &mut Rig) {
    for (pod, host_network) in [("own", false), ("node", true)] {
        for (container, script) in [
            ("writes", "echo word >/dev/shm/box"),
            ("reads", "cat /dev/shm/box"),
        ] {
            let mut spec = rig.shell(pod, script);
            spec.id.container = container.into();
            spec.host_network = host_network;
            let sandbox = SandboxSpec {
                host_network,
                several_containers: true,
                ..SandboxSpec::default()
            };
            rig.prepare_in(&spec.id, sandbox).await;
            rig.runtime().start(spec);
            rig.started().await;
            assert_eq!(rig.ended().await.exit_code, 0, "{container} in {pod}");
        }
    }
}

pub async fn host_aliases_are_added_to_the_hosts_file(rig: &mut Rig) {
    let alias = |address: &str, names: &[&str]| HostAlias {
        address: address.to_owned(),
        names: names.iter().map(ToString::to_string).collect(),
    };
    let aliases = vec![
        alias("192.0.2.1", &["one.test", "two.test"]),
        alias("2001:db8::1", &["six.test"]),
    ];
    let script = "for name in localhost one.test two.test six.test; do grep -w $name /etc/hosts | awk '{print $1; exit}'; done";
    for (pod, host_network) in [("own", false), ("node", true)] {
        let spec = ContainerSpec {
            host_network,
            host_aliases: aliases.clone(),
            ..rig.shell(pod, script)
        };
        let sandbox = SandboxSpec {
            host_network,
            host_aliases: aliases.clone(),
            ..SandboxSpec::default()
        };
        rig.prepare_in(&spec.id, sandbox).await;
        rig.runtime().start(spec);
        rig.started().await;
        rig.ended().await;
        assert_eq!(
            rig.output(logs(pod)).await,
            "127.0.0.1\n192.0.2.1\n192.0.2.1\n2001:db8::1\n",
            "{pod}"
        );
    }
}
