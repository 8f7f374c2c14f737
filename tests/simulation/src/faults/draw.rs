//! Draws the single faults of a seed, from the kinds that its shape has.

use std::time::Duration;

use super::{Change, Fault, FaultKind, Jump, Plan, Planned, Slowness};
use crate::dice::Dice;
use crate::settings::{CLIENTS, LEASE, SETTLED, names};
use crate::shape::{Feature, Shape};
use crate::world::DiskDamage;

/// How long a task of the operator takes, unless servers are missing.
const TASK_MAX: Duration = Duration::from_secs(2);

impl Plan {
    /// The faults that belong to a seed.
    pub(crate) fn of(seed: u64, shape: &Shape) -> Self {
        let draw = Draw {
            dice: Dice::new(seed, "faults"),
            shape,
        };
        if shape.is_slow_failover() {
            return Self::slow_failover(draw.slowness(), shape);
        }
        let dice = &draw.dice;
        let mut plan = Self {
            rotation: (shape.has(Feature::Access) && dice.one_in(2)).then(|| draw.task_time()),
            farewell: draw.task_time(),
            deaths: draw.time(),
            unheard: dice.one_in(3).then(|| draw.node()),
            ..Self::default()
        };
        let kinds: Vec<FaultKind> = shape.faults.iter().copied().collect();
        if !kinds.is_empty() {
            for _ in 0..shape
                .faults_end
                .as_millis()
                .div_ceil(shape.fault_interval.as_millis())
            {
                draw.add(dice.one_of(&kinds), &mut plan);
            }
        }
        if shape.faults.contains(&FaultKind::SlowServers) && dice.one_in(2) {
            plan.slow_down(draw.slowness(), shape);
        }
        plan.faults.sort_by_key(|planned| planned.from);
        plan
    }
}

struct Draw<'a> {
    dice: Dice,
    shape: &'a Shape,
}

impl Draw<'_> {
    /// Adds one fault. The operator changes at most one server and one clock in a run, so the last such draw counts.
    fn add(&self, kind: FaultKind, plan: &mut Plan) {
        let (dice, faults) = (&self.dice, &mut plan.faults);
        let (one, other) = self.pair();
        let change = |change| Some((self.time(), change, self.server()));
        match kind {
            FaultKind::PowerCut => faults.push(self.any_time(Fault::PowerCut(self.machine()))),
            FaultKind::Kill => faults.push(self.any_time(Fault::Kill(self.machine()))),
            FaultKind::Hold => faults.push(self.any_time(Fault::Hold(one, other))),
            FaultKind::Cut => faults.push(self.any_time(Fault::Cut(one, other))),
            FaultKind::CutOneWay => faults.push(self.any_time(Fault::CutOneWay(one, other))),
            FaultKind::Isolate if dice.one_in(3) => faults.extend(self.long([Fault::Isolate(self.node())])),
            FaultKind::Isolate => faults.push(self.any_time(Fault::Isolate(self.machine()))),
            FaultKind::NoNodeReached => faults.extend(self.long([Fault::NoNodeReached])),
            FaultKind::Outage => faults.extend(self.long(self.majority().into_iter().map(Fault::PowerCut))),
            FaultKind::SlowLink => faults.push(self.any_time(Fault::Slow(one, other, dice.within(20..=220)))),
            FaultKind::NarrowLinks => {
                let rate = dice.within(60_000..=160_000);
                let links = self.links().into_iter();
                faults.extend(self.lasting(links.map(|(one, other)| Fault::Narrow(one, other, rate))));
            }
            FaultKind::LossyLinks => {
                let percent = dice.one_of(&[1, 3, 10, 25]);
                let links = self.links().into_iter();
                faults.extend(self.lasting(links.map(|(one, other)| Fault::Lossy(one, other, percent))));
            }
            // It lasts for the whole run, so it is drawn only once.
            FaultKind::SlowServers => {}
            FaultKind::SlowDisk => {
                faults.push(self.any_time(Fault::SlowDisk(self.server(), dice.within(10..=210))));
            }
            FaultKind::FullDisk => {
                faults.push(self.any_time(Fault::FullDisk(self.server(), dice.below(64 << 10))));
            }
            FaultKind::Skew => {
                let ahead = dice.below(8_000).cast_signed() - 4_000;
                faults.push(self.any_time(Fault::Skew(self.machine(), ahead)));
            }
            FaultKind::ClockJump => plan.jump = Some(self.jump()),
            FaultKind::RemoveServer => plan.change = change(Change::Remove),
            FaultKind::ReplaceServer => plan.change = change(Change::Replace),
            FaultKind::DamageDisk => {
                let damages = [DiskDamage::LoseEnd, DiskDamage::GoBack, DiskDamage::FlipByte];
                plan.change = change(Change::Damage(dice.one_of(&damages)));
            }
        }
    }

    fn server(&self) -> String {
        self.dice.one_of(&self.shape.server_names())
    }

    fn node(&self) -> String {
        self.dice.one_of(&self.shape.node_names())
    }

    /// Servers twice as often as nodes: more can go wrong there.
    fn machine(&self) -> String {
        if self.dice.one_in(3) {
            self.node()
        } else {
            self.server()
        }
    }

    /// All servers, or a bare majority of them.
    fn majority(&self) -> Vec<String> {
        let mut servers = self.shape.server_names();
        let count = self.dice.one_of(&[servers.len(), servers.len() / 2 + 1]);
        while servers.len() > count {
            servers.remove(self.dice.index(servers.len()));
        }
        servers
    }

    /// Two machines that talk to each other: a server and anyone else.
    fn pair(&self) -> (String, String) {
        let server = self.server();
        loop {
            let other = match self.dice.below(4) {
                0 | 1 => self.server(),
                2 => self.node(),
                _ => self.dice.one_of(&names("client", CLIENTS)),
            };
            if other != server {
                return if self.dice.one_in(2) {
                    (server, other)
                } else {
                    (other, server)
                };
            }
        }
    }

    /// All links between the servers, or those between one machine and the servers.
    fn links(&self) -> Vec<(String, String)> {
        if self.shape.servers > 1 && !self.dice.one_in(3) {
            return super::plan::server_pairs(self.shape);
        }
        let machine = if self.shape.servers > 1 {
            self.machine()
        } else {
            self.node()
        };
        let others = self
            .shape
            .server_names()
            .into_iter()
            .filter(|server| *server != machine);
        others.map(|server| (machine.clone(), server)).collect()
    }

    /// How long things go wrong.
    fn window(&self) -> Duration {
        self.shape.faults_end.saturating_sub(SETTLED)
    }

    /// Some time while things go wrong.
    fn time(&self) -> Duration {
        SETTLED + self.dice.up_to(self.window())
    }

    /// A time for a task of the operator: early enough that nobody waits for it at the end.
    fn task_time(&self) -> Duration {
        self.time().min(self.shape.faults_end.saturating_sub(TASK_MAX))
    }

    fn jump(&self) -> Jump {
        Jump {
            machine: self.machine(),
            is_ahead: self.dice.one_in(2),
            hours: self.dice.one_of(&[365 * 24, self.dice.within(1..=23)]),
            from: self.time(),
            lasts: self.dice.milliseconds(50..=4_050),
        }
    }

    fn slowness(&self) -> Slowness {
        if self.shape.servers == 1 || self.dice.one_in(2) {
            Slowness::Disks(self.dice.within(100..=1_000))
        } else {
            Slowness::Distance(self.dice.within(50..=200))
        }
    }

    /// Long faults decide what is given up, and short ones what is interrupted.
    fn any_time(&self, fault: Fault) -> Planned {
        let longest = [200, 1_000, 6_000].map(Duration::from_millis);
        let longest = self.dice.one_of(&[self.dice.one_of(&longest), self.window() / 3]);
        let lasts = Duration::from_millis(20) + self.dice.up_to(longest);
        self.planned(self.time(), lasts, fault)
    }

    /// Faults that begin together and outlast a lease, and mostly the time after which a node is lost.
    fn long(&self, faults: impl IntoIterator<Item = Fault>) -> Vec<Planned> {
        let from = SETTLED + self.dice.up_to(self.window().saturating_sub(2 * LEASE));
        let lasts = LEASE + self.dice.up_to(2 * LEASE + self.window() / 4);
        let faults = faults.into_iter();
        faults.map(|fault| self.planned(from, lasts, fault)).collect()
    }

    /// Faults that begin early, and often last to the end.
    fn lasting(&self, faults: impl Iterator<Item = Fault>) -> Vec<Planned> {
        let from = SETTLED + self.dice.up_to(self.window() / 4);
        let lasts = self.dice.up_to(3 * self.window());
        faults.map(|fault| self.planned(from, lasts, fault)).collect()
    }

    fn planned(&self, from: Duration, lasts: Duration, fault: Fault) -> Planned {
        let to = (from + lasts).min(self.shape.faults_end);
        Planned { from, to, fault }
    }
}
