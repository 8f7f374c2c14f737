//! The network for connections on behalf of pods and their clients: port-forward, probes and lifecycle hooks. A
//! server on this machine can distinguish them from connections of the machine's users.

use std::io;
use std::sync::Arc;

use bosun_host::{Connection, Host, Network};
use tokio::sync::watch;

use crate::session::known_servers::{KnownServers, ServerList};

struct PodNetwork {
    network: Arc<dyn Network>,
    servers: watch::Receiver<ServerList>,
}

/// The same host, whose connections are made on behalf of pods.
pub(crate) fn host_for_pods(host: &Host, servers: &KnownServers) -> Host {
    let network = PodNetwork {
        network: Arc::clone(&host.network),
        servers: servers.subscribe(),
    };
    Host {
        network: Arc::new(network),
        ..host.clone()
    }
}

#[tonic::async_trait]
impl Network for PodNetwork {
    fn underlying(&self) -> Option<&dyn Network> {
        Some(&*self.network)
    }

    async fn connect(&self, address: &str) -> io::Result<Connection> {
        let ports = ports(&self.servers.borrow().named);
        self.network.connect_for_pod(address, &ports).await
    }
}

/// The ports of `HOST:PORT` addresses.
fn ports(addresses: &[String]) -> Vec<u16> {
    let ports = addresses.iter().filter_map(|address| {
        let (_, port) = address.trim_end_matches('/').rsplit_once(':')?;
        port.parse().ok()
    });
    ports.collect()
}

#[cfg(test)]
mod tests {
    use std::slice::from_ref;

    use super::*;

    #[tokio::test]
    async fn pods_do_not_reach_a_server_as_a_user_of_the_machine() {
        let host = Host::system();
        let listener = host.network.listen(([127, 0, 0, 1], 0).into()).await.unwrap();
        let address = listener.address().to_string();
        let servers = KnownServers::new(vec![address.clone()], false);
        let for_pods = host_for_pods(&host, &servers).network;
        let _near = for_pods.connect(&address).await.unwrap();
        let peer = listener.accept().await.unwrap().peer().address;
        assert_eq!(peer.ip(), bosun_host::POD_SOURCE);

        assert_eq!(ports(from_ref(&"http://a:7600/".to_owned())), [7600]);
    }
}
