//! Keeps a claim under maintenance while its incoming claim or an adoption asks for that, and gives it the new volume in one transaction.
//!
//! A key is the claim that gets the volume. `bosun volume restore` and `move` create the incoming claim and its pods.
//! docs/design/volume-swap.md says why old and new data never mix.

mod adoption;
mod incoming;
mod rescue;
mod swap;

use bosun_core::kinds::persistent_volume_claim::{self, condition};
use bosun_core::plan::Plan;
use bosun_core::state::{Change, Snapshot, Write};
use bosun_core::volumes::bin;
use bosun_core::volumes::generations::{self, NEWER};
use bosun_core::volumes::maintenance::{self, INCOMING_SUFFIX, MAINTENANCE};
use bosun_proto::core_v1::{PersistentVolume, PersistentVolumeClaim, PersistentVolumeClaimCondition};
use bosun_proto::scalars::Time;
use bosun_proto::{Key, Kind, Object, Resource};

use self::swap::{Obstacle, Swap};
use crate::controller::Controller;

/// A maintenance is rare and short. So it is decided again this often, and no change of a pod, node or volume has to look for one.
const REQUEUE_SECONDS: i64 = 1;

/// Swaps the volumes of claims.
#[derive(Debug)]
pub struct VolumeSwapController;

impl Controller for VolumeSwapController {
    fn name(&self) -> &'static str {
        "volume-swap-controller"
    }

    fn keys(&self, snapshot: &Snapshot) -> Vec<Key> {
        let claims = snapshot.list(Kind::PersistentVolumeClaim, None);
        claims.map(Object::key).collect()
    }

    fn touched_by(&self, change: &Change, _snapshot: &Snapshot) -> Vec<Key> {
        let key = &change.key;
        let claim = |namespace: &str, name: &str| Key::new(Kind::PersistentVolumeClaim, namespace, name);
        match key.kind {
            Kind::PersistentVolumeClaim => {
                let new = change.new.as_ref();
                let has_request =
                    |name: &str| new.is_some_and(|new| new.metadata().annotations.contains_key(name));
                let is_adopting = has_request(generations::ADOPT) || has_request(bin::UNDELETE);
                let replaced = key
                    .name
                    .strip_suffix(INCOMING_SUFFIX)
                    .map(|name| claim(&key.namespace, name));
                replaced
                    .into_iter()
                    .chain(is_adopting.then(|| key.clone()))
                    .collect()
            }
            Kind::PersistentVolume => {
                let versions = change
                    .old
                    .iter()
                    .chain(&change.new)
                    .filter_map(PersistentVolume::from_object);
                let older = versions.filter(|volume| volume.metadata().annotations.contains_key(NEWER));
                let owners = older.filter_map(|volume| volume.spec.as_ref()?.claim_ref.as_ref());
                owners.map(|owner| claim(&owner.namespace, &owner.name)).collect()
            }
            _ => Vec::new(),
        }
    }

    fn reconcile(&self, snapshot: &Snapshot, key: &Key, now: Time) -> Plan {
        let Some(claim) = snapshot.find_key::<PersistentVolumeClaim>(key) else {
            return Plan::default();
        };
        let incoming_key = maintenance::incoming_key(key);
        let swap = Swap {
            snapshot,
            claim,
            incoming: snapshot.find_key::<PersistentVolumeClaim>(&incoming_key),
            now,
        };
        let obstacle = match rescue::decide(&swap)
            .or_else(|| adoption::decide(&swap))
            .or_else(|| incoming::decide(&swap))
        {
            Some(Ok(committed)) => return committed,
            Some(Err(obstacle)) => Some(obstacle),
            None => None,
        };
        let mut plan = Plan::default();
        if incoming::follow_deadline(&swap, &mut plan) {
            return plan;
        }
        if obstacle.is_some() {
            plan.requeue_at(now.plus_seconds(REQUEUE_SECONDS));
            swap.evict_users(&mut plan);
        }
        let newer = swap
            .newer_generation()
            .map(|newer| Obstacle("FoundOnNode", newer.explain(claim)));
        let mut wanted = claim.as_ref().clone();
        set_condition(&mut wanted, MAINTENANCE, obstacle, now);
        if let Some(Obstacle(_, message)) = newer
            .as_ref()
            .filter(|_| condition(claim, generations::CONDITION).is_none())
        {
            plan.warn(key, &claim.metadata().uid, generations::CONDITION, message);
        }
        set_condition(&mut wanted, generations::CONDITION, newer, now);
        plan.conclude(snapshot, &claim.clone().into(), wanted.into());
        if !plan.writes.is_empty() {
            plan.writes.push(unchanged(snapshot, incoming_key));
        }
        plan
    }
}

/// Gives the claim the condition that names the obstacle, or removes the condition.
fn set_condition(claim: &mut PersistentVolumeClaim, name: &str, obstacle: Option<Obstacle>, now: Time) {
    let stored = condition(claim, name);
    let wanted = obstacle.map(|Obstacle(reason, message)| PersistentVolumeClaimCondition {
        r#type: name.into(),
        status: "True".into(),
        last_probe_time: None,
        last_transition_time: stored.map_or(Some(now), |stored| stored.last_transition_time),
        reason: reason.into(),
        message,
    });
    match wanted {
        Some(wanted) => persistent_volume_claim::set_condition(claim, wanted),
        None => persistent_volume_claim::remove_condition(claim, name),
    }
}

fn unchanged(snapshot: &Snapshot, key: Key) -> Write {
    Write::Expect {
        version: snapshot.version_of(&key),
        key,
    }
}
