//! Owns the roles that `bosun invite` gives: bindings that go with the person or program, and what they allow in words.

use crate::command_context::CommandContext;
use crate::failure::UsageError;
use anyhow::{Context as _, Result};
use bosun_client::{ApiError, Client, Query, ServerSideApply};
use bosun_core::access::rbac::{self, AccessRequest};
use bosun_core::kinds::controller_reference;
use bosun_core::kinds::pod_security::ENFORCE_LABEL;
use bosun_proto::access_v1::User;
use bosun_proto::core_v1::{Namespace, ServiceAccount};
use bosun_proto::meta_v1::{ObjectMeta, OwnerReference};
use bosun_proto::rbac_v1::{ClusterRole, ClusterRoleBinding, RoleBinding, RoleRef, Subject};
use bosun_proto::{Key, Kind, Resource as _};
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// The role that is meant for the whole cluster.
const FULL_CONTROL: &str = "cluster-admin";
/// The roles that every cluster has, and what they allow.
const USUAL_ROLES: [(&str, &str); 4] = [
    ("view", "look at everything except Secrets and roles"),
    ("edit", "run pods and change everything except roles"),
    ("admin", "run pods, change everything and give others roles"),
    ("cluster-admin", "do everything"),
];
/// The API group of roles, and of the people to whom they are bound.
const GROUP: &str = "rbac.authorization.k8s.io";
/// Who sets the fields of the bindings.
const MANAGER: &str = "bosun-invite";

/// Which role a person gets, and where.
#[derive(Debug, Default, clap::Args)]
pub(crate) struct RoleOptions {
    /// What they may do: view, edit, admin, cluster-admin, or another ClusterRole. Except for cluster-admin, it needs -n or -A [default:
    /// the roles that they have]
    #[arg(long, value_name = "ROLE")]
    role: Option<String>,
    /// Give the role in all namespaces
    #[arg(short = 'A', long, requires = "role")]
    all_namespaces: bool,
}

impl RoleOptions {
    /// The namespace is empty for all namespaces. Fails unless the options name both or neither.
    fn role_and_namespace<'a>(
        &'a self,
        namespace: Option<&'a str>,
    ) -> Result<Option<(&'a str, &'a str)>, UsageError> {
        match (self.role.as_deref(), namespace) {
            (None, None) => Ok(None),
            (None, Some(_)) => Err(UsageError::new("-n needs a role; add --role view, edit or admin")),
            (Some(_), Some(_)) if self.all_namespaces => {
                Err(UsageError::new("-n and -A do not go together; give one of them"))
            }
            (Some(role), Some(namespace)) => Ok(Some((role, namespace))),
            (Some(role), None) if self.all_namespaces || role == FULL_CONTROL => Ok(Some((role, ""))),
            (Some(role), None) => Err(UsageError::new(format!(
                "--role {role} needs a place; add -n NAMESPACE, or -A for all namespaces"
            ))),
        }
    }
}

/// A role that somebody has.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct HeldRole {
    name: String,
    /// Empty if the role holds in all namespaces.
    namespace: String,
}

impl HeldRole {
    fn new(role: Option<&RoleRef>, namespace: &str) -> Self {
        Self {
            name: role.map_or_else(String::new, |role| role.name.clone()),
            namespace: namespace.to_owned(),
        }
    }

    /// What it allows, in words.
    fn describe(&self) -> String {
        let usual = USUAL_ROLES.iter().find(|(name, _)| *name == self.name);
        let allowed = usual.map_or_else(
            || format!("do what the role {} allows", self.name),
            |(_, allowed)| (*allowed).to_owned(),
        );
        if self.namespace.is_empty() {
            format!("{allowed} in all namespaces")
        } else {
            format!("{allowed} in the namespace {}", self.namespace)
        }
    }
}

/// The role that a command line asks for, after a check that it exists. `None` if the person keeps their roles.
pub(crate) async fn wanted(
    context: &CommandContext,
    client: &Client,
    person: &str,
    asked: &RoleOptions,
) -> Result<Option<HeldRole>> {
    match asked.role_and_namespace(context.global.namespace.as_deref())? {
        Some((role, namespace)) => checked(context, client, person, role, namespace).await.map(Some),
        None => Ok(None),
    }
}

/// This role in this namespace or, with an empty one, in all, after a check that both exist.
pub(crate) async fn checked(
    context: &CommandContext,
    client: &Client,
    person: &str,
    role: &str,
    namespace: &str,
) -> Result<HeldRole> {
    let wanted = HeldRole {
        name: role.to_owned(),
        namespace: namespace.to_owned(),
    };
    if !namespace.is_empty() {
        client.get_as::<Namespace>("", namespace).await?;
    }
    let usual = USUAL_ROLES.map(|(name, _)| name);
    let rules = match client.get_as::<ClusterRole>("", &wanted.name).await {
        Ok(role) => role.rules.clone(),
        // The leader of a new cluster is about to create it.
        Err(error) if error.is_not_found() && usual.contains(&&*wanted.name) => Vec::new(),
        Err(error) if error.is_not_found() => {
            let (name, usual) = (&wanted.name, usual.join(", "));
            let message = format!("--role: there is no ClusterRole {name:?}; the usual ones are {usual}");
            return Err(UsageError::new(message).into());
        }
        Err(error) => return Err(error.into()),
    };
    let create_pods = AccessRequest::on_kind("create", Kind::Pod, "", "");
    if wanted.name != FULL_CONTROL && rbac::allows(&rules, &create_pods) {
        warn_of_privileged_namespace(context, client, person, &wanted.namespace).await?;
    }
    Ok(wanted)
}

/// Warns if a role holds in a namespace whose pods may do everything.
async fn warn_of_privileged_namespace(
    context: &CommandContext,
    client: &Client,
    person: &str,
    scope: &str,
) -> Result<()> {
    let namespaces = client
        .list_as::<Namespace>(Query::new(Kind::Namespace, ""))
        .await?;
    let is_open = |metadata: &&ObjectMeta| {
        (scope.is_empty() || metadata.name == scope)
            && metadata
                .labels
                .get(ENFORCE_LABEL)
                .is_some_and(|level| level == "privileged")
    };
    if let Some(open) = namespaces
        .iter()
        .map(|namespace| namespace.metadata())
        .find(is_open)
    {
        context.terminal.warning(&format!(
            "{person} can take over the nodes, because the namespace {0} is labelled privileged. To prevent that, run `bosun label namespace \
             {0} {ENFORCE_LABEL}-`",
            open.name
        ));
    }
    Ok(())
}

/// Gives a person the role that is wanted. Returns what they may do then.
pub(crate) async fn give(client: &Client, user: &User, wanted: Option<HeldRole>) -> Result<String> {
    let mut held = held_roles(client, user).await.context("cannot read the roles")?;
    if let Some(wanted) = wanted {
        let name = &user.metadata().name;
        let subject = json!({"apiGroup": GROUP, "kind": "User", "name": name});
        bind(
            client,
            name,
            controller_reference(Kind::User, user.metadata()),
            subject,
            &wanted,
        )
        .await?;
        held.insert(wanted);
    }
    if held.is_empty() {
        return Ok("only log in; give them a role with --role ROLE -n NAMESPACE".to_owned());
    }
    let allowed: Vec<String> = held.iter().map(HeldRole::describe).collect();
    Ok(allowed.join("; "))
}

/// Gives a program a role. Returns what that allows.
pub(crate) async fn give_to_program(
    client: &Client,
    account: &ServiceAccount,
    role: &HeldRole,
) -> Result<String> {
    let metadata = account.metadata();
    let subject = json!({"kind": "ServiceAccount", "name": metadata.name, "namespace": metadata.namespace});
    let owner = controller_reference(Kind::ServiceAccount, metadata);
    bind(
        client,
        &format!("program:{}", metadata.name),
        owner,
        subject,
        role,
    )
    .await?;
    Ok(role.describe())
}

/// The roles that a person has, also by their groups.
async fn held_roles(client: &Client, user: &User) -> Result<BTreeSet<HeldRole>, ApiError> {
    let is_held = |subjects: &[Subject]| {
        subjects.iter().any(|subject| match subject.kind.as_str() {
            "User" => subject.name == user.metadata().name,
            "Group" => user.groups.contains(&subject.name),
            _ => false,
        })
    };
    let everywhere = Query::new(Kind::ClusterRoleBinding, "");
    let everywhere = client.list_as::<ClusterRoleBinding>(everywhere).await?;
    let somewhere = Query::new(Kind::RoleBinding, "");
    let somewhere = client.list_as::<RoleBinding>(somewhere).await?;
    let everywhere = everywhere.iter().filter(|binding| is_held(&binding.subjects));
    let somewhere = somewhere.iter().filter(|binding| is_held(&binding.subjects));
    Ok(everywhere
        .map(|binding| HeldRole::new(binding.role_ref.as_ref(), ""))
        .chain(somewhere.map(|binding| {
            let namespace = &binding.metadata().namespace;
            HeldRole::new(binding.role_ref.as_ref(), namespace)
        }))
        .collect())
}

/// Binds a role to a subject. The binding is deleted with its `owner`. Doing it again changes nothing.
async fn bind(
    client: &Client,
    person: &str,
    owner: OwnerReference,
    subject: Value,
    role: &HeldRole,
) -> Result<(), ApiError> {
    let kind = if role.namespace.is_empty() {
        Kind::ClusterRoleBinding
    } else {
        Kind::RoleBinding
    };
    // Names of users have no colon, so no two pairs have the same name.
    let key = Key::new(kind, &role.namespace, format!("{person}:{}", role.name));
    let document = json!({
        "apiVersion": kind.api_version(),
        "kind": kind.info().kind,
        "metadata": {"ownerReferences": [owner]},
        "roleRef": {"apiGroup": GROUP, "kind": "ClusterRole", "name": role.name},
        "subjects": [subject],
    });
    let request = ServerSideApply {
        document: &document,
        manager: MANAGER,
        force: true,
        dry_run: false,
    };
    client.server_side_apply(&key, request).await.map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_role_is_given_only_if_the_options_say_which_and_where() {
        for (role, namespace, all_namespaces, expected) in [
            (None, None, false, Some(None)),
            (None, Some("a"), false, None),
            (Some("view"), None, false, None),
            (Some("view"), Some("a"), true, None),
            (Some("view"), Some("a"), false, Some(Some(("view", "a")))),
            (Some("view"), None, true, Some(Some(("view", "")))),
            (Some(FULL_CONTROL), None, false, Some(Some((FULL_CONTROL, "")))),
        ] {
            let options = RoleOptions {
                role: role.map(str::to_owned),
                all_namespaces,
            };
            assert_eq!(
                options.role_and_namespace(namespace).ok(),
                expected,
                "{options:?} {namespace:?}"
            );
        }
    }

    #[test]
    fn what_a_role_allows_is_said_in_words() {
        for (name, namespace, expected) in [
            (
                "view",
                "",
                "look at everything except Secrets and roles in all namespaces",
            ),
            (
                "edit",
                "shop",
                "run pods and change everything except roles in the namespace shop",
            ),
            ("auditor", "", "do what the role auditor allows in all namespaces"),
        ] {
            let role = HeldRole {
                name: name.to_owned(),
                namespace: namespace.to_owned(),
            };
            assert_eq!(role.describe(), expected);
        }
    }
}
