//! The state machine as the library drives it: what it cannot read, and what takes long.

use std::io::{self, Read};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, mpsc};
use std::time::Duration;

use bosun_host::{Clock, Host, WallTime};
use bosun_identity::DataKeys;
use bosun_proto::log::Entry;
use futures::{FutureExt, stream};
use openraft::storage::RaftStateMachine;
use openraft::vote::RaftLeaderId;
use prost::Message as _;
use tokio::time::{Instant, timeout};

use super::machine::{OpenraftMachine, share};
use super::storage::encryption::Encryption;
use super::storage::snapshots::Snapshots;
use super::test_machine::{TestMachine, UNREADABLE, entry};
use super::types::{self, LeaderId, LogId, Payload, SnapshotMeta};
use super::{ProposeError, RaftNode, RaftSettings, ServerAddress, SnapshotEncoder, StateMachine};

/// Long enough for a loaded machine; a test that waits this long fails.
const TEST_TIMEOUT: Duration = Duration::from_secs(20);

#[tokio::test]
async fn an_entry_that_cannot_be_read_stops_the_node_with_the_way_out() {
    let directory = tempfile::tempdir().unwrap();
    let settings = || RaftSettings::single(1, ServerAddress::default(), directory.path());
    let start = async || {
        let (machine, seen) = TestMachine::new();
        (RaftNode::start(settings(), Host::system(), machine).await, seen)
    };
    let (node, _) = start().await;
    let node = node.unwrap();
    let mut leadership = node.leadership();
    timeout(TEST_TIMEOUT, leadership.wait_for(|leadership| leadership.leader))
        .await
        .unwrap()
        .unwrap();
    node.propose(entry([1])).await.unwrap();
    let refusal = timeout(TEST_TIMEOUT, node.propose(entry([UNREADABLE])))
        .await
        .unwrap();
    assert!(
        matches!(refusal, Err(ProposeError::Stopped { .. })),
        "{refusal:?}"
    );
    let why = timeout(TEST_TIMEOUT, node.failed()).await.unwrap();
    for part in [
        "cannot be read",
        "a word of the future",
        "newer bosun",
        "nothing is lost",
    ] {
        assert!(why.contains(part), "no {part:?} in: {why}");
    }
    node.shutdown().await;
    // Nor does it go on by being started again.
    let (node, seen) = start().await;
    let why = match node {
        Ok(node) => timeout(TEST_TIMEOUT, node.failed()).await.unwrap(),
        Err(error) => error.to_string(),
    };
    assert!(why.contains("newer bosun"), "{why}");
    assert!(!seen.lock().contains(&UNREADABLE));
}

/// A machine that takes as long to read a snapshot or apply an entry as the test likes.
struct Slow(mpsc::Receiver<()>);

impl StateMachine for SlowMachine {
    type Outcome = ();

    fn apply(&mut self, _entry: Entry) -> io::Result<Vec<()>> {
        self.restore(&mut io::empty()).map(|()| Vec::new())
    }

    fn snapshot(&self) -> SnapshotEncoder {
        Box::new(|target| target.write_all(b"state"))
    }

    fn restore(&mut self, _content: &mut dyn Read) -> io::Result<()> {
        let Slow(go_on) = self.0.get_mut();
        go_on.recv_timeout(TEST_TIMEOUT).map_err(io::Error::other)
    }
}

/// A receiver is not `Sync` by itself.
struct SlowMachine(parking_lot::Mutex<Slow>);

#[tokio::test]
async fn reading_a_large_snapshot_holds_up_nobody_else() {
    let directory = tempfile::tempdir().unwrap();
    let host = Host::system();
    let encryption = Encryption::with(DataKeys::default());
    let snapshots = Snapshots::new(host.disk.clone(), directory.path().to_owned(), encryption.clone());
    let (go_on, wait) = mpsc::channel();
    let machine = SlowMachine(parking_lot::Mutex::new(Slow(wait)));
    let meta = SnapshotMeta::default();
    let snapshot = snapshots.build(meta.clone(), machine.snapshot()).unwrap();
    let mut machine = OpenraftMachine::new(host, encryption, snapshots, None, share(machine));
    // One thread runs both: if the first held it, the second would never let it go on.
    let (installed, ()) = tokio::join!(machine.install_snapshot(&meta, snapshot), async {
        tokio::task::yield_now().await;
        go_on.send(()).unwrap();
    });
    installed.unwrap();
}

/// On two processors, raft has one thread. While it applied a large entry, other servers began an election.
#[tokio::test]
async fn applying_a_large_entry_holds_up_nobody_else() {
    let (mut host, _) = bosun_host_testing::host(1, WallTime::UNIX_EPOCH);
    host.workers = bosun_host::Host::system().workers;
    let encryption = Encryption::with(DataKeys::default());
    let snapshots = Snapshots::new(host.disk.clone(), "/snapshots".into(), encryption.clone());
    let (go_on, wait) = mpsc::channel();
    let machine = SlowMachine(parking_lot::Mutex::new(Slow(wait)));
    let mut machine = OpenraftMachine::new(host, encryption, snapshots, None, share(machine));
    let large = types::Entry {
        log_id: LogId::new(LeaderId::new(1, 1), 0),
        payload: Payload::Normal(types::Proposal::stored(entry(0..10_000).encode_to_vec().into())),
    };
    let applying = tokio::spawn(async move {
        tokio::spawn(async move { go_on.send(()) });
        machine.apply(stream::iter([Ok((large, None))])).await
    });
    applying.await.unwrap().unwrap();
}

/// A clock on which a second passes between two readings.
#[derive(Default)]
struct RacingClock(AtomicU64);

impl Clock for RacingClock {
    fn wall(&self) -> WallTime {
        WallTime::UNIX_EPOCH
    }

    fn instant(&self) -> Instant {
        Instant::now() + Duration::from_secs(self.0.fetch_add(1, Ordering::Relaxed))
    }
}

#[tokio::test]
async fn applying_many_entries_holds_up_nobody_else() {
    let (mut host, _) = bosun_host_testing::host(1, WallTime::UNIX_EPOCH);
    host.clock = Arc::new(RacingClock::default());
    let encryption = Encryption::with(DataKeys::default());
    let snapshots = Snapshots::new(host.disk.clone(), "/snapshots".into(), encryption.clone());
    let mut machine = OpenraftMachine::new(host, encryption, snapshots, None, share(TestMachine::new().0));
    let entries = (0..10).map(|index| {
        let entry = types::Entry {
            log_id: LogId::new(LeaderId::new(1, 1), index),
            payload: Payload::Blank,
        };
        Ok((entry, None))
    });
    assert!(machine.apply(stream::iter(entries)).now_or_never().is_none());
}

#[tokio::test]
async fn a_server_that_catches_up_publishes_its_state_on_the_way() {
    let (host, _) = bosun_host_testing::host(1, WallTime::UNIX_EPOCH);
    let encryption = Encryption::with(DataKeys::default());
    let snapshots = Snapshots::new(host.disk.clone(), "/snapshots".into(), encryption.clone());
    let (state, seen) = TestMachine::new();
    let mut machine = OpenraftMachine::new(host, encryption, snapshots, None, share(state));
    let mut published = Vec::new();
    let entries = (0..10).map(|index| {
        published.push(seen.lock().len());
        let large = types::Entry {
            log_id: LogId::new(LeaderId::new(1, 1), index),
            payload: Payload::Normal(types::Proposal::stored(entry(0..10_000).encode_to_vec().into())),
        };
        Ok((large, None))
    });
    machine.apply(stream::iter(entries)).await.unwrap();
    assert!(published[9] >= 50_000, "{published:?}");
}
