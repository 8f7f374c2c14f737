//! Acting as somebody else, as `kubectl --as` does. Source of the rules: Kubernetes.

use super::holds_everything;
use super::{
    ANONYMOUS, AUTHENTICATED, AccessRequest, AccessTarget, AccessedObject, Subject, UNAUTHENTICATED, require,
};
use crate::access::confinement::check_account;
use crate::kinds::service_account;
use crate::refusal::Refusal;
use crate::state::Snapshot;

/// The API group of uids and of what else is known of somebody.
const AUTHENTICATION: &str = "authentication.k8s.io";

/// Whom somebody wants to act as.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Impersonation {
    /// The name, also of a ServiceAccount: `system:serviceaccount:shop:robot`.
    pub user: String,
    /// The groups. Without any, those that everybody of this kind is in.
    pub groups: Vec<String>,
    /// The uid; empty if it does not matter. No role depends on it.
    pub uid: String,
    /// What else is known of them, by name. No role depends on it.
    pub extra: Vec<(String, String)>,
}

/// The subject as which a request counts whose sender acts as somebody else.
///
/// # Errors
/// `Denied` if the sender may not act as this user or as a member of one of the groups, and `BadRequest` if there is no user.
pub fn impersonate(
    snapshot: &Snapshot,
    sender: &Subject,
    wanted: &Impersonation,
) -> Result<Subject, Refusal> {
    if wanted.user.is_empty() {
        let message = "Impersonate-User: is required with the other headers for acting as somebody else";
        return Err(Refusal::BadRequest(message.to_owned()));
    }
    for target in needed_rights(wanted) {
        let verb = "impersonate";
        require(snapshot, sender, &AccessRequest { verb, target })?;
    }
    let mut subject = match service_account::of_user(&wanted.user) {
        Some((namespace, name)) => {
            if !holds_everything(snapshot, sender) {
                check_account(snapshot, namespace, name)?;
            }
            Subject::of_service_account(namespace, name)
        }
        None => Subject {
            name: wanted.user.clone(),
            groups: Vec::new(),
        },
    };
    if !wanted.groups.is_empty() {
        subject.groups.clone_from(&wanted.groups);
    }
    let mut known = subject.groups.iter().map(String::as_str);
    if !known.any(|group| group == AUTHENTICATED || group == UNAUTHENTICATED) {
        let everybody = if wanted.user == ANONYMOUS {
            UNAUTHENTICATED
        } else {
            AUTHENTICATED
        };
        subject.groups.push(everybody.to_owned());
    }
    Ok(subject)
}

/// Everything that the sender needs the right to impersonate.
fn needed_rights(wanted: &Impersonation) -> Vec<AccessTarget<'_>> {
    let target = |group, resource, subresource, namespace, name| {
        AccessTarget::Object(AccessedObject {
            group,
            resource,
            subresource,
            namespace,
            name,
        })
    };
    let user = match service_account::of_user(&wanted.user) {
        Some((namespace, name)) => target("", "serviceaccounts", "", namespace, name),
        None => target("", "users", "", "", wanted.user.as_str()),
    };
    let mut targets = vec![user];
    for group in &wanted.groups {
        targets.push(target("", "groups", "", "", group.as_str()));
    }
    if !wanted.uid.is_empty() {
        targets.push(target(AUTHENTICATION, "uids", "", "", wanted.uid.as_str()));
    }
    for (name, value) in &wanted.extra {
        targets.push(target(
            AUTHENTICATION,
            "userextras",
            name.as_str(),
            "",
            value.as_str(),
        ));
    }
    targets
}
