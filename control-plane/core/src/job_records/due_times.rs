//! Records of due times that have no ended Job. With the records of Jobs, they give an answer for each due time.

use bosun_proto::Resource;
use bosun_proto::batch_v1::{CronJob, Job};
use bosun_proto::meta_v1::ObjectMeta;
use bosun_proto::records_v1::{DueTimes, JobRecord};
use bosun_proto::scalars::Time;

use crate::kinds::cron_job::unstarted::{Cause, Stretch, UNSTARTED_ANNOTATION, Unstarted};
use crate::kinds::cron_job::{self, CatchUp, Options, SCHEDULED_ANNOTATION};
use crate::kinds::job;
use crate::state::{Change, Snapshot};

/// Entries of earlier formats leave no record of a due time, also when they are replayed.
const DUE_TIMES_FORMAT: u32 = 9;
/// The result of a Job that has not ended.
const RUNNING: &str = "Running";
/// The result of due times that may still start.
const WAITING: &str = "Waiting";

/// The result of due times whose records were removed to make space.
pub const FORGOTTEN: &str = "Forgotten";

/// The record that stands for these removed records of one CronJob, the oldest first. `None` if none of them has a due time.
pub fn forgotten(removed: &[JobRecord]) -> Option<JobRecord> {
    let texts = removed.iter().flat_map(|record| {
        std::iter::once(&record.due_time).chain(record.due_times.iter().map(|stretch| &stretch.last))
    });
    let times: Vec<(Time, &String)> = texts
        .filter_map(|text| Some((text.parse().ok()?, text)))
        .collect();
    let (first, last, latest) = (times.iter().min()?, times.iter().max()?, removed.last()?);
    let counts = removed
        .iter()
        .map(|record| record.due_times.as_ref().map_or(1, |stretch| stretch.count));
    let metadata = latest.metadata.as_ref()?;
    Some(JobRecord {
        metadata: Some(ObjectMeta {
            namespace: metadata.namespace.clone(),
            uid: format!(
                "{}/{}/forgotten/{}",
                metadata.namespace, latest.cron_job, metadata.resource_version
            ),
            resource_version: metadata.resource_version.clone(),
            ..ObjectMeta::default()
        }),
        cron_job: latest.cron_job.clone(),
        due_time: first.1.clone(),
        end_time: Some(last.0),
        result: FORGOTTEN.to_owned(),
        reason: FORGOTTEN.to_owned(),
        message: "their records were removed to make space for newer ones".to_owned(),
        due_times: Some(DueTimes {
            last: last.1.clone(),
            count: counts.fold(0, i64::saturating_add),
            estimated: true,
        }),
        ..JobRecord::default()
    })
}

/// The due times that a change gives up for good.
pub(super) fn given_up(snapshot: &Snapshot, change: &Change) -> Vec<JobRecord> {
    let Some(new) = &change.new else {
        let deleted = change.old.as_ref().and_then(Job::from_object);
        return Vec::from_iter(deleted.and_then(|job| never_started(snapshot, job, change.version)));
    };
    let Some(new) = CronJob::from_object(new) else {
        return Vec::new();
    };
    if !new.metadata().annotations.contains_key(UNSTARTED_ANNOTATION) {
        return Vec::new();
    }
    let old = change.old.as_ref().and_then(CronJob::from_object);
    let known = old.map(|old| Unstarted::of(old).stretches).unwrap_or_default();
    let mut stretches = Unstarted::of(new).stretches;
    stretches.retain(|stretch| !known.contains(stretch));
    let records = stretches
        .iter()
        .map(|stretch| record_of(snapshot, new, stretch, change.version));
    records.collect()
}

/// The stretches that the CronJobs have stored, of those that have changed after `version`. Some may have records already.
pub(super) fn stored_since(snapshot: &Snapshot, version: u64) -> impl Iterator<Item = JobRecord> {
    snapshot.all::<CronJob>(None).flat_map(move |found| {
        let changed = snapshot.version_of(&found.key());
        let stretches = Unstarted::of(found).stretches.into_iter();
        stretches
            .filter(move |_| changed > version)
            .map(move |stretch| record_of(snapshot, found, &stretch, changed))
    })
}

/// A Job that is deleted before its start has no record of its own, unless it is the step of a pipeline.
fn never_started(snapshot: &Snapshot, job: &Job, version: u64) -> Option<JobRecord> {
    let metadata = job.metadata();
    let has_record = job::status(job).start_time.is_some() || job::step::run_of(metadata).is_some();
    if has_record || job::outcome_of(job).is_some() || snapshot.entry_format() < DUE_TIMES_FORMAT {
        return None;
    }
    let due = metadata.annotations.get(SCHEDULED_ANNOTATION)?.parse().ok()?;
    let message = format!("its Job {} was deleted before it started", metadata.name);
    let stretch = Stretch::single(due, Cause::JobDeleted, &message);
    Some(record_of(
        snapshot,
        snapshot.controller::<CronJob>(metadata)?,
        &stretch,
        version,
    ))
}

/// What has no record yet: the Jobs of a CronJob that have not ended, and the due times that the controller has not given up.
pub fn open_records(snapshot: &Snapshot, found: &CronJob, now: Time) -> Vec<JobRecord> {
    let version = snapshot.version();
    let jobs = snapshot.controlled_by::<Job>(&found.metadata().uid);
    let mut records: Vec<JobRecord> = jobs
        .filter(|job| job::outcome_of(job).is_none())
        .map(|job| JobRecord {
            result: RUNNING.to_owned(),
            end_time: None,
            ..super::record_of(snapshot, job, version, &[])
        })
        .collect();
    let waiting = |stretch: &Stretch| JobRecord {
        result: WAITING.to_owned(),
        ..record_of(snapshot, found, stretch, version)
    };
    let queued = cron_job::queued(found);
    let queued = queued.map(|due| Stretch::single(due, Cause::Overlap, "an earlier run is still active"));
    records.extend(queued.map(|stretch| waiting(&stretch)));

    let (unstarted, options) = (Unstarted::of(found), Options::of(found));
    let pending = |until: Time| unstarted.pending(found, snapshot.time_zones(), until, now);
    let all = pending(now.plus_seconds(-options.delay.num_seconds()));
    let may_start = all
        .last()
        .filter(|last| !matches!(last.cause, Cause::Suspended | Cause::Maintenance));
    let given_up = match may_start {
        None => all.clone(),
        Some(_) if options.catch_up == CatchUp::All => {
            records.extend(all.iter().map(waiting));
            Vec::new()
        }
        Some(last) => {
            records.push(waiting(&Stretch::single(last.last, last.cause, &last.message)));
            pending(last.last.plus_seconds(-1))
        }
    };
    records.extend(
        given_up
            .iter()
            .map(|stretch| record_of(snapshot, found, stretch, version)),
    );
    records
}

fn record_of(snapshot: &Snapshot, found: &CronJob, stretch: &Stretch, version: u64) -> JobRecord {
    let owner = found.metadata();
    let zone = snapshot
        .time_zones()
        .find(cron_job::spec(found).time_zone.as_deref());
    let local = |time: Time| {
        zone.as_ref()
            .map_or_else(|_| time.to_string(), |zone| zone.render(time.into()))
    };
    let result = match stretch.cause {
        Cause::Suspended | Cause::Maintenance => "Suspended",
        Cause::Overlap | Cause::JobDeleted => "Skipped",
        Cause::CannotStart | Cause::NoLeader => "Missed",
    };
    JobRecord {
        metadata: Some(ObjectMeta {
            namespace: owner.namespace.clone(),
            uid: format!("{}/{}/{}", owner.uid, stretch.first, stretch.last),
            resource_version: version.to_string(),
            ..ObjectMeta::default()
        }),
        cron_job: owner.name.clone(),
        due_time: local(stretch.first),
        end_time: Some(stretch.last),
        result: result.to_owned(),
        reason: format!("{:?}", stretch.cause),
        message: stretch.message.clone(),
        due_times: Some(DueTimes {
            last: local(stretch.last),
            count: stretch.count,
            estimated: stretch.estimated,
        }),
        ..JobRecord::default()
    }
}
