//! Repairs what earlier releases have stored.

use bosun_proto::batch_v1::CronJob;
use bosun_proto::core_v1::{Container, PersistentVolume, Pod};
use bosun_proto::meta_v1::OwnerReference;
use bosun_proto::{Kind, Object, Resource, Time};

use super::OBJECTS_MAX;
use crate::admission::pod_status;
use crate::kinds::persistent_volume::{DELETE, RETAIN};
use crate::kinds::{external_deletion, pod, template_mut};
use crate::plan::Plan;
use crate::stamp::derived_uid;
use crate::state::{Snapshot, Write};
use crate::volumes::BACKUP_OF;
use crate::volumes::backups::{self, KEEP_VARIABLE, SUPPLIED_COMMAND, has_retired_script};

/// The entry format of the first release.
const FIRST_FORMAT: u32 = 3;

/// A release that did not know the kind of an owner has kept its dependents, such as a ReplicaSet that somebody has exported from a
/// cluster with Deployments. Garbage collection would now find that the owner is missing, and delete them.
pub(super) fn release_from_unknown_owners(snapshot: &Snapshot, _: Time, plan: &mut Plan) {
    let is_unknown = |owner: &OwnerReference| {
        let kind = Kind::from_api(&owner.api_version, &owner.kind);
        kind.is_some_and(|kind| kind.info().entry_format > FIRST_FORMAT)
            && snapshot.by_uid(&owner.uid).is_none()
    };
    let objects = Kind::STORED.iter().flat_map(|kind| snapshot.list(*kind, None));
    let owned = objects.filter(|object| object.metadata().owner_references.iter().any(is_unknown));
    for object in owned.take(OBJECTS_MAX) {
        let mut released = object.clone();
        released
            .metadata_mut()
            .owner_references
            .retain(|owner| !is_unknown(owner));
        plan.writes.push(Write::replace(object, released));
    }
}

/// Releases up to 0.4.0 have left the containers of a lost pod running in its status.
pub(super) fn end_lost_containers(snapshot: &Snapshot, now: Time, plan: &mut Plan) {
    let lost = snapshot.all::<Pod>(None).filter(|found| pod::lacks_ends(found));
    for stored in lost.take(OBJECTS_MAX) {
        plan.writes.extend(pod_status::transition(
            snapshot,
            stored,
            stored.as_ref().clone(),
            now,
        ));
    }
}

/// Releases up to 0.4.0 have answered the policy `Delete` of a provisioner's volume with the warning that it is treated like `Retain`.
pub(super) fn retain_promised_volumes(snapshot: &Snapshot, _: Time, plan: &mut Plan) {
    let volumes = snapshot.all::<PersistentVolume>(None);
    for stored in volumes
        .filter(|volume| external_deletion::breaks_promise(volume))
        .take(OBJECTS_MAX)
    {
        let mut retained = stored.as_ref().clone();
        retained
            .spec
            .get_or_insert_default()
            .persistent_volume_reclaim_policy = RETAIN.into();
        plan.writes.push(Write::replace(&stored.clone().into(), retained));
        let message = format!(
            "the data stays, because an earlier release has said that {DELETE} is treated like {RETAIN}; to delete it, set the policy to {DELETE}"
        );
        plan.warn(&stored.key(), &stored.metadata().uid, "VolumeRetained", message);
    }
}

/// Replaces the script of 0.5.0, which expires the snapshots of other clusters, with the name for the servers' script.
pub(super) fn replace_backup_scripts(snapshot: &Snapshot, _: Time, plan: &mut Plan) {
    let cron_jobs = snapshot.all::<CronJob>(None);
    let (retired, edited): (Vec<_>, Vec<_>) = cron_jobs
        .filter(|found| with_own_script(found).is_some())
        .partition(|found| with_own_script(found).is_some_and(has_retired_script));
    for stored in retired.iter().take(OBJECTS_MAX) {
        let old = Object::from((*stored).clone());
        let mut new = old.clone();
        new.metadata_mut().generation += 1;
        if let Some(spec) = template_mut(&mut new).and_then(|template| template.spec.as_deref_mut()) {
            spec.containers[0].command = vec![SUPPLIED_COMMAND.into()];
        }
        plan.writes.push(Write::replace(&old, new));
    }
    // Only the last transaction warns, so that each warning is written once.
    for stored in edited.iter().filter(|_| retired.is_empty()) {
        let metadata = stored.metadata();
        let message = format!(
            "its script was edited, so its backups get no fixes, and expire the snapshots of other clusters; to replace the script, \
             run `bosun volume backup {} -n {}`",
            metadata.annotations[BACKUP_OF], metadata.namespace
        );
        plan.warn(&stored.key(), &metadata.uid, "BackupNotConverted", message);
    }
}

/// 0.6.0 has stored no uid in the volume for a directory that a node reported, so that volume cannot own the copy of a backup's Secret.
/// No write changes a uid, so one transaction deletes the object and creates it again. The agent removes a directory only on an order.
pub(super) fn give_volumes_uids(snapshot: &Snapshot, _: Time, plan: &mut Plan) {
    let volumes = snapshot.list(Kind::PersistentVolume, None);
    for stored in volumes
        .filter(|volume| volume.metadata().uid.is_empty())
        .take(OBJECTS_MAX)
    {
        let mut new = stored.clone();
        new.metadata_mut().uid = derived_uid("", &stored.metadata().name, snapshot.version());
        plan.writes.extend([Write::delete(stored), Write::Create(new)]);
    }
}

/// restic's container, if the CronJob is from `bosun volume backup` and has its own script.
fn with_own_script(cron_job: &CronJob) -> Option<&Container> {
    cron_job.metadata().annotations.get(BACKUP_OF)?;
    let container = backups::pod_spec_of(cron_job)?.containers.first()?;
    backups::variable(container, KEEP_VARIABLE)?;
    (container.command != [SUPPLIED_COMMAND]).then_some(container)
}
