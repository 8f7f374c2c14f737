//! Keeps a server from starting an election while it is still applying what it knows to be committed.
//!
//! Raft only compares logs. A server that has just returned has the whole log long before it has applied it, and could do nothing as the
//! leader until then. It still votes, so the other servers can elect one of themselves. If its log is the longest, there is no leader until it
//! has caught up, and agents extend their leases as in any election.

use std::sync::Arc;
use std::time::Duration;

use bosun_host::Clock;
use openraft::Raft;
use openraft::rt::WatchReceiver;
use tokio::time::{Instant, sleep};

use super::machine::OpenraftMachine;
use super::types::Types;

/// The shortest pause between two checks of the library's reports, which come with each entry. Much shorter than an election timeout.
const CHECK_PAUSE: Duration = Duration::from_millis(20);
/// A server that has applied nothing for this long no longer waits. After a vote, the library may apply nothing until a leader
/// appends an entry, and only this server may be able to win.
const STANDSTILL_MAX: Duration = Duration::from_secs(10);

/// Runs until the library stops.
pub(super) async fn run(raft: Raft<Types, OpenraftMachine>, clock: Arc<dyn Clock>) {
    let mut metrics = raft.metrics();
    let mut backlog = Backlog::default();
    loop {
        let [applied, committed] = {
            let metrics = metrics.borrow_and_update();
            [metrics.last_applied, metrics.local_committed].map(|id| id.map(|id| id.index))
        };
        let should_wait = backlog.should_wait(applied, committed, clock.instant());
        raft.runtime_config().elect(!should_wait);
        sleep(CHECK_PAUSE).await;
        // A standstill causes no report.
        if !should_wait && metrics.changed().await.is_err() {
            return;
        }
    }
}

/// While committed entries wait: the index that is applied, and since when.
#[derive(Default)]
struct Backlog(Option<(Option<u64>, Instant)>);

impl Backlog {
    fn should_wait(&mut self, applied: Option<u64>, committed: Option<u64>, now: Instant) -> bool {
        let unchanged = self.0.filter(|(before, _)| *before == applied);
        self.0 = (applied < committed).then(|| unchanged.unwrap_or((applied, now)));
        self.0.is_some_and(|(_, since)| now - since < STANDSTILL_MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_server_waits_while_it_is_behind_and_gets_on() {
        let (mut backlog, begin) = (Backlog::default(), Instant::now());
        for (second, applied, committed, expected) in [
            (0, 5, 5, false),
            (60, 5, 9, true),
            (69, 6, 9, true),
            (78, 6, 9, true),
            (79, 6, 9, false),
            (80, 7, 9, true),
            (81, 9, 9, false),
        ] {
            let now = begin + Duration::from_secs(second);
            let waits = backlog.should_wait(Some(applied), Some(committed), now);
            assert_eq!(waits, expected, "at {second} s");
        }
    }
}
