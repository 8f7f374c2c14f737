//! The settings of an agent, and their validation.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::PathBuf;

use bosun_client::endpoint::{is_loopback, parse_addresses};
use bosun_proto::api::InvitationProof;
use bosun_proto::core_v1::Taint;
use bosun_proto::scalars::Amount;

use crate::devices::ResourceOption;
use crate::dns_name::is_dns_subdomain;
use crate::error::AgentError;
use crate::shutdown::Shutdown;

/// How many pods a node runs by default. Source: Kubernetes.
pub const PODS_DEFAULT: u32 = 110;

/// Settings of one agent.
#[derive(Clone, Debug)]
pub struct Config {
    /// The name of the Node object; a DNS subdomain.
    pub node_name: String,
    /// Servers as `HOST:PORT`. One is enough; they are tried in turn.
    pub servers: Vec<String>,
    /// Whether the network of the host speaks TLS with servers.
    pub has_tls: bool,
    /// Lets this node in if the cluster does not know the key of its connections yet.
    pub invitation: Option<InvitationProof>,
    /// Connect to servers on other machines, although connections are neither encrypted nor authenticated.
    pub insecure_plaintext: bool,
    /// The directory for the agent's files and the pods' output and volumes. One agent per directory.
    pub data_directory: PathBuf,
    /// The directory that the agent shares with CSI drivers, as an absolute path. `None` for a node without CSI, which needs root.
    pub kubelet_directory: Option<PathBuf>,
    /// The node's address, as its status and its pods show it. `None` uses the one from which the agent reaches the servers.
    pub address: Option<IpAddr>,
    /// Labels in addition to those that every node has.
    pub labels: BTreeMap<String, String>,
    /// Taints of the node.
    pub taints: Vec<Taint>,
    /// Replaces the detected capacity, by resource name (`cpu`, `memory`, `ephemeral-storage`).
    pub capacity: BTreeMap<String, Amount>,
    /// Selects among the devices of the machine, or defines others.
    pub resources: Vec<ResourceOption>,
    /// How many pods the node runs at most.
    pub pods_max: u32,
    /// How many processes and threads each container may have at once. By default, containers in an engine may have
    /// half of what the machine can have, and containers that are processes of the node have no limit.
    pub pids_limit: Option<u64>,
    /// The servers shut down together with this agent, so no other node could take its pods over. Pods that may be restarted stay on the
    /// node then, for the next agent.
    pub is_embedded: bool,
    /// What the node declares in `status.declaredFeatures`, besides what the agent finds out by itself.
    pub features: Vec<String>,
    /// Keep links in /var/log/pods and /var/log/containers even before a pod mounts them.
    pub always_links_logs: bool,
    /// How pods reach Services.
    pub network: NetworkMode,
    /// The ranges of the network of pods may be a part of a wider route of the machine.
    pub allows_wider_routes: bool,
    /// Ends the agent.
    pub shutdown: Shutdown,
}

/// How the pods of a node reach Services (docs/reference/network.md).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NetworkMode {
    /// They do not.
    Off,
    /// By hosts files and relays in the agent. Routes and firewall stay as they are.
    Relay,
    /// By the network of pods, or by relays if the node cannot be in it. Only the program `bosun` can start the daemon for this.
    Routed {
        /// The UDP port of the tunnel.
        port: u16,
        /// The MTU of pods. `None` takes what the node's interface leaves.
        mtu: Option<u32>,
    },
}

impl Config {
    /// Default settings: 110 pods, the machine's own address and capacity.
    pub fn new(
        node_name: impl Into<String>,
        servers: Vec<String>,
        data_directory: impl Into<PathBuf>,
    ) -> Self {
        Self {
            node_name: node_name.into(),
            servers,
            has_tls: false,
            invitation: None,
            insecure_plaintext: false,
            data_directory: data_directory.into(),
            kubelet_directory: None,
            address: None,
            labels: BTreeMap::new(),
            taints: Vec::new(),
            capacity: BTreeMap::new(),
            resources: Vec::new(),
            pods_max: PODS_DEFAULT,
            pids_limit: None,
            is_embedded: false,
            features: Vec::new(),
            always_links_logs: false,
            network: NetworkMode::Off,
            allows_wider_routes: false,
            shutdown: Shutdown::default(),
        }
    }

    /// Whether the agent may connect to servers on other machines.
    pub(crate) fn may_leave_machine(&self) -> bool {
        self.has_tls || self.insecure_plaintext
    }

    /// Checks the settings before anything is changed.
    pub(crate) fn check(&self) -> Result<(), AgentError> {
        let refuse = |field: &'static str, problem: String| Err(AgentError::Setting { field, problem });
        if !is_dns_subdomain(&self.node_name) {
            return refuse(
                "node name",
                format!(
                    "{:?} is not a DNS name; use lower-case letters, digits, '-' and '.', such as worker-1",
                    self.node_name
                ),
            );
        }
        if let Err(error) = parse_addresses(&self.servers.join(",")) {
            return refuse("servers", error.to_string());
        }
        if let Some(distant) = self.servers.iter().find(|address| !is_loopback(address))
            && !self.may_leave_machine()
        {
            return refuse(
                "servers",
                format!(
                    "{distant} is on another machine, and this node has no key for encrypted connections; `bosun invite node` on a server \
                     prints how to let it in, or give --insecure-plaintext if the network is trusted"
                ),
            );
        }
        if self.pods_max == 0 {
            return refuse("max pods", "0 pods is no node; give 1 or more".to_owned());
        }
        if let Some((name, _)) = self.capacity.iter().find(|(_, amount)| amount.nanos() < 0) {
            return refuse("capacity", format!("{name} is negative; give 0 or more"));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_bad_setting_is_named_with_the_way_out() {
        let good = || Config::new("node-1", vec!["127.0.0.1:7400".to_owned()], "/data");
        good().check().unwrap();
        let cases: Vec<(Config, &str)> = vec![
            (
                Config {
                    node_name: "Node".to_owned(),
                    ..good()
                },
                "node name",
            ),
            (
                Config {
                    node_name: String::new(),
                    ..good()
                },
                "node name",
            ),
            (
                Config {
                    node_name: "a-.b".to_owned(),
                    ..good()
                },
                "node name",
            ),
            (
                Config {
                    servers: Vec::new(),
                    ..good()
                },
                "servers",
            ),
            (
                Config {
                    servers: vec!["x:0".to_owned()],
                    ..good()
                },
                "HOST:PORT",
            ),
            (
                Config {
                    servers: vec!["x".to_owned()],
                    ..good()
                },
                "HOST:PORT",
            ),
            (
                Config {
                    pods_max: 0,
                    ..good()
                },
                "max pods",
            ),
            (
                Config {
                    capacity: BTreeMap::from([("cpu".to_owned(), Amount::from_value(-1))]),
                    ..good()
                },
                "cpu is negative",
            ),
        ];
        for (config, expected) in cases {
            let refusal = config.check().unwrap_err().to_string();
            assert!(refusal.contains(expected), "{refusal}");
        }
    }

    #[test]
    fn servers_on_other_machines_need_consent() {
        let agent = |address: &str, insecure_plaintext| Config {
            insecure_plaintext,
            ..Config::new(
                "node-1",
                vec!["127.0.0.1:7400".to_owned(), address.to_owned()],
                "/data",
            )
        };
        for near in [
            "127.0.0.2:7400",
            "[::1]:7400",
            "localhost:7400",
            "http://127.0.0.1:7400",
        ] {
            agent(near, false).check().unwrap();
        }
        for far in [
            "10.0.0.1:7400",
            "server-1:7400",
            "localhost.example.org:7400",
            "[fd00::1]:7400",
        ] {
            let refusal = agent(far, false).check().unwrap_err().to_string();
            assert!(
                refusal.contains(far) && refusal.contains("--insecure-plaintext"),
                "{refusal}"
            );
            agent(far, true).check().unwrap();
        }
    }
}
