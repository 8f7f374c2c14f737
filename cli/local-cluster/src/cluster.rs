//! Servers and nodes, and the ways to reach them.

use std::ops::Range;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use bosun_client::{Client, Query, RetryTimeout, ServerState};
use bosun_host::Host;
use bosun_proto::Kind;
use bosun_proto::core_v1::Node;
use tokio::time::{Instant, sleep};

use crate::machine::{Machine, Needs};
use crate::network::Network;
use crate::now_ms;
use crate::wall_clock::{self, Wrong};

/// How long a cluster may take to come up, also on a busy machine.
const START_MAX: Duration = Duration::from_mins(3);
/// The pause between two looks whether it is up.
const START_PAUSE: Duration = Duration::from_millis(100);
/// How many of the last lines of a log a report has.
const LOG_LINES: usize = 6;
/// How long one question to one server may take, when the answer is only used to choose.
const GLANCE: Duration = Duration::from_millis(700);

/// How long a fenced container may run after its node wakes up. The supervisor checks the lease within a quarter of a second, and the
/// container dies within a second (docs/design/fencing.md).
const AWAKENING: Duration = Duration::from_millis(1_250);

/// A node went on whose containers nobody could hold back until Bosun had looked at its lease.
pub struct Awakening {
    /// Its name.
    pub node: String,
    /// Since the machine was booted.
    pub seconds: Range<f64>,
}

/// The machines of a cluster.
pub struct Cluster {
    /// Those of the servers.
    pub servers: Vec<Box<dyn Machine>>,
    /// Those of the nodes.
    pub nodes: Vec<Box<dyn Machine>>,
    /// Where clients reach the servers.
    pub addresses: Vec<String>,
    /// The clients' machine, with a key if the servers want one.
    host: Host,
    /// Outlives the machines.
    pub(crate) network: Option<Network>,
    /// When wall clocks were wrong.
    wrong_times: Vec<Wrong>,
    awakenings: Vec<Awakening>,
}

impl Cluster {
    /// A cluster of these machines. Clients on `host` reach its servers at `addresses`.
    pub fn new(
        servers: Vec<Box<dyn Machine>>,
        nodes: Vec<Box<dyn Machine>>,
        addresses: Vec<String>,
        host: Host,
    ) -> Self {
        Self {
            servers,
            nodes,
            addresses,
            host,
            network: None,
            wrong_times: Vec::new(),
            awakenings: Vec::new(),
        }
    }

    /// Servers and nodes.
    pub fn machines(&mut self) -> impl Iterator<Item = &mut Box<dyn Machine>> {
        self.servers.iter_mut().chain(&mut self.nodes)
    }

    /// Whether a fault is possible here.
    pub fn can(&self, needs: Needs) -> bool {
        self.servers.iter().all(|server| server.can(needs))
    }

    /// Waits until all servers vote and all nodes are ready. Fails at once if a program of a machine of processes ends.
    pub async fn ready(&mut self) -> Result<()> {
        let (client, deadline) = (self.client(GLANCE), Instant::now() + START_MAX);
        while Instant::now() < deadline {
            for machine in self.machines() {
                if machine.pid().is_none() && machine.processes().is_some() {
                    bail!("{} has ended:\n{}", machine.name(), log_end(&**machine));
                }
            }
            let nodes = client
                .list_as::<Node>(Query::new(Kind::Node, ""))
                .await
                .unwrap_or_default();
            if nodes.iter().filter(|node| is_ready(node)).count() >= self.nodes.len()
                && self.all_vote(Duration::ZERO).await
            {
                return Ok(());
            }
            sleep(START_PAUSE).await;
        }
        bail!(
            "the cluster is not ready after {} s:\n{}",
            START_MAX.as_secs(),
            self.log_ends()
        )
    }

    /// Runs lines of shell in the data directory of the server whose disk can be filled, if there is one.
    pub fn on_small_disk(&self, script: &str) -> Result<()> {
        let server = self.servers.last().and_then(|server| server.processes());
        let server = server.filter(|server| server.place.is_some());
        server.map_or(Ok(()), |server| server.in_data_directory(script))
    }

    /// Puts the wall clock of a server wrong for a while.
    pub async fn misdate(&mut self, server: usize, ahead_seconds: i64, length: Duration) -> Result<()> {
        let begin = now_ms();
        if let Some(wall_clock) = self.servers[server]
            .processes()
            .and_then(|server| server.wall_clock.as_ref())
        {
            wall_clock.set(ahead_seconds)?;
            sleep(length).await;
            wall_clock.set(0)?;
        }
        self.wrong_times.push((begin, now_ms()));
        Ok(())
    }

    /// Lets a node that stood still go on. Where this process can hold the containers back, it does so until Bosun has had the time to kill
    /// or pause the fenced ones, so that not even a busy machine lets one of them write a line. Without root, Bosun pauses by SIGSTOP, and a
    /// later SIGCONT from here would undo that.
    pub async fn thaw(&mut self, node: usize) -> Result<()> {
        let begin = uptime_seconds()?;
        let holds_containers = self.can(Needs::Places);
        if !holds_containers {
            self.nodes[node].thaw_containers();
        }
        self.nodes[node].thaw_bosun();
        if holds_containers {
            sleep(AWAKENING).await;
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
    pub fn awakenings(&self) -> &[Awakening] {
        &self.awakenings
    }

    /// Whether some wall clock was wrong when what was due in that time was decided.
    pub fn was_misdated(&self, from_ms: i64, to_ms: i64) -> bool {
        wall_clock::touches(&self.wrong_times, from_ms, to_ms)
    }

    /// Waits until every server votes, and has everything that was agreed on before; false if that takes too long.
    ///
    /// The leader's list is not enough. It shows a server with damaged data as a voter until that server has joined again.
    pub async fn all_vote(&self, wait_timeout: Duration) -> bool {
        let client = self.client(GLANCE);
        let (deadline, mut agreed) = (Instant::now() + wait_timeout, None);
        loop {
            if let Ok(known) = client.servers().await
                && known.from_leader
                && known.servers.len() == self.servers.len()
                && known.servers.iter().all(|server| server.voter)
                && let Some(states) = self.server_states().await
            {
                let newest = states.iter().map(|state| state.resource_version).max();
                let agreed = *agreed.get_or_insert(newest.unwrap_or_default());
                let votes = |state: &ServerState| {
                    let mut voters = known.servers.iter().map(|server| server.server_id);
                    state.leader_id.is_some() && voters.any(|voter| voter == state.server_id)
                };
                if states
                    .iter()
                    .all(|state| votes(state) && state.resource_version >= agreed)
                {
                    return true;
                }
            }
            if Instant::now() >= deadline {
                return false;
            }
            sleep(GLANCE).await;
        }
    }

    /// What each server says of itself; `None` if one does not answer.
    async fn server_states(&self) -> Option<Vec<ServerState>> {
        let mut states = Vec::new();
        for (_, client) in self.clients_of_one(GLANCE) {
            states.push(
                tokio::time::timeout(GLANCE, client.server_state())
                    .await
                    .ok()?
                    .ok()?,
            );
        }
        Some(states)
    }

    /// Starts whatever does not run.
    pub fn start_all(&mut self) -> Result<()> {
        self.machines().try_for_each(|machine| machine.start())
    }

    /// A client of all servers.
    pub fn client(&self, retry_timeout: Duration) -> Client {
        client(&self.host, &self.addresses, retry_timeout)
    }

    /// A client for each server that talks to no other.
    pub fn clients_of_one(&self, retry_timeout: Duration) -> Vec<(String, Client)> {
        let pinned = |(server, address): (&dyn Machine, &String)| {
            let client = client(&self.host, std::slice::from_ref(address), retry_timeout);
            (server.name().to_owned(), client)
        };
        self.servers
            .iter()
            .map(AsRef::as_ref)
            .zip(&self.addresses)
            .map(pinned)
            .collect()
    }

    /// Which server leads, if one of them says so of itself.
    pub async fn leader(&self) -> Option<usize> {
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

    /// The ends of all logs, for a report.
    pub fn log_ends(&self) -> String {
        let machines = self.servers.iter().chain(&self.nodes);
        let ends: Vec<String> = machines
            .map(|machine| format!("--- {}\n{}", machine.name(), log_end(&**machine)))
            .collect();
        ends.join("\n")
    }
}

/// Whether the condition Ready of a node is true.
pub fn is_ready(node: &Node) -> bool {
    let mut conditions = node.status.iter().flat_map(|status| &status.conditions);
    conditions.any(|condition| condition.r#type == "Ready" && condition.status == "True")
}

fn log_end(machine: &dyn Machine) -> String {
    let log = machine
        .processes()
        .and_then(|machine| std::fs::read(machine.log()).ok());
    let text = String::from_utf8_lossy(&log.unwrap_or_default()).into_owned();
    let lines: Vec<&str> = text.lines().collect();
    lines[lines.len().saturating_sub(LOG_LINES)..].join("\n")
}

/// The seconds since the machine was booted. Containers can read this clock too, and nobody sets it.
pub fn uptime_seconds() -> Result<f64> {
    let text = std::fs::read_to_string("/proc/uptime")?;
    let seconds = text.split(' ').next().unwrap_or_default();
    seconds
        .parse()
        .with_context(|| format!("/proc/uptime says {text:?}"))
}

fn client(host: &Host, addresses: &[String], retry_timeout: Duration) -> Client {
    let client = Client::new(host, addresses).expect("addresses");
    client.with_retry_timeout(RetryTimeout(retry_timeout))
}
