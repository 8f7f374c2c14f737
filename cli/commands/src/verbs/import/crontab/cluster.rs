//! What the import asks a cluster: the CronJobs of earlier imports, and the node that this machine is. The commands of a crontab work on
//! this machine's files, so they have to run there.

use super::machine::Identity;
use crate::command_context::CommandContext;
use crate::failure::render;
use crate::options::ClusterUse;
use anyhow::{Result, bail, ensure};
use bosun_client::{Query, RetryTimeout};
use bosun_core::kinds::cron_job::crontab::LABEL;
use bosun_proto::batch_v1::CronJob;
use bosun_proto::core_v1::Node;
use bosun_proto::{Object, Resource};
use serde_json::Value;
use std::sync::Arc;
use std::time::Duration;

/// How long the import waits for a cluster, which it can do without.
const LIST_TIMEOUT: RetryTimeout = RetryTimeout(Duration::from_secs(5));

/// The name of this machine's node. If the nodes cannot be listed, this is the hostname, which is an agent's default name.
/// Fails if the cluster has no such node.
pub(super) async fn find(context: &CommandContext) -> Result<String> {
    let identity = Identity::read();
    match list(context.clone(), "").await {
        Ok(nodes) => choose(&identity, &nodes),
        Err(error) => {
            context.terminal.warning(&format!(
                "cannot look up this machine's node: {}. The commands will run only on a node named {:?}, like this machine. If the \
                 node has another name, add --node NAME",
                render(&error),
                identity.hostname
            ));
            Ok(identity.hostname)
        }
    }
}

/// The CronJobs of earlier imports.
pub(super) async fn imported(context: &CommandContext) -> Vec<Value> {
    let found = list::<CronJob>(context.clone(), LABEL).await.inspect_err(|error| {
        context.terminal.note(&format!(
            "cannot look up earlier imports: {}. If there is one, apply with --prune -l {LABEL}=NAME, or a job may run under two names",
            render(error)
        ));
    });
    found
        .unwrap_or_default()
        .into_iter()
        .map(|cron_job| Object::CronJob(cron_job).to_json())
        .collect()
}

async fn list<R: Resource>(mut context: CommandContext, labels: &str) -> Result<Vec<Arc<R>>> {
    context.choose_cluster(ClusterUse::Read).await?;
    ensure!(context.has_cluster().await, "no cluster was found");
    let client = context.client()?.with_retry_timeout(LIST_TIMEOUT);
    Ok(client
        .list_as(Query::new(R::KIND, context.namespace_of(R::KIND)).labels(labels))
        .await?)
}

/// No single fact identifies a machine. Clones share the machine id, containers share the boot id, and hostnames may repeat.
fn choose(identity: &Identity, nodes: &[Arc<Node>]) -> Result<String> {
    let mut of_this_boot = Vec::new();
    for node in nodes {
        let name = node.metadata().name.as_str();
        let info = node.status.as_ref().and_then(|status| status.node_info.as_ref());
        let Some(info) = info.filter(|info| info.machine_id == identity.machine_id) else {
            continue;
        };
        if name == identity.hostname {
            return Ok(name.to_owned());
        }
        of_this_boot.extend((info.boot_id == identity.boot_id).then_some(name));
    }
    match of_this_boot[..] {
        [name] => Ok(name.to_owned()),
        [] => bail!(
            "cannot choose a node for the commands: this machine is not a node of the cluster, so no node has its files. Join it to the \
             cluster, name a node with --node NAME, or add --any-node"
        ),
        _ => bail!(
            "cannot choose a node for the commands: this machine runs the nodes {}. Name one with --node NAME, or add --any-node",
            of_this_boot.join(", ")
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bosun_proto::Object;
    use serde_json::json;

    /// Each node is `NAME/MACHINE_ID/BOOT_ID`. This machine is `host/m/b`.
    fn check(nodes: &str) -> String {
        let node = |text: &str| {
            let parts: Vec<_> = text.split('/').collect();
            let status = json!({"nodeInfo": {"machineID": parts[1], "bootID": parts[2]}});
            let node =
                json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": parts[0]}, "status": status});
            Arc::new(Node::clone(
                Node::from_object(&Object::from_json(node).unwrap().0).unwrap(),
            ))
        };
        let identity = Identity {
            hostname: "host".to_owned(),
            machine_id: "m".to_owned(),
            boot_id: "b".to_owned(),
        };
        let nodes: Vec<_> = nodes.split_whitespace().map(node).collect();
        choose(&identity, &nodes).unwrap_or_else(|error| error.to_string())
    }

    #[test]
    fn the_own_node_is_found_under_any_name_and_no_other_node_is_taken_for_it() {
        assert_eq!(check("other/x/y renamed/m/b"), "renamed");
        assert_eq!(check("second/m/b host/m/b"), "host");
        assert_eq!(check("host/x/y renamed/m/b"), "renamed");
        assert_eq!(check("host/m/before-reboot"), "host");
        for nodes in ["", "clone/m/y", "container/x/b", "host/x/y"] {
            assert!(check(nodes).contains("is not a node"), "{nodes}");
        }
        assert!(check("one/m/b two/m/b").contains("the nodes one, two."));
    }
}
