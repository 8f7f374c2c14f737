//! Who may use reserved room, and from when. Most cases run on a full node and at a full quota, with the same result.

use bosun_core::admission;
use bosun_proto::{Key, Kind};
use serde_json::json;

use super::queue_model_cluster::EXCLUSIVE;
use super::queue_tests::{
    cluster, counts, end, queue, reserved, serve, set_quota, stream, submit, submit_with,
};
use crate::Fixture;

/// A loan begins after a minute, and a Job at a quota notices that within another.
const LOAN_SECONDS: i64 = 120;

/// Two clusters that give the namespace a 8 CPUs and 9Gi of disk: by their node, and by a quota.
fn node_and_quota() -> [Fixture; 2] {
    let mut limited = cluster(&["99", "99"]);
    set_quota(
        &mut limited,
        "a",
        "requests.cpu: 8, requests.ephemeral-storage: 9Gi",
    );
    [cluster(&["8"]), limited]
}

#[test]
fn waiting_for_one_resource_leaves_the_rest_of_another() {
    for mut fixture in node_and_quota() {
        submit(&mut fixture, "a/train", 5, "cpu: 3, ephemeral-storage: 9Gi");
        submit(&mut fixture, "a/tiny", 1, "cpu: 1");
        submit(&mut fixture, "a/report", 3, "cpu: 2");
        assert_eq!(counts(&fixture, ["a/tiny", "a/report"]), [1, 2]);
        end(&mut fixture, "a/train", 5);
    }
}

#[test]
fn after_a_minute_only_pods_that_end_borrow_and_only_while_the_driver_runs() {
    for mut fixture in node_and_quota() {
        submit(&mut fixture, "a/driver", 1, "cpu: 2");
        fixture.advance(600);
        submit(&mut fixture, "a/large", 1, "cpu: 7");
        serve(&mut fixture, "Deployment", "a/web", "cpu: 2", "");
        submit(&mut fixture, "a/executor", 9, "cpu: 2");
        fixture.advance(55);
        assert_eq!(counts(&fixture, ["a/executor"]), [0]);
        fixture.restart_server();
        fixture.advance(60);
        assert_eq!(counts(&fixture, ["a/executor", "a/web"]), [3, 0]);
        end(&mut fixture, "a/executor", 3);
        end(&mut fixture, "a/driver", 1);
        end(&mut fixture, "a/executor", 3);
        assert_eq!(counts(&fixture, ["a/large"]), [1]);
    }
}

#[test]
fn an_old_pod_that_is_not_in_the_way_causes_no_loan() {
    for mut fixture in node_and_quota() {
        submit(&mut fixture, "a/old", 1, "cpu: 1");
        submit(&mut fixture, "a/first", 1, "cpu: 7");
        submit(&mut fixture, "a/second", 1, "cpu: 5");
        submit(&mut fixture, "a/large", 1, "cpu: 7");
        fixture.advance(600);
        end(&mut fixture, "a/first", 1);
        submit(&mut fixture, "a/small", 1, "cpu: 1");
        fixture.advance(590);
        assert_eq!(counts(&fixture, ["a/second", "a/small"]), [1, 0]);
        fixture.advance(LOAN_SECONDS);
        assert_eq!(counts(&fixture, ["a/small"]), [1]);
    }
}

#[test]
fn the_wait_of_a_long_job_begins_again_with_each_pod() {
    for mut fixture in node_and_quota() {
        stream(&mut fixture, "a/sweep", 2, "cpu: 7");
        fixture.advance(3_600);
        submit(&mut fixture, "a/driver", 1, "cpu: 2");
        end(&mut fixture, "a/sweep", 2);
        submit(&mut fixture, "a/executor", 1, "cpu: 2");
        fixture.advance(LOAN_SECONDS);
        assert_eq!(counts(&fixture, ["a/driver", "a/executor"]), [1, 1]);
    }
}

#[test]
fn small_borrowers_do_not_starve_an_executor() {
    for mut fixture in node_and_quota() {
        submit(&mut fixture, "a/driver", 1, "cpu: 2");
        submit(&mut fixture, "a/large", 1, "cpu: 8");
        stream(&mut fixture, "a/small", 7, "cpu: 1");
        fixture.advance(LOAN_SECONDS);
        submit(&mut fixture, "a/executor", 1, "cpu: 4");
        end(&mut fixture, "a/small", 6);
        assert_eq!(counts(&fixture, ["a/executor"]), [1]);
    }
}

#[test]
fn an_executor_is_found_behind_many_large_jobs() {
    for mut fixture in node_and_quota() {
        submit(&mut fixture, "a/driver", 1, "cpu: 2");
        for number in 0..20 {
            submit(&mut fixture, &format!("a/large{number}"), 1, "cpu: 8");
        }
        submit(&mut fixture, "a/executor", 1, "cpu: 2");
        fixture.advance(LOAN_SECONDS);
        assert_eq!(counts(&fixture, ["a/executor"]), [1]);
        assert!(reserved(&fixture).len() <= 1);
    }
}

#[test]
fn a_server_behind_a_stalled_reservation_lends_its_room_and_port_too() {
    let port = "initContainers: [{name: i, image: x, restartPolicy: Always, ports: [{containerPort: 80, hostPort: 80}]}]";
    let mut fixture = cluster(&["4"]);
    submit(&mut fixture, "a/driver", 1, "cpu: 1");
    submit(&mut fixture, "heavy/large", 1, "cpu: 4");
    serve(&mut fixture, "Deployment", "b/web", "cpu: 3", port);
    submit_with(&mut fixture, "a/executor", 2, "cpu: 1", ("", port));
    fixture.advance(LOAN_SECONDS);
    assert_eq!(counts(&fixture, ["a/executor", "b/web"]), [1, 0]);
}

#[test]
fn anti_affinity_reserves_and_lends_a_whole_zone() {
    let mut fixture = cluster(&["2", "2", "2"]);
    let patch = json!({"metadata": {"labels": {"zone": "one"}}});
    for node in ["n0", "n1", "n2"] {
        fixture
            .try_patch(&Key::new(Kind::Node, "", node), &patch, admission::update)
            .unwrap();
    }
    submit(&mut fixture, "a/driver", 1, "cpu: 2");
    submit_with(
        &mut fixture,
        "a/alone",
        1,
        "",
        ("", &EXCLUSIVE.replace("kubernetes.io/hostname", "zone")),
    );
    submit(&mut fixture, "a/executor", 3, "cpu: 2");
    let shown = queue(&fixture, "a");
    assert!(shown[1].contains("2 node(s) were reserved"), "{shown:?}");
    fixture.advance(60);
    end(&mut fixture, "a/driver", 1);
    end(&mut fixture, "a/executor", 2);
    assert_eq!(counts(&fixture, ["a/alone", "a/executor"]), [1, 0]);
}

#[test]
fn nothing_is_reserved_beside_a_rival_that_never_ends() {
    for (in_server, in_job) in [(EXCLUSIVE, ""), ("", EXCLUSIVE)] {
        let mut fixture = cluster(&["4"]);
        serve(&mut fixture, "Deployment", "a/web", "", in_server);
        submit_with(&mut fixture, "a/x", 1, "", ("", in_job));
        assert_eq!((counts(&fixture, ["a/x"]), reserved(&fixture)), ([0], vec![]));
    }
}
