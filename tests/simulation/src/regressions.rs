//! What the simulation has found, each with its cause. A regression pins its shape and its faults, so it keeps its meaning when seeds
//! draw differently.

use std::time::Duration;

use crate::faults::{Change, Fault, Jump, Plan, Planned, Slowness};
use crate::shape::{Feature, Shape};
use crate::world::DiskDamage;

/// The features of most regressions.
const FEATURES: [Feature; 11] = [
    Feature::Jobs,
    Feature::Rollouts,
    Feature::CronJobs,
    Feature::Pipelines,
    Feature::Quotas,
    Feature::Gangs,
    Feature::Queue,
    Feature::Services,
    Feature::Claims,
    Feature::Devices,
    Feature::Access,
];

/// A run that has failed once.
#[derive(Clone)]
pub(crate) struct Regression {
    pub(crate) name: &'static str,
    pub(crate) seed: u64,
    pub(crate) shape: Shape,
    pub(crate) plan: Plan,
}

pub(crate) fn all() -> Vec<Regression> {
    let shape = Shape::pinned(&FEATURES);
    let slow = |slowness| Plan::slow_failover(slowness, &shape);
    let all = [
        // A vote had 150 ms, and a heartbeat 100 ms. No leader was elected, ever.
        ("slow_servers_elect_a_leader", 1, slow(Slowness::Disks(1_000))),
        ("distant_servers_elect_a_leader", 1, slow(Slowness::Distance(200))),
        (
            "a_leader_whose_clock_is_hours_ahead_does_nothing_early",
            1,
            clock_ahead(),
        ),
        (
            "a_given_up_stream_of_entries_takes_nothing_from_the_next_one",
            3,
            given_up_stream(),
        ),
        (
            "a_decision_about_a_node_that_takes_effect_late_is_made_good",
            652,
            late_decision(),
        ),
        ("acknowledged_writes_are_not_lost_in_silence", 1, lost_writes()),
        ("servers_that_are_away_cost_no_work", 1, away(3)),
        ("a_majority_that_is_away_costs_no_work", 2, away(2)),
    ];
    let regressions = all.map(|(name, seed, plan)| Regression {
        name,
        seed,
        shape: shape.clone(),
        plan,
    });
    let small = [
        full_disks(),
        lost_payments(),
        named_node_away(),
        cut_off_writer(),
        cut_off_writer_with_watchdog(),
    ];
    regressions.into_iter().chain(small).collect()
}

/// The only writer of an NFS claim was replaced by the clock. When the link returned, the old kernel wrote over the data of the replacement.
pub(crate) fn cut_off_writer() -> Regression {
    Regression {
        name: "a_cut_off_kernel_overwrites_nothing",
        seed: 1,
        shape: Shape {
            servers: 1,
            nodes: 2,
            faults_end: Duration::from_secs(12),
            client_pause_max: Duration::from_millis(500),
            ..Shape::pinned(&[Feature::SharedStorage])
        },
        plan: plan([(2_000, 11_000, Fault::Isolate("node-1".to_owned()))]),
    }
}

fn cut_off_writer_with_watchdog() -> Regression {
    let mut regression = cut_off_writer();
    regression.name = "a_watchdog_resets_a_cut_off_writer";
    regression.shape.features.insert(Feature::Watchdogs);
    regression
}

/// A pod without retries started again after a power cut, and finished runs on a silent node were Failed for good.
fn lost_payments() -> Regression {
    let node = |number: u64| format!("node-{number}");
    let silences = (0..6).map(|turn| {
        (
            2_000 + 3_000 * turn,
            7_000 + 3_000 * turn,
            Fault::Isolate(node(1 + turn % 3)),
        )
    });
    // So that some cuts come before the report of a start.
    let slow_reports = (22_000, 48_000, Fault::SlowDisk(server(1), 60));
    let cuts = (0..35).map(|turn| {
        (
            23_000 + 710 * turn,
            23_100 + 710 * turn,
            Fault::PowerCut(node(1 + turn % 3)),
        )
    });
    Regression {
        name: "a_lost_run_has_a_true_result",
        seed: 1,
        shape: Shape {
            servers: 1,
            faults_end: Duration::from_secs(48),
            client_pause_max: Duration::from_millis(500),
            ..Shape::pinned(&[Feature::Payments])
        },
        plan: plan(silences.chain([slow_reports]).chain(cuts)),
    }
}

/// Each replacement of a pod with `nodeName` was accepted on the dead node, and lost again.
fn named_node_away() -> Regression {
    Regression {
        name: "pods_wait_for_the_node_that_they_name",
        seed: 1,
        shape: Shape {
            servers: 1,
            nodes: 2,
            faults_end: Duration::from_secs(20),
            ..Shape::pinned(&[Feature::NodeNames])
        },
        plan: plan([
            (2_000, 10_000, Fault::PowerCut("node-1".to_owned())),
            (12_000, 20_000, Fault::PowerCut("node-2".to_owned())),
        ]),
    }
}

/// Each fault has its beginning and its end in milliseconds.
fn plan(faults: impl IntoIterator<Item = (u64, u64, Fault)>) -> Plan {
    let planned = faults.into_iter().map(|(from, to, fault)| Planned {
        from: Duration::from_millis(from),
        to: Duration::from_millis(to),
        fault,
    });
    Plan {
        faults: planned.collect(),
        ..Plan::default()
    }
}

fn server(number: usize) -> String {
    format!("server-{number}")
}

/// The leader failed running Jobs, deleted finished ones, and started CronJobs early.
fn clock_ahead() -> Plan {
    let jump = Jump {
        machine: server(1),
        is_ahead: true,
        hours: 23,
        from: Duration::from_secs(3),
        lasts: Duration::from_secs(6),
    };
    Plan {
        jump: Some(jump),
        ..Plan::default()
    }
}

/// The leader gave up a follower that did not answer for two seconds, but the connection went on reading the requests that
/// were meant for it, and took from the library what the next attempt was to send. The library then sent what it had sent
/// last, from an entry on that was purged meanwhile: a gap in the follower's log, or a leader that stops.
fn given_up_stream() -> Plan {
    plan([(1_539, 9_000, Fault::CutOneWay(server(2), server(1)))])
}

/// A leader wrote down that nodes were silent, lost its majority before that was agreed on, and led the same term again. It
/// looked at the nodes as they were written down then, which was ready, and the old decision took effect after that: the
/// nodes were heard and never called ready again.
fn late_decision() -> Plan {
    let damage = Change::Damage(DiskDamage::GoBack);
    Plan {
        change: Some((Duration::from_millis(2_290), damage, server(3))),
        ..plan([
            (3_749, 7_736, Fault::FullDisk(server(1), 32_085)),
            (4_254, 8_167, Fault::PowerCut(server(1))),
            (4_254, 8_167, Fault::PowerCut(server(2))),
            (4_254, 8_167, Fault::PowerCut(server(3))),
            (5_972, 6_698, Fault::Isolate(server(2))),
            (8_711, 9_000, Fault::Kill(server(1))),
        ])
    }
}

/// The server with the only copy of acknowledged writes followed a leader without them, and nobody was told.
fn lost_writes() -> Plan {
    plan([
        (2_000, 4_200, Fault::Kill(server(3))),
        (2_100, 2_100, Fault::CopyDisk(server(2))),
        (4_000, 5_500, Fault::Kill(server(1))),
        (4_000, 4_200, Fault::Damage(server(2), DiskDamage::GoBack)),
    ])
}

/// Servers exited, and stayed down unless something started them again.
fn full_disks() -> Regression {
    Regression {
        name: "servers_return_when_their_disks_have_room",
        seed: 1,
        shape: Shape {
            nodes: 2,
            ..Shape::pinned(&[Feature::Jobs])
        },
        plan: plan((1..=3).map(|number| (2_000, 7_000, Fault::FullDisk(server(number), 0)))),
    }
}

/// Agents killed all fenced pods when their leases expired.
fn away(servers: usize) -> Plan {
    plan((1..=servers).map(|number| (3_000, 8_000, Fault::PowerCut(server(number)))))
}
