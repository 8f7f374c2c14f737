//! Linearizable reads. Readers that wait at the same time share one question to the leader.

use std::time::Duration;

use bosun_raft::{RaftNode, ReadError, change_before};
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

use super::ReplicatedState;

/// Readers that may wait. Beyond this, callers wait.
const READERS_WAITING_MAX: usize = 8_192;
/// How long to look for a leader: several elections on an idle machine.
const LEADER_SEARCH_MAX: Duration = Duration::from_secs(1);
/// The pause before the next attempt. A change of leader ends it early.
const RETRY_PAUSE: Duration = Duration::from_millis(20);

type ReaderWaiting = oneshot::Sender<Result<(), ReadError>>;

/// Brings readers up to date, in groups. Cheap to clone.
#[derive(Clone)]
pub(super) struct Reads {
    queue: mpsc::Sender<ReaderWaiting>,
}

impl Reads {
    pub(super) fn start(raft: RaftNode<ReplicatedState>) -> Self {
        let (queue, waiting) = mpsc::channel(READERS_WAITING_MAX);
        bosun_host::spawn(rounds(raft, waiting));
        Self { queue }
    }

    /// Returns when the state contains everything that was acknowledged before the call.
    pub(super) async fn linearizable_read(&self) -> Result<(), ReadError> {
        let (answer, outcome) = oneshot::channel();
        let stopped = || ReadError::Stopped {
            reason: "it is shutting down".into(),
        };
        self.queue.send(answer).await.map_err(|_| stopped())?;
        outcome.await.map_err(|_| stopped())?
    }
}

/// Readers that arrive during a round wait for the next one, because the leader may already have answered this one.
async fn rounds(raft: RaftNode<ReplicatedState>, mut waiting: mpsc::Receiver<ReaderWaiting>) {
    let mut readers = Vec::new();
    while waiting.recv_many(&mut readers, READERS_WAITING_MAX).await > 0 {
        let outcome = round(&raft).await;
        for reader in readers.drain(..) {
            // The reader may have given up.
            drop(reader.send(outcome.clone()));
        }
    }
}

async fn round(raft: &RaftNode<ReplicatedState>) -> Result<(), ReadError> {
    let deadline = Instant::now() + LEADER_SEARCH_MAX;
    let mut leadership = raft.leadership();
    loop {
        leadership.mark_unchanged();
        let error = match raft.linearizable_read().await {
            Ok(()) => return Ok(()),
            Err(error @ (ReadError::Stopped { .. } | ReadError::Behind { .. })) => return Err(error),
            Err(error) => error,
        };
        if Instant::now() >= deadline {
            return Err(error);
        }
        let pause = deadline.min(Instant::now() + RETRY_PAUSE);
        // The leader is looked up again, whatever has ended the pause.
        change_before(&mut leadership, pause).await;
    }
}
