//! Which routes are for which callers. Pure.
//!
//! People, and programs with a token, may use everything but the services between our own programs: those of agents would let
//! them speak for a node, and those of servers for the whole cluster. What a caller may do with the rest depends on their roles,
//! and is decided behind this.

use bosun_proto::api::{
    cluster_server, container_runs_server, custom_kinds_server, images_server, invitations_server,
    job_records_server, jobs_server, objects_server, previews_server, tails_server,
};
use bosun_proto::node::{
    machine_setup_server, node_agents_server, node_images_server, relayed_heartbeats_server,
    relayed_requests_server,
};
use bosun_proto::raft::raft_server;

use super::rules::BlockReason;
use crate::api::protocol::Protocol;
use crate::caller::{Caller, user_name};
use crate::ui::{SESSION_PATH, is_file};

/// Who a route is for.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Route {
    /// Servers alone.
    Servers,
    /// Agents and servers.
    Agents,
    /// The requests by which nodes join, leave and are replaced. They are open to new keys.
    Join,
    /// People who have an invitation.
    Invited,
    /// People, programs and servers. The route decides about each request, by the objects that it is about.
    Objects,
    /// People, programs and servers.
    People,
}

impl Route {
    fn of(path: &str) -> Self {
        let (service, method) = path
            .strip_prefix('/')
            .and_then(|path| path.split_once('/'))
            .unwrap_or_default();
        match (service, method) {
            (
                raft_server::SERVICE_NAME
                | relayed_heartbeats_server::SERVICE_NAME
                | relayed_requests_server::SERVICE_NAME,
                _,
            )
            | (cluster_server::SERVICE_NAME, "JoinServer" | "ShareDataKeys") => Self::Servers,
            (node_agents_server::SERVICE_NAME, "Join")
            | (machine_setup_server::SERVICE_NAME, "CheckNode" | "ChangeNode") => Self::Join,
            (node_agents_server::SERVICE_NAME | node_images_server::SERVICE_NAME, _)
            | (tails_server::SERVICE_NAME, "Keep" | "KeepWhole") => Self::Agents,
            (invitations_server::SERVICE_NAME, "Accept") => Self::Invited,
            (
                objects_server::SERVICE_NAME | jobs_server::SERVICE_NAME | job_records_server::SERVICE_NAME,
                _,
            )
            | (custom_kinds_server::SERVICE_NAME, "List")
            | (previews_server::SERVICE_NAME, "NodeLoss")
            | (images_server::SERVICE_NAME, "Upload")
            | (tails_server::SERVICE_NAME, "Find")
            | (container_runs_server::SERVICE_NAME, "List" | "Logs") => Self::Objects,
            _ => Self::People,
        }
    }

    fn hint(self) -> &'static str {
        match self {
            Self::Servers => "only servers of the cluster may use it",
            Self::Agents | Self::Join => {
                "only the agents of nodes may use it; `bosun invite node` lets one in"
            }
            Self::Invited | Self::Objects | Self::People => {
                "agents cannot use the API; use the credentials of a person, which `bosun login` makes"
            }
        }
    }
}

/// Whether a path is for people and programs without credentials. Some tell only if the server is well, as with Kubernetes. The others
/// are the files of the web page, and that by which a browser gets its credential.
pub(super) fn is_for_everybody(path: &str) -> bool {
    matches!(path, "/livez" | "/readyz" | "/healthz") || path == SESSION_PATH || is_file(path)
}

/// Whether a path is for our own programs only: agents and servers.
pub(super) fn is_for_programs(path: &str) -> bool {
    matches!(Route::of(path), Route::Servers | Route::Agents | Route::Join)
}

/// Whether people need a role for a call of gRPC as a whole. Every new call does, until it is in the table above.
pub(crate) fn is_decided_by_path(path: &str) -> bool {
    Protocol::of(path) == Protocol::Grpc && Route::of(path) == Route::People
}

/// Whether a path is for callers who have proved who they are, also on a server that answers everybody: a backup has the keyring.
/// Somebody who has that stays in control when the server does not answer everybody any more.
pub(super) fn is_for_known_callers(path: &str) -> bool {
    matches!(
        path.strip_prefix('/').and_then(|path| path.split_once('/')),
        Some(
            (cluster_server::SERVICE_NAME, "Backup") | (machine_setup_server::SERVICE_NAME, "AdoptBackupKey")
        )
    )
}

/// Refuses callers for whom this path is not.
pub(super) fn check_route(caller: &Caller, path: &str) -> Result<(), BlockReason> {
    let route = Route::of(path);
    let (is_allowed, name) = match caller {
        Caller::Owner | Caller::Anybody | Caller::Server(_) => return Ok(()),
        Caller::User { name, key: _ } => (
            matches!(route, Route::People | Route::Objects | Route::Invited),
            format!("user {name}"),
        ),
        // An invitation is for keys, and its service says so.
        Caller::ServiceAccount(bound_to) => (
            matches!(route, Route::People | Route::Objects | Route::Invited),
            format!("ServiceAccount {}/{}", bound_to.namespace, bound_to.account.name),
        ),
        Caller::Node { name, key: _ } => (
            matches!(route, Route::Agents | Route::Join),
            format!("node {name}"),
        ),
        // Only these two take invitations. At all others, a caller with an unknown key would cost the server and the leader something.
        Caller::UnknownKey(_) if matches!(route, Route::Join | Route::Invited) => return Ok(()),
        Caller::UnknownKey(key) => return Err(BlockReason::UnknownKey(*key)),
    };
    if is_allowed {
        return Ok(());
    }
    Err(BlockReason::WrongCaller {
        user: user_name(caller),
        caller: name,
        path: path.to_owned(),
        hint: route.hint(),
    })
}

#[cfg(test)]
mod tests {
    use bosun_core::access::{BoundObject, BoundObjects};
    use bosun_host::KeyDigest;

    use super::*;

    #[test]
    fn each_route_has_its_callers() {
        let (name, key) = ("a".to_owned(), KeyDigest([0; 32]));
        let account = BoundObject {
            name: "c".to_owned(),
            uid: "d".to_owned(),
        };
        let callers = [
            Caller::Owner,
            Caller::Server(1),
            Caller::User {
                name: name.clone(),
                key,
            },
            Caller::ServiceAccount(BoundObjects {
                namespace: "b".to_owned(),
                account,
                pod: None,
                secret: None,
            }),
            Caller::Node { name, key },
            Caller::UnknownKey(key),
        ];
        // In the order of the callers: + is let through, - is not.
        for (path, expected) in [
            ("/api/v1/namespaces", "++++--"),
            ("/bosun.api.v1.Objects/Create", "++++--"),
            ("/bosun.api.v1.Tails/Find", "++++--"),
            ("/bosun.api.v1.Tails/Keep", "++--+-"),
            ("/bosun.api.v1.JobRecords/Find", "++++--"),
            ("/bosun.api.v1.Invitations/Accept", "++++-+"),
            ("/bosun.api.v1.Invitations/CreatePageLink", "++++--"),
            ("/bosun.api.v1.Invitations/DescribeConnection", "++++--"),
            ("/ui/servers", "++++--"),
            ("/bosun.node.v1.NodeAgents/Join", "++--++"),
            ("/bosun.node.v1.MachineSetup/CheckNode", "++--++"),
            ("/bosun.node.v1.NodeAgents/Heartbeats", "++--+-"),
            ("/bosun.node.v1.NodeAgents/SendLogs", "++--+-"),
            ("/bosun.node.v1.NodeAgents/Dialogue", "++--+-"),
            ("/bosun.node.v1.RelayedHeartbeats/Record", "++----"),
            ("/bosun.node.v1.RelayedRequests/Send", "++----"),
            ("/bosun.raft.v1.Raft/Append", "++----"),
            ("/bosun.api.v1.Cluster/JoinServer", "++----"),
            ("/bosun.api.v1.Cluster/ShareDataKeys", "++----"),
            ("/bosun.api.v1.Cluster/RemoveServer", "++++--"),
            ("/bosun.api.v1.Cluster/Backup", "++++--"),
            ("", "++++--"),
        ] {
            let sign = |caller: &Caller| {
                if check_route(caller, path).is_ok() {
                    '+'
                } else {
                    '-'
                }
            };
            assert_eq!(callers.iter().map(sign).collect::<String>(), expected, "{path}");
        }
    }
}
