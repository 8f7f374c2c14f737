//! What the swap with an incoming claim and an adoption share: stop the claim's pods, and exchange its volume.

use std::sync::Arc;

use bosun_core::admission::disruption;
use bosun_core::kinds::persistent_volume::{self, RETAIN};
use bosun_core::kinds::{Rules, node, persistent_volume_claim, pod};
use bosun_core::plan::Plan;
use bosun_core::state::{Snapshot, Write};
use bosun_core::volumes::generations::{self, Generation};
use bosun_core::volumes::maintenance::{self, MAINTENANCE, reason};
use bosun_core::volumes::{doubts, hand_over, holders, reference_to, volume_of, with_volume};
use bosun_proto::Resource;
use bosun_proto::core_v1::{Node, PersistentVolume, PersistentVolumeClaim, Pod};
use bosun_proto::meta_v1::ObjectMeta;
use bosun_proto::scalars::Time;

use super::set_condition;

/// Why the swap cannot happen yet: the reason and the message of the condition.
pub(super) struct Obstacle(pub(super) &'static str, pub(super) String);

/// A claim that may get another volume.
pub(super) struct Swap<'a> {
    pub(super) snapshot: &'a Snapshot,
    pub(super) claim: &'a Arc<PersistentVolumeClaim>,
    pub(super) incoming: Option<&'a Arc<PersistentVolumeClaim>>,
    pub(super) now: Time,
}

impl Swap<'_> {
    /// Fails until the claim is under maintenance, and its pods have stopped.
    pub(super) fn check_stopped(&self) -> Result<(), Obstacle> {
        // Until the condition is stored, the scheduler may assign a pod that this snapshot does not show.
        if maintenance::condition(self.claim).is_none() {
            return Err(Obstacle(reason::STOPPING, "its pods are being stopped".into()));
        }
        self.check_unused(self.claim)
    }

    /// Adds the writes that give the claim the volume `new`, leave the old one to the claim `old_name`, and end the maintenance.
    pub(super) fn exchange(&self, mut new: PersistentVolume, old_name: String, plan: &mut Plan) {
        let old = self.volume_of(self.claim);
        let mut message = format!("the claim has volume {} now", new.metadata().name);
        new.spec.get_or_insert_default().claim_ref = Some(reference_to(self.claim));
        if persistent_volume::is_provisioned(&new) {
            let number = generations::next(old.map(AsRef::as_ref), self.now)
                .max(generations::next(Some(&new), self.now));
            generations::set(&mut new, number);
        }
        if let Some(old) = old {
            if persistent_volume::spec(old).persistent_volume_reclaim_policy == RETAIN {
                new.spec.get_or_insert_default().persistent_volume_reclaim_policy = RETAIN.into();
            }
            message = format!("{message}; claim {old_name} has the old data");
            let old_claim = self.old_claim(old, old_name);
            // That claim has no uid yet. So the volume is reserved for it, and the controller of volumes binds the two.
            plan.writes
                .push(Write::replace(&old.clone().into(), hand_over(old, &old_claim)));
            plan.writes.push(Write::Create(old_claim.into()));
        }
        let swapped = with_volume(&self.settled_claim(), &new);
        plan.writes
            .push(Write::replace(&self.claim.clone().into(), swapped));
        plan.writes.push(match self.snapshot.get(&new.key()) {
            Some(stored) => Write::replace(stored, new),
            None => Write::Create(new.into()),
        });
        plan.note(
            &self.claim.key(),
            &self.claim.metadata().uid,
            "VolumeSwapped",
            message,
        );
    }

    /// The claim without its maintenance, and without a choice to make.
    pub(super) fn settled_claim(&self) -> PersistentVolumeClaim {
        let mut settled = self.claim.as_ref().clone();
        settled.metadata_mut().annotations.remove(generations::ADOPT);
        set_condition(&mut settled, MAINTENANCE, None, self.now);
        set_condition(&mut settled, generations::CONDITION, None, self.now);
        doubts::end(&mut settled);
        settled
    }

    /// The directory with later data than the claim's volume.
    pub(super) fn newer_generation(&self) -> Option<Generation> {
        generations::newer(self.volume_of(self.claim)?)
    }

    /// A claim for the old volume, so that quotas count the old data, and its team can read or delete it.
    fn old_claim(&self, old: &PersistentVolume, name: String) -> PersistentVolumeClaim {
        let metadata = self.claim.metadata();
        let mut spec = persistent_volume_claim::spec(self.claim).clone();
        // A claim gets no volume that is smaller than its request.
        if persistent_volume_claim::is_growing(self.claim) {
            let resources = spec.resources.get_or_insert_default();
            resources
                .requests
                .clone_from(&persistent_volume::spec(old).capacity);
        }
        let mut claim = PersistentVolumeClaim {
            metadata: Some(ObjectMeta {
                name,
                namespace: metadata.namespace.clone(),
                ..ObjectMeta::default()
            }),
            spec: Some(spec),
            status: None,
        };
        claim.prepare_create(self.now);
        claim
    }

    pub(super) fn check_unused(&self, claim: &PersistentVolumeClaim) -> Result<(), Obstacle> {
        let message = if let Some(user) = self.users(claim).first() {
            let node = &pod::spec(user).node_name;
            let message = format!("pod {} on node {node} has not stopped", user.metadata().name);
            if self.is_ready(node) {
                message
            } else {
                format!("{message}; if the machine is off, say so with `bosun declare-off {node}`")
            }
        } else if let Some(held) = self.volume_of(claim).filter(|volume| holders::is_held(volume))
            && self.assigned(claim).is_empty()
        {
            format!("a node has not released volume {}", held.metadata().name)
        } else {
            return Ok(());
        };
        Err(Obstacle(reason::STOPPING, message))
    }

    pub(super) fn evict_users(&self, plan: &mut Plan) {
        let message = format!(
            "persistentvolumeclaim {:?} is under maintenance",
            self.claim.metadata().name
        );
        let users = self.users(self.claim).into_iter();
        let evictions = users.filter_map(|user| {
            disruption::disrupt(user, disruption::reason::EVICTION, &message, None, self.now)
        });
        plan.writes.extend(evictions.take(plan.room()));
    }

    /// The pods that have to stop before the swap.
    fn users(&self, claim: &PersistentVolumeClaim) -> Vec<&Arc<Pod>> {
        let mut users = self.assigned(claim);
        users.retain(|user| {
            !self
                .incoming
                .is_some_and(|incoming| maintenance::is_copying(self.snapshot, incoming, user))
        });
        users
    }

    /// The unfinished pods with this claim that a node has got.
    fn assigned(&self, claim: &PersistentVolumeClaim) -> Vec<&Arc<Pod>> {
        let pods = self.snapshot.pods_with_claim(&claim.key());
        pods.filter(|pod| !pod::spec(pod).node_name.is_empty() && !pod::awaits_node_admission(pod))
            .collect()
    }

    pub(super) fn volume_of(&self, claim: &PersistentVolumeClaim) -> Option<&Arc<PersistentVolume>> {
        volume_of(self.snapshot, claim)
    }

    pub(super) fn is_ready(&self, name: &str) -> bool {
        let found = self.snapshot.find::<Node>("", name);
        found.is_some_and(|found| node::is_ready(found))
    }
}
