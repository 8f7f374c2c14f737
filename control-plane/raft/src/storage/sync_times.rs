//! How long the disk of this server takes to sync the log. Elections wait accordingly, and messages to people name a slow disk.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// A disk that takes this long for each fsync is called slow.
pub const SLOW_SYNC: Duration = Duration::from_millis(100);
/// How many of the latest syncs are remembered. One slow sync among them is no slow disk.
const SYNCS_KEPT: usize = 3;
/// A sync that has not ended counts once it has run for this long.
const RUNNING_COUNTS_AFTER: Duration = Duration::from_secs(1);

/// The times of one log.
#[derive(Default)]
pub(crate) struct SyncTimes(Mutex<Times>);

#[derive(Default)]
struct Times {
    running_since: Option<Instant>,
    latest: [Duration; SYNCS_KEPT],
    votes: VoteWrites,
}

/// The votes that this server has written to its disk, for itself or for others.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct VoteWrites {
    /// A vote is being written.
    pub(crate) is_running: bool,
    /// When the latest vote was on the disk.
    pub(crate) ended: Option<Instant>,
    /// How long that took.
    pub(crate) took: Duration,
    /// How many votes were written since this server last knew a leader.
    pub(crate) without_leader: u32,
}

impl SyncTimes {
    /// Waits for a sync of the log, and notes how long it takes.
    pub(crate) async fn time_sync<T>(&self, sync: impl Future<Output = T>) -> T {
        let begin = Instant::now();
        self.0.lock().running_since = Some(begin);
        let result = sync.await;
        let mut times = self.0.lock();
        times.running_since = None;
        times.latest.rotate_right(1);
        times.latest[0] = begin.elapsed();
        result
    }

    /// Waits until a vote is on the disk, and notes how long that takes.
    pub(crate) async fn time_vote<T>(&self, write: impl Future<Output = T>) -> T {
        let begin = Instant::now();
        self.0.lock().votes.is_running = true;
        let result = write.await;
        let mut times = self.0.lock();
        times.votes = VoteWrites {
            is_running: false,
            ended: Some(Instant::now()),
            took: begin.elapsed(),
            without_leader: times.votes.without_leader.saturating_add(1),
        };
        result
    }

    /// An election has had a winner.
    pub(crate) fn note_leader(&self) {
        self.0.lock().votes.without_leader = 0;
    }

    pub(crate) fn votes(&self) -> VoteWrites {
        self.0.lock().votes
    }

    /// For how long the present sync has run; zero if there is none.
    pub(crate) fn running(&self) -> Duration {
        let since = self.0.lock().running_since;
        since.map_or(Duration::ZERO, |since| since.elapsed())
    }

    /// How long an fsync takes at present: the shortest of the latest ones, or the one that hangs.
    pub(crate) fn usual(&self) -> Duration {
        let shortest = self.0.lock().latest.into_iter().min().unwrap_or_default();
        let hanging = Some(self.running()).filter(|running| *running >= RUNNING_COUNTS_AFTER);
        shortest.max(hanging.unwrap_or_default())
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::{sleep, timeout};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_disk_is_slow_if_several_syncs_were_or_one_hangs() {
        let times = SyncTimes::default();
        for (took, usual) in [(2, 0), (900, 0), (300, 2), (400, 300), (1, 1)] {
            times.time_sync(sleep(Duration::from_millis(took))).await;
            assert_eq!(times.usual(), Duration::from_millis(usual), "after {took} ms");
        }
        let hanging = times.time_sync(std::future::pending::<()>());
        assert!(timeout(Duration::from_secs(7), hanging).await.is_err());
        assert_eq!(times.usual(), Duration::from_secs(7));
    }
}
