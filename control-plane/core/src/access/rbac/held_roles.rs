//! Which roles somebody has, and the rules of a role.

use std::collections::BTreeSet;
use std::iter;
use std::sync::Arc;

use bosun_proto::rbac_v1::{ClusterRole, ClusterRoleBinding, PolicyRule, Role, RoleBinding, RoleRef};
use bosun_proto::selector::LabelSelector;
use bosun_proto::{Key, Kind, Name, Resource};

use super::Subject;
use crate::kinds::bindings::RoleHolder;
use crate::state::Snapshot;

/// A role that somebody has.
#[derive(Clone, Debug)]
pub(super) struct HeldRole {
    /// The RoleBinding or ClusterRoleBinding that gives it.
    pub(super) binding: Key,
    /// The role, which may not exist.
    pub(super) role: Key,
}

/// The roles that somebody has in a namespace, also by their groups. Without a namespace, those that count everywhere.
pub(super) fn held_roles(snapshot: &Snapshot, subject: &Subject, namespace: &str) -> Vec<HeldRole> {
    let mut held = Vec::new();
    for holder in holders(subject) {
        for binding in snapshot.bindings_of::<ClusterRoleBinding>(&holder, "") {
            held.extend(held_role(binding, binding.role_ref.as_ref()));
        }
        for binding in snapshot.bindings_of::<RoleBinding>(&holder, namespace) {
            held.extend(held_role(binding, binding.role_ref.as_ref()));
        }
    }
    held
}

/// The namespaces in which somebody has roles that do not hold everywhere.
pub(super) fn namespaces_with_roles(snapshot: &Snapshot, subject: &Subject) -> BTreeSet<Name> {
    let of_holder = |holder| {
        snapshot
            .namespaces_with_role(&holder)
            .cloned()
            .collect::<Vec<_>>()
    };
    holders(subject).flat_map(of_holder).collect()
}

/// By which names bindings give somebody roles.
fn holders(subject: &Subject) -> impl Iterator<Item = RoleHolder> {
    let groups = subject.groups.iter();
    let groups = groups.map(|group| RoleHolder::Group(Name::new(group)));
    iter::once(RoleHolder::User(Name::new(&subject.name))).chain(groups)
}

/// `None` if the binding is being deleted: its end counts from the beginning, even if finalizers delay it.
fn held_role<R: Resource>(binding: &Arc<R>, role: Option<&RoleRef>) -> Option<HeldRole> {
    let metadata = binding.metadata();
    let is_valid = metadata.deletion_timestamp.is_none();
    role.filter(|_| is_valid).map(|role| HeldRole {
        binding: binding.key(),
        role: role_key(role, &metadata.namespace),
    })
}

/// The role that a binding in this namespace names.
pub(crate) fn role_key(role: &RoleRef, namespace: &str) -> Key {
    let kind = if role.kind == Kind::Role.info().kind {
        Kind::Role
    } else {
        Kind::ClusterRole
    };
    Key::new(kind, namespace, &role.name)
}

/// The rules of a role; `None` if it does not exist.
pub(super) fn rules_of_role<'a>(
    snapshot: &'a Snapshot,
    role: &Key,
) -> Option<impl Iterator<Item = &'a PolicyRule> + use<'a>> {
    let cluster_role = snapshot.find_key::<ClusterRole>(role);
    let own = match cluster_role {
        Some(role) => &role.rules,
        None => &snapshot.find_key::<Role>(role)?.rules,
    };
    // Only searched for if the role's own rules do not suffice.
    let included =
        iter::once_with(move || cluster_role.map_or_else(Vec::new, |role| included_rules(snapshot, role)));
    Some(own.iter().chain(included.flatten()))
}

/// The rules of the ClusterRoles that a ClusterRole includes by its aggregation rule, and of those that they include in turn.
fn included_rules<'a>(snapshot: &'a Snapshot, role: &'a ClusterRole) -> Vec<&'a PolicyRule> {
    let mut seen = BTreeSet::from([role.metadata().name.as_str()]);
    let mut including = vec![role];
    let mut rules: Vec<&PolicyRule> = Vec::new();
    while let Some(role) = including.pop() {
        let selectors = selectors(role);
        if selectors.is_empty() {
            continue;
        }
        for other in snapshot.all::<ClusterRole>(None) {
            let metadata = other.metadata();
            let is_included = selectors
                .iter()
                .any(|selector| selector.matches(&metadata.labels));
            if is_included && seen.insert(&metadata.name) {
                rules.extend(other.rules.iter());
                including.push(other);
            }
        }
    }
    rules
}

fn selectors(role: &ClusterRole) -> Vec<LabelSelector> {
    let selectors = role.aggregation_rule.iter();
    selectors
        .flat_map(|aggregation| &aggregation.cluster_role_selectors)
        .filter_map(|selector| LabelSelector::try_from(selector).ok())
        .collect()
}
