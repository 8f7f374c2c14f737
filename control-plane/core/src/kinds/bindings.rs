//! What RoleBindings and ClusterRoleBindings have in common: defaults, checks, columns, and who gets the role.

use bosun_proto::meta_v1::ObjectMeta;
use bosun_proto::rbac_v1::{RoleRef, Subject};
use bosun_proto::scalars::Time;
use bosun_proto::{Kind, Name, Object};

use super::{Column, age, service_account};
use crate::field_error::FieldError;
use crate::validation::check::Check;
use crate::validation::names;

/// The API group of roles and bindings, and of the people and groups that bindings name.
pub(crate) const GROUP: &str = "rbac.authorization.k8s.io";

/// Somebody who gets a role, by the name that their requests have.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum RoleHolder {
    /// A person or a program. That of a ServiceAccount is `system:serviceaccount:NAMESPACE:NAME`.
    User(Name),
    /// Everybody in a group.
    Group(Name),
}

/// Who gets the role of a binding. Empty if the object is no binding.
pub(crate) fn role_holders(binding: &Object) -> Vec<RoleHolder> {
    let subjects = match binding {
        Object::RoleBinding(binding) => &binding.subjects,
        Object::ClusterRoleBinding(binding) => &binding.subjects,
        _ => return Vec::new(),
    };
    let namespace = &binding.metadata().namespace;
    subjects
        .iter()
        .filter_map(|subject| role_holder(subject, namespace))
        .collect()
}

/// `None` if the subject is incomplete. Admission refuses those.
fn role_holder(subject: &Subject, binding_namespace: &str) -> Option<RoleHolder> {
    let name = &subject.name;
    match subject.kind.as_str() {
        "User" => Some(RoleHolder::User(Name::new(name))),
        "Group" => Some(RoleHolder::Group(Name::new(name))),
        "ServiceAccount" => {
            let namespace = if subject.namespace.is_empty() {
                binding_namespace
            } else {
                &subject.namespace
            };
            let account = || Name::new(service_account::user_name(namespace, name));
            (!namespace.is_empty()).then(|| RoleHolder::User(account()))
        }
        _ => None,
    }
}

/// The role that a binding gives.
pub(crate) fn role_ref(binding: &Object) -> Option<&RoleRef> {
    match binding {
        Object::RoleBinding(binding) => binding.role_ref.as_ref(),
        Object::ClusterRoleBinding(binding) => binding.role_ref.as_ref(),
        _ => None,
    }
}

/// Fills in the API groups, which mostly are left out.
pub(super) fn fill_defaults(role: &mut Option<RoleRef>, subjects: &mut [Subject]) {
    let role = role.get_or_insert_default();
    if role.api_group.is_empty() {
        role.api_group = GROUP.into();
    }
    for subject in subjects {
        if subject.api_group.is_empty() && ["User", "Group"].contains(&subject.kind.as_str()) {
            subject.api_group = GROUP.into();
        }
    }
}

/// The errors in a binding of this kind.
pub(super) fn validate(binding: Kind, role: Option<&RoleRef>, subjects: &[Subject]) -> Vec<FieldError> {
    let roles: &[&str] = if binding.info().namespaced {
        &["Role", "ClusterRole"]
    } else {
        &["ClusterRole"]
    };
    let role = role.cloned().unwrap_or_default();
    Check::collect(|check| {
        check.at("roleRef", |check| {
            check.one_of("apiGroup", &role.api_group, &[GROUP]);
            check.one_of("kind", &role.kind, roles);
            check.required_text("name", &role.name, names::path_segment, "name the role to give");
        });
        check.each("subjects", subjects, |check, subject| {
            check_subject(check, binding, subject);
        });
    })
}

/// The errors of an update. Source of the rule: Kubernetes.
pub(super) fn validate_update(old: Option<&RoleRef>, new: Option<&RoleRef>) -> Vec<FieldError> {
    Check::collect(|check| {
        let way_out = "delete the binding, and create another one";
        check.unchanged("roleRef", &old, &new, way_out);
    })
}

fn check_subject(check: &mut Check, binding: Kind, subject: &Subject) {
    if subject.name.is_empty() {
        check.required("name", "say who gets the role");
    }
    match subject.kind.as_str() {
        "User" | "Group" => check.one_of("apiGroup", &subject.api_group, &[GROUP]),
        "ServiceAccount" => {
            if !subject.name.is_empty() {
                check.text("name", names::dns_subdomain(&subject.name));
            }
            if !subject.api_group.is_empty() {
                check.invalid("apiGroup", "leave it out: ServiceAccounts are in the core group");
            }
            if subject.namespace.is_empty() && !binding.info().namespaced {
                check.required("namespace", "name the namespace of the ServiceAccount");
            }
        }
        other => check.one_of("kind", other, &["User", "Group", "ServiceAccount"]),
    }
}

/// The columns of both kinds.
pub(super) const COLUMNS: &[Column] = &[
    Column::new("Role"),
    Column::new("Age"),
    Column::wide("Users"),
    Column::wide("Groups"),
    Column::wide("ServiceAccounts"),
];

/// The cells for [`COLUMNS`].
pub(super) fn cells(
    metadata: &ObjectMeta,
    role: Option<&RoleRef>,
    subjects: &[Subject],
    now: Time,
) -> Vec<String> {
    let named = |kind: &str| {
        let subjects = subjects.iter().filter(|subject| subject.kind == kind);
        let names = subjects.map(|subject| match kind {
            "ServiceAccount" => format!("{}/{}", subject.namespace, subject.name),
            _ => subject.name.clone(),
        });
        names.collect::<Vec<_>>().join(", ")
    };
    vec![
        role.map_or_else(String::new, |role| format!("{}/{}", role.kind, role.name)),
        age::since(metadata.creation_timestamp, now),
        named("User"),
        named("Group"),
        named("ServiceAccount"),
    ]
}

/// Implements [`Rules`](super::Rules) for one of the two kinds, which have the same fields.
macro_rules! binding_rules {
    ($binding:ty) => {
        impl $crate::kinds::Rules for $binding {
            fn name_problem(name: &str) -> Option<String> {
                $crate::validation::names::path_segment(name)
            }

            fn fill_defaults(&mut self) {
                $crate::kinds::bindings::fill_defaults(&mut self.role_ref, &mut self.subjects);
            }

            fn validate(&self) -> Vec<$crate::field_error::FieldError> {
                let kind = <Self as ::bosun_proto::Resource>::KIND;
                $crate::kinds::bindings::validate(kind, self.role_ref.as_ref(), &self.subjects)
            }

            fn validate_update(&self, old: &Self) -> Vec<$crate::field_error::FieldError> {
                $crate::kinds::bindings::validate_update(old.role_ref.as_ref(), self.role_ref.as_ref())
            }

            const COLUMNS: &'static [$crate::kinds::Column] = $crate::kinds::bindings::COLUMNS;

            fn cells(&self, now: ::bosun_proto::scalars::Time) -> Vec<String> {
                let metadata = ::bosun_proto::Resource::metadata(self);
                $crate::kinds::bindings::cells(metadata, self.role_ref.as_ref(), &self.subjects, now)
            }
        }
    };
}

pub(super) use binding_rules;
