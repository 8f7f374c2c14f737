//! What somebody hears who may not do something: the words of Kubernetes, which people search for, and a way out if there is one.

use bosun_proto::custom::is_custom_group;
use bosun_proto::{Key, Kind};

use super::held_roles::{namespaces_with_roles, rules_of_role};
use super::{AccessRequest, AccessTarget, Subject, Verdict, decide, rule};
use crate::refusal::{Denial, Refusal};
use crate::state::Snapshot;

/// How many other namespaces are tried for a message.
const NAMESPACES_MAX: usize = 10;

/// The role that allows everything.
const STRONGEST_ROLE: &str = "cluster-admin";

/// Refuses what nobody has allowed this subject to do. Returns why everything else is allowed.
///
/// # Errors
/// `Denied` says what is missing.
pub fn require(
    snapshot: &Snapshot,
    subject: &Subject,
    request: &AccessRequest<'_>,
) -> Result<String, Refusal> {
    match decide(snapshot, subject, request) {
        Verdict::Allowed { reason } => Ok(reason),
        Verdict::Denied => Err(Refusal::Denied(denial(snapshot, subject, request))),
    }
}

fn denial(snapshot: &Snapshot, subject: &Subject, request: &AccessRequest<'_>) -> Denial {
    let (user, verb) = (&subject.name, request.verb);
    let way_out = way_out(snapshot, subject, request).unwrap_or_default();
    match request.target {
        AccessTarget::Path(path) => Denial {
            message: format!("User {user:?} cannot {verb} path {path:?}{way_out}"),
            ..Denial::default()
        },
        AccessTarget::Object(object) => {
            let (group, resource, subresource) = (object.group, object.resource, object.subresource);
            let slash = if subresource.is_empty() { "" } else { "/" };
            let place = match request.namespace() {
                "" => "at the cluster scope".to_owned(),
                namespace => format!("in the namespace {namespace:?}"),
            };
            Denial {
                group: group.to_owned(),
                resource: resource.to_owned(),
                name: object.name.to_owned(),
                message: format!(
                    "User {user:?} cannot {verb} resource \"{resource}{slash}{subresource}\" in API group {group:?} {place}{way_out}"
                ),
            }
        }
    }
}

/// Another namespace in which the subject may do the same or, without one, the weakest of the usual roles that allows it.
fn way_out(snapshot: &Snapshot, subject: &Subject, request: &AccessRequest<'_>) -> Option<String> {
    if is_in_namespaces(request) {
        let others = namespaces_with_roles(snapshot, subject);
        let mut others = others.iter().take(NAMESPACES_MAX);
        let other = others.find(|other| decide(snapshot, subject, &request.within(other)) != Verdict::Denied);
        if let Some(other) = other {
            return Some(format!(
                "; it is allowed in the namespace {other:?}: use -n {other}"
            ));
        }
    }
    let roles = [
        "view",
        "edit",
        "admin",
        "system:auth-delegator",
        "system:monitoring",
        STRONGEST_ROLE,
    ];
    let role = roles.into_iter().find(|role| {
        let rules = rules_of_role(snapshot, &Key::new(Kind::ClusterRole, "", role));
        rules.is_some_and(|mut rules| rules.any(|known| rule::allows(known, request)))
    })?;
    let is_custom = matches!(request.target, AccessTarget::Object(object) if is_custom_group(object.group));
    if is_custom && role == STRONGEST_ROLE {
        return Some("; ask an administrator for a role that names this custom resource".to_owned());
    }
    let place = if role == STRONGEST_ROLE {
        ""
    } else if request.namespace().is_empty() {
        " in all namespaces"
    } else {
        " there"
    };
    Some(format!(
        "; the role {role}{place} allows it: ask an administrator"
    ))
}

/// Whether there could be such objects in other namespaces.
fn is_in_namespaces(request: &AccessRequest<'_>) -> bool {
    let AccessTarget::Object(object) = request.target else {
        return false;
    };
    let mut kinds = Kind::ALL.iter().map(|kind| kind.info());
    kinds.any(|info| info.namespaced && (info.group, info.plural) == (object.group, object.resource))
}
