//! The annotation [`UNSTARTED_ANNOTATION`]: why due times of a CronJob get no Job.
//!
//! The CronJob controller writes it in the transaction that moves the schedule past such due times, and every server makes its records
//! from that change. While the cause stays the same, the controller writes nothing, and [`Unstarted::pending`] computes the due times.

use bosun_proto::Resource;
use bosun_proto::batch_v1::CronJob;
use bosun_proto::scalars::Time;
use chrono::{DateTime, Utc};
use serde::{Deserialize, Serialize};

use super::since;
use crate::cron::{self, Schedule, TimeZones, Zone};

/// [`Unstarted`] in JSON. The CronJob controller writes it.
pub const UNSTARTED_ANNOTATION: &str = "bosun.dev/unstarted";
/// The due times of a stretch are counted one by one up to this number, and estimated above it.
const COUNTED_MAX: i64 = 500;

/// What the controller knows of the due times that have no Job.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Unstarted {
    /// Why due times cannot start at present.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hold: Option<Hold>,
    /// The due times up to this one are in records, even if the schedule has not moved past them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub through: Option<Time>,
    /// The stretches that the controller has given up last. The record of an extended stretch replaces the earlier record.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub stretches: Vec<Stretch>,
}

/// A state that keeps due times from starting.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hold {
    /// Which state it is.
    pub cause: Cause,
    /// The details, for people.
    pub message: String,
    /// When the controller first saw it.
    pub since: Time,
    /// When it ends by itself.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until: Option<Time>,
}

/// Why a due time has no Job. The names are stored, and are the reasons in records.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Cause {
    /// `spec.suspend`, or a rehearsal.
    Suspended,
    /// A maintenance window.
    Maintenance,
    /// An earlier run was active, and `concurrencyPolicy` is `Forbid`.
    Overlap,
    /// The Job could not be created.
    CannotStart,
    /// No server led in time.
    NoLeader,
    /// Somebody deleted the Job before it started.
    JobDeleted,
}

/// Consecutive due times without a Job, all for one cause.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stretch {
    /// The first due time.
    pub first: Time,
    /// The last due time.
    pub last: Time,
    /// How many they are.
    pub count: i64,
    /// Whether the count is an estimate.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub estimated: bool,
    /// Why they have no Job.
    pub cause: Cause,
    /// The details, for people.
    pub message: String,
}

impl Unstarted {
    /// What a CronJob has stored.
    pub fn of(cron_job: &CronJob) -> Self {
        let text = cron_job.metadata().annotations.get(UNSTARTED_ANNOTATION);
        text.and_then(|text| serde_json::from_str(text).ok())
            .unwrap_or_default()
    }

    /// Stores this in a CronJob.
    pub fn store(&self, cron_job: &mut CronJob) {
        let annotations = &mut cron_job.metadata_mut().annotations;
        if *self == Self::default() {
            annotations.remove(UNSTARTED_ANNOTATION);
        } else {
            let text = serde_json::to_string(self).expect("it has only texts and numbers");
            annotations.insert(UNSTARTED_ANNOTATION.to_owned(), text);
        }
    }

    /// The due times up to `until` that have neither a Job, nor a place in the queue, nor a record. They follow the schedule that the
    /// controller has last seen, because an edit does not change the past.
    pub fn pending(
        &self,
        cron_job: &CronJob,
        time_zones: &TimeZones,
        until: Time,
        now: Time,
    ) -> Vec<Stretch> {
        let Some((schedule, zone, handled)) = since::handled(cron_job, time_zones) else {
            return Vec::new();
        };
        let others = [
            self.through,
            super::status(cron_job).last_schedule_time,
            cron_job.metadata().creation_timestamp,
        ];
        // A later time is from a clock that was ahead.
        let others = others.into_iter().flatten().filter(|time| *time <= now);
        let mut from = others.fold(handled, Time::max);
        let mut stretches = Vec::new();
        if let Some(hold) = &self.hold {
            let end = hold.until.map_or(until, |end| until.min(end.plus_seconds(-1)));
            stretches.extend(Stretch::between(
                &schedule,
                &zone,
                from,
                end,
                hold.cause,
                &hold.message,
            ));
            from = stretches.last().map_or(from, |held| held.last);
        }
        let why = "no server led the cluster in time";
        stretches.extend(Stretch::between(
            &schedule,
            &zone,
            from,
            until,
            Cause::NoLeader,
            why,
        ));
        stretches
    }
}

impl Stretch {
    /// One due time.
    pub fn single(due: Time, cause: Cause, message: &str) -> Self {
        Self {
            first: due,
            last: due,
            count: 1,
            estimated: false,
            cause,
            message: message.to_owned(),
        }
    }

    /// The due times after `from` and up to `until`; `None` if there are none.
    fn between(
        schedule: &Schedule,
        zone: &Zone,
        from: Time,
        until: Time,
        cause: Cause,
        message: &str,
    ) -> Option<Self> {
        let last = Time::from(cron::missed(schedule, zone, from.into(), until.into()).latest?);
        let next = |after: Time| {
            schedule
                .next_after(DateTime::<Utc>::from(after), zone)
                .map(Time::from)
        };
        let first = next(from)?;
        let (mut count, mut counted) = (1, first);
        while counted < last && count < COUNTED_MAX {
            counted = next(counted)?;
            count += 1;
        }
        let rest = last.millis_since(counted) * (count - 1) / counted.millis_since(first).max(1);
        Some(Self {
            last,
            count: count + rest,
            estimated: counted < last,
            ..Self::single(first, cause, message)
        })
    }

    /// Appends a stretch that follows this one directly, and has the same cause.
    pub fn extend(&mut self, next: &Self) {
        self.last = next.last;
        self.count += next.count;
        self.estimated |= next.estimated;
    }
}
