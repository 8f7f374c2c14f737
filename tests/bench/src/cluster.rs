//! A server and an agent as processes of their own, with fresh data directories.

use std::time::Duration;

use anyhow::ensure;
use bosun_client::{Client, Query};
use bosun_host::Host;
use bosun_proto::Kind;
use bosun_proto::meta_v1::DeleteOptions;

use crate::process::resident_bytes;
use crate::servers::{PODS_MAX, Servers, awaited, process_of, words};

/// How long a node may take to remove the containers of pods that are gone.
const REMOVAL: Duration = Duration::from_secs(3);

/// A running cluster; ends when dropped.
pub(crate) struct Cluster {
    servers: Servers,
    /// A client of it.
    pub(crate) client: Client,
}

impl Cluster {
    /// Starts one and waits until its node is ready.
    pub(crate) async fn start() -> anyhow::Result<Self> {
        Self::start_with("process").await
    }

    /// One whose containers this runtime runs, as `bosun agent --runtime` takes it.
    pub(crate) async fn start_with(runtime: &str) -> anyhow::Result<Self> {
        let mut servers = Servers::start_with(|layout| {
            (layout.servers, layout.nodes) = (1, 1);
            layout.agent_options = words(&format!("--runtime {runtime} --max-pods {PODS_MAX}"));
            if runtime != "process" {
                // An engine would start the network of pods, and change the routes of this machine.
                layout.pod_network = "relay";
            }
        })
        .await?;
        servers.machines.ready().await?;
        let client = Client::new(&Host::system(), &servers.machines.addresses)?;
        Ok(Self { servers, client })
    }

    /// Where the server listens.
    pub(crate) fn address(&self) -> &str {
        &self.servers.machines.addresses[0]
    }

    /// The process ID of the agent.
    pub(crate) fn agent_id(&self) -> anyhow::Result<u32> {
        Ok(process_of(&*self.servers.machines.nodes[0])?.id())
    }

    /// Resident memory of server and agent, in bytes.
    pub(crate) fn resident_bytes(&self) -> anyhow::Result<(u64, u64)> {
        let agent = process_of(&*self.servers.machines.nodes[0])?;
        Ok((resident_bytes(self.servers.process(0)?)?, resident_bytes(agent)?))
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
}
