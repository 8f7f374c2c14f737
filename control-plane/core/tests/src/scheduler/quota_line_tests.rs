//! The line at a quota: what must not hold it up, and what the report says.

use super::gang_tests::GANG;
use super::queue_tests::{cluster, counts, end, queue, serve, set_quota, stream, submit, submit_with};

#[test]
fn no_room_is_reserved_beside_pods_that_will_not_end() {
    for blocker in ["server", "no node", "a day old"] {
        let mut fixture = cluster(&["9"]);
        set_quota(&mut fixture, "a", "requests.cpu: 3");
        match blocker {
            "server" => serve(&mut fixture, "ReplicaSet", "a/first", "cpu: 1", ""),
            "no node" => submit(&mut fixture, "a/first", 1, "cpu: 1, memory: 1Ti"),
            _ => submit(&mut fixture, "a/first", 1, "cpu: 1"),
        }
        submit(&mut fixture, "a/large", 1, "cpu: 3");
        submit(&mut fixture, "a/small", 3, "cpu: 2");
        if blocker == "a day old" {
            assert_eq!(counts(&fixture, ["a/small"]), [0]);
            fixture.advance(25 * 3_600);
        }
        end(&mut fixture, "a/small", 3);
    }
}

#[test]
fn room_is_reserved_beside_a_pod_that_waits_for_a_busy_node() {
    let mut fixture = cluster(&["9"]);
    set_quota(&mut fixture, "a", "requests.cpu: 3");
    submit(&mut fixture, "b/busy", 1, "cpu: 9");
    submit(&mut fixture, "a/first", 1, "cpu: 1");
    submit(&mut fixture, "a/large", 1, "cpu: 3");
    submit(&mut fixture, "a/small", 1, "cpu: 2");
    end(&mut fixture, "b/busy", 1);
    end(&mut fixture, "a/first", 1);
    assert_eq!(counts(&fixture, ["a/large", "a/small"]), [1, 0]);
}

#[test]
fn a_limit_holds_up_only_the_work_that_counts_against_it() {
    let mut fixture = cluster(&["9"]);
    set_quota(&mut fixture, "a", "pods: 3, requests.ephemeral-storage: 1Gi");
    for job in ["a/one", "a/two", "a/three"] {
        submit(&mut fixture, job, 2, "ephemeral-storage: 1Gi");
    }
    submit(&mut fixture, "a/other", 2, "cpu: 1");
    end(&mut fixture, "a/other", 2);
}

#[test]
fn a_new_server_waits_only_for_the_pods_that_were_missing_before() {
    for kind in ["Deployment", "StatefulSet", "DaemonSet"] {
        let mut fixture = cluster(&["9"]);
        set_quota(&mut fixture, "a", "pods: 1");
        stream(&mut fixture, "a/sweep", 3, "");
        serve(&mut fixture, kind, "a/web", "", "");
        assert!(queue(&fixture, "a")[1].starts_with("2 web"), "{kind}");
        end(&mut fixture, "a/sweep", 3);
        assert_eq!(counts(&fixture, ["a/web"]), [1], "{kind}");
    }
}

#[test]
fn two_gangs_that_need_several_plans_do_not_share_a_quota() {
    let mut fixture = cluster(&["9"]);
    let pods = bosun_controllers::job::NEW_PODS_PER_PLAN + 2;
    set_quota(&mut fixture, "a", "pods: 0");
    for job in ["a/y", "a/x"] {
        submit_with(&mut fixture, job, pods, "", (GANG, ""));
    }
    set_quota(&mut fixture, "a", &format!("pods: {}", 2 * pods - 2));
    assert_eq!(counts(&fixture, ["a/y", "a/x"]), [pods, 0]);
}

#[test]
fn the_report_lists_work_that_can_never_start() {
    let mut fixture = cluster(&["1"]);
    fixture.apply("{apiVersion: v1, kind: LimitRange, metadata: {name: l, namespace: a}, spec: {limits: [{type: Container, max: {cpu: 2}}]}}");
    submit(&mut fixture, "a/refused", 1, "cpu: 3");
    submit(&mut fixture, "a/large", 1, "cpu: 2");
    let shown = queue(&fixture, "");
    assert!(shown[0].contains("would not fit even after"), "{shown:?}");
    assert!(
        shown[1].starts_with("0 refused x0: pods are forbidden"),
        "{shown:?}"
    );
}
