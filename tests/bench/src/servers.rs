//! A cluster of processes with fresh data directories, and what measurements ask of its servers.

use std::time::Duration;

use anyhow::{Context, bail};
use bosun_client::{Client, RetryTimeout, ServerEntry};
use bosun_host::Host;
use bosun_identity::InvitationText;
use bosun_local_cluster::{Cluster, Layout, Machine, Process, Processes, Supervision};
use tempfile::TempDir;

use crate::keyring::{invite_nodes, with_tls};
use crate::process::{processor_time, program, resident_bytes};

/// How long anything may take to come up.
const START_MAX: Duration = Duration::from_secs(30);
/// The pause between two looks at what is awaited.
const LOOK: Duration = Duration::from_millis(10);
/// How long a client tries: longer than any failover.
const RETRY_TIMEOUT: Duration = Duration::from_secs(30);
/// A server is in step when the leader has heard it within this.
const HEARD_MAX: Duration = Duration::from_secs(1);
/// Under full load, a restarted server needs long to read its log and to catch up.
const IN_STEP_MAX: Duration = Duration::from_mins(3);
/// More than any load here puts on a node at once.
pub(crate) const PODS_MAX: &str = "1000";

/// How the servers, agents and clients of a cluster talk to each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Protection {
    /// In plain text, on loopback.
    PlainText,
    /// By TLS: the servers have a keyring, and agents were invited.
    Keyring,
}

/// The servers of a cluster, and its nodes if it has any. All end when dropped.
pub(crate) struct Servers {
    /// The processes and their addresses.
    pub(crate) machines: Cluster,
    /// This machine, as clients of the servers see it.
    host: Host,
    /// What lets nodes in, if the servers have a keyring.
    pub(crate) invitation: Option<InvitationText>,
    _directory: TempDir,
}

impl Servers {
    /// Starts three that speak plain text, and waits until all of them vote.
    pub(crate) async fn start() -> anyhow::Result<Self> {
        Self::start_with(|_| {}).await
    }

    /// The same after a change of the layout. Without one, there is neither a node nor a keyring.
    pub(crate) async fn start_with(change: impl FnOnce(&mut Layout)) -> anyhow::Result<Self> {
        let directory = tempfile::tempdir().context("a temporary directory")?;
        let mut layout = Layout {
            nodes: 0,
            agent_options: words(&format!("--runtime process --max-pods {PODS_MAX}")),
            pod_network: "auto",
            has_keyring: false,
            supervision: Supervision::ForegroundWithErrors,
            ..Layout::new(program()?, directory.path())
        };
        change(&mut layout);
        let machines = layout.clone().start(None)?;
        let (mut host, mut invitation) = (Host::system(), None);
        if layout.has_keyring {
            let invite = async || invite_nodes(&layout, &machines.addresses);
            let text = awaited("the servers invited no nodes", invite).await?;
            host = with_tls(host, invitation.insert(text), None)?;
        }
        let servers = Self {
            machines,
            host,
            invitation,
            _directory: directory,
        };
        servers.whole().await?;
        Ok(servers)
    }

    /// Starts a server that does not run, with the data it had.
    pub(crate) fn start_server(&mut self, server: usize) -> anyhow::Result<()> {
        self.machines.servers[server].start()
    }

    /// Kills a server and waits until its process is gone.
    pub(crate) fn kill_server(&mut self, server: usize) -> anyhow::Result<()> {
        self.machines.servers[server].kill()
    }

    /// A client that knows all servers and outlasts a failover.
    pub(crate) fn client(&self) -> anyhow::Result<Client> {
        self.client_from(0)
    }

    /// The same, but it begins with this server.
    pub(crate) fn client_from(&self, server: usize) -> anyhow::Result<Client> {
        let mut addresses = self.machines.addresses.clone();
        addresses.rotate_left(server);
        let client = Client::new(&self.host, &addresses)?;
        Ok(client.with_retry_timeout(RetryTimeout(RETRY_TIMEOUT)))
    }

    /// Which server leads.
    pub(crate) async fn leader(&self) -> anyhow::Result<usize> {
        awaited("no server leads", async || {
            for server in 0..self.machines.addresses.len() {
                if self.leads(server).await? {
                    return Ok(server);
                }
            }
            bail!("none says so")
        })
        .await
    }

    /// The process of a server that runs.
    pub(crate) fn process(&self, server: usize) -> anyhow::Result<&Process> {
        process_of(&*self.machines.servers[server])
    }

    /// Resident memory of each server, in bytes.
    pub(crate) fn resident_bytes(&self) -> anyhow::Result<Vec<u64>> {
        self.running().map(resident_bytes).collect()
    }

    /// How long processors have worked for all servers that run.
    pub(crate) fn processor_time(&self) -> anyhow::Result<Duration> {
        self.running().map(processor_time).sum()
    }

    /// Waits until all vote, are heard and have what the leader has.
    pub(crate) async fn whole(&self) -> anyhow::Result<()> {
        let in_step = |server: &&ServerEntry| {
            let heard = server.leader || server.heard.is_some_and(|ago| ago < HEARD_MAX);
            server.voter && heard && (server.leader || server.behind == Some(0))
        };
        awaited_within(IN_STEP_MAX, "the servers did not get in step", async || {
            let leader = self.leader().await?;
            let listed = self.client_of(leader)?.servers().await?;
            if listed.servers.iter().filter(in_step).count() < self.machines.addresses.len() {
                bail!("they are {:?}", listed.servers);
            }
            Ok(())
        })
        .await
    }

    async fn leads(&self, server: usize) -> anyhow::Result<bool> {
        if self.process(server).is_err() {
            return Ok(false);
        }
        let state = self.client_of(server)?.server_state().await;
        Ok(state.is_ok_and(|state| state.leader_id == Some(state.server_id)))
    }

    /// A client of this server alone.
    fn client_of(&self, server: usize) -> anyhow::Result<Client> {
        let address = std::slice::from_ref(&self.machines.addresses[server]);
        Ok(Client::new(&self.host, address)?)
    }

    fn running(&self) -> impl Iterator<Item = &Process> {
        self.machines
            .servers
            .iter()
            .filter_map(|server| server.processes()?.process())
    }
}

/// The process of a server or an agent that runs.
pub(crate) fn process_of(machine: &dyn Machine) -> anyhow::Result<&Process> {
    let process = machine.processes().and_then(Processes::process);
    process.with_context(|| format!("{} does not run", machine.name()))
}

/// The words of a command line.
pub(crate) fn words(line: &str) -> Vec<String> {
    line.split_whitespace().map(str::to_owned).collect()
}

/// Looks again and again until the look succeeds.
///
/// # Errors
/// When it never does; with the last reason.
pub(crate) async fn awaited<T>(
    otherwise: &str,
    look: impl AsyncFn() -> anyhow::Result<T>,
) -> anyhow::Result<T> {
    awaited_within(START_MAX, otherwise, look).await
}

/// The same, for as long as `limit`.
///
/// # Errors
/// As for [`awaited`].
pub(crate) async fn awaited_within<T>(
    limit: Duration,
    otherwise: &str,
    look: impl AsyncFn() -> anyhow::Result<T>,
) -> anyhow::Result<T> {
    let mut last = anyhow::anyhow!("no look came to an end");
    let found = tokio::time::timeout(limit, async {
        loop {
            match look().await {
                Ok(found) => return found,
                Err(error) => last = error,
            }
            tokio::time::sleep(LOOK).await;
        }
    })
    .await;
    found.map_err(|_| last.context(format!("{otherwise} within {limit:?}")))
}
