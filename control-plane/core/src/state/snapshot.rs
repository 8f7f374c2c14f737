//! The state at one version, for reading.

use std::mem;
use std::sync::Arc;

use bosun_proto::core_v1::{PersistentVolume, Pod};
use bosun_proto::{Key, Kind, Name, Object, Resource, Time};

use bosun_proto::network::SETTINGS_NAMESPACE;

use super::codec::ENTRY_FORMAT;
use super::creation_limit::CreationLimit;
use super::deletion_limit::DeletionLimit;
use super::digest::NewestFormat;
use super::history::{Change, History};
use super::index::{Index, Uid};
use super::measurements::Measurements;
use super::node_offer::NodeOffer;
use super::object_map::ObjectMap;
use super::oldest_first::OldestFirst;
use super::open_pod::OpenPod;
use super::placement::PlacementIndex;
use super::protected_pods::ProtectedPodsByBudget;
use super::requests::{CompletedRequest, RequestId, Requests};
use super::used_keys::{UsedKey, UsedKeys};
use super::waiting_pods::WaitingPods;
use super::write::version_of;
use crate::cron::TimeZones;
use crate::kinds::bindings::RoleHolder;
use crate::kinds::namespace::MIGRATION_ANNOTATION;
use crate::resource_amounts::ResourceAmounts;

/// All objects at one version. Cloning is cheap; a clone never changes.
#[derive(Clone, Debug)]
pub struct Snapshot {
    version: u64,
    pub(super) time: Time,
    entry_format: u32,
    pub(super) newest_format: NewestFormat,
    key_owners_version: u64,
    objects: [ObjectMap<Object>; Kind::STORED.len()],
    pub(super) index: Index,
    history: History,
    requests: Requests,
    pub(super) used_keys: UsedKeys,
    time_zones: TimeZones,
    pub(super) creation_limits: Option<Arc<[CreationLimit]>>,
    pub(super) deletion_limit: Option<Arc<DeletionLimit>>,
    pub(super) measurements: Option<Arc<Measurements>>,
}

impl Default for Snapshot {
    fn default() -> Self {
        Self::empty_at(0)
    }
}

impl Snapshot {
    pub(super) fn empty_at(version: u64) -> Self {
        Self {
            version,
            time: Time::default(),
            entry_format: ENTRY_FORMAT,
            newest_format: NewestFormat::default(),
            key_owners_version: version,
            objects: std::array::from_fn(|_| ObjectMap::default()),
            index: Index::default(),
            history: History::starting_at(version),
            requests: Requests::default(),
            used_keys: UsedKeys::default(),
            time_zones: TimeZones::default(),
            creation_limits: None,
            deletion_limit: None,
            measurements: None,
        }
    }

    /// The same state with another time zone database for decisions.
    #[must_use]
    pub fn with_time_zones(self, time_zones: TimeZones) -> Self {
        Self { time_zones, ..self }
    }

    /// The same state with another form of one stored object, such as another version of a custom object. Only for decisions: the
    /// indexes and the history do not follow.
    #[must_use]
    pub fn showing(&self, object: Object) -> Self {
        let mut shown = self.clone();
        shown.insert(&object.key(), object);
        shown
    }

    /// The time zone database for decisions on this snapshot. It belongs to this server and is not part of the state:
    /// servers may have different ones, so it is not replicated, and `apply` never reads it.
    pub fn time_zones(&self) -> &TimeZones {
        &self.time_zones
    }

    /// The number of changes ever made, which is the resourceVersion of lists.
    pub fn version(&self) -> u64 {
        self.version
    }

    /// The time of the last command, for readers without a clock; 1970 in a state that was just read from disk, so `apply` must not read it.
    pub fn time(&self) -> Time {
        self.time
    }

    /// The format of the last entry that was applied, so one that every server reads. A decision checks it before it writes
    /// something that servers of the last release would drop or misread.
    pub fn entry_format(&self) -> u32 {
        self.entry_format
    }

    /// The number of the last migration that is complete; `None` in a new cluster, which needs none.
    pub fn migration(&self) -> Option<usize> {
        let settings = self.get(&Key::new(Kind::Namespace, "", SETTINGS_NAMESPACE))?;
        let recorded = settings.metadata().annotations.get(MIGRATION_ANNOTATION);
        // 0.6.0 records no number, and has made the change of the first migration.
        Some(recorded.and_then(|number| number.parse().ok()).unwrap_or(1))
    }

    /// Whether the rules of confinement and isolation would still stop pods of stored workloads, and so do not apply yet.
    pub fn awaits_migration(&self) -> bool {
        /// The number of the last migration that these rules need.
        const NEEDED: usize = 6;
        self.migration().is_some_and(|number| number < NEEDED)
    }

    pub(super) fn set_entry_format(&mut self, format: u32) {
        if mem::replace(&mut self.entry_format, format) != format {
            self.recount_quotas();
        }
    }

    /// While this number stays the same, each key that has an owner keeps it; other keys may get one. It is the version
    /// of the latest change that may matter for that, or of the restored state. So it differs between servers.
    pub fn key_owners_version(&self) -> u64 {
        self.key_owners_version
    }

    /// Whether some node may run fenced pods that this state does not know: see [`crate::kinds::node::unknown_pods`].
    pub fn has_nodes_with_unknown_pods(&self) -> bool {
        !self.index.with_unknown_pods.is_empty()
    }

    /// The recent changes.
    pub fn history(&self) -> &History {
        &self.history
    }

    pub(super) fn history_mut(&mut self) -> &mut History {
        &mut self.history
    }

    /// The result of a client's request, if it was carried out recently.
    pub fn done(&self, request_id: &RequestId) -> Option<&CompletedRequest> {
        self.requests.get(request_id).map(AsRef::as_ref)
    }

    /// The key that has started the Job of this name, which may be deleted by now.
    pub fn used_key(&self, job: &Key) -> Option<&UsedKey> {
        self.used_keys.get(job)
    }

    pub(super) fn requests(&self) -> &Requests {
        &self.requests
    }

    pub(super) fn requests_mut(&mut self) -> &mut Requests {
        &mut self.requests
    }

    /// An object by key.
    pub fn get(&self, key: &Key) -> Option<&Object> {
        self.objects_of(key.kind).get(&key.namespace, &key.name)
    }

    /// The stored object with the key of this one.
    pub(super) fn stored(&self, object: &Object) -> Option<&Object> {
        if let Object::CustomObject(custom) = object {
            return self.get(&custom.key());
        }
        let metadata = object.metadata();
        self.at(object.kind(), &metadata.namespace, &metadata.name)
    }

    /// The object with this kind, namespace and name. Saves making a [`Key`].
    fn at(&self, kind: Kind, namespace: &str, name: &str) -> Option<&Object> {
        let namespace = if kind.info().namespaced { namespace } else { "" };
        self.objects_of(kind).get(namespace, name)
    }

    /// The version an object is at; 0 when there is none.
    pub fn version_of(&self, key: &Key) -> u64 {
        self.get(key).map_or(0, version_of)
    }

    /// An object of a known type by name; the namespace is empty for cluster-scoped kinds.
    pub fn find<R: Resource>(&self, namespace: &str, name: &str) -> Option<&Arc<R>> {
        self.at(R::KIND, namespace, name).and_then(R::from_object)
    }

    /// An object of a known type by key; `None` also when the key is of another kind.
    pub fn find_key<R: Resource>(&self, key: &Key) -> Option<&Arc<R>> {
        self.get(key).and_then(R::from_object)
    }

    /// The objects of a kind in key order, of one namespace or of all.
    pub fn list(&self, kind: Kind, namespace: Option<&str>) -> impl Iterator<Item = &Object> + use<'_> {
        self.objects_of(kind).values(namespace)
    }

    /// The objects of a kind after a key, in key order: the next page of a list. After a custom object, only those of its own kind.
    pub fn list_after(&self, after: &Key) -> impl Iterator<Item = &Object> + use<'_> {
        let prefix = after.name.strip_suffix(after.object_name()).unwrap_or_default();
        self.objects_of(after.kind)
            .values_after(&after.namespace, &after.name, prefix.into())
    }

    /// The objects of a known type, of one namespace or of all.
    pub fn all<R: Resource + 'static>(
        &self,
        namespace: Option<&str>,
    ) -> impl Iterator<Item = &Arc<R>> + use<'_, R> {
        self.list(R::KIND, namespace).filter_map(R::from_object)
    }

    /// How many objects of a kind there are.
    pub fn count(&self, kind: Kind) -> usize {
        self.objects_of(kind).len()
    }

    /// The open pods of a controller: all except those that have succeeded, have no finalizer and are not being
    /// deleted. So the cost of a decision about a Job does not grow with the pods that have succeeded.
    pub fn open_pods_of(&self, uid: &str) -> impl Iterator<Item = &Arc<Pod>> + use<'_> {
        self.open_pod_entries(uid).map(|open| &open.pod)
    }

    /// The same pods with what their controller asks of each.
    pub fn open_pod_entries(&self, uid: &str) -> impl Iterator<Item = &OpenPod> + use<'_> {
        let pods = self.index.open_pods.get(&Uid::new(uid));
        pods.into_iter().flat_map(|pods| pods.values(None))
    }

    /// How many pods [`Snapshot::open_pods_of`] has.
    pub fn count_open_pods_of(&self, uid: &str) -> usize {
        self.index.open_pods.get(&Uid::new(uid)).map_or(0, ObjectMap::len)
    }

    /// The pods of a namespace without a controller, which one may adopt.
    pub fn uncontrolled_pods(&self, namespace: &str) -> impl Iterator<Item = &Arc<Pod>> + use<'_> {
        self.uncontrolled_pods_named(namespace, "")
    }

    /// Those of them whose names begin like this.
    pub fn uncontrolled_pods_named(
        &self,
        namespace: &str,
        beginning: &str,
    ) -> impl Iterator<Item = &Arc<Pod>> + use<'_> {
        let start = Key::new(Kind::Pod, namespace, beginning);
        self.index
            .uncontrolled_pods
            .range(start.clone()..)
            .take_while(move |key| key.namespace == start.namespace && key.name.starts_with(&*start.name))
            .filter_map(|key| self.find_key(key))
    }

    /// The pods that name a PersistentVolumeClaim and have not finished, with and without a node.
    pub fn pods_with_claim(&self, claim: &Key) -> impl Iterator<Item = &Arc<Pod>> + use<'_> {
        let claim = claim.clone();
        self.index
            .claim_users
            .range((claim.clone(), first_key())..)
            .take_while(move |(named, _)| *named == claim)
            .filter_map(|(_, key)| self.find_key(key))
    }

    /// The volumes that have this node among their holders, fenced or not.
    pub fn volumes_held_by(&self, node: &str) -> impl Iterator<Item = &Arc<PersistentVolume>> + use<'_> {
        let node = node.to_owned();
        self.index
            .held_volumes
            .range((node.clone(), first_key())..)
            .take_while(move |(holder, _)| *holder == node)
            .filter_map(|(_, key)| self.find_key(key))
    }

    /// The bindings of one type that give somebody a role: the RoleBindings of a namespace, or the ClusterRoleBindings.
    pub(crate) fn bindings_of<R: Resource + 'static>(
        &self,
        holder: &RoleHolder,
        namespace: &str,
    ) -> impl Iterator<Item = &Arc<R>> + use<'_, R> {
        let (holder, start) = (holder.clone(), Key::new(R::KIND, namespace, ""));
        let namespace = start.namespace.clone();
        self.index
            .bindings
            .range((holder.clone(), start)..)
            .take_while(move |(of, key)| *of == holder && key.kind == R::KIND && key.namespace == namespace)
            .filter_map(|(_, key)| self.find_key(key))
    }

    /// The namespaces with RoleBindings that give somebody a role, in order. One of them may come several times.
    pub(crate) fn namespaces_with_role(&self, holder: &RoleHolder) -> impl Iterator<Item = &Name> + use<'_> {
        let (holder, start) = (holder.clone(), Key::new(Kind::RoleBinding, "", ""));
        self.index
            .bindings
            .range((holder.clone(), start)..)
            .take_while(move |(of, key)| *of == holder && key.kind == Kind::RoleBinding)
            .map(|(_, key)| &key.namespace)
    }

    /// The pods of this node, including finished ones.
    pub fn pods_on(&self, node: &str) -> impl Iterator<Item = &Arc<Pod>> + use<'_> {
        let pods = self.index.occupancy.pods(node);
        pods.filter_map(|key| self.find_key(key))
    }

    /// The pods that have no node and have not finished, by namespace.
    pub fn unassigned_pods(&self) -> impl Iterator<Item = &Arc<Pod>> {
        self.index.unassigned.pods()
    }

    /// How many of them the scheduler has not tried yet.
    pub fn count_untried_pods(&self) -> usize {
        self.index.unassigned.count_untried()
    }

    /// The pods that wait for a node.
    pub fn waiting_pods(&self) -> &WaitingPods {
        &self.index.waiting
    }

    /// The finished pods that are not being deleted.
    pub fn finished_pods(&self) -> &OldestFirst {
        &self.index.finished
    }

    /// The Events that are not being deleted.
    pub fn events_by_age(&self) -> &OldestFirst {
        &self.index.events
    }

    /// The requests of a node's unfinished pods.
    pub fn usage(&self, node: &str) -> ResourceAmounts {
        self.index.occupancy.usage(node).cloned().unwrap_or_default()
    }

    /// The same for each node that has pods, ordered by name.
    pub fn usages(&self) -> impl Iterator<Item = (&Name, &ResourceAmounts)> {
        self.index.occupancy.usages()
    }

    /// What a node offers to pods.
    pub(super) fn node_offer(&self, node: &str) -> Option<&NodeOffer> {
        self.index.node_offers.get(node)
    }

    /// The same for all nodes, ordered by name.
    pub fn node_offers(&self) -> impl Iterator<Item = (&Name, &NodeOffer)> {
        self.index.node_offers.iter()
    }

    pub(super) fn placement(&self) -> &PlacementIndex {
        &self.index.placement
    }

    pub(super) fn budgets(&self) -> &ProtectedPodsByBudget {
        &self.index.budgets
    }

    pub(super) fn budgets_mut(&mut self) -> &mut ProtectedPodsByBudget {
        &mut self.index.budgets
    }

    pub(super) fn objects_of(&self, kind: Kind) -> &ObjectMap<Object> {
        &self.objects[kind as usize - 1]
    }

    /// Stores an object, or removes it (`None`), and returns the new version. Does nothing and returns the present
    /// version if nothing changes. The only place where the state changes.
    pub(super) fn put(&mut self, key: Key, new: Option<Object>) -> u64 {
        let version = self.version + 1;
        let objects = &mut self.objects[key.kind as usize - 1];
        let (key, old, new) = match new {
            None => match objects.remove(&key.namespace, &key.name) {
                Some((name, old)) => (Key { name, ..key }, Some(old), None),
                None => return 0,
            },
            Some(new) => match objects.get_mut(&key.namespace, &key.name) {
                // A replacement is derived from the stored object, so both have the same resourceVersion here.
                Some((_, _, stored)) if *stored == new => return version_of(stored),
                Some((namespace, name, stored)) => {
                    let key = Key {
                        kind: key.kind,
                        namespace: namespace.clone(),
                        name: name.clone(),
                    };
                    let new = at_version(new, version);
                    (key, Some(mem::replace(stored, new.clone())), Some(new))
                }
                None => {
                    let (key, new) = (self.sharing_its_namespace(key), at_version(new, version));
                    self.insert(&key, new.clone());
                    (key, None, Some(new))
                }
            },
        };
        self.version = version;
        if let (Some(removed), None) = (&old, &new) {
            self.used_keys.note_removal(&key, removed);
        }
        self.update_index(&key, old.as_ref(), new.as_ref());
        let change = Change {
            version,
            key,
            old,
            new,
        };
        if change.may_change_key_owner() {
            self.key_owners_version = version;
        }
        self.history.push(change);
        version
    }

    fn insert(&mut self, key: &Key, object: Object) {
        self.objects[key.kind as usize - 1].insert(&key.namespace, key.name.clone(), object);
    }

    /// The same key, with the one text of the namespace's name that everything in it shares if it is too long to stand in place.
    /// The indexes copy keys whenever they change, which is cheap only as long as the texts are few enough to be at hand.
    fn sharing_its_namespace(&self, key: Key) -> Key {
        if !key.namespace.is_heap_allocated() {
            return key;
        }
        match self.objects_of(Kind::Namespace).name("", &key.namespace) {
            Some(namespace) => Key {
                namespace: namespace.clone(),
                ..key
            },
            None => key,
        }
    }

    fn update_index(&mut self, key: &Key, old: Option<&Object>, new: Option<&Object>) {
        self.index.update(key, old, new);
        self.index.missing.update(key, old, new, self.version);
        if key.kind == Kind::ResourceQuota || !self.index.quotas.is_empty() {
            self.update_quotas(key, old, new);
        }
        if key.kind == Kind::PodDisruptionBudget {
            self.update_budget(key, new);
        } else if key.kind == Kind::Service {
            self.update_service(key, old, new);
        } else if key.kind == Kind::CustomResourceDefinition {
            self.index.definitions.update(old, new, self.version);
        }
    }

    /// Stores an object that already has its version, when a snapshot is read from disk.
    pub(super) fn restore(&mut self, object: Object) {
        let key = self.sharing_its_namespace(object.key());
        self.update_index(&key, None, Some(&object));
        self.insert(&key, object);
    }
}

pub(super) fn first_key() -> Key {
    Key::new(Kind::ALL[0], "", "")
}

/// The object with this version in its metadata.
pub(super) fn at_version(mut object: Object, version: u64) -> Object {
    object.metadata_mut().resource_version = version.to_string();
    object
}
