//! Finds out whether a namespace is shared with somebody who lacks full control.

use bosun_proto::Kind;
use bosun_proto::access_v1::User;
use bosun_proto::rbac_v1::{self, ClusterRoleBinding, RoleBinding};

use super::held_roles::{role_key, rules_of_role};
use super::{AccessRequest, Subject, holds_everything, rule};
use crate::state::Snapshot;

/// Somebody who may write one of these kinds can make the pods of a namespace run other code.
const KINDS: [Kind; 6] = [
    Kind::Pod,
    Kind::Job,
    Kind::CronJob,
    Kind::Deployment,
    Kind::ConfigMap,
    Kind::Secret,
];
/// The roles of people. A program with one of them is used by people, unlike the programs of charts, which bring their own roles.
const PEOPLES_ROLES: [&str; 2] = ["edit", "admin"];

/// The name of a person, group or invited program without full control that may write in the namespace.
pub(crate) fn limited_writer<'a>(snapshot: &'a Snapshot, namespace: &str) -> Option<&'a str> {
    let everywhere = snapshot
        .all::<ClusterRoleBinding>(None)
        .map(|binding| (&binding.role_ref, &binding.subjects));
    let here = snapshot
        .all::<RoleBinding>(Some(namespace))
        .map(|binding| (&binding.role_ref, &binding.subjects));
    here.chain(everywhere).find_map(|(role, subjects)| {
        let role = role_key(role.as_ref()?, namespace);
        let mut candidates = subjects
            .iter()
            .filter(|named| named.kind != "ServiceAccount" || PEOPLES_ROLES.contains(&&*role.name));
        let limited = candidates.find(|named| {
            subject_of(snapshot, named, namespace)
                .is_some_and(|subject| !holds_everything(snapshot, &subject))
        })?;
        let requests = KINDS.map(|kind| {
            ["create", "update", "patch"].map(|verb| AccessRequest::on_kind(verb, kind, namespace, ""))
        });
        let mut rules = rules_of_role(snapshot, &role)?;
        rules
            .any(|known| {
                requests
                    .iter()
                    .flatten()
                    .any(|request| rule::allows(known, request))
            })
            .then_some(limited.name.as_str())
    })
}

/// `None` for a user that does not exist, and so cannot log in.
fn subject_of(snapshot: &Snapshot, named: &rbac_v1::Subject, namespace: &str) -> Option<Subject> {
    let groups = match named.kind.as_str() {
        "User" => snapshot.find::<User>("", &named.name)?.groups.clone(),
        "Group" => vec![named.name.clone()],
        _ if named.namespace.is_empty() => return Some(Subject::of_service_account(namespace, &named.name)),
        _ => return Some(Subject::of_service_account(&named.namespace, &named.name)),
    };
    Some(Subject {
        name: named.name.clone(),
        groups,
    })
}
