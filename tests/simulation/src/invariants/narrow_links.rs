//! Slow is not dead: over narrow links, a large write holds up other writes only for about the time that its bytes need.

use std::time::Duration;

use crate::evidence::{Evidence, LargeWrite, Notes};
use crate::faults::{Fault, Planned};

/// A follower may pass the write on, the leader replicates it, and other messages share the link.
const CROSSINGS_MAX: u64 = 3;
/// For an election, and for the small write.
const SLACK: Duration = Duration::from_secs(3);
/// So long after another fault, the servers may still be recovering from it.
const RECOVERY: Duration = Duration::from_secs(5);

pub(super) fn check(_: &Evidence, notes: &Notes) -> Result<(), String> {
    let rates = notes.faults.iter().filter_map(|planned| match planned.fault {
        Fault::Narrow(_, _, rate) => Some(rate),
        _ => None,
    });
    let Some(rate) = rates.min() else { return Ok(()) };
    for LargeWrite { bytes, sent, passed } in &notes.large_writes {
        let deadline = *sent + SLACK + Duration::from_millis(CROSSINGS_MAX * bytes * 1_000 / rate);
        let disturbs = |planned: &Planned| {
            !matches!(planned.fault, Fault::Narrow(..))
                && planned.from <= deadline
                && planned.to.saturating_add(RECOVERY) >= *sent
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
