//! Indexes for finding objects other than by name. Every change updates them.

use std::sync::Arc;

use bosun_proto::core_v1::{Event, Node, Pod};
use bosun_proto::meta_v1::OwnerReference;
use bosun_proto::{Key, Kind, Name, Object, Resource, SharedList};
use imbl::{OrdMap, OrdSet};
use prost::Message;
use uuid::fmt::Hyphenated;
use uuid::{Builder, Uuid};

use super::allocations::Allocations;
use super::attachments::Attachments;
use super::definitions::Definitions;
use super::job_order::JobOrder;
use super::missing_pods::MissingPods;
use super::node_offer::NodeOffer;
use super::object_map::ObjectMap;
use super::occupancy::Occupancy;
use super::oldest_first::OldestFirst;
use super::open_pod::OpenPod;
use super::placement::PlacementIndex;
use super::protected_pods::ProtectedPodsByBudget;
use super::quotas::QuotaUsage;
use super::services::ServiceIndex;
use super::unassigned_pods::UnassignedPods;
use super::waiting_pods::WaitingPods;
use crate::kinds::bindings::{RoleHolder, role_holders};
use crate::kinds::node::unknown_pods;
use crate::kinds::{self, event, pod, volume_holder};

/// Which object, in the form of the indexes: 16 bytes in place of a text of 36 that stands elsewhere.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Uid(u128);

impl Uid {
    pub(super) fn new(text: &str) -> Self {
        // Of the forms that a UUID may be written in, only one is of that length and without capitals.
        let is_usual =
            text.len() == Hyphenated::LENGTH && !text.bytes().any(|byte| byte.is_ascii_uppercase());
        let uuid = Uuid::try_parse(text).ok().filter(|_| is_usual);
        // What a client names as an owner need not be one. Version 8 is what no uid here has, so that it is none by accident.
        Self(uuid.map_or_else(|| of_other_text(text), |uuid| uuid.as_u128()))
    }
}

fn of_other_text(text: &str) -> u128 {
    let hash = Uuid::new_v5(&Uuid::NAMESPACE_OID, text.as_bytes());
    Builder::from_custom_bytes(hash.into_bytes())
        .into_uuid()
        .as_u128()
}

/// All of it is derived from the objects and their changes. Only the numbers of lost pods and the order of nominations are stored.
#[derive(Clone, Debug, Default)]
pub(super) struct Index {
    /// Objects by uid, without pods and Events.
    pub(super) by_uid: OrdMap<Uid, Key>,
    /// (an owner, object that names it in its ownerReferences)
    pub(super) dependents: OrdSet<(Uid, Key)>,
    /// Pods without a node that have not finished.
    pub(super) unassigned: UnassignedPods,
    /// Pods by controller, without those that it no longer needs: succeeded, counted and not being deleted. Has the
    /// pods themselves, not only keys, because controllers read them with every decision.
    pub(super) open_pods: OrdMap<Uid, ObjectMap<OpenPod>>,
    /// Pods that wait for a node, by controller.
    pub(super) waiting: WaitingPods,
    /// Finished pods that are not being deleted, by creation time.
    pub(super) finished: OldestFirst,
    /// Events that are not being deleted, by [`event::eviction_time`].
    pub(super) events: OldestFirst,
    /// Pods without a controller.
    pub(super) uncontrolled_pods: OrdSet<Key>,
    /// Which Jobs start after which others, and which form a run.
    pub(super) job_order: JobOrder,
    /// (PersistentVolumeClaim, pod that names it and has not finished)
    pub(super) claim_users: OrdSet<(Key, Key)>,
    /// (node, PersistentVolume that it holds)
    pub(super) held_volumes: OrdSet<(String, Key)>,
    /// The VolumeAttachments of each volume.
    pub(super) attachments: Attachments,
    /// What each node offers, by name.
    pub(super) node_offers: OrdMap<Name, NodeOffer>,
    /// The nodes with the condition of [`unknown_pods`].
    pub(super) with_unknown_pods: OrdSet<Name>,
    /// Pods and their requests by node.
    pub(super) occupancy: Occupancy,
    /// What the scheduler asks about other pods.
    pub(super) placement: PlacementIndex,
    /// The pods of each PodDisruptionBudget.
    pub(super) budgets: ProtectedPodsByBudget,
    /// (somebody who gets a role, the RoleBinding or ClusterRoleBinding that gives it). Each request asks for the bindings of a
    /// few names, and a cluster may have thousands of bindings.
    pub(super) bindings: OrdSet<(RoleHolder, Key)>,
    /// Which object has which address, port or range.
    pub(super) allocations: Allocations,
    /// How much of each ResourceQuota is used.
    pub(super) quotas: ObjectMap<QuotaUsage>,
    /// The pods that owners want and do not have.
    pub(super) missing: MissingPods,
    /// The pods and slices of Services.
    pub(super) services: ServiceIndex,
    /// The custom kinds.
    pub(super) definitions: Definitions,
}

impl Index {
    pub(super) fn update(&mut self, key: &Key, old: Option<&Object>, new: Option<&Object>) {
        self.update_identity(key, old, new);
        self.update_owners(key, old, new);
        if matches!(key.kind, Kind::Job | Kind::CronJob) {
            self.job_order.update(key, old, new);
        }
        if key.kind == Kind::Event {
            self.update_events(key, old, new);
        }
        if key.kind == Kind::Node {
            let node = new.and_then(Node::from_object);
            if node.is_some_and(|node| unknown_pods::is_set(node)) {
                self.with_unknown_pods.insert(key.name.clone());
            } else {
                self.with_unknown_pods.remove(&key.name);
            }
            match node {
                Some(node) => drop(self.node_offers.insert(key.name.clone(), NodeOffer::new(node))),
                None => drop(self.node_offers.remove(&key.name)),
            }
        }
        if matches!(key.kind, Kind::Node | Kind::Service) {
            self.allocations.update(key, old, new);
        }
        if key.kind == Kind::PersistentVolume {
            self.update_held_volumes(key, old, new);
        }
        if key.kind == Kind::VolumeAttachment {
            self.attachments.update(key, old, new);
        }
        if key.kind == Kind::EndpointSlice {
            self.services.update_slice(key, old, new);
        }
        if matches!(key.kind, Kind::RoleBinding | Kind::ClusterRoleBinding) {
            self.update_bindings(key, old, new);
        }
        let (old, new) = (old.and_then(Pod::from_object), new.and_then(Pod::from_object));
        if old.is_some() || new.is_some() {
            self.update_control(key, old, new);
            self.unassigned.update(key, old, new);
            let (old, new) = (old.map(AsRef::as_ref), new.map(AsRef::as_ref));
            self.waiting.update(old, new);
            self.update_claim_users(key, old, new);
            self.occupancy.update(key, old, new);
            self.update_finished(key, old, new);
            self.placement.update(key, old, new);
            self.budgets.update(key, old, new);
            self.services.update_pod(key, old, new);
        }
    }

    fn update_finished(&mut self, key: &Key, old: Option<&Pod>, new: Option<&Pod>) {
        let finished = |pod: &Pod| {
            let made = pod
                .metadata
                .as_ref()
                .and_then(|metadata| metadata.creation_timestamp);
            (pod::is_finished(pod) && !pod::is_terminating(pod)).then(|| made.unwrap_or_default())
        };
        let new = new.and_then(|pod| Some((finished(pod)?, pod.encoded_len())));
        self.finished.update(key, old.and_then(finished), new);
    }

    fn update_events(&mut self, key: &Key, old: Option<&Object>, new: Option<&Object>) {
        let time = |object: &Object| {
            let stays = object.metadata().deletion_timestamp.is_none();
            Event::from_object(object)
                .filter(|_| stays)
                .map(|found| event::eviction_time(found))
        };
        let new = new.and_then(|object| Some((time(object)?, object.encoded_len())));
        self.events.update(key, old.and_then(time), new);
    }

    fn update_control(&mut self, key: &Key, old: Option<&Arc<Pod>>, new: Option<&Arc<Pod>>) {
        let (was, is) = (old.map(|pod| Control::of(pod)), new.map(|pod| Control::of(pod)));
        if let (Some(Control::Open(controller)), Some(pod)) = (is, new) {
            let pods = self.open_pods.entry(Uid::new(controller)).or_default();
            pods.insert(&key.namespace, key.name.clone(), OpenPod::new(pod));
        }
        if was == is {
            return;
        }
        match was {
            Some(Control::Open(controller)) => self.close(Uid::new(controller), key),
            Some(Control::Missing) => drop(self.uncontrolled_pods.remove(key)),
            Some(Control::Done(_)) | None => {}
        }
        if is == Some(Control::Missing) {
            self.uncontrolled_pods.insert(key.clone());
        }
    }

    /// This controller has nothing more to say of a pod.
    fn close(&mut self, controller: Uid, key: &Key) {
        if let Some(pods) = self.open_pods.get_mut(&controller) {
            pods.remove(&key.namespace, &key.name);
            if pods.is_empty() {
                self.open_pods.remove(&controller);
            }
        }
    }

    fn update_identity(&mut self, key: &Key, old: Option<&Object>, new: Option<&Object>) {
        let (old, new) = (old.map(uid), new.map(uid));
        if old != new && !matches!(key.kind, Kind::Pod | Kind::Event) {
            if let Some(old) = old {
                self.by_uid.remove(&Uid::new(old));
            }
            if let Some(new) = new {
                self.by_uid.insert(Uid::new(new), key.clone());
            }
        }
    }

    fn update_owners(&mut self, key: &Key, old: Option<&Object>, new: Option<&Object>) {
        let (old, new) = (owners(old), owners(new));
        if old == new {
            return;
        }
        self.definitions.update_owners(key, &old, &new);
        for owner in &old {
            self.dependents.remove(&(Uid::new(&owner.uid), key.clone()));
        }
        for owner in &new {
            self.dependents.insert((Uid::new(&owner.uid), key.clone()));
        }
    }

    fn update_bindings(&mut self, key: &Key, old: Option<&Object>, new: Option<&Object>) {
        for holder in old.into_iter().flat_map(role_holders) {
            self.bindings.remove(&(holder, key.clone()));
        }
        for holder in new.into_iter().flat_map(role_holders) {
            self.bindings.insert((holder, key.clone()));
        }
    }

    fn update_held_volumes(&mut self, key: &Key, old: Option<&Object>, new: Option<&Object>) {
        for holder in volume_holder::of_version(old) {
            self.held_volumes.remove(&(holder.node, key.clone()));
        }
        for holder in volume_holder::of_version(new) {
            self.held_volumes.insert((holder.node, key.clone()));
        }
    }

    fn update_claim_users(&mut self, key: &Key, old: Option<&Pod>, new: Option<&Pod>) {
        let (old, new) = (
            old.filter(|old| !pod::is_finished(old)),
            new.filter(|new| !pod::is_finished(new)),
        );
        // The volumes of a pod never change.
        if old.is_some() == new.is_some() {
            return;
        }
        for claim in old.into_iter().flat_map(pod::claims_named_by) {
            self.claim_users.remove(&(claim, key.clone()));
        }
        for claim in new.into_iter().flat_map(pod::claims_named_by) {
            self.claim_users.insert((claim, key.clone()));
        }
    }
}

/// The controller of a pod, and whether it still needs the pod.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Control<'a> {
    Missing,
    /// With the uid of the controller.
    Open(&'a str),
    Done(&'a str),
}

impl<'a> Control<'a> {
    fn of(pod: &'a Pod) -> Self {
        let metadata = pod.metadata();
        let Some(controller) = kinds::controller_of(metadata) else {
            return Self::Missing;
        };
        let succeeded = pod::status(pod).phase == pod::phase::SUCCEEDED;
        let is_open = !succeeded || !metadata.finalizers.is_empty() || pod::is_terminating(pod);
        if is_open {
            Self::Open(&controller.uid)
        } else {
            Self::Done(&controller.uid)
        }
    }
}

fn uid(object: &Object) -> &str {
    &object.metadata().uid
}

/// The owners of an object, if there is one.
fn owners(object: Option<&Object>) -> SharedList<OwnerReference> {
    object.map_or_else(SharedList::default, |object| {
        object.metadata().owner_references.clone()
    })
}
