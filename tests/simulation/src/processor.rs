//! The processor of a server, which takes time for each message once it is overloaded.

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use async_trait::async_trait;
use bosun_host::{Connection, Listener, Network};
use parking_lot::{Mutex, MutexGuard};
use tokio::io::{AsyncBufRead, AsyncRead, BufReader, ReadBuf, ReadHalf};
use tokio::time::{Sleep, sleep};

use crate::world::elapsed;

/// The processor time that each message to the leader takes. Later ones wait for it.
const MESSAGE_TIME: Duration = Duration::from_micros(200);
/// How often another program takes the leader's processor, and for how long. That is longer than the leader may rely on the last answer
/// of its majority, so it answers no heartbeat for a moment.
const STALL_INTERVAL: Duration = Duration::from_secs(2);
const STALL: Duration = Duration::from_millis(300);

/// The processor of a server. Once it is overloaded, it takes in the messages that arrive one after the other. Clones share it.
#[derive(Clone, Default)]
pub(crate) struct Processor(Arc<Mutex<Workload>>);

#[derive(Default)]
struct Workload {
    is_overloaded: bool,
    /// When the processor has taken in all that has arrived so far.
    free_at: Duration,
    /// When the other program needs the processor next.
    next_stall: Duration,
}

impl Processor {
    fn lock(&self) -> MutexGuard<'_, Workload> {
        self.0.lock()
    }

    pub(crate) fn overload(&self) {
        self.lock().is_overloaded = true;
    }

    /// Takes a message that has just arrived. Returns how long it has to wait.
    fn enqueue(&self) -> Duration {
        let mut workload = self.lock();
        if !workload.is_overloaded {
            return Duration::ZERO;
        }
        let now = elapsed();
        let mut begin = workload.free_at.max(now);
        if begin >= workload.next_stall {
            workload.next_stall = begin + STALL_INTERVAL;
            begin += STALL;
        }
        workload.free_at = begin + MESSAGE_TIME;
        begin.saturating_sub(now)
    }

    /// The same connection, whose received bytes wait for the processor.
    fn connection(&self, connection: Connection) -> Connection {
        let peer = connection.peer().clone();
        let (reader, writer) = tokio::io::split(connection);
        let reader = QueuedReader {
            reader: BufReader::new(reader),
            processor: self.clone(),
            waiting: None,
        };
        Connection::new(tokio::io::join(reader, writer), peer)
    }
}

struct QueuedReader {
    reader: BufReader<ReadHalf<Connection>>,
    processor: Processor,
    /// Ends when the processor takes in what is in the buffer. `None` if it has.
    waiting: Option<Pin<Box<Sleep>>>,
}

impl AsyncRead for QueuedReader {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let this = &mut *self;
        if this.reader.buffer().is_empty() {
            let arrived = ready!(Pin::new(&mut this.reader).poll_fill_buf(context))?;
            if arrived.is_empty() {
                // The other end has closed the connection.
                return Poll::Ready(Ok(()));
            }
            let wait = this.processor.enqueue();
            this.waiting = (!wait.is_zero()).then(|| Box::pin(sleep(wait)));
        }
        if let Some(waiting) = &mut this.waiting {
            ready!(waiting.as_mut().poll(context));
            this.waiting = None;
        }
        Pin::new(&mut this.reader).poll_read(context, buffer)
    }
}

/// The network of a server. Requests and answers to it wait for its processor.
pub(crate) struct ServerNetwork {
    pub(crate) network: Arc<dyn Network>,
    pub(crate) processor: Processor,
}

#[async_trait]
impl Network for ServerNetwork {
    async fn listen(&self, address: SocketAddr) -> io::Result<Box<dyn Listener>> {
        Ok(Box::new(ServerListener {
            listener: self.network.listen(address).await?,
            processor: self.processor.clone(),
        }))
    }

    async fn connect(&self, address: &str) -> io::Result<Connection> {
        let connection = self.network.connect(address).await?;
        Ok(self.processor.connection(connection))
    }
}

struct ServerListener {
    listener: Box<dyn Listener>,
    processor: Processor,
}

#[async_trait]
impl Listener for ServerListener {
    async fn accept(&self) -> io::Result<Connection> {
        let connection = self.listener.accept().await?;
        Ok(self.processor.connection(connection))
    }

    fn address(&self) -> SocketAddr {
        self.listener.address()
    }
}
