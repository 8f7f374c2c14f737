//! The preconditions of writes. Checked inside `apply`, where the state cannot change in between.

use bosun_proto::apps_v1::DaemonSet;
use bosun_proto::batch_v1::Job;
use bosun_proto::core_v1::{Namespace, Pod};
use bosun_proto::{Key, Kind, Object, Resource};

use super::snapshot::Snapshot;
use super::write::{Reason, Write, version_of};
use super::{allocations, definitions};
use crate::kinds::{node, pod};
use crate::resource_amounts::ResourceAmounts;

/// Whether `write` may happen on `state`.
pub(super) fn check(state: &Snapshot, write: &Write) -> Result<(), Reason> {
    match write {
        Write::Create(object) => {
            let key = object.key();
            namespace_accepts(state, &key)?;
            if let Object::CustomObject(custom) = object {
                definitions::accept(state, custom)?;
            }
            if state.get(&key).is_some() {
                Err(Reason::AlreadyExists)
            } else {
                may_store(state, object)
            }
        }
        Write::Replace {
            object,
            expected_version,
        } => {
            is_at(state.stored(object), &object.metadata().uid, *expected_version)?;
            may_store(state, object)
        }
        Write::Delete {
            key,
            uid,
            expected_version,
        } => is_at(state.get(key), uid, *expected_version),
        Write::Bind {
            pod,
            expected_version,
            node,
            on_node_loss: _,
        } => may_bind(state, pod, *expected_version, node),
        // If the Job was deleted, the write does nothing.
        Write::Count(_) => Ok(()),
        Write::Progress(progress) => {
            let stored = state
                .find::<Job>(&progress.namespace, &progress.job)
                .ok_or(Reason::NotFound)?;
            let metadata = stored
                .metadata
                .as_ref()
                .filter(|metadata| metadata.uid == progress.job_uid);
            let generation = metadata.ok_or(Reason::NotFound)?.generation;
            if generation == progress.generation {
                Ok(())
            } else {
                Err(Reason::Conflict {
                    current: state.version_of(&write.key()),
                })
            }
        }
        Write::UseKey { job, .. } => state.used_key(job).map_or(Ok(()), |_| Err(Reason::AlreadyExists)),
        Write::Expect { key, version } => match state.version_of(key) {
            current if current == *version => Ok(()),
            0 => Err(Reason::NotFound),
            current => Err(Reason::Conflict { current }),
        },
    }
}

impl Snapshot {
    /// Whether the pod may be bound to a cordoned node. Every server has to decide the same, so the toleration needs entry format 10.
    pub fn ignores_cordon(&self, pod: &Pod) -> bool {
        self.controller::<DaemonSet>(pod.metadata()).is_some()
            || (self.entry_format() >= 10
                && pod::spec(pod)
                    .tolerations
                    .contains(&node::taints::cordon_toleration()))
    }
}

fn may_store(state: &Snapshot, object: &Object) -> Result<(), Reason> {
    allocations::check(state, object)?;
    if let Object::CustomResourceDefinition(definition) = object {
        definitions::check_names(state, definition)?;
    }
    // This needs no check of the entry format: a state of an older format has no quotas.
    state
        .quota_exceeded_by(object)
        .map_or(Ok(()), |why| Err(Reason::OverQuota { why }))
}

/// Whether the object's namespace accepts new objects.
pub(crate) fn namespace_accepts(state: &Snapshot, key: &Key) -> Result<(), Reason> {
    if !key.is_namespaced() {
        return Ok(());
    }
    let namespace = state
        .find::<Namespace>("", &key.namespace)
        .ok_or(Reason::NamespaceMissing)?;
    let ends = namespace
        .metadata
        .as_ref()
        .is_some_and(|metadata| metadata.deletion_timestamp.is_some());
    // Events about the deletion of a namespace are created in it.
    if ends && key.kind != Kind::Event {
        Err(Reason::NamespaceTerminating)
    } else {
        Ok(())
    }
}

fn is_at(stored: Option<&Object>, uid: &str, expected_version: u64) -> Result<(), Reason> {
    let stored = stored.ok_or(Reason::NotFound)?;
    if stored.metadata().uid != uid {
        return Err(Reason::NotFound);
    }
    match version_of(stored) {
        current if current == expected_version => Ok(()),
        current => Err(Reason::Conflict { current }),
    }
}

fn may_bind(state: &Snapshot, key: &Key, expected_version: u64, node_name: &str) -> Result<(), Reason> {
    let object = state.get(key).ok_or(Reason::NotFound)?;
    let stored = Pod::from_object(object).ok_or(Reason::NotFound)?;
    let current = version_of(object);
    if current != expected_version {
        return Err(Reason::Conflict { current });
    }
    let ends = stored
        .metadata
        .as_ref()
        .is_some_and(|metadata| metadata.deletion_timestamp.is_some());
    let spec = pod::spec(stored);
    if ends || pod::is_finished(stored) || !spec.node_name.is_empty() {
        return Err(Reason::NotBindable);
    }
    let offer = state.node_offer(node_name).ok_or(Reason::NodeUnavailable)?;
    let accepts = node::accepts_pods(&offer.node)
        || (node::accepts_daemon_pods(&offer.node) && state.ignores_cordon(stored));
    if !accepts {
        return Err(Reason::NodeUnavailable);
    }
    let asked = ResourceAmounts::of_pod(spec);
    let lacking = state.usage(node_name).lacking(&offer.allocatable, &asked).next();
    match lacking {
        Some(resource) => Err(Reason::NoRoom {
            resource: resource.to_owned(),
        }),
        None => Ok(()),
    }
}
