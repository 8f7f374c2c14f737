//! Relays TCP connections to the backends of Services, on a node without the routed network.

use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bosun_host::{Connection, Host, Listener, OpenMode, read_fully};
use bosun_network::listeners;
use bosun_network::relays::Plan;
use bosun_proto::network::TCP;
use tokio::io::copy_bidirectional;
use tokio::sync::{Semaphore, watch};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

/// How many connections are relayed at once. Each takes two files.
const CONNECTIONS_MAX: usize = 1_024;
/// How long a backend may take to accept a connection, before the next one is tried.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// The pause after an error of the listener, such as too many open files.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
/// How much of a file of sockets is read: about 3,000 lines. Listeners come first.
const SOCKETS_BYTES_MAX: usize = 512 << 10;

pub(super) struct Relays {
    host: Host,
    /// Follows from the data directory, so that the addresses of relays survive a restart.
    pub(super) offset: u32,
    plan: Plan,
    /// The backends of each listener. An empty list closes the listener, but not its connections.
    listeners: BTreeMap<SocketAddr, watch::Sender<Vec<SocketAddr>>>,
    tasks: JoinSet<()>,
    slots: Arc<Semaphore>,
}

impl Relays {
    /// `host` is the one for connections on behalf of pods.
    pub(super) fn new(host: &Host, directory: &Path) -> Self {
        Self {
            host: host.clone(),
            offset: crc32fast::hash(directory.as_os_str().as_encoded_bytes()),
            plan: Plan::default(),
            listeners: BTreeMap::new(),
            tasks: JoinSet::new(),
            slots: Arc::new(Semaphore::new(CONNECTIONS_MAX)),
        }
    }

    /// The latest plan, without what has failed.
    pub(super) fn plan(&self) -> &Plan {
        &self.plan
    }

    /// `pod_ports` are the TCP ports that host processes declare.
    pub(super) async fn follow(&mut self, mut plan: Plan, pod_ports: &BTreeSet<u16>) {
        plan.leave_to_pods(pod_ports);
        while self.tasks.try_join_next().is_some() {}
        let outdated = self
            .listeners
            .extract_if(.., |address, _| !plan.relays.contains_key(address));
        for (_, backends) in outdated.collect::<Vec<_>>() {
            backends.send_replace(Vec::new());
            // A pod may be about to listen on the port.
            backends.closed().await;
        }
        for (address, relay) in plan.relays.clone() {
            if let Some(backends) = self.listeners.get(&address) {
                backends.send_replace(relay.backends);
                continue;
            }
            match self.host.network.listen(address).await {
                Ok(listener) => {
                    let (sender, backends) = watch::channel(relay.backends);
                    self.listeners.insert(address, sender);
                    bosun_host::spawn_in(
                        &mut self.tasks,
                        serve(self.host.clone(), listener, backends, Arc::clone(&self.slots)),
                    );
                }
                Err(error) => {
                    let way_out = match error.kind() {
                        ErrorKind::PermissionDenied => "without root, use a port above 1023",
                        _ => "choose another port",
                    };
                    plan.give_up(
                        address,
                        format!(
                            "the agent cannot relay port {}: {error}; {way_out}",
                            address.port()
                        ),
                    );
                }
            }
        }
        // A process that has just started listens long before the next look at the sockets, and may not be ready.
        let declared = pod_ports.iter().map(|port| (TCP, *port));
        plan.avoid_listeners(|| self.listening_ports().into_iter().chain(declared).collect());
        self.plan = plan;
    }

    fn listening_ports(&self) -> BTreeSet<(u32, u16)> {
        let (mut ports, mut buffer) = (BTreeSet::new(), vec![0; SOCKETS_BYTES_MAX]);
        for (protocol, path) in listeners::FILES {
            let file = self.host.disk.open(path.as_ref(), OpenMode::Read);
            // A kernel without IPv6 lacks two of the files.
            let length = file
                .and_then(|file| read_fully(&*file, 0, &mut buffer))
                .unwrap_or(0);
            let text = String::from_utf8_lossy(&buffer[..length]);
            ports.extend(listeners::ports(protocol, text.lines()).map(|port| (protocol, port)));
        }
        ports
    }
}

async fn serve(
    host: Host,
    listener: Box<dyn Listener>,
    mut backends: watch::Receiver<Vec<SocketAddr>>,
    slots: Arc<Semaphore>,
) {
    let (mut connections, mut turn) = (JoinSet::new(), 0);
    loop {
        let accepted = tokio::select! {
            accepted = listener.accept() => accepted,
            Some(_ended) = connections.join_next() => continue,
            _closed = async { backends.wait_for(Vec::is_empty).await.is_ok() } => break,
        };
        let (Ok(client), Ok(slot)) = (accepted, Arc::clone(&slots).try_acquire_owned()) else {
            tracing::warn!(address = %listener.address(), "cannot relay a connection to a Service, because too many are open");
            sleep(ACCEPT_PAUSE).await;
            continue;
        };
        let (host, mut backends) = (host.clone(), backends.borrow().clone());
        turn = (turn + 1) % backends.len().max(1);
        backends.rotate_left(turn);
        bosun_host::spawn_in(&mut connections, async move {
            relay(&host, client, backends).await;
            drop(slot);
        });
    }
    drop((listener, backends));
    while connections.join_next().await.is_some() {}
}

/// A failure on one side reaches the other side as a reset. A clean end would make half a response look complete.
async fn relay(host: &Host, mut client: Connection, backends: Vec<SocketAddr>) {
    for backend in backends {
        if let Ok(Ok(mut backend)) =
            timeout(CONNECT_TIMEOUT, host.network.connect(&backend.to_string())).await
        {
            if copy_bidirectional(&mut client, &mut backend).await.is_ok() {
                return;
            }
            backend.reset();
            break;
        }
    }
    client.reset();
}
