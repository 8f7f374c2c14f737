//! The two promises of the queue, in the model of a cluster: reservations cause no deadlock, and streams starve nobody.

use bosun_core::kinds::pod;
use proptest::prelude::*;

use super::queue_model_cluster::{CPUS, Cluster, LIMITED, OnStart, TICK_SECONDS, Work};
use super::queue_tests::{queue, reserved};
use crate::properties::cases;

/// No work takes longer, unless it waits for other work.
const WORK_SECONDS_MAX: i64 = 150;
/// The T of docs/reference/scheduling.md. The model notices a start and an end up to one tick late.
const RUN_SECONDS_MAX: i64 = WORK_SECONDS_MAX + 2 * TICK_SECONDS;

fn work(pods: usize, cpus: usize) -> Work {
    Work {
        team: LIMITED,
        pods,
        cpus,
        is_exclusive: false,
        seconds: WORK_SECONDS_MAX,
        on_start: OnStart::Nothing,
    }
}

fn exclusive(pods: usize) -> Work {
    Work {
        is_exclusive: true,
        ..work(pods, 1)
    }
}

fn driver(own: Work, executors: Work) -> Work {
    Work {
        on_start: OnStart::Await(Box::new(executors)),
        ..own
    }
}

/// Work that fits on two empty nodes.
fn any_work() -> impl Strategy<Value = Work> {
    let shapes = vec![
        work(1, 1),
        work(1, 1),
        work(1, 2),
        work(1, 4),
        work(2, 3),
        work(3, 2),
        exclusive(1),
        exclusive(2),
    ];
    let teams = prop::sample::select(vec![LIMITED, LIMITED, "b"]);
    (prop::sample::select(shapes), teams, 1..=WORK_SECONDS_MAX).prop_map(|(shape, team, seconds)| Work {
        team,
        seconds,
        ..shape
    })
}

fn any_work_or_driver() -> impl Strategy<Value = Work> {
    any_work().prop_recursive(2, 4, 1, |executors| {
        executors.prop_map(|executors| driver(work(1, 1), executors))
    })
}

/// Runs until all work has ended, or stands still for longer than a reservation may cause. Returns how many Jobs are left.
fn check_progress(mut cluster: Cluster, works: Vec<Work>) -> usize {
    let begin = cluster.now();
    for work in works {
        cluster.submit(work);
    }
    while !cluster.runs.is_empty()
        && cluster.now() - cluster.progressed <= cluster.progressed - begin + RUN_SECONDS_MAX
    {
        cluster.tick();
    }
    for run in cluster.runs.iter().filter(|run| run.started.is_none()) {
        assert!(
            !cluster.fits(run),
            "{run:?} fits: {:#?}",
            queue(&cluster.fixture, "")
        );
    }
    cluster.runs.len()
}

/// Submits work among endless streams, and checks both bounds of docs/reference/scheduling.md.
fn check_bound(mut cluster: Cluster, streams: Vec<Work>, large: Work) {
    for stream in streams {
        cluster.submit(Work {
            on_start: OnStart::Repeat,
            ..stream
        });
        cluster.tick();
    }
    let rounds = |count: usize| i64::try_from(count).unwrap() * RUN_SECONDS_MAX;
    let older = cluster
        .runs
        .iter()
        .filter(|run| run.started.is_none() && run.name.starts_with(large.team))
        .count();
    let name = cluster.submit(large);
    let begin = cluster.now();
    let mut reservations_max = 0;
    let mut due = i64::MAX;
    while cluster
        .runs
        .iter()
        .any(|run| run.name == name && run.started.is_none())
    {
        let reservations = reserved(&cluster.fixture).len();
        reservations_max = reservations_max.max(reservations);
        let pods = cluster.pods(&name);
        if pods.iter().any(|pod| pod::nominated_node(pod).is_some()) {
            due = due.min(cluster.now() + rounds(reservations - pods.len() + 3));
        }
        let latest = due.min(begin + rounds((older + 1) * (reservations_max + 4)));
        assert!(
            cluster.now() <= latest,
            "{name} starves: {:#?}",
            queue(&cluster.fixture, "")
        );
        cluster.tick();
    }
}

#[test]
fn a_driver_gets_its_executors_whenever_it_has_started() {
    let spark = || driver(work(1, 1), work(1, 1));
    for works in [
        // Before the reservation.
        vec![spark(), work(1, CPUS)],
        // From an older reservation.
        vec![
            Work {
                team: "b",
                ..work(1, CPUS)
            },
            spark(),
            Work {
                team: "heavy",
                ..work(1, CPUS)
            },
        ],
        // In borrowed room, with an executor that fits only after the first pod has ended.
        vec![work(1, 3), work(1, CPUS), spark()],
        // As the executor of another driver.
        vec![driver(work(1, 1), spark()), exclusive(1)],
    ] {
        assert_eq!(check_progress(Cluster::new(1, None), works.clone()), 0);
        assert_eq!(check_progress(Cluster::new(4, Some(CPUS)), works), 0);
    }
}

#[test]
fn a_gang_lends_its_idle_node_while_a_driver_holds_the_other() {
    for gang in [work(2, CPUS), exclusive(2)] {
        let works = vec![driver(work(1, 1), work(1, CPUS)), gang];
        assert_eq!(check_progress(Cluster::new(2, None), works), 0);
    }
}

#[test]
fn anti_affinity_in_either_direction_starves_no_gang() {
    for (stream, gang) in [
        (exclusive(1), exclusive(2)),
        (work(1, 2), exclusive(2)),
        (exclusive(1), work(2, 3)),
    ] {
        check_bound(Cluster::new(2, None), vec![stream], gang);
    }
}

#[test]
fn loans_to_a_stream_come_to_an_end() {
    for cluster in [Cluster::new(1, None), Cluster::new(2, Some(CPUS))] {
        check_bound(cluster, vec![work(1, 1)], work(1, CPUS));
    }
}

proptest! {
    #![proptest_config(cases(12))]

    #[test]
    fn work_stands_still_only_if_nothing_fits(
        nodes in 2..4_usize,
        quota_cpus in prop::option::of(6..10_usize),
        works in prop::collection::vec(any_work_or_driver(), 3..7),
    ) {
        check_progress(Cluster::new(nodes, quota_cpus), works);
    }

    #[test]
    fn any_work_starts_within_the_bound_among_any_streams(
        nodes in 2..4_usize,
        quota_cpus in prop::option::of(6..10_usize),
        streams in prop::collection::vec(any_work(), 1..4),
        large in any_work(),
    ) {
        check_bound(Cluster::new(nodes, quota_cpus), streams, large);
    }
}
