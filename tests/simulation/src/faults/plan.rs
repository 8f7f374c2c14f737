//! Which faults a seed has, and what the operator does meanwhile.

use std::time::Duration;

use bosun_host::Entropy;
use bosun_host_testing::SeededEntropy;

use crate::settings::{LEASE, SAFETY, SETTLED};
use crate::world::DiskDamage;

/// How many faults one run has, at least and at most.
const FAULTS: (u64, u64) = (3, 8);

/// How long a task of the operator takes, unless servers are missing.
const TASK_MAX: Duration = Duration::from_secs(2);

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
    /// The answer by which this node learns that it has joined is lost, so it asks again.
    pub(crate) unheard: Option<String>,
    /// Nothing goes wrong but that the servers are slow, and one of them is away.
    pub(crate) is_only_slow: bool,
}

impl Plan {
    /// The faults that belong to a seed.
    pub(crate) fn of(seed: u64, servers: &[String], nodes: &[String], clients: &[String]) -> Self {
        let entropy = SeededEntropy::new(seed ^ 0xfa17);
        let draw = Draw {
            entropy: &entropy,
            servers,
            nodes,
            clients,
        };
        let (least, most) = FAULTS;
        let count = least + draw.below(most - least + 1);
        let mut plan = Self {
            faults: (0..count).map(|_| draw.planned()).collect(),
            change: draw.change(),
            jump: (draw.below(2) == 0).then(|| draw.jump()),
            rotation: (draw.below(2) == 0).then(|| draw.task_time()),
            farewell: draw.task_time(),
            unheard: (draw.below(3) == 0).then(|| draw.one_of(nodes)),
            is_only_slow: false,
        };
        if draw.below(4) == 0 {
            plan.faults.extend(draw.outage());
        }
        if draw.below(4) == 0 {
            plan.faults.push(draw.long(Fault::Isolate(draw.one_of(nodes))));
        }
        plan.faults.sort_by_key(|planned| planned.from);
        plan.change = plan.change.or_else(|| Some(draw.damage()));
        plan.with_timing_faults(seed, servers)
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

struct Draw<'a> {
    entropy: &'a SeededEntropy,
    servers: &'a [String],
    nodes: &'a [String],
    clients: &'a [String],
}

impl Draw<'_> {
    fn below(&self, limit: u64) -> u64 {
        self.entropy.next_u64() % limit
    }

    fn one_of(&self, names: &[String]) -> String {
        let index = usize::try_from(self.below(names.len() as u64)).expect("there are few");
        names[index].clone()
    }

    /// Servers twice as often as nodes: more can go wrong there.
    fn machine(&self) -> String {
        let of_servers = self.below(3) < 2;
        self.one_of(if of_servers { self.servers } else { self.nodes })
    }

    /// Two machines that talk to each other: a server and anyone else.
    fn pair(&self) -> (String, String) {
        let server = self.one_of(self.servers);
        loop {
            let other = match self.below(4) {
                0 | 1 => self.one_of(self.servers),
                2 => self.one_of(self.nodes),
                _ => self.one_of(self.clients),
            };
            if other != server {
                return if self.below(2) == 0 {
                    (server, other)
                } else {
                    (other, server)
                };
            }
        }
    }

    /// Some time while things go wrong.
    fn time(&self) -> Duration {
        let window = u64::try_from(SAFETY.saturating_sub(SETTLED).as_millis()).expect("a short time");
        SETTLED + Duration::from_millis(self.below(window))
    }

    /// A time for a task of the operator: early enough that nobody waits for it at the end.
    fn task_time(&self) -> Duration {
        self.time().min(SAFETY.saturating_sub(TASK_MAX))
    }

    /// In two of three runs one server is changed.
    fn change(&self) -> Option<(Duration, Change, String)> {
        let change = match self.below(3) {
            0 => return None,
            1 => Change::Remove,
            _ => Change::Replace,
        };
        Some((self.time(), change, self.one_of(self.servers)))
    }

    /// In the other runs, the disk of one server is damaged.
    fn damage(&self) -> (Duration, Change, String) {
        let damage = match self.below(3) {
            0 => DiskDamage::LoseEnd,
            1 => DiskDamage::GoBack,
            _ => DiskDamage::FlipByte,
        };
        (self.time(), Change::Damage(damage), self.one_of(self.servers))
    }

    fn jump(&self) -> Jump {
        Jump {
            machine: self.machine(),
            is_ahead: self.below(2) == 0,
            hours: 365 * 24,
            from: self.time(),
            lasts: Duration::from_millis(50 + self.below(4_000)),
        }
    }

    /// A fault that outlasts a lease, and mostly the time after which a node is lost.
    fn long(&self, fault: Fault) -> Planned {
        let from = SETTLED + Duration::from_millis(self.below(3_000));
        let to = (from + LEASE + Duration::from_millis(self.below(4_000))).min(SAFETY);
        Planned { from, to, fault }
    }

    /// Two or all servers are away together.
    fn outage(&self) -> Vec<Planned> {
        let spared = (self.below(2) == 0).then(|| self.one_of(self.servers));
        let Planned { from, to, .. } = self.long(Fault::Kill(String::new()));
        let away = self
            .servers
            .iter()
            .filter(|server| Some(*server) != spared.as_ref());
        away.map(|server| Planned {
            from,
            to,
            fault: Fault::PowerCut(server.clone()),
        })
        .collect()
    }

    fn planned(&self) -> Planned {
        let from = self.time();
        // Long ones decide what is given up, short ones what is interrupted.
        let longest = [200, 1_000, 6_000][usize::try_from(self.below(3)).expect("one of three")];
        let to = (from + Duration::from_millis(20 + self.below(longest))).min(SAFETY);
        Planned {
            from,
            to,
            fault: self.fault(),
        }
    }

    fn fault(&self) -> Fault {
        let signed = |limit: u64| {
            i64::try_from(self.below(2 * limit)).expect("small") - i64::try_from(limit).expect("small")
        };
        match self.below(22) {
            0..=3 => Fault::PowerCut(self.machine()),
            4..=7 => Fault::Kill(self.machine()),
            8..=9 => {
                let (one, other) = self.pair();
                Fault::Hold(one, other)
            }
            10..=11 => {
                let (one, other) = self.pair();
                Fault::Cut(one, other)
            }
            12..=13 => {
                let (from, to) = self.pair();
                Fault::CutOneWay(from, to)
            }
            14..=15 => Fault::Isolate(self.machine()),
            16 => {
                let (one, other) = self.pair();
                Fault::Slow(one, other, 20 + self.below(200))
            }
            17..=18 => Fault::Skew(self.machine(), signed(4_000)),
            19 => Fault::SlowDisk(self.one_of(self.servers), 10 + self.below(200)),
            _ => Fault::FullDisk(self.one_of(self.servers), self.below(64 << 10)),
        }
    }
}
