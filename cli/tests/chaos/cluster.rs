//! Three servers and three nodes, and the ways to reach them.

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result};
use bosun_client::{Client, RetryTimeout};
use bosun_host::Host;
use bosun_host_testing::skipped;
use tokio::time::Instant;

use crate::calendar::{self, Wrong};
use crate::clients::registers::now_ms;
use crate::container::{Compose, RECORDS};
use crate::faults::Needs;
use crate::login;
use crate::machine::Machine;
use crate::network::Network;
use crate::processes::Processes;
use crate::run::pass;

/// Servers; a majority of them is needed.
pub(crate) const SERVERS: usize = 3;
/// Nodes that run pods.
pub(crate) const NODES: usize = 3;
/// Every machine has an address of its own, so every server can have the same port.
const PORT: u16 = 7600;
/// The size of the one disk that is small enough to be filled.
const SMALL_DISK: &str = "512m";
/// How long one question to one server may take, when the answer is only used to choose.
const GLANCE: Duration = Duration::from_millis(700);

/// How long what is fenced may live after its node woke up: a quarter of a second until the lease is looked at, and a second to die
/// (docs/fencing.md).
const AWAKENING: Duration = Duration::from_millis(1_250);

/// A node went on whose containers nobody could hold back until Bosun had looked at its lease.
pub(crate) struct Awakening {
    pub(crate) node: String,
    /// Since the machine was booted.
    pub(crate) seconds: Range<f64>,
}

/// The machines of a run.
pub(crate) struct Cluster {
    pub(crate) servers: Vec<Machine>,
    pub(crate) nodes: Vec<Machine>,
    /// Where clients reach the servers.
    addresses: Vec<String>,
    /// The clients' machine, with a key if the servers want one.
    host: Host,
    made_of: Material,
    pub(crate) directory: PathBuf,
    /// When calendars were wrong.
    wrong_times: Vec<Wrong>,
    awakenings: Vec<Awakening>,
}

/// What the machines are made of. Outlives them.
enum Material {
    Processes(Network),
    Containers(Compose),
}

impl Cluster {
    /// Sets up machines made of processes below `directory` and starts their programs.
    pub(crate) fn of_processes(directory: &Path) -> Result<Self> {
        std::fs::create_dir(directory.join("records"))?;
        let network = Network::make();
        let machine = |name: String, number: u8| Processes::new(&network, directory, &name, number);
        let mut servers = numbered("server", SERVERS)
            .map(|(name, number)| machine(name, number))
            .collect::<Result<Vec<_>>>()?;
        let mut nodes = numbered("node", NODES)
            .map(|(name, number)| machine(name, 100 + number))
            .collect::<Result<Vec<_>>>()?;
        let address = |server: &Processes| format!("{}:{PORT}", server.address);
        let addresses: Vec<String> = servers.iter().map(address).collect();
        let list = addresses.join(",");
        for server in &mut servers {
            let arguments = format!(
                "server --name {name} --data-dir {data} --listen {address}:{PORT} --servers {list} \
                 --insecure-plaintext",
                name = server.name,
                data = server.data().display(),
                address = server.address,
            );
            std::fs::create_dir(server.data())?;
            server.set_arguments(words(&arguments));
            server.take_calendar()?;
        }
        if network.has_links() && servers.iter().any(|server| server.calendar.is_none()) {
            skipped("steps of the calendar: install libfaketime");
        }
        for node in &mut nodes {
            let arguments = format!(
                "agent --node-name {name} --data-dir {data} --address {address} --server {list} \
                 --insecure-plaintext --max-pods 40 --runtime process",
                name = node.name,
                data = node.data().display(),
                address = node.address,
            );
            node.set_arguments(words(&arguments));
        }
        let mut cluster = Self {
            servers: servers.into_iter().map(Machine::Processes).collect(),
            nodes: nodes.into_iter().map(Machine::Processes).collect(),
            addresses,
            host: Host::system(),
            made_of: Material::Processes(network),
            directory: directory.to_owned(),
            wrong_times: Vec::new(),
            awakenings: Vec::new(),
        };
        // The last server's disk is one that can be filled without harm to anybody else.
        cluster.on_small_disk(&format!("mount -t tmpfs -o size={SMALL_DISK} chaos ."))?;
        cluster.start_all()?;
        Ok(cluster)
    }

    /// Brings up the compose file in the root of the repository.
    pub(crate) fn of_containers(directory: &Path) -> Result<Self> {
        let records = directory.join("records");
        std::fs::create_dir(&records)?;
        let names =
            |what: &str, count: usize| numbered(what, count).map(|(name, _)| name).collect::<Vec<_>>();
        let (servers, nodes) = (names("server", SERVERS), names("node", NODES));
        let compose = Compose::up(directory, &records, &[servers.clone(), nodes.clone()].concat())?;
        let machine = |name: &String| Ok(Machine::Container(compose.container(name)?));
        // The ports that the file publishes.
        let addresses: Vec<String> = (1..=SERVERS)
            .map(|number| format!("127.0.0.1:{}", usize::from(PORT) + number))
            .collect();
        Ok(Self {
            servers: servers.iter().map(machine).collect::<Result<_>>()?,
            nodes: nodes.iter().map(machine).collect::<Result<_>>()?,
            host: login::log_in(&compose.invite(&addresses)?, &addresses)?,
            addresses,
            made_of: Material::Containers(compose),
            directory: directory.to_owned(),
            wrong_times: Vec::new(),
            awakenings: Vec::new(),
        })
    }

    /// Whether a fault is possible here.
    pub(crate) fn can(&self, needs: Needs) -> bool {
        match (&self.made_of, needs) {
            (_, Needs::Nothing)
            | (Material::Processes(_), Needs::Processes)
            | (Material::Containers(_), Needs::Network) => true,
            (Material::Processes(network), Needs::Network | Needs::Places) => network.has_links(),
            (Material::Processes(_), Needs::Calendars) => {
                self.servers.iter().all(|server| server.calendar().is_some())
            }
            // Root may trace any process.
            (Material::Processes(network), Needs::Tracer) => {
                network.has_links() && crate::slow_disk::SlowDisk::is_possible()
            }
            (
                Material::Containers(_),
                Needs::Processes | Needs::Places | Needs::Calendars | Needs::Tracer,
            ) => false,
        }
    }

    /// Where the records of containers are, as this test sees them.
    pub(crate) fn records(&self) -> PathBuf {
        self.directory.join("records")
    }

    /// The same, as the containers see them.
    pub(crate) fn records_inside(&self) -> PathBuf {
        match &self.made_of {
            Material::Processes(_) => self.records(),
            Material::Containers(_) => RECORDS.into(),
        }
    }

    /// Runs lines of shell in the data directory of the server whose disk can be filled, if there is one.
    pub(crate) fn on_small_disk(&self, script: &str) -> Result<()> {
        let Some(Machine::Processes(server)) = self.servers.last() else {
            return Ok(());
        };
        let script = format!("cd {}; {script}", server.data().display());
        server.place.iter().try_for_each(|place| place.shell(&script))
    }

    /// Puts the calendar of a server wrong for a while.
    pub(crate) async fn misdate(
        &mut self,
        server: usize,
        ahead_seconds: i64,
        length: Duration,
    ) -> Result<()> {
        let begin = now_ms();
        if let Some(calendar) = self.servers[server].calendar() {
            calendar.set(ahead_seconds)?;
            pass(length).await;
            calendar.set(0)?;
        }
        self.wrong_times.push((begin, now_ms()));
        Ok(())
    }

    /// Lets a node that stood still go on. Where the test can hold the containers back, it does so until Bosun has had the time to kill
    /// or pause the fenced ones, so that not even a busy machine lets one of them write a line. Without root, Bosun pauses by SIGSTOP, and a
    /// later SIGCONT of the test would undo that.
    pub(crate) async fn thaw(&mut self, node: usize) -> Result<()> {
        let begin = uptime_seconds()?;
        let holds_containers = self.can(Needs::Places);
        if !holds_containers {
            self.nodes[node].thaw_containers();
        }
        self.nodes[node].thaw_bosun();
        if holds_containers {
            pass(AWAKENING).await;
            self.nodes[node].thaw_containers();
        } else {
            self.awakenings.push(Awakening {
                node: self.nodes[node].name().to_owned(),
                seconds: begin..uptime_seconds()? + AWAKENING.as_secs_f64(),
            });
        }
        Ok(())
    }

    /// In these stretches a container may live that has lost its node.
    pub(crate) fn awakenings(&self) -> &[Awakening] {
        &self.awakenings
    }

    /// Whether some calendar was wrong when what was due in that time was decided.
    pub(crate) fn was_misdated(&self, from_ms: i64, to_ms: i64) -> bool {
        calendar::touches(&self.wrong_times, from_ms, to_ms)
    }

    /// Waits until every server votes, and so has everything that is agreed on or will get it; false if that takes too long.
    pub(crate) async fn all_vote(&self, patience: Duration) -> bool {
        let client = self.client(GLANCE);
        let deadline = Instant::now() + patience;
        loop {
            if let Ok(known) = client.servers().await
                && known.from_leader
                && known.servers.len() == SERVERS
                && known.servers.iter().all(|server| server.voter)
            {
                return true;
            }
            if Instant::now() > deadline {
                return false;
            }
            pass(GLANCE).await;
        }
    }

    /// Starts whatever does not run.
    pub(crate) fn start_all(&mut self) -> Result<()> {
        self.servers
            .iter_mut()
            .chain(&mut self.nodes)
            .try_for_each(Machine::start)
    }

    /// A client of all servers.
    pub(crate) fn client(&self, patience: Duration) -> Client {
        client(&self.host, &self.addresses, patience)
    }

    /// A client for each server that talks to no other.
    pub(crate) fn clients_of_one(&self, patience: Duration) -> Vec<(String, Client)> {
        let pinned = |(server, address): (&Machine, &String)| {
            let client = client(&self.host, std::slice::from_ref(address), patience);
            (server.name().to_owned(), client)
        };
        self.servers.iter().zip(&self.addresses).map(pinned).collect()
    }

    /// Which server leads, if one of them says so of itself.
    pub(crate) async fn leader(&self) -> Option<usize> {
        let mut leader = None;
        for (index, (_, client)) in self.clients_of_one(GLANCE).into_iter().enumerate() {
            if let Ok(Ok(state)) = tokio::time::timeout(GLANCE, client.server_state()).await
                && state.leader_id == Some(state.server_id)
                && leader.is_none_or(|(term, _)| state.term > term)
            {
                leader = Some((state.term, index));
            }
        }
        leader.map(|(_, index)| index)
    }

    /// Copies what ends with this test to where it can be looked at.
    pub(crate) fn keep(&self) -> Result<()> {
        match &self.made_of {
            Material::Processes(_) => self
                .on_small_disk("cp -a . ../data-kept")
                .context("keep the small disk"),
            Material::Containers(compose) => {
                compose.keep_logs(&self.directory.join("compose.log"));
                Ok(())
            }
        }
    }

    /// The ends of all logs, for a report.
    pub(crate) fn log_ends(&self) -> String {
        let mut ends = Vec::new();
        for machine in self.servers.iter().chain(&self.nodes) {
            let log = self.directory.join(format!("{}.log", machine.name()));
            let text = std::fs::read(&log).unwrap_or_default();
            let text = String::from_utf8_lossy(&text);
            let lines: Vec<&str> = text.lines().collect();
            ends.push(format!("--- {}", log.display()));
            let last = &lines[lines.len().saturating_sub(6)..];
            ends.extend(last.iter().map(|line| (*line).to_owned()));
        }
        ends.join(
            "
",
        )
    }
}

/// `what-1`, `what-2` ... with their numbers.
fn numbered(what: &str, count: usize) -> impl Iterator<Item = (String, u8)> {
    (1..)
        .take(count)
        .map(move |number| (format!("{what}-{number}"), number))
}

/// What the containers write into their records, too.
fn uptime_seconds() -> Result<f64> {
    let text = std::fs::read_to_string("/proc/uptime")?;
    let seconds = text.split(' ').next().unwrap_or_default();
    seconds
        .parse()
        .with_context(|| format!("/proc/uptime says {text:?}"))
}

fn client(host: &Host, addresses: &[String], patience: Duration) -> Client {
    let client = Client::new(host, addresses).expect("addresses");
    client.with_retry_timeout(RetryTimeout(patience))
}

fn words(line: &str) -> Vec<String> {
    line.split_whitespace().map(str::to_owned).collect()
}
