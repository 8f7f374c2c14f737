//! Empties namespaces that are being deleted: first the pods, then everything else. Then it removes the namespace.

mod conditions;

use std::sync::Arc;

use bosun_core::admission::deletion::{self, Propagation};
use bosun_core::kinds;
use bosun_core::kinds::namespace::FINALIZER;
use bosun_core::migrations;
use bosun_core::plan::{PLAN_OBJECTS_MAX, Plan};
use bosun_core::state::{Change, Snapshot, Write};
use bosun_proto::core_v1::Namespace;
use bosun_proto::meta_v1::ObjectMeta;
use bosun_proto::network::SETTINGS_NAMESPACE;
use bosun_proto::scalars::Time;
use bosun_proto::{Key, Kind, Object, Resource};

use crate::controller::Controller;

/// The namespaces every cluster has. Source: Kubernetes.
pub const BUILT_IN: [&str; 4] = ["default", "kube-node-lease", "kube-public", "kube-system"];
/// The only one of them that clients may delete. It is recreated at once, as Kubernetes' controller of system
/// namespaces does.
const DELETABLE_BUILT_IN: &str = "kube-node-lease";

/// Empties namespaces that are being deleted.
#[derive(Debug)]
pub struct NamespaceController;

impl Controller for NamespaceController {
    fn name(&self) -> &'static str {
        "namespace-controller"
    }

    fn keys(&self, snapshot: &Snapshot) -> Vec<Key> {
        snapshot
            .all::<Namespace>(None)
            .filter(|namespace| ends(namespace))
            .map(|namespace| namespace.key())
            .collect()
    }

    fn touched_by(&self, change: &Change, snapshot: &Snapshot) -> Vec<Key> {
        if change.key.kind == Kind::Namespace {
            let was_ending = change
                .old
                .as_ref()
                .and_then(Namespace::from_object)
                .is_some_and(|it| ends(it));
            // The namespace was removed. An Event may have been created in it just before.
            let needs_a_look = match change.new.as_ref().and_then(Namespace::from_object) {
                Some(namespace) => ends(namespace) && !was_ending,
                None => true,
            };
            return if needs_a_look {
                vec![change.key.clone()]
            } else {
                Vec::new()
            };
        }
        // An object was removed from the namespace, or created in it too late.
        let is_news = change.new.is_none() || change.old.is_none();
        if !is_news || !change.key.is_namespaced() {
            return Vec::new();
        }
        let key = Key::new(Kind::Namespace, "", &change.key.namespace);
        let is_left_behind = match snapshot.find_key::<Namespace>(&key) {
            Some(namespace) => ends(namespace),
            None => change.new.is_some(),
        };
        if is_left_behind { vec![key] } else { Vec::new() }
    }

    fn reconcile(&self, snapshot: &Snapshot, key: &Key, now: Time) -> Plan {
        match snapshot.find_key::<Namespace>(key) {
            Some(namespace) if ends(namespace) => empty(snapshot, namespace, now),
            None if key.kind == Kind::Namespace => Plan {
                writes: after_removal(snapshot, &key.name, now),
                ..Plan::default()
            },
            Some(_) | None => Plan::default(),
        }
    }
}

/// The writes that create the missing namespaces of [`BUILT_IN`]. [`bosun_core::stamp::Stamp`] adds uids and times; a
/// leader proposes them before anything else.
pub fn bootstrap(snapshot: &Snapshot, entry_format: u32, now: Time) -> Vec<Write> {
    let missing = BUILT_IN
        .iter()
        .filter(|name| snapshot.find::<Namespace>("", name).is_none());
    let mut writes: Vec<Write> = missing.map(|name| create(name, now)).collect();
    // Nobody can delete this namespace, so only a new cluster lacks it.
    for write in &mut writes {
        if let Write::Create(settings) = write
            && settings.metadata().name == SETTINGS_NAMESPACE
        {
            settings.metadata_mut().annotations.insert(
                kinds::namespace::PRIORITY_SCOPE_ANNOTATION.into(),
                "namespace".into(),
            );
            migrations::skip_up_to(entry_format, settings);
        }
    }
    writes
}

fn create(name: &str, now: Time) -> Write {
    let metadata = ObjectMeta {
        name: name.into(),
        ..ObjectMeta::default()
    };
    let mut namespace = Object::from(Namespace {
        metadata: Some(metadata),
        ..Namespace::default()
    });
    kinds::fill_defaults(&mut namespace);
    kinds::prepare_create(&mut namespace, now);
    Write::Create(namespace)
}

/// Deletes objects that were created in a namespace just before it was removed, then recreates the namespace if it is
/// built in.
fn after_removal(snapshot: &Snapshot, name: &str, now: Time) -> Vec<Write> {
    let mut writes = delete_all(snapshot, name, namespaced_kinds(), now);
    if writes.is_empty() && name == DELETABLE_BUILT_IN {
        writes.push(create(name, now));
    }
    writes
}

/// Deletes the next part of the namespace's objects, and updates the conditions that say what is left. When nothing
/// is left, removes the namespace.
fn empty(snapshot: &Snapshot, namespace: &Arc<Namespace>, now: Time) -> Plan {
    let name = &namespace.metadata().name;
    let is_left = |kind| snapshot.list(kind, Some(name)).next().is_some();
    // Running pods may still need other objects of the namespace. Source: Kubernetes' ordered deletion.
    let mut writes = if is_left(Kind::Pod) {
        delete_all(snapshot, name, [Kind::Pod].into_iter(), now)
    } else {
        delete_all(snapshot, name, namespaced_kinds(), now)
    };
    let mut wanted = namespace.as_ref().clone();
    conditions::update(snapshot, &mut wanted, name, now);
    if !namespaced_kinds().any(is_left) {
        let finalizers = &mut wanted.spec.get_or_insert_default().finalizers;
        finalizers.retain(|finalizer| finalizer != FINALIZER);
    }
    let old = Object::from(namespace.clone());
    if wanted != **namespace || deletion::can_be_removed(&old) {
        writes.push(deletion::write_of(&old, wanted.into()));
    }
    Plan {
        writes,
        ..Plan::default()
    }
}

fn delete_all(
    snapshot: &Snapshot,
    namespace: &str,
    kinds: impl Iterator<Item = Kind>,
    now: Time,
) -> Vec<Write> {
    let objects = kinds.flat_map(|kind| snapshot.list(kind, Some(namespace)));
    let not_ending = objects.filter(|object| object.metadata().deletion_timestamp.is_none());
    let writes = not_ending.filter_map(|object| deletion::begin(object, Propagation::Background, None, now));
    // One write is left for the namespace itself.
    writes.take(PLAN_OBJECTS_MAX - 1).collect()
}

fn namespaced_kinds() -> impl Iterator<Item = Kind> {
    Kind::STORED.iter().copied().filter(|kind| kind.info().namespaced)
}

fn ends(namespace: &Namespace) -> bool {
    namespace.metadata().deletion_timestamp.is_some()
}
