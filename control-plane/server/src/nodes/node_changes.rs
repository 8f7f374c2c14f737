//! Sorts the changes of the state by the sessions that they concern.
//!
//! The history is read once for all sessions of this server. So the cost of a commit follows from what it changes, not
//! from the number of nodes, and it wakes only the sessions that have something to send.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::sync::Arc;

use bosun_core::kinds::{persistent_volume, pod, volume_holder};
use bosun_core::state::{Change, Snapshot};
use bosun_proto::core_v1::{PersistentVolume, Pod};
use bosun_proto::images::copies;
use bosun_proto::images_v1::LoadedImage;
use bosun_proto::node::NetworkChanges;
use bosun_proto::{Key, Kind, Resource};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::{Notify, watch};

use super::assignments::{AssignmentChange, assignment_change, has_ended_by_itself};
use super::network_feed::NetworkFeed;
use crate::replica::HistoryMark;
use crate::shared_value::SharedValue;

/// The most changes of pods and of the network that wait for a session while its agent reads slowly. Beyond that, they are dropped and the
/// session sends the full set again.
const CHANGES_WAITING_MAX: usize = 5_000;

/// The changes for all sessions of this server.
pub(crate) struct NodeChanges(Arc<Mutex<Subscriptions>>);

impl NodeChanges {
    /// Starts the task that reads the history. It ends when the server stops.
    pub(crate) fn start(snapshots: watch::Receiver<SharedValue<Snapshot>>, mark: HistoryMark) -> Self {
        let subscriptions = Arc::new(Mutex::new(Subscriptions::new(snapshots.clone(), mark)));
        bosun_host::spawn(read_on(Arc::clone(&subscriptions), snapshots));
        Self(subscriptions)
    }

    /// The changes for one session. They begin with the full set.
    pub(super) fn subscribe(&self, node: &str) -> Subscription {
        let wake = Arc::new(Notify::new());
        let number = lock(&self.0).add(node, Arc::clone(&wake));
        Subscription {
            subscriptions: Arc::clone(&self.0),
            number,
            node: node.to_owned(),
            wake,
            followed: BTreeSet::new(),
        }
    }
}

/// Wakes the sessions that new changes concern.
async fn read_on(
    subscriptions: Arc<Mutex<Subscriptions>>,
    mut snapshots: watch::Receiver<SharedValue<Snapshot>>,
) {
    while snapshots.changed().await.is_ok() {
        lock(&subscriptions).catch_up();
    }
    // The server stops. The sessions notice it when they try to take something.
    for inbox in lock(&subscriptions).inboxes.values() {
        inbox.wake.notify_one();
    }
}

/// What an agent does not have yet.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Unsent {
    /// Everything: its session has just begun, or is too far behind.
    FullSet,
    Changes(Changes),
}

/// The changes that concern one agent.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Changes {
    /// Pods that are new on the node or have changed. They may have gone since.
    pub(super) pods: BTreeSet<Key>,
    /// The uids of pods that do not exist any more.
    pub(super) removed_uids: Vec<String>,
    /// Those of them whose pods the servers had finished without the agent.
    pub(super) surplus_uids: Vec<String>,
    /// Whether an object that the session follows has changed, see [`Subscription::follow`].
    pub(super) has_followed: bool,
    /// Whether a directory of a volume has to be removed on the node.
    pub(super) has_removals: bool,
    /// Whether the orders to release volumes may have changed.
    pub(super) has_releases: bool,
    /// LoadedImages and ImagePrefetches that may concern the node.
    pub(super) images: BTreeSet<Key>,
    /// The keys of records about the network.
    network: BTreeSet<String>,
}

/// The changes for one session.
pub(super) struct Subscription {
    subscriptions: Arc<Mutex<Subscriptions>>,
    number: u64,
    node: String,
    wake: Arc<Notify>,
    /// The objects of other kinds than pods whose changes concern the session.
    followed: BTreeSet<Key>,
}

impl Subscription {
    /// Waits for changes.
    pub(super) async fn changed(&self) {
        self.wake.notified().await;
    }

    /// What the agent does not have yet, the messages about the network that come first, and the newest snapshot,
    /// up to which this is complete. `None` when the server stops.
    ///
    /// Reading the history and emptying the inbox is one atomic step. So no change is lost between the full set and the
    /// first changes, and none comes twice.
    pub(super) fn take(&self) -> Option<(SharedValue<Snapshot>, Unsent, Vec<NetworkChanges>)> {
        let mut subscriptions = lock(&self.subscriptions);
        if subscriptions.snapshots.has_changed().is_err() {
            return None;
        }
        let snapshot = subscriptions.catch_up();
        let inbox = subscriptions.inboxes.get_mut(&self.number)?;
        let mut unsent = mem::replace(&mut inbox.unsent, Unsent::Changes(Changes::default()));
        let network = match &mut unsent {
            _ if !inbox.follows_network => Vec::new(),
            Unsent::FullSet => subscriptions.network.everything(),
            Unsent::Changes(changes) => subscriptions.network.changes(mem::take(&mut changes.network)),
        };
        Some((snapshot, unsent, network))
    }

    /// Lets the session hear about the network. Call this before it takes its full set.
    pub(super) fn follow_network(&self) {
        if let Some(inbox) = lock(&self.subscriptions).inboxes.get_mut(&self.number) {
            inbox.follows_network = true;
        }
    }

    /// From now on, the changes of these objects concern the session, and of no others but pods.
    /// It has them as they are in `snapshot`; if one has changed since, there is something to take at once.
    pub(super) fn follow(&mut self, objects: BTreeSet<Key>, snapshot: &Snapshot) {
        // Nearly always: most pods refer to none.
        if objects == self.followed {
            return;
        }
        let mut subscriptions = lock(&self.subscriptions);
        for key in self.followed.difference(&objects) {
            remove(&mut subscriptions.by_followed, key, self.number);
        }
        let newest = subscriptions.snapshots.borrow().clone();
        let mut has_changed = false;
        for key in objects.difference(&self.followed) {
            let followers = subscriptions.by_followed.entry(key.clone()).or_default();
            followers.insert(self.number);
            has_changed |= newest.version_of(key) != snapshot.version_of(key);
        }
        if has_changed && let Some(inbox) = subscriptions.inboxes.get_mut(&self.number) {
            inbox.add(|changes| changes.has_followed = true);
        }
        self.followed = objects;
    }
}

impl Drop for Subscription {
    fn drop(&mut self) {
        let mut subscriptions = lock(&self.subscriptions);
        subscriptions.inboxes.remove(&self.number);
        remove(&mut subscriptions.by_node, &self.node, self.number);
        for key in &self.followed {
            remove(&mut subscriptions.by_followed, key, self.number);
        }
    }
}

/// The inboxes of all sessions, by the numbers of their subscriptions.
struct Subscriptions {
    snapshots: watch::Receiver<SharedValue<Snapshot>>,
    /// The changes up to this version are in the inboxes.
    reached: u64,
    /// Says the same to the state machine. If that dropped later changes, all agents would get their full sets again.
    mark: HistoryMark,
    /// Whether the full sets that agents have say `hold_fenced`.
    holds_fenced: bool,
    latest_number: u64,
    inboxes: BTreeMap<u64, Inbox>,
    /// A node has two for a moment while a new session replaces the old one.
    by_node: BTreeMap<String, BTreeSet<u64>>,
    by_followed: BTreeMap<Key, BTreeSet<u64>>,
    network: NetworkFeed,
}

impl Subscriptions {
    fn new(snapshots: watch::Receiver<SharedValue<Snapshot>>, mark: HistoryMark) -> Self {
        Self {
            snapshots,
            reached: 0,
            mark,
            holds_fenced: false,
            latest_number: 0,
            inboxes: BTreeMap::new(),
            by_node: BTreeMap::new(),
            by_followed: BTreeMap::new(),
            network: NetworkFeed::default(),
        }
    }

    fn add(&mut self, node: &str, wake: Arc<Notify>) -> u64 {
        // The first one needs no changes from before.
        self.catch_up();
        self.latest_number += 1;
        let number = self.latest_number;
        let unsent = Unsent::FullSet;
        self.inboxes.insert(
            number,
            Inbox {
                wake,
                unsent,
                follows_network: false,
            },
        );
        self.by_node.entry(node.to_owned()).or_default().insert(number);
        self.mark.set(Some(self.reached));
        number
    }

    /// Puts the changes up to the newest snapshot into the inboxes, and returns that snapshot.
    fn catch_up(&mut self) -> SharedValue<Snapshot> {
        let snapshot = self.snapshots.borrow().clone();
        let reached = mem::replace(&mut self.reached, snapshot.version());
        // No agent is connected to this server.
        if self.inboxes.is_empty() {
            self.mark.set(None);
            self.network.note_gap();
            return snapshot;
        }
        self.mark.set(Some(self.reached));
        // Only a full set tells an agent that it may start fenced pods again.
        let holds_fenced = snapshot.has_nodes_with_unknown_pods();
        if mem::replace(&mut self.holds_fenced, holds_fenced) != holds_fenced {
            self.inboxes.values_mut().for_each(Inbox::start_again);
        }
        match snapshot.history().since(reached) {
            Ok(changes) => changes.for_each(|change| self.distribute(change, &snapshot)),
            Err(_too_old) => {
                tracing::warn!(
                    reached,
                    "every agent gets its full set again: the history is too short"
                );
                self.inboxes.values_mut().for_each(Inbox::start_again);
                self.network.note_gap();
            }
        }
        let changed = self.network.update(&snapshot);
        if !changed.is_empty() {
            for inbox in self.inboxes.values_mut().filter(|inbox| inbox.follows_network) {
                inbox.add(|changes| changes.network.extend(changed.iter().cloned()));
            }
        }
        snapshot
    }

    fn distribute_image(&mut self, change: &Change) {
        let add = |changes: &mut Changes| {
            changes.images.insert(change.key.clone());
        };
        let versions = [change.old.as_ref(), change.new.as_ref()];
        let [old, new] = versions.map(|object| LoadedImage::from_object(object?)?.spec.as_ref());
        if old != new {
            // Any node may have a pod with this image, or its old archive.
            self.inboxes.values_mut().for_each(|inbox| inbox.add(add));
        }
        for copy in versions.into_iter().flatten().flat_map(copies) {
            put(&mut self.inboxes, self.by_node.get(&copy.node), add);
        }
    }

    fn distribute_releases(&mut self, change: &Change) {
        let versions = [change.old.as_ref(), change.new.as_ref()];
        let holders = versions.into_iter().flat_map(volume_holder::of_version);
        for holder in holders.filter(|holder| holder.order != 0) {
            put(&mut self.inboxes, self.by_node.get(&holder.node), |changes| {
                changes.has_releases = true;
            });
        }
    }

    fn distribute(&mut self, change: &Change, snapshot: &Snapshot) {
        self.network.note(change);
        match change.key.kind {
            Kind::Pod => {
                let Some((node, assignment)) = assignment_change(change) else {
                    return;
                };
                let concerned = self.by_node.get(node);
                put(&mut self.inboxes, concerned, |changes| match assignment {
                    AssignmentChange::Changed => {
                        changes.pods.insert(change.key.clone());
                    }
                    AssignmentChange::Removed(removed) => {
                        let uid = &removed.metadata().uid;
                        changes.removed_uids.push(uid.clone());
                        if pod::is_finished(removed) && !has_ended_by_itself(removed) {
                            changes.surplus_uids.push(uid.clone());
                        }
                    }
                });
            }
            Kind::Namespace | Kind::RuntimeClass => {
                for pod in pods_with_other_conditions(change, snapshot) {
                    let concerned = self.by_node.get(&pod::spec(pod).node_name);
                    put(&mut self.inboxes, concerned, |changes| {
                        changes.pods.insert(pod.key());
                    });
                }
            }
            Kind::LoadedImage | Kind::ImagePrefetch => self.distribute_image(change),
            Kind::ConfigMap
            | Kind::Secret
            | Kind::ServiceAccount
            | Kind::CsiDriver
            | Kind::VolumeAttachment
            | Kind::PersistentVolumeClaim
            | Kind::PersistentVolume => {
                let concerned = self.by_followed.get(&change.key);
                put(&mut self.inboxes, concerned, |changes| {
                    changes.has_followed = true;
                });
                self.distribute_releases(change);
                if let Some(node) = node_with_removal(change) {
                    let concerned = self.by_node.get(node);
                    put(&mut self.inboxes, concerned, |changes| {
                        changes.has_removals = true;
                    });
                }
            }
            _ => {}
        }
    }
}

/// The pods whose agents may have to hear of a change of a Namespace or a RuntimeClass.
fn pods_with_other_conditions<'a>(change: &Change, snapshot: &'a Snapshot) -> Vec<&'a Arc<Pod>> {
    let name = &*change.key.name;
    let [old, new] =
        [&change.old, &change.new].map(|object| object.as_ref().map(|object| &object.metadata().labels));
    let mut pods: Vec<&Arc<Pod>> = match change.key.kind {
        Kind::Namespace if old.is_none() || old == new => Vec::new(),
        Kind::Namespace => snapshot.all(Some(name)).collect(),
        _ => snapshot
            .all(None)
            .filter(|found: &&Arc<Pod>| pod::spec(found).runtime_class_name.as_deref() == Some(name))
            .collect(),
    };
    pods.retain(|found| !pod::is_finished(found));
    pods
}

/// The node that has to remove the directory of a volume because of this change.
fn node_with_removal(change: &Change) -> Option<&str> {
    let volume = change.new.as_ref().and_then(PersistentVolume::from_object)?;
    let is_being_removed = persistent_volume::is_being_removed(volume);
    persistent_volume::only_node(volume).filter(|_| is_being_removed)
}

/// What waits for one session.
struct Inbox {
    wake: Arc<Notify>,
    unsent: Unsent,
    follows_network: bool,
}

impl Inbox {
    /// Adds a change and wakes the session.
    fn add(&mut self, add: impl FnOnce(&mut Changes)) {
        // Otherwise the change will be in the full set.
        if let Unsent::Changes(changes) = &mut self.unsent {
            add(changes);
            if changes.pods.len() + changes.removed_uids.len() + changes.network.len() + changes.images.len()
                > CHANGES_WAITING_MAX
            {
                self.unsent = Unsent::FullSet;
            }
            self.wake.notify_one();
        }
    }

    fn start_again(&mut self) {
        self.unsent = Unsent::FullSet;
        self.wake.notify_one();
    }
}

fn put(inboxes: &mut BTreeMap<u64, Inbox>, concerned: Option<&BTreeSet<u64>>, add: impl Fn(&mut Changes)) {
    for number in concerned.into_iter().flatten() {
        if let Some(inbox) = inboxes.get_mut(number) {
            inbox.add(&add);
        }
    }
}

/// Removes a subscription from an index.
fn remove<K: Ord>(index: &mut BTreeMap<K, BTreeSet<u64>>, key: &K, number: u64) {
    if let Some(numbers) = index.get_mut(key) {
        numbers.remove(&number);
        if numbers.is_empty() {
            index.remove(key);
        }
    }
}

fn lock(subscriptions: &Mutex<Subscriptions>) -> MutexGuard<'_, Subscriptions> {
    subscriptions.lock()
}

#[cfg(test)]
#[path = "node_changes_tests.rs"]
mod tests;
