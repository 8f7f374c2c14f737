//! Which keys the scheduler has to handle, at the start and after each change.

use std::sync::Arc;

use bosun_core::kinds::job::gang;
use bosun_core::kinds::node::unknown_pods;
use bosun_core::kinds::pod::needs_node;
use bosun_core::kinds::{controller_of, node, persistent_volume, pod, volume_holder};
use bosun_core::state::{Change, Snapshot};
use bosun_core::volumes::clones;
use bosun_proto::batch_v1::Job;
use bosun_proto::core_v1::{Node, PersistentVolume, Pod};
use bosun_proto::pod_runtime::from_image;
use bosun_proto::volumes::csi_source;
use bosun_proto::{Key, Kind, Object, Resource};

/// Every pod that needs a node: what a new leader starts with.
pub fn keys(snapshot: &Snapshot) -> Vec<Key> {
    snapshot
        .unassigned_pods()
        .filter(|pod| needs_node(pod))
        .chain(snapshot.pods_awaiting_their_node())
        .map(|pod| pod.key())
        .collect()
}

/// The pod that needs a node because of `change`. Or, while any pod waits, the node that may now be suitable for more
/// pods. Or, while pods with affinity or spread rules wait, the namespace in which a pod changed that these rules may
/// refer to. Or the waiting pods of a namespace that may now run on other nodes. Or what [`of_storage`] says.
pub fn touched_by(change: &Change, snapshot: &Snapshot) -> Vec<Key> {
    let mut keys = of_object(change, snapshot);
    if change.key.kind == Kind::PersistentVolume && anything_waits(snapshot) {
        for clone in clones::unblocked_by(change, snapshot) {
            keys.extend(snapshot.pods_with_claim(&clone).map(|pod| pod.key()));
        }
    }
    keys.extend(of_holders(change, snapshot));
    if may_end_placeholder(change, snapshot) && anything_waits(snapshot) {
        // It is not known on which node the room was kept.
        keys.push(Key::new(Kind::Node, "", ""));
    }
    keys
}

/// The waiting pods of volumes whose holders have changed, or whose holder's node has.
fn of_holders(change: &Change, snapshot: &Snapshot) -> Vec<Key> {
    let volumes = match (&change.old, &change.new) {
        (Some(Object::PersistentVolume(old)), Some(Object::PersistentVolume(new)))
            if volume_holder::of(old) != volume_holder::of(new)
                || volume_holder::is_readable(old) != volume_holder::is_readable(new) =>
        {
            vec![new]
        }
        (Some(Object::Node(old)), new) if ends_wait_after_restore(old, new.as_ref(), snapshot) => {
            // The key of a volume stands for all waiting pods with claims.
            return vec![Key::new(Kind::PersistentVolume, "", "")];
        }
        (Some(Object::Node(old)), Some(Object::Node(new))) if node::is_ready(old) != node::is_ready(new) => {
            snapshot.volumes_held_by(&change.key.name).collect()
        }
        _ => return Vec::new(),
    };
    volumes
        .into_iter()
        .filter_map(|volume| persistent_volume::spec(volume).claim_ref.as_ref())
        .flat_map(|claim| {
            snapshot.pods_with_claim(&Key::new(
                Kind::PersistentVolumeClaim,
                &claim.namespace,
                &claim.name,
            ))
        })
        .filter(|pod| needs_node(pod) || pod::awaits_node_admission(pod))
        .map(|pod| pod.key())
        .collect()
}

/// Whether claims no longer wait for this node, because it has reported, was declared off or is gone.
fn ends_wait_after_restore(old: &Node, new: Option<&Object>, snapshot: &Snapshot) -> bool {
    let is_silent = new
        .and_then(Node::from_object)
        .is_some_and(|new| unknown_pods::has_unknown_directories(new));
    let has_ended = unknown_pods::is_set(old) || (unknown_pods::has_unknown_directories(old) && !is_silent);
    has_ended && !snapshot.has_nodes_with_unknown_pods()
}

/// Whether the replacement of a lost pod was created, is no longer wanted, or may be forbidden now.
fn may_end_placeholder(change: &Change, snapshot: &Snapshot) -> bool {
    match change.key.kind {
        Kind::Pod if change.old.is_some() => false,
        Kind::Pod => {
            let owner = controller_of(change.object().metadata());
            owner.is_some_and(|owner| snapshot.has_lost_pods(&owner.uid))
        }
        Kind::ResourceQuota if !change.changes_quota() => false,
        Kind::ResourceQuota | Kind::LimitRange | Kind::Namespace | Kind::PriorityClass => {
            !snapshot.losses(None).is_empty()
        }
        _ => change.may_cancel_replacements(),
    }
}

fn of_object(change: &Change, snapshot: &Snapshot) -> Vec<Key> {
    let old = change.old.as_ref();
    let new = change.new.as_ref();
    let (old_pod, new_pod) = (old.and_then(Pod::from_object), new.and_then(Pod::from_object));
    if let Some(pod) = old_pod.or(new_pod) {
        return of_pod(
            old_pod.map(AsRef::as_ref),
            new_pod.map(AsRef::as_ref),
            pod,
            snapshot,
        );
    }
    if let (Some(old), Some(new)) = (old.and_then(Job::from_object), new.and_then(Job::from_object)) {
        return of_gang(old, new, snapshot);
    }
    if matches!(
        change.key.kind,
        Kind::PersistentVolumeClaim | Kind::PersistentVolume | Kind::StorageClass
    ) {
        return of_storage(change, snapshot);
    }
    if matches!(change.key.kind, Kind::CsiNode | Kind::CsiDriver) && anything_waits(snapshot) {
        return vec![Key::new(Kind::StorageClass, "", "")];
    }
    let (old_node, new_node) = (old.and_then(Node::from_object), new.and_then(Node::from_object));
    let is_node = old_node.is_some() || new_node.is_some();
    let labels = |object: Option<&Object>| object.map(|object| object.metadata().labels.clone());
    let is_relabelled = change.key.kind == Kind::Namespace && labels(old) != labels(new);
    let mut keys = Vec::new();
    let namespace = match change.key.kind {
        Kind::LoadedImage if new.is_none() => Some(&change.key.namespace),
        Kind::NetworkPolicy => Some(&change.key.namespace),
        _ => is_relabelled.then_some(&change.key.name),
    };
    if let Some(namespace) = namespace {
        keys.extend(
            self::keys(snapshot)
                .into_iter()
                .filter(|key| key.namespace == *namespace),
        );
    }
    if (is_node && offers_differ(old_node, new_node) && anything_waits(snapshot))
        || (is_relabelled && any_depends_on_other_pods(snapshot))
    {
        keys.push(change.key.clone());
    }
    keys
}

/// The waiting pods of a gang that needs another number of pods now.
fn of_gang(old: &Job, new: &Job, snapshot: &Snapshot) -> Vec<Key> {
    let uid = &new.metadata().uid;
    if gang::size(old) == gang::size(new) || snapshot.waiting_pods().count_of(uid) == 0 {
        return Vec::new();
    }
    snapshot
        .open_pods_of(uid)
        .filter(|pod| needs_node(pod))
        .map(|pod| pod.key())
        .collect()
}

/// The waiting pods of a claim that has changed, or the volume or class that may now be suitable for more claims.
fn of_storage(change: &Change, snapshot: &Snapshot) -> Vec<Key> {
    if change.key.kind == Kind::PersistentVolumeClaim {
        let pods = snapshot.pods_with_claim(&change.key);
        let waiting = pods.filter(|pod| needs_node(pod) || pod::awaits_node_admission(pod));
        return waiting.map(|pod| pod.key()).collect();
    }
    // A volume that a claim has got is no news for other pods. There may be thousands at once.
    let volume = change.new.as_ref().and_then(PersistentVolume::from_object);
    let is_taken = volume
        .is_some_and(|volume| persistent_volume::status(volume).phase == persistent_volume::phase::BOUND);
    if (is_taken && !frees_slot(change)) || !anything_waits(snapshot) {
        return Vec::new();
    }
    vec![change.key.clone()]
}

/// Whether a volume no longer counts against a node's limit for its CSI driver.
fn frees_slot(change: &Change) -> bool {
    let slots = |object: Option<&Object>| {
        let volume = object
            .and_then(PersistentVolume::from_object)
            .filter(|volume| csi_source(volume).is_some());
        let holders = volume.into_iter().flat_map(|volume| volume_holder::of(volume));
        holders.filter(|holder| !holder.fenced).count()
    };
    slots(change.new.as_ref()) < slots(change.old.as_ref())
}

fn of_pod(old: Option<&Pod>, new: Option<&Pod>, either: &Pod, snapshot: &Snapshot) -> Vec<Key> {
    // A change of the status is no reason to try again: the scheduler itself writes there why no node is suitable.
    // Compared last, as specs are long.
    let is_new_demand = || {
        old.map(|pod| &pod.metadata().labels) != new.map(|pod| &pod.metadata().labels)
            || old.map(pod::spec) != new.map(pod::spec)
            || old.and_then(gang::job_uid) != new.and_then(gang::job_uid)
    };
    if new.is_some_and(|new| needs_node(new) || pod::awaits_node_admission(new)) && is_new_demand() {
        return vec![either.key()];
    }
    // A reservation on a node was released, or may displace another. The node's key also has the timer for checking it.
    let (was, is) = (
        old.and_then(pod::nominated_node),
        new.and_then(pod::nominated_node),
    );
    if was != is
        && let Some(node) = was.or(is)
        && anything_waits(snapshot)
    {
        return vec![Key::new(Kind::Node, "", node)];
    }
    let holds = |pod: &&Pod| !pod::spec(pod).node_name.is_empty() && !pod::is_finished(pod);
    // A pod that gets its image may leave its containerPorts to others.
    let frees_ports = |old: &Pod| {
        pod::spec(old).running_ports().next().is_some()
            && new.and_then(from_image) == Some(true)
            && from_image(old) != Some(true)
    };
    match old.filter(holds) {
        Some(old) if (!new.as_ref().is_some_and(holds) || frees_ports(old)) && anything_waits(snapshot) => {
            vec![Key::new(Kind::Node, "", &pod::spec(old).node_name)]
        }
        _ if any_depends_on_other_pods(snapshot) && is_other_neighbour(old, new) => {
            vec![Key::new(Kind::Namespace, "", &either.metadata().namespace)]
        }
        _ => Vec::new(),
    }
}

fn any_depends_on_other_pods(snapshot: &Snapshot) -> bool {
    snapshot.pods_waiting_for_others().next().is_some()
}

/// True when a pod with a node is new there, has other labels, or started to terminate: the rules of other pods
/// depend on that.
fn is_other_neighbour(old: Option<&Pod>, new: Option<&Pod>) -> bool {
    let seen = |pod: Option<&Pod>| {
        let pod = pod.filter(|pod| !pod::spec(pod).node_name.is_empty())?;
        Some((pod.metadata().labels.clone(), pod::is_terminating(pod)))
    };
    seen(old) != seen(new)
}

fn anything_waits(snapshot: &Snapshot) -> bool {
    !snapshot.backlogs().is_empty() || snapshot.pods_awaiting_their_node().next().is_some()
}

/// True when a node changed in a way that a filter reads, or that changes the numbers in the message to waiting pods.
fn offers_differ(old: Option<&Arc<Node>>, new: Option<&Arc<Node>>) -> bool {
    let (Some(old), Some(new)) = (old, new) else {
        return true;
    };
    node::accepts_daemon_pods(old) != node::accepts_daemon_pods(new)
        || node::status(old).declared_features != node::status(new).declared_features
        || node::runs_processes(old) != node::runs_processes(new)
        || node::enforces_network_policies(old) != node::enforces_network_policies(new)
        || node::spec(old) != node::spec(new)
        || node::status(old).allocatable != node::status(new).allocatable
        || old.metadata().labels != new.metadata().labels
}
