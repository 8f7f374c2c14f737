//! What one process of a sweep runs, and the list of the fixed cases.

use std::fmt;
use std::ops::RangeInclusive;

use crate::crowd::Trouble;
use crate::faults::Plan;
use crate::regressions::{self, Regression};
use crate::report::Report;
use crate::rollback;
use crate::run::run;
use crate::shape::Shape;

/// Always the same, so that a failure of the sweep means a change and not bad luck.
const FIXED_SEEDS: RangeInclusive<u64> = 1..=300;

/// Further seeds that have found a bug. They show it only while seeds draw as they do now: see [`regressions`] for what lasts.
const FOUND_SEEDS: [u64; 3] = [100_219, 36_492_342, 961_428_788];

/// The seeds of [`rollback`] in the sweep.
const ROLLBACK_SEEDS: RangeInclusive<u64> = 1..=50;

/// One run.
#[derive(Clone)]
pub(crate) enum Case {
    Seed(u64),
    Rollback(u64),
    Regression(Box<Regression>),
    Crowd(Trouble),
}

impl Case {
    /// The cases of the sweep. The costly ones come first, so that no core is idle at the end.
    pub(crate) fn fixed() -> Vec<Self> {
        let crowds = Trouble::ALL.into_iter().map(Self::Crowd);
        let regressions = regressions::all().into_iter().map(Box::new).map(Self::Regression);
        let seeds = FOUND_SEEDS.into_iter().chain(FIXED_SEEDS).map(Self::Seed);
        let rollbacks = ROLLBACK_SEEDS.map(Self::Rollback);
        crowds.chain(regressions).chain(rollbacks).chain(seeds).collect()
    }

    /// The arguments with which the program runs this case.
    pub(crate) fn arguments(&self) -> [String; 2] {
        match self {
            Self::Seed(seed) => ["seed".to_owned(), seed.to_string()],
            Self::Rollback(seed) => ["rollback".to_owned(), seed.to_string()],
            Self::Regression(regression) => ["case".to_owned(), regression.name.to_owned()],
            Self::Crowd(trouble) => ["case".to_owned(), trouble.case_name().to_owned()],
        }
    }

    /// What is going to happen, for people.
    pub(crate) fn describe(&self) -> String {
        match self {
            Self::Seed(seed) => {
                let shape = Shape::of(*seed);
                format!("{shape:?}\n{}", Plan::of(*seed, &shape))
            }
            Self::Rollback(seed) => {
                let Shape { servers, nodes, .. } = rollback::shape(*seed);
                format!("servers: {servers}, nodes: {nodes}\n")
            }
            Self::Regression(regression) => format!("{:?}\n{}", regression.shape, regression.plan),
            Self::Crowd(trouble) => format!("{trouble:?}\n"),
        }
    }

    pub(crate) fn run(self) -> Report {
        match self {
            Self::Seed(seed) => {
                let shape = Shape::of(seed);
                let plan = Plan::of(seed, &shape);
                run(seed, shape, plan)
            }
            Self::Rollback(seed) => rollback::run(seed),
            Self::Regression(regression) => run(regression.seed, regression.shape, regression.plan),
            Self::Crowd(trouble) => crate::crowd::play(1, trouble),
        }
    }
}

impl fmt::Display for Case {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.arguments().join(" "))
    }
}
