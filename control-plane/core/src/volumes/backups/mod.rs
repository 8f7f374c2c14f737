//! The pods that back up claims with restic. Their CronJob has only the options and a name for the command. The Job controller gives each pod the
//! script and the snapshot's origin, so an upgrade of the servers reaches every scheduled backup.

mod origin;

use std::sync::Arc;

use bosun_proto::Resource;
use bosun_proto::batch_v1::{CronJob, Job, JobSpec};
use bosun_proto::core_v1::{
    Container, EnvVar, PersistentVolume, PersistentVolumeClaim, PodSpec, PodTemplateSpec, VolumeSource,
};
use bosun_proto::volumes::{PROVISIONED_BY, csi_source};
use ring::digest::{SHA256, digest};
use serde::Deserialize;

pub(super) use self::origin::without_binding;
pub use self::origin::{Origin, line_tag, size_tags};
use super::{BACKUP_OF, clones, generations, lines};
use crate::kinds::{controller_of, cron_job, job, node, persistent_volume, persistent_volume_claim};
use crate::state::Snapshot;

/// The whole command of a container that gets the script.
pub const SUPPLIED_COMMAND: &str = "bosun-volume-backup";
/// The name of the volume that restic reads.
pub const DATA_VOLUME: &str = "data";
/// The variable with the options for `restic forget`.
pub const KEEP_VARIABLE: &str = "BOSUN_KEEP";
/// The variable with the tags of the snapshot.
pub const TAGS_VARIABLE: &str = "BOSUN_TAGS";
/// The SHA-256 of the script that 0.5.0 has stored in the CronJobs of volume backups.
const RETIRED_SCRIPT: [u8; 32] = [
    0x15, 0xf5, 0x92, 0x11, 0x96, 0xe7, 0x9f, 0xe9, 0x94, 0x3a, 0xd9, 0x5a, 0x38, 0xe3, 0xde, 0xcf, 0x12,
    0x3f, 0x6c, 0x26, 0xd4, 0x08, 0x55, 0xe3, 0x9b, 0x9a, 0xf7, 0xbb, 0xea, 0x80, 0x61, 0x8e,
];
/// The annotation of a clone that only a backup reads.
const BACKUP_CLONE: &str = "bosun.dev/backup-clone";
/// These CSI drivers clone with `cp -a` while the application writes. Source: `copyFromVolume` of csi-driver-nfs and csi-driver-smb.
const DRIVERS_THAT_COPY_FILES: [&str; 2] = ["nfs.csi.k8s.io", "smb.csi.k8s.io"];

/// The command that runs a script in restic's image, after the functions of `restic.sh`.
pub fn command(script: &str) -> Vec<String> {
    vec![
        "sh".into(),
        "-c".into(),
        format!("{}\n{script}", include_str!("restic.sh")),
    ]
}

/// Whether a container runs exactly the backup script of 0.5.0. A stored Job or a manifest can still have it.
pub(crate) fn has_retired_script(container: &Container) -> bool {
    matches!(&container.command[..], [shell, option, script]
        if shell == "sh" && option == "-c" && variable(container, KEEP_VARIABLE).is_some()
            && digest(&SHA256, script.as_bytes()).as_ref() == RETIRED_SCRIPT)
}

/// The spec of a CronJob's pods.
pub fn pod_spec_of(cron_job: &CronJob) -> Option<&PodSpec> {
    template_spec(cron_job::spec(cron_job).job_template.as_ref()?.spec.as_deref()?)
}

/// The CronJobs that back up a claim.
pub fn cron_jobs_of<'a>(
    snapshot: &'a Snapshot,
    claim: &'a PersistentVolumeClaim,
) -> impl Iterator<Item = &'a Arc<CronJob>> {
    let metadata = claim.metadata();
    let all = snapshot.all::<CronJob>(Some(&metadata.namespace));
    all.filter(|found| found.metadata().annotations.get(BACKUP_OF) == Some(&metadata.name))
}

/// The name of the Secret with the address and the password of the repository, if the CronJob backs up a claim with restic.
pub fn secret_of(cron_job: &CronJob) -> Option<&str> {
    let container = pod_spec_of(cron_job)?.containers.first()?;
    let secret = container
        .env_from
        .first()?
        .secret_ref
        .as_ref()?
        .local_object_reference
        .as_ref()?;
    let is_restic = cron_job.metadata().annotations.contains_key(BACKUP_OF)
        && variable(container, KEEP_VARIABLE).is_some();
    is_restic.then_some(&secret.name)
}

/// The template of a pod that reads the repository of this CronJob. Its termination message is a [`LatestGeneration`], or `null`.
pub fn reading_template(cron_job: &CronJob) -> Option<PodTemplateSpec> {
    secret_of(cron_job)?;
    let mut template = cron_job::spec(cron_job)
        .job_template
        .as_ref()?
        .spec
        .as_ref()?
        .template
        .clone()?;
    let spec = template.spec.as_mut()?;
    spec.restart_policy = "OnFailure".into();
    spec.tolerations.push(node::taints::cordon_toleration());
    spec.volumes.retain(|volume| volume.name != DATA_VOLUME);
    let container = &mut spec.containers[0];
    container.volume_mounts.retain(|mount| mount.name != DATA_VOLUME);
    container.command = command(include_str!("latest_generation.sh"));
    Some(template)
}

/// The snapshot of a claim with the highest generation.
#[derive(Debug, Deserialize)]
pub struct LatestGeneration {
    /// Its short id.
    pub id: String,
    /// As in [`Origin`].
    pub generation: u64,
}

fn template_spec(job: &JobSpec) -> Option<&PodSpec> {
    job.template.as_ref()?.spec.as_deref()
}

/// The value of a container's variable.
pub fn variable<'a>(container: &'a Container, name: &str) -> Option<&'a str> {
    let found = container.env.iter().find(|variable| variable.name == name)?;
    Some(&found.value)
}

/// Adds or replaces a variable.
pub fn set_variable(container: &mut Container, name: &str, value: &str) {
    container.env.retain(|variable| variable.name != name);
    container.env.push(EnvVar {
        name: name.to_owned(),
        value: value.to_owned(),
        value_from: None,
    });
}

/// The source of the volume that restic reads: the claim itself, or a clone.
pub fn data_source(spec: &PodSpec) -> Option<&VolumeSource> {
    let volume = spec.volumes.iter().find(|volume| volume.name == DATA_VOLUME)?;
    volume.volume_source.as_ref()
}

/// Whether a pod with this spec reads the claim itself.
pub fn reads_claim(spec: &PodSpec) -> bool {
    data_source(spec).is_some_and(|source| source.persistent_volume_claim.is_some())
}

/// Whether the clones of this CSI driver are not of one instant.
pub fn copies_files(driver: &str) -> bool {
    DRIVERS_THAT_COPY_FILES.contains(&driver)
}

/// Gives the template of a Job's pods the script and the origin, if it is that of a backup. Returns whether it is.
pub fn complete(snapshot: &Snapshot, namespace: &str, template: &mut PodTemplateSpec) -> bool {
    let is_backup =
        |container: &Container| container.command == [SUPPLIED_COMMAND] || has_retired_script(container);
    let Some(spec) = template
        .spec
        .as_mut()
        .filter(|spec| spec.containers.first().is_some_and(is_backup))
    else {
        return false;
    };
    let claim = claim_name(spec).and_then(|name| snapshot.find::<PersistentVolumeClaim>(namespace, name));
    let volume = claim.and_then(|claim| {
        snapshot.find::<PersistentVolume>("", &persistent_volume_claim::spec(claim).volume_name)
    });
    let line = lines::all(snapshot).pop().unwrap_or_default();
    let origin = Origin {
        line: Some(line.clone()),
        is_live: volume.map_or(reads_claim(spec), |volume| is_live(spec, volume)),
        claim: claim.map(|claim| claim.as_ref().clone()),
        generation: claim.map(|claim| generations::among_claims(claim, volume.map(AsRef::as_ref))),
    };
    // The last backup of a machine is made after its drain.
    if volume.is_some_and(|volume| persistent_volume::only_node(volume).is_some()) {
        spec.tolerations.push(node::taints::cordon_toleration());
    }
    let container = &mut spec.containers[0];
    container.command = command(include_str!("backup.sh"));
    set_variable(container, TAGS_VARIABLE, &origin.tags().join(","));
    set_variable(container, "BOSUN_LINE_TAG", &line_tag(&line));
    set_variable(container, "BOSUN_IS_LIVE", &origin.is_live.to_string());
    let data = spec.volumes.iter_mut().find(|volume| volume.name == DATA_VOLUME);
    let clone = data.and_then(|data| {
        data.volume_source
            .as_mut()?
            .ephemeral
            .as_mut()?
            .volume_claim_template
            .as_mut()
    });
    if let Some(clone) = clone {
        clone
            .metadata
            .get_or_insert_default()
            .annotations
            .insert(BACKUP_CLONE.into(), "true".into());
    }
    true
}

fn claim_name(spec: &PodSpec) -> Option<&str> {
    let source = data_source(spec)?;
    if let Some(claim) = &source.persistent_volume_claim {
        return Some(&claim.claim_name);
    }
    let clone = source.ephemeral.as_ref()?.volume_claim_template.as_ref()?;
    Some(&clone.spec.as_ref()?.data_source.as_ref()?.name)
}

/// Whether the files of a volume can change while a backup with this spec copies them.
fn is_live(spec: &PodSpec, volume: &PersistentVolume) -> bool {
    let is_restic = spec
        .containers
        .first()
        .is_some_and(|container| variable(container, KEEP_VARIABLE).is_some());
    is_restic && (reads_claim(spec) || csi_source(volume).is_some_and(|source| copies_files(&source.driver)))
}

/// Whether the scheduled backups of a CronJob are live.
pub(super) fn will_be_live(cron_job: &CronJob, volume: &PersistentVolume) -> bool {
    pod_spec_of(cron_job).is_some_and(|spec| is_live(spec, volume))
}

/// Whether the last successful backup of a CronJob was live. A run by hand may have had other options than the CronJob.
pub(super) fn was_live(snapshot: &Snapshot, cron_job: &CronJob, volume: &PersistentVolume) -> bool {
    let Some(end) = cron_job::status(cron_job).last_successful_time else {
        return false;
    };
    let mut jobs = snapshot
        .dependents(&cron_job.metadata().uid)
        .filter_map(Job::from_object);
    let last = jobs.find(|found| job::status(found).completion_time == Some(end));
    let spec = last.and_then(|last| template_spec(last.spec.as_deref()?));
    spec.or(pod_spec_of(cron_job))
        .is_some_and(|spec| is_live(spec, volume))
}

/// Whether an external provisioner has created the volume for this claim, which is the clone of a backup. The uid shows that the volume
/// has no earlier data that somebody wants to retain.
pub(super) fn is_provisioned_for_backup(volume: &PersistentVolume, claim: &PersistentVolumeClaim) -> bool {
    let metadata = claim.metadata();
    let reserved_for = persistent_volume::spec(volume).claim_ref.as_ref();
    metadata.annotations.contains_key(BACKUP_CLONE)
        && clones::source_name(claim).is_some()
        && controller_of(metadata).is_some()
        && volume.metadata().annotations.contains_key(PROVISIONED_BY)
        && reserved_for.is_some_and(|reserved_for| reserved_for.uid == metadata.uid)
}
