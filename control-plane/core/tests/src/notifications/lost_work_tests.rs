//! What the message about a dead node says of its workloads.

use super::*;

#[test]
fn a_dead_node_gives_one_message_and_another_team_learns_nothing() {
    let mut fixture = fixture(CENTRAL);
    fixture.apply(&CENTRAL.replace("kube-system", "other"));
    post_all(&mut fixture);
    for object in [
        "StatefulSet db",
        "StatefulSet cache",
        "Deployment web",
        "DaemonSet logs",
        "Job sum",
    ] {
        add(&mut fixture, object, MAIN);
    }
    run_on(&mut fixture, "n1");
    add_n2(&mut fixture);
    kill_n1(&mut fixture);
    assert_eq!(messages_within(&mut fixture, 15), [""; 0]);
    run_on(&mut fixture, "n2");
    let told = messages_within(&mut fixture, 20);
    let fates = "Down: StatefulSet default/db. Moved: Deployment default/web, Job default/sum, StatefulSet default/cache. See";
    assert!(
        told.len() == 1 && told[0].contains(fates) && told[0].contains("declare-off n1"),
        "{told:?}"
    );
    assert_eq!(messages(&mut fixture, 5), [""; 0]);
    let snapshot = fixture.snapshot();
    assert_eq!(
        status(snapshot.find::<Notification>("other", "operators").unwrap()).problems,
        []
    );
    fixture.set_node_health("n1", NodeHealth::Reachable);
    run_on(&mut fixture, "n1");
    assert_eq!(titles(&messages(&mut fixture, 2)), ["2 problems are over"]);
}

#[test]
fn the_message_counts_the_workloads_whose_names_do_not_fit() {
    let mut fixture = fixture(CENTRAL);
    for number in 10..40 {
        add(&mut fixture, &format!("Job j{number}"), MAIN);
    }
    run_on(&mut fixture, "n1");
    kill_n1(&mut fixture);
    let told = messages_within(&mut fixture, 35).concat();
    assert!(told.contains("Not moved yet: Job default/j10, "), "{told}");
    assert!(told.contains("Job default/j29 and 10 more"), "{told}");
}

#[test]
fn a_pod_that_failed_on_another_node_is_not_named() {
    let mut fixture = fixture(CENTRAL);
    add_n2(&mut fixture);
    add(&mut fixture, "StatefulSet cache", PINNED);
    run_on(&mut fixture, "n2");
    fixture.advance(20);
    fixture.fail("cache-0");
    run_on(&mut fixture, "n2");
    kill_n1(&mut fixture);
    let told = messages_within(&mut fixture, 35).concat();
    assert!(told.contains("Node n1") && !told.contains("cache"), "{told}");
}
