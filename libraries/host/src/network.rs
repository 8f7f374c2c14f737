//! Sockets: listen and connect. Owns the traits and the byte stream they yield; what is spoken over it belongs to the
//! callers. Streams are boxed so that a simulated network can be put underneath.

use std::any::Any;
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::Path;
use std::pin::Pin;
use std::task::{Context, Poll};

use async_trait::async_trait;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, ReadBuf};

use crate::{KeyDigest, Traffic};

/// The source address of connections that an agent makes to its own machine on behalf of pods and their clients. It lets a server on that
/// machine tell them from connections of the machine's users, which come from 127.0.0.1.
pub const POD_SOURCE: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 2);

/// The number of root.
const ROOT: u32 = 0;

/// The network as one host sees it.
#[async_trait]
pub trait Network: Send + Sync + 'static {
    /// For a network that changes how another one connects: that other one. It carries out the calls that this one does
    /// not define, except for [`Network::connect_identified`], which must not bypass the change.
    fn underlying(&self) -> Option<&dyn Network> {
        None
    }

    /// Listens on `address`; port 0 takes a free port, to be asked for with [`Listener::address`].
    /// A port in use is an error that names the address.
    async fn listen(&self, address: SocketAddr) -> io::Result<Box<dyn Listener>> {
        let network = self.underlying().ok_or(io::ErrorKind::Unsupported)?;
        network.listen(address).await
    }

    /// Connects to `address`, which is `name:port` or `number:port`. No deadline is applied here; callers bound it.
    async fn connect(&self, address: &str) -> io::Result<Connection>;

    /// Connects like [`Network::connect`], and asks the server there to serve this connection before others
    /// ([`Connection::is_urgent`]). Without TLS, it cannot be asked.
    async fn connect_urgently(&self, address: &str) -> io::Result<Connection> {
        self.connect(address).await
    }

    /// Connects like [`Network::connect`]. If `address` is on loopback, the peer's identity is the user who runs the program
    /// there, as far as the kernel can say. The error [`io::ErrorKind::ConnectionAborted`] means that the program has closed the
    /// connection already, so that nobody knows whose it was. Simulated networks have no users.
    async fn connect_identified(&self, address: &str) -> io::Result<Connection> {
        self.connect(address).await
    }

    /// Connects on behalf of a pod or its client: like [`Network::connect`], but from [`POD_SOURCE`] if `address` is on this machine. IPv6
    /// has only one loopback address, so it refuses the ports in `server_ports` there, on which servers listen. Simulated networks need
    /// no such difference.
    async fn connect_for_pod(&self, address: &str, server_ports: &[u16]) -> io::Result<Connection> {
        match self.underlying() {
            Some(network) => network.connect_for_pod(address, server_ports).await,
            None => self.connect(address).await,
        }
    }

    /// The address of this host from which connections to `address` come. Sends nothing to it. Simulated networks may not say it.
    async fn source_address(&self, address: &str) -> io::Result<IpAddr> {
        let network = self.underlying().ok_or(io::ErrorKind::Unsupported)?;
        network.source_address(address).await
    }

    /// Listens at a path, for processes of this user on this machine. What is left there from an earlier listener is
    /// replaced, so the caller makes sure that there is no other one. A network without such sockets has none.
    async fn listen_local(&self, path: &Path) -> io::Result<Box<dyn LocalListener>> {
        let network = self.underlying().ok_or(io::ErrorKind::Unsupported)?;
        network.listen_local(path).await
    }

    /// Connects to a listener at a path. Where there is none (any more), the error is of kind
    /// [`io::ErrorKind::NotFound`] or [`io::ErrorKind::ConnectionRefused`].
    async fn connect_local(&self, path: &Path) -> io::Result<Box<dyn ByteStream>> {
        let network = self.underlying().ok_or(io::ErrorKind::Unsupported)?;
        network.connect_local(path).await
    }
}

/// A listening local socket.
#[async_trait]
pub trait LocalListener: Send + Sync {
    /// Waits for the next connection.
    async fn accept(&self) -> io::Result<Box<dyn ByteStream>>;
}

/// A listening socket.
#[async_trait]
pub trait Listener: Send + Sync {
    /// Waits for the next connection.
    async fn accept(&self) -> io::Result<Connection>;

    /// The address really listened on.
    fn address(&self) -> SocketAddr;
}

/// What a byte stream must be able to do.
pub trait ByteStream: AsyncRead + AsyncWrite + Send + Unpin + Any {}
impl<T: AsyncRead + AsyncWrite + Send + Unpin + Any> ByteStream for T {}

/// The other end of a connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Peer {
    /// Its address.
    pub address: SocketAddr,
    /// Who it has proved to be.
    pub identity: PeerIdentity,
    /// Whether others could read the connection.
    pub encryption: Encryption,
}

/// How the bytes of a connection are protected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Encryption {
    /// They are plain text.
    None,
    /// By TLS.
    Tls,
}

/// Who the other end of a connection has proved to be, before it sends its first request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PeerIdentity {
    /// It has proved nothing, and may be on another machine.
    Unknown,
    /// It is a program on this machine, and both ends of the connection are on loopback.
    LocalUser {
        /// The number of the user who runs it.
        uid: u32,
        /// Whether that user runs this program, too.
        is_own: bool,
    },
    /// Both ends of the connection are on loopback, but the user at the other end is not known.
    UnidentifiedUser {
        /// Why not.
        reason: String,
    },
    /// It has the private key of a certificate that nobody else has signed.
    Key(KeyDigest),
    /// It is a server of this cluster: it has the private key of a certificate that the cluster's authority has signed.
    Server {
        /// Its number; 0 before it has one.
        number: u64,
        /// Its public key.
        key: KeyDigest,
    },
}

impl Peer {
    /// A peer of which only the address is known.
    pub fn unknown(address: SocketAddr) -> Self {
        Self {
            address,
            identity: PeerIdentity::Unknown,
            encryption: Encryption::None,
        }
    }
}

impl PeerIdentity {
    /// The number of the local user at the other end, if that is certainly neither the user who runs this program nor root.
    pub fn other_user(&self) -> Option<u32> {
        match self {
            Self::LocalUser { uid, is_own: false } if *uid != ROOT => Some(*uid),
            Self::LocalUser { .. }
            | Self::UnidentifiedUser { .. }
            | Self::Unknown
            | Self::Key(_)
            | Self::Server { .. } => None,
        }
    }
}

/// One established connection.
pub struct Connection {
    stream: Box<dyn ByteStream>,
    peer: Peer,
    /// The next byte, if it was read ahead.
    peeked: Option<u8>,
    is_urgent: bool,
    traffic: Option<Traffic>,
}

impl Connection {
    /// Wraps a stream to the given peer.
    pub fn new(stream: impl ByteStream + 'static, peer: Peer) -> Self {
        Self {
            stream: Box::new(stream),
            peer,
            peeked: None,
            is_urgent: false,
            traffic: None,
        }
    }

    /// The same as one that is served before others.
    #[must_use]
    pub fn urgent(self) -> Self {
        Self {
            is_urgent: true,
            ..self
        }
    }

    pub(crate) fn counted_by(self, traffic: Traffic) -> Self {
        Self {
            traffic: Some(traffic),
            ..self
        }
    }

    fn count_sent(&self, written: Poll<io::Result<usize>>) -> Poll<io::Result<usize>> {
        if let (Some(traffic), Poll::Ready(Ok(bytes))) = (&self.traffic, &written) {
            traffic.add_sent(*bytes);
        }
        written
    }

    /// Whether another server has opened it by [`Network::connect_urgently`].
    pub fn is_urgent(&self) -> bool {
        self.is_urgent
    }

    /// The other end.
    pub fn peer(&self) -> &Peer {
        &self.peer
    }

    /// Closes a plain TCP connection so that the peer gets a reset instead of the end of the data. Any other connection is closed
    /// as usual.
    pub fn reset(self) {
        crate::system::reset_on_close(&*self.stream);
    }

    /// Waits for the next byte, which shows the protocol of a client. The next read returns it again.
    pub async fn peek(&mut self) -> io::Result<u8> {
        let next = self.read_u8().await?;
        self.peeked = Some(next);
        Ok(next)
    }
}

impl std::fmt::Debug for Connection {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(formatter, "Connection({})", self.peer.address)
    }
}

impl AsyncRead for Connection {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if buffer.remaining() > 0
            && let Some(next) = self.peeked.take()
        {
            buffer.put_slice(&[next]);
            return Poll::Ready(Ok(()));
        }
        let before = buffer.filled().len();
        let read = Pin::new(&mut *self.stream).poll_read(context, buffer);
        if let Some(traffic) = &self.traffic {
            traffic.add_received(buffer.filled().len() - before);
        }
        read
    }
}

impl AsyncWrite for Connection {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut *self.stream).poll_write(context, bytes);
        self.count_sent(written)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut *self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut *self.stream).poll_shutdown(context)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut *self.stream).poll_write_vectored(context, slices);
        self.count_sent(written)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }
}
