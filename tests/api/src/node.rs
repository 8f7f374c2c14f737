//! A real agent in this process, for tests that need output.

use bosun_node_agent::{Shutdown, ShutdownMode};
use bosun_runtime::process::ProcessRuntime;
use tempfile::TempDir;
use tokio::task::JoinHandle;

use crate::cluster::Cluster;
use crate::server::soon;

/// An agent with processes.
pub(crate) struct Node {
    shutdown: Shutdown,
    agent: JoinHandle<()>,
    _directory: TempDir,
}

impl Node {
    pub(crate) fn start(cluster: &Cluster) -> Self {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let shutdown = Shutdown::default();
        let config = bosun_node_agent::Config {
            insecure_plaintext: true,
            address: Some(std::net::Ipv4Addr::LOCALHOST.into()),
            shutdown: shutdown.clone(),
            ..bosun_node_agent::Config::new("n1", Cluster::addresses(), directory.path())
        };
        let host = cluster.host();
        let runtime = ProcessRuntime::new(host.clone(), directory.path());
        let agent = async move {
            bosun_node_agent::run(config, host, runtime)
                .await
                .expect("it runs");
        };
        Self {
            shutdown,
            agent: tokio::spawn(agent),
            _directory: directory,
        }
    }

    pub(crate) async fn stop(self) {
        self.shutdown.request(ShutdownMode::StopPods);
        soon(self.agent).await.expect("it ends");
    }
}
