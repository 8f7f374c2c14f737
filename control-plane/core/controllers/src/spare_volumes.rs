//! Deletes the ephemeral claims of finished pods when a waiting pod needs their part of a node's disk. Kubernetes keeps them as long as
//! their pods, so there a Job can wait for ever beside an empty disk.
//!
//! There is only one key, because the end of any pod may help any waiting pod.

use std::collections::BTreeMap;
use std::sync::Arc;

use bosun_core::admission::deletion::{self, Propagation};
use bosun_core::kinds::{node, persistent_volume, pod};
use bosun_core::plan::{PLAN_OBJECTS_MAX, Plan};
use bosun_core::state::{Change, Snapshot, Write};
use bosun_core::volumes::{PodVolumes, TakenStorage, ephemeral};
use bosun_proto::core_v1::{Node, PersistentVolume, PersistentVolumeClaim, Pod};
use bosun_proto::volumes::claims_of;
use bosun_proto::{Key, Kind, Object, Resource, Time};

use crate::controller::Controller;

/// One decision looks at this many waiting pods with claims.
const WAITING_PODS_MAX: usize = 1_000;

/// Frees the storage of finished pods.
pub(crate) struct SpareVolumeController;

/// The volumes of one node that nothing will use again.
#[derive(Default)]
struct SpareVolumes<'a> {
    /// The bytes of those that are being deleted.
    leaving_bytes: i64,
    /// The claims of the others, with their bytes.
    claims: Vec<(&'a Arc<PersistentVolumeClaim>, i64)>,
}

impl Controller for SpareVolumeController {
    fn name(&self) -> &'static str {
        "spare-volume-controller"
    }

    fn keys(&self, _snapshot: &Snapshot) -> Vec<Key> {
        vec![Key::new(Kind::PersistentVolume, "", "")]
    }

    fn touched_by(&self, change: &Change, snapshot: &Snapshot) -> Vec<Key> {
        match &change.new {
            Some(Object::Pod(found))
                if waits_with_claims(found) || (pod::is_finished(found) && ephemeral::is_in(found)) =>
            {
                self.keys(snapshot)
            }
            Some(_) | None => Vec::new(),
        }
    }

    fn reconcile(&self, snapshot: &Snapshot, _key: &Key, now: Time) -> Plan {
        let mut plan = Plan::default();
        let spare = spare_volumes(snapshot);
        if spare.is_empty() {
            return plan;
        }
        let taken = TakenStorage::default();
        let waiting = snapshot
            .unassigned_pods()
            .filter(|found| waits_with_claims(found));
        for waiting in waiting.take(WAITING_PODS_MAX) {
            let volumes = PodVolumes::of(snapshot, waiting, &taken);
            let surplus = spare.iter().find_map(|(name, spare)| {
                let found = snapshot
                    .find::<Node>("", name)
                    .filter(|found| is_wanted_by(waiting, found))?;
                spare.enough_for(volumes.missing_bytes(found)?)
            });
            plan.writes = deletions(&surplus.unwrap_or_default(), now);
            if !plan.writes.is_empty() {
                break;
            }
        }
        plan
    }
}

impl<'a> SpareVolumes<'a> {
    /// The oldest claims whose deletion frees this many bytes; `None` if all of them would not.
    fn enough_for(&self, bytes: i64) -> Option<Vec<&'a Arc<PersistentVolumeClaim>>> {
        let mut missing = bytes.saturating_sub(self.leaving_bytes);
        let mut chosen = Vec::new();
        for (claim, bytes) in &self.claims {
            if missing > 0 {
                chosen.push(*claim);
                missing -= bytes;
            }
        }
        (missing <= 0).then_some(chosen)
    }
}

/// By the name of their node.
fn spare_volumes(snapshot: &Snapshot) -> BTreeMap<&str, SpareVolumes<'_>> {
    let mut spare: BTreeMap<&str, SpareVolumes<'_>> = BTreeMap::new();
    for volume in snapshot
        .all::<PersistentVolume>(None)
        .filter(|volume| ephemeral::is_directory(volume))
    {
        let spec = persistent_volume::spec(volume);
        let Some(node) = persistent_volume::only_node(volume)
            .filter(|_| spec.persistent_volume_reclaim_policy == "Delete")
        else {
            continue;
        };
        let claim = spec
            .claim_ref
            .as_ref()
            .and_then(|claim| snapshot.by_uid(&claim.uid));
        let claim = claim.and_then(PersistentVolumeClaim::from_object);
        let bytes = persistent_volume::capacity(volume);
        match claim.filter(|claim| claim.metadata().deletion_timestamp.is_none()) {
            None => spare.entry(node).or_default().leaving_bytes += bytes,
            Some(claim) if is_spare(snapshot, claim) => {
                spare.entry(node).or_default().claims.push((claim, bytes));
            }
            Some(_) => {}
        }
    }
    for of_node in spare.values_mut() {
        of_node
            .claims
            .sort_by_key(|(claim, _)| claim.metadata().creation_timestamp);
    }
    spare
}

fn is_spare(snapshot: &Snapshot, claim: &PersistentVolumeClaim) -> bool {
    let owner = snapshot.controller::<Pod>(claim.metadata());
    owner.is_some_and(|owner| pod::is_finished(owner) && ephemeral::is_named(owner, &claim.metadata().name))
        && snapshot.pods_with_claim(&claim.key()).next().is_none()
}

fn waits_with_claims(found: &Pod) -> bool {
    pod::needs_node(found)
        && pod::condition(found, "PodScheduled").is_some()
        && claims_of(found).next().is_some()
}

fn is_wanted_by(waiting: &Pod, found: &Node) -> bool {
    let spec = pod::spec(waiting);
    let affinity = spec
        .affinity
        .as_ref()
        .and_then(|affinity| affinity.node_affinity.as_ref());
    node::accepts_pods(found) && bosun_scheduler::selects(&spec.node_selector, affinity, found)
}

fn deletions(claims: &[&Arc<PersistentVolumeClaim>], now: Time) -> Vec<Write> {
    let delete = |claim: &&Arc<PersistentVolumeClaim>| {
        deletion::begin(&Arc::clone(claim).into(), Propagation::Background, None, now)
    };
    claims.iter().filter_map(delete).take(PLAN_OBJECTS_MAX).collect()
}
