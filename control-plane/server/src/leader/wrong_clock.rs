//! Hands the lead over while the wall clock of this server disagrees with the majority.
//!
//! Nothing depends on its success: the server goes by the time of the majority meanwhile ([`bosun_raft::Clocks`]). But it knows that time
//! less exactly than the others do, and forgets it at a restart.

use std::time::Duration;

use bosun_raft::{ClockVerdict, Member, Members, ServerId};
use tokio::time::sleep;

use crate::replica::Replica;

/// The pause between two checks.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The clock must be wrong at this many checks in a row. If all clocks are set together, each seems wrong until the others were read again.
const CHECKS: u32 = 3;
/// The successor has answered within this time, ...
const HEARD_WITHIN: Duration = Duration::from_secs(1);
/// ... and lacks at most this many entries.
const ENTRIES_BEHIND_MAX: u64 = 16;

/// Runs until the caller drops it.
pub(super) async fn hand_over(replica: &Replica) {
    let raft = replica.raft();
    let mut wrong_checks = 0_u32;
    loop {
        sleep(CHECK_INTERVAL).await;
        let is_wrong = matches!(raft.clocks().now().1, ClockVerdict::Wrong { .. });
        wrong_checks = if is_wrong {
            wrong_checks.saturating_add(1)
        } else {
            0
        };
        if wrong_checks < CHECKS {
            continue;
        }
        let members = raft.members();
        if let Some(successor) = successor(&members, |voter| raft.clocks().is_right_on(voter)) {
            tracing::warn!(successor = %successor.server, "handing the lead over, because the clock of this server is wrong");
            wrong_checks = 0;
            // It fails only when the server stops.
            drop(raft.transfer_leader(successor.server_id).await);
        }
    }
}

/// The voter with the longest log among those that have a right clock and can lead at once.
fn successor(members: &Members, has_right_clock: impl Fn(ServerId) -> bool) -> Option<&Member> {
    let can_lead = |voter: &&Member| {
        let is_current = |index: u64| members.last_index.saturating_sub(index) <= ENTRIES_BEHIND_MAX;
        has_right_clock(voter.server_id)
            && voter.heard.is_some_and(|ago| ago <= HEARD_WITHIN)
            && voter.matched_index.is_some_and(is_current)
    };
    members
        .voters()
        .filter(can_lead)
        .max_by_key(|voter| voter.matched_index)
}
