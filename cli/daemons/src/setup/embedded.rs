//! Owns the embedded cluster: one server and one agent in this process, the same code as `bosun server` and `bosun agent`,
//! joined by real connections on loopback.

use crate::setup::agent_shutdown::{ShutdownLimit, stop_pods};
use crate::setup::runtime::{self, RuntimeOption};
use anyhow::{Context as _, Result, anyhow, bail};
use bosun_client::{Client, Follow, Query, RetryTimeout};
use bosun_commands::output::terminal::Terminal;
use bosun_commands::signals::Stop;
use bosun_commands::version::VERSION;
use bosun_control_plane::{Keys, LocalUsers, OnFullDisk, RestartingServer, TraceSettings, WebhookClient};
use bosun_core::kinds;
use bosun_host::Host;
use bosun_node_agent::{AgentError, NetworkMode, ResourceOption, Shutdown};
use bosun_proto::Kind;
use bosun_proto::Resource as _;
use bosun_proto::core_v1::Node;
use bosun_runtime::supervisor::Lifetime;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinHandle;

/// The agent's part of the data directory.
pub(crate) const AGENT_DIRECTORY: &str = "agent";
/// The name of the one node.
const NODE_NAME: &str = "node-1";
/// After how long to say what the start is still waiting for.
const NOTICE_AFTER: Duration = Duration::from_secs(20);
/// How long the server, and then the node, may take to be ready while nothing fails. A slow machine needs more than the
/// usual second.
const READY_TIMEOUT: Duration = Duration::from_mins(3);
/// The pause between two looks whether the server leads.
const LEADER_PAUSE: Duration = Duration::from_millis(5);

/// Where and how an embedded cluster runs.
#[derive(Clone, Debug)]
pub(crate) struct Settings {
    /// Where everything is kept.
    pub(crate) data_directory: PathBuf,
    /// Where it can be reached; port 0 takes a free one.
    pub(crate) listen: SocketAddr,
    /// Names under which clients reach it, beside localhost.
    pub(crate) host_names: Vec<String>,
    /// The origins of other web pages whose requests it answers.
    pub(crate) allowed_origins: Vec<String>,
    /// Also answer other machines in plain text.
    pub(crate) insecure_plaintext: bool,
    /// Which users of this machine may use it.
    pub(crate) local_users: LocalUsers,
    /// What posts notifications, if anything does.
    pub(crate) webhooks: Option<Arc<dyn WebhookClient>>,
    /// Where its traces go, if they go anywhere.
    pub(crate) traces: Option<TraceSettings>,
    /// Whether the server waits for room on a full disk.
    pub(crate) on_full_disk: OnFullDisk,
    /// How long containers live when this process dies without a word.
    pub(crate) containers: Lifetime,
    /// What runs them.
    pub(crate) runtime: RuntimeOption,
    /// What the node declares besides its own features.
    pub(crate) features: Vec<String>,
    /// Where their images come from.
    pub(crate) images: bosun_runtime::images::Settings,
    /// Selects among the devices of the machine, or defines others.
    pub(crate) resources: Vec<ResourceOption>,
}

/// A running embedded cluster.
pub(crate) struct Embedded {
    server: RestartingServer,
    address: SocketAddr,
    agent: JoinHandle<Result<(), AgentError>>,
    shutdown: Shutdown,
}

impl Embedded {
    /// Starts server and agent, and returns when the server leads. The node may not be ready yet.
    pub(crate) async fn start(host: &Host, settings: Settings) -> Result<Self> {
        let directory = &settings.data_directory;
        let listen = settings.listen;
        if !settings.insecure_plaintext && !reachable(listen).ip().is_loopback() {
            bail!(
                "--listen {listen}: clients on this machine would have no address on loopback; use 0.0.0.0:{} or, if the network is \
                 trusted, give --insecure-plaintext",
                listen.port()
            );
        }
        let config = bosun_control_plane::Config {
            version: VERSION.to_owned(),
            host_names: settings.host_names,
            allowed_origins: settings.allowed_origins,
            keys: Keys::DataDirectory,
            insecure_plaintext: settings.insecure_plaintext,
            local_users: settings.local_users,
            webhooks: settings.webhooks,
            traces: settings.traces,
            ..bosun_control_plane::Config::new(directory.join("server"), settings.listen)
        };
        let mut server = RestartingServer::new(config, host.clone(), settings.on_full_disk);
        let address = start_as_leader(host, &mut server).await?;
        let shutdown = Shutdown::default();
        let agent_directory = directory.join(AGENT_DIRECTORY);
        let servers = vec![address.to_string()];
        let agent = bosun_node_agent::Config {
            // Without a server on loopback, the agent uses the address for other machines.
            insecure_plaintext: settings.insecure_plaintext,
            is_embedded: true,
            features: [
                settings.features,
                vec![bosun_proto::pod_runtime::TRIAL_NODE.to_owned()],
            ]
            .concat(),
            kubelet_directory: rustix::process::getuid()
                .is_root()
                .then(|| bosun_node_agent::KUBELET_DIRECTORY_DEFAULT.into()),
            resources: settings.resources,
            network: NetworkMode::Relay,
            shutdown: shutdown.clone(),
            ..bosun_node_agent::Config::new(NODE_NAME, servers, agent_directory.clone())
        };
        let kind = runtime::resolve(host, &agent_directory, settings.runtime).await?;
        let runtime = runtime::supervised(
            host,
            &agent_directory,
            &kind,
            settings.containers,
            settings.images,
        );
        let agent = bosun_host::spawn(bosun_node_agent::run_supervised(agent, host.clone(), runtime));
        Ok(Self {
            server,
            address,
            agent,
            shutdown,
        })
    }

    /// The address to talk to.
    pub(crate) fn address(&self) -> SocketAddr {
        self.address
    }

    /// Waits until the node is ready, and says what it lacks if that takes long. A node that was cordoned in an earlier
    /// run is ready, too.
    pub(crate) async fn ready(&mut self, client: &Client, terminal: Terminal) -> Result<()> {
        tokio::select! {
            ready = wait_for_node(client, terminal) => ready,
            why = self.failed() => Err(why),
        }
    }

    /// Restarts the server whenever that is needed, until server or agent cannot go on. Returns the reason.
    pub(crate) async fn failed(&mut self) -> anyhow::Error {
        tokio::select! {
            why = keep_running(&mut self.server) => why,
            ended = &mut self.agent => match ended {
                Ok(Ok(())) => anyhow!("the agent ended"),
                Ok(Err(error)) => anyhow::Error::from(error).context("the agent cannot go on"),
                Err(panic) => anyhow!("the agent ended by a defect: {panic}"),
            },
        }
    }

    /// Stops the pods, then agent and server.
    pub(crate) async fn stop(mut self, limit: ShutdownLimit, stop: &Stop, terminal: Terminal) -> Result<()> {
        let ended = if self.agent.is_finished() {
            Ok(())
        } else {
            tokio::select! {
                ended = self.agent => match ended {
                    Ok(ended) => ended.map_err(anyhow::Error::from),
                    Err(panic) => Err(anyhow!("the agent ended by a defect: {panic}")),
                },
                error = stop_pods(&self.shutdown, limit, stop, |line| terminal.note(line)) => Err(error),
            }
        };
        self.server.stop().await;
        ended
    }
}

/// Starts the server, and returns the address to dial when the server leads.
async fn start_as_leader(host: &Host, server: &mut RestartingServer) -> Result<SocketAddr> {
    loop {
        let address = reachable(server.start().await?);
        tokio::select! {
            led = wait_for_leader(host, address) => return led.map(|()| address),
            needed = server.restart_needed() => needed.map_err(server_failure)?,
        };
    }
}

async fn keep_running(server: &mut RestartingServer) -> anyhow::Error {
    loop {
        if let Err(why) = server.restart_needed().await {
            return server_failure(why);
        }
        if let Err(error) = server.start().await {
            return server_failure(error);
        }
    }
}

/// The error with which a command ends after its server has failed.
pub(crate) fn server_failure(why: impl std::fmt::Display) -> anyhow::Error {
    anyhow!("the server cannot go on: {why}")
}

async fn wait_for_node(client: &Client, terminal: Terminal) -> Result<()> {
    let client = client.clone().with_retry_timeout(RetryTimeout(READY_TIMEOUT));
    let mut nodes = client.follow(Query::new(Kind::Node, "").named(NODE_NAME));
    if is_ready_within(NOTICE_AFTER, &mut nodes).await? {
        return Ok(());
    }
    terminal.note(&format!(
        "The node is not ready yet: {}. Nothing has failed, so the start goes on.",
        why_not_ready(&nodes)
    ));
    let rest = READY_TIMEOUT.saturating_sub(NOTICE_AFTER);
    if is_ready_within(rest, &mut nodes).await? {
        return Ok(());
    }
    bail!(
        "the node was not ready within {} s: {}; run with -v to see each step",
        READY_TIMEOUT.as_secs(),
        why_not_ready(&nodes)
    )
}

/// Waits until the node is ready; false if it was not in time.
async fn is_ready_within(timeout: Duration, nodes: &mut Follow) -> Result<bool> {
    let ready = async {
        while !node_in(nodes).is_some_and(|node| kinds::node::is_ready(node)) {
            nodes.next().await?;
        }
        anyhow::Ok(())
    };
    match tokio::time::timeout(timeout, ready).await {
        Ok(ready) => ready.map(|()| true).context("the cluster does not answer"),
        Err(_) => Ok(false),
    }
}

fn node_in(nodes: &Follow) -> Option<&Arc<Node>> {
    nodes.known().values().find_map(Node::from_object)
}

/// Why the node is not ready, as far as the control plane knows.
fn why_not_ready(nodes: &Follow) -> String {
    let Some(node) = node_in(nodes) else {
        return "its agent has not joined the cluster yet".to_owned();
    };
    let ready = kinds::node::condition(node, "Ready");
    ready.map_or_else(
        || "its agent was not heard yet".to_owned(),
        |ready| ready.message.clone(),
    )
}

/// Waits until the server leads, so that the agent is not turned away at first.
async fn wait_for_leader(host: &Host, address: SocketAddr) -> Result<()> {
    let client = Client::new(host, &[address.to_string()])?.with_retry_timeout(RetryTimeout(READY_TIMEOUT));
    for timeout in [NOTICE_AFTER, READY_TIMEOUT.saturating_sub(NOTICE_AFTER)] {
        let leads = async {
            while client.server_state().await?.leader_id.is_none() {
                tokio::time::sleep(LEADER_PAUSE).await;
            }
            anyhow::Ok(())
        };
        if let Ok(led) = tokio::time::timeout(timeout, leads).await {
            return led;
        }
        let servers = client.servers().await?.servers.len();
        if servers > 1 {
            bail!(
                "the cluster has {servers} servers, and no majority of them is running: start the others, too"
            );
        }
    }
    bail!(
        "the server did not take the lead within {} s, although nothing has failed; run with -v to see each step",
        READY_TIMEOUT.as_secs()
    )
}

/// An address that can be dialled: listening on all addresses includes loopback.
fn reachable(address: SocketAddr) -> SocketAddr {
    let ip = match address.ip() {
        IpAddr::V4(ip) if ip.is_unspecified() => IpAddr::V4(Ipv4Addr::LOCALHOST),
        IpAddr::V6(ip) if ip.is_unspecified() => IpAddr::V6(Ipv6Addr::LOCALHOST),
        ip => ip,
    };
    SocketAddr::new(ip, address.port())
}

/// Reads a listening address. For clap's `value_parser`.
pub(crate) fn parse_listen(text: &str) -> Result<SocketAddr, String> {
    text.parse().map_err(|_| {
        format!(
            "{text:?} is not an address; write IP:PORT, for example 127.0.0.1:7600 (port 0 takes a free one)"
        )
    })
}

/// Refuses a data directory that cannot be meant.
pub(crate) fn check_directory(directory: Option<PathBuf>, default: Option<PathBuf>) -> Result<PathBuf> {
    match directory.or(default) {
        Some(directory) if directory.as_os_str().is_empty() => bail!("--data-dir is empty; name a directory"),
        Some(directory) => Ok(directory),
        None => bail!("neither HOME nor XDG_DATA_HOME is set; name a directory with --data-dir"),
    }
}

#[cfg(test)]
mod tests {
    use super::{parse_listen, reachable};

    #[test]
    fn listening_everywhere_is_reached_on_loopback() {
        let dialled = |text: &str| reachable(text.parse().unwrap()).to_string();
        assert_eq!(dialled("0.0.0.0:7600"), "127.0.0.1:7600");
        assert_eq!(dialled("[::]:7600"), "[::1]:7600");
        assert_eq!(dialled("10.0.0.1:7600"), "10.0.0.1:7600");
        assert!(parse_listen("7600").unwrap_err().contains("IP:PORT"));
    }
}
