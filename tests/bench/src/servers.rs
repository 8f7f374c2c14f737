//! The servers of a cluster as processes of their own, with fresh data directories, and nodes that can be killed as a whole.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, bail};
use bosun_client::{Client, RetryTimeout, ServerEntry};
use bosun_host::Host;
use bosun_identity::InvitationText;
use tempfile::TempDir;

use crate::keyring::{NewKeyring, with_tls};
use crate::process::{Process, free_addresses, program};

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
const PODS_MAX: &str = "1000";

/// How the servers, agents and clients of a cluster talk to each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Protection {
    /// In plain text, on loopback.
    PlainText,
    /// By TLS: the servers have a keyring, and agents were invited.
    Keyring,
}

/// Which processes get the processors first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Priority {
    /// All get the same share.
    Equal,
    /// Servers get a tenth of the share of others. So agents that share a machine with them can do their work in time, as on machines
    /// of their own.
    ServersLast,
}

/// The servers of a cluster; those that run end when dropped.
pub(crate) struct Servers {
    program: PathBuf,
    priority: Priority,
    /// This machine, as clients of the servers see it.
    host: Host,
    /// Where each listens.
    pub(crate) addresses: Vec<String>,
    /// Those that run.
    processes: Vec<Option<Process>>,
    keyring: Option<NewKeyring>,
    directory: TempDir,
}

impl Servers {
    /// Starts three that speak plain text, and waits until all of them vote.
    pub(crate) async fn start() -> anyhow::Result<Self> {
        Self::start_with(3, Protection::PlainText, Priority::Equal).await
    }

    /// Starts so many and waits until all of them vote.
    pub(crate) async fn start_with(
        count: usize,
        protection: Protection,
        priority: Priority,
    ) -> anyhow::Result<Self> {
        let (program, mut host) = (program()?, Host::system());
        let addresses = free_addresses(&host, count).await?;
        let directory = tempfile::tempdir().context("a temporary directory")?;
        let keyring = match protection {
            Protection::PlainText => None,
            Protection::Keyring => {
                let keyring = NewKeyring::create(&program, directory.path(), &addresses)?;
                host = with_tls(host, &keyring.invitation, None)?;
                Some(keyring)
            }
        };
        let mut servers = Self {
            program,
            priority,
            host,
            addresses,
            processes: (0..count).map(|_| None).collect(),
            keyring,
            directory,
        };
        for server in 0..count {
            servers.start_server(server)?;
        }
        servers.whole().await?;
        Ok(servers)
    }

    /// What lets nodes in, if the servers have a keyring.
    pub(crate) fn invitation(&self) -> Option<&InvitationText> {
        self.keyring.as_ref().map(|keyring| &keyring.invitation)
    }

    /// Starts a server that does not run, with the data it had.
    pub(crate) fn start_server(&mut self, server: usize) -> anyhow::Result<()> {
        let name = format!("server-{}", server + 1);
        let data = self.data_directory(&name);
        let (listen, servers) = (&self.addresses[server], self.addresses.join(","));
        let mut arguments = vec!["server", "--name", &name, "--data-dir", &data, "--listen", listen];
        if self.addresses.len() > 1 {
            arguments.extend(["--servers", &servers]);
        }
        let keys = self
            .keyring
            .as_ref()
            .map(|keyring| keyring.file.display().to_string());
        if let Some(keys) = &keys {
            arguments.extend(["--keys", keys]);
        }
        let program = self.program.display().to_string();
        let process = match self.priority {
            Priority::Equal => Process::start(program.as_ref(), &arguments),
            Priority::ServersLast => {
                let words = [&["-n", "10", program.as_str()][..], &arguments[..]].concat();
                Process::start("nice".as_ref(), &words)
            }
        };
        self.processes[server] = Some(process?);
        Ok(())
    }

    /// Kills a server and waits until its process is gone.
    pub(crate) fn kill_server(&mut self, server: usize) {
        if let Some(process) = self.processes[server].take() {
            process.kill();
        }
    }

    /// Starts a node as a machine of its own, with the data it had: the agent is the first process of a process namespace,
    /// so that killing it kills all that it started, in the same instant.
    pub(crate) fn start_node(&self, name: &str) -> anyhow::Result<Process> {
        let data = self.data_directory(name);
        let servers = self.addresses.join(",");
        let mut arguments = vec!["--pid", "--fork", "--kill-child", "--mount-proc"];
        if !rustix::process::geteuid().is_root() {
            arguments.extend(["--user", "--map-root-user"]);
        }
        arguments.push("--");
        let program = self.program.display().to_string();
        arguments.push(&program);
        arguments.extend([
            "agent",
            "--node-name",
            name,
            "--data-dir",
            &data,
            "--runtime",
            "process",
        ]);
        arguments.extend(["--max-pods", PODS_MAX, "--server", &servers]);
        Process::start("unshare".as_ref(), &arguments)
    }

    /// A client that knows all servers and outlasts a failover.
    pub(crate) fn client(&self) -> anyhow::Result<Client> {
        self.client_from(0)
    }

    /// The same, but it begins with this server.
    pub(crate) fn client_from(&self, server: usize) -> anyhow::Result<Client> {
        let mut addresses = self.addresses.clone();
        addresses.rotate_left(server);
        let client = Client::new(&self.host, &addresses)?;
        Ok(client.with_retry_timeout(RetryTimeout(RETRY_TIMEOUT)))
    }

    /// Which server leads.
    pub(crate) async fn leader(&self) -> anyhow::Result<usize> {
        awaited("no server leads", async || {
            for server in 0..self.addresses.len() {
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
        let process = self.processes[server].as_ref();
        process.with_context(|| format!("server {} does not run", server + 1))
    }

    /// Resident memory of each server, in bytes.
    pub(crate) fn resident_bytes(&self) -> anyhow::Result<Vec<u64>> {
        self.processes
            .iter()
            .flatten()
            .map(Process::resident_bytes)
            .collect()
    }

    /// How long processors have worked for all servers that run.
    pub(crate) fn processor_time(&self) -> anyhow::Result<Duration> {
        self.processes.iter().flatten().map(Process::processor_time).sum()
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
            if listed.servers.iter().filter(in_step).count() < self.addresses.len() {
                bail!("they are {:?}", listed.servers);
            }
            Ok(())
        })
        .await
    }

    async fn leads(&self, server: usize) -> anyhow::Result<bool> {
        if self.processes[server].is_none() {
            return Ok(false);
        }
        let state = self.client_of(server)?.server_state().await;
        Ok(state.is_ok_and(|state| state.leader_id == Some(state.server_id)))
    }

    /// A client of this server alone.
    fn client_of(&self, server: usize) -> anyhow::Result<Client> {
        let address = std::slice::from_ref(&self.addresses[server]);
        Ok(Client::new(&self.host, address)?)
    }

    fn data_directory(&self, name: &str) -> String {
        self.directory.path().join(name).display().to_string()
    }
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
