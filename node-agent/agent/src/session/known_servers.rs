//! The servers that an agent knows.

use std::sync::Arc;

use bosun_client::endpoint::{is_loopback, parse_addresses};
use tokio::sync::watch;

/// The addresses of the servers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ServerList {
    /// The version of the list that the servers sent.
    pub(crate) version: u64,
    /// Those to which the agent connects: those in its settings, and current voters.
    pub(crate) addresses: Vec<String>,
    /// All of them, also voters to which it does not connect.
    pub(crate) named: Vec<String>,
}

/// The servers that an agent knows: those in its settings, and those that servers have sent.
pub(crate) struct KnownServers {
    configured: Vec<String>,
    /// Whether to connect to servers on other machines.
    may_leave_machine: bool,
    known: watch::Sender<ServerList>,
}

impl KnownServers {
    pub(crate) fn new(configured: Vec<String>, may_leave_machine: bool) -> Arc<Self> {
        let known = ServerList {
            version: 0,
            addresses: configured.clone(),
            named: configured.clone(),
        };
        Arc::new(Self {
            configured,
            may_leave_machine,
            known: watch::Sender::new(known),
        })
    }

    pub(crate) fn subscribe(&self) -> watch::Receiver<ServerList> {
        self.known.subscribe()
    }

    pub(crate) fn version(&self) -> u64 {
        self.known.borrow().version
    }

    /// Stores a list that a server has sent. An empty one means that nothing has changed.
    pub(crate) fn learn(&self, version: u64, servers: Vec<String>) {
        if servers.is_empty() || version == self.version() {
            return;
        }
        // A server that no other machine has to reach names an address on its own loopback. Elsewhere, a server of another cluster may listen
        // there, or another user's program.
        let is_beside_server = self.configured.iter().any(|address| is_loopback(address));
        let mut addresses = self.configured.clone();
        let mut named = self.configured.clone();
        for server in servers {
            let allowed = if is_loopback(&server) {
                is_beside_server
            } else {
                self.may_leave_machine
            };
            if allowed && !addresses.contains(&server) && parse_addresses(&server).is_ok() {
                addresses.push(server.clone());
            }
            named.push(server);
        }
        self.known.send_replace(ServerList {
            version,
            addresses,
            named,
        });
    }

    pub(crate) fn addresses(&self) -> Vec<String> {
        self.known.borrow().addresses.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_agent_learns_only_addresses_that_lead_to_its_own_servers() {
        for (configured, may_leave_machine, expected) in [
            ("10.0.0.1:1", true, "10.0.0.1:1 10.0.0.2:1"),
            ("127.0.0.1:2", true, "127.0.0.1:2 10.0.0.2:1 127.0.0.1:1"),
            ("127.0.0.1:2", false, "127.0.0.1:2 127.0.0.1:1"),
        ] {
            let servers = KnownServers::new(vec![configured.to_owned()], may_leave_machine);
            servers.learn(1, ["10.0.0.2:1", "127.0.0.1:1"].map(str::to_owned).to_vec());
            let known = servers.subscribe().borrow().clone();
            assert_eq!(known.addresses.join(" "), expected);
            assert_eq!(
                known.named.join(" "),
                format!("{configured} 10.0.0.2:1 127.0.0.1:1")
            );
        }
    }
}
