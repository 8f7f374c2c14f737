//! A server and an agent as processes of their own, with fresh data directories.

use std::time::Duration;

use anyhow::{Context, ensure};
use bosun_client::{Client, Query};
use bosun_host::Host;
use bosun_proto::Kind;
use bosun_proto::core_v1::Node;
use bosun_proto::meta_v1::DeleteOptions;
use tempfile::TempDir;

use crate::process::{Process, free_addresses, program};
use crate::servers::awaited;

/// More than any load here puts on the node at once.
const PODS_MAX: &str = "1000";
/// How long the cluster may take to come up.
const START_MAX: Duration = Duration::from_secs(20);
/// How long a node may take to remove the containers of pods that are gone.
const REMOVAL: Duration = Duration::from_secs(3);

/// A running cluster; ends when dropped.
pub(crate) struct Cluster {
    server: Process,
    agent: Process,
    address: String,
    /// A client of it.
    pub(crate) client: Client,
    _directory: TempDir,
}

impl Cluster {
    /// Starts one and waits until its node is ready.
    pub(crate) async fn start() -> anyhow::Result<Self> {
        Self::start_with("process").await
    }

    /// One whose containers this runtime runs, as `bosun agent --runtime` takes it.
    pub(crate) async fn start_with(runtime: &str) -> anyhow::Result<Self> {
        let program = program()?;
        let directory = tempfile::tempdir().context("a temporary directory")?;
        let host = Host::system();
        let listen = free_addresses(&host, 1).await?.remove(0);
        let data = |name: &str| directory.path().join(name).display().to_string();
        let server = Process::start(
            program.as_os_str(),
            &["server", "--data-dir", &data("server"), "--listen", &listen],
        )?;
        let agent_arguments = [
            "agent",
            // An engine would start the network of pods, and change the routes of this machine.
            if runtime == "process" {
                "--network=auto"
            } else {
                "--network=relay"
            },
            "--runtime",
            runtime,
            "--node-name",
            "bench",
            "--data-dir",
            &data("agent"),
            "--max-pods",
            PODS_MAX,
        ];
        let agent = Process::start(
            program.as_os_str(),
            &[&agent_arguments[..], &["--server", &listen]].concat(),
        )?;
        let client = Client::new(&host, std::slice::from_ref(&listen))?;
        let cluster = Self {
            server,
            agent,
            address: listen,
            client,
            _directory: directory,
        };
        tokio::time::timeout(START_MAX, cluster.node_is_ready())
            .await
            .with_context(|| format!("the node was not ready within {START_MAX:?}"))??;
        Ok(cluster)
    }

    /// Where the server listens.
    pub(crate) fn address(&self) -> &str {
        &self.address
    }

    /// Resident memory of server and agent, in bytes.
    pub(crate) fn resident_bytes(&self) -> anyhow::Result<(u64, u64)> {
        Ok((self.server.resident_bytes()?, self.agent.resident_bytes()?))
    }

    /// Removes all Jobs with their pods, and waits until the node has removed the containers: an engine would keep them.
    pub(crate) async fn remove_jobs(&self) -> anyhow::Result<()> {
        let with_pods = DeleteOptions {
            propagation_policy: Some("Background".into()),
            ..DeleteOptions::default()
        };
        for job in self.client.list(&Query::new(Kind::Job, "default")).await?.items {
            self.client.delete(&job.key(), with_pods.clone()).await?;
        }
        awaited("the pods did not go", async || {
            let left = self.client.list(&Query::new(Kind::Pod, "default")).await?.items;
            ensure!(left.is_empty(), "{} are there", left.len());
            Ok(())
        })
        .await?;
        tokio::time::sleep(REMOVAL).await;
        Ok(())
    }

    async fn node_is_ready(&self) -> anyhow::Result<()> {
        loop {
            let nodes = self
                .client
                .list_as::<Node>(Query::new(Kind::Node, ""))
                .await
                .unwrap_or_default();
            let is_ready = |node: &Node| {
                let conditions = node.status.iter().flat_map(|status| &status.conditions);
                conditions
                    .into_iter()
                    .any(|condition| condition.r#type == "Ready" && condition.status == "True")
            };
            if nodes.iter().any(|node| is_ready(node)) {
                return Ok(());
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }
}
