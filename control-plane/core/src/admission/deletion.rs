//! Deletion of objects: at once, with a grace period, or after their finalizers were removed.
//!
//! The API and the controllers both use it, so a pod is always deleted in the same way.

use std::sync::Arc;

use bosun_proto::core_v1::Pod;
use bosun_proto::meta_v1::DeleteOptions;
use bosun_proto::node_loss::{is_fenced, waits_for_its_node};
use bosun_proto::scalars::Time;
use bosun_proto::{Key, Kind, Object, Resource};

use super::Admitted;
use crate::access;
use crate::field_error::FieldError;
use crate::kinds::metadata::{FOREGROUND_FINALIZER, ORPHAN_FINALIZER};
use crate::kinds::{custom_resource_definition, namespace, pod, priority_class};
use crate::refusal::Refusal;
use crate::state::{Snapshot, Write};
use crate::volumes::{bin, doubts, holders};

/// The only value of `dryRun` that Kubernetes knows.
const DRY_RUN: &str = "All";
/// The longest grace period, in seconds: the same as for `terminationGracePeriodSeconds` of a pod.
const GRACE_SECONDS_MAX: i64 = i32::MAX as i64;
/// What happens to an object's dependents when it is deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Propagation {
    /// The object is deleted at once, and its dependents afterwards.
    Background,
    /// The dependents with `blockOwnerDeletion` are deleted first.
    Foreground,
    /// The dependents stay, without the owner reference.
    Orphan,
}

/// A client's request to delete an object.
#[derive(Clone, Debug)]
pub struct DeleteRequest {
    /// Which object.
    pub key: Key,
    /// Preconditions, grace period and propagation.
    pub options: DeleteOptions,
}

/// Admits the deletion of one object.
pub fn delete(snapshot: &Snapshot, request: &DeleteRequest, now: Time) -> Result<Admitted, Refusal> {
    let DeleteRequest { key, options } = request;
    let stored = snapshot.get(key).ok_or_else(|| Refusal::NotFound(key.clone()))?;
    check_options(stored, options)?;
    if key.kind == Kind::Namespace && namespace::PERMANENT.contains(&&*key.name) {
        let message = "this namespace may not be deleted; delete what is in it instead".to_owned();
        return Err(Refusal::Forbidden(key.clone(), message));
    }
    if key.kind == Kind::PriorityClass && priority_class::is_built_in(&key.name) {
        let message = "this class belongs to the system and may not be deleted".to_owned();
        return Err(Refusal::Forbidden(key.clone(), message));
    }
    if key.kind == Kind::Node
        && let Some(message) = why_node_stays(snapshot, stored)
    {
        return Err(Refusal::Conflict(key.clone(), message));
    }
    if let Object::PersistentVolume(volume) = stored
        && let Some(message) = bin::why_needed(snapshot, volume)
    {
        return Err(Refusal::Conflict(key.clone(), message));
    }
    let (propagation, warning) =
        propagation_of(stored, options).map_err(|wrong| Refusal::Invalid(key.clone(), vec![wrong]))?;
    let write = begin(stored, propagation, options.grace_period_seconds, now);
    let object = match &write {
        Some(Write::Replace { object, .. }) => object.clone(),
        _ if key.kind == Kind::Pod => {
            let mut gone = stored.clone();
            set_deadline(&mut gone, now);
            gone
        }
        _ => stored.clone(),
    };
    let removed = Pod::from_object(stored).zip(write.as_ref());
    let lost =
        removed.and_then(|(removed, write)| super::lost_pods::of_removed(snapshot, removed, write, now));
    let mut admitted = Admitted {
        writes: write.into_iter().chain(lost).collect(),
        object,
        warnings: warning.into_iter().collect(),
    };
    if options.grace_period_seconds == Some(0)
        && let Object::Pod(pod) = &admitted.object
        && pod::is_ending_unconfirmed(pod)
    {
        admitted.warnings.push(format!(
            "the pod stays until its node has stopped it, because nothing else would: if the machine is off, say so with \
             `bosun declare-off {}`",
            pod::spec(pod).node_name
        ));
    }
    if matches!(key.kind, Kind::Node | Kind::Credential) {
        end_access(snapshot, stored, &mut admitted);
    }
    if let Object::Node(node) = stored {
        admitted.writes.extend(doubts::lose_node(snapshot, node));
    }
    admitted.warnings.extend(bin::deletion_warning(snapshot, stored));
    if key.kind == Kind::User {
        let bindings = access::lasting_bindings(snapshot, stored.metadata());
        admitted.warnings.extend(bindings.into_iter().map(|binding| {
            format!("{binding} stays, and gives its role to any later user of this name: delete it as well")
        }));
    }
    Ok(admitted)
}

/// Adds the end of access to the deletion of a Node or a Credential.
fn end_access(snapshot: &Snapshot, deleted: &Object, admitted: &mut Admitted) {
    let (writes, invitations) = access::end_access(snapshot, deleted);
    admitted.writes.extend(writes);
    admitted.warnings.extend(invitations.into_iter().map(|invitation| {
        format!(
            "the Invitation {invitation:?}, by which its key was let in, is deleted as well: others who were to use it need \
             another one (bosun invite)"
        )
    }));
}

/// A fenced pod that its node has got, and that has not finished: only the node knows when the pod has stopped.
pub(super) fn may_still_run(pod: &Pod) -> bool {
    is_fenced(pod) && !pod::is_finished(pod) && !pod::awaits_node_admission(pod)
}

/// Why a node cannot be deleted while a pod may run there or it holds a volume, and what the user can do. If the node has a key, that can be
/// deleted at any time.
fn why_node_stays(snapshot: &Snapshot, node: &Object) -> Option<String> {
    let name = &node.metadata().name;
    let problem = match snapshot.pods_on(name).find(|pod| may_still_run(pod)) {
        Some(pod) => format!(
            "{} may still run there and must not run twice, so the node cannot be forgotten: drain the node first, or wait \
             until it is lost and its pods are given up",
            pod.key()
        ),
        None => format!(
            "the node may still write to {}, so it cannot be forgotten: drain the node, and wait until it has released the volume",
            holders::awaiting_proof(snapshot, name)?.key()
        ),
    };
    let credential = snapshot
        .dependents(&node.metadata().uid)
        .find(|object| object.kind() == Kind::Credential);
    let end_access = credential.map(|credential| {
        format!(
            "; if somebody has taken the node over, end its access at once with `bosun delete credential {}`",
            credential.metadata().name
        )
    });
    Some(format!(
        "{problem}; if its machine is off, say so with `bosun declare-off {name}`{}",
        end_access.unwrap_or_default()
    ))
}

/// Checks dry run, grace period and preconditions.
pub(super) fn check_options(stored: &Object, options: &DeleteOptions) -> Result<(), Refusal> {
    // A misspelt dry run must not delete anything.
    if let Some(stage) = options.dry_run.iter().find(|stage| *stage != DRY_RUN) {
        let wrong = FieldError::not_supported("dryRun", stage, &[DRY_RUN]);
        return Err(Refusal::Invalid(stored.key(), vec![wrong]));
    }
    let too_long = |seconds: &i64| *seconds > GRACE_SECONDS_MAX;
    if let Some(seconds) = options.grace_period_seconds.filter(too_long) {
        let message = format!("{seconds} is too long: {GRACE_SECONDS_MAX} at most");
        let wrong = FieldError::invalid("gracePeriodSeconds", message);
        return Err(Refusal::Invalid(stored.key(), vec![wrong]));
    }
    let Some(preconditions) = &options.preconditions else {
        return Ok(());
    };
    let metadata = stored.metadata();
    let differs = |asked: &Option<String>, is: &str| asked.as_ref().is_some_and(|asked| asked != is);
    if differs(&preconditions.uid, &metadata.uid) {
        let message = format!(
            "the precondition names another uid, the object's is {}",
            metadata.uid
        );
        return Err(Refusal::Conflict(stored.key(), message));
    }
    if differs(&preconditions.resource_version, &metadata.resource_version) {
        let message = format!(
            "the precondition names another version, the object is at {}",
            metadata.resource_version
        );
        return Err(Refusal::Conflict(stored.key(), message));
    }
    Ok(())
}

/// The requested policy; without one, the policy that finalizers of the object stand for; without these, the default
/// of its kind. Source: Kubernetes, also for the default of Jobs, which is orphan.
fn propagation_of(
    stored: &Object,
    options: &DeleteOptions,
) -> Result<(Propagation, Option<String>), FieldError> {
    const FIELD: &str = "propagationPolicy";
    if options.orphan_dependents.is_some() && options.propagation_policy.is_some() {
        let message = "give either orphanDependents or propagationPolicy, not both";
        return Err(FieldError::invalid(FIELD, message));
    }
    let asked = match (options.propagation_policy.as_deref(), options.orphan_dependents) {
        (Some("Background"), _) | (None, Some(false)) => Some(Propagation::Background),
        (Some("Foreground"), _) => Some(Propagation::Foreground),
        (Some("Orphan"), _) | (None, Some(true)) => Some(Propagation::Orphan),
        (Some(other), _) => {
            let known = ["Background", "Foreground", "Orphan"];
            return Err(FieldError::not_supported(FIELD, other, &known));
        }
        (None, None) => None,
    };
    if let Some(asked) = asked {
        return Ok((asked, None));
    }
    let has = |wanted: &str| {
        stored
            .metadata()
            .finalizers
            .iter()
            .any(|finalizer| finalizer == wanted)
    };
    Ok(if has(ORPHAN_FINALIZER) {
        (Propagation::Orphan, None)
    } else if has(FOREGROUND_FINALIZER) {
        (Propagation::Foreground, None)
    } else if let kind @ (Kind::Job | Kind::ReplicationController) = stored.kind() {
        let warning = format!(
            "the {kind}'s pods stay, which is the default for {kind}s: set propagationPolicy=Background to delete \
             them as well, or propagationPolicy=Orphan to say that this is meant"
        );
        (Propagation::Orphan, Some(warning))
    } else {
        (Propagation::Background, None)
    })
}

/// The write that begins the deletion of a stored object, shortens its grace period, or removes it; `None` when it is
/// being deleted already and nothing changes.
///
/// `grace_seconds` is for pods only: `None` means the period in the pod's spec. A pod without a node or that has
/// finished has no grace period. An object with finalizers stays, with a deletionTimestamp, until [`write_of`] gets a
/// version without them.
pub fn begin(
    stored: &Object,
    propagation: Propagation,
    grace_seconds: Option<i64>,
    now: Time,
) -> Option<Write> {
    if propagation == Propagation::Background
        && let Object::Pod(pod) = stored
        && pod.metadata().finalizers.is_empty()
        && needs_no_grace(pod)
    {
        // Nothing delays the removal. Decided without a copy of the pod, as finished pods are deleted by the
        // thousand.
        return Some(Write::delete(stored));
    }
    let mut ending = stored.clone();
    add_finalizer(&mut ending, propagation);
    match &mut ending {
        Object::Pod(pod) => set_pod_deadline(Arc::make_mut(pod), grace_seconds, now),
        Object::Namespace(namespace) => {
            let namespace = Arc::make_mut(namespace);
            namespace.status.get_or_insert_default().phase = "Terminating".into();
            set_deadline(&mut ending, now);
        }
        Object::CustomResourceDefinition(definition) if stored.metadata().deletion_timestamp.is_none() => {
            custom_resource_definition::mark_terminating(Arc::make_mut(definition), now);
            set_deadline(&mut ending, now);
        }
        _ => set_deadline(&mut ending, now),
    }
    if ending == *stored && !can_be_removed(&ending) {
        None
    } else {
        Some(write_of(stored, ending))
    }
}

/// The write that changes the stored object `old` into `new`: a removal when `new` is being deleted and nothing
/// delays that any more.
pub fn write_of(old: &Object, new: Object) -> Write {
    if can_be_removed(&new) {
        Write::delete(old)
    } else {
        Write::replace(old, new)
    }
}

/// The write that removes finalizers from a stored object, and the object if nothing else delays that.
pub fn without_finalizers(stored: &Object, names: &[&str]) -> Write {
    let mut freed = stored.clone();
    let finalizers = &mut freed.metadata_mut().finalizers;
    finalizers.retain(|finalizer| !names.contains(&finalizer.as_str()));
    write_of(stored, freed)
}

/// True for an object that is being deleted and can be removed: it has no finalizers, and a pod has no processes on a
/// node.
pub fn can_be_removed(object: &Object) -> bool {
    let metadata = object.metadata();
    if metadata.deletion_timestamp.is_none() || !metadata.finalizers.is_empty() {
        return false;
    }
    match object {
        Object::Pod(pod) => {
            metadata.deletion_grace_period_seconds == Some(0) || pod::is_finished(pod) || !has_node(pod)
        }
        Object::Namespace(namespace) => namespace
            .spec
            .as_ref()
            .is_none_or(|spec| spec.finalizers.is_empty()),
        _ => true,
    }
}

fn add_finalizer(object: &mut Object, propagation: Propagation) {
    let (wanted, unwanted) = match propagation {
        Propagation::Background => (None, [FOREGROUND_FINALIZER, ORPHAN_FINALIZER].as_slice()),
        Propagation::Foreground => (Some(FOREGROUND_FINALIZER), [ORPHAN_FINALIZER].as_slice()),
        Propagation::Orphan => (Some(ORPHAN_FINALIZER), [FOREGROUND_FINALIZER].as_slice()),
    };
    let finalizers = &mut object.metadata_mut().finalizers;
    finalizers.retain(|finalizer| !unwanted.contains(&finalizer.as_str()));
    if let Some(wanted) = wanted
        && !finalizers.iter().any(|finalizer| finalizer == wanted)
    {
        finalizers.push(wanted.to_owned());
    }
}

/// Also raises the generation, so that writes that were decided before the deletion fail their precondition.
fn set_deadline(object: &mut Object, now: Time) {
    let has_grace = object.kind() != Kind::Namespace;
    let metadata = object.metadata_mut();
    if metadata.deletion_timestamp.is_none() {
        metadata.deletion_timestamp = Some(now);
        metadata.deletion_grace_period_seconds = has_grace.then_some(0);
        metadata.generation += 1;
    }
}

/// A second request can only shorten the grace period, which counts from the first request. Source: Kubernetes'
/// graceful deletion of pods, also for a period below 0, which means one second.
fn set_pod_deadline(pod: &mut Pod, grace_seconds: Option<i64>, now: Time) {
    let needs_none = needs_no_grace(pod);
    let from_spec = pod::spec(pod)
        .termination_grace_period_seconds
        .unwrap_or(pod::DEFAULT_GRACE_SECONDS);
    let asked = if needs_none { Some(0) } else { grace_seconds };
    // With 0, the pod would be removed at once.
    let least = i64::from(!needs_none && waits_for_its_node(pod));
    let seconds = |grace: i64| if grace < 0 { 1 } else { grace.max(least) };
    let metadata = pod.metadata.get_or_insert_default();
    let Some(deadline) = metadata.deletion_timestamp else {
        let grace = seconds(asked.unwrap_or(from_spec));
        metadata.deletion_timestamp = Some(now.plus_seconds(grace));
        metadata.deletion_grace_period_seconds = Some(grace);
        metadata.generation += 1;
        return;
    };
    let present = metadata.deletion_grace_period_seconds.unwrap_or(0);
    if let Some(grace) = asked.map(seconds).filter(|grace| *grace < present) {
        metadata.deletion_timestamp = Some(deadline.plus_seconds(grace - present));
        metadata.deletion_grace_period_seconds = Some(grace);
    }
}

/// True for a pod that has no processes on a node.
fn needs_no_grace(pod: &Pod) -> bool {
    pod::is_finished(pod) || !has_node(pod)
}

fn has_node(pod: &Pod) -> bool {
    !pod::spec(pod).node_name.is_empty()
}
