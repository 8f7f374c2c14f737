//! Generated workloads against the model of the queue, and against its promises. `PROPTEST_CASES` sets their number.

use std::collections::BTreeMap;

use proptest::prelude::*;

use super::gang_tests::GANG;
use super::queue_model::{CPUS, Model, TEAMS, Work};
use super::queue_tests::{
    cluster, counts, end, lose, queue, reserved, running, serve, set_quota, stream, submit_with,
};
use crate::Fixture;
use crate::properties::cases;

/// A priority that counts against all namespaces, because the fixture has no `kube-system`.
const URGENT: &str = "priority: 1, preemptionPolicy: Never";
/// No pod of a stream runs for longer.
const RUN_SECONDS_MAX: usize = 3;

/// Submits Jobs of these parallelisms and priorities within one second, runs one pod at a time, and returns their order.
fn order_of_starts(fixture: &mut Fixture, jobs: &[(usize, bool)]) -> Vec<String> {
    submit_with(fixture, "a/first", 1, "cpu: 1", ("", ""));
    let names: Vec<_> = (0..jobs.len()).rev().map(|number| format!("j{number}")).collect();
    for (name, (pods, is_urgent)) in names.iter().zip(jobs) {
        fixture.apply(&format!(
            "{{apiVersion: batch/v1, kind: Job, metadata: {{name: {name}, namespace: a}}, spec: {{completions: 3, parallelism: {pods}, \
             template: {{spec: {{restartPolicy: Never, containers: [{{name: c, image: x, resources: {{requests: {{cpu: 1}}}}}}], {}}}}}}}}}",
            if *is_urgent { URGENT } else { "" }
        ));
    }
    fixture.settle();
    let mut order = vec!["a/first".to_owned()];
    while let Some(first) = queue(fixture, "").first() {
        let next = format!("a/{}", first.split(' ').nth(1).unwrap());
        // Ending a Job's pod fails unless the Job that was shown first has started.
        end(fixture, order.last().unwrap(), 1);
        order.push(next);
    }
    order
}

/// A step is an action, a team, CPUs and a pick. Action 0 creates a server, 1 to 5 a Job, and the others end the picked pod. New work with
/// the pick 0 is urgent.
fn compare(steps: &[(usize, usize, usize, usize)]) {
    let (mut fixture, mut model) = (cluster(&[&CPUS.to_string()]), Model::default());
    for (created, (action, team, cpus, pick)) in steps.iter().copied().enumerate() {
        let runs = model.works.iter().enumerate().filter(|(_, it)| it.runs);
        let picked = runs.map(|(number, _)| number).cycle().nth(pick);
        if let Some(number) = picked.filter(|_| action >= 6) {
            let work = model.works.remove(number);
            if work.never_ends {
                lose(&mut fixture, &work.name);
                model.replace(work, created);
            } else {
                end(&mut fixture, &work.name, 1);
            }
            fixture.restart_server();
            fixture.advance(1);
        } else {
            let (name, requests) = (format!("{}/w{created}", TEAMS[team].0), format!("cpu: {cpus}"));
            let (never_ends, is_urgent) = (action == 0 && cpus < 4, pick == 0);
            let in_pod = if is_urgent { URGENT } else { "" };
            if never_ends {
                serve(&mut fixture, "ReplicaSet", &name, &requests, in_pod);
            } else {
                submit_with(&mut fixture, &name, 1, &requests, ("", in_pod));
            }
            model.works.push(Work {
                name,
                team,
                cpus,
                is_urgent,
                never_ends,
                created,
                ..Work::default()
            });
        }
        model.settle();
        let holders = model.works.iter().filter(|it| it.reserved_at.is_some()).count();
        let agrees = model
            .works
            .iter()
            .all(|it| counts(&fixture, [&it.name]) == [usize::from(it.runs)]);
        assert!(
            agrees && holders == reserved(&fixture).len(),
            "step {created}: {model:?}\n{:#?}",
            queue(&fixture, "")
        );
    }
}

#[test]
fn nothing_is_left_over_for_others_before_a_replacement_is_created() {
    compare(&[
        (0, 1, 2, 1),
        (0, 2, 2, 1),
        (1, 0, 2, 1),
        (1, 1, 1, 1),
        (1, 2, 1, 0),
        (9, 0, 0, 1),
    ]);
}

#[test]
fn a_waiting_replacement_reserves_before_one_that_is_not_created_yet() {
    compare(&[
        (0, 1, 1, 1),
        (0, 0, 2, 1),
        (0, 0, 1, 0),
        (1, 1, 2, 0),
        (0, 0, 3, 0),
        (9, 0, 0, 1),
        (9, 0, 0, 0),
        (9, 0, 0, 1),
    ]);
}

#[test]
fn a_waiting_replacement_starts_before_one_that_is_not_created_yet() {
    compare(&[
        (0, 0, 3, 1),
        (0, 0, 1, 1),
        (0, 1, 2, 1),
        (0, 0, 1, 0),
        (9, 0, 0, 1),
        (9, 0, 0, 1),
    ]);
}

proptest! {
    #![proptest_config(cases(12))]

    #[test]
    fn the_scheduler_starts_and_reserves_what_the_model_does(
        steps in prop::collection::vec((0..10_usize, 0..3_usize, prop::sample::select(vec![1, 1, 1, 2, 2, 3, 4, 6, 7]), 0..6_usize), 24),
    ) {
        compare(&steps);
    }

    #[test]
    fn the_order_at_a_quota_is_that_at_full_nodes_and_the_one_that_is_shown(
        jobs in prop::collection::vec((2..4_usize, any::<bool>()), 2..4),
    ) {
        let mut limited = cluster(&["9"]);
        set_quota(&mut limited, "a", "pods: 1");
        prop_assert_eq!(order_of_starts(&mut limited, &jobs), order_of_starts(&mut cluster(&["1"]), &jobs));
    }

    #[test]
    fn work_that_fits_beside_the_servers_starts_within_the_bound(
        streams in prop::collection::vec((0..3_usize, 1..4_u8), 2..4),
        (pods, cpus) in prop::sample::select(vec![(1, 1), (1, 4), (2, 2), (5, 1)]),
        has_quota in any::<bool>(),
    ) {
        let mut fixture = cluster(&["6", "6"]);
        serve(&mut fixture, "ReplicaSet", "a/web", "cpu: 5", "");
        if has_quota {
            set_quota(&mut fixture, "a", "requests.cpu: 10");
        }
        let mut names = Vec::new();
        for (number, (team, cpus)) in streams.into_iter().enumerate() {
            names.push(format!("{}/s{number}", TEAMS[team].0));
            stream(&mut fixture, &names[number], 5, &format!("cpu: {cpus}"));
        }
        submit_with(&mut fixture, "a/x", pods, &format!("cpu: {cpus}"), (GANG, ""));
        let older = 5 * names.iter().filter(|name| name.starts_with("a/")).count();
        let (mut ends, mut second, mut reservations) = (BTreeMap::new(), 0, 0);
        while counts(&fixture, ["a/x"]) != [pods] {
            reservations = reservations.max(reserved(&fixture).len());
            prop_assert!(second <= (older + 1) * (reservations + 2) * RUN_SECONDS_MAX, "{:#?}", queue(&fixture, ""));
            let all: Vec<_> = names.iter().flat_map(|name| running(&fixture, name)).collect();
            for pod in all {
                let end = second + ends.len() % RUN_SECONDS_MAX;
                if *ends.entry(pod.clone()).or_insert(end) == second {
                    fixture.finish(&pod, 0);
                    fixture.settle();
                }
            }
            fixture.advance(1);
            second += 1;
        }
    }
}
