//! The faults of a run, and what the operator does meanwhile.

use std::fmt;
use std::time::Duration;

use crate::settings::SETTLED;
use crate::shape::Shape;
use crate::world::DiskDamage;

/// Something that goes wrong for a while.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Fault {
    /// The machine goes dark: nothing that it has not synced survives, and what ran on it is over.
    PowerCut(String),
    /// The program dies; the machine, its disk and its containers live.
    Kill(String),
    /// Both ways at once, and what was sent meanwhile arrives when it is over, as TCP has it.
    Hold(String, String),
    /// Both ways at once, and what was sent meanwhile is lost for good.
    Cut(String, String),
    /// Only what the first sends to the second is lost.
    CutOneWay(String, String),
    /// The machine reaches nobody, and nobody reaches it.
    Isolate(String),
    /// The servers run and reach each other, but all links between them and the nodes are cut.
    NoNodeReached,
    /// The link carries so many bytes a second in each direction.
    Narrow(String, String, u64),
    /// The link loses so many percent of its packets, and TCP sends them again.
    Lossy(String, String, u64),
    /// A message takes so many milliseconds.
    Slow(String, String, u64),
    /// Each message takes exactly so many milliseconds.
    Far(String, String, u64),
    /// The machine's wall clock is off by so many milliseconds from now on, for good.
    Skew(String, i64),
    /// Each sync of the machine's disk takes so many milliseconds more.
    SlowDisk(String, u64),
    /// Only so many more bytes fit on the machine's disk.
    FullDisk(String, u64),
    /// The machine goes dark, and comes back with an empty disk. No seed has it: only the operator does that, who first
    /// looks whether the others have everything.
    NewDisk(String),
    /// Somebody copies the disk of the machine.
    CopyDisk(String),
    /// The server dies, and comes back with a damaged disk. In seeds, the operator chooses the moment: see [`Change::Damage`].
    Damage(String, DiskDamage),
}

impl Fault {
    /// The rate of a narrow link.
    pub(crate) fn bytes_per_second(&self) -> Option<u64> {
        let Self::Narrow(_, _, rate) = self else {
            return None;
        };
        Some(*rate)
    }
}

/// A fault and its time.
#[derive(Clone, Debug)]
pub(crate) struct Planned {
    pub(crate) from: Duration,
    pub(crate) to: Duration,
    pub(crate) fault: Fault,
}

/// How a server loses its data. That happens only while the others have theirs, so nothing that was acknowledged may be lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Change {
    /// The cluster takes it out first.
    Remove,
    /// It is lost, and another one comes under its name.
    Replace,
    /// Its disk is damaged, and the server has to mend that by itself.
    Damage(DiskDamage),
}

/// A wall clock that is wrong by hours or by a year for a while.
#[derive(Clone, Debug)]
pub(crate) struct Jump {
    pub(crate) machine: String,
    /// Whether the wall clock is ahead; otherwise it is behind.
    pub(crate) is_ahead: bool,
    pub(crate) hours: u64,
    /// It begins then, or as soon as all nodes have joined.
    pub(crate) from: Duration,
    pub(crate) lasts: Duration,
}

/// What makes all servers slow from [`SETTLED`] on.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Slowness {
    /// Each sync takes so many milliseconds.
    Disks(u64),
    /// A round trip between two servers takes so many milliseconds.
    Distance(u64),
}

/// Everything that happens to a cluster in a run.
#[derive(Clone, Debug, Default)]
pub(crate) struct Plan {
    /// By their beginnings.
    pub(crate) faults: Vec<Planned>,
    /// The operator does this to that server, as soon after that time as all servers vote.
    pub(crate) change: Option<(Duration, Change, String)>,
    pub(crate) jump: Option<Jump>,
    /// When the operator rotates the data keys.
    pub(crate) rotation: Option<Duration>,
    /// When the operator deletes the guest.
    pub(crate) farewell: Duration,
    /// The servers that stay dead lose power then, or as soon as all servers vote.
    pub(crate) deaths: Duration,
    /// The answer by which this node learns that it has joined is lost, so it asks again.
    pub(crate) unheard: Option<String>,
    /// Nothing goes wrong but that the servers are slow, and one of them is away.
    pub(crate) is_only_slow: bool,
}

impl Plan {
    /// The servers are slow, and the first one, which has formed the cluster and leads it, loses power. Nothing else goes wrong.
    pub(crate) fn slow_failover(slowness: Slowness, shape: &Shape) -> Self {
        let mut plan = Self {
            is_only_slow: true,
            ..Self::default()
        };
        plan.slow_down(slowness, shape);
        plan.faults.push(Planned {
            from: SETTLED + Duration::from_millis(300),
            to: shape.faults_end,
            fault: Fault::PowerCut(shape.server_names().remove(0)),
        });
        plan
    }

    /// Makes all servers slow for as long as things go wrong.
    pub(super) fn slow_down(&mut self, slowness: Slowness, shape: &Shape) {
        // Their end would end these faults, too.
        self.faults
            .retain(|planned| !matches!(planned.fault, Fault::Slow(..) | Fault::SlowDisk(..)));
        let faults: Vec<Fault> = match slowness {
            Slowness::Disks(milliseconds) => {
                let servers = shape.server_names().into_iter();
                servers
                    .map(|server| Fault::SlowDisk(server, milliseconds))
                    .collect()
            }
            Slowness::Distance(milliseconds) => {
                let pairs = server_pairs(shape).into_iter();
                pairs
                    .map(|(one, other)| Fault::Far(one, other, milliseconds / 2))
                    .collect()
            }
        };
        let (from, to) = (SETTLED, shape.faults_end);
        self.faults
            .extend(faults.into_iter().map(|fault| Planned { from, to, fault }));
    }

    /// The servers whose disks are damaged.
    pub(crate) fn damaged_servers(&self) -> Vec<String> {
        let mut servers = Vec::new();
        if let Some((_, Change::Damage(_), server)) = &self.change {
            servers.push(server.clone());
        }
        for planned in &self.faults {
            if let Fault::Damage(server, _) = &planned.fault {
                servers.push(server.clone());
            }
        }
        servers
    }

    /// Whether a disk is damaged whatever the other servers have, so that acknowledged writes may be lost.
    pub(crate) fn may_lose_writes(&self) -> bool {
        self.faults
            .iter()
            .any(|planned| matches!(planned.fault, Fault::Damage(..)))
    }

    /// Whether nothing happens but that servers are away.
    pub(crate) fn is_only_outage(&self) -> bool {
        let is_outage = |fault: &Fault| matches!(fault, Fault::Kill(name) | Fault::PowerCut(name) if name.starts_with("server"));
        self.jump.is_none() && self.faults.iter().all(|planned| is_outage(&planned.fault))
    }

    /// When the wall clock of one of these machines is put wrong first; without end if none is.
    pub(crate) fn in_time_until(&self, machines: &[String]) -> Duration {
        let is_skew = |fault: &Fault| matches!(fault, Fault::Skew(machine, _) if machines.contains(machine));
        let skewed = self.faults.iter().filter(|planned| is_skew(&planned.fault));
        let jumped = self.jump.iter().filter(|jump| machines.contains(&jump.machine));
        let wrong = skewed
            .map(|planned| planned.from)
            .chain(jumped.map(|jump| jump.from));
        wrong.min().unwrap_or(Duration::MAX)
    }
}

impl fmt::Display for Plan {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        for Planned { from, to, fault } in &self.faults {
            writeln!(formatter, "{from:?} to {to:?}: {fault:?}")?;
        }
        if let Some((from, change, server)) = &self.change {
            writeln!(formatter, "{from:?} or later: {change:?} {server}")?;
        }
        self.jump
            .iter()
            .try_for_each(|jump| writeln!(formatter, "{jump:?}"))
    }
}

/// Each link between two servers, once.
pub(super) fn server_pairs(shape: &Shape) -> Vec<(String, String)> {
    let (servers, mut pairs) = (shape.server_names(), Vec::new());
    for (index, one) in servers.iter().enumerate() {
        pairs.extend(servers[..index].iter().map(|other| (other.clone(), one.clone())));
    }
    pairs
}
