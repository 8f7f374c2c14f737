//! A network in memory for tests. Servers listen at their own addresses, and any of them can be disconnected, or get no
//! answers. Data on a disconnected link waits, as on a real one, and arrives when the network heals.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use bosun_host::{Connection, Encryption, Listener, Network, Peer, PeerIdentity};
use parking_lot::{Mutex, MutexGuard};
use tokio::io::{
    AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, DuplexStream, ReadBuf, ReadHalf, WriteHalf,
};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until};

/// Bytes that may be on their way on a connection.
const BUFFER_BYTES: usize = 256 << 10;

/// The network. Clones share it.
#[derive(Clone, Default)]
pub(crate) struct TestNetwork(Arc<Mutex<NetworkState>>);

#[derive(Default)]
struct NetworkState {
    listening: BTreeMap<String, mpsc::UnboundedSender<TestConnection>>,
    cut_off: BTreeSet<String>,
    deaf: BTreeSet<String>,
    /// How long data is on its way.
    delay: Duration,
    waiting: Vec<Waker>,
    dialled: BTreeMap<String, u64>,
}

impl TestNetwork {
    /// The network as the host at `address` sees it.
    pub(crate) fn at(&self, address: &str) -> Arc<dyn Network> {
        Arc::new(TestHost {
            network: self.clone(),
            address: address.to_owned(),
        })
    }

    /// Blocks all traffic from and to the host at `address`, until [`TestNetwork::heal`].
    pub(crate) fn cut_off(&self, address: &str) {
        self.lock().cut_off.insert(address.to_owned());
    }

    /// Delays what others send to the host at `address`, until [`TestNetwork::heal`]. What it sends arrives.
    pub(crate) fn deafen(&self, address: &str) {
        self.lock().deaf.insert(address.to_owned());
    }

    /// Ends all blocks.
    pub(crate) fn heal(&self) {
        let mut shared = self.lock();
        shared.cut_off.clear();
        shared.deaf.clear();
        shared.waiting.drain(..).for_each(Waker::wake);
    }

    /// Lets data on later connections take this long, in each direction.
    pub(crate) fn set_delay(&self, delay: Duration) {
        self.lock().delay = delay;
    }

    /// How often a host has connected to `address`.
    pub(crate) fn dialled(&self, address: &str) -> u64 {
        self.lock().dialled.get(address).copied().unwrap_or(0)
    }

    fn lock(&self) -> MutexGuard<'_, NetworkState> {
        self.0.lock()
    }

    /// Ready when the two hosts can reach each other.
    fn poll_open(&self, ends: &(String, String), context: &mut Context<'_>) -> Poll<()> {
        let mut shared = self.lock();
        if shared.cut_off.contains(&ends.0) || shared.cut_off.contains(&ends.1) {
            shared.waiting.push(context.waker().clone());
            return Poll::Pending;
        }
        Poll::Ready(())
    }

    /// Ready when the host receives data.
    fn poll_hears(&self, host: &str, context: &mut Context<'_>) -> Poll<()> {
        let mut shared = self.lock();
        if shared.deaf.contains(host) {
            shared.waiting.push(context.waker().clone());
            return Poll::Pending;
        }
        Poll::Ready(())
    }
}

struct TestHost {
    network: TestNetwork,
    address: String,
}

#[tonic::async_trait]
impl Network for TestHost {
    async fn listen(&self, address: SocketAddr) -> io::Result<Box<dyn Listener>> {
        let (sender, incoming) = mpsc::unbounded_channel();
        self.network.lock().listening.insert(address.to_string(), sender);
        Ok(Box::new(TestListener {
            address,
            incoming: tokio::sync::Mutex::new(incoming),
        }))
    }

    async fn connect(&self, address: &str) -> io::Result<Connection> {
        *self.network.lock().dialled.entry(address.to_owned()).or_default() += 1;
        let ends = (self.address.clone(), address.to_owned());
        std::future::poll_fn(|context| self.network.poll_open(&ends, context)).await;
        let delay = self.network.lock().delay;
        let (near, far) = if delay.is_zero() {
            tokio::io::duplex(BUFFER_BYTES)
        } else {
            delayed_duplex(delay)
        };
        let link = |stream, host: &str| TestConnection {
            stream,
            host: host.to_owned(),
            ends: ends.clone(),
            network: self.network.clone(),
        };
        let listener = self.network.lock().listening.get(address).cloned();
        let refused = || {
            io::Error::new(
                io::ErrorKind::ConnectionRefused,
                format!("nobody listens at {address}"),
            )
        };
        listener
            .ok_or_else(refused)?
            .send(link(far, &ends.1))
            .map_err(|_| refused())?;
        Ok(Connection::new(
            link(near, &ends.0),
            Peer::unknown(([10, 0, 0, 99], 1).into()),
        ))
    }
}

/// Two connected ends. What is written to one can be read at the other after `delay`.
fn delayed_duplex(delay: Duration) -> (DuplexStream, DuplexStream) {
    let (near, relayed_near) = tokio::io::duplex(BUFFER_BYTES);
    let (far, relayed_far) = tokio::io::duplex(BUFFER_BYTES);
    let (from_near, to_near) = tokio::io::split(relayed_near);
    let (from_far, to_far) = tokio::io::split(relayed_far);
    tokio::spawn(relay(from_near, to_far, delay));
    tokio::spawn(relay(from_far, to_near, delay));
    (near, far)
}

async fn relay(mut from: ReadHalf<DuplexStream>, mut to: WriteHalf<DuplexStream>, delay: Duration) {
    let (sender, mut on_their_way) = mpsc::unbounded_channel();
    let take_in = async move {
        let mut buffer = vec![0; BUFFER_BYTES];
        while let Ok(count @ 1..) = from.read(&mut buffer).await {
            if sender
                .send((Instant::now() + delay, buffer[..count].to_vec()))
                .is_err()
            {
                return;
            }
        }
    };
    let deliver = async move {
        while let Some((due, bytes)) = on_their_way.recv().await {
            sleep_until(due).await;
            if to.write_all(&bytes).await.is_err() {
                return;
            }
        }
        // The other end may have gone.
        drop(to.shutdown().await);
    };
    tokio::join!(take_in, deliver);
}

struct TestListener {
    address: SocketAddr,
    incoming: tokio::sync::Mutex<mpsc::UnboundedReceiver<TestConnection>>,
}

#[tonic::async_trait]
impl Listener for TestListener {
    async fn accept(&self) -> io::Result<Connection> {
        let link = self.incoming.lock().await.recv().await;
        let link = link.ok_or_else(|| io::Error::other("another one listens here now"))?;
        // One user owns all hosts of a test.
        let peer = Peer {
            address: ([10, 0, 0, 99], 1).into(),
            identity: PeerIdentity::LocalUser {
                uid: 1000,
                is_own: true,
            },
            encryption: Encryption::None,
        };
        Ok(Connection::new(link, peer))
    }

    fn address(&self) -> SocketAddr {
        self.address
    }
}

struct TestConnection {
    stream: DuplexStream,
    /// The host that has this end.
    host: String,
    ends: (String, String),
    network: TestNetwork,
}

impl AsyncRead for TestConnection {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let is_open = self.network.poll_open(&self.ends, context).is_ready();
        if !is_open || self.network.poll_hears(&self.host, context).is_pending() {
            return Poll::Pending;
        }
        Pin::new(&mut self.stream).poll_read(context, buffer)
    }
}

impl AsyncWrite for TestConnection {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        if self.network.poll_open(&self.ends, context).is_pending() {
            return Poll::Pending;
        }
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
