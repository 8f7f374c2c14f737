//! The cluster that is measured: its servers, its nodes, and what happens to nodes that nobody has touched.

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, bail, ensure};
use bosun_client::Client;
use bosun_control_plane::{NodeTimeouts, TimeoutSettings};
use bosun_host::Host;
use bosun_proto::core_v1::Namespace;
use bosun_proto::meta_v1::{DeleteOptions, ObjectMeta};
use bosun_proto::{Key, Kind};
use rustix::process::{Resource, getrlimit};
use tokio::time::sleep;

use super::agent_process::AgentProcess;
use super::agents::REPORT_INTERVAL;
use super::cores::Cores;
use super::health::Health;
use super::node_watch::NodeWatch;
use crate::servers::{Protection, Servers, awaited_within, words};

/// How many connections the clients share.
const CONNECTIONS: usize = 6;
/// What the names of nodes begin with.
const NODE: &str = "node-";
/// The same for those that die together.
const DOOMED: &str = "doomed-";
/// One node in so many is of the latter.
pub(super) const DOOMED_PART: usize = 10;
/// An agent has one for its session. While that server is late, it may also have one to each of three servers.
const CONNECTIONS_PER_AGENT: u64 = 4;
/// Files and connections that a process has besides those.
const OTHER_FILES: u64 = 1_000;
/// The nodes are Ready by then, and agents have a session again, or something is broken.
const NODES_MAX: Duration = Duration::from_mins(5);
/// How often the health of the nodes is noted in a long phase. Agents that were starved for a moment do not excuse a node that is NotReady
/// minutes later.
const HEALTH_INTERVAL: Duration = Duration::from_secs(10);
/// How long the servers may take to remove what a phase has left.
const REMOVAL_MAX: Duration = Duration::from_mins(10);

/// How a server fails.
#[derive(Clone, Copy, Debug)]
pub(super) enum Failure {
    /// It is killed. The kernel closes its connections, so the other ends know at once.
    Crash,
    /// It is stopped. The other ends notice only that it does not answer.
    Hang,
}

/// The running cluster; all of it ends when dropped.
pub(super) struct ScaleCluster {
    /// How many nodes it had in the beginning.
    pub(super) nodes: usize,
    /// Each begins with another server than the one before.
    pub(super) clients: Vec<Client>,
    /// How many pods of large Jobs end in a second at full load, once that was measured.
    pub(super) pods_per_second: Option<usize>,
    /// The namespace of the latest phase that needed one.
    namespace: Option<String>,
    watch: NodeWatch,
    agents: AgentProcess,
    /// `None` once they are dead.
    doomed: Option<AgentProcess>,
    /// How many sessions had to begin since the health of the nodes was last noted.
    sessions_expected: usize,
    /// What was noted since [`ScaleCluster::take_health`] was last called.
    health: Health,
    /// How late the timers of the agents were before the latest note.
    late_before: Duration,
    pub(super) servers: Servers,
}

impl ScaleCluster {
    /// Starts the servers, then all agents at once. Also returns how long it took from then on until all nodes were Ready.
    pub(super) async fn start(
        program: &Path,
        nodes: usize,
        servers: u8,
        protection: Protection,
    ) -> anyhow::Result<(Self, Duration)> {
        check_open_files(nodes)?;
        let cores = Cores::of_this_process()?;
        let servers = Servers::start_with(|layout| {
            layout.program = program.into();
            (layout.servers, layout.has_keyring) = (servers, protection == Protection::Keyring);
            layout.server_wrapper = words(&format!("taskset --cpu-list {}", cores.servers));
        })
        .await?;
        let clients =
            (0..CONNECTIONS).map(|number| servers.client_from(number % servers.machines.addresses.len()));
        let clients = clients.collect::<anyhow::Result<Vec<_>>>()?;
        let doomed = nodes / DOOMED_PART;
        let watch = NodeWatch::start(clients[0].clone());
        let start = Instant::now();
        let cluster = Self {
            nodes,
            clients,
            pods_per_second: None,
            namespace: None,
            watch,
            agents: AgentProcess::start(&servers, &cores, NODE, nodes - doomed)?,
            doomed: Some(AgentProcess::start(&servers, &cores, DOOMED, doomed)?),
            sessions_expected: nodes,
            health: Health::default(),
            late_before: Duration::ZERO,
            servers,
        };
        awaited_within(NODES_MAX, "the nodes did not become Ready", async || {
            let ready = cluster.watch.ready();
            ensure!(ready == nodes, "{ready} of {nodes} are");
            Ok(())
        })
        .await?;
        let took = start.elapsed();
        // A node is Ready before its agent has its pods.
        cluster.until_all_are_heard_after(Duration::ZERO).await?;
        Ok((cluster, took))
    }

    /// A client for single requests.
    pub(super) fn client(&self) -> &Client {
        &self.clients[0]
    }

    /// Kills the nodes that die together.
    pub(super) fn kill_doomed_nodes(&mut self) -> anyhow::Result<()> {
        self.doomed.take().context("these nodes are dead")?.kill();
        Ok(())
    }

    /// Lets a server fail, and starts it again `watched` after a leader has heard all agents. Returns how long it took until then, or until the
    /// last of them had a new session.
    pub(super) async fn replace_server(
        &mut self,
        server: usize,
        failure: Failure,
        watched: Duration,
    ) -> anyhow::Result<Duration> {
        let clock = Host::system().clock;
        let failed_at = clock.since_boot();
        match failure {
            Failure::Crash => self.servers.kill_server(server)?,
            Failure::Hang => self.servers.machines.servers[server].pause_program(),
        }
        let dead_nodes = match self.doomed {
            Some(_) => 0,
            None => self.nodes / DOOMED_PART,
        };
        // Any of them may have been connected to that server.
        self.sessions_expected += self.nodes - dead_nodes;
        let heard = self.until_all_are_heard_after(failed_at).await;
        let heard_at = clock.since_boot();
        sleep(watched).await;
        let back_at = heard_at.max(self.latest_session_begun());
        // Also if agents are missing: the next phases are measured with all servers.
        self.servers.kill_server(server)?;
        self.servers.start_server(server)?;
        self.servers.whole().await?;
        heard.map(|()| back_at.saturating_sub(failed_at))
    }

    /// The times that servers use by default for this many nodes.
    pub(super) fn timeouts(&self) -> NodeTimeouts {
        TimeoutSettings::default().for_nodes(self.nodes)
    }

    /// A time since the boot of the machine.
    fn latest_session_begun(&self) -> Duration {
        let contacts = self.agent_processes().filter_map(AgentProcess::contact);
        contacts
            .map(|contact| contact.session_begun)
            .max()
            .unwrap_or_default()
    }

    /// Waits until a leader has answered what each agent has sent after `moment`, a time since the boot of the machine.
    async fn until_all_are_heard_after(&self, moment: Duration) -> anyhow::Result<()> {
        awaited_within(NODES_MAX, "some agents have no session", async || {
            for process in self.agent_processes() {
                let contact = process.contact().context("some never had one")?;
                ensure!(
                    contact.first_lease_end > moment + self.timeouts().lease,
                    "some have not come back"
                );
            }
            Ok(())
        })
        .await
    }

    /// Lets at least so much time pass, and notes the health of the nodes meanwhile.
    pub(super) async fn run_for(&mut self, time: Duration) {
        let end = Instant::now() + time;
        loop {
            let left = end.saturating_duration_since(Instant::now());
            if left.is_zero() {
                return;
            }
            sleep(left.min(HEALTH_INTERVAL)).await;
            self.note_health().await;
        }
    }

    /// What has happened to the nodes since this was last called.
    pub(super) async fn take_health(&mut self) -> Health {
        self.note_health().await;
        std::mem::take(&mut self.health)
    }

    async fn note_health(&mut self) {
        // Until then, all that has happened by now was reported.
        sleep(2 * REPORT_INTERVAL).await;
        let reports: Vec<_> = self.agent_processes().map(AgentProcess::take).collect();
        let begun: usize = reports.iter().map(|report| report.begun).sum();
        let expected = std::mem::take(&mut self.sessions_expected);
        let lost = self.watch.take_lost();
        let is_alive = |node: &&String| self.doomed.is_some() || !is_doomed(node);
        let not_ready = lost.iter().filter(is_alive).count();
        let late = reports.iter().map(|report| report.late).max();
        let late = late.unwrap_or_default();
        let late_before = std::mem::replace(&mut self.late_before, late);
        let sessions_lost = begun.saturating_sub(expected);
        self.health.add(Health {
            leases_expired: reports.iter().map(|report| report.leases_expired).sum(),
            ..Health::new(not_ready, sessions_lost, late, late_before)
        });
    }

    /// Removes what the phase before has left, so that it does not burden the next one.
    pub(super) async fn clear(&mut self) -> anyhow::Result<()> {
        let Some(namespace) = self.namespace.take() else {
            return Ok(());
        };
        let (client, key) = (self.client(), Key::new(Kind::Namespace, "", &namespace));
        client.delete(&key, DeleteOptions::default()).await?;
        awaited_within(
            REMOVAL_MAX,
            "the phase before was not removed",
            async || match client.get(&key).await {
                Ok(_) => bail!("the namespace {namespace} still exists"),
                Err(error) if error.is_not_found() => Ok(()),
                Err(error) => Err(error.into()),
            },
        )
        .await
    }

    /// Creates the namespace for a phase.
    pub(super) async fn create_namespace(&mut self, name: &str) -> anyhow::Result<()> {
        let namespace = Namespace {
            metadata: Some(ObjectMeta {
                name: name.to_owned(),
                ..ObjectMeta::default()
            }),
            ..Namespace::default()
        };
        self.client().create(&namespace.into(), false).await?;
        self.namespace = Some(name.to_owned());
        Ok(())
    }

    fn agent_processes(&self) -> impl Iterator<Item = &AgentProcess> {
        std::iter::once(&self.agents).chain(&self.doomed)
    }
}

/// Whether this node is one of those that die together.
pub(super) fn is_doomed(node: &str) -> bool {
    node.starts_with(DOOMED)
}

/// Fails if the processes could not open all connections. The largest one has all agents but those that die together.
fn check_open_files(nodes: usize) -> anyhow::Result<()> {
    let agents = u64::try_from(nodes - nodes / DOOMED_PART)?;
    let needed = agents * CONNECTIONS_PER_AGENT + OTHER_FILES;
    // This process raises its soft limit when it starts, and the agents inherit that.
    let maximum = getrlimit(Resource::Nofile).maximum.unwrap_or(u64::MAX);
    ensure!(
        maximum >= needed,
        "{nodes} nodes need {needed} open files in one process, and the limit is {maximum}: raise it with `ulimit -Hn {needed}`"
    );
    Ok(())
}
