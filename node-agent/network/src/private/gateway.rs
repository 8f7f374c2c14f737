//! The way out of a private network. The default route of its namespace leads to a TUN device, which the gateway reads.
//!
//! The gateway has no TCP of its own. It holds a pod's SYN back until the target has accepted a connection, so that a closed port
//! looks closed. From then on, it rewrites the pod's packets so that they reach its listener, and copies between the two sockets.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use bosun_linux::Readable;
use bosun_proto::network::{Ipv4Net, TCP, UDP};
use netlink_packet_core::{NLM_F_CREATE, NLM_F_REPLACE};
use netlink_packet_route::RouteNetlinkMessage as Message;
use parking_lot::RwLock;
use tokio::io::Interest;
use tokio::net::{TcpListener, TcpSocket, TcpStream, UdpSocket};
use tokio::sync::{oneshot, watch};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{sleep, timeout};

use super::packet::{self, Content, Ends, Segment};
use super::{MTU, Routes, name_server, namespace_of, sockets};
use crate::View;
use crate::daemon::interfaces::{bring_up, route_to, send};
use crate::daemon::name_server::NameServer;
use crate::pod_namespace::Namespace;

const DEVICE: &str = "bosun-gateway";
/// The listener tells connections apart by a source address from this reserved range.
const LABELS: Ipv4Net = Ipv4Net::new_assert(Ipv4Addr::new(240, 0, 0, 0), 5);
/// How many TCP connections are open at once. Each takes two files, and further ones are refused.
const CONNECTIONS_MAX: u32 = 4_096;
/// How many of them one pod may have, so that the others can still connect.
const POD_CONNECTIONS_MAX: u32 = CONNECTIONS_MAX / 2;
/// How many closed connections are still translated, because the kernel may have data left to send.
const CLOSED_MAX: usize = 8_192;
/// How many UDP flows are open at once. A further one replaces the flow that has sent nothing for longest.
const FLOWS_MAX: usize = 512;
/// How long a pod may take to complete its handshake.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// The pause after an error of the listener, such as too many open files.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Serves until it is dropped.
pub struct Gateway {
    namespace: Namespace,
    routes: watch::Sender<Routes>,
    names: Arc<RwLock<View>>,
    name_server: NameServer,
    _task: JoinSet<()>,
}

impl Gateway {
    /// Serves the network of the pod with this address. Connections to the machine's loopback come from `loopback_source`.
    pub fn start(pod: Ipv4Addr, loopback_source: Ipv4Addr) -> Result<Self> {
        let namespace = namespace_of(pod).context("the supervisor that had the network has ended")?;
        let (address, names) = (name_server(pod), Arc::<RwLock<View>>::default());
        let (device, listener, name_server) = namespace.enter(|| {
            let device = bosun_linux::open_tun(DEVICE).context("cannot use /dev/net/tun")?;
            rustix::io::ioctl_fionbio(&device, true)?;
            let route = route_to(Ipv4Net::default(), bring_up(DEVICE, MTU)?);
            send(Message::NewRoute(route), NLM_F_CREATE | NLM_F_REPLACE)?;
            let name_server = NameServer::start(SocketAddrV4::new(address, 53), Arc::clone(&names))?;
            anyhow::Ok((device, TcpSocket::new_v4()?, name_server))
        })??;
        listener.bind((address, 0).into())?;
        let (routes, mut task) = (watch::Sender::default(), JoinSet::new());
        let translator = Translator::new(
            Readable::register(device)?,
            SocketAddrV4::new(address, listener.local_addr()?.port()),
            loopback_source,
            routes.subscribe(),
        );
        task.spawn(translator.serve(listener.listen(CONNECTIONS_MAX)?));
        Ok(Self {
            namespace,
            routes,
            names,
            name_server,
            _task: task,
        })
    }

    /// False for the pods of a later supervisor, which has made a new network.
    pub fn serves(&self, pod: Ipv4Addr) -> bool {
        let inode = |namespace: &Namespace| rustix::fs::fstat(namespace).map(|status| status.st_ino);
        namespace_of(pod).is_some_and(|namespace| inode(&namespace) == inode(&self.namespace))
    }

    /// Open TCP connections keep their backends.
    pub fn follow(&self, mut routes: Routes) {
        routes.names.private_name_server = Some(self.name_server.address);
        *self.names.write() = std::mem::take(&mut routes.names);
        self.routes.send_replace(routes);
    }
}

struct Translator {
    device: Arc<Readable>,
    listener: SocketAddrV4,
    loopback_source: Ipv4Addr,
    routes: watch::Receiver<Routes>,
    /// How many TCP connections each pod has open.
    open_by_pod: BTreeMap<Ipv4Addr, u32>,
    /// Counts connections and datagrams.
    turn: u32,
    /// The label of the latest connection with these ends.
    labels: BTreeMap<Ends, Label>,
    connections: BTreeMap<Label, Connection>,
    closed: VecDeque<Label>,
    /// Each task returns the pod's SYN, and the connection to its target.
    connecting: JoinSet<(Label, Vec<u8>, Option<TcpStream>)>,
    relaying: JoinSet<Label>,
    flows: BTreeMap<Ends, Flow>,
}

/// The source of a connection as the listener sees it.
type Label = SocketAddrV4;

struct Connection {
    ends: Ends,
    opening: Segment,
    has_target: bool,
    /// Takes the pod's side to the task that relays.
    accepted: Option<oneshot::Sender<TcpStream>>,
}

struct Flow {
    target: SocketAddrV4,
    socket: Arc<UdpSocket>,
    last_turn: u32,
    answering: AbortHandle,
}

impl Drop for Flow {
    fn drop(&mut self) {
        self.answering.abort();
    }
}

impl Translator {
    fn new(
        device: Readable,
        listener: SocketAddrV4,
        loopback_source: Ipv4Addr,
        routes: watch::Receiver<Routes>,
    ) -> Self {
        Self {
            device: Arc::new(device),
            listener,
            loopback_source,
            routes,
            turn: 0,
            open_by_pod: BTreeMap::new(),
            labels: BTreeMap::new(),
            connections: BTreeMap::new(),
            closed: VecDeque::new(),
            connecting: JoinSet::new(),
            relaying: JoinSet::new(),
            flows: BTreeMap::new(),
        }
    }

    async fn serve(mut self, listener: TcpListener) {
        let (device, mut buffer) = (Arc::clone(&self.device), vec![0; MTU as usize]);
        loop {
            let reading = device.async_io(Interest::READABLE, |device| {
                Ok(rustix::io::read(device, &mut buffer[..])?)
            });
            tokio::select! {
                read = reading => match read {
                    Ok(length) => self.take_packet(&mut buffer[..length]),
                    Err(error) => return tracing::error!(%error, "the gateway of pods has lost its device; restart Bosun"),
                },
                accepted = listener.accept() => match accepted {
                    Ok((pod, SocketAddr::V4(label))) => {
                        let task = self.connections.get_mut(&label).and_then(|connection| connection.accepted.take());
                        drop(task.map(|task| task.send(pod)));
                    }
                    Ok(_) | Err(_) => sleep(ACCEPT_PAUSE).await,
                },
                Some(Ok((label, syn, target))) = self.connecting.join_next() => self.answer(label, syn, target),
                Some(Ok(label)) = self.relaying.join_next() => self.close(label),
            }
        }
    }

    fn take_packet(&mut self, bytes: &mut [u8]) {
        match packet::parse(bytes) {
            Some((ends, Content::Tcp(segment))) => self.take_segment(ends, segment, bytes),
            // UDP may lose datagrams.
            Some((ends, Content::Udp(data))) => drop(self.take_datagram(ends, data)),
            None => {}
        }
    }

    fn take_segment(&mut self, ends: Ends, segment: Segment, bytes: &mut [u8]) {
        let translated = if ends.source == self.listener {
            self.connections
                .get(&ends.destination)
                .map(|connection| connection.ends.reversed())
        } else {
            let known = self
                .labels
                .get(&ends)
                .and_then(|label| self.connections.get_key_value(label));
            let is_repeated =
                known.is_some_and(|(_, connection)| connection.opening.sequence == segment.sequence);
            if segment.opens_connection() && !is_repeated {
                return self.open(ends, segment, bytes.to_vec());
            }
            if known.is_some_and(|(_, connection)| !connection.has_target) {
                return;
            }
            known.map(|(label, _)| Ends {
                source: *label,
                destination: self.listener,
            })
        };
        match translated {
            Some(ends) => {
                packet::rewrite(bytes, ends);
                write(&self.device, bytes);
            }
            // The connection may be one of the previous agent.
            None => self.refuse(ends, segment),
        }
    }

    fn open(&mut self, ends: Ends, opening: Segment, syn: Vec<u8>) {
        let of_pod = self.open_by_pod.get(ends.source.ip()).copied().unwrap_or(0);
        if of_pod >= POD_CONNECTIONS_MAX
            || self.connecting.len() + self.relaying.len() >= CONNECTIONS_MAX as usize
        {
            tracing::warn!(pod = %ends.source.ip(), "refused a connection of a pod, because too many are open");
            return self.refuse(ends, opening);
        }
        self.open_by_pod.insert(*ends.source.ip(), of_pod + 1);
        self.turn = self.turn.wrapping_add(1);
        let label = Label::new(
            LABELS.network() | (Ipv4Addr::from(self.turn) & LABELS.hostmask()),
            ends.source.port(),
        );
        self.labels.insert(ends, label);
        self.connections.insert(
            label,
            Connection {
                ends,
                opening,
                has_target: false,
                accepted: None,
            },
        );
        let (targets, source) = (
            self.routes.borrow().targets(TCP, ends, self.turn),
            self.loopback_source,
        );
        self.connecting
            .spawn(async move { (label, syn, sockets::connect_tcp(&targets, source).await) });
    }

    /// Passes a SYN on to the listener, or refuses it.
    fn answer(&mut self, label: Label, mut syn: Vec<u8>, target: Option<TcpStream>) {
        let Some((target, connection)) = target.zip(self.connections.get_mut(&label)) else {
            self.count_as_closed(label);
            if let Some(connection) = self.forget(label) {
                self.refuse(connection.ends, connection.opening);
            }
            return;
        };
        let (sender, accepted) = oneshot::channel();
        (connection.has_target, connection.accepted) = (true, Some(sender));
        self.relaying.spawn(async move {
            if let Ok(Ok(pod)) = timeout(HANDSHAKE_TIMEOUT, accepted).await {
                sockets::relay(pod, target).await;
            }
            label
        });
        packet::rewrite(
            &mut syn,
            Ends {
                source: label,
                destination: self.listener,
            },
        );
        write(&self.device, &syn);
    }

    fn refuse(&self, ends: Ends, segment: Segment) {
        if let Some(reset) = segment.reset(ends) {
            write(&self.device, &reset);
        }
    }

    fn count_as_closed(&mut self, label: Label) {
        if let Some(pod) = self
            .connections
            .get(&label)
            .map(|connection| *connection.ends.source.ip())
            && let Some(count @ 2..) = self.open_by_pod.remove(&pod)
        {
            self.open_by_pod.insert(pod, count - 1);
        }
    }

    fn close(&mut self, label: Label) {
        self.count_as_closed(label);
        self.closed.push_back(label);
        if self.closed.len() > CLOSED_MAX
            && let Some(oldest) = self.closed.pop_front()
        {
            self.forget(oldest);
        }
    }

    fn forget(&mut self, label: Label) -> Option<Connection> {
        let connection = self.connections.remove(&label)?;
        if self.labels.get(&connection.ends) == Some(&label) {
            self.labels.remove(&connection.ends);
        }
        Some(connection)
    }

    /// A flow keeps its backend as long as the Service has it.
    fn take_datagram(&mut self, ends: Ends, data: &[u8]) -> io::Result<()> {
        self.turn = self.turn.wrapping_add(1);
        let targets = self.routes.borrow().targets(UDP, ends, self.turn);
        let mut flow = match self.flows.remove(&ends) {
            Some(flow) if targets.contains(&flow.target) && !flow.answering.is_finished() => flow,
            Some(_) | None => {
                self.open_flow(ends, *targets.first().ok_or(io::ErrorKind::HostUnreachable)?)?
            }
        };
        flow.last_turn = self.turn;
        let flow = self.flows.entry(ends).or_insert(flow);
        // tokio would not send before it has polled a new socket.
        Ok(rustix::io::write(&*flow.socket, data).map(drop)?)
    }

    fn open_flow(&mut self, ends: Ends, target: SocketAddrV4) -> io::Result<Flow> {
        if self.flows.len() >= FLOWS_MAX
            && let Some((&idle, _)) = self
                .flows
                .iter()
                .max_by_key(|(_, flow)| self.turn.wrapping_sub(flow.last_turn))
        {
            self.flows.remove(&idle);
        }
        let socket = Arc::new(UdpSocket::from_std(sockets::connect_udp(
            target,
            self.loopback_source,
        )?)?);
        let (device, answers) = (Arc::clone(&self.device), Arc::clone(&socket));
        let answering = tokio::spawn(async move {
            while let Ok(data) = sockets::receive(&answers).await
                && let Some(datagram) = packet::datagram(ends.reversed(), &data)
            {
                write(&device, &datagram);
            }
        });
        Ok(Flow {
            target,
            socket,
            last_turn: self.turn,
            answering: answering.abort_handle(),
        })
    }
}

/// An error loses the packet, as any network may.
fn write(device: &Readable, packet: &[u8]) {
    rustix::io::write(device.get_ref(), packet).unwrap_or_default();
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns whether the translator has taken the connection on. Its target is on loopback, to which no route leads.
    fn opens(translator: &mut Translator, pod: u8, port: u16) -> bool {
        let ends = Ends {
            source: SocketAddrV4::new(Ipv4Addr::new(10, 191, 0, pod), port),
            destination: SocketAddrV4::new(Ipv4Addr::LOCALHOST, 1),
        };
        let mut syn = packet::datagram(ends, &[0; 12]).unwrap();
        // The protocol TCP, and its flag SYN.
        (syn[9], syn[33]) = (6, 2);
        translator.take_packet(&mut syn);
        translator.labels.contains_key(&ends)
    }

    #[tokio::test]
    async fn a_pod_at_its_limit_leaves_connections_for_others() {
        let (device, _pods) = std::os::unix::net::UnixStream::pair().unwrap();
        let mut translator = Translator::new(
            Readable::register(device.into()).unwrap(),
            SocketAddrV4::new(Ipv4Addr::LOCALHOST, 2),
            Ipv4Addr::LOCALHOST,
            watch::channel(Routes::default()).1,
        );
        let limit = u16::try_from(POD_CONNECTIONS_MAX).unwrap();
        assert!((0..limit).all(|port| opens(&mut translator, 2, port)));
        assert!(!opens(&mut translator, 2, limit));

        // The end of one connection makes room for one.
        let (label, syn, target) = translator.connecting.join_next().await.unwrap().unwrap();
        translator.answer(label, syn, target);
        assert!(opens(&mut translator, 2, limit));
        assert!(!opens(&mut translator, 2, limit + 1));
        assert!(opens(&mut translator, 3, 1));
    }
}
