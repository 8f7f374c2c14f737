//! A server that is gone costs the others little, and one that is far away is reached.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use super::*;

/// Enough to take longer than many attempts on loopback.
const ENTRIES: u64 = 300;
/// Twice the rate of heartbeats. A busy machine takes longer for the entries, and so makes more of these attempts.
const TIMED_ATTEMPTS_PER_SECOND: u64 = 40;

#[tokio::test]
async fn a_dead_peer_costs_no_busy_loop() {
    let dialled = Arc::new(AtomicU64::new(0));
    let network = Counting {
        network: Host::system().network,
        dialled: Arc::clone(&dialled),
    };
    let host = Host {
        network: Arc::new(network),
        ..Host::system()
    };
    let mut cluster = Cluster::start_on(host, |settings| settings).await;
    cluster.propose(0).await;
    cluster.converge(1).await;
    let leader = cluster.leader().await;
    cluster.stop((1..=3).find(|id| *id != leader).unwrap()).await;
    cluster.propose(1).await;
    let (before, begin) = (dialled.load(Ordering::Relaxed), tokio::time::Instant::now());
    for entry in 2..2 + ENTRIES {
        cluster.propose(entry).await;
    }
    let attempts = dialled.load(Ordering::Relaxed) - before;
    // Heartbeats go by time, and entries share attempts with a growing back-off; a loop without a pause makes many for each.
    let by_time = TIMED_ATTEMPTS_PER_SECOND * begin.elapsed().as_secs();
    assert!(
        attempts < ENTRIES / 2 + by_time,
        "{attempts} attempts while {ENTRIES} entries were agreed on"
    );
}

/// The real network, counting attempts to connect.
struct Counting {
    network: Arc<dyn bosun_host::Network>,
    dialled: Arc<AtomicU64>,
}

#[tonic::async_trait]
impl bosun_host::Network for Counting {
    async fn listen(&self, address: SocketAddr) -> std::io::Result<Box<dyn bosun_host::Listener>> {
        self.network.listen(address).await
    }

    async fn connect(&self, address: &str) -> std::io::Result<bosun_host::Connection> {
        self.dialled.fetch_add(1, Ordering::Relaxed);
        self.network.connect(address).await
    }
}

/// The handshakes of the dead leader's agents may take longer than their leases last.
#[tokio::test]
async fn a_new_leader_commits_without_a_new_connection() {
    let network = Arc::new(Crowded::default());
    let host = Host {
        network: network.clone(),
        ..Host::system()
    };
    let mut cluster = Cluster::start_on(host, |settings| settings).await;
    cluster.propose(0).await;
    cluster.converge(1).await;
    let deadline = Instant::now() + TEST_TIMEOUT;
    for (id, member) in &cluster.running {
        while !(1..=3).all(|other| other == *id || member.node.inner.peers.is_connected_to(other)) {
            assert!(Instant::now() < deadline, "server {id} lacks a connection");
            sleep(Duration::from_millis(1)).await;
        }
    }
    let leader = cluster.leader().await;
    network.is_full.store(true, Ordering::Relaxed);
    cluster.stop(leader).await;
    cluster.propose(1).await;
    cluster.converge(2).await;
}

/// The real network. Once it is full, attempts to connect never end.
#[derive(Default)]
struct Crowded {
    is_full: AtomicBool,
}

#[tonic::async_trait]
impl bosun_host::Network for Crowded {
    async fn connect(&self, address: &str) -> std::io::Result<bosun_host::Connection> {
        if self.is_full.load(Ordering::Relaxed) {
            return std::future::pending().await;
        }
        Host::system().network.connect(address).await
    }
}

/// Each late answer to a heartbeat began a new connection, which then was late, too.
#[tokio::test]
async fn servers_that_connect_slowly_form_a_cluster() {
    let host = Host {
        network: Arc::new(Slow(Host::system().network)),
        ..Host::system()
    };
    let cluster = Cluster::start_on(host, |settings| settings).await;
    // Nothing is written: the lead may change until all connections are there, and an entry is lost by that.
    for member in cluster.running.values() {
        until(&member.node, |leadership| leadership.current.is_some()).await;
    }
}

/// The real network. Connecting takes longer than servers wait for an answer, as by TLS to another continent.
struct Slow(Arc<dyn bosun_host::Network>);

#[tonic::async_trait]
impl bosun_host::Network for Slow {
    async fn listen(&self, address: SocketAddr) -> std::io::Result<Box<dyn bosun_host::Listener>> {
        self.0.listen(address).await
    }

    async fn connect(&self, address: &str) -> std::io::Result<bosun_host::Connection> {
        let _distance = timeout(Duration::from_millis(200), std::future::pending::<()>()).await;
        self.0.connect(address).await
    }
}
