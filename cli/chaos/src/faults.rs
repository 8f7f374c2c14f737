//! What can go wrong, one kind after the other in an order that the seed decides, and how each is undone.

use std::time::Duration;

use anyhow::{Result, bail};
use bosun_local_cluster::{Cluster, Machine, Needs, OFF_MAX_SECONDS, Processes, SlowDisk};
use tokio::time::{Instant, sleep};

use crate::disk_damage::{self, DiskDamage};
use crate::random::Random;

/// How long a server that was replaced or killed before may take until it votes.
pub(crate) const VOTE_MAX: Duration = Duration::from_mins(1);
/// How long servers with slow disks may take to elect a leader, also on a busy machine.
const ELECTION_MAX: Duration = Duration::from_secs(30);

/// The calm between two faults, shortest and longest.
const CALM: (Duration, Duration) = (Duration::from_millis(500), Duration::from_secs(3));

/// One kind of fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// kill -9 of the leader.
    KillLeader,
    /// kill -9 of any server.
    KillServer,
    /// kill -9 of all servers at once.
    KillAllServers,
    /// The same for longer than a lease, and than a node may be silent.
    LongOutage,
    /// kill -9 of servers again and again while they come up.
    RestartStorm,
    /// kill -9 of an agent; its containers run on.
    KillAgent,
    /// A node and everything on it is gone.
    KillNode,
    /// The leader and a node in the same instant.
    KillLeaderAndNode,
    /// The leader stands still and later goes on as if nothing had happened.
    PauseLeader,
    /// An agent stands still; its containers run on.
    PauseAgent,
    /// A node stands still with all its containers.
    PauseNode,
    /// Nobody hears the leader and it hears nobody.
    CutOffLeader,
    /// The leader hears nobody, but all hear it.
    DeafenLeader,
    /// The leader hears everybody, and no server hears it.
    MuteLeader,
    /// Two servers do not hear each other; both hear the third.
    CutTwoServers,
    /// A node is heard by nobody and hears nobody; its containers run on.
    CutOffNode,
    /// A node hears nobody, but is heard.
    DeafenNode,
    /// Everything that one server sends is late.
    SlowServer,
    /// The disk of one server is full.
    FullDisk,
    /// kill -9 of the leader, while each fsync of the others takes up to a second.
    SlowDisks,
    /// A server dies, and comes back with damaged data.
    DamageDisk(DiskDamage),
    /// A server dies with its disk, and another one comes under its name.
    ReplaceServer,
    /// The leader's wall clock is set wrong, and right again.
    MisdateLeader,
}

impl Fault {
    /// Every kind.
    pub const ALL: [Self; 25] = [
        Self::KillLeader,
        Self::KillServer,
        Self::KillAllServers,
        Self::LongOutage,
        Self::RestartStorm,
        Self::KillAgent,
        Self::KillNode,
        Self::KillLeaderAndNode,
        Self::PauseLeader,
        Self::PauseAgent,
        Self::PauseNode,
        Self::CutOffLeader,
        Self::DeafenLeader,
        Self::MuteLeader,
        Self::CutTwoServers,
        Self::CutOffNode,
        Self::DeafenNode,
        Self::SlowServer,
        Self::FullDisk,
        Self::SlowDisks,
        Self::DamageDisk(DiskDamage::LoseEnd),
        Self::DamageDisk(DiskDamage::GoBack),
        Self::DamageDisk(DiskDamage::FlipBytes),
        Self::ReplaceServer,
        Self::MisdateLeader,
    ];

    /// What it needs of the machines.
    pub fn needs(self) -> Needs {
        match self {
            Self::DeafenLeader
            | Self::MuteLeader
            | Self::CutTwoServers
            | Self::DeafenNode
            | Self::SlowServer
            | Self::FullDisk => Needs::Places,
            Self::CutOffLeader | Self::CutOffNode => Needs::Network,
            Self::KillAgent | Self::PauseAgent | Self::ReplaceServer | Self::DamageDisk(_) => {
                Needs::Processes
            }
            Self::MisdateLeader => Needs::WallClocks,
            Self::SlowDisks => Needs::Tracer,
            Self::KillLeader
            | Self::KillServer
            | Self::KillAllServers
            | Self::LongOutage
            | Self::RestartStorm
            | Self::KillNode
            | Self::KillLeaderAndNode
            | Self::PauseLeader
            | Self::PauseNode => Needs::Nothing,
        }
    }

    /// How long it lasts, shortest and longest, in seconds. A node is given up after ten: faults of nodes last until then or not.
    fn seconds(self) -> (u64, u64) {
        match self {
            Self::KillLeader | Self::KillServer | Self::KillAllServers => (0, 5),
            Self::RestartStorm
            | Self::SlowServer
            | Self::FullDisk
            | Self::SlowDisks
            | Self::MisdateLeader => (4, 8),
            Self::LongOutage => (11, 20),
            Self::KillAgent | Self::ReplaceServer => (0, 3),
            // Long enough for the two others to commit a write, and with that to have all earlier ones.
            Self::DamageDisk(_) => (3, 5),
            Self::PauseLeader
            | Self::CutOffLeader
            | Self::DeafenLeader
            | Self::MuteLeader
            | Self::CutTwoServers => (1, 6),
            Self::KillNode | Self::KillLeaderAndNode => (2, 13),
            Self::PauseAgent | Self::PauseNode | Self::CutOffNode | Self::DeafenNode => (5, 14),
        }
    }
}

/// One fault, with its victims.
#[derive(Clone, Copy, Debug)]
pub struct PlannedFault {
    /// Its kind.
    pub fault: Fault,
    /// The index of the server, if it hits one.
    pub server: usize,
    /// The index of the node, if it hits one.
    pub node: usize,
    /// How long it lasts.
    pub length: Duration,
}

/// The faults in the order in which they are made, without end: every kind once, then every kind again in another order.
pub struct Faults {
    random: Random,
    kinds: Vec<Fault>,
    coming: Vec<Fault>,
}

impl Faults {
    /// Faults of these kinds, at least one.
    pub fn new(random: Random, kinds: Vec<Fault>) -> Self {
        Self {
            random,
            kinds,
            coming: Vec::new(),
        }
    }

    /// The same faults, but the first kind comes first.
    #[must_use]
    pub fn beginning_with_first_kind(mut self) -> Self {
        self.coming.clone_from(&self.kinds);
        self.coming.reverse();
        if let Some((_, later)) = self.coming.split_last_mut() {
            self.random.shuffle(later);
        }
        self
    }

    /// The kind whose turn it is.
    pub fn next_kind(&mut self) -> Fault {
        if self.coming.is_empty() {
            self.coming.clone_from(&self.kinds);
            self.random.shuffle(&mut self.coming);
        }
        self.coming.pop().expect("there are kinds of faults")
    }

    /// Draws the victims and the length of a fault. A fault of a node hits one of the `preferred`, if there are any.
    pub async fn draw(&mut self, cluster: &Cluster, fault: Fault, preferred: &[usize]) -> PlannedFault {
        let servers = cluster.servers.len();
        let any = self.random.below(servers);
        let server = match fault {
            Fault::KillServer | Fault::ReplaceServer => any,
            // The disk of the last server is too small for two logs.
            Fault::DamageDisk(_) => self.random.below(servers - 1),
            _ => cluster.leader().await.unwrap_or(any),
        };
        let node = match preferred.len() {
            0 => self.random.below(cluster.nodes.len()),
            count => preferred[self.random.below(count)],
        };
        let (shortest, longest) = fault.seconds();
        let length = self
            .random
            .span(Duration::from_secs(shortest), Duration::from_secs(longest));
        PlannedFault {
            fault,
            server,
            node,
            length,
        }
    }

    /// Makes a fault, lets it last, and undoes it.
    pub async fn make(&mut self, cluster: &mut Cluster, planned: PlannedFault) -> Result<()> {
        self.begin(cluster, planned).await?;
        end(planned.fault, cluster, planned.server, planned.node).await
    }

    /// The calm between two faults.
    pub fn calm(&mut self) -> Duration {
        self.random.span(CALM.0, CALM.1)
    }

    /// Makes a fault and lets it last.
    pub(crate) async fn begin(&mut self, cluster: &mut Cluster, planned: PlannedFault) -> Result<()> {
        let PlannedFault {
            fault,
            server,
            node,
            length,
        } = planned;
        match fault {
            Fault::KillLeader | Fault::KillServer => cluster.servers[server].kill()?,
            Fault::KillAllServers | Fault::LongOutage => {
                for server in &mut cluster.servers {
                    server.pause_program();
                }
                for server in &mut cluster.servers {
                    server.kill()?;
                }
            }
            Fault::RestartStorm => return self.restart_storm(cluster, length).await,
            Fault::KillAgent => cluster.nodes[node].kill()?,
            Fault::KillNode => cluster.nodes[node].power_off()?,
            Fault::KillLeaderAndNode => {
                cluster.nodes[node].freeze();
                cluster.servers[server].kill()?;
                cluster.nodes[node].power_off()?;
            }
            Fault::PauseLeader => cluster.servers[server].pause_program(),
            Fault::PauseAgent => cluster.nodes[node].pause_program(),
            Fault::PauseNode => cluster.nodes[node].freeze(),
            Fault::CutOffLeader => cut(cluster, server, Direction::Both)?,
            Fault::DeafenLeader => cut(cluster, server, Direction::ToIt)?,
            Fault::MuteLeader => cut(cluster, server, Direction::FromIt)?,
            Fault::CutTwoServers => {
                let other = (server + 1) % cluster.servers.len();
                let (one, two) = (&cluster.servers[server], &cluster.servers[other]);
                deafen(&**one, &**two)?;
                deafen(&**two, &**one)?;
            }
            Fault::CutOffNode | Fault::DeafenNode => {
                let node = &cluster.nodes[node];
                for server in &cluster.servers {
                    deafen(&**node, &**server)?;
                    if fault == Fault::CutOffNode {
                        deafen(&**server, &**node)?;
                    }
                }
                node.unplug();
            }
            Fault::SlowServer => {
                let server = cluster.servers[server].processes();
                server.map_or(Ok(()), Processes::slow_links)?;
            }
            Fault::FullDisk => cluster.on_small_disk("cat /dev/zero > filler || true")?,
            Fault::SlowDisks => return self.slow_disks(cluster, server, length).await,
            Fault::DamageDisk(damage) => disk_damage::damage(cluster, server, damage).await?,
            Fault::ReplaceServer => replace(cluster, server).await?,
            Fault::MisdateLeader => {
                let seconds = i64::try_from(1 + self.random.below(OFF_MAX_SECONDS))?;
                let ahead = if self.random.below(2) == 0 {
                    seconds
                } else {
                    -seconds
                };
                return cluster.misdate(server, ahead, length).await;
            }
        }
        sleep(length).await;
        Ok(())
    }

    /// The other servers have to elect a leader.
    async fn slow_disks(&mut self, cluster: &mut Cluster, leader: usize, length: Duration) -> Result<()> {
        if !cluster.all_vote(VOTE_MAX).await {
            bail!("not all servers vote within {VOTE_MAX:?}");
        }
        let delay = self
            .random
            .span(Duration::from_millis(130), Duration::from_secs(1));
        cluster.servers[leader].kill()?;
        let mut disks = Vec::new();
        for server in cluster.servers.iter_mut().filter_map(|server| server.pid()) {
            disks.extend(SlowDisk::under(server, delay)?);
        }
        let deadline = Instant::now() + ELECTION_MAX;
        sleep(length).await;
        while cluster.leader().await.is_none_or(|elected| elected == leader) {
            if Instant::now() >= deadline {
                bail!("no leader within {ELECTION_MAX:?} while each fsync takes {delay:?}");
            }
            sleep(Duration::from_millis(100)).await;
        }
        disks.into_iter().try_for_each(SlowDisk::end)
    }

    async fn restart_storm(&mut self, cluster: &mut Cluster, length: Duration) -> Result<()> {
        let end = Instant::now() + length;
        while Instant::now() < end {
            let server = self.random.below(cluster.servers.len());
            cluster.servers[server].kill()?;
            sleep(self.random.span(Duration::ZERO, Duration::from_millis(600))).await;
            cluster.servers[server].start()?;
        }
        Ok(())
    }
}

async fn replace(cluster: &mut Cluster, server: usize) -> Result<()> {
    // A second disk that is lost before the first is made good may take acknowledged writes with it.
    if !cluster.all_vote(VOTE_MAX).await {
        bail!("not all servers vote within {VOTE_MAX:?}");
    }
    cluster.servers[server].kill()?;
    disk_damage::in_data_directory(&*cluster.servers[server], "find . -mindepth 1 -delete")
}

/// Which of the messages between a server and all other machines are lost.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Direction {
    ToIt,
    FromIt,
    Both,
}

/// Clients still reach it: they shall meet the server that does not know better.
fn cut(cluster: &Cluster, server: usize, direction: Direction) -> Result<()> {
    let cut_off = &cluster.servers[server];
    let machines = cluster.servers.iter().chain(&cluster.nodes);
    for other in machines.filter(|other| other.name() != cut_off.name()) {
        if direction != Direction::FromIt {
            deafen(&**cut_off, &**other)?;
        }
        if direction != Direction::ToIt {
            deafen(&**other, &**cut_off)?;
        }
    }
    cut_off.unplug();
    Ok(())
}

/// From now on nothing of what `other` sends arrives at `machine`.
fn deafen(machine: &dyn Machine, other: &dyn Machine) -> Result<()> {
    match (machine.processes(), other.processes()) {
        (Some(machine), Some(other)) => machine.deafen(other),
        _ => Ok(()),
    }
}

/// Undoes a fault.
pub(crate) async fn end(fault: Fault, cluster: &mut Cluster, server: usize, node: usize) -> Result<()> {
    match fault {
        Fault::PauseLeader => cluster.servers[server].thaw_bosun(),
        Fault::PauseAgent => cluster.nodes[node].thaw_bosun(),
        Fault::PauseNode => cluster.thaw(node).await?,
        Fault::FullDisk => cluster.on_small_disk("rm -f filler")?,
        Fault::CutOffLeader
        | Fault::DeafenLeader
        | Fault::MuteLeader
        | Fault::CutTwoServers
        | Fault::CutOffNode
        | Fault::DeafenNode
        | Fault::SlowServer => heal_links(cluster)?,
        Fault::KillLeader
        | Fault::KillServer
        | Fault::KillAllServers
        | Fault::LongOutage
        | Fault::RestartStorm
        | Fault::KillAgent
        | Fault::KillNode
        | Fault::KillLeaderAndNode
        | Fault::SlowDisks
        | Fault::DamageDisk(_)
        | Fault::ReplaceServer
        | Fault::MisdateLeader => {}
    }
    cluster.start_all()
}

fn heal_links(cluster: &Cluster) -> Result<()> {
    let mut machines = cluster.servers.iter().chain(&cluster.nodes);
    machines.try_for_each(|machine| machine.heal())
}
