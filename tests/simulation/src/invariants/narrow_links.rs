//! Slow is not dead: over narrow links, a large write holds up other writes only for about the time that its bytes need.

use std::time::Duration;

use crate::evidence::{Evidence, LargeWrite, Notes};
use crate::faults::Planned;

/// A follower may pass the write on, the leader replicates it, and other messages share the link.
const CROSSINGS_MAX: u64 = 3;
/// For an election, and for the small write.
const SLACK: Duration = Duration::from_secs(3);
/// The time that the servers may need to recover from an earlier fault.
const RECOVERY: Duration = Duration::from_secs(5);

pub(super) fn check(_: &Evidence, notes: &Notes) -> Result<(), String> {
    for LargeWrite { bytes, sent, passed } in &notes.large_writes {
        let meanwhile = notes
            .faults
            .iter()
            .filter(|planned| planned.from <= *passed && planned.to >= *sent);
        let Some(rate) = meanwhile
            .filter_map(|planned| planned.fault.bytes_per_second())
            .min()
        else {
            continue;
        };
        let deadline = *sent + SLACK + Duration::from_millis(CROSSINGS_MAX * bytes * 1_000 / rate);
        let disturbs = |planned: &Planned| {
            // The others get over a server that stays dead.
            let end = if planned.to == Duration::MAX {
                planned.from
            } else {
                planned.to
            };
            planned.fault.bytes_per_second().is_none() && planned.from <= deadline && end + RECOVERY >= *sent
        };
        if *passed > deadline && !notes.faults.iter().any(disturbs) {
            return Err(format!(
                "{bytes} bytes were sent at {sent:?}, over links with at least {rate} bytes a second; the next write passed at \
                 {passed:?}, and should have by {deadline:?}"
            ));
        }
    }
    Ok(())
}
