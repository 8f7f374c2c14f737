//! Binds PersistentVolumeClaims to volumes, protects both while they are in use, and decides what becomes of a volume when its claim is
//! gone.
//!
//! A key is a claim or a volume. The scheduler binds claims that wait for their first pod, in the transaction that assigns the pod.
//! Agents create and remove directories. docs/design/volume-swap.md says why no data is deleted by mistake.

mod claim;
mod volume;

use std::sync::Arc;

use bosun_core::event;
use bosun_core::kinds::{persistent_volume, persistent_volume_claim, pod};
use bosun_core::plan::Plan;
use bosun_core::state::{Change, Snapshot};
use bosun_core::volumes::bin;
use bosun_proto::core_v1::{PersistentVolume, PersistentVolumeClaim, Pod};
use bosun_proto::scalars::Time;
use bosun_proto::{Key, Kind, Object, Resource};

use crate::controller::Controller;

/// Its name in logs and Events. Source: Kubernetes.
const NAME: &str = "persistentvolume-controller";

/// Takes care of claims and volumes.
#[derive(Debug)]
pub struct PersistentVolumeController;

impl Controller for PersistentVolumeController {
    fn name(&self) -> &'static str {
        NAME
    }

    fn keys(&self, snapshot: &Snapshot) -> Vec<Key> {
        let claims = snapshot.list(Kind::PersistentVolumeClaim, None);
        let volumes = snapshot.list(Kind::PersistentVolume, None);
        claims.chain(volumes).map(Object::key).collect()
    }

    fn touched_by(&self, change: &Change, snapshot: &Snapshot) -> Vec<Key> {
        match change.key.kind {
            Kind::PersistentVolumeClaim => {
                let claim = change.old.as_ref().and_then(PersistentVolumeClaim::from_object);
                let volume = claim.map(|claim| &persistent_volume_claim::spec(claim).volume_name);
                let volume = volume.filter(|name| !name.is_empty());
                let volume = volume.map(|name| Key::new(Kind::PersistentVolume, "", name));
                [change.key.clone()].into_iter().chain(volume).collect()
            }
            Kind::PersistentVolume => {
                let mut keys = vec![change.key.clone()];
                keys.extend(claims_touched_by_volume(change, snapshot));
                keys
            }
            Kind::StorageClass => waiting_claims(snapshot),
            Kind::Pod => released_claims(change, snapshot),
            // It ends the rescue of its claims.
            Kind::Namespace
                if change
                    .new
                    .as_ref()
                    .is_some_and(|new| new.metadata().deletion_timestamp.is_some()) =>
            {
                snapshot
                    .list(Kind::PersistentVolumeClaim, Some(&change.key.name))
                    .map(Object::key)
                    .collect()
            }
            Kind::Node if change.new.is_none() => {
                let volumes = snapshot.all::<PersistentVolume>(None);
                let orphaned = volumes.filter(|volume| {
                    persistent_volume::only_node(volume) == Some(&*change.key.name)
                        && persistent_volume::is_being_removed(volume)
                });
                orphaned.map(|volume| volume.key()).collect()
            }
            _ => Vec::new(),
        }
    }

    fn reconcile(&self, snapshot: &Snapshot, key: &Key, now: Time) -> Plan {
        let mut plan = match snapshot.get(key) {
            Some(Object::PersistentVolumeClaim(stored)) => claim::reconcile(snapshot, stored, now),
            Some(Object::PersistentVolume(stored)) => volume::reconcile(snapshot, stored, now),
            _ => Plan::default(),
        };
        // Why a claim waits is found again with each decision, and one change of a volume concerns all claims that wait.
        if plan.writes.is_empty() {
            plan.notes
                .retain(|note| !event::is_recorded(snapshot, note, NAME));
        }
        plan
    }
}

/// The claims that wait for a volume, if this one is free now. If it is gone or in the bin, the claim that has lost it, and those that wait for
/// room to grow.
fn claims_touched_by_volume(change: &Change, snapshot: &Snapshot) -> Vec<Key> {
    let volume = |object: Option<&Object>| object.and_then(PersistentVolume::from_object).cloned();
    let (old, new) = (volume(change.old.as_ref()), volume(change.new.as_ref()));
    let claim_of = |volume: &Arc<PersistentVolume>| {
        let claim = persistent_volume::spec(volume).claim_ref.as_ref()?;
        Some(Key::new(
            Kind::PersistentVolumeClaim,
            &claim.namespace,
            &claim.name,
        ))
    };
    match new.filter(|new| bin::kept_until(new).is_none()) {
        None => {
            let claims = snapshot.all::<PersistentVolumeClaim>(None);
            let growing = claims.filter(|claim| persistent_volume_claim::is_growing(claim));
            let lost = old.iter().filter_map(claim_of);
            lost.chain(growing.map(|claim| claim.key())).collect()
        }
        Some(new) if persistent_volume::status(&new).phase == persistent_volume::phase::BOUND => Vec::new(),
        // A provisioner reserves each new volume for its claim.
        Some(new) => claim_of(&new).map_or_else(|| waiting_claims(snapshot), |claim| vec![claim]),
    }
}

fn waiting_claims(snapshot: &Snapshot) -> Vec<Key> {
    let claims = snapshot.all::<PersistentVolumeClaim>(None);
    let waiting = claims.filter(|claim| !persistent_volume_claim::is_bound(claim));
    waiting.map(|claim| claim.key()).collect()
}

/// The claims that are being deleted, and that a pod used until this change.
fn released_claims(change: &Change, snapshot: &Snapshot) -> Vec<Key> {
    let user = |object: Option<&Object>| {
        object
            .and_then(Pod::from_object)
            .filter(|pod| !pod::is_finished(pod))
            .cloned()
    };
    let (Some(old), None) = (user(change.old.as_ref()), user(change.new.as_ref())) else {
        return Vec::new();
    };
    let is_ending = |key: &Key| {
        let claim = snapshot.find_key::<PersistentVolumeClaim>(key);
        claim.is_some_and(|claim| claim.metadata().deletion_timestamp.is_some())
    };
    pod::claims_named_by(&old).into_iter().filter(is_ending).collect()
}
