//! Which objects belong to an owner: those that it controls and whose labels match its selector. An owner adopts matching
//! objects without a controller, and releases those that no longer match. Source: Kubernetes' adoption rules.

use std::sync::Arc;

use bosun_core::kinds::{controller_of, controller_reference};
use bosun_core::plan::{PLAN_OBJECTS_MAX, Plan};
use bosun_core::state::{Snapshot, Write};
use bosun_proto::meta_v1::{self, ObjectMeta, OwnerReference};
use bosun_proto::selector::LabelSelector;
use bosun_proto::{Key, Kind, Object, Resource};

use crate::controller::namespace_lives;

/// The selector in an owner's spec; `None`, which matches nothing, for an empty or unreadable one. Validation refuses
/// those.
pub(crate) fn selector(selector: Option<&meta_v1::LabelSelector>) -> Option<LabelSelector> {
    let selector = LabelSelector::try_from(selector?).ok()?;
    (!selector.is_empty()).then_some(selector)
}

/// Whether the controller of an owner may change its dependents. While the owner or its namespace is being deleted,
/// garbage collection handles them.
pub(crate) fn is_in_charge(snapshot: &Snapshot, owner: &ObjectMeta) -> bool {
    owner.deletion_timestamp.is_none() && namespace_lives(snapshot, &owner.namespace)
}

/// The next plan for an owner: that of `adopt_and_release` or, if it writes nothing, that of `decide`. Empty while the
/// owner is not in charge.
pub(crate) fn reconcile(
    snapshot: &Snapshot,
    owner: &ObjectMeta,
    spec_selector: Option<&meta_v1::LabelSelector>,
    adopt_and_release: impl FnOnce(&LabelSelector) -> Plan,
    decide: impl FnOnce(&LabelSelector) -> Plan,
) -> Plan {
    let selector = selector(spec_selector).filter(|_| is_in_charge(snapshot, owner));
    let Some(selector) = selector else {
        return Plan::default();
    };
    let plan = adopt_and_release(&selector);
    if plan.writes.is_empty() {
        decide(&selector)
    } else {
        plan
    }
}

/// The controller of an object, if it is of this kind.
pub(crate) fn controller_key(kind: Kind, metadata: &ObjectMeta) -> Option<Key> {
    let owner = controller_of(metadata)?;
    let is_of_kind = Kind::from_api(&owner.api_version, &owner.kind) == Some(kind);
    is_of_kind.then(|| Key::new(kind, &metadata.namespace, &owner.name))
}

/// Whether an object may have to be adopted because of this change: it is new, has lost its controller, or has other
/// labels.
pub(crate) fn may_be_new_orphan(old: Option<&ObjectMeta>, new: &ObjectMeta) -> bool {
    old.is_none_or(|old| controller_of(old).is_some() || old.labels != new.labels)
}

/// The owner that has to adopt an object without a controller: the oldest whose selector matches.
pub(crate) fn adopter<'a, O: Resource + 'static>(
    snapshot: &'a Snapshot,
    orphan: &ObjectMeta,
    selector_of: fn(&O) -> Option<LabelSelector>,
) -> Option<&'a Arc<O>> {
    let matches = |owner: &O| selector_of(owner).is_some_and(|selector| selector.matches(&orphan.labels));
    snapshot
        .all::<O>(Some(&orphan.namespace))
        .filter(|owner| owner.metadata().deletion_timestamp.is_none() && matches(owner))
        .min_by_key(|owner| (owner.metadata().creation_timestamp, owner.key()))
}

/// Makes this owner the controller of an object.
pub(crate) fn adopt(metadata: &mut ObjectMeta, owner: OwnerReference) {
    // The object may have named the owner already, but not as its controller.
    release(metadata, &owner.uid);
    metadata.owner_references.push(owner);
}

/// Removes the owner with this uid.
pub(crate) fn release(metadata: &mut ObjectMeta, owner_uid: &str) {
    metadata
        .owner_references
        .retain(|reference| reference.uid != owner_uid);
}

/// The write by which an owner adopts an object.
pub(crate) fn adoption_of<R: Resource, O: Resource>(object: &Arc<R>, owner: &Arc<O>) -> Write
where
    Arc<R>: Into<Object>,
{
    let mut adopted = R::clone(object);
    adopt(
        adopted.metadata_mut(),
        controller_reference(O::KIND, owner.metadata()),
    );
    Write::replace(&object.clone().into(), adopted)
}

/// The write by which an owner releases an object.
pub(crate) fn release_of<R: Resource, O: Resource>(object: &Arc<R>, owner: &Arc<O>) -> Write
where
    Arc<R>: Into<Object>,
{
    let mut released = R::clone(object);
    release(released.metadata_mut(), &owner.metadata().uid);
    Write::replace(&object.clone().into(), released)
}

/// The plan by which an owner adopts one object. It fails if the owner has changed: one that is being deleted must not
/// adopt anything.
pub(crate) fn plan_adoption<R: Resource, O: Resource>(
    snapshot: &Snapshot,
    object: &Arc<R>,
    owner: &Arc<O>,
) -> Plan
where
    Arc<R>: Into<Object>,
{
    let key = owner.key();
    let version = snapshot.version_of(&key);
    Plan {
        writes: vec![Write::Expect { key, version }, adoption_of(object, owner)],
        ..Plan::default()
    }
}

/// The plan with these adoptions and releases; empty if there are none. It fails if the owner has changed: garbage
/// collection would delete what an owner adopts that is being deleted by now.
pub(crate) fn plan_changes<O: Resource>(
    snapshot: &Snapshot,
    owner: &Arc<O>,
    changes: impl Iterator<Item = Write>,
) -> Plan
where
    Arc<O>: Into<Object>,
{
    let mut plan = Plan {
        writes: changes.take(PLAN_OBJECTS_MAX - 1).collect(),
        ..Plan::default()
    };
    let owner: Object = owner.clone().into();
    plan.conclude(snapshot, &owner, owner.clone());
    plan
}
