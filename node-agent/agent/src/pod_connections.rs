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

/// For probes and hooks. A pod on the node's network may listen on the address to which they go, or only on its `podIP`.
struct ProbeNetwork {
    network: Arc<dyn Network>,
    probe_address: IpAddr,
    pod_address: IpAddr,
}

/// The same host, which tries `pod_address` if `probe_address` refuses a connection.
pub(crate) fn host_for_probes(host: &Host, probe_address: &str, pod_address: &str) -> Host {
    let mut host = host.clone();
    if probe_address != pod_address
        && let (Ok(probe_address), Ok(pod_address)) = (probe_address.parse(), pod_address.parse())
    {
        host.network = Arc::new(ProbeNetwork {
            network: host.network,
            probe_address,
            pod_address,
        });
    }
    host
}

#[tonic::async_trait]
impl Network for ProbeNetwork {
    async fn connect(&self, address: &str) -> io::Result<Connection> {
        match (self.network.connect(address).await, address.parse::<SocketAddr>()) {
            (Err(error), Ok(target))
                if error.kind() == io::ErrorKind::ConnectionRefused && target.ip() == self.probe_address =>
            {
                self.network
                    .connect(&SocketAddr::new(self.pod_address, target.port()).to_string())
                    .await
            }
            (connected, _) => connected,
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

    /// Only this address accepts connections.
    struct OneListener(&'static str);

    #[tonic::async_trait]
    impl Network for OneListener {
        async fn connect(&self, address: &str) -> io::Result<Connection> {
            if address != self.0 {
                return Err(io::ErrorKind::ConnectionRefused.into());
            }
            Ok(Connection::new(
                tokio::io::duplex(1).0,
                Peer::unknown(address.parse().unwrap()),
            ))
        }
    }

    #[tokio::test]
    async fn a_probe_finds_its_pod_on_loopback_or_on_its_address() {
        for (listener, target, expected) in [
            ("127.0.0.1:80", "127.0.0.1:80", true),
            ("192.0.2.1:80", "127.0.0.1:80", true),
            ("192.0.2.1:81", "127.0.0.1:80", false),
            ("192.0.2.1:80", "192.0.2.9:80", false),
        ] {
            let host = Host {
                network: Arc::new(OneListener(listener)),
                ..Host::system()
            };
            let network = host_for_probes(&host, "127.0.0.1", "192.0.2.1").network;
            assert_eq!(
                network.connect(target).await.is_ok(),
                expected,
                "{listener} {target}"
            );
        }
    }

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
