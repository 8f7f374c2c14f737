//! The node's address, as its status and its pods show it.

use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

use bosun_host::Network;
use bosun_proto::core_v1::Node;
use tokio::time::timeout;

/// The type of the address by which others reach the node.
pub(crate) const INTERNAL_IP: &str = "InternalIP";
/// How long to look for the address before each attempt to connect. It fails if the names of the servers cannot be looked up, and then
/// the attempt mostly fails, too.
const LOOKUP_MAX: Duration = Duration::from_millis(500);

/// The node's address: the one in the settings or, without one, that from which the agent reaches the servers.
#[derive(Clone, Copy, Debug)]
pub(crate) struct OwnAddress {
    is_fixed: bool,
    current: IpAddr,
}

impl OwnAddress {
    /// With the address in the settings, if there is one.
    pub(crate) fn new(setting: Option<IpAddr>) -> Self {
        Self {
            is_fixed: setting.is_some(),
            current: setting.unwrap_or(IpAddr::V4(Ipv4Addr::LOCALHOST)),
        }
    }

    /// The address as it is known now.
    pub(crate) fn current(self) -> IpAddr {
        self.current
    }

    /// Looks for it again, because the machine may have moved to another network. Servers on this machine do not tell it; if there are no
    /// others, the address stays that of loopback.
    pub(crate) async fn update(&mut self, network: &dyn Network, servers: &[String]) {
        if self.is_fixed {
            return;
        }
        let lookup = async {
            for server in servers {
                match network.source_address(server).await {
                    Ok(address) if !address.is_loopback() => return Some(address),
                    Ok(_) | Err(_) => {}
                }
            }
            None
        };
        if let Ok(Some(address)) = timeout(LOOKUP_MAX, lookup).await {
            self.current = address;
        }
    }
}

/// Changes the address by which others reach the node.
pub(crate) fn set_address(node: &mut Node, address: IpAddr) {
    let status = node.status.get_or_insert_default();
    let mut addresses = status.addresses.iter_mut();
    if let Some(own) = addresses.find(|known| known.r#type == INTERNAL_IP) {
        own.address = address.to_string();
    }
}

#[cfg(test)]
mod tests {
    use std::io;

    use bosun_host::Connection;

    use super::*;

    /// A machine whose connections to `10.0.0.X` come from `10.0.0.9`.
    struct Routes;

    #[tonic::async_trait]
    impl Network for Routes {
        async fn connect(&self, _: &str) -> io::Result<Connection> {
            Err(io::ErrorKind::Unsupported.into())
        }

        async fn source_address(&self, address: &str) -> io::Result<IpAddr> {
            match address.split_once(':') {
                Some(("127.0.0.1", _)) => Ok(Ipv4Addr::LOCALHOST.into()),
                Some((host, _)) if host.starts_with("10.0.0.") => Ok(Ipv4Addr::new(10, 0, 0, 9).into()),
                _ => Err(io::ErrorKind::NotFound.into()),
            }
        }
    }

    #[tokio::test]
    async fn a_node_has_the_address_from_which_it_reaches_other_machines() {
        for (setting, servers, expected) in [
            (None, "127.0.0.1:1 unknown:1 10.0.0.1:1", "10.0.0.9"),
            (None, "127.0.0.1:1", "127.0.0.1"),
            (Some("10.1.0.1"), "10.0.0.1:1", "10.1.0.1"),
        ] {
            let setting = setting.map(|address| address.parse().unwrap());
            let mut address = OwnAddress::new(setting);
            let servers: Vec<String> = servers.split(' ').map(str::to_owned).collect();
            address.update(&Routes, &servers).await;
            assert_eq!(address.current().to_string(), expected, "{servers:?}");
            // The network is down for a moment.
            address.update(&Routes, &["unknown:1".to_owned()]).await;
            assert_eq!(address.current().to_string(), expected, "{servers:?}");
        }
    }
}
