//! What the simulation has found, each with its cause: the seed and the faults that showed it, as few as still do.

use std::time::Duration;

use crate::faults::{Fault, Jump, Plan, Planned, Slowness};
use crate::run::{run, run_with};
use crate::settings::{SERVERS, names};
use crate::world::DiskDamage;

fn check(seed: u64, faults: impl IntoIterator<Item = (u64, u64, Fault)>) {
    let planned = faults.into_iter().map(|(from, to, fault)| Planned {
        from: Duration::from_millis(from),
        to: Duration::from_millis(to),
        fault,
    });
    let plan = Plan {
        faults: planned.collect(),
        ..Plan::default()
    };
    if let Err(broken) = run_with(seed, plan) {
        panic!("seed {seed}: {broken}");
    }
}

/// A vote had 150 ms, and a heartbeat 100 ms. No leader was elected, ever.
#[test]
fn slow_servers_elect_a_leader() {
    for slowness in [Slowness::Disks(1_000), Slowness::Distance(200)] {
        let plan = Plan::slow_failover(slowness, &names("server", SERVERS));
        if let Err(broken) = run_with(1, plan) {
            panic!("{slowness:?}: {broken}");
        }
    }
}

/// The leader failed running Jobs, deleted finished ones, and started CronJobs early.
#[test]
fn a_leader_whose_clock_is_hours_ahead_does_nothing_early() {
    let jump = Jump {
        machine: "server-1".to_owned(),
        is_ahead: true,
        hours: 23,
        from: Duration::from_secs(3),
        lasts: Duration::from_secs(6),
    };
    let plan = Plan {
        jump: Some(jump),
        ..Plan::default()
    };
    if let Err(broken) = run_with(1, plan) {
        panic!("{broken}");
    }
}

/// The leader gave up a follower that did not answer for two seconds, but the connection went on reading the requests that
/// were meant for it, and took from the library what the next attempt was to send. The library then sent what it had sent
/// last, from an entry on that was purged meanwhile: a gap in the follower's log, or a leader that stops.
#[test]
fn a_given_up_stream_of_entries_takes_nothing_from_the_next_one() {
    let cut = Fault::CutOneWay("server-2".into(), "server-1".into());
    check(3, [(1_539, 9_000, cut)]);
}

/// A leader wrote down that nodes were silent, lost its majority before that was agreed on, and led the same term again. It
/// looked at the nodes as they were written down then, which was ready, and the old decision took effect after that: the
/// nodes were heard and never called ready again.
#[test]
fn a_decision_about_a_node_that_takes_effect_late_is_made_good() {
    if let Err(broken) = run(652) {
        panic!("{broken}");
    }
}

/// The server with the only copy of acknowledged writes followed a leader without them, and nobody was told.
#[test]
fn acknowledged_writes_are_not_lost_in_silence() {
    check(
        1,
        [
            (2_000, 4_200, Fault::Kill("server-3".into())),
            (2_100, 2_100, Fault::CopyDisk("server-2".into())),
            (4_000, 5_500, Fault::Kill("server-1".into())),
            (4_000, 4_200, Fault::Damage("server-2".into(), DiskDamage::GoBack)),
        ],
    );
}

/// Agents killed all fenced pods when their leases expired.
#[test]
fn servers_that_are_away_cost_no_work() {
    for (seed, away) in [(1, 1..=3), (2, 1..=2)] {
        check(
            seed,
            away.map(|number| (3_000, 8_000, Fault::PowerCut(format!("server-{number}")))),
        );
    }
}
