//! A key starts one Job, however often its request is sent, and although the Job is deleted. The name of a Job stands for its key.

use std::collections::BTreeMap;
use std::time::Duration;

use bosun_proto::Kind;

use crate::evidence::{Evidence, Notes};
use crate::workload::keys::NAMESPACE;

/// In the cluster that has started the first Job.
pub(super) fn check(_: &Evidence, notes: &Notes) -> Result<(), String> {
    check_from(notes, |second| {
        notes.restored.is_none_or(|restored| second < restored)
    })
}

/// In a cluster that has begun with a backup which is younger than the first Job.
pub(super) fn check_after_restore(_: &Evidence, notes: &Notes) -> Result<(), String> {
    check_from(notes, |second| {
        notes.restored.is_some_and(|restored| second >= restored)
    })
}

/// Watchers may miss a Job, and `Jobs.Run` does not say whether it has created one. So both the watched Jobs and the answers count.
fn check_from(notes: &Notes, counts: impl Fn(Duration) -> bool) -> Result<(), String> {
    let mut first_seen = BTreeMap::new();
    for seen in &notes.seen {
        let metadata = seen.object.metadata();
        if seen.object.kind() == Kind::Job && metadata.namespace == NAMESPACE {
            first_seen
                .entry(&metadata.uid)
                .or_insert((seen.at, metadata.name.clone()));
        }
    }
    let mut watched: Vec<_> = first_seen.into_values().collect();
    watched.sort();
    for starts in [&watched, &notes.started_by_key] {
        let mut first_starts = BTreeMap::new();
        for (at, job) in starts {
            if let Some(first) = first_starts.insert(job, at).filter(|_| counts(*at)) {
                return Err(format!(
                    "the key of {job} has started a Job at {first:?}, and another at {at:?}"
                ));
            }
        }
    }
    Ok(())
}
