//! The replacement of a lost pod goes before new work, at full nodes and at a quota.

use bosun_core::node_health::NodeHealth;
use bosun_proto::{Key, Kind};

use super::gang_tests::{ALL, GANG};
use super::queue_tests::{cluster, counts, end, lose, running, serve, set_quota, submit, submit_with};

#[test]
fn a_lost_pod_gets_its_own_room_back_even_if_the_server_restarts() {
    for (cpus, quota, rival) in [("2", "pods: 9", "b/rival"), ("9", "pods: 2", "default/rival")] {
        for kind in ["Deployment", "StatefulSet", GANG, ALL] {
            let mut fixture = cluster(&[cpus]);
            set_quota(&mut fixture, "default", quota);
            if [GANG, ALL].contains(&kind) {
                submit_with(&mut fixture, "default/x", 2, "cpu: 1", (kind, ""));
            } else {
                serve(&mut fixture, kind, "default/x-one", "cpu: 1", "");
                serve(&mut fixture, kind, "default/x-two", "cpu: 1", "");
            }
            submit(&mut fixture, rival, 2, "cpu: 1");
            lose(&mut fixture, "default/x");
            fixture.restart_server();
            fixture.settle();
            fixture.stop_ending();
            fixture.settle();
            assert_eq!(counts(&fixture, ["default/x", rival]), [2, 0], "{kind}, {quota}");
        }
    }
}

#[test]
fn after_the_loss_of_a_node_a_replacement_goes_before_a_reservation() {
    let mut fixture = cluster(&["2"]);
    serve(&mut fixture, "Deployment", "a/web", "cpu: 2", "");
    fixture.add_node("n1", &[("cpu", "2"), ("pods", "9")]);
    submit(&mut fixture, "a/sweep", 4, "cpu: 1");
    serve(&mut fixture, "Deployment", "b/new", "cpu: 1", "");
    fixture.set_node_health("n0", NodeHealth::Lost);
    fixture.settle();
    fixture.restart_server();
    end(&mut fixture, "a/sweep", 2);
    assert_eq!(counts(&fixture, ["a/web", "b/new"]), [1, 0]);
}

#[test]
fn a_gang_keeps_its_room_while_it_backs_off_and_no_longer_than_it_exists() {
    for (cpus, quota) in [("2", "pods: 9"), ("9", "pods: 2")] {
        let mut fixture = cluster(&[cpus]);
        set_quota(&mut fixture, "a", quota);
        submit_with(&mut fixture, "a/x", 2, "cpu: 1", (GANG, ""));
        submit(&mut fixture, "a/rival", 1, "cpu: 1");
        fixture.finish(&running(&fixture, "a/x")[0], 1);
        fixture.advance(5);
        assert_eq!(counts(&fixture, ["a/x", "a/rival"]), [1, 0]);
        fixture.delete(&Key::new(Kind::Job, "a", "x"), None);
        fixture.settle();
        assert_eq!(counts(&fixture, ["a/rival"]), [1]);
    }
}

#[test]
fn new_work_does_not_get_what_a_higher_priority_leaves_of_the_room_of_a_lost_pod() {
    let mut fixture = cluster(&["3"]);
    serve(&mut fixture, "ReplicaSet", "a/web", "cpu: 2", "");
    submit(&mut fixture, "b/sweep", 2, "cpu: 1");
    submit_with(
        &mut fixture,
        "a/urgent",
        1,
        "cpu: 1",
        ("", "priority: 1, preemptionPolicy: Never"),
    );
    lose(&mut fixture, "a/web");
    assert_eq!(counts(&fixture, ["a/urgent", "b/sweep"]), [1, 1]);
}

#[test]
fn the_replacement_of_a_daemon_set_keeps_its_place_on_its_own_node() {
    for is_busy in [true, false] {
        let mut fixture = cluster(&["20", "20"]);
        serve(&mut fixture, "DaemonSet", "a/ingress", "cpu: 3", "");
        submit(&mut fixture, "a/long", if is_busy { 2 } else { 0 }, "cpu: 2");
        submit(&mut fixture, "b/large", 1, "cpu: 19");
        for _ in 0..2 {
            lose(&mut fixture, "a/ingress");
            fixture.settle();
            assert_eq!(counts(&fixture, ["a/ingress", "b/large"]), [2, 0], "{is_busy}");
        }
    }
}
