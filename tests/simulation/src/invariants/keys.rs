//! A key starts one Job, however often its request is sent, and although the Job is deleted. The name of a Job stands for its key.

use std::collections::BTreeMap;
use std::time::Duration;

use bosun_proto::Kind;

use crate::evidence::{Evidence, Notes};
use crate::faults::Fault;
use crate::workload::keys::NAMESPACE;

/// While all servers run, and can write to their disks.
pub(super) fn check(_: &Evidence, notes: &Notes) -> Result<(), String> {
    check_across(notes, Between::Nothing)
}

pub(super) fn check_across_failure(_: &Evidence, notes: &Notes) -> Result<(), String> {
    check_across(notes, Between::ServerFailure)
}

/// The backup is younger than the first Job.
pub(super) fn check_across_restore(_: &Evidence, notes: &Notes) -> Result<(), String> {
    check_across(notes, Between::Restore)
}

/// The worst that has happened between two starts of a Job. Each case is an invariant of its own, so that the sweep can leave one out.
#[derive(PartialEq, Eq)]
enum Between {
    Nothing,
    /// A server has died, or its disk was full.
    ServerFailure,
    Restore,
}

fn between(notes: &Notes, first: Duration, second: Duration) -> Between {
    let mut faults = notes
        .faults
        .iter()
        .filter(|planned| planned.from <= second && planned.to >= first);
    let is_server_failure = |fault: &Fault| {
        matches!(
            fault,
            Fault::PowerCut(machine) | Fault::Kill(machine) | Fault::NewDisk(machine) | Fault::Damage(machine, _) | Fault::FullDisk(machine, _)
                if machine.starts_with("server")
        )
    };
    if notes
        .restored
        .is_some_and(|restored| (first..=second).contains(&restored))
    {
        Between::Restore
    } else if faults.any(|planned| is_server_failure(&planned.fault)) {
        Between::ServerFailure
    } else {
        Between::Nothing
    }
}

/// Watchers may miss a Job, and `Jobs.Run` does not say whether it has created one. So both the watched Jobs and the answers count.
fn check_across(notes: &Notes, wanted: Between) -> Result<(), String> {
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
            if let Some(first) = first_starts
                .insert(job, at)
                .filter(|first| between(notes, **first, *at) == wanted)
            {
                return Err(format!(
                    "the key of {job} has started a Job at {first:?}, and another at {at:?}"
                ));
            }
        }
    }
    Ok(())
}
