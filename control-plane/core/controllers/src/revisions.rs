//! The revisions of StatefulSets and DaemonSets: a ControllerRevision for each template that they have had. The label
//! [`REVISION_LABEL`] says from which one a pod is.

use std::sync::Arc;

use bosun_core::admission::deletion::{self, Propagation};
use bosun_core::kinds::controller_revision::{self, REVISION_LABEL};
use bosun_core::kinds::deployment::revision::CHANGE_CAUSE_ANNOTATION;
use bosun_core::kinds::{self, controller_of};
use bosun_core::plan::Plan;
use bosun_core::stamp::letters_of;
use bosun_core::state::{Snapshot, Write};
use bosun_proto::apps_v1::ControllerRevision;
use bosun_proto::core_v1::{Pod, PodTemplateSpec};
use bosun_proto::meta_v1::ObjectMeta;
use bosun_proto::scalars::{RawExtension, Time};
use bosun_proto::selector::LabelSelector;
use bosun_proto::{Kind, Object, Resource};

use super::ownership;

/// An owner adopts at most this many revisions in one plan.
const ADOPTED_MAX: usize = 50;
/// Kubernetes puts the hash of a StatefulSet's revision into this label. Bosun also keeps it in [`REVISION_LABEL`].
const STATEFUL_HASH_LABEL: &str = "controller.kubernetes.io/hash";

/// A StatefulSet or a DaemonSet, as far as its revisions depend on it.
pub(crate) struct RevisionOwner<'a> {
    pub(crate) kind: Kind,
    pub(crate) metadata: &'a ObjectMeta,
    pub(crate) template: &'a PodTemplateSpec,
    pub(crate) selector: &'a LabelSelector,
    /// How often the name of a revision was taken.
    pub(crate) collisions: i32,
    /// No decision was made about it before.
    pub(crate) is_new: bool,
}

/// The revisions of an owner during a decision.
pub(crate) struct Revisions<'a> {
    /// The one with the present template, as it will be.
    pub(crate) current: ControllerRevision,
    /// The others, by their numbers.
    old: Vec<&'a Arc<ControllerRevision>>,
    /// See [`RevisionOwner::collisions`].
    pub(crate) collisions: i32,
    /// What creates the current revision or makes it the newest, and adopts others.
    pub(crate) writes: Vec<Write>,
}

impl<'a> Revisions<'a> {
    pub(crate) fn of(snapshot: &'a Snapshot, owner: &RevisionOwner<'_>) -> Self {
        let controlled = snapshot.controlled_by::<ControllerRevision>(&owner.metadata.uid);
        let mut old: Vec<&Arc<ControllerRevision>> = controlled
            .filter(|revision| revision.metadata().deletion_timestamp.is_none())
            .collect();
        if owner.is_new {
            old.extend(orphans(snapshot, owner));
        }
        old.sort_by_cached_key(|revision| (revision.revision, revision.metadata().name.clone()));
        let data = controller_revision::data(owner.template);
        let found = position(&old, &data, owner).map(|position| old.remove(position));
        let number = old.last().map_or(0, |newest| newest.revision).saturating_add(1);
        let mut writes: Vec<Write> = old
            .iter()
            .filter(|revision| controller_of(revision.metadata()).is_none())
            .map(|revision| change(revision, adopted(revision, owner)))
            .collect();
        let (current, collisions) = if let Some(stored) = found {
            let mut current = adopted(stored, owner);
            // Somebody may have gone back to it.
            current.revision = current.revision.max(number);
            if current != **stored {
                writes.push(change(stored, current.clone()));
            }
            (current, owner.collisions)
        } else {
            let (current, collisions) = new_revision(snapshot, owner, data, number);
            writes.push(Write::Create(current.clone().into()));
            (current, collisions)
        };
        Self {
            current,
            old,
            collisions,
            writes,
        }
    }

    /// A revision by its name.
    pub(crate) fn find(&self, name: &str) -> Option<&ControllerRevision> {
        let old = self
            .old
            .iter()
            .map(|revision| -> &ControllerRevision { revision });
        let mut all = old.chain([&self.current]);
        all.find(|revision| revision.metadata().name == name)
    }

    /// Adds the deletion of the oldest revisions to a plan, apart from those in use, if there are more than `limit`.
    pub(crate) fn delete_surplus(
        &self,
        limit: Option<i32>,
        is_in_use: impl Fn(&ControllerRevision) -> bool,
        now: Time,
        plan: &mut Plan,
    ) {
        // A StatefulSet may have a negative limit, which means none.
        let limit = limit
            .and_then(|limit| usize::try_from(limit).ok())
            .unwrap_or(usize::MAX);
        let is_adopted = |revision: &&&Arc<ControllerRevision>| controller_of(revision.metadata()).is_some();
        let idle: Vec<_> = self
            .old
            .iter()
            .filter(is_adopted)
            .filter(|revision| !is_in_use(revision))
            .collect();
        let surplus = idle.iter().take(idle.len().saturating_sub(limit));
        let delete = |revision: &&&Arc<ControllerRevision>| {
            let stored = Object::from(Arc::clone(revision));
            deletion::begin(&stored, Propagation::Background, None, now)
        };
        let room = plan.room();
        plan.writes.extend(surplus.filter_map(delete).take(room));
    }
}

/// The value of [`REVISION_LABEL`] of the pods of a DaemonSet. Those of a StatefulSet have the name of the revision there.
/// Source: Kubernetes.
pub(crate) fn hash(revision: &ControllerRevision) -> &str {
    let metadata = revision.metadata();
    metadata.labels.get(REVISION_LABEL).unwrap_or(&metadata.name)
}

/// What the label of a pod says about its revision; empty if there is none.
pub(crate) fn revision_of(pod: &Pod) -> &str {
    let labels = &pod.metadata().labels;
    labels.get(REVISION_LABEL).map_or("", String::as_str)
}

/// Revisions without an owner that an earlier object of the same name has left, together with its pods.
fn orphans<'a>(
    snapshot: &'a Snapshot,
    owner: &RevisionOwner<'_>,
) -> impl Iterator<Item = &'a Arc<ControllerRevision>> {
    let beginning = format!("{}-", owner.metadata.name);
    let all = snapshot.all::<ControllerRevision>(Some(&owner.metadata.namespace));
    all.filter(move |revision| {
        let metadata = revision.metadata();
        controller_of(metadata).is_none()
            && metadata.deletion_timestamp.is_none()
            && metadata.name.starts_with(&beginning)
            && owner.selector.matches(&metadata.labels)
    })
    .take(ADOPTED_MAX)
}

/// The position of the revision with the owner's template. A user may have copied that revision. The choice among such twins must not
/// depend on their numbers, because the chosen one gets the highest number.
fn position(
    revisions: &[&Arc<ControllerRevision>],
    data: &RawExtension,
    owner: &RevisionOwner<'_>,
) -> Option<usize> {
    let choose = |has_template: &dyn Fn(&ControllerRevision) -> bool| {
        let twins = revisions
            .iter()
            .enumerate()
            .filter(|(_, revision)| has_template(revision));
        let original = twins.min_by_key(|(_, revision)| {
            let metadata = revision.metadata();
            let is_copy = metadata.name != format!("{}-{}", owner.metadata.name, hash(revision));
            (is_copy, metadata.creation_timestamp, &metadata.name)
        });
        original.map(|(position, _)| position)
    };
    choose(&|revision| revision.data.as_ref() == Some(data))
        .or_else(|| choose(&|revision| controller_revision::is_of(revision, owner.template)))
}

/// The revision with its owner.
fn adopted(revision: &ControllerRevision, owner: &RevisionOwner<'_>) -> ControllerRevision {
    let mut adopted = revision.clone();
    if controller_of(adopted.metadata()).is_none() {
        let reference = kinds::controller_reference(owner.kind, owner.metadata);
        ownership::adopt(adopted.metadata_mut(), reference);
    }
    adopted
}

fn change(stored: &Arc<ControllerRevision>, wanted: ControllerRevision) -> Write {
    Write::replace(&Object::from(Arc::clone(stored)), wanted)
}

/// A revision with the present template, and how often its name was taken.
///
/// The name follows from the template. So after a change of the leader, the same revision gets the same name.
fn new_revision(
    snapshot: &Snapshot,
    owner: &RevisionOwner<'_>,
    data: RawExtension,
    number: i64,
) -> (ControllerRevision, i32) {
    let of_owner = owner.metadata;
    let mut collisions = owner.collisions;
    let (name, hash) = loop {
        let mut content = data.raw.to_vec();
        content.extend(collisions.to_le_bytes());
        let hash = letters_of(&content);
        let name = format!("{}-{hash}", of_owner.name);
        let taken = snapshot.find::<ControllerRevision>(&of_owner.namespace, &name);
        if taken.is_none() {
            break (name, hash);
        }
        collisions = collisions.wrapping_add(1);
    };
    let of_template = owner.template.metadata.as_ref();
    let mut labels = of_template
        .map(|metadata| metadata.labels.clone())
        .unwrap_or_default();
    if owner.kind == Kind::StatefulSet {
        labels.insert(STATEFUL_HASH_LABEL.to_owned(), hash.clone());
    }
    labels.insert(REVISION_LABEL.to_owned(), hash);
    let cause = of_owner.annotations.get_key_value(CHANGE_CAUSE_ANNOTATION);
    let metadata = ObjectMeta {
        name,
        namespace: of_owner.namespace.clone(),
        labels,
        annotations: cause
            .map(|(key, value)| (key.clone(), value.clone()))
            .into_iter()
            .collect(),
        owner_references: vec![kinds::controller_reference(owner.kind, of_owner)].into(),
        ..ObjectMeta::default()
    };
    let revision = ControllerRevision {
        metadata: Some(metadata),
        data: Some(data),
        revision: number,
    };
    (revision, collisions)
}
