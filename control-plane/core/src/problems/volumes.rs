//! The problems of claims, of directories without a claim, and of the CronJobs that back claims up.

use bosun_proto::batch_v1::CronJob;
use bosun_proto::core_v1::{PersistentVolume, PersistentVolumeClaim, Secret};
use bosun_proto::meta_v1::ObjectMeta;
use bosun_proto::{Resource, Time};

use super::{BLOCKED, LATE, worst_pod};
use crate::kinds::persistent_volume_claim::{self, phase};
use crate::kinds::problem::{Problem, Severity};
use crate::kinds::{cron_job, persistent_volume, pod};
use crate::state::Snapshot;
use crate::volumes::doubts::{self, reason};
use crate::volumes::{BACKUP_OF, backups, bin, generations, maintenance, unclaimed, volume_of};

const DELETED_IN_USE: &str = "DeletedInUse";
/// A scheduled backup may succeed this much later than it was due, unless a run is still active.
const OVERDUE_SECONDS: i64 = 3_600;

pub(super) fn of_claim(snapshot: &Snapshot, claim: &PersistentVolumeClaim) -> Option<Problem> {
    if let Some(found) = deleted_in_use(snapshot, claim).or_else(|| later_data(snapshot, claim)) {
        return Some(found);
    }
    match persistent_volume_claim::status(claim).phase.as_str() {
        phase::BOUND => maintenance::condition(claim).map(|condition| {
            let message = maintenance::explain(snapshot, claim);
            Problem::new(
                Severity::Waiting,
                maintenance::MAINTENANCE,
                &message,
                condition.last_transition_time,
            )
        }),
        phase::LOST => Some(Problem::new(
            Severity::Failed,
            "Lost",
            "its volume is gone",
            claim.metadata().creation_timestamp,
        )),
        _ => worst_pod(snapshot, snapshot.pods_with_claim(&claim.key())),
    }
}

/// Nothing happens until the pod ends, which may be months after the mistake.
fn deleted_in_use(snapshot: &Snapshot, claim: &PersistentVolumeClaim) -> Option<Problem> {
    let ObjectMeta {
        namespace,
        name,
        deletion_timestamp,
        ..
    } = claim.metadata();
    deletion_timestamp.and(volume_of(snapshot, claim))?;
    let mut users = snapshot.pods_with_claim(&claim.key());
    let user = users.find(|user| pod::is_active(user) && !pod::spec(user).node_name.is_empty())?;
    let message = format!(
        "it was deleted, and goes as soon as pod {} ends. To keep the claim, run `bosun volume undelete {name} -n {namespace}`",
        user.metadata().name
    );
    Some(Problem::new(
        Severity::Stuck,
        DELETED_IN_USE,
        &message,
        *deletion_timestamp,
    ))
}

fn later_data(snapshot: &Snapshot, claim: &PersistentVolumeClaim) -> Option<Problem> {
    let created = claim.metadata().creation_timestamp;
    let volume = volume_of(snapshot, claim);
    if let Some(newer) = volume.and_then(|volume| generations::newer(volume)) {
        let condition = persistent_volume_claim::condition(claim, generations::CONDITION);
        let since = condition.map_or(created, |condition| condition.last_transition_time);
        return Some(Problem::new(
            Severity::Stuck,
            generations::CONDITION,
            &newer.explain(claim),
            since,
        ));
    }
    if let Some(doubt) = doubts::first(claim) {
        let is_checking = [reason::UNCHECKED, reason::READING].contains(&doubt.reason.as_str());
        return (!is_checking).then(|| {
            Problem::new(
                Severity::Stuck,
                &doubt.reason,
                &doubt.message,
                doubt.last_transition_time,
            )
        });
    }
    let (reason, message) = unclaimed::obstacle(snapshot, claim)?;
    Some(Problem::new(Severity::Stuck, reason, &message, created))
}

/// A volume in the bin that a pod still uses, or a directory that no claim has and no bin holds.
pub(super) fn of_volume(snapshot: &Snapshot, volume: &PersistentVolume) -> Option<Problem> {
    fn path(volume: &PersistentVolume) -> Option<&str> {
        Some(&persistent_volume::source(volume)?.local.as_ref()?.path)
    }
    if bin::user(snapshot, volume).is_some()
        && let Some(message) = bin::why_needed(snapshot, volume)
    {
        let since = persistent_volume::status(volume).last_phase_transition_time;
        return Some(Problem::new(Severity::Stuck, DELETED_IN_USE, &message, since));
    }
    // Somebody may have written a volume for the directory by hand.
    let is_other_name =
        |other: &PersistentVolume| !persistent_volume::is_provisioned(other) && path(other) == path(volume);
    if !unclaimed::is_found(volume)
        || volume.metadata().deletion_timestamp.is_some()
        || snapshot
            .all::<PersistentVolume>(None)
            .any(|other| is_other_name(other))
    {
        return None;
    }
    let former = persistent_volume::spec(volume)
        .claim_ref
        .as_ref()
        .filter(|claim| !claim.name.is_empty());
    let message = format!(
        "node {} has data of {} that no claim uses; see `bosun volume directories`",
        persistent_volume::only_node(volume).unwrap_or_default(),
        former.map_or_else(
            || "an unknown claim".to_owned(),
            |claim| format!("claim {}/{}", claim.namespace, claim.name)
        )
    );
    let since = persistent_volume::status(volume).last_phase_transition_time;
    Some(Problem::new(
        Severity::Stuck,
        "UnclaimedDirectory",
        &message,
        since,
    ))
}

/// That the next scheduled backup would fail. Otherwise people learn it only in the night.
pub(super) fn backup_cannot_run(snapshot: &Snapshot, backup: &CronJob) -> Option<Problem> {
    let ObjectMeta {
        namespace,
        name,
        annotations,
        creation_timestamp,
        ..
    } = backup.metadata();
    let claim = annotations
        .get(BACKUP_OF)
        .filter(|_| cron_job::spec(backup).suspend != Some(true))?;
    let is_missing = |claim: &&String| snapshot.find::<PersistentVolumeClaim>(namespace, claim).is_none();
    let sources = backups::pod_spec_of(backup)?.volumes.iter();
    let mounted = sources.filter_map(|volume| {
        Some(
            &volume
                .volume_source
                .as_ref()?
                .persistent_volume_claim
                .as_ref()?
                .claim_name,
        )
    });
    let message = if let Some(missing) = [claim].into_iter().chain(mounted).find(is_missing) {
        format!(
            "the backup cannot run, because claim {missing} does not exist. Bring it back with `bosun volume undelete {missing} -n {namespace}`, \
             or end the backups with `bosun delete cronjob {name} -n {namespace}`"
        )
    } else {
        let secret = backups::secret_of(backup)
            .filter(|secret| snapshot.find::<Secret>(namespace, secret).is_none())?;
        format!(
            "the backup cannot run, because Secret {secret} does not exist. Bring it back with `bosun volume undelete {claim} -n {namespace}`"
        )
    };
    Some(Problem::new(
        Severity::Stuck,
        BLOCKED,
        &message,
        *creation_timestamp,
    ))
}

/// That a due time has passed without a backup, whatever the cause.
pub(super) fn backup_is_overdue(snapshot: &Snapshot, backup: &CronJob, now: Time) -> Option<Problem> {
    let metadata = backup.metadata();
    let status = cron_job::status(backup);
    let claim = metadata
        .annotations
        .get(BACKUP_OF)
        .filter(|_| status.active.is_empty())?;
    let last = status.last_successful_time.or(metadata.creation_timestamp)?;
    let due = cron_job::next_start(backup, last, snapshot.time_zones())
        .filter(|due| due.plus_seconds(OVERDUE_SECONDS) < now)?;
    let message = format!(
        "the backup that was due at {due} is missing; make one with `bosun volume backup {claim} -n {}`",
        metadata.namespace
    );
    Some(Problem::new(Severity::Stuck, LATE, &message, Some(due)))
}
