//! When faults and work end, writes end: soon after everything has converged, the version of the state stands still.

use crate::evidence::{Evidence, Notes};

/// So many of the last writes are named.
const NAMED_MAX: usize = 10;

pub(super) fn check(_: &Evidence, notes: &Notes) -> Result<(), String> {
    if !notes.is_restless {
        return Ok(());
    }
    let last = notes.seen.iter().rev().take(NAMED_MAX);
    let last: Vec<String> = last
        .map(|seen| format!("{} at {:?}", seen.object.key(), seen.at))
        .collect();
    Err(format!(
        "the servers still write at {:?}; the last watched writes are {last:#?}",
        notes.end
    ))
}
