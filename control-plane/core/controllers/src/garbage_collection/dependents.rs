//! Handles the dependents of an owner that is being deleted: deletes them first (foreground), or removes their owner
//! reference (orphan).

use std::collections::BTreeSet;

use bosun_core::admission::deletion::{self, Propagation};
use bosun_core::admission::review::may_delete;
use bosun_core::kinds::metadata::{FOREGROUND_FINALIZER, ORPHAN_FINALIZER};
use bosun_core::plan::{PLAN_OBJECTS_MAX, Plan};
use bosun_core::state::{Snapshot, Write};
use bosun_proto::Object;
use bosun_proto::meta_v1::OwnerReference;
use bosun_proto::scalars::Time;

use super::owners::{self, OwnerState};
use super::{ends, has_finalizer};

/// The search for owners that wait for each other in a cycle reads at most this many objects. In a longer cycle, a
/// user has to remove one of the finalizers.
const CYCLE_OBJECTS_MAX: usize = 1_000;

/// Removes the owner reference from the dependents, then the finalizer from the owner.
pub(super) fn orphan(snapshot: &Snapshot, owner: &Object) -> Plan {
    let uid = &owner.metadata().uid;
    // If the object depends on itself, the last write below removes the reference.
    let dependents = snapshot
        .dependents(uid)
        .filter(|dependent| dependent.key() != owner.key());
    let writes: Vec<Write> = dependents
        .take(PLAN_OBJECTS_MAX - 1)
        .map(|dependent| released(dependent, uid))
        .collect();
    let is_last_part = writes.len() < PLAN_OBJECTS_MAX - 1;
    let mut plan = Plan {
        writes,
        ..Plan::default()
    };
    if is_last_part {
        plan.writes
            .push(deletion::without_finalizers(owner, &[ORPHAN_FINALIZER]));
    }
    plan
}

fn released(dependent: &Object, owner_uid: &str) -> Write {
    let mut released = dependent.clone();
    released
        .metadata_mut()
        .owner_references
        .retain(|reference| reference.uid != owner_uid);
    Write::replace(dependent, released)
}

/// Deletes the dependents. When none is left that blocks the deletion, removes the finalizer from the owner.
pub(super) fn delete_first(snapshot: &Snapshot, owner: &Object, now: Time) -> Plan {
    let mut plan = Plan::default();
    let mut is_blocked = false;
    for dependent in snapshot.dependents(&owner.metadata().uid) {
        if plan.writes.len() == PLAN_OBJECTS_MAX - 1 {
            is_blocked = true;
            break;
        }
        let write = delete_dependent(snapshot, dependent, now);
        // A dependent that this plan removes, or from which it removes the reference, no longer blocks afterwards.
        let stays = match &write {
            Some(Write::Replace { object, .. }) => names_owner(object, owner),
            Some(_) => false,
            None => true,
        };
        plan.writes.extend(write);
        is_blocked |= stays && blocks(snapshot, dependent, owner);
    }
    if !is_blocked {
        plan.writes
            .push(deletion::without_finalizers(owner, &[FOREGROUND_FINALIZER]));
    }
    plan
}

/// The next write for a dependent of an owner that waits; `None` when the dependent is being deleted already, or may not be.
fn delete_dependent(snapshot: &Snapshot, dependent: &Object, now: Time) -> Option<Write> {
    if ends(dependent) {
        return None;
    }
    let references = &dependent.metadata().owner_references;
    let has_solid = |reference| owners::owner_state(snapshot, dependent, reference) == OwnerState::Solid;
    if references.iter().any(has_solid) {
        return Some(owners::drop_missing_owners(snapshot, dependent));
    }
    let mut its_dependents = snapshot.dependents(&dependent.metadata().uid);
    let propagation = match owners::propagation_from_finalizers(dependent) {
        Propagation::Background if its_dependents.any(|it| names_as_blocking(it, dependent)) => {
            Propagation::Foreground
        }
        wish => wish,
    };
    deletion::begin(dependent, propagation, None, now).filter(|_| may_delete(snapshot, dependent))
}

/// True when the owner has to wait for this dependent. False if the dependent in turn waits for the owner: neither
/// would ever be removed.
fn blocks(snapshot: &Snapshot, dependent: &Object, owner: &Object) -> bool {
    names_as_blocking(dependent, owner)
        && dependent.key() != owner.key()
        && !waits_for(snapshot, dependent, owner)
}

fn names_owner(dependent: &Object, owner: &Object) -> bool {
    references_to(dependent, owner).next().is_some()
}

fn names_as_blocking(dependent: &Object, owner: &Object) -> bool {
    references_to(dependent, owner).any(|reference| reference.block_owner_deletion == Some(true))
}

fn references_to<'a>(dependent: &'a Object, owner: &'a Object) -> impl Iterator<Item = &'a OwnerReference> {
    let references = &dependent.metadata().owner_references;
    references
        .iter()
        .filter(|reference| reference.uid == owner.metadata().uid)
}

/// True when `first` waits for `last`, directly or through others.
fn waits_for(snapshot: &Snapshot, first: &Object, last: &Object) -> bool {
    let mut seen = BTreeSet::from([first.key()]);
    let mut open = vec![first];
    while let Some(object) = open.pop() {
        if !has_finalizer(object, FOREGROUND_FINALIZER) || seen.len() > CYCLE_OBJECTS_MAX {
            continue;
        }
        for dependent in snapshot.dependents(&object.metadata().uid) {
            if !names_as_blocking(dependent, object) {
                continue;
            }
            if dependent.key() == last.key() {
                return true;
            }
            if seen.insert(dependent.key()) {
                open.push(dependent);
            }
        }
    }
    false
}
