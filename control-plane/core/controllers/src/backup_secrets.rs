//! Keeps a copy of the Secret that a claim's backups need, for as long as the claim's volume exists, and gives it back on request. Nobody
//! can read the backups without it. The copy is made in advance, because a client may delete the Secret, the CronJob and the claim in any
//! order.
//!
//! A key is a claim. The copy is in the namespace of the settings, and belongs to the volume.

use std::sync::Arc;

use bosun_core::kinds::{self, controller_reference, is_controlled_by};
use bosun_core::plan::Plan;
use bosun_core::state::{Change, Snapshot, Write};
use bosun_core::volumes::bin::UNDELETE;
use bosun_core::volumes::generations::ADOPT;
use bosun_core::volumes::{self, BACKUP_OF, backups, volume_of};
use bosun_proto::batch_v1::CronJob;
use bosun_proto::core_v1::{PersistentVolume, PersistentVolumeClaim, Secret};
use bosun_proto::meta_v1::ObjectMeta;
use bosun_proto::network::SETTINGS_NAMESPACE;
use bosun_proto::{Key, Kind, Object, Resource, Time};

use crate::controller::Controller;

/// The key of the copy with the whole original, in JSON. So no selector and no chart takes the copy for the original.
const ORIGINAL: &str = "secret.json";

/// Copies and restores the Secrets of backups.
pub(crate) struct BackupSecretController;

impl Controller for BackupSecretController {
    fn name(&self) -> &'static str {
        "backup-secret-controller"
    }

    fn keys(&self, snapshot: &Snapshot) -> Vec<Key> {
        let claims = snapshot.all::<PersistentVolumeClaim>(None);
        let asking = claims.filter(|claim| claim.metadata().annotations.contains_key(UNDELETE));
        let backed_up = snapshot
            .all::<CronJob>(None)
            .filter_map(|backup| claim_of(backup));
        asking.map(|claim| claim.key()).chain(backed_up).collect()
    }

    fn touched_by(&self, change: &Change, snapshot: &Snapshot) -> Vec<Key> {
        match &change.new {
            Some(Object::PersistentVolumeClaim(_)) => vec![change.key.clone()],
            Some(Object::PersistentVolume(volume)) => {
                Vec::from_iter(volumes::claim_of(snapshot, volume).map(|claim| claim.key()))
            }
            Some(Object::CronJob(backup)) => claim_of(backup).into_iter().collect(),
            Some(Object::Secret(_)) => {
                let all = snapshot.all::<CronJob>(Some(&change.key.namespace));
                let users = all.filter(|backup| backups::secret_of(backup) == Some(&change.key.name));
                users.filter_map(|backup| claim_of(backup)).collect()
            }
            Some(_) | None => Vec::new(),
        }
    }

    fn reconcile(&self, snapshot: &Snapshot, key: &Key, now: Time) -> Plan {
        let mut plan = Plan::default();
        let claim = snapshot.find_key::<PersistentVolumeClaim>(key);
        let Some((claim, volume)) = claim.and_then(|claim| Some((claim, volume_of(snapshot, claim)?))) else {
            return plan;
        };
        let copy = snapshot.find::<Secret>(SETTINGS_NAMESPACE, &copy_name(volume));
        let copy = copy.filter(|copy| is_controlled_by(copy.metadata(), volume.metadata()));
        let metadata = claim.metadata();
        if metadata.annotations.contains_key(UNDELETE) {
            if metadata.deletion_timestamp.is_none() && !metadata.annotations.contains_key(ADOPT) {
                give_back(snapshot, claim, copy, &mut plan);
            }
        } else if let Some(original) = backups::cron_jobs_of(snapshot, claim)
            .find_map(|backup| snapshot.find::<Secret>(&key.namespace, backups::secret_of(backup)?))
        {
            plan.writes.extend(update_copy(original, copy, volume, now));
        }
        plan
    }
}

fn claim_of(backup: &CronJob) -> Option<Key> {
    let metadata = backup.metadata();
    Some(Key::new(
        Kind::PersistentVolumeClaim,
        &metadata.namespace,
        metadata.annotations.get(BACKUP_OF)?,
    ))
}

fn copy_name(volume: &PersistentVolume) -> String {
    format!("bosun-backup-{}", volume.metadata().uid)
}

fn update_copy(
    original: &Secret,
    stored: Option<&Arc<Secret>>,
    volume: &PersistentVolume,
    now: Time,
) -> Option<Write> {
    // Until its migration, a volume may have no uid, and so cannot own anything.
    if volume.metadata().uid.is_empty() {
        return None;
    }
    let ObjectMeta {
        name,
        namespace,
        labels,
        annotations,
        ..
    } = original.metadata().clone();
    let saved = Secret {
        metadata: Some(ObjectMeta {
            name,
            namespace,
            labels,
            annotations,
            ..ObjectMeta::default()
        }),
        ..original.clone()
    };
    let data = [(
        ORIGINAL.to_owned(),
        serde_json::to_vec(&saved).expect("objects are JSON").into(),
    )]
    .into();
    if let Some(stored) = stored {
        let updated = Secret {
            data,
            ..stored.as_ref().clone()
        };
        return (updated != **stored).then(|| Write::replace(&stored.clone().into(), updated));
    }
    let metadata = ObjectMeta {
        name: copy_name(volume),
        namespace: SETTINGS_NAMESPACE.into(),
        owner_references: vec![controller_reference(Kind::PersistentVolume, volume.metadata())].into(),
        ..ObjectMeta::default()
    };
    let mut copy = Object::from(Secret {
        metadata: Some(metadata),
        data,
        ..Secret::default()
    });
    kinds::fill_defaults(&mut copy);
    kinds::prepare_create(&mut copy, now);
    Some(Write::Create(copy))
}

/// Creates the original unless a Secret has its name, and ends the claim's request.
fn give_back(
    snapshot: &Snapshot,
    claim: &Arc<PersistentVolumeClaim>,
    copy: Option<&Arc<Secret>>,
    plan: &mut Plan,
) {
    let saved = copy.and_then(|copy| serde_json::from_slice::<Secret>(copy.data.get(ORIGINAL)?).ok());
    // An administrator may have given the volume to another namespace.
    let is_missing = |saved: &Secret| {
        saved.metadata().namespace == claim.metadata().namespace && snapshot.get(&saved.key()).is_none()
    };
    if let Some(saved) = saved.filter(is_missing) {
        let message = format!(
            "created Secret {} again, which the claim's backups need",
            saved.metadata().name
        );
        plan.note(&claim.key(), &claim.metadata().uid, "SecretRestored", message);
        plan.writes.push(Write::Create(saved.into()));
    }
    let mut answered = claim.as_ref().clone();
    answered.metadata_mut().annotations.remove(UNDELETE);
    plan.writes.push(Write::replace(&claim.clone().into(), answered));
}
