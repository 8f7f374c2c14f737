//! Corrects the record of a Job by its LostPods, also after the Job was deleted.

use bosun_proto::records_v1::{JobRecord, LostPod};
use bosun_proto::{Key, Kind, Resource};

use crate::kinds::job::JobOutcome;
use crate::kinds::job::lost_work::{self, Counted};
use crate::results;
use crate::state::Snapshot;

/// The Jobs with a LostPod that has changed after `version`, each with the version of that change.
pub fn changed_jobs(snapshot: &Snapshot, version: u64) -> Vec<(Key, u64)> {
    let of_job = |lost: &LostPod, changed| {
        (
            Key::new(Kind::Job, &lost.metadata().namespace, &lost.job),
            changed,
        )
    };
    match snapshot.history().since(version) {
        Ok(changes) => changes
            .filter_map(|change| {
                Some(of_job(
                    LostPod::from_object(change.new.as_ref()?)?,
                    change.version,
                ))
            })
            .collect(),
        Err(_) => snapshot
            .all::<LostPod>(None)
            .map(|lost| of_job(lost, snapshot.version()))
            .collect(),
    }
}

/// Brings the result of a record in line with the LostPods of its Job.
pub fn correct(snapshot: &Snapshot, record: &mut JobRecord) {
    let Some(metadata) = &record.metadata else { return };
    let lost = results::lost_pods_of(snapshot, metadata);
    let own = if record.job_result.is_empty() {
        &record.result
    } else {
        &record.job_result
    }
    .clone();
    let counted = Counted {
        is_complete: own == JobOutcome::Complete.word(),
        succeeded: record.succeeded,
        completions: record.completions,
    };
    let Some(work) = lost_work::sum(&lost, counted) else {
        return;
    };
    // Somebody who deletes a Job gives up its work. But a CronJob replaces its Jobs by itself, and a backfill could repeat them.
    if own == super::DELETED && record.cron_job.is_empty() && work.result == lost_work::UNKNOWN {
        return;
    }
    // A Job that has counted only late successes has no pod that has succeeded.
    let is_decisive =
        |lost: &LostPod| lost.pod == record.pod || (record.node.is_empty() && lost.counted == Some(true));
    if let Some(decisive) = lost.iter().find(|lost| is_decisive(lost)) {
        record.pod.clone_from(&decisive.pod);
        record.node.clone_from(&decisive.node);
        record.exit_code = decisive.exit_code;
    }
    record.result.clone_from(if work.result.is_empty() {
        &own
    } else {
        &work.result
    });
    record.job_result = own;
    record.lost_work = Some(work);
}
