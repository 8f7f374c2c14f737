//! A wrong clock does nothing early. Each Job has a deadline and a time to live, and one CronJob a period, that are longer than a run but
//! shorter than an hour. So no Job may fail or be deleted, and that CronJob may not fire.

use bosun_proto::batch_v1::Job;
use bosun_proto::{Kind, Resource};

use crate::evidence::{Evidence, Notes};
use crate::settings::RARE_CRON_JOB;
use crate::workload::keys;
use crate::workload::payments;

pub(super) fn check(_: &Evidence, notes: &Notes) -> Result<(), String> {
    for job in notes
        .seen
        .iter()
        .filter_map(|seen| Job::from_object(&seen.object))
    {
        let mut conditions = job.status.iter().flat_map(|status| &status.conditions);
        if conditions.any(|condition| condition.reason == "DeadlineExceeded") {
            return Err(format!("{} has failed by its deadline", job.key()));
        }
        if job.metadata().name.starts_with(RARE_CRON_JOB) {
            return Err(format!("{} was started before it was due", job.key()));
        }
        // Jobs with keys have a time to live of zero, so that a key outlasts its Job. The operator deletes some payments.
        if ![keys::NAMESPACE, payments::NAMESPACE].contains(&&*job.metadata().namespace)
            && !notes.at_the_end(Kind::Job).any(|kept| kept.key() == job.key())
            && notes.missing.is_none()
        {
            return Err(format!("{} was deleted", job.key()));
        }
    }
    Ok(())
}
