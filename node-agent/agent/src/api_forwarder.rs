//! Lets programs in pods use the API ([`crate::pod::api_access`]): listens where they reach the agent, and forwards each
//! connection to a server that answers. So they need not know the servers, and go on when one of them fails.
//!
//! The agent does not read what it forwards: program and server speak TLS with each other. Servers know these connections by their
//! source ([`crate::pod_connections`]), and want a token in each request.

use std::collections::BTreeSet;
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use bosun_client::endpoint::parse_addresses;
use bosun_host::{Connection, Host, Listener};
use bosun_runtime::address_for_pod;
use tokio::io::copy_bidirectional;
use tokio::sync::{Mutex, OwnedSemaphorePermit, Semaphore, watch};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use crate::session::Sessions;
use crate::session::known_servers::ServerList;

/// The port on which agents listen, unless another program has it. It stays the same, so that a firewall can allow it.
const PORT: u16 = 7690;
/// The file in the data directory with the port and the addresses. Programs that outlive the agent go on using them.
const FILE_NAME: &str = "api-port";
/// How many connections are forwarded at once. Each takes two files.
const CONNECTIONS_MAX: usize = 1_024;
/// How long a server may take to accept a connection.
const CONNECT_MAX: Duration = Duration::from_secs(3);
/// The pause after an error of the listener, such as too many open files.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Forwards until it is dropped.
pub(crate) struct ApiForwarder {
    forwarding: Arc<Forwarding>,
    path: PathBuf,
    /// `None` if the agent cannot listen.
    port: Option<u16>,
    listening: Mutex<Listening>,
}

#[derive(Default)]
struct Listening {
    /// In addition to that of loopback.
    addresses: BTreeSet<IpAddr>,
    tasks: JoinSet<()>,
}

/// What the connections share.
struct Forwarding {
    /// The host for connections on behalf of pods.
    host: Host,
    servers: watch::Receiver<ServerList>,
    sessions: Sessions,
    slots: Arc<Semaphore>,
}

impl ApiForwarder {
    /// Listens on loopback, and at the addresses that the previous agent of `directory` had. `host` is the one for connections on
    /// behalf of pods.
    pub(crate) async fn start(
        host: Host,
        directory: &Path,
        servers: watch::Receiver<ServerList>,
        sessions: Sessions,
    ) -> Self {
        let path = directory.join(FILE_NAME);
        let saved = host.disk.read(&path).unwrap_or_default();
        let saved = String::from_utf8_lossy(&saved).into_owned();
        let mut lines = saved.lines();
        let earlier = lines.next().and_then(|port| port.parse().ok());
        let forwarding = Arc::new(Forwarding {
            host,
            servers,
            sessions,
            slots: Arc::new(Semaphore::new(CONNECTIONS_MAX)),
        });
        let (mut listening, mut found) = (Listening::default(), None);
        for port in earlier.into_iter().chain([PORT, 0]) {
            let address = (Ipv4Addr::LOCALHOST, port).into();
            match forwarding.listen(address, &mut listening.tasks).await {
                Ok(port) => {
                    found = Some(port);
                    break;
                }
                Err(error) => tracing::debug!(port, %error, "cannot listen for programs in pods"),
            }
        }
        let forwarder = Self {
            forwarding,
            path,
            port: found,
            listening: Mutex::new(listening),
        };
        if found == earlier {
            for address in lines.filter_map(|line| line.parse().ok()) {
                // After a reboot, the address returns only with the first pod, which asks for it again.
                if let Err(error) = forwarder.try_listen_at(address).await {
                    tracing::debug!(%address, %error, "cannot listen at an address of the previous agent");
                }
            }
        } else if let Some(port) = found.filter(|port| *port != PORT) {
            forwarder.save(port, &BTreeSet::new());
        }
        forwarder
    }

    /// The port of all its addresses.
    pub(crate) fn port(&self) -> Option<u16> {
        self.port
    }

    /// Also listens where the pod with this address reaches the agent. Pods of one network share that.
    pub(crate) async fn listen_for(&self, pod_address: &str) {
        let network = &*self.forwarding.host.network;
        if let Some(address) = address_for_pod(network, pod_address).await {
            self.listen_at(address).await;
        }
    }

    /// Also listens at this address of the node.
    pub(crate) async fn listen_at(&self, address: IpAddr) {
        if let Err(error) = self.try_listen_at(address).await {
            tracing::warn!(%address, port = self.port, %error, "cannot listen for programs in pods, so they cannot use the API");
        }
    }

    async fn try_listen_at(&self, address: IpAddr) -> std::io::Result<()> {
        let Some(port) = self.port else {
            return Ok(());
        };
        // Held until the end: all pods of a network may start at once.
        let mut listening = self.listening.lock().await;
        if address.is_loopback() || listening.addresses.contains(&address) {
            return Ok(());
        }
        let forwarding = &self.forwarding;
        let listens = forwarding.listen((address, port).into(), &mut listening.tasks);
        listens.await?;
        listening.addresses.insert(address);
        self.save(port, &listening.addresses);
        Ok(())
    }

    fn save(&self, port: u16, addresses: &BTreeSet<IpAddr>) {
        let addresses = addresses.iter().map(|address| format!("{address}\n"));
        let text = format!("{port}\n{}", addresses.collect::<String>());
        let disk = &*self.forwarding.host.disk;
        if let Err(error) = disk.write_atomically(&self.path, text.as_bytes()) {
            let path = self.path.display();
            tracing::warn!(%path, %error, "cannot save where the agent listens for programs in pods");
        }
    }
}

impl Forwarding {
    /// Returns the port.
    async fn listen(self: &Arc<Self>, address: SocketAddr, tasks: &mut JoinSet<()>) -> io::Result<u16> {
        let listener = self.host.network.listen(address).await?;
        let port = listener.address().port();
        bosun_host::spawn_in(tasks, Arc::clone(self).serve(listener));
        Ok(port)
    }

    async fn serve(self: Arc<Self>, listener: Box<dyn Listener>) {
        let mut connections = JoinSet::new();
        loop {
            tokio::select! {
                Some(_ended) = connections.join_next() => {}
                accepted = listener.accept() => match accepted {
                    Ok(client) => {
                        if let Ok(slot) = Arc::clone(&self.slots).try_acquire_owned() {
                            bosun_host::spawn_in(&mut connections, Arc::clone(&self).forward(client, slot));
                        } else {
                            tracing::warn!("closed a connection to the API, because pods have too many");
                        }
                    }
                    Err(error) => {
                        tracing::warn!(%error, "cannot accept a connection to the API");
                        sleep(ACCEPT_PAUSE).await;
                    }
                }
            }
        }
    }

    async fn forward(self: Arc<Self>, mut client: Connection, _slot: OwnedSemaphorePermit) {
        let Some(mut server) = self.connect().await else {
            tracing::debug!("no server accepts a connection of a program in a pod");
            return;
        };
        // An error means that one of them has disconnected.
        drop(copy_bidirectional(&mut client, &mut server).await);
    }

    /// Connects to the server of this node's session or, if that does not accept, to another one.
    async fn connect(&self) -> Option<Connection> {
        let current = self
            .sessions
            .borrow()
            .as_ref()
            .map(|session| session.server.to_string());
        let known = self.servers.borrow().addresses.clone();
        let others = known
            .into_iter()
            .filter(|server| Some(server) != current.as_ref());
        let servers: Vec<String> = current.clone().into_iter().chain(others).collect();
        for server in parse_addresses(&servers.join(",")).ok()? {
            if let Ok(Ok(connection)) = timeout(CONNECT_MAX, self.host.network.connect(&server)).await {
                return Some(connection);
            }
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    use super::*;
    use crate::pod_connections::host_for_pods;
    use crate::session::known_servers::KnownServers;

    #[tokio::test]
    async fn connections_reach_a_server_that_answers_and_are_known_as_those_of_pods() {
        let host = Host::system();
        let listen = || host.network.listen((Ipv4Addr::LOCALHOST, 0).into());
        let (server, stopped) = (listen().await.unwrap(), listen().await.unwrap());
        let addresses = [&stopped, &server].map(|listener| listener.address().to_string());
        drop(stopped);
        let servers = KnownServers::new(addresses.to_vec(), false);
        let directory = tempfile::tempdir().unwrap();
        let (_, sessions) = watch::channel(None);
        let for_pods = host_for_pods(&host, &servers);
        let forwarder = ApiForwarder::start(for_pods, directory.path(), servers.subscribe(), sessions).await;
        let address = format!("127.0.0.1:{}", forwarder.port().unwrap());
        let mut client = host.network.connect(&address).await.unwrap();
        client.write_all(b"a").await.unwrap();
        let mut accepted = server.accept().await.unwrap();
        assert_eq!(accepted.peer().address.ip(), bosun_host::POD_SOURCE);
        assert_eq!(accepted.read_u8().await.unwrap(), b'a');
        accepted.write_all(b"b").await.unwrap();
        assert_eq!(client.read_u8().await.unwrap(), b'b');
    }
}
