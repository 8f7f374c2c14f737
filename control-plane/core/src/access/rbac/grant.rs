//! Nobody can give rights that they do not have: neither by writing a role, nor by binding one, nor by letting somebody in.

use bosun_proto::core_v1::ResourceQuota;
use bosun_proto::rbac_v1::PolicyRule;
use bosun_proto::{Key, Kind, Object, Resource};

use super::held_roles::{role_key, rules_of_role};
use super::rule::{count_parts, covers, parts};
use super::{AccessRequest, AccessTarget, AccessedObject, Subject, Verdict, decide, default_roles, rules_of};
use crate::kinds::bindings::{GROUP, role_ref};
use crate::kinds::resource_quota;
use crate::refusal::Refusal;
use crate::state::Snapshot;

/// The most parts of rules that are compared with those of the author, so that no request takes long. The default role admin has
/// a few hundred.
const PARTS_MAX: usize = 5_000;
/// How many missing rights a message names.
const NAMED_MAX: usize = 5;

/// Refuses a write by which somebody would give rights that they do not have. Only those of roles, bindings, Users, Credentials,
/// Invitations and ResourceQuotas can do that.
///
/// `old` is the stored object of an update, and `new` the object after admission. Somebody who may `escalate` a role may write any
/// rules into it, and somebody who may `bind` one may give it to anybody.
///
/// # Errors
/// `Forbidden` names rights that are missing. `NotFound` names the role of a binding if it does not exist.
pub fn check_grant(
    snapshot: &Snapshot,
    subject: &Subject,
    old: Option<&Object>,
    new: &Object,
) -> Result<(), Refusal> {
    let namespace = &new.metadata().namespace;
    let (verb, role) = match new.kind() {
        Kind::Role | Kind::ClusterRole => ("escalate", new.key()),
        Kind::RoleBinding | Kind::ClusterRoleBinding => {
            let role = role_ref(new).cloned().unwrap_or_default();
            ("bind", role_key(&role, namespace))
        }
        Kind::User | Kind::Credential | Kind::Invitation => return check_identity(snapshot, subject, new),
        Kind::ValidatingAdmissionPolicy | Kind::ValidatingAdmissionPolicyBinding => {
            return super::policy_parameters::check_parameters(snapshot, subject, old, new);
        }
        Kind::ResourceQuota if !old.is_some_and(|old| old.spec_equal(new)) => {
            return check_classes(snapshot, subject, new);
        }
        _ => return Ok(()),
    };
    let permission = AccessRequest {
        verb,
        target: AccessTarget::Object(AccessedObject {
            group: GROUP,
            resource: role.kind.info().plural,
            subresource: "",
            namespace,
            name: &role.name,
        }),
    };
    if old.is_some_and(|old| changes_no_rights(old, new))
        || decide(snapshot, subject, &permission) != Verdict::Denied
    {
        return Ok(());
    }
    let given = given_rules(snapshot, old, new, &role)?;
    let Some(excess) = excess(&given, &rules_of(snapshot, subject, namespace)) else {
        return Ok(());
    };
    let message = format!(
        "user {:?} would give rights that they do not have: {excess}; ask somebody who has them, or who may {verb} {role}",
        subject.name
    );
    Err(Refusal::Forbidden(new.key(), message))
}

/// Whether somebody may do everything, as the role cluster-admin allows it.
pub fn holds_everything(snapshot: &Snapshot, subject: &Subject) -> bool {
    // Most callers lack even this one right, which is quick to find out.
    let anything = AccessRequest {
        verb: "*",
        target: AccessTarget::Object(AccessedObject {
            group: "*",
            resource: "*",
            ..AccessedObject::default()
        }),
    };
    decide(snapshot, subject, &anything) != Verdict::Denied
        && excess(&default_roles::everything(), &rules_of(snapshot, subject, "")).is_none()
}

/// Refuses writes by which somebody could register their own key for anybody, unless they may do everything anyway.
fn check_identity(snapshot: &Snapshot, subject: &Subject, new: &Object) -> Result<(), Refusal> {
    if holds_everything(snapshot, subject) {
        return Ok(());
    }
    let message = format!(
        "user {:?} could become anybody by it; ask somebody who has the role cluster-admin in all namespaces",
        subject.name
    );
    Err(Refusal::Forbidden(new.key(), message))
}

/// A quota that opens a system PriorityClass needs the same right as the annotation on that class. Otherwise a team that manages its
/// own quotas could preempt all other teams.
fn check_classes(snapshot: &Snapshot, subject: &Subject, new: &Object) -> Result<(), Refusal> {
    let Some(quota) = ResourceQuota::from_object(new) else {
        return Ok(());
    };
    let info = Kind::PriorityClass.info();
    for name in resource_quota::granted_classes(resource_quota::spec(quota)) {
        let permission = AccessRequest {
            verb: "update",
            target: AccessTarget::Object(AccessedObject {
                group: info.group,
                resource: info.plural,
                subresource: "",
                namespace: "",
                name,
            }),
        };
        if decide(snapshot, subject, &permission) == Verdict::Denied {
            let message = format!(
                "spec.scopeSelector would let the namespace use PriorityClass {name:?}; ask an administrator who may update that class"
            );
            return Err(Refusal::Forbidden(new.key(), message));
        }
    }
    Ok(())
}

/// Whether an update leaves everything as it is, except for what garbage collection and admission write.
fn changes_no_rights(old: &Object, new: &Object) -> bool {
    let (mut changed, stored) = (new.clone(), old.metadata());
    let metadata = changed.metadata_mut();
    metadata.owner_references.clone_from(&stored.owner_references);
    metadata.finalizers.clone_from(&stored.finalizers);
    metadata.managed_fields.clone_from(&stored.managed_fields);
    metadata.resource_version.clone_from(&stored.resource_version);
    changed == *old
}

/// The rules that the object gives to others: those in a role, or those of the role that a binding names.
fn given_rules(
    snapshot: &Snapshot,
    old: Option<&Object>,
    new: &Object,
    role: &Key,
) -> Result<Vec<PolicyRule>, Refusal> {
    match new {
        Object::Role(role) => Ok(role.rules.clone()),
        Object::ClusterRole(role) => {
            let mut given = role.rules.clone();
            // Such a role gets whatever rules others write later. So its author must have all rights.
            if old.into_iter().chain([new]).any(includes_others) {
                given.extend(default_roles::everything());
            }
            Ok(given)
        }
        _ => {
            let rules = rules_of_role(snapshot, role);
            let rules = rules.ok_or_else(|| Refusal::NotFound(role.clone()))?;
            Ok(rules.cloned().collect())
        }
    }
}

fn includes_others(role: &Object) -> bool {
    matches!(role, Object::ClusterRole(role) if role.aggregation_rule.is_some())
}

/// What these rules allow beyond those that somebody has, in words; `None` if there is nothing.
fn excess(given: &[PolicyRule], held: &[PolicyRule]) -> Option<String> {
    let count = given.iter().map(count_parts).fold(0, usize::saturating_add);
    if count > PARTS_MAX {
        return Some(format!(
            "its rules allow {count} things, and only {PARTS_MAX} are compared"
        ));
    }
    let parts = given.iter().flat_map(parts);
    let mut missing = parts.filter(|part| !held.iter().any(|rule| covers(rule, part)));
    let mut named: Vec<String> = missing
        .by_ref()
        .take(NAMED_MAX)
        .map(|part| part.to_string())
        .collect();
    if missing.next().is_some() {
        named.push("and others".to_owned());
    }
    (!named.is_empty()).then(|| named.join(", "))
}
