//! Which requests need the leader, and how forwarding may treat them.

use bosun_proto::api::{
    cluster_server, container_runs_server, images_server, invitations_server, jobs_server, objects_server,
};
use bosun_proto::node::{machine_setup_server, node_agents_server, node_images_server};
use http::Method;

use crate::api::protocol::Protocol;
use crate::api::rest::{self, ResourcePath, Subresource};

/// A request that needs the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LeaderCall {
    /// A single message in each direction; changes an object. It may be repeated, because its request id makes sure
    /// that it is done once.
    Write,
    /// A single message in each direction; changes the cluster. It is repeated only if it was certainly not done.
    Change,
    /// A single message in each direction; repeating it does no harm.
    Idempotent,
    /// The response is a stream that belongs to one leader, and ends when another one leads.
    Subscription,
    /// The request is a stream, which cannot be sent again.
    Upload,
    /// Streams in both directions. They cannot be sent again, and the data that was sent may have had an effect.
    Stream,
}

impl LeaderCall {
    /// Whether a stream may stall because somebody does not read it. Many of them would block a shared connection.
    pub(super) fn may_stall(self, path: &str) -> bool {
        match self {
            Self::Upload | Self::Stream => true,
            Self::Subscription => ["/Logs", "/log", "/Run", "/Follow", "/Fetch"]
                .iter()
                .any(|end| path.ends_with(end)),
            Self::Write | Self::Change | Self::Idempotent => false,
        }
    }
}

/// The kind of request; `None` if every server answers it by itself.
pub(super) fn leader_call(method: &Method, path: &str) -> Option<LeaderCall> {
    match Protocol::of(path) {
        Protocol::Grpc => grpc_call(path),
        // Resource usage is in the leader's memory.
        Protocol::Rest if rest::is_metrics_path(path.trim_end_matches('/')) => Some(LeaderCall::Idempotent),
        Protocol::Rest if rest::is_claims_report(path.trim_end_matches('/')) => Some(LeaderCall::Idempotent),
        Protocol::Rest if rest::NodeProxyPath::parse(path).is_some() => Some(LeaderCall::Idempotent),
        Protocol::Rest => rest_call(method, &rest::objects_at(path)?),
    }
}

fn rest_call(method: &Method, target: &ResourcePath) -> Option<LeaderCall> {
    // They open a gRPC stream, and that is forwarded.
    if target
        .subresource
        .is_some_and(|part| part == Subresource::Proxy || part.stream_kind().is_some())
    {
        return None;
    }
    match (method, target.subresource) {
        (&Method::GET, Some(Subresource::Log)) => Some(LeaderCall::Subscription),
        (&Method::POST | &Method::PUT | &Method::PATCH, _) => Some(LeaderCall::Write),
        (&Method::DELETE, _) if !target.name.is_empty() => Some(LeaderCall::Write),
        // A deletion that is repeated deletes nothing more.
        (&Method::DELETE, _) => Some(LeaderCall::Idempotent),
        _ => None,
    }
}

fn grpc_call(path: &str) -> Option<LeaderCall> {
    let (service, method) = path.strip_prefix('/')?.split_once('/')?;
    match (service, method) {
        (
            objects_server::SERVICE_NAME,
            "Create" | "Update" | "UpdateStatus" | "Finalize" | "Patch" | "ServerSideApply" | "Delete"
            | "Evict" | "Bind",
        )
        | (jobs_server::SERVICE_NAME, "Start" | "Cancel" | "Trigger") => Some(LeaderCall::Write),
        (cluster_server::SERVICE_NAME, "JoinServer" | "RotateDataKey") => Some(LeaderCall::Change),
        // Sessions with agents are in the leader's memory, and logs are requested through them.
        (objects_server::SERVICE_NAME | container_runs_server::SERVICE_NAME, "Logs")
        | (node_images_server::SERVICE_NAME, "Fetch")
        | (jobs_server::SERVICE_NAME, "Run" | "Follow" | "Wait") => Some(LeaderCall::Subscription),
        // A deletion that is repeated deletes nothing more. The two about servers can take the lead from the server
        // that answers. A key that was let in already gets the same answer to its invitation again.
        (objects_server::SERVICE_NAME, "DeleteCollection")
        | (invitations_server::SERVICE_NAME, "Accept")
        | (cluster_server::SERVICE_NAME, "RemoveServer" | "TransferLeader")
        | (machine_setup_server::SERVICE_NAME, "CheckNode" | "ChangeNode")
        | (node_images_server::SERVICE_NAME, "Report")
        | (node_agents_server::SERVICE_NAME, "Join" | "Report") => Some(LeaderCall::Idempotent),
        (node_agents_server::SERVICE_NAME, "SendLogs") | (images_server::SERVICE_NAME, "Upload") => {
            Some(LeaderCall::Upload)
        }
        (objects_server::SERVICE_NAME, "Exec" | "Attach" | "PortForward")
        | (node_agents_server::SERVICE_NAME, "Dialogue") => Some(LeaderCall::Stream),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_changes_something_or_lives_with_the_leader_goes_there() {
        for (path, call) in [
            ("/bosun.api.v1.Objects/Create", Some(LeaderCall::Write)),
            ("/bosun.api.v1.Objects/Evict", Some(LeaderCall::Write)),
            ("/bosun.api.v1.Objects/ServerSideApply", Some(LeaderCall::Write)),
            (
                "/bosun.api.v1.Objects/DeleteCollection",
                Some(LeaderCall::Idempotent),
            ),
            ("/bosun.api.v1.Objects/Logs", Some(LeaderCall::Subscription)),
            ("/bosun.api.v1.Cluster/JoinServer", Some(LeaderCall::Change)),
            ("/bosun.api.v1.Cluster/RotateDataKey", Some(LeaderCall::Change)),
            ("/bosun.api.v1.Cluster/ShareDataKeys", None),
            ("/bosun.api.v1.Cluster/Backup", None),
            ("/bosun.api.v1.Cluster/Recover", None),
            ("/bosun.api.v1.Cluster/RemoveServer", Some(LeaderCall::Idempotent)),
            ("/bosun.node.v1.NodeAgents/Report", Some(LeaderCall::Idempotent)),
            // The server that an agent is connected to bundles them.
            ("/bosun.node.v1.NodeAgents/Heartbeats", None),
            ("/bosun.node.v1.NodeAgents/LastingSession", None),
            ("/bosun.node.v1.RelayedHeartbeats/Record", None),
            ("/bosun.api.v1.Invitations/Accept", Some(LeaderCall::Idempotent)),
            ("/bosun.node.v1.NodeAgents/SendLogs", Some(LeaderCall::Upload)),
            ("/bosun.api.v1.Objects/Exec", Some(LeaderCall::Stream)),
            ("/bosun.node.v1.NodeAgents/Dialogue", Some(LeaderCall::Stream)),
            ("/bosun.api.v1.Objects/List", None),
            ("/bosun.api.v1.Objects/Watch", None),
            ("/bosun.api.v1.Cluster/Describe", None),
            ("/bosun.raft.v1.Raft/Append", None),
            ("/grpc.health.v1.Health/Check", None),
            ("nonsense", None),
        ] {
            assert_eq!(leader_call(&Method::POST, path), call, "{path}");
        }
    }

    #[test]
    fn the_kubernetes_api_is_treated_by_method() {
        let pods = "/api/v1/namespaces/a/pods";
        let pod = "/api/v1/namespaces/a/pods/b";
        let log = "/api/v1/namespaces/a/pods/b/log";
        for (method, path, call) in [
            (Method::GET, pods, None),
            (Method::GET, pod, None),
            (Method::POST, "/api/v1/namespaces/a/pods/b/proxy", None),
            (Method::POST, "/api/v1/namespaces/a/pods/b/proxy/c", None),
            (
                Method::GET,
                "/api/v1/nodes/n/proxy/metrics",
                Some(LeaderCall::Idempotent),
            ),
            (Method::GET, log, Some(LeaderCall::Subscription)),
            (Method::POST, pods, Some(LeaderCall::Write)),
            (Method::PUT, pod, Some(LeaderCall::Write)),
            (Method::PATCH, pod, Some(LeaderCall::Write)),
            (
                Method::POST,
                "/apis/example.com/v1/widgets",
                Some(LeaderCall::Write),
            ),
            (Method::DELETE, pod, Some(LeaderCall::Write)),
            (Method::DELETE, pods, Some(LeaderCall::Idempotent)),
            (
                Method::POST,
                "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews",
                None,
            ),
            (Method::GET, "/apis/batch/v1", None),
            (
                Method::GET,
                "/apis/metrics.k8s.io/v1beta1/nodes",
                Some(LeaderCall::Idempotent),
            ),
        ] {
            assert_eq!(leader_call(&method, path), call, "{method} {path}");
        }
    }
}
