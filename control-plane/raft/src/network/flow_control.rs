//! When the leader sends the next request to a follower.
//!
//! Each request costs both servers about as much as several commands, and the follower a write to its disk. So a follower gets one request
//! at a time, with all entries that have gathered meanwhile.
//!
//! Fencing needs that, too. The library takes an answer for the answer to every request so far that ends with the same entry. So a late
//! answer could count for a request without entries that was just made, and a leader that was replaced would be certain of its majority.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::{Stream, StreamExt, stream};
use openraft::raft::AppendEntriesRequest;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, timeout_at};

use crate::types::{ServerId, Types};

/// How long a request that only says what is committed waits for an entry, which says that as well.
const COMMIT_WAIT: Duration = Duration::from_millis(1);
/// The pause after the answer of a follower that was not needed for the majority. Its state is this much older. If a faster one fails,
/// one commit takes this much longer.
const SPARE_PAUSE: Duration = Duration::from_millis(2);

/// The requests after the first one. `turns` has a pause for each answer that the library has taken in.
pub(crate) fn one_at_a_time(
    requests: impl Stream<Item = AppendEntriesRequest<Types>> + Unpin,
    turns: mpsc::Receiver<Duration>,
) -> impl Stream<Item = AppendEntriesRequest<Types>> {
    stream::unfold((requests.fuse(), turns), |(mut requests, mut turns)| async move {
        let pause = turns.recv().await?;
        if !pause.is_zero() {
            sleep(pause).await;
        }
        let mut request = requests.next().await?;
        let deadline = Instant::now() + COMMIT_WAIT;
        while request.entries.is_empty()
            && let Ok(Some(later)) = timeout_at(deadline, requests.next()).await
        {
            request = later;
        }
        Some((request, (requests, turns)))
    })
}

/// The last entry that each follower has said it has. It only decides about pauses, so it may be outdated.
#[derive(Default)]
pub(crate) struct FollowerProgress(BTreeMap<ServerId, u64>);

impl FollowerProgress {
    /// Notes that a follower has the log up to `index`. Returns the pause before its next request. `servers` includes the leader.
    pub(crate) fn note(&mut self, follower: ServerId, index: u64, servers: usize) -> Duration {
        let has_advanced = self.0.insert(follower, index) != Some(index);
        let others = self.0.iter().filter(|(other, _)| **other != follower);
        let faster = others.filter(|(_, reached)| **reached >= index).count();
        if has_advanced && faster >= (servers / 2).max(1) {
            SPARE_PAUSE
        } else {
            Duration::ZERO
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;
    use futures::channel::mpsc::unbounded;

    use super::*;
    use crate::types::{Entry, LeaderId, LogId, Payload, Vote};

    /// A request that says that entry `committed` is committed, with the next one or without.
    fn request(committed: u64, entries: u64) -> AppendEntriesRequest<Types> {
        let log_id = |index| LogId::new(LeaderId { term: 1, node_id: 1 }, index);
        let entry = |place| Entry {
            log_id: log_id(committed + place),
            payload: Payload::Blank,
        };
        AppendEntriesRequest {
            vote: Vote::new_committed(1, 1),
            prev_log_id: Some(log_id(committed)),
            entries: (1..=entries).map(entry).collect(),
            leader_commit: Some(log_id(committed)),
        }
    }

    #[tokio::test(start_paused = true)]
    async fn the_library_makes_no_request_while_one_is_unanswered_and_a_commit_rides_with_the_next_entry() {
        let (library, made) = unbounded();
        let (turn, turns) = mpsc::channel(1);
        let mut sent = Box::pin(
            one_at_a_time(made, turns)
                .map(|request| (request.prev_log_id.unwrap().index, request.entries.len())),
        );
        for (committed, entries) in [(5, 0), (5, 1), (6, 0)] {
            library.unbounded_send(request(committed, entries)).unwrap();
        }
        assert!(sent.next().now_or_never().is_none());
        assert_eq!(library.len(), 3);
        let start = Instant::now();
        turn.send(Duration::ZERO).await.unwrap();
        assert_eq!(
            (sent.next().await, start.elapsed()),
            (Some((5, 1)), Duration::ZERO)
        );
        assert!(sent.next().now_or_never().is_none());
        assert_eq!(library.len(), 1);
        turn.send(SPARE_PAUSE).await.unwrap();
        assert_eq!(
            (sent.next().await, start.elapsed()),
            (Some((6, 0)), SPARE_PAUSE + COMMIT_WAIT)
        );
    }

    #[test]
    fn only_a_follower_that_the_majority_did_not_need_pauses() {
        let mut progress = FollowerProgress::default();
        for (follower, index, servers, pauses) in [
            (2, 7, 3, false),
            (3, 7, 3, true),
            // It was only told what is committed.
            (2, 7, 3, false),
            // The faster one has failed.
            (3, 8, 3, false),
            (4, 8, 5, false),
            (5, 8, 5, true),
        ] {
            let pause = progress.note(follower, index, servers);
            assert_eq!(!pause.is_zero(), pauses, "{follower} at {index}");
        }
    }
}
