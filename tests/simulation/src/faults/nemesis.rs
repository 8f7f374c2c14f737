//! Carries the plan out, and looks after machines that need it. Owns the state of all links, because several faults may
//! want something of the same one.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use turmoil::Sim;

use super::{Fault, FaultKind, Plan, Planned};
use crate::rare_paths::RarePath;
use crate::shape::Shape;
use crate::world::{Care, Impairment, Machine, World};

/// The latency of a link that is well, at most.
const LATENCY_MAX: Duration = Duration::from_millis(10);

/// How long a machine that has to be looked after is down.
const CARE: Duration = Duration::from_millis(400);

/// A node whose heartbeat was answered so recently counts as heard. That is two intervals.
const HEARD_WITHIN: Duration = Duration::from_millis(400);

/// A time in which all links between servers and nodes were cut.
#[derive(Clone, Debug)]
pub(crate) struct Silence {
    pub(crate) from: Duration,
    /// `Duration::MAX` while it lasts.
    pub(crate) to: Duration,
    /// The nodes that the servers heard until then.
    pub(crate) heard_before: Vec<String>,
}

/// A link that is not well. The later wins where several faults concern one.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Trouble {
    Held,
    OneWay { from: String },
    Cut,
}

type Pair = (String, String);

/// Does the harm, and undoes it.
pub(crate) struct Nemesis {
    /// All faults that have begun, also those that the operator has called for.
    pub(crate) done: Vec<Planned>,
    pub(crate) silences: Vec<Silence>,
    plan: Plan,
    servers: Vec<String>,
    nodes: Vec<String>,
    begun: usize,
    active: Vec<(Duration, Fault)>,
    /// Machines that must not be heard for this step.
    dark: BTreeSet<String>,
    links: BTreeMap<Pair, Trouble>,
}

impl Nemesis {
    pub(crate) fn new(plan: Plan, shape: &Shape) -> Self {
        Self {
            done: Vec::new(),
            silences: Vec::new(),
            plan,
            servers: shape.server_names(),
            nodes: shape.node_names(),
            begun: 0,
            active: Vec::new(),
            dark: BTreeSet::new(),
            links: BTreeMap::new(),
        }
    }

    /// Whether all harm is undone, but for servers that stay dead.
    pub(crate) fn is_done(&self) -> bool {
        let is_for_good = |(to, _): &(Duration, Fault)| *to == Duration::MAX;
        self.begun == self.plan.faults.len() && self.active.iter().all(is_for_good) && self.dark.is_empty()
    }

    /// To be called before each step of the simulator.
    pub(crate) fn step(&mut self, sim: &mut Sim<'_>, world: &World) {
        let now = sim.elapsed();
        let mut changed = !self.dark.is_empty();
        self.dark.clear();
        let (over, active) = std::mem::take(&mut self.active)
            .into_iter()
            .partition(|(to, _)| *to <= now);
        self.active = active;
        for (_, fault) in over {
            world
                .trace
                .note("nemesis", "undoes", format!("{now:?} {fault:?}").as_bytes());
            end(sim, world, &fault);
            changed = true;
        }
        while let Some(planned) = self
            .plan
            .faults
            .get(self.begun)
            .filter(|planned| planned.from <= now)
            .cloned()
        {
            self.begun += 1;
            // A program dies once at a time.
            if stopped(&planned.fault).is_none_or(|machine| !self.is_down(machine)) {
                let kind = kind_of(&planned.fault);
                self.begin(sim, world, planned.to, planned.fault);
                let down = self.servers.iter().filter(|server| self.is_down(server));
                let outage = (down.count() > self.servers.len() / 2).then_some(FaultKind::Outage);
                for kind in kind.into_iter().chain(outage) {
                    world.trace.reach(RarePath::Fault(kind));
                }
                changed = true;
            }
        }
        for (name, machine) in &world.machines {
            if self.is_down(name) {
                continue;
            }
            if let Some(care) = machine.take_call() {
                let (to, fault) = match care {
                    Care::Restart => (now + CARE, Fault::Kill(name.clone())),
                    Care::NewDisk => (now + CARE, Fault::NewDisk(name.clone())),
                    Care::Damage(damage) => (now + CARE, Fault::Damage(name.clone(), damage)),
                    Care::Reset => (now + CARE, Fault::PowerCut(name.clone())),
                    Care::SwitchOff => (Duration::MAX, Fault::PowerCut(name.clone())),
                };
                self.begin(sim, world, to, fault);
                changed = true;
            }
        }
        if changed {
            self.join(sim, world);
        }
    }

    fn is_down(&self, machine: &str) -> bool {
        self.active
            .iter()
            .any(|(_, fault)| stopped(fault).is_some_and(|stopped| stopped == machine))
    }

    fn begin(&mut self, sim: &mut Sim<'_>, world: &World, to: Duration, fault: Fault) {
        let now = sim.elapsed();
        world
            .trace
            .note("nemesis", "does", format!("{now:?} {fault:?}").as_bytes());
        self.active.push((to, fault.clone()));
        self.done.push(Planned {
            from: now,
            to,
            fault: fault.clone(),
        });
        match &fault {
            Fault::CopyDisk(name) => world.machine(name).copy_disk(),
            Fault::PowerCut(name) | Fault::Kill(name) | Fault::NewDisk(name) | Fault::Damage(name, _) => {
                // Cut off first: the order in which a dying program's connections are closed repeats in no other
                // process, and must reach nobody.
                self.dark.insert(name.clone());
                self.join(sim, world);
                sim.crash(name.as_str());
                let machine = world.machine(name);
                if let Fault::Damage(_, damage) = fault {
                    machine.damage_disk(damage);
                } else if !matches!(fault, Fault::Kill(_)) {
                    machine.lose_power(now);
                }
                if matches!(fault, Fault::NewDisk(_)) {
                    machine.replace_disk();
                }
            }
            Fault::Slow(one, other, milliseconds) => {
                let most = Duration::from_millis(*milliseconds);
                sim.set_link_max_message_latency(one.as_str(), other.as_str(), most);
            }
            Fault::Far(one, other, milliseconds) => {
                sim.set_link_latency(one.as_str(), other.as_str(), Duration::from_millis(*milliseconds));
            }
            Fault::Skew(name, milliseconds) => world.machine(name).set_wall_clock(*milliseconds),
            Fault::SlowDisk(name, milliseconds) => world.machine(name).slow_down(*milliseconds),
            Fault::FullDisk(name, bytes) => world.machine(name).leave_free(Some(*bytes)),
            Fault::Hold(..)
            | Fault::Cut(..)
            | Fault::CutOneWay(..)
            | Fault::Isolate(_)
            | Fault::NoNodeReached
            | Fault::Narrow(..)
            | Fault::Lossy(..) => {}
        }
    }

    /// Brings all links into the state that the active faults want.
    fn join(&mut self, sim: &Sim<'_>, world: &World) {
        let wanted = self.troubles(&world.machines);
        for (pair, old) in &self.links {
            if wanted.get(pair) != Some(old) {
                let (one, other) = (pair.0.as_str(), pair.1.as_str());
                match old {
                    Trouble::Held => sim.release(one, other),
                    Trouble::Cut | Trouble::OneWay { .. } => sim.repair(one, other),
                }
            }
        }
        for (pair, new) in &wanted {
            if self.links.get(pair) != Some(new) {
                let (one, other) = (pair.0.as_str(), pair.1.as_str());
                match new {
                    Trouble::Held => sim.hold(one, other),
                    Trouble::Cut => sim.partition(one, other),
                    Trouble::OneWay { from } => {
                        let to = if from == one { other } else { one };
                        sim.partition_oneway(from.as_str(), to);
                    }
                }
            }
        }
        let severed = wanted.iter().filter(|(_, trouble)| **trouble != Trouble::Held);
        let severed = severed.map(|(pair, _)| pair.clone()).collect();
        world.links.set(severed, self.impairments());
        self.links = wanted;
        self.note_silence(sim.elapsed(), world);
    }

    /// Each node with each server, in the order that the keys of `links` have.
    fn node_links(&self) -> impl Iterator<Item = Pair> {
        let nodes = self.nodes.iter();
        nodes.flat_map(|node| {
            self.servers
                .iter()
                .map(move |server| (node.clone(), server.clone()))
        })
    }

    fn note_silence(&mut self, now: Duration, world: &World) {
        let is_silent = self
            .node_links()
            .all(|pair| self.links.get(&pair) == Some(&Trouble::Cut));
        match self.silences.last_mut().filter(|last| last.to == Duration::MAX) {
            Some(lasting) if !is_silent => lasting.to = now,
            None if is_silent => {
                let mut heard_before = self.nodes.clone();
                heard_before.retain(|node| world.machine(node).containers.leased_at() + HEARD_WITHIN >= now);
                self.silences.push(Silence {
                    from: now,
                    to: Duration::MAX,
                    heard_before,
                });
            }
            Some(_) | None => {}
        }
    }

    /// The later fault wins where several concern one link.
    fn impairments(&self) -> BTreeMap<Pair, Impairment> {
        let mut impairments: BTreeMap<Pair, Impairment> = BTreeMap::new();
        for (_, fault) in &self.active {
            let (Fault::Narrow(one, other, amount) | Fault::Lossy(one, other, amount)) = fault else {
                continue;
            };
            for direction in [(one.clone(), other.clone()), (other.clone(), one.clone())] {
                let impairment = impairments.entry(direction).or_default();
                if matches!(fault, Fault::Narrow(..)) {
                    impairment.bytes_per_second = Some(*amount);
                } else {
                    impairment.loss_percent = *amount;
                }
            }
        }
        impairments
    }

    fn troubles(&self, machines: &BTreeMap<String, Machine>) -> BTreeMap<Pair, Trouble> {
        let mut troubles: BTreeMap<Pair, Trouble> = BTreeMap::new();
        let mut add = |one: &str, other: &str, trouble: Trouble| {
            let pair = if one < other { (one, other) } else { (other, one) };
            let pair = (pair.0.to_owned(), pair.1.to_owned());
            // Cut in one way by one fault and in the other by another is cut.
            let trouble = match (troubles.get(&pair), trouble) {
                (Some(Trouble::OneWay { from: old }), Trouble::OneWay { from: new }) if *old != new => {
                    Trouble::Cut
                }
                (Some(old), new) => new.max(old.clone()),
                (None, new) => new,
            };
            troubles.insert(pair, trouble);
        };
        let mut alone: BTreeSet<&String> = self.dark.iter().collect();
        for (_, fault) in &self.active {
            match fault {
                Fault::Hold(one, other) => add(one, other, Trouble::Held),
                Fault::Cut(one, other) => add(one, other, Trouble::Cut),
                Fault::CutOneWay(from, to) => add(from, to, Trouble::OneWay { from: from.clone() }),
                Fault::Isolate(name) | Fault::PowerCut(name) | Fault::NewDisk(name) => {
                    alone.insert(name);
                }
                Fault::NoNodeReached => {
                    for (node, server) in self.node_links() {
                        add(&node, &server, Trouble::Cut);
                    }
                }
                Fault::Kill(_)
                | Fault::Narrow(..)
                | Fault::Lossy(..)
                | Fault::CopyDisk(_)
                | Fault::Damage(..)
                | Fault::Slow(..)
                | Fault::Far(..)
                | Fault::Skew(..)
                | Fault::SlowDisk(..)
                | Fault::FullDisk(..) => {}
            }
        }
        for name in alone {
            for other in machines.keys().filter(|other| *other != name) {
                add(name, other, Trouble::Cut);
            }
        }
        troubles
    }
}

/// The kind that has taken effect when a planned fault begins. Links count their own impairments, and the operator counts changes.
fn kind_of(fault: &Fault) -> Option<FaultKind> {
    Some(match fault {
        Fault::PowerCut(_) => FaultKind::PowerCut,
        Fault::Kill(_) => FaultKind::Kill,
        Fault::Hold(..) => FaultKind::Hold,
        Fault::Cut(..) => FaultKind::Cut,
        Fault::CutOneWay(..) => FaultKind::CutOneWay,
        Fault::Isolate(_) => FaultKind::Isolate,
        Fault::NoNodeReached => FaultKind::NoNodeReached,
        Fault::Slow(..) => FaultKind::SlowLink,
        Fault::Far(..) => FaultKind::SlowServers,
        Fault::Skew(..) => FaultKind::Skew,
        Fault::SlowDisk(..) => FaultKind::SlowDisk,
        Fault::FullDisk(..) => FaultKind::FullDisk,
        Fault::Narrow(..) | Fault::Lossy(..) | Fault::NewDisk(_) | Fault::CopyDisk(_) | Fault::Damage(..) => {
            return None;
        }
    })
}

/// The machine whose program a fault ends.
fn stopped(fault: &Fault) -> Option<&str> {
    match fault {
        Fault::PowerCut(machine)
        | Fault::Kill(machine)
        | Fault::NewDisk(machine)
        | Fault::Damage(machine, _) => Some(machine),
        Fault::Hold(..)
        | Fault::CopyDisk(_)
        | Fault::Cut(..)
        | Fault::CutOneWay(..)
        | Fault::Isolate(_)
        | Fault::NoNodeReached
        | Fault::Narrow(..)
        | Fault::Lossy(..)
        | Fault::Slow(..)
        | Fault::Far(..)
        | Fault::Skew(..)
        | Fault::SlowDisk(..)
        | Fault::FullDisk(..) => None,
    }
}

/// Undoes what a fault did to a machine or a link's speed; cuts end by themselves when links are joined anew.
fn end(sim: &mut Sim<'_>, world: &World, fault: &Fault) {
    match fault {
        Fault::PowerCut(name) | Fault::Kill(name) | Fault::NewDisk(name) | Fault::Damage(name, _) => {
            sim.bounce(name.as_str());
        }
        Fault::Slow(one, other, _) => {
            sim.set_link_max_message_latency(one.as_str(), other.as_str(), LATENCY_MAX);
        }
        Fault::Far(one, other, _) => {
            sim.set_link_latency(one.as_str(), other.as_str(), Duration::from_millis(1));
            sim.set_link_max_message_latency(one.as_str(), other.as_str(), LATENCY_MAX);
        }
        Fault::SlowDisk(name, _) => world.machine(name).slow_down(0),
        Fault::FullDisk(name, _) => world.machine(name).leave_free(None),
        Fault::CopyDisk(_)
        | Fault::Skew(..)
        | Fault::Hold(..)
        | Fault::Cut(..)
        | Fault::CutOneWay(..)
        | Fault::Isolate(_)
        | Fault::NoNodeReached
        | Fault::Narrow(..)
        | Fault::Lossy(..) => {}
    }
}
