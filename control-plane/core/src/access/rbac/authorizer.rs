//! Decides whether somebody may do something.

use bosun_proto::access_v1::User;
use bosun_proto::core_v1::PersistentVolume;
use bosun_proto::rbac_v1::PolicyRule;
use bosun_proto::{Kind, Resource};

use super::held_roles::{held_roles, rules_of_role};
use super::{AccessRequest, AccessTarget, MASTERS, Subject, Verdict, allows, default_roles, rule};
use crate::state::Snapshot;
use crate::volumes::bin;

/// Whether somebody may do something.
///
/// Every request asks this. The time that it takes depends on the bindings that name the subject and their groups, not on
/// how many others there are.
pub fn decide(snapshot: &Snapshot, subject: &Subject, request: &AccessRequest<'_>) -> Verdict {
    if subject.may_do_everything() {
        return Verdict::Allowed {
            reason: format!("group {MASTERS}"),
        };
    }
    let mut held = held_roles(snapshot, subject, request.namespace()).into_iter();
    let allowing = held.find(|held| {
        let mut rules = rules_of_role(snapshot, &held.role).into_iter().flatten();
        rules.any(|known| rule::allows(known, request))
    });
    match allowing {
        Some(held) => Verdict::Allowed {
            reason: format!("{} gives {}", held.binding, held.role),
        },
        None if is_own_object(snapshot, subject, request) => Verdict::Allowed {
            reason: "the object describes who asks".to_owned(),
        },
        None => deletion_of_former_claim(snapshot, request)
            .map_or(Verdict::Denied, |instead| decide(snapshot, subject, &instead)),
    }
}

/// A user who may delete a claim may also erase its volume in the bin. Returns the request that decides instead of this one.
fn deletion_of_former_claim<'a>(
    snapshot: &'a Snapshot,
    request: &AccessRequest<'_>,
) -> Option<AccessRequest<'a>> {
    let AccessTarget::Object(object) = request.target else {
        return None;
    };
    if *request != AccessRequest::on_kind("delete", Kind::PersistentVolume, "", object.name) {
        return None;
    }
    let volume = snapshot
        .find::<PersistentVolume>("", object.name)
        .filter(|volume| bin::kept_until(volume).is_some())?;
    let claim = bin::former_claim(snapshot, volume)?;
    Some(AccessRequest::on_kind(
        "delete",
        Kind::PersistentVolumeClaim,
        &claim.namespace,
        &claim.name,
    ))
}

fn is_own_object(snapshot: &Snapshot, subject: &Subject, request: &AccessRequest<'_>) -> bool {
    // Most requests are about other kinds, and need no look at the keys.
    let own_group = Kind::User.info().group;
    let is_possible = matches!(request.target, AccessTarget::Object(object) if object.group == own_group);
    is_possible && allows(&own_rules(snapshot, subject), request)
}

/// All rules that hold for somebody in a namespace, for SelfSubjectRulesReview; without a namespace, those that hold everywhere.
pub fn rules_of(snapshot: &Snapshot, subject: &Subject, namespace: &str) -> Vec<PolicyRule> {
    if subject.may_do_everything() {
        return default_roles::everything();
    }
    let held = held_roles(snapshot, subject, namespace);
    let rules = held.iter().filter_map(|held| rules_of_role(snapshot, &held.role));
    let rules = rules.flatten().cloned();
    rules.chain(own_rules(snapshot, subject)).collect()
}

/// What everybody may do, without any role, with the objects that describe themselves.
///
/// People may see their User, and may see and delete their keys. So `bosun logout` works, and a lost laptop is locked out at once.
fn own_rules(snapshot: &Snapshot, subject: &Subject) -> Vec<PolicyRule> {
    let Some(user) = snapshot.find::<User>("", &subject.name) else {
        return Vec::new();
    };
    let keys = snapshot.dependents(&user.metadata().uid);
    let keys = keys.filter(|object| object.kind() == Kind::Credential);
    let keys = keys.map(|key| key.metadata().name.clone()).collect();
    let rules = [
        own_rule(Kind::User, &["get"], vec![subject.name.clone()]),
        own_rule(Kind::Credential, &["get", "delete"], keys),
    ];
    // A rule without names would be for all objects.
    let rules = rules.into_iter().filter(|rule| !rule.resource_names.is_empty());
    rules.collect()
}

fn own_rule(kind: Kind, verbs: &[&str], names: Vec<String>) -> PolicyRule {
    PolicyRule {
        verbs: verbs.iter().map(|&verb| verb.to_owned()).collect(),
        api_groups: vec![kind.info().group.to_owned()],
        resources: vec![kind.info().plural.to_owned()],
        resource_names: names,
        ..PolicyRule::default()
    }
}
