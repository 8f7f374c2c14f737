//! Counts how often the work of Jobs has really finished, by the journals of the nodes, and compares that with Bosun's records.

use bosun_core::kinds::job::JobOutcome;
use bosun_core::kinds::job::pods::completion_index;
use bosun_core::kinds::pod;
use bosun_proto::Resource as _;
use bosun_proto::core_v1::Pod;
use bosun_proto::records_v1::JobRecord;
use std::collections::BTreeSet;

use super::counted;
use crate::trial::history::History;
use crate::trial::report::{Finding, Status};

/// `None` if no journal shows a success of a Job with a fixed number of completions.
pub(super) fn finding(history: &History, records: &[JobRecord]) -> Option<Finding> {
    let (mut finished, mut twice, mut disagreements) = (0, 0, Vec::new());
    for record in records {
        let Some((job, wanted)) = record.metadata.as_ref().zip(record.completions) else {
            continue;
        };
        let pods: Vec<&Pod> = history
            .controlled_by(&job.uid)
            .filter_map(|seen| Some(&**Pod::from_object(&seen.object)?))
            .collect();
        let done: Vec<&Pod> = pods
            .iter()
            .copied()
            .filter(|found| has_finished(history, found))
            .collect();
        let indexes: BTreeSet<i32> = done.iter().filter_map(|found| completion_index(found)).collect();
        let wanted = usize::try_from(wanted).unwrap_or(0);
        let distinct = if indexes.is_empty() {
            done.len().min(wanted)
        } else {
            indexes.len()
        };
        let repeated = done.len() - distinct;
        finished += done.len();
        twice += repeated;
        let work = record.lost_work.clone().unwrap_or_default();
        let count = |number: i32| usize::try_from(number).unwrap_or(0);
        // The watch may have missed pods while no server answered.
        let has_seen_all = pods.len() >= count(record.attempts);
        let is_false = match record.result.as_str() {
            word if word == JobOutcome::Complete.word() => {
                has_seen_all && done.len() < count(record.succeeded).max(1).min(wanted)
            }
            word if word == JobOutcome::Failed.word() => wanted > 0 && distinct == wanted,
            _ => false,
        };
        if is_false || repeated > count(work.twice) + count(work.unknown) {
            disagreements.push(format!(
                "job/{} is recorded as {} with {} twice, but has finished {} for {}",
                job.name,
                record.result,
                work.twice,
                counted(done.len(), "time"),
                counted(wanted, "completion")
            ));
        }
    }
    let text = format!("{} finished, {twice} twice", counted(finished, "execution"));
    match disagreements.first() {
        _ if history.successes.is_empty() => None,
        Some(first) => {
            let text = format!(
                "{text}; the journals contradict {}: {first}",
                counted(disagreements.len(), "record")
            );
            Some(Finding::new("executions".into(), Status::Broken, text))
        }
        None => (finished > 0).then(|| {
            Finding::new(
                "executions".into(),
                Status::Held,
                format!("{text}; the records agree"),
            )
        }),
    }
}

/// A pod that its node has reported as failed, although its programs have exited with 0, has only obeyed a signal.
fn has_finished(history: &History, found: &Pod) -> bool {
    let uid = &found.metadata().uid;
    let has_obeyed = pod::status(found).phase == pod::phase::FAILED
        && pod::decisive_end(found).is_some()
        && !pod::is_lost(found);
    let mut containers = pod::spec(found).containers.iter();
    !has_obeyed
        && containers.all(|container| history.successes.contains(&(uid.clone(), container.name.clone())))
}
