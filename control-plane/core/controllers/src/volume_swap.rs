//! Keeps a claim under maintenance while its incoming claim asks for that, and gives it the new volume in one transaction.
//!
//! A key is the claim that gets the volume. `bosun volume restore` and `move` create the incoming claim and its pods.
//! docs/design/volume-swap.md says why old and new data never mix.

use std::sync::Arc;

use bosun_core::admission::disruption;
use bosun_core::kinds::persistent_volume::{self, RETAIN};
use bosun_core::kinds::persistent_volume_claim::{self, REPLACES};
use bosun_core::kinds::{Rules, node, pod};
use bosun_core::plan::Plan;
use bosun_core::state::{Change, Snapshot, Write};
use bosun_core::volumes::maintenance::{self, INCOMING_SUFFIX, MAINTENANCE, reason};
use bosun_core::volumes::{hand_over, holders, reference_to, with_volume};
use bosun_proto::core_v1::{
    Node, PersistentVolume, PersistentVolumeClaim, PersistentVolumeClaimCondition, Pod,
};
use bosun_proto::meta_v1::ObjectMeta;
use bosun_proto::scalars::Time;
use bosun_proto::{Key, Kind, Object, Resource};

use crate::controller::Controller;

/// The first format of entries whose readers all respect a maintenance.
const SWAP_FORMAT: u32 = 8;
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
        if key.kind != Kind::PersistentVolumeClaim {
            return Vec::new();
        }
        let name = key.name.strip_suffix(INCOMING_SUFFIX);
        Vec::from_iter(name.map(|name| Key::new(key.kind, &key.namespace, name)))
    }

    fn reconcile(&self, snapshot: &Snapshot, key: &Key, now: Time) -> Plan {
        let mut plan = Plan::default();
        let Some(claim) = snapshot.find_key::<PersistentVolumeClaim>(key) else {
            return plan;
        };
        let incoming_key = maintenance::incoming_key(key);
        let incoming = snapshot.find_key::<PersistentVolumeClaim>(&incoming_key);
        let mut obstacle = None;
        if let Some(incoming) = incoming.filter(|incoming| asks_for(snapshot, incoming, claim)) {
            plan.requeue_at(now.plus_seconds(REQUEUE_SECONDS));
            let swap = Swap {
                snapshot,
                claim,
                incoming,
                now,
            };
            match swap.commit() {
                Ok(committed) => return committed,
                Err(found) => obstacle = Some(found),
            }
            swap.evict_users(&mut plan);
        }
        plan.conclude(
            snapshot,
            &claim.clone().into(),
            with_obstacle(claim, obstacle, now).into(),
        );
        if !plan.writes.is_empty() {
            plan.writes.push(unchanged(snapshot, incoming_key));
        }
        plan
    }
}

fn asks_for(snapshot: &Snapshot, incoming: &PersistentVolumeClaim, claim: &PersistentVolumeClaim) -> bool {
    snapshot.entry_format() >= SWAP_FORMAT
        && incoming.metadata().annotations.get(REPLACES) == Some(&claim.metadata().uid)
        && incoming.metadata().deletion_timestamp.is_none()
        && claim.metadata().deletion_timestamp.is_none()
}

/// Why the swap cannot happen yet: the reason and the message of the condition.
struct Obstacle(&'static str, String);

struct Swap<'a> {
    snapshot: &'a Snapshot,
    claim: &'a Arc<PersistentVolumeClaim>,
    incoming: &'a Arc<PersistentVolumeClaim>,
    now: Time,
}

impl Swap<'_> {
    /// The transaction that gives the claim the new volume, leaves the old one to a claim of its own, and ends the maintenance.
    fn commit(&self) -> Result<Plan, Obstacle> {
        // Until the condition is stored, the scheduler may assign a pod that this snapshot does not show.
        if maintenance::condition(self.claim).is_none() {
            return Err(Obstacle(reason::STOPPING, "its pods are being stopped".into()));
        }
        self.check_unused(self.claim)?;
        let Some(filler) = maintenance::finished_copy(self.snapshot, self.incoming) else {
            let message = format!("pod {} has not finished the copy", self.incoming.metadata().name);
            return Err(Obstacle(reason::COPYING, message));
        };
        self.check_unused(self.incoming)?;
        let new = self
            .new_volume()
            .map_err(|message| Obstacle(reason::REFUSED, message))?;

        let mut plan = Plan::default();
        // This comes first, so that quotas have room for the claim of the old volume.
        plan.writes.push(Write::delete(&self.incoming.clone().into()));
        let mut message = format!("the claim has volume {} now", new.metadata().name);
        // The directory gets a new owner. Otherwise, a cluster that is restored from before the swap could delete it as an unfinished copy.
        let mut taken = new.as_ref().clone();
        let spec = taken.spec.get_or_insert_default();
        spec.claim_ref = Some(reference_to(self.claim));
        if let Some(old) = self.volume_of(self.claim) {
            if persistent_volume::spec(old).persistent_volume_reclaim_policy == RETAIN {
                spec.persistent_volume_reclaim_policy = RETAIN.into();
            }
            let old_claim = self.old_claim(old);
            message = format!("{message}; claim {} has the old data", old_claim.metadata().name);
            // That claim has no uid yet. So the volume is reserved for it, and the controller of volumes binds the two.
            plan.writes
                .push(Write::replace(&old.clone().into(), hand_over(old, &old_claim)));
            plan.writes.push(Write::Create(old_claim.into()));
        }
        let swapped = with_volume(&with_obstacle(self.claim, None, self.now), new);
        plan.writes.extend([
            Write::replace(&self.claim.clone().into(), swapped),
            Write::replace(&new.clone().into(), taken),
            unchanged(self.snapshot, filler.key()),
        ]);
        plan.note(
            &self.claim.key(),
            &self.claim.metadata().uid,
            "VolumeSwapped",
            message,
        );
        Ok(plan)
    }

    /// A claim for the old volume, so that quotas count the old data, and its team can read or delete it.
    fn old_claim(&self, old: &PersistentVolume) -> PersistentVolumeClaim {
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
                name: maintenance::old_claim_name(&metadata.name, self.incoming),
                namespace: metadata.namespace.clone(),
                ..ObjectMeta::default()
            }),
            spec: Some(spec),
            status: None,
        };
        claim.prepare_create(self.now);
        claim
    }

    fn check_unused(&self, claim: &PersistentVolumeClaim) -> Result<(), Obstacle> {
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

    /// The volume of the incoming claim, if the claim can take it.
    fn new_volume(&self) -> Result<&Arc<PersistentVolume>, String> {
        let name = &self.incoming.metadata().name;
        let volume = self.volume_of(self.incoming);
        let volume = volume
            .filter(|volume| volume.metadata().deletion_timestamp.is_none())
            .ok_or_else(|| format!("claim {name} has no volume, or its volume is being deleted"))?;
        let asked = persistent_volume_claim::spec(self.claim);
        let offered = persistent_volume_claim::spec(self.incoming);
        // Quotas go on to count the class and the request of the claim.
        if offered.storage_class_name != asked.storage_class_name
            || offered.access_modes != asked.access_modes
            || offered.volume_mode != asked.volume_mode
            || persistent_volume_claim::requested_bytes(self.incoming)
                > persistent_volume_claim::requested_bytes(self.claim)
        {
            return Err(format!(
                "claim {name} has another storageClassName, accessModes or volumeMode, or a larger request"
            ));
        }
        match persistent_volume::only_node(volume) {
            Some(node) if !self.is_ready(node) => Err(format!("node {node} with the new data is not ready")),
            Some(_) | None => Ok(volume),
        }
    }

    fn evict_users(&self, plan: &mut Plan) {
        let message = format!(
            "persistentvolumeclaim {:?} gets another volume",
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
        users.retain(|user| !maintenance::is_copying(self.snapshot, self.incoming, user));
        users
    }

    /// The unfinished pods with this claim that a node has got.
    fn assigned(&self, claim: &PersistentVolumeClaim) -> Vec<&Arc<Pod>> {
        let pods = self.snapshot.pods_with_claim(&claim.key());
        pods.filter(|pod| !pod::spec(pod).node_name.is_empty() && !pod::awaits_node_admission(pod))
            .collect()
    }

    /// Any claim can name any volume. Only the volume says which claim has it.
    fn volume_of(&self, claim: &PersistentVolumeClaim) -> Option<&Arc<PersistentVolume>> {
        let name = &persistent_volume_claim::spec(claim).volume_name;
        let volume = self.snapshot.find::<PersistentVolume>("", name)?;
        let owner = persistent_volume::spec(volume).claim_ref.as_ref()?;
        (owner.uid == claim.metadata().uid).then_some(volume)
    }

    fn is_ready(&self, name: &str) -> bool {
        let found = self.snapshot.find::<Node>("", name);
        found.is_some_and(|found| node::is_ready(found))
    }
}

/// The claim with the condition that names the obstacle, or without the condition.
fn with_obstacle(
    claim: &PersistentVolumeClaim,
    obstacle: Option<Obstacle>,
    now: Time,
) -> PersistentVolumeClaim {
    let stored = maintenance::condition(claim);
    let wanted = obstacle.map(|Obstacle(reason, message)| PersistentVolumeClaimCondition {
        r#type: MAINTENANCE.into(),
        status: "True".into(),
        last_probe_time: None,
        last_transition_time: stored.map_or(Some(now), |stored| stored.last_transition_time),
        reason: reason.into(),
        message,
    });
    let mut changed = claim.clone();
    if wanted.as_ref() != stored {
        let conditions = &mut changed.status.get_or_insert_default().conditions;
        conditions.retain(|condition| condition.r#type != MAINTENANCE);
        conditions.extend(wanted);
    }
    changed
}

fn unchanged(snapshot: &Snapshot, key: Key) -> Write {
    Write::Expect {
        version: snapshot.version_of(&key),
        key,
    }
}
