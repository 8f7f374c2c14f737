//! The records of the payments agree with what has really run. docs/design/fencing.md, "Results", has the rules.

use bosun_core::kinds::job::lost_work::UNKNOWN;
use bosun_proto::records_v1::JobRecord;

use crate::evidence::{Evidence, Notes};
use crate::faults::Fault;
use crate::workload::payments::WITH_RETRIES;
use crate::world::Life;

/// A Job without retries starts its program at most once.
pub(super) fn check_starts(_: &Evidence, notes: &Notes) -> Result<(), String> {
    let mut names = notes
        .payments
        .iter()
        .filter(|name| !name.starts_with(WITH_RETRIES));
    match names.find(|name| lives(notes, name).len() > 1) {
        Some(name) => Err(format!("{name} has started twice: {:#?}", lives(notes, name))),
        None => Ok(()),
    }
}

/// Each payment has one record. Complete means that the work was done, and Failed that it was not. Work that was done twice is reported.
pub(super) fn check_truth(_: &Evidence, notes: &Notes) -> Result<(), String> {
    check_each(notes, |record, lives| {
        let done: Vec<&&Life> = lives
            .iter()
            .filter(|life| life.end.is_some_and(|(_, code)| code == 0))
            .collect();
        let work = record.lost_work.clone().unwrap_or_default();
        let reported = usize::try_from(work.twice + work.unknown).unwrap_or(0);
        let known = done
            .iter()
            .filter(|life| !life.is_forgotten && !life.was_told_to_stop);
        match record.result.as_str() {
            "Complete" => {
                !done.is_empty() && known.count() <= 1 + reported && (work.twice == 0 || lives.len() > 1)
            }
            "Failed" => done.is_empty(),
            other => other == UNKNOWN,
        }
    })
}

/// All nodes are back. So a result is unknown only if a power cut has taken the evidence, or the program may have obeyed a signal.
pub(super) fn check_unknown(_: &Evidence, notes: &Notes) -> Result<(), String> {
    check_each(notes, |record, lives| {
        let is_power_cut = |fault: &Fault| matches!(fault, Fault::PowerCut(node) if *node == record.node);
        record.result != UNKNOWN
            || match lives.first() {
                Some(life) => {
                    life.is_forgotten
                        || (life.was_told_to_stop && life.end.is_some_and(|(_, code)| code == 0))
                }
                None => notes.faults.iter().any(|planned| is_power_cut(&planned.fault)),
            }
    })
}

fn check_each(notes: &Notes, holds: impl Fn(&JobRecord, &[&Life]) -> bool) -> Result<(), String> {
    for (records, name) in notes
        .payment_records
        .iter()
        .flat_map(|records| notes.payments.iter().map(move |name| (records, name)))
    {
        let is_its = |record: &&JobRecord| {
            record
                .metadata
                .as_ref()
                .is_some_and(|metadata| metadata.name == *name)
        };
        let (found, lives): (Vec<_>, _) = (records.iter().filter(is_its).collect(), lives(notes, name));
        if !matches!(found[..], [record] if holds(record, &lives)) {
            let found: Vec<_> = found
                .iter()
                .map(|record| (&record.result, &record.node, &record.lost_work))
                .collect();
            return Err(format!(
                "{name} is recorded as {found:?}, but this has run: {lives:#?}"
            ));
        }
    }
    Ok(())
}

fn lives<'a>(notes: &'a Notes, payment: &str) -> Vec<&'a Life> {
    let all = notes.lives.iter();
    all.filter(|life| life.payment.as_deref() == Some(payment))
        .collect()
}
