//! The history of each server has exactly one answer for each due time of a CronJob, whoever led at that time.

use bosun_proto::batch_v1::CronJob;
use bosun_proto::{Kind, Resource, Time};

use crate::evidence::{Evidence, Notes};
use crate::settings::{CRON_JOB, CRON_PERIOD};
use crate::world::epoch;

pub(super) fn check(evidence: &Evidence, notes: &Notes) -> Result<(), String> {
    let mut cron_jobs = notes.at_the_end(Kind::CronJob).filter_map(CronJob::from_object);
    let found = cron_jobs.find(|found| found.metadata().name == CRON_JOB);
    let Some(created) = found.and_then(|found| found.metadata().creation_timestamp) else {
        return Ok(());
    };
    let period = i64::try_from(CRON_PERIOD.as_millis()).expect("some seconds");
    // While a wall clock is wrong, nobody can say what was due when.
    let end = Time::from(epoch()).plus(notes.in_time_until.min(evidence.shape.faults_end));
    let last = end.millis_since(created) / period - 1;
    for (server, records) in &notes.due_times {
        let mut answered = Vec::new();
        for record in records {
            let due: Time = record
                .due_time
                .parse()
                .map_err(|_| format!("{record:?} has no due time"))?;
            let first = due.millis_since(created) / period;
            let count = record.due_times.as_ref().map_or(1, |stretch| stretch.count);
            answered.extend((first..first + count).take_while(|number| *number <= last));
        }
        answered.sort_unstable();
        if !answered.iter().copied().eq(1..=last) {
            return Err(format!(
                "of the due times 1 to {last}, {server} has answers for {answered:?}"
            ));
        }
    }
    Ok(())
}
