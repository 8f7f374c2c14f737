//! A node that leaves gives its volumes up by a release, and never because the servers declare it off.

use bosun_core::admission::drain::DrainOptions;
use bosun_core::admission::node_leave::{self, LeaveStep};

use super::*;

fn drain(fixture: &Fixture) -> LeaveStep {
    let stored = fixture.get::<Node>("n1").into();
    node_leave::drain(
        &fixture.snapshot(),
        &stored,
        DrainOptions::default(),
        fixture.now(),
    )
}

fn remove(fixture: &Fixture) -> LeaveStep {
    node_leave::remove(
        &fixture.snapshot(),
        &fixture.get::<Node>("n1").into(),
        fixture.now(),
    )
}

/// Takes the steps that are possible, and returns what the next one waits for.
fn go_on(fixture: &mut Fixture, next: fn(&Fixture) -> LeaveStep) -> String {
    while fixture.snapshot().find::<Node>("", "n1").is_some() {
        match next(fixture) {
            LeaveStep::Write(writes) => fixture.must(writes),
            LeaveStep::Wait(awaited) => return awaited,
            LeaveStep::Done => break,
        }
    }
    String::new()
}

#[test]
fn a_node_leaves_only_after_a_proof() {
    for is_released in [true, false] {
        let mut fixture = idle_holder();
        assert!(go_on(&mut fixture, drain).contains("has not released PersistentVolume export"));
        if is_released {
            let number = order(&fixture);
            answer(&mut fixture, "n1", number);
        } else {
            stay_lost(&mut fixture, 1_000_000);
            assert!(go_on(&mut fixture, drain).contains("has not released"));
            assert!(go_on(&mut fixture, remove).contains("may still write"));
            stay_lost(&mut fixture, 1_000_000);
            assert_eq!(record(&fixture), ["n1 idle"]);
            fixture.declare_off("n1");
            stay_lost(&mut fixture, 0);
        }
        assert_eq!(go_on(&mut fixture, drain), "");
        assert_eq!(go_on(&mut fixture, remove), "");
        assert_eq!(obstacle(&fixture, "next"), "");
    }
}

#[test]
fn a_daemon_set_keeps_a_node_if_only_the_agent_could_confirm_its_end() {
    for (annotations, volumes, is_obstacle) in [
        ("", &[][..], false),
        (STOPS, &[], false),
        ("bosun.dev/on-node-loss: wait", &[], true),
        ("", &[NFS], true),
    ] {
        let mut fixture = two_nodes();
        let pod = template(
            annotations,
            volumes,
            "nodeSelector: {kubernetes.io/hostname: n1},",
        );
        fixture.apply(&replica_set(&pod).replace("ReplicaSet", "DaemonSet"));
        fixture.settle();
        let found = node_leave::obstacles(&fixture.snapshot(), "n1", DrainOptions::default(), fixture.now());
        assert_eq!(!found.is_empty(), is_obstacle, "{pod}");
        assert_eq!(go_on(&mut fixture, drain), "");
        stay_lost(&mut fixture, 0);
        fixture.settle();
        assert_eq!(!go_on(&mut fixture, remove).is_empty(), is_obstacle, "{pod}");
    }
}
