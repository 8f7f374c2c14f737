//! Sockets of one machine, over the simulator's network. What is sent goes into the trace.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use async_trait::async_trait;
use bosun_host::{Connection, Listener, Network, Peer};
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Sleep, sleep};
use turmoil::net::{TcpListener, TcpStream};

use super::identity::{Identities, Identity, encryption};
use super::{Links, Trace};

/// How often a machine asks again for a connection that nobody answers.
const SYN_INTERVAL: Duration = Duration::from_millis(500);

/// Timers are no finer than this. A shorter wait for a narrow link is added to that of the next packet.
const WAIT_MIN: Duration = Duration::from_millis(1);

#[derive(Clone)]
pub(super) struct SimulatedNetwork {
    pub(super) machine: Arc<str>,
    pub(super) identity: Identity,
    pub(super) identities: Identities,
    pub(super) links: Links,
    pub(super) lost_answer: LostAnswer,
    pub(super) trace: Trace,
}

impl SimulatedNetwork {
    fn connection(&self, stream: TcpStream, peer: Peer) -> Connection {
        let receiver = turmoil::reverse_lookup(peer.address.ip()).unwrap_or_default();
        let stream = Traced {
            stream,
            direction: (self.machine.to_string(), receiver),
            links: self.links.clone(),
            waiting: None,
            trace: self.trace.clone(),
            lost_answer: self.lost_answer.clone(),
        };
        Connection::new(stream, peer)
    }
}

#[async_trait]
impl Network for SimulatedNetwork {
    async fn listen(&self, address: SocketAddr) -> io::Result<Box<dyn Listener>> {
        let listener = TcpListener::bind((Ipv4Addr::UNSPECIFIED, address.port())).await?;
        Ok(Box::new(SimulatedListener {
            network: self.clone(),
            listener,
            address,
        }))
    }

    async fn connect(&self, address: &str) -> io::Result<Connection> {
        let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
        while !self.links.joins(&self.machine, host) {
            sleep(SYN_INTERVAL).await;
        }
        let identity = self.identity.current();
        let encryption = encryption(&identity);
        self.identities.note(turmoil::lookup(&*self.machine), identity);
        let stream = TcpStream::connect(address).await?;
        let peer = Peer {
            encryption,
            ..Peer::unknown(stream.peer_addr()?)
        };
        Ok(self.connection(stream, peer))
    }
}

struct SimulatedListener {
    network: SimulatedNetwork,
    listener: TcpListener,
    address: SocketAddr,
}

#[async_trait]
impl Listener for SimulatedListener {
    async fn accept(&self) -> io::Result<Connection> {
        let (stream, address) = self.listener.accept().await?;
        let peer = self.network.identities.peer(address);
        Ok(self.network.connection(stream, peer))
    }

    fn address(&self) -> SocketAddr {
        self.address
    }
}

/// A text in an answer that does not arrive, once: the connection breaks instead. Clones share it.
#[derive(Clone, Default)]
pub(super) struct LostAnswer(Arc<Mutex<Option<String>>>);

impl LostAnswer {
    /// Loses the next answer that has this text in it.
    pub(super) fn set(&self, text: String) {
        *self.0.lock() = Some(text);
    }

    /// Whether these bytes are lost.
    fn is_in(&self, received: &[u8]) -> bool {
        let mut text = self.0.lock();
        let has = |text: &String| received.windows(text.len()).any(|part| part == text.as_bytes());
        text.take_if(|text| has(text)).is_some()
    }
}

/// A stream whose sent bytes wait for their link, and are traced.
struct Traced {
    stream: TcpStream,
    /// This machine, and the other one.
    direction: (String, String),
    links: Links,
    /// How many bytes the link has taken, and their wait. Later bytes wait behind them, as in TCP.
    waiting: Option<(usize, Pin<Box<Sleep>>)>,
    trace: Trace,
    lost_answer: LostAnswer,
}

impl AsyncRead for Traced {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        ready!(Pin::new(&mut self.stream).poll_read(context, buffer))?;
        if self.lost_answer.is_in(&buffer.filled()[before..]) {
            buffer.set_filled(before);
            return Poll::Ready(Err(io::ErrorKind::ConnectionReset.into()));
        }
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Traced {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let length = loop {
            if let Some((length, wait)) = &mut self.waiting {
                ready!(wait.as_mut().poll(context));
                break bytes.len().min(*length);
            }
            match self.links.take(&self.direction, bytes.len()) {
                (length, wait) if wait < WAIT_MIN => break length,
                (length, wait) => self.waiting = Some((length, Box::pin(sleep(wait)))),
            }
        };
        let written = Pin::new(&mut self.stream).poll_write(context, &bytes[..length]);
        if let Poll::Ready(Ok(count)) = written {
            self.waiting = None;
            self.trace.note(&self.direction.0, "sends", &bytes[..count]);
        }
        written
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
