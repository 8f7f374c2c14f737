//! The network for connections on behalf of pods and their clients: port-forward, probes and lifecycle hooks. A
//! server on this machine can distinguish them from connections of the machine's users. It also reaches the pods in the
//! machine's [private networks](bosun_network::private).

use std::io;
use std::net::{IpAddr, SocketAddr, SocketAddrV4};
use std::sync::Arc;

use bosun_host::{Connection, Host, Network, POD_SOURCE, Peer};
use bosun_network::private;
use tokio::net::TcpSocket;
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
        if let Some((pod, socket)) = private_socket(address) {
            let name = |error: io::Error| {
                io::Error::new(error.kind(), format!("cannot connect to {address}: {error}"))
            };
            let stream = socket?.connect(pod).await.map_err(name)?;
            stream.set_nodelay(true)?;
            return Ok(Connection::new(stream, Peer::unknown(pod)));
        }
        let ports = ports(&self.servers.borrow().named);
        self.network.connect_for_pod(address, &ports).await
    }

    /// Pods in a private network reach the agent on loopback, through their gateway.
    async fn source_address(&self, address: &str) -> io::Result<IpAddr> {
        match private_socket(address) {
            Some(_) => Ok(POD_SOURCE.into()),
            None => self.network.source_address(address).await,
        }
    }
}

fn private_socket(address: &str) -> Option<(SocketAddr, io::Result<TcpSocket>)> {
    let pod: SocketAddrV4 = address.parse().ok()?;
    Some((pod.into(), private::socket_for(*pod.ip())?))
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
