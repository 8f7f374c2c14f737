//! Which clusters are started one after the other, and what is measured with each.

use std::time::Duration;

use super::{Phase, Settings};

const MINUTE: Duration = Duration::from_mins(1);

/// The measurements with one cluster. They make a column of the table.
pub(super) struct Round {
    pub(super) nodes: usize,
    pub(super) phases: Vec<Phase>,
    /// How long these two phases last.
    pub(super) full_load: Duration,
    pub(super) half_load: Duration,
}

/// The rounds that the command line asks for.
pub(super) fn of(settings: &Settings) -> Vec<Round> {
    if settings.targets {
        return of_targets();
    }
    let time = Duration::from_mins(settings.minutes);
    let round = |nodes: &usize| Round {
        nodes: *nodes,
        phases: settings.phases.clone(),
        full_load: time,
        half_load: time,
    };
    settings.nodes.iter().map(round).collect()
}

/// All sizes begin with the same phases, so that the table shows how their figures grow.
fn of_targets() -> Vec<Round> {
    use Phase::{
        CronJobs, FullLoad, HalfLoad, HundredDeaths, Idle, LeaderDeath, Million, NodeDeaths, SinglePods,
    };
    let round = |nodes, full_load, more: &[Phase]| Round {
        nodes,
        phases: [&[Idle, FullLoad, SinglePods], more, &[LeaderDeath, NodeDeaths]].concat(),
        full_load,
        half_load: MINUTE,
    };
    vec![
        round(10, MINUTE, &[]),
        round(100, MINUTE, &[]),
        round(1_000, 10 * MINUTE, &[CronJobs, HundredDeaths]),
        round(5_000, MINUTE, &[HalfLoad, Million]),
    ]
}
