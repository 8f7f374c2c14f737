//! The annotation [`SINCE_ANNOTATION`], which records up to which time a CronJob's due times were handled, as `TIME
//! ZONE SCHEDULE`.
//!
//! After the schedule was created or edited, the time is that of the change, in UTC and with a `Z`. After a Job was
//! started, it is the Job's due time in local time, with its offset. The next leader may have another time zone
//! database, and the local time tells it what the clock showed.

use bosun_proto::Resource;
use bosun_proto::batch_v1::{CronJob, CronJobSpec};
use bosun_proto::scalars::Time;
use chrono::{DateTime, FixedOffset, SecondsFormat, Utc};

use crate::cron::{Schedule, TimeZones, Zone, resume_after};

/// Up to which time the due times of which schedule were handled. The CronJob controller writes it.
pub const SINCE_ANNOTATION: &str = "bosun.dev/schedule-since";

/// The recorded time, and whether it is about the current schedule.
pub fn recorded(cron_job: &CronJob) -> Option<(&str, bool)> {
    let text = cron_job.metadata().annotations.get(SINCE_ANNOTATION)?;
    let (time, schedule) = text.split_once(' ')?;
    Some((time, schedule == in_force(super::spec(cron_job))))
}

/// The recorded schedule and zone, and the instant up to which their due times were handled.
pub fn handled(cron_job: &CronJob, time_zones: &TimeZones) -> Option<(Schedule, Zone, Time)> {
    let text = cron_job.metadata().annotations.get(SINCE_ANNOTATION)?;
    let (time, rest) = text.split_once(' ')?;
    let (zone, schedule) = rest.split_once(' ')?;
    let zone = time_zones.find(Some(zone).filter(|zone| *zone != "UTC")).ok()?;
    let schedule = super::options::parse_schedule(cron_job, schedule).ok()?;
    let start = search_start(time, &schedule, &zone)?;
    Some((schedule, zone, start.into()))
}

/// Records a time for the current schedule.
pub fn record(cron_job: &mut CronJob, time: &str) {
    let record = format!("{time} {}", in_force(super::spec(cron_job)));
    let annotations = &mut cron_job.metadata_mut().annotations;
    annotations.insert(SINCE_ANNOTATION.to_owned(), record);
}

/// Records that all due times up to this one were handled.
pub fn record_due(cron_job: &mut CronJob, due: DateTime<Utc>, zone: &Zone) {
    record(
        cron_job,
        &zone.local(due).to_rfc3339_opts(SecondsFormat::Secs, false),
    );
}

/// The instant after which to search for due times, by a recorded time.
pub fn search_start(time: &str, schedule: &Schedule, zone: &Zone) -> Option<DateTime<Utc>> {
    let recorded: DateTime<FixedOffset> = DateTime::parse_from_rfc3339(time).ok()?;
    Some(if time.ends_with('Z') {
        recorded.to_utc()
    } else {
        resume_after(schedule, zone, recorded)
    })
}

fn in_force(spec: &CronJobSpec) -> String {
    format!("{} {}", spec.time_zone.as_deref().unwrap_or("UTC"), spec.schedule)
}
