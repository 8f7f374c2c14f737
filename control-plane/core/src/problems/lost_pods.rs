//! The problems of a lost pod: its run has an unknown result, or its work was done twice. They outlast the Job.

use bosun_proto::Resource;
use bosun_proto::records_v1::LostPod;

use crate::kinds::job::lost_work::{self, UNKNOWN};
use crate::kinds::lost_pod::{self, PodEnd};
use crate::kinds::problem::{Problem, Severity};
use crate::results;
use crate::state::Snapshot;

/// The reason of work that was started again, although it had succeeded.
pub const RAN_TWICE: &str = "RanTwice";

pub(super) fn of(snapshot: &Snapshot, lost: &LostPod) -> Option<Problem> {
    let (metadata, job) = (lost.metadata(), results::job_of(snapshot, lost));
    let words = format!("job {}: {}", lost.job, lost_pod::in_words(lost));
    // Somebody who deletes a Job gives up its work. But a CronJob deletes its Jobs by itself.
    let is_owed = job.is_none() && lost.at_most_once && !lost.cron_job.is_empty();
    let is_open = is_owed || job.and_then(|job| lost_work::result(job)) == Some(UNKNOWN);
    let problem = match lost_pod::end(lost) {
        Some(PodEnd::Succeeded) if lost_pod::ran_twice(lost) => {
            let message = format!(
                "{words}; check the work, and dismiss this with `bosun delete lostpod {} -n {}`",
                metadata.name, metadata.namespace
            );
            Problem::new(Severity::Failed, RAN_TWICE, &message, lost.answer_time)
        }
        _ if lost.repeated || !lost.resolved.is_empty() => return None,
        None | Some(PodEnd::Unknown) if is_open => {
            let message = format!("{words}; {}", lost_work::advice(&metadata.namespace, &lost.job));
            Problem::new(Severity::Failed, UNKNOWN, &message, metadata.creation_timestamp)
        }
        Some(PodEnd::Failed | PodEnd::NotStarted) if is_owed => {
            Problem::new(Severity::Failed, "Failed", &words, lost.answer_time)
        }
        None | Some(_) => return None,
    };
    Some(Problem {
        job: lost.job.clone(),
        ..problem
    })
}
