//! Owns the roles that `bosun invite` gives: bindings that go with the person or program, and what they allow in words.

use crate::command_context::CommandContext;
use crate::failure::UsageError;
use anyhow::{Context as _, Result};
use bosun_client::endpoint::is_loopback;
use bosun_client::{ApiError, Client, Query, ServerSideApply};
use bosun_core::access::rbac::{self, AccessRequest};
use bosun_core::kinds::{controller_reference, node, pod_security};
use bosun_proto::access_v1::User;
use bosun_proto::core_v1::{Namespace, Node, ServiceAccount};
use bosun_proto::meta_v1::OwnerReference;
use bosun_proto::rbac_v1::{ClusterRole, ClusterRoleBinding, RoleBinding, RoleRef, Subject};
use bosun_proto::{Key, Kind, Resource as _};
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// The role of people for whom nobody has named another one.
const DEFAULT_ROLE: &str = "view";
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
    role: Option<&str>,
) -> Result<Option<HeldRole>> {
    let namespace = context.global.namespace.as_deref();
    if role.or(namespace).is_none() {
        return Ok(None);
    }
    let (role, namespace) = (role.unwrap_or(DEFAULT_ROLE), namespace.unwrap_or_default());
    checked(context, client, person, role, namespace).await.map(Some)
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
    let namespace = match namespace {
        "" => None,
        name => Some(client.get_as::<Namespace>("", name).await?),
    };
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
    let is_isolated = namespace.is_some_and(|namespace| pod_security::needs_isolation(&namespace));
    let create_pods = AccessRequest::on_kind("create", Kind::Pod, "", "");
    if wanted.name != "cluster-admin" && !is_isolated && rbac::allows(&rules, &create_pods) {
        warn_of_processes(context, client, person).await?;
    }
    Ok(wanted)
}

/// Warns if pods run without an engine on the machine of a server. Somebody who may run pods there can read the files of
/// the server, and with its keys control the cluster.
async fn warn_of_processes(context: &CommandContext, client: &Client, person: &str) -> Result<()> {
    let servers = client.servers().await?.servers;
    let is_beside_server = |node: &Node| {
        let addresses = &node::status(node).addresses;
        servers.iter().any(|server| {
            let host = server.address.rsplit_once(':').map_or("", |(host, _)| host);
            let host = host.trim_start_matches('[').trim_end_matches(']');
            is_loopback(&server.address) || addresses.iter().any(|address| address.address == host)
        })
    };
    let nodes = client.list_as::<Node>(Query::new(Kind::Node, "")).await?;
    let mut nodes = nodes.iter().filter(|node| node::runs_processes(node));
    if let Some(node) = nodes.find(|node| is_beside_server(node)) {
        context.terminal.warning(&format!(
            "{person} can take over the cluster: node {} shares its machine with a server, and its pods can read that server's files. To prevent \
             that, label each namespace with pod-security.kubernetes.io/enforce=baseline, or keep nodes and servers on different machines",
            node.metadata().name
        ));
    }
    Ok(())
}

/// Gives a person the role that is wanted or, if they have none yet, the default one. Returns what they may do then.
pub(crate) async fn give(client: &Client, user: &User, wanted: Option<HeldRole>) -> Result<String> {
    let mut held = held_roles(client, user).await.context("cannot read the roles")?;
    let missing = || HeldRole {
        name: DEFAULT_ROLE.to_owned(),
        namespace: String::new(),
    };
    if let Some(wanted) = wanted.or_else(|| held.is_empty().then(missing)) {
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
