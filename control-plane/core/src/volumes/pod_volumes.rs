//! What the claims of a pod mean for its node, and the writes that go with its assignment.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bosun_proto::core_v1::{Node, PersistentVolume, PersistentVolumeClaim, Pod, Volume};
use bosun_proto::scalars::Time;
use bosun_proto::storage_v1::StorageClass;
use bosun_proto::volumes::{claim_of, csi_source};
use bosun_proto::{Key, Object, Resource};

use super::binding::{new_volume, take, with_volume};
use super::classes::class_of;
use super::csi::{DriverSlots, Slot};
use super::ephemeral;
use super::generations;
use super::handover::{Handover, other_user, used_by};
use super::holders::AllowedNodes;
use super::maintenance;
use super::matching::{gets_volume_with_pod, suitable_volumes, why_unbound};
use super::one_writer;
use super::origins::Origins;
use super::provisioning::{external_class, selected_node};
use super::{TakenStorage, disk_bytes};
use crate::kinds::node::selector_terms::term_matches;
use crate::kinds::persistent_volume::FILESYSTEM;
use crate::kinds::{node, persistent_volume, persistent_volume_claim, pod, storage_class};
use crate::rehearsal;
use crate::state::{Snapshot, Write};

/// What a user can do if the node with the data may never come back.
const WITHOUT_DATA: &str = "If the claim has a backup, use `bosun volume restore`. To go on without the data, delete the claim and its pods, and \
                            create the claim again.";
const WITHOUT_NODE: &str = "If the machine is lost, make sure that it is off, say so with `bosun declare-off`, and use `bosun volume \
                            restore`. To go on without the data instead, delete the claim and its pods, and create the claim again.";

const NO_FREE_STORAGE: &str = "node(s) did not have enough free storage";

/// The claims of a pod, and the volumes that they have or can get.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct PodVolumes {
    /// Why no node will do for now.
    problem: Option<String>,
    /// Set if the end of this handover solves all problems.
    handover: Option<Handover>,
    bound: Vec<(Arc<PersistentVolumeClaim>, Arc<PersistentVolume>)>,
    open: Vec<OpenClaim>,
    allowed_nodes: AllowedNodes,
    origins: Origins,
    /// The bytes of the volumes on each node. Empty if no volume may have to be created.
    taken: BTreeMap<String, i64>,
    /// Empty if no volume may be that of a CSI driver.
    drivers: DriverSlots,
}

/// A claim that gets its volume together with the pod's node.
#[derive(Clone, Debug, PartialEq)]
struct OpenClaim {
    claim: Arc<PersistentVolumeClaim>,
    /// Volumes that were created by hand, the best first.
    volumes: Vec<Arc<PersistentVolume>>,
    /// The class by which a directory can be created.
    class: Option<Arc<StorageClass>>,
    /// The class by which an external provisioner can create a volume.
    external: Option<Arc<StorageClass>>,
    /// The node for which the provisioner does so already, if that node is ready.
    selected: Option<Arc<Node>>,
}

/// A claim of a pod, and the volume that it has if the pod gets a certain node.
pub struct ClaimOnNode<'a> {
    /// The name of the claim.
    pub name: &'a str,
    /// `None` for a directory that is created on the node.
    pub volume: Option<&'a PersistentVolume>,
}

/// How an open claim gets its volume on a certain node.
enum Supply<'a> {
    Existing(&'a Arc<PersistentVolume>),
    New(&'a StorageClass),
    External(&'a StorageClass),
}

impl PodVolumes {
    /// The claims of a pod.
    pub fn of(snapshot: &Snapshot, pod: &Pod, taken: &TakenStorage) -> Self {
        let mut volumes = Self::default();
        if let Some(obstacle) = rehearsal::obstacle(snapshot, pod) {
            volumes.block(obstacle);
            return volumes;
        }
        for key in pod::claims_named_by(pod) {
            if let Err(problem) = volumes.add(snapshot, pod, &key) {
                volumes.block(problem);
                return volumes;
            }
        }
        if volumes.open.iter().any(|open| open.class.is_some()) {
            volumes.taken.clone_from(taken.get(snapshot));
        }
        if !volumes.open.is_empty() || !volumes.slots(&[]).is_empty() {
            volumes
                .drivers
                .clone_from(taken.slots.get_or_init(|| DriverSlots::of(snapshot)));
        }
        volumes
    }

    fn add(&mut self, snapshot: &Snapshot, pod: &Pod, key: &Key) -> Result<(), String> {
        let name = &key.name;
        let Some(claim) = snapshot.find_key::<PersistentVolumeClaim>(key) else {
            return why_missed(pod, name).map_or(Ok(()), Err);
        };
        generations::check(snapshot, claim)?;
        maintenance::check(snapshot, claim, pod)?;
        self.origins.add(snapshot, pod, claim)?;
        if claim.metadata().deletion_timestamp.is_some() {
            return Err(format!("persistentvolumeclaim {name:?} is being deleted"));
        }
        let mode = persistent_volume_claim::spec(claim).volume_mode.as_deref();
        if mode.is_some_and(|mode| mode != FILESYSTEM) {
            return Err(format!(
                "persistentvolumeclaim {name:?} asks for a block device, which pods cannot use here"
            ));
        }
        let user = other_user(snapshot, pod, claim);
        if let Some(user) = user {
            let problem = format!(
                "persistentvolumeclaim {name:?} is for one pod at a time (ReadWriteOncePod), and pod {:?} uses it",
                user.metadata().name
            );
            self.await_handover(problem).users.push(user.clone());
        } else if let Some(other) = snapshot
            .pods_with_claim(key)
            .find(|other| pod::is_ending_unconfirmed(other) || one_writer::waits_for(snapshot, pod, other))
        {
            return Err(format!(
                "persistentvolumeclaim {name:?} is used by pod {:?}, which is being deleted and may still run",
                other.metadata().name
            ));
        }
        if persistent_volume_claim::is_bound(claim) {
            let volume = &persistent_volume_claim::spec(claim).volume_name;
            let Some(volume) = snapshot.find::<PersistentVolume>("", volume) else {
                return Err(format!(
                    "persistentvolumeclaim {name:?} is bound to persistentvolume {volume:?}, which does not exist"
                ));
            };
            match self.allowed_nodes.add(snapshot, pod, claim, volume) {
                Err(problem) if user.is_none() && persistent_volume_claim::is_for_one_pod(claim) => {
                    self.await_handover(problem).awaits_proof = true;
                }
                added => added?,
            }
            self.bound.push((claim.clone(), volume.clone()));
        } else if gets_volume_with_pod(snapshot, claim) {
            let is_local = |class: &&Arc<StorageClass>| storage_class::is_local(class);
            let selected = selected_node(claim).and_then(|name| snapshot.find::<Node>("", name));
            self.open.push(OpenClaim {
                claim: claim.clone(),
                volumes: suitable_volumes(snapshot, claim).into_iter().cloned().collect(),
                class: class_of(snapshot, claim).filter(is_local).cloned(),
                external: external_class(snapshot, claim).cloned(),
                selected: selected.filter(|node| node::is_ready(node)).cloned(),
            });
        } else {
            let reason = why_unbound(snapshot, claim);
            return Err(format!("persistentvolumeclaim {name:?} has no volume: {reason}"));
        }
        Ok(())
    }

    fn await_handover(&mut self, problem: String) -> &mut Handover {
        self.problem.get_or_insert(problem);
        self.handover.get_or_insert_default()
    }

    /// Keeps the pod off all nodes, for a reason that no preemption removes. Users are told the first problem.
    pub fn block(&mut self, problem: String) {
        self.problem.get_or_insert(problem);
        self.handover = None;
    }

    /// The handover of the pod's ReadWriteOncePod claims, if its volumes have no other problem.
    pub fn handover(&self) -> Option<&Handover> {
        self.handover.as_ref()
    }

    /// Pretends that the handover is over, to find out whether a preemption would help. Never assign a pod with the result.
    pub fn assume_handover(&mut self) {
        if self.handover.take().is_some() {
            self.problem = None;
        }
    }

    /// Whether the pod has no claims.
    pub fn is_empty(&self) -> bool {
        self.problem.is_none() && self.bound.is_empty() && self.open.is_empty()
    }

    /// Why the pod can run on no node for now.
    pub fn problem(&self) -> Option<&str> {
        self.problem.as_deref()
    }

    /// Why this node will not do, in Kubernetes' words. Follows a number, as in "2 node(s) ...".
    pub fn objection(&self, node: &Node) -> Option<Cow<'static, str>> {
        if self.problem.is_some() {
            return Some("node(s) could not take the pod without its volumes".into());
        }
        match self.supplies(node) {
            Ok(supplies) => self
                .drivers
                .objection(node, &self.slots(&supplies))
                .map(Cow::Owned),
            Err(objection) => Some(objection.into()),
        }
    }

    /// Why the CSI drivers of this node cannot take the pod's volumes now. That may change, so a pod that names the node waits.
    pub fn driver_objection(&self, node: &Node) -> Option<String> {
        self.drivers
            .objection(node, &self.slots(&self.supplies(node).unwrap_or_default()))
    }

    /// The pod's volumes of CSI drivers, if its open claims get these supplies.
    fn slots<'a>(&'a self, supplies: &[Supply<'a>]) -> Vec<Slot<'a>> {
        let driver_of = |volume: &'a PersistentVolume| csi_source(volume).map(|source| &source.driver);
        let bound = self
            .bound
            .iter()
            .map(|(claim, volume)| (claim, driver_of(volume)));
        let open = self
            .open
            .iter()
            .zip(supplies)
            .map(|(open, supply)| match *supply {
                Supply::Existing(volume) => (&open.claim, driver_of(volume)),
                Supply::External(class) if self.drivers.is_driver(&class.provisioner) => {
                    (&open.claim, Some(&class.provisioner))
                }
                Supply::External(_) | Supply::New(_) => (&open.claim, None),
            });
        let slots = bound.chain(open).filter_map(|(claim, driver)| {
            Some(Slot {
                driver: driver?,
                claim,
            })
        });
        slots.collect()
    }

    /// Counts the pod's volumes of CSI drivers on this node. Returns whether the volumes of later pods have to be read again.
    pub fn take_slots(&self, node: &Node, taken: &mut TakenStorage) -> bool {
        let mut has_changed = false;
        if let Some(drivers) = taken.slots.get_mut() {
            for slot in self.slots(&self.supplies(node).unwrap_or_default()) {
                has_changed |= drivers.take(&node.metadata().name, &slot);
            }
        }
        has_changed
    }

    /// Undoes the latest [`Self::take_slots`], by going back to the slots that this pod has seen.
    pub fn give_back_slots(&self, node: &Node, taken: &mut TakenStorage) {
        if let Some(drivers) = taken.slots.get_mut()
            && !self.slots(&self.supplies(node).unwrap_or_default()).is_empty()
        {
            drivers.clone_from(&self.drivers);
        }
    }

    /// The claims for which a provisioner has to create a volume before the pod can get this node, each with that provisioner.
    pub fn to_provision(&self, node: &Node) -> Vec<(&Arc<PersistentVolumeClaim>, &str)> {
        let supplies = self.supplies(node).unwrap_or_default();
        let claims = self
            .open
            .iter()
            .zip(supplies)
            .filter_map(|(open, supply)| match supply {
                Supply::External(class) => Some((&open.claim, class.provisioner.as_str())),
                Supply::Existing(_) | Supply::New(_) => None,
            });
        claims.collect()
    }

    /// The class whose provisioner may create the claim's volume for this node. An earlier choice stands unless its node lacks the driver.
    fn external_supply<'a>(&self, open: &'a OpenClaim, node: &Node) -> Option<&'a StorageClass> {
        let class = open.external.as_deref().filter(|class| is_allowed(class, node))?;
        let driver = &class.provisioner;
        let selected = open.selected.as_deref();
        selected
            .filter(|selected| !self.drivers.is_driver(driver) || self.drivers.is_on(driver, selected))
            .is_none_or(|selected| selected.metadata().name == node.metadata().name)
            .then_some(class)
    }

    /// How each open claim gets its volume on this node; or why the node will not do.
    fn supplies(&self, node: &Node) -> Result<Vec<Supply<'_>>, &'static str> {
        if self.is_empty() {
            return Ok(Vec::new());
        }
        if !self.bound.iter().all(|(_, volume)| is_reached_by(volume, node)) {
            return Err("node(s) didn't match PersistentVolume's node affinity");
        }
        if let Some(objection) = self.allowed_nodes.objection(&node.metadata().name) {
            return Err(objection);
        }
        self.origins.check(node)?;
        let mut chosen: BTreeSet<&str> = BTreeSet::new();
        let mut bytes = self.taken.get(&node.metadata().name).copied().unwrap_or(0);
        let mut supplies = Vec::with_capacity(self.open.len());
        for open in &self.open {
            let mut volumes = open.volumes.iter();
            let free = volumes.find(|volume| {
                is_reached_by(volume, node) && !chosen.contains(volume.metadata().name.as_str())
            });
            if let Some(volume) = free {
                chosen.insert(volume.metadata().name.as_str());
                supplies.push(Supply::Existing(volume));
                continue;
            }
            if let Some(class) = self.external_supply(open, node) {
                supplies.push(Supply::External(class));
                continue;
            }
            let Some(class) = open.class.as_deref().filter(|class| is_allowed(class, node)) else {
                return Err("node(s) didn't find available persistent volumes to bind");
            };
            bytes = bytes.saturating_add(persistent_volume_claim::requested_bytes(&open.claim));
            if bytes > disk_bytes(node) {
                return Err(NO_FREE_STORAGE);
            }
            supplies.push(Supply::New(class));
        }
        Ok(supplies)
    }

    /// The claims with their volumes, if the pod runs on this node.
    pub fn on(&self, node: &Node) -> Vec<ClaimOnNode<'_>> {
        let bound = self.bound.iter().map(|(claim, volume)| (claim, Some(volume)));
        let supplies = self.supplies(node).unwrap_or_default();
        let open = self.open.iter().zip(supplies).map(|(open, supply)| match supply {
            Supply::Existing(volume) => (&open.claim, Some(volume)),
            Supply::New(_) | Supply::External(_) => (&open.claim, None),
        });
        let claims = bound.chain(open).map(|(claim, volume)| ClaimOnNode {
            name: &claim.metadata().name,
            volume: volume.map(AsRef::as_ref),
        });
        claims.collect()
    }

    /// How many bytes this node lacks for the pod's new volumes; `None` unless that is why it will not do.
    pub fn missing_bytes(&self, node: &Node) -> Option<i64> {
        let taken = self.taken.get(&node.metadata().name).copied().unwrap_or(0);
        let new = self.open.iter().filter(|open| open.class.is_some());
        let requested = new.map(|open| persistent_volume_claim::requested_bytes(&open.claim));
        let is_short = self.problem.is_none() && self.supplies(node).err() == Some(NO_FREE_STORAGE);
        is_short.then(|| requested.fold(taken, i64::saturating_add) - disk_bytes(node))
    }

    /// The bytes of the volumes that are created if the pod runs on this node.
    pub fn new_bytes(&self, node: &Node) -> i64 {
        let supplies = self.supplies(node).unwrap_or_default();
        let claims = self.open.iter().map(|open| &open.claim).zip(supplies);
        let new = claims.filter(|(_, supply)| matches!(supply, Supply::New(_)));
        new.fold(0, |sum: i64, (claim, _)| {
            sum.saturating_add(persistent_volume_claim::requested_bytes(claim))
        })
    }

    /// The writes that go into one transaction with the pod's assignment to this node. Each open claim gets its volume. The others
    /// must be as they were: so no pod is assigned with a claim that is being deleted.
    pub fn writes(&self, pod: &Pod, node: &Node, now: Time) -> Vec<Write> {
        let mut writes = Vec::new();
        for (claim, _) in &self.bound {
            let stored = Object::from(claim.clone());
            writes.push(if persistent_volume_claim::is_for_one_pod(claim) {
                Write::replace(&stored, used_by(claim.as_ref().clone(), pod))
            } else {
                Write::Expect {
                    key: claim.key(),
                    version: claim.metadata().resource_version.parse().unwrap_or(0),
                }
            });
        }
        let supplies = self.supplies(node).unwrap_or_default();
        for (open, supply) in self.open.iter().zip(supplies) {
            let claim = &open.claim;
            let (of_volume, bound) = match supply {
                Supply::Existing(volume) => (take(volume, claim, now), with_volume(claim, volume)),
                // The pod is not assigned while `to_provision` names a claim.
                Supply::External(_) => continue,
                Supply::New(class) => {
                    let volume = self.origins.mark(claim, new_volume(claim, class, node, now));
                    let bound = with_volume(claim, &volume);
                    (Write::Create(volume.into()), bound)
                }
            };
            let of_claim = Write::replace(&Object::from(claim.clone()), used_by(bound, pod));
            // The claim comes first. If it has got a volume meanwhile, that is a conflict, and the caller decides again.
            writes.extend([of_claim, of_volume]);
        }
        writes
    }

    /// Which node the pod waits for, if the only one with its data is gone, does not answer or is cordoned, and what a user can do.
    pub fn awaited_node(&self, snapshot: &Snapshot) -> Option<String> {
        self.bound.iter().find_map(|(claim, volume)| {
            let name = persistent_volume::only_node(volume)?;
            let (state, advice) = match snapshot.find::<Node>("", name) {
                None => ("does not exist", WITHOUT_DATA),
                Some(node) if !node::is_ready(node) => ("is not ready", WITHOUT_NODE),
                Some(node) if node::spec(node).unschedulable => {
                    ("is cordoned", "Uncordon the node, or take the data elsewhere with `bosun volume move`.")
                }
                Some(_) => return None,
            };
            Some(format!(
                "The pod waits for node {name}, which {state}: it has the data of persistentvolumeclaim {:?}. {advice}",
                claim.metadata().name
            ))
        })
    }
}

/// Why the pod waits for a claim that does not exist. A claim that no container uses holds back only the pods of
/// Deployments, StatefulSets and DaemonSets, whose rollouts show that.
fn why_missed(pod: &Pod, claim: &str) -> Option<String> {
    if ephemeral::is_named(pod, claim) {
        // The scheduler's placeholders have no name, and never get claims.
        let is_stored = !pod.metadata().name.is_empty();
        (is_stored && is_used(pod, claim)).then(|| ephemeral::why_missing(claim))
    } else {
        (is_used(pod, claim) || pod::has_revision(pod))
            .then(|| format!("persistentvolumeclaim {claim:?} not found"))
    }
}

/// Whether a container uses the volume of this claim.
fn is_used(pod: &Pod, claim: &str) -> bool {
    let spec = pod::spec(pod);
    let is_of_claim = |volume: &&Volume| claim_of(pod, volume).is_some_and(|named| named.name == claim);
    let mut volumes = spec.volumes.iter().filter(is_of_claim);
    volumes.any(|volume| {
        let mut containers = spec.init_containers.iter().chain(&spec.containers);
        containers.any(|container| {
            let mounts = container.volume_mounts.iter().map(|mount| &mount.name);
            let devices = container.volume_devices.iter().map(|device| &device.name);
            mounts.chain(devices).any(|name| *name == volume.name)
        })
    })
}

fn is_reached_by(volume: &PersistentVolume, node: &Node) -> bool {
    let affinity = persistent_volume::spec(volume).node_affinity.as_ref();
    let required = affinity.and_then(|affinity| affinity.required.as_ref());
    required.is_none_or(|required| {
        let mut terms = required.node_selector_terms.iter();
        terms.any(|term| term_matches(term, node))
    })
}

/// Whether the class allows volumes on this node. Source: Kubernetes' `allowedTopologies`.
fn is_allowed(class: &StorageClass, node: &Node) -> bool {
    let labels = &node.metadata().labels;
    let mut terms = class.allowed_topologies.iter();
    class.allowed_topologies.is_empty()
        || terms.any(|term| {
            let mut requirements = term.match_label_expressions.iter();
            requirements.all(|requirement| {
                labels
                    .get(&requirement.key)
                    .is_some_and(|value| requirement.values.contains(value))
            })
        })
}
