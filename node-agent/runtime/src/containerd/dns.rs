//! The name servers of a pod that has a network of its own.

use std::path::PathBuf;

use bosun_host::{Disk, Host};
use bosun_network::ResolverConfig;
use bosun_proto::cri::DnsConfig;

use super::client::ContainerdClient;
use super::settings::Settings;

/// Which name servers a pod gets.
#[derive(Debug, PartialEq)]
enum NameServers {
    /// Those of the node, which is containerd's default.
    OfNode,
    /// The upstream servers of systemd-resolved.
    OfResolved(ResolverConfig),
    /// Those of the node, although the pod cannot reach them: there are no others.
    Unreachable,
}

/// The DNS configuration to give a pod; `None` for containerd's default.
pub(super) fn pod_dns(disk: &dyn Disk) -> Option<DnsConfig> {
    match name_servers(disk) {
        NameServers::OfResolved(ResolverConfig {
            servers,
            searches,
            options,
        }) => Some(DnsConfig {
            servers,
            searches,
            options,
        }),
        NameServers::OfNode | NameServers::Unreachable => None,
    }
}

/// Logs a warning if pods have networks of their own and cannot reach any name server from there.
pub(crate) async fn check_name_servers(host: Host, socket: PathBuf) {
    if name_servers(&*host.disk) != NameServers::Unreachable {
        return;
    }
    let settings = Settings::fetch(&ContainerdClient::new(&host, socket)).await;
    if settings.is_ok_and(|settings| settings.has_network) {
        tracing::warn!(
            "pods cannot resolve names: /etc/resolv.conf lists only servers on the node's loopback, which the networks of pods do not \
             reach; add a server that they reach"
        );
    }
}

fn name_servers(disk: &dyn Disk) -> NameServers {
    let read = |path: &str| {
        let content = disk.read(path.as_ref()).unwrap_or_default();
        ResolverConfig::parse(&String::from_utf8_lossy(&content))
    };
    choose(&read(ResolverConfig::PATH), || read(ResolverConfig::OF_RESOLVED))
}

/// A pod's network cannot reach a server on the node's loopback, such as 127.0.0.53 of systemd-resolved, nor one on a
/// link of the node. If the node uses no other server, the pod gets the upstream servers of systemd-resolved.
fn choose(of_node: &ResolverConfig, of_resolved: impl FnOnce() -> ResolverConfig) -> NameServers {
    if of_node.serves_pods() {
        return NameServers::OfNode;
    }
    let of_resolved = of_resolved();
    if of_resolved.serves_pods() {
        NameServers::OfResolved(of_resolved)
    } else {
        NameServers::Unreachable
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Pods could not resolve any name on nodes with systemd-resolved.
    #[test]
    fn a_pod_gets_name_servers_that_it_can_reach() {
        let resolved = "# by systemd\nnameserver 10.0.0.2\nnameserver fe80::1%eth0\nsearch a.b c.d\noptions edns0 trust-ad\n";
        let check = |of_node: &str, of_resolved: &str| {
            choose(&ResolverConfig::parse(of_node), || {
                ResolverConfig::parse(of_resolved)
            })
        };
        let chosen = check("nameserver 127.0.0.53\noptions edns0\nsearch x\n", resolved);
        let NameServers::OfResolved(config) = chosen else {
            panic!("{chosen:?}")
        };
        assert_eq!(config.servers, ["10.0.0.2", "fe80::1%eth0"]);
        assert_eq!(config.searches, ["a.b", "c.d"]);
        assert_eq!(config.options, ["edns0", "trust-ad"]);
        assert_eq!(
            check("nameserver 10.0.0.1\nnameserver 127.0.0.1\n", resolved),
            NameServers::OfNode
        );
        assert_eq!(check("nameserver 127.0.0.1\n", ""), NameServers::Unreachable);
    }
}
