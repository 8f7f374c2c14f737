//! Authorization by RBAC. Roles and ClusterRoles have rules that allow something, and bindings give them to people, groups and
//! ServiceAccounts. Whatever no rule allows is refused. The semantics are those of RBAC in Kubernetes. Pure.
//!
//! The callers know who asks, and name what a request wants to do as Kubernetes does.

mod add_on_roles;
mod authorizer;
mod default_roles;
mod denial;
mod grant;
mod held_roles;
mod impersonation;
mod limited_writer;
mod policy_parameters;
mod rule;

use std::fmt;

use bosun_proto::rbac_v1::PolicyRule;
use bosun_proto::{Key, Kind};

pub use add_on_roles::extension_authentication;
pub use authorizer::{decide, rules_of};
pub use default_roles::default_role_warning;
pub use default_roles::{bootstrap, is_discovery_call};
pub use denial::require;
pub use grant::{check_grant, holds_everything};
pub(crate) use held_roles::role_key;
pub use impersonation::{Impersonation, impersonate};
pub(crate) use limited_writer::limited_writer;

use crate::kinds::service_account;

/// The group whose members may do everything, without any role. So nobody can lock the owners of the servers out.
pub const MASTERS: &str = "system:masters";
/// The group of everybody whom the cluster knows.
pub const AUTHENTICATED: &str = "system:authenticated";
/// The group of everybody else.
pub const UNAUTHENTICATED: &str = "system:unauthenticated";
/// The name of somebody whom the cluster does not know.
pub const ANONYMOUS: &str = "system:anonymous";

/// Who asks, by the names that roles are bound to.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Subject {
    /// `alice`, or `system:serviceaccount:shop:robot` for a ServiceAccount.
    pub name: String,
    /// All groups, also [`AUTHENTICATED`].
    pub groups: Vec<String>,
}

impl Subject {
    /// A program with a token of this ServiceAccount. Source of the names: Kubernetes.
    pub fn of_service_account(namespace: &str, name: &str) -> Self {
        Self {
            name: service_account::user_name(namespace, name),
            groups: vec![
                "system:serviceaccounts".to_owned(),
                format!("system:serviceaccounts:{namespace}"),
                AUTHENTICATED.to_owned(),
            ],
        }
    }

    fn may_do_everything(&self) -> bool {
        self.groups.iter().any(|group| group == MASTERS)
    }
}

/// What somebody wants to do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AccessRequest<'a> {
    /// get, list, watch, create, update, patch, delete, deletecollection, bind, escalate or impersonate; in small letters the
    /// HTTP method for a path.
    pub verb: &'a str,
    /// With what.
    pub target: AccessTarget<'a>,
}

/// What a request is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AccessTarget<'a> {
    /// An object, its subresource, or all objects of a kind.
    Object(AccessedObject<'a>),
    /// A path that names no kind of object, such as `/version`.
    Path(&'a str),
}

/// An object, its subresource, or all objects of a kind, by the names that roles have for them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct AccessedObject<'a> {
    /// The API group; empty for the core group.
    pub group: &'a str,
    /// The plural name: `pods`.
    pub resource: &'a str,
    /// `log`; empty if there is none.
    pub subresource: &'a str,
    /// Empty for all namespaces, and for kinds without namespaces.
    pub namespace: &'a str,
    /// Empty if the request names no object. Kubernetes leaves it empty for `create` and `deletecollection`, too.
    pub name: &'a str,
}

impl<'a> AccessRequest<'a> {
    /// Something with an object of a built-in kind.
    pub fn on_object(verb: &'a str, key: &'a Key) -> Self {
        Self::on_kind(verb, key.kind, &key.namespace, &key.name)
    }

    /// Something with an object that may be a custom one, whose plural only the state knows.
    pub fn on_stored(verb: &'a str, snapshot: &'a crate::state::Snapshot, key: &'a Key) -> Self {
        let mut request = Self::on_object(verb, key);
        if let (AccessTarget::Object(object), Kind::CustomObject) = (&mut request.target, key.kind) {
            let definition = snapshot.definition_of(key);
            object.group = key.group();
            object.resource = definition.map_or(key.kind_name(), |found| found.names().plural.as_str());
            object.name = key.object_name();
        }
        request
    }

    /// Something with the objects of a kind. The namespace is ignored for kinds without namespaces, so that a role in one does
    /// not count. `name` is empty unless the request selects a single object.
    pub fn on_kind(verb: &'a str, kind: Kind, namespace: &'a str, name: &'a str) -> Self {
        let info = kind.info();
        Self {
            verb,
            target: AccessTarget::Object(AccessedObject {
                group: info.group,
                resource: info.plural,
                subresource: "",
                namespace: if info.namespaced { namespace } else { "" },
                name,
            }),
        }
    }

    /// The same with a subresource of the object.
    #[must_use]
    pub fn at(mut self, part: &'a str) -> Self {
        if let AccessTarget::Object(object) = &mut self.target {
            object.subresource = part;
        }
        self
    }

    /// The same in another namespace.
    fn within(mut self, other: &'a str) -> Self {
        if let AccessTarget::Object(object) = &mut self.target {
            object.namespace = other;
        }
        self
    }

    /// The namespace whose RoleBindings count. A Namespace is in itself here, as in Kubernetes: somebody who may read
    /// everything in it may read it, too.
    fn namespace(&self) -> &'a str {
        match self.target {
            AccessTarget::Object(object) if (object.group, object.resource) == ("", "namespaces") => {
                object.name
            }
            AccessTarget::Object(object) => object.namespace,
            AccessTarget::Path(_) => "",
        }
    }
}

impl fmt::Display for AccessRequest<'_> {
    /// `get pods/log`, `delete jobs.batch "report"`, `get /version`.
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{} ", self.verb)?;
        match self.target {
            AccessTarget::Path(path) => formatter.write_str(path),
            AccessTarget::Object(AccessedObject {
                group,
                resource,
                subresource,
                namespace: _,
                name,
            }) => {
                let dot = if group.is_empty() { "" } else { "." };
                let slash = if subresource.is_empty() { "" } else { "/" };
                write!(formatter, "{resource}{dot}{group}{slash}{subresource}")?;
                if name.is_empty() {
                    Ok(())
                } else {
                    write!(formatter, " {name:?}")
                }
            }
        }
    }
}

/// Whether one of these rules of a role allows a request.
pub fn allows(rules: &[PolicyRule], request: &AccessRequest<'_>) -> bool {
    rules.iter().any(|known| rule::allows(known, request))
}

/// Whether somebody may do something.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// They may.
    Allowed {
        /// Which group or binding allows it, for the audit log.
        reason: String,
    },
    /// Nothing allows it.
    Denied,
}
