//! Where the data of each claim is, how much it is, and when it was last backed up: for `describe`, the metrics and the web page.

use std::collections::BTreeMap;
use std::sync::Arc;

use bosun_proto::batch_v1::CronJob;
use bosun_proto::core_v1::{PersistentVolume, PersistentVolumeClaim, Pod};
use bosun_proto::node::NodeUsage;
use bosun_proto::{Resource, Time};
use serde::{Deserialize, Serialize};

use super::generations::{self, Generation};
use super::{backups, bin, clones, maintenance, volume_of};
use crate::kinds::{cron_job, external_deletion, persistent_volume, persistent_volume_claim};
use crate::state::Snapshot;

/// The annotation of a CronJob that names the claim which it backs up.
pub const BACKUP_OF: &str = "bosun.dev/backup-of";
/// [`VolumeBackups`] names this many claims.
const CLAIMS_LISTED_MAX: usize = 500;

/// What other objects and the agents say about a bound claim.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ClaimFacts {
    /// The claim's namespace.
    pub namespace: String,
    /// The claim's name.
    pub name: String,
    /// The only node that reaches the data. `None` for shared storage.
    pub node: Option<String>,
    /// Who has created the volume: Bosun's local provisioner, or a CSI driver. Other volumes cannot be cloned.
    pub driver: Option<String>,
    /// Why a clone would stay Pending now, and what a user can do.
    pub clone_obstacle: Option<String>,
    /// The disk space that the files take. `None` if no agent has measured it.
    pub used_bytes: Option<u64>,
    /// Of the CronJobs that back the claim up, the one with the latest success.
    pub backup_cron_job: Option<String>,
    /// When the latest backup has ended.
    pub last_backup_time: Option<Time>,
    /// That backup has read files that could change meanwhile.
    pub last_backup_is_live: bool,
    /// The same for the next backups of that CronJob.
    pub next_backup_is_live: bool,
    /// A directory with later data than the claim's volume.
    pub newer_generation: Option<Generation>,
    /// Deleting the claim erases its data, and no bin keeps it.
    pub is_erased_with_claim: bool,
}

/// Which claims have a backup, for `bosun status` and the web page. Leaves out scratch space, and the old claims of swaps.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct VolumeBackups {
    /// How many claims have a volume.
    pub claims: usize,
    /// How many of them have a backup.
    pub backed_up: usize,
    /// The earliest among the last backups of these.
    pub oldest_backup_time: Option<Time>,
    /// The first of the others, as `NAMESPACE/NAME`.
    pub without_backup: Vec<String>,
}

impl VolumeBackups {
    /// Of a namespace, or of the cluster.
    pub fn of(snapshot: &Snapshot, namespace: Option<&str>) -> Self {
        let backups = backup_cron_jobs(snapshot, namespace);
        let has_lasting_data = |claim: &&Arc<PersistentVolumeClaim>| {
            volume_of(snapshot, claim).is_some_and(|volume| !maintenance::is_old(volume))
                && snapshot.controller::<Pod>(claim.metadata()).is_none()
                && !claim
                    .metadata()
                    .annotations
                    .contains_key(persistent_volume_claim::COMMAND)
        };
        let mut summary = Self::default();
        for claim in snapshot
            .all::<PersistentVolumeClaim>(namespace)
            .filter(has_lasting_data)
        {
            let metadata = claim.metadata();
            summary.claims += 1;
            let backup = backups.get(&(&*metadata.namespace, &*metadata.name));
            if let Some(time) = backup.and_then(|backup| last_backup_time(claim, backup)) {
                summary.backed_up += 1;
                summary.oldest_backup_time =
                    Some(summary.oldest_backup_time.map_or(time, |oldest| oldest.min(time)));
            } else if summary.without_backup.len() < CLAIMS_LISTED_MAX {
                summary
                    .without_backup
                    .push(format!("{}/{}", metadata.namespace, metadata.name));
            }
        }
        summary
    }
}

/// An older backup than the claim has the data of an earlier claim with this name.
fn last_backup_time(claim: &PersistentVolumeClaim, backup: &CronJob) -> Option<Time> {
    cron_job::status(backup)
        .last_successful_time
        .filter(|time| Some(*time) >= claim.metadata().creation_timestamp)
}

impl ClaimFacts {
    /// What a person does after the claim's node has lost its disk: a command, or a comment if there is no backup.
    pub fn restore_step(&self) -> String {
        let Self { namespace, name, .. } = self;
        match self.backup_cron_job {
            Some(_) => format!("bosun volume restore {name} -n {namespace}"),
            None => format!(
                "# No backup is known. To go on without the data, run `bosun delete pvc {name} -n {namespace} --wait=false`, and delete its pods"
            ),
        }
    }

    /// The facts of all bound claims of a namespace, or of the cluster. `usages` has the measurement of each node.
    pub fn all(
        snapshot: &Snapshot,
        namespace: Option<&str>,
        usages: &BTreeMap<String, Arc<NodeUsage>>,
    ) -> Vec<Self> {
        let backups = backup_cron_jobs(snapshot, namespace);
        let facts = |claim: &Arc<PersistentVolumeClaim>| {
            let metadata = claim.metadata();
            let volume_name = &persistent_volume_claim::spec(claim).volume_name;
            let volume = snapshot.find::<PersistentVolume>("", volume_name)?;
            let node = persistent_volume::only_node(volume);
            let backup = backups.get(&(&*metadata.namespace, &*metadata.name));
            let is_deleted = persistent_volume::spec(volume).persistent_volume_reclaim_policy
                == persistent_volume::DELETE
                && (persistent_volume::is_provisioned(volume) || external_deletion::applies(volume));
            Some(Self {
                namespace: metadata.namespace.clone(),
                name: metadata.name.clone(),
                node: node.map(str::to_owned),
                driver: driver(volume).map(str::to_owned),
                clone_obstacle: clones::obstacle(snapshot, claim, volume),
                used_bytes: node.and_then(|node| usages.get(node)?.volume_bytes.get(volume_name).copied()),
                backup_cron_job: backup.map(|backup| backup.metadata().name.clone()),
                last_backup_time: backup.and_then(|backup| last_backup_time(claim, backup)),
                is_erased_with_claim: is_deleted
                    && !bin::takes(snapshot, volume)
                    && snapshot.controller::<Pod>(metadata).is_none(),
                last_backup_is_live: backup.is_some_and(|backup| backups::was_live(snapshot, backup, volume)),
                next_backup_is_live: backup.is_some_and(|backup| backups::will_be_live(backup, volume)),
                newer_generation: generations::newer(volume),
            })
        };
        let claims = snapshot.all::<PersistentVolumeClaim>(namespace);
        claims
            .filter(|claim| persistent_volume_claim::is_bound(claim))
            .filter_map(facts)
            .collect()
    }
}

/// The CronJob with the latest success for each claim, by the claim's namespace and name.
fn backup_cron_jobs<'a>(
    snapshot: &'a Snapshot,
    namespace: Option<&str>,
) -> BTreeMap<(&'a str, &'a str), &'a CronJob> {
    let mut found = BTreeMap::new();
    for candidate in snapshot.all::<CronJob>(namespace) {
        let metadata = candidate.metadata();
        if let Some(claim) = metadata.annotations.get(BACKUP_OF) {
            let latest = found
                .entry((&*metadata.namespace, claim.as_str()))
                .or_insert(&**candidate);
            if cron_job::status(candidate).last_successful_time
                > cron_job::status(latest).last_successful_time
            {
                *latest = candidate;
            }
        }
    }
    found
}

fn driver(volume: &PersistentVolume) -> Option<&str> {
    if persistent_volume::is_provisioned(volume) {
        return Some(bosun_proto::volumes::LOCAL_PROVISIONER);
    }
    Some(&persistent_volume::source(volume)?.csi.as_ref()?.driver)
}
