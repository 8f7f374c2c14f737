//! What a machine learns about its cluster before it changes anything.

use super::role::{Role, explain, require_own_node};
use anyhow::{Result, ensure};
use bosun_commands::command_context::CommandContext;
use bosun_commands::failure::UsageError;
use bosun_proto::network::Ranges;
use bosun_proto::node::CheckNodeRequest;
use futures::future::join_all;
use std::time::Duration;
use tokio::time::timeout;

/// How long a single server may take to answer.
const ANSWER_MAX: Duration = Duration::from_secs(5);

/// What the servers have said. For a new cluster, what its first server will say.
pub(super) struct Sight {
    /// The addresses of the servers that vote. Empty for a new cluster.
    pub(super) servers: Vec<String>,
    /// Those of them that do not answer this machine.
    pub(super) silent_servers: Vec<String>,
    /// The id of the cluster that a further server joins.
    pub(super) cluster_id: Option<String>,
    pub(super) ranges: Ranges,
    /// How far this machine's clock is ahead of the servers' clock.
    pub(super) clock_ahead_seconds: i64,
}

/// Fails unless the servers answer, and would let in this machine under the name in `request`.
pub(super) async fn look(context: &CommandContext, role: &Role, request: &CheckNodeRequest) -> Result<Sight> {
    if let Role::OwnServer(init) = role {
        let restored = init
            .restore
            .as_ref()
            .and_then(|restore| restore.backup.state().ranges());
        return Ok(Sight {
            servers: Vec::new(),
            silent_servers: Vec::new(),
            cluster_id: None,
            ranges: restored
                .map_or_else(|| init.ranges.for_new_cluster(), Ok)
                .map_err(UsageError::new)?,
            clock_ahead_seconds: 0,
        });
    }
    let client = role.client(context)?;
    let cluster = client.check_node_with(request.clone()).await.map_err(explain)?;
    let clock_ahead_seconds = (context.now().as_millis() - cluster.now_ms) / 1000;
    let silent_servers = silent_servers(context, role, request, &cluster.servers).await;
    let mut cluster_id = None;
    if let Role::FurtherServer { keyring, servers } = role {
        cluster_id = Some(client.server_state().await?.cluster_id);
        ensure!(
            silent_servers.len() < cluster.servers.len(),
            "the servers call themselves {}, and this machine reaches none of them there. Give each server an address that the others reach, \
             in --advertise in its /etc/bosun/server.env, and restart it",
            cluster.servers.join(", ")
        );
        // With an invitation, the servers check the name.
        if cluster.node.is_some() && !request.replace {
            require_own_node(context, keyring.authority.digest(), servers, &request.node_name).await?;
        }
    }
    Ok(Sight {
        ranges: Ranges::parse(&cluster.pod_cidr, &cluster.service_cidr).unwrap_or(Ranges::DEFAULT),
        servers: cluster.servers,
        silent_servers,
        cluster_id,
        clock_ahead_seconds,
    })
}

async fn silent_servers(
    context: &CommandContext,
    role: &Role,
    request: &CheckNodeRequest,
    servers: &[String],
) -> Vec<String> {
    let if_silent = async |server: &String| {
        let asking = async {
            let client = role.client_of(context, std::slice::from_ref(server))?;
            anyhow::Ok(client.check_node_with(request.clone()).await?)
        };
        let has_answered = matches!(timeout(ANSWER_MAX, asking).await, Ok(Ok(_)));
        (!has_answered).then(|| server.clone())
    };
    join_all(servers.iter().map(if_silent))
        .await
        .into_iter()
        .flatten()
        .collect()
}
