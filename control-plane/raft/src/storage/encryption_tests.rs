//! The files of whole nodes that encrypt them.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bosun_host::{Host, Workers};
use bosun_host_testing::{SimulatedDisk, TaskWorkers, host_with};
use bosun_identity::DataKeys;
use futures::future::BoxFuture;
use tokio::time::{sleep, timeout};

use crate::test_machine::{Seen, TestMachine, entry, server, settings};
use crate::{MembershipChange, RaftNode, StartError};

/// In paused time.
const TEST_TIMEOUT: Duration = Duration::from_mins(1);

/// The workers of a machine that has no thread left when the snapshots are listed for the first time.
#[derive(Default)]
struct BusyWorkers {
    has_failed: AtomicBool,
}

impl Workers for BusyWorkers {
    fn spawn(&self, name: &str, work: BoxFuture<'static, ()>) -> io::Result<()> {
        if name == "snapshot-list" && !self.has_failed.swap(true, Ordering::Relaxed) {
            return Err(io::ErrorKind::WouldBlock.into());
        }
        TaskWorkers.spawn(name, work)
    }
}

/// Starts the server on this disk, and waits until it leads.
async fn start(disk: &SimulatedDisk, keys: &DataKeys) -> Result<(RaftNode<TestMachine>, Seen), StartError> {
    start_on(host_with(disk), keys).await
}

async fn start_on(host: Host, keys: &DataKeys) -> Result<(RaftNode<TestMachine>, Seen), StartError> {
    let (machine, seen) = TestMachine::new();
    let node = RaftNode::start(settings(keys), host, machine).await?;
    let mut leadership = node.leadership();
    let leads = leadership.wait_for(|leadership| leadership.leader);
    drop(timeout(TEST_TIMEOUT, leads).await);
    Ok((node, seen))
}

/// Has the membership say which keys the server has.
async fn tell(node: &RaftNode<TestMachine>, keys: &DataKeys) {
    let change = MembershipChange::Update {
        server_id: 1,
        server: server(keys),
    };
    node.change_members(&node.members(), change).await.unwrap();
}

/// Takes a snapshot, and waits until it is done.
async fn snapshot(node: &RaftNode<TestMachine>) {
    let before = node.status().snapshot_index;
    node.snapshot().await.unwrap();
    while node.status().snapshot_index == before {
        sleep(Duration::from_millis(1)).await;
    }
}

/// Writes an entry, after which the server looks at its files again.
async fn write(node: &RaftNode<TestMachine>) {
    node.propose(entry([0])).await.unwrap();
    sleep(Duration::from_secs(1)).await;
}

/// A command whose bytes on the disk are this word.
fn command(word: [u8; 8]) -> u64 {
    u64::from_le_bytes(word)
}

#[tokio::test(start_paused = true)]
async fn a_log_that_begins_plain_goes_on_encrypted() {
    let disk = SimulatedDisk::new();
    let keys = DataKeys::generate().unwrap();
    let (plain, secret) = (*b"harmless", *b"sesame42");
    let (node, _) = start(&disk, &DataKeys::default()).await.unwrap();
    node.propose(entry([command(plain)])).await.unwrap();
    node.shutdown().await;
    assert!(!disk.files_with(&plain).is_empty());

    let (node, _) = start(&disk, &keys).await.unwrap();
    tell(&node, &keys).await;
    node.propose(entry([command(secret)])).await.unwrap();
    snapshot(&node).await;
    node.shutdown().await;
    assert_eq!(disk.files_with(&secret), Vec::<&Path>::new());

    let (node, seen) = start(&disk, &keys).await.unwrap();
    node.barrier().await.unwrap();
    assert_eq!(*seen.lock(), [command(plain), command(secret)]);
    node.shutdown().await;
}

#[tokio::test(start_paused = true)]
async fn plain_text_disappears_soon_after_the_change_over() {
    let disk = SimulatedDisk::new();
    let plain = *b"harmless";
    let (node, _) = start(&disk, &DataKeys::default()).await.unwrap();
    node.propose(entry([command(plain)])).await.unwrap();
    snapshot(&node).await;
    node.propose(entry([command(plain)])).await.unwrap();
    node.shutdown().await;

    let keys = DataKeys::generate().unwrap();
    let (node, seen) = start(&disk, &keys).await.unwrap();
    tell(&node, &keys).await;
    for _ in 0..20 {
        write(&node).await;
    }
    assert_eq!(disk.files_with(&plain), Vec::<&Path>::new());
    assert_eq!(seen.lock()[..2], [command(plain); 2]);
    // From then on, snapshots are made as seldom as before.
    let made = node.status().snapshot_index;
    for _ in 0..10 {
        write(&node).await;
    }
    assert_eq!(node.status().snapshot_index, made);
    assert_eq!(node.only_data_key(), None);
    sleep(Duration::from_mins(10)).await;
    write(&node).await;
    assert_eq!(node.only_data_key(), Some(1));
    node.shutdown().await;
}

#[tokio::test(start_paused = true)]
async fn snapshots_that_could_not_be_listed_are_listed_again() {
    let disk = SimulatedDisk::new();
    let plain = *b"harmless";
    let (node, _) = start(&disk, &DataKeys::default()).await.unwrap();
    node.propose(entry([command(plain)])).await.unwrap();
    snapshot(&node).await;
    node.shutdown().await;

    let keys = DataKeys::generate().unwrap();
    let host = Host {
        workers: Arc::new(BusyWorkers::default()),
        ..host_with(&disk)
    };
    let (node, _) = start_on(host, &keys).await.unwrap();
    tell(&node, &keys).await;
    for _ in 0..20 {
        write(&node).await;
    }
    assert_eq!(disk.files_with(&plain), Vec::<&Path>::new());
    node.shutdown().await;
}

#[tokio::test(start_paused = true)]
async fn a_server_without_the_key_of_an_entry_stops_and_names_the_way_out() {
    let disk = SimulatedDisk::new();
    let keys = DataKeys::generate().unwrap();
    let (node, _) = start(&disk, &keys).await.unwrap();
    node.propose(entry([1])).await.unwrap();
    node.shutdown().await;
    for other in [DataKeys::default(), DataKeys::generate().unwrap()] {
        let disk = disk.fork();
        let why = match start(&disk, &other).await {
            Ok((node, _)) => timeout(TEST_TIMEOUT, node.failed()).await.unwrap(),
            Err(error) => error.to_string(),
        };
        for needed in ["data key 1", "Copy the file keyring", "nothing is lost"] {
            assert!(why.contains(needed), "no {needed:?} in: {why}");
        }
        assert!(!why.contains("io::"), "{why}");
    }
    let (node, seen) = start(&disk, &keys).await.unwrap();
    node.barrier().await.unwrap();
    assert_eq!(*seen.lock(), [1]);
    node.shutdown().await;
}
