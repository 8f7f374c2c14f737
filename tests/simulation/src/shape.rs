//! The shape of a run: its machines, its length, its kinds of faults and its features. `faults/` draws the single faults.
//!
//! Most seeds leave most faults and features out, as in "Swarm Testing" (Groce and others, 2012): one fault often hides the effect of
//! another, and a small run is cheap.

use std::collections::BTreeSet;
use std::time::Duration;

use bosun_runtime::BuiltinImages;

use crate::dice::Dice;
use crate::faults::FaultKind;
use crate::settings::{CONVERGENCE_MAX, address, names};

/// How long faults last in a [`Shape::pinned`], and where slow servers have to elect a leader.
pub(crate) const PINNED_FAULTS_END: Duration = Duration::from_secs(9);
/// A transfer over a narrow link takes seconds, so a run that shall judge one needs this long.
const NARROW_FAULTS_END_MIN: Duration = Duration::from_secs(18);
/// When agents first report what their containers use.
const FIRST_MEASUREMENT: Duration = Duration::from_secs(15);

/// A part of the product that a run uses. Clients use registers in each run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Feature {
    /// Jobs with each policy for a lost node.
    Jobs,
    /// A ReplicaSet, two Deployments and two StatefulSets, which are scaled and updated.
    Rollouts,
    CronJobs,
    /// A pipeline of three steps on a schedule.
    Pipelines,
    /// A pipeline with a drawn graph, in which steps fail.
    Branches,
    Quotas,
    Gangs,
    /// A large pod beside a stream of small ones.
    Queue,
    /// Two namespaces submit Jobs and Deployments of drawn sizes, with the quotas, priorities and gangs of the run.
    Teams,
    Priorities,
    Services,
    Claims,
    Devices,
    /// A person who is let in and deleted, and a rotation of the data keys.
    Access,
    /// Writes of hundreds of kilobytes.
    LargeObjects,
    /// `Jobs.Run` and `Jobs.Start` with keys.
    Keys,
    /// All servers lose their disks, and the cluster goes on with a backup.
    Restore,
    CustomResources,
    /// Admission webhooks that are slow, deny, hang or die.
    Webhooks,
    Autoscalers,
    /// Workloads that name their node, and NoExecute taints that come and go.
    NodeNames,
    /// A single writer on NFS, which moves between the nodes.
    SharedStorage,
    /// Each node has a watchdog.
    Watchdogs,
    /// Short Jobs, most of them without retries, whose records are compared with what has run.
    Payments,
}

impl Feature {
    /// These have dice of their own, and odds that suit their cost.
    pub(crate) const EXTENSIONS: [Self; 3] = [Self::CustomResources, Self::Webhooks, Self::Autoscalers];

    /// The features that are drawn first. Any change to this list gives each seed another shape.
    pub(crate) const BASIC: [Self; 17] = [
        Self::Jobs,
        Self::Rollouts,
        Self::CronJobs,
        Self::Pipelines,
        Self::Branches,
        Self::Quotas,
        Self::Gangs,
        Self::Queue,
        Self::Teams,
        Self::Priorities,
        Self::Services,
        Self::Claims,
        Self::Devices,
        Self::Access,
        Self::LargeObjects,
        Self::Keys,
        Self::Restore,
    ];

    /// The features that may share a run with [`Self::NodeNames`]. The invariants of the others do not expect evictions.
    const SURVIVE_TAINTS: [Self; 6] = [
        Self::Rollouts,
        Self::Services,
        Self::Access,
        Self::LargeObjects,
        Self::Restore,
        Self::CustomResources,
    ];

    /// The first of each pair does nothing without the second.
    const NEEDS: [(Self, Self); 3] = [
        (Self::Priorities, Self::Teams),
        (Self::Services, Self::Rollouts),
        (Self::Claims, Self::Jobs),
    ];
}

/// What a run consists of.
#[derive(Clone, Debug)]
pub(crate) struct Shape {
    pub(crate) servers: usize,
    pub(crate) nodes: usize,
    /// Set if the nodes pull images themselves.
    pub(crate) images: Option<BuiltinImages>,
    /// A minority of the servers, which loses power for good.
    pub(crate) stay_dead: Vec<String>,
    /// Until then things go wrong, and clients work.
    pub(crate) faults_end: Duration,
    pub(crate) faults: BTreeSet<FaultKind>,
    /// The mean time between two faults.
    pub(crate) fault_interval: Duration,
    pub(crate) features: BTreeSet<Feature>,
    /// The longest pause between two requests of a client.
    pub(crate) client_pause_max: Duration,
}

impl Shape {
    /// The shape that belongs to a seed.
    pub(crate) fn of(seed: u64) -> Self {
        let dice = Dice::new(seed, "shape");
        let servers = match dice.below(16) {
            0 => 5,
            1..=9 => 3,
            _ => 1,
        };
        let faults_end = dice.milliseconds(match dice.below(100) {
            0 => 120_000..=200_000,
            1..=3 => 15_000..=40_000,
            4..=20 => 7_000..=12_000,
            _ => 3_500..=6_500,
        });
        let mut shape = Self {
            servers,
            nodes: dice.one_of(&[1, 1, 1, 2, 2, 2, 2, 3, 3, 3, 3, 4, 5, 6, 7, 8]),
            images: match seed % 8 {
                1 => Some(BuiltinImages::IfNeeded),
                2 => Some(BuiltinImages::ByDefault),
                _ => None,
            },
            stay_dead: Vec::new(),
            faults_end,
            faults: BTreeSet::new(),
            fault_interval: faults_end / dice.one_of(&[1, 2, 4, 8, 12]),
            features: draw_features(&dice),
            client_pause_max: Duration::from_millis(dice.one_of(&[120, 500, 500])).max(faults_end / 100),
        };
        if servers > 1 && dice.one_in(6) {
            // A restore begins on the first server.
            let mut mortal = shape
                .server_names()
                .split_off(usize::from(shape.has(Feature::Restore)));
            for _ in 0..=dice.index(servers / 2) {
                shape.stay_dead.push(mortal.remove(dice.index(mortal.len())));
            }
        }
        shape.draw_faults(&dice);
        shape.draw_extensions(&Dice::new(seed, "extensions"));
        let survives_taints = shape.features.is_subset(&Feature::SURVIVE_TAINTS.into());
        if survives_taints && !Dice::new(seed, "has node names").one_in(3) {
            shape.features.insert(Feature::NodeNames);
        }
        // Before the upgrade, servers give no permissions.
        let may_pay = !shape.has(Feature::NodeNames) && shape.upgrade_time(seed, 0).is_zero();
        shape
            .features
            .extend((may_pay && Dice::new(seed, "has payments").one_in(4)).then_some(Feature::Payments));
        shape.draw_shared_storage(&Dice::new(seed, "has shared storage"));
        if shape.has(Feature::CronJobs) && faults_end < Duration::from_mins(1) {
            // Only frequent answers show that the servers were able to fire.
            shape.client_pause_max = Duration::from_millis(120);
        }
        shape
    }

    /// Three servers and three nodes. Regressions use it, so that they do not depend on what seeds draw.
    pub(crate) fn pinned(features: &[Feature]) -> Self {
        Self {
            servers: 3,
            nodes: 3,
            images: None,
            stay_dead: Vec::new(),
            faults_end: PINNED_FAULTS_END,
            faults: BTreeSet::new(),
            fault_interval: PINNED_FAULTS_END,
            features: features.iter().copied().collect(),
            client_pause_max: Duration::from_millis(120),
        }
    }

    fn draw_extensions(&mut self, dice: &Dice) {
        let rarities = [
            if self.has(Feature::Restore) { 4 } else { 16 },
            12,
            // In a shorter run, an autoscaler would act only after the faults, and the run would wait for it.
            if self.faults_end >= FIRST_MEASUREMENT {
                3
            } else {
                150
            },
        ];
        for (feature, rarity) in Feature::EXTENSIONS.into_iter().zip(rarities) {
            self.features.extend(dice.one_in(rarity).then_some(feature));
        }
    }

    fn draw_shared_storage(&mut self, dice: &Dice) {
        let rarity = if self.faults.contains(&FaultKind::Isolate) {
            2
        } else {
            8
        };
        if self.nodes > 1 && dice.one_in(rarity) {
            self.features.insert(Feature::SharedStorage);
            self.features.extend(dice.one_in(2).then_some(Feature::Watchdogs));
        }
    }

    fn draw_faults(&mut self, dice: &Dice) {
        let mut possible = FaultKind::ALL.to_vec();
        possible.retain(|kind| !kind.needs_spare_server() || (self.servers > 1 && self.stay_dead.is_empty()));
        if dice.one_in(3) {
            // These two have invariants that only a run without other faults can check.
            possible.extend([FaultKind::NarrowLinks, FaultKind::SlowServers].repeat(2));
            self.faults.insert(dice.one_of(&possible));
        } else {
            let rarity = dice.one_of(&[2, 3, 5]);
            self.faults
                .extend(possible.iter().filter(|_| dice.one_in(rarity)));
        }
        if self.faults.contains(&FaultKind::NarrowLinks) && self.faults.len() <= 3 {
            self.features.insert(Feature::LargeObjects);
            self.faults_end = self.faults_end.max(NARROW_FAULTS_END_MIN);
            self.fault_interval = self.faults_end / u32::try_from(self.faults.len()).expect("three at most");
        }
        if self.is_slow_failover() {
            self.faults_end = PINNED_FAULTS_END;
        }
    }

    /// Whether nothing goes wrong but that three servers are slow, and their leader loses power.
    pub(crate) fn is_slow_failover(&self) -> bool {
        self.faults.iter().eq(&[FaultKind::SlowServers]) && self.servers == 3 && self.stay_dead.is_empty()
    }

    /// When the server at this place begins to read the newest entry format. Zero if the cluster is not upgraded.
    pub(crate) fn upgrade_time(&self, seed: u64, place: u32) -> Duration {
        // A restored server would not begin in the old format.
        if seed % 8 == 3 && !self.has(Feature::Restore) {
            self.faults_end / 2 + self.faults_end / 16 * place
        } else {
            Duration::ZERO
        }
    }

    pub(crate) fn has(&self, feature: Feature) -> bool {
        self.features.contains(&feature)
    }

    /// By then, at the latest, everything has to be well again.
    pub(crate) fn healed(&self) -> Duration {
        self.faults_end + CONVERGENCE_MAX
    }

    pub(crate) fn server_names(&self) -> Vec<String> {
        names("server", self.servers)
    }

    pub(crate) fn node_names(&self) -> Vec<String> {
        names("node", self.nodes)
    }

    /// The servers that run at the end.
    pub(crate) fn survivors(&self) -> Vec<String> {
        let mut servers = self.server_names();
        servers.retain(|server| !self.stay_dead.contains(server));
        servers
    }

    /// The addresses of all servers.
    pub(crate) fn addresses(&self) -> Vec<String> {
        self.server_names().iter().map(|name| address(name)).collect()
    }

    pub(crate) fn survivor_addresses(&self) -> Vec<String> {
        self.survivors().iter().map(|name| address(name)).collect()
    }
}

fn draw_features(dice: &Dice) -> BTreeSet<Feature> {
    let rarity = match dice.below(32) {
        0 => 2,
        1..=5 => 4,
        _ => 12,
    };
    let mut features: BTreeSet<_> = Feature::BASIC
        .into_iter()
        .filter(|_| dice.one_in(rarity))
        .collect();
    // Most faults matter only to pods.
    features.insert(dice.one_of(&[Feature::Jobs, Feature::Rollouts, Feature::Teams, Feature::Keys]));
    for (feature, needed) in Feature::NEEDS {
        if features.contains(&feature) {
            features.insert(needed);
        }
    }
    features
}
