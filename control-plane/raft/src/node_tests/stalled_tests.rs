//! A server that takes in a large message slowly holds up neither the others nor its own heartbeats. The message is held by
//! the test in its middle, so nothing here depends on how fast anything is.

use std::pin::Pin;
use std::task::{Context, Poll, Waker};

use bosun_host::{Connection, Listener, Network};
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::watch;
use tokio::time::Instant;

use super::*;

/// How many bytes a connection may carry before the gate holds it: many heartbeats, but only a fraction of [`LARGE`].
const PASSING: u64 = 256 << 10;
/// A number of commands that together take more than a megabyte.
const LARGE: u64 = 100_000;

/// Holds what is sent to one address on connections that have carried much, while it is closed.
#[derive(Clone)]
struct Gate(Arc<GateState>);

struct GateState {
    network: Arc<dyn Network>,
    /// The address whose connections are held; `None` while the gate is open.
    closed_to: Mutex<Option<String>>,
    waiting: Mutex<Vec<Waker>>,
    /// How often something was held.
    held: watch::Sender<u64>,
}

impl Gate {
    fn new() -> (Self, Host) {
        let gate = Self(Arc::new(GateState {
            network: Host::system().network,
            closed_to: Mutex::default(),
            waiting: Mutex::default(),
            held: watch::Sender::new(0),
        }));
        let host = Host {
            network: Arc::new(gate.clone()),
            ..Host::system()
        };
        (gate, host)
    }

    fn close_to(&self, address: SocketAddr) {
        *self.closed_to() = Some(address.to_string());
    }

    fn open(&self) {
        *self.closed_to() = None;
        let waiting = std::mem::take(&mut *self.waiting());
        waiting.into_iter().for_each(Waker::wake);
    }

    async fn has_held(&self) {
        let mut held = self.0.held.subscribe();
        timeout(TEST_TIMEOUT, held.wait_for(|times| *times > 0))
            .await
            .expect("a large message is sent")
            .expect("the gate is there");
    }

    fn closed_to(&self) -> parking_lot::MutexGuard<'_, Option<String>> {
        self.0.closed_to.lock()
    }

    fn waiting(&self) -> parking_lot::MutexGuard<'_, Vec<Waker>> {
        self.0.waiting.lock()
    }
}

#[tonic::async_trait]
impl Network for Gate {
    async fn listen(&self, address: SocketAddr) -> std::io::Result<Box<dyn Listener>> {
        self.0.network.listen(address).await
    }

    async fn connect(&self, address: &str) -> std::io::Result<Connection> {
        let stream = self.0.network.connect(address).await?;
        let peer = stream.peer().clone();
        let gated = Gated {
            stream,
            address: address.to_owned(),
            sent: 0,
            gate: self.clone(),
        };
        Ok(Connection::new(gated, peer))
    }
}

struct Gated {
    stream: Connection,
    address: String,
    sent: u64,
    gate: Gate,
}

impl AsyncRead for Gated {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<std::io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(context, buffer)
    }
}

impl AsyncWrite for Gated {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<std::io::Result<usize>> {
        if self.sent > PASSING {
            let closed_to = self.gate.closed_to();
            if closed_to.as_ref() == Some(&self.address) {
                self.gate.waiting().push(context.waker().clone());
                self.gate.0.held.send_modify(|times| *times += 1);
                return Poll::Pending;
            }
        }
        let written = Pin::new(&mut self.stream).poll_write(context, bytes);
        if let Poll::Ready(Ok(count)) = written {
            self.sent += count as u64;
        }
        written
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<std::io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<std::io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

/// Times that no busy machine exceeds. All servers share the thread of the test, and a large message occupies it for longer
/// than the usual election timeout.
fn with_long_timeouts(settings: RaftSettings) -> RaftSettings {
    RaftSettings {
        heartbeat: Duration::from_millis(500),
        // Nobody could sit through these within the test.
        election_timeout_min: Duration::from_mins(10),
        election_timeout_max: Duration::from_mins(20),
        ..settings
    }
}

/// Three servers with [`with_long_timeouts`] settings. The first one leads from the beginning to the end.
async fn start_with_long_timeouts(host: Host, settings: fn(RaftSettings) -> RaftSettings) -> Cluster {
    let cluster = Cluster::start_on(host, settings).await;
    let first = &cluster.running[&1].node.inner.raft;
    first.trigger().elect(false).await.unwrap();
    cluster
}

/// While the gate holds a message to `slow`: writes are acknowledged, and `slow` answers heartbeats that were sent meanwhile.
/// So it has no reason to start an election.
async fn goes_on(cluster: &Cluster, gate: &Gate, slow: u64, numbers: std::ops::Range<u64>) {
    gate.has_held().await;
    let held_at = Instant::now();
    let node = &cluster.running[&cluster.leader().await].node;
    for number in numbers {
        cluster.propose(number).await;
    }
    loop {
        let members = node.members();
        let heard = members.find(slow).and_then(|member| member.heard);
        if heard.is_some_and(|ago| ago < held_at.elapsed()) {
            break;
        }
        assert!(
            held_at.elapsed() < TEST_TIMEOUT,
            "server {slow} is not heard: {heard:?}"
        );
        sleep(Duration::from_millis(1)).await;
    }
}

#[tokio::test]
async fn a_large_snapshot_on_its_way_holds_up_nobody() {
    let (gate, host) = Gate::new();
    let mut cluster = start_with_long_timeouts(host, |settings| RaftSettings {
        storage: StorageLimits {
            snapshot_after_entries: 20,
            log_segment_bytes: 4 << 10,
            ..StorageLimits::default()
        },
        ..with_long_timeouts(settings)
    })
    .await;
    cluster.propose_all(0..LARGE).await;
    let away = if cluster.leader().await == 3 { 2 } else { 3 };
    cluster.stop(away).await;
    let mut written = LARGE;
    let deadline = Instant::now() + TEST_TIMEOUT;
    while cluster.running[&cluster.leader().await]
        .node
        .status()
        .purged_index
        <= Some(10)
    {
        assert!(Instant::now() < deadline, "the log is not cut");
        cluster.propose(written).await;
        written += 1;
    }
    gate.close_to(cluster.addresses[&away]);
    cluster.restart(away).await;
    goes_on(&cluster, &gate, away, written..written + 50).await;
    gate.open();
    cluster.converge(written + 50).await;
}

#[tokio::test]
async fn a_large_entry_on_its_way_holds_up_nobody() {
    let (gate, host) = Gate::new();
    let cluster = start_with_long_timeouts(host, with_long_timeouts).await;
    cluster.propose(0).await;
    cluster.converge(1).await;
    let leader = cluster.leader().await;
    let slow = (1..=3).find(|id| *id != leader).unwrap();
    gate.close_to(cluster.addresses[&slow]);
    cluster.propose_all(1..LARGE).await;
    goes_on(&cluster, &gate, slow, LARGE..LARGE + 50).await;
    gate.open();
    cluster.converge(LARGE + 50).await;
}
