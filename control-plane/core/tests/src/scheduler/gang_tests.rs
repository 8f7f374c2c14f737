//! Gangs, from the Job to its binds and restarts.

use bosun_core::kinds::{self, job};
use bosun_core::node_health::NodeHealth;
use bosun_proto::batch_v1::Job;
use bosun_proto::{Key, Kind};
use proptest::prelude::*;

use super::queue_tests::{cluster, counts, end, queue, reserved, running, serve, submit, submit_with};
use crate::Fixture;

pub(super) const GANG: &str = "scheduling: {schedulingPolicy: {gang: {}}}";
pub(super) const ALL: &str =
    "completionMode: Indexed, scheduling: {schedulingPolicy: {gang: {}}, disruptionMode: {all: {}}}";

fn submit_gang(fixture: &mut Fixture, job: &str, pods: usize) {
    submit_with(fixture, job, pods, "cpu: 1", (GANG, ""));
}

#[test]
fn two_gangs_never_hold_half_each_and_a_gang_is_one_transaction() {
    for pods in [3, 250] {
        let mut fixture = cluster(&[]);
        submit_gang(&mut fixture, "a/x", pods);
        submit_gang(&mut fixture, "b/y", pods);
        fixture.add_node("n", &[("cpu", &(pods + 1).to_string()), ("pods", "500")]);
        let plans = bosun_scheduler::schedule(
            &fixture.snapshot(),
            &[Key::new(Kind::Node, "", "n")],
            fixture.now(),
        );
        assert_eq!(plans[0].1.writes.len(), pods);
        fixture.settle();
        end(&mut fixture, "a/x", 1);
        assert_eq!(counts(&fixture, ["a/x", "b/y"]), [pods - 1, 0]);
        for pod in running(&fixture, "a/x") {
            fixture.finish(&pod, 0);
        }
        fixture.settle();
        assert_eq!(counts(&fixture, ["b/y"]), [pods]);
    }
}

#[test]
fn min_count_pods_start_together_and_it_can_be_lowered() {
    let mut fixture = cluster(&["3"]);
    submit_gang(&mut fixture, "default/x", 5);
    for (min_count, expected) in [(4, 0), (2, 3)] {
        fixture.update::<Job>("x", |job| {
            let scheduling = job.spec.get_or_insert_default().scheduling.as_mut().unwrap();
            scheduling
                .scheduling_policy
                .as_mut()
                .unwrap()
                .gang
                .as_mut()
                .unwrap()
                .min_count = Some(min_count);
        });
        fixture.settle();
        assert_eq!(counts(&fixture, ["default/x"]), [expected]);
    }
    end(&mut fixture, "default/x", 5);
    assert!(job::outcome_of(&fixture.job("x")).is_some());
}

#[test]
fn small_pods_do_not_starve_a_gang_and_a_hopeless_gang_reserves_nothing() {
    let mut fixture = cluster(&["2", "2"]);
    submit(&mut fixture, "a/small", 30, "cpu: 1");
    submit_gang(&mut fixture, "b/hopeless", 5);
    end(&mut fixture, "a/small", 1);
    assert_eq!((counts(&fixture, ["a/small"]), reserved(&fixture)), ([4], vec![]));
    submit_gang(&mut fixture, "b/x", 3);
    end(&mut fixture, "a/small", 4);
    assert_eq!(counts(&fixture, ["a/small", "b/x"]), [1, 3]);
}

#[test]
fn another_team_does_not_get_reserved_room() {
    for (pods, requests, in_job) in [(4, "cpu: 1", GANG), (1, "cpu: 4", "")] {
        let mut fixture = cluster(&["4"]);
        submit(&mut fixture, "a/long", 1, "cpu: 100m");
        submit_with(&mut fixture, "a/large", pods, requests, (in_job, ""));
        submit(&mut fixture, "a/small", 1, "cpu: 1");
        serve(&mut fixture, "Deployment", "b/web", "cpu: 1", "");
        fixture.advance(600);
        // The long pod may wait for the small one, which has borrowed the room.
        end(&mut fixture, "a/small", 1);
        end(&mut fixture, "a/long", 1);
        assert_eq!(counts(&fixture, ["a/large", "b/web"]), [pods, 0]);
        end(&mut fixture, "a/large", pods);
        assert_eq!(counts(&fixture, ["b/web"]), [1]);
    }
}

#[test]
fn a_gang_preempts_only_if_all_of_it_fits_then() {
    for (pods, expected) in [(5, [3, 0]), (3, [1, 3])] {
        let mut fixture = cluster(&["2", "2"]);
        submit(&mut fixture, "default/low", 3, "cpu: 1");
        submit_with(&mut fixture, "default/x", pods, "cpu: 1", (GANG, "priority: 5"));
        assert_eq!(counts(&fixture, ["default/low", "default/x"]), [expected[0], 0]);
        fixture.stop_ending();
        fixture.settle();
        assert_eq!(counts(&fixture, ["default/low", "default/x"]), expected);
    }
}

#[test]
fn all_start_again_when_one_is_lost() {
    type Loss = fn(&mut Fixture, &str);
    let losses: [(Loss, i32); 3] = [
        (|fixture, pod| fixture.finish(pod, 1), 1),
        (
            |fixture, pod| fixture.delete(&Key::new(Kind::Pod, "default", pod), None),
            1,
        ),
        (|fixture, _| fixture.set_node_health("n0", NodeHealth::Lost), 0),
    ];
    for (lose, failed) in losses {
        let mut fixture = cluster(&["1", "1", "1"]);
        submit_with(&mut fixture, "default/x", 3, "cpu: 1", (ALL, ""));
        fixture.add_node("spare", &[("cpu", "3"), ("pods", "9")]);
        let before = fixture.pod_names();
        lose(&mut fixture, &before[0]);
        fixture.advance(15);
        assert_eq!(counts(&fixture, ["default/x"]), [0], "the old pods still run");
        fixture.change_leader();
        fixture.stop_ending();
        fixture.settle();
        assert_eq!(counts(&fixture, ["default/x"]), [3]);
        end(&mut fixture, "default/x", 3);
        let job = fixture.job("x");
        assert_eq!(
            (job::status(&job).succeeded, job::status(&job).failed),
            (3, failed)
        );
        assert!(fixture.reasons(Kind::Job, "x").contains(&"GangRestart"));
    }
}

#[test]
fn more_completions_than_parallelism_run_gang_after_gang() {
    let mut fixture = cluster(&["4"]);
    submit_with(&mut fixture, "default/x", 5, "cpu: 1", (ALL, ""));
    fixture.update::<Job>("x", |job| job.spec.get_or_insert_default().parallelism = Some(3));
    fixture.settle();
    for expected in [3, 2, 1, 2, 1] {
        assert_eq!(counts(&fixture, ["default/x"]), [expected]);
        end(&mut fixture, "default/x", 1);
    }
}

#[test]
fn a_gang_shares_a_new_claim() {
    for (mode, expected) in [("ReadWriteOnce", 2), ("ReadWriteOncePod", 0)] {
        let mut fixture = cluster(&["2", "2"]);
        fixture.apply(&format!(
            "{{apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: {{name: disk}}, provisioner: {}}}\n---\n\
             {{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {{name: data}}, spec: {{storageClassName: disk, \
             accessModes: [{mode}], resources: {{requests: {{storage: 1Mi}}}}}}}}",
            bosun_proto::volumes::LOCAL_PROVISIONER
        ));
        let volumes = "volumes: [{name: v, persistentVolumeClaim: {claimName: data}}]";
        submit_with(&mut fixture, "default/x", 2, "cpu: 1", (GANG, volumes));
        assert_eq!(
            counts(&fixture, ["default/x"]),
            [expected],
            "{:?}",
            queue(&fixture, "")
        );
        assert!(queue(&fixture, "").iter().all(|entry| entry.contains(mode)));
    }
}

#[test]
fn younger_jobs_do_not_starve_a_gang_at_a_quota() {
    for (pods, requests, policy, expected) in [
        (3, "cpu: 1", GANG, [3, 0]),
        (4, "cpu: 1", GANG, [0, 3]),
        (1, "cpu: 3", "", [1, 0]),
    ] {
        let mut fixture = cluster(&["9"]);
        fixture.apply("{apiVersion: v1, kind: ResourceQuota, metadata: {name: q, namespace: a}, spec: {hard: {requests.cpu: 3}}}");
        submit(&mut fixture, "a/first", 2, "cpu: 1");
        submit_with(&mut fixture, "a/x", pods, requests, (policy, ""));
        assert!(queue(&fixture, "a")[0].starts_with("1 x x0: "));
        submit(&mut fixture, "a/small", 9, "cpu: 1");
        end(&mut fixture, "a/first", 2);
        assert_eq!(counts(&fixture, ["a/x", "a/small"]), expected);
        end(&mut fixture, "a/x", expected[0]);
        assert_eq!(counts(&fixture, ["a/small"]), [3]);
    }
}

#[test]
fn settings_without_their_effect_get_a_warning() {
    for (scheduling, expected) in [
        ("disruptionMode: {all: {}}", "needs schedulingPolicy.gang"),
        (
            "schedulingPolicy: {gang: {minCount: 1}}, disruptionMode: {all: {}}",
            "minCount is ignored",
        ),
    ] {
        let mut fixture = cluster(&["2"]);
        submit_with(
            &mut fixture,
            "default/x",
            2,
            "",
            (&format!("scheduling: {{{scheduling}}}"), ""),
        );
        let warnings = kinds::warnings(&fixture.job("x").into());
        assert!(warnings[0].contains(expected), "{warnings:?}");
        assert_eq!(counts(&fixture, ["default/x"]), [2]);
    }
}

#[test]
fn the_dask_example_waits_for_its_third_node() {
    let mut fixture = cluster(&["4", "4"]);
    fixture.apply(include_str!("../../../../../examples/dask.yaml"));
    fixture.settle();
    let expected = "1 dask x3: The gang needs room for 3 pods at once. For one of them, 0/2 nodes are available: 2 node(s) didn't \
                    match pod anti-affinity rules.";
    assert_eq!(queue(&fixture, ""), [expected]);
    fixture.add_node("third", &[("cpu", "1"), ("memory", "1Gi"), ("pods", "9")]);
    fixture.settle();
    assert_eq!(counts(&fixture, ["default/dask"]), [3]);
}

proptest! {
    #![proptest_config(crate::properties::cases(40))]

    /// Each Job fits on the empty cluster, so reservations that wait for each other would leave some unfinished.
    #[test]
    fn any_mix_of_gangs_and_pods_runs_to_its_end(
        jobs in prop::collection::vec((0..3_usize, 1..4_usize, 1..5_u8, any::<bool>(), 0..4_usize), 4..10),
        pick in 0..100_usize,
    ) {
        let mut fixture = cluster(&["4", "4", "5"]);
        let mut names = Vec::new();
        for (number, (team, pods, cpu, is_gang, more)) in jobs.into_iter().enumerate() {
            let name = format!("{}/j{number}", ["a", "b", "heavy"][team]);
            let in_pod = ["", "activeDeadlineSeconds: 99", "activeDeadlineSeconds: 999", "priority: 1, preemptionPolicy: Never"][more];
            submit_with(&mut fixture, &name, pods, &format!("cpu: {cpu}"), (if is_gang { GANG } else { "" }, in_pod));
            names.push((name, is_gang));
        }
        loop {
            let (mut pods, waiting) = (Vec::new(), queue(&fixture, "").join("\n"));
            for (number, (name, is_gang)) in names.iter().enumerate() {
                let (bound, waits) = (running(&fixture, name), waiting.contains(&format!(" j{number} ")));
                prop_assert!(!(*is_gang && waits) || bound.is_empty(), "{} is bound in part", name);
                pods.extend(bound);
            }
            if pods.is_empty() {
                prop_assert_eq!(waiting, "");
                break;
            }
            fixture.finish(&pods[pick % pods.len()], 0);
            fixture.settle();
        }
    }
}
