//! What becomes of pods while the servers hear no node at all.

use bosun_core::kinds;

use super::*;

fn all_silent(finding: NodeFinding) -> NodeFinding {
    NodeFinding {
        are_all_silent: true,
        ..finding
    }
}

#[test]
fn while_all_nodes_are_silent_a_pod_ends_only_by_its_pause_limit_or_by_the_word_of_an_operator() {
    for (annotations, ends_after) in [
        ("bosun.dev/on-node-loss: stop", Some(0)),
        ("bosun.dev/node-loss-delay: 5m", Some(3_900)),
        ("bosun.dev/on-node-loss: keep", None),
        (WAITS, None),
    ] {
        let (mut fixture, name) = running(&bare(&template(annotations, &[], "")));
        let before = fixture.get::<Pod>(&name);
        find(&mut fixture, all_silent(NodeHealth::Unreachable.into()));
        assert_eq!(fixture.get::<Pod>(&name), before);
        for seconds in [0, 3_899, 3_900, 1_000_000] {
            find(&mut fixture, all_silent(lost(seconds)));
            if ends_after.is_some_and(|end| seconds >= end) {
                assert!(has_ended(&fixture, &name), "{annotations} after {seconds} s");
            } else {
                assert!(
                    pod::is_healthy(&fixture.get(&name)),
                    "{annotations} after {seconds} s"
                );
            }
        }
        let stored = fixture.get::<Node>("n1");
        assert!(!node::is_ready(&stored) && node::gets_traffic(&stored));
        assert!(node_lifecycle::is_record_outdated(
            &fixture.snapshot(),
            "n1",
            lost(0)
        ));
        change_node(&mut fixture, |node| {
            node.spec.get_or_insert_default().taints.push(Taint {
                key: OUT_OF_SERVICE.into(),
                effect: "NoSchedule".into(),
                ..Taint::default()
            });
        });
        find(&mut fixture, all_silent(lost(0)));
        assert!(has_ended(&fixture, &name) && !node::gets_traffic(&fixture.get("n1")));
    }
}

#[test]
fn while_all_nodes_are_silent_a_pod_says_that_it_waits_and_keeps_its_readiness() {
    let (mut fixture, name) = running(&bare(&template(WAITS, &[], "")));
    let check = |fixture: &Fixture, expected: &str| {
        let stored: Pod = fixture.get(&name);
        let ready = &pod::condition(&stored, "Ready").unwrap().status;
        let row = kinds::cells(&stored.clone().into(), fixture.now()).join(" ");
        assert!(format!("{ready} {row}").starts_with(expected), "{ready} {row}");
    };
    find(&mut fixture, all_silent(lost(0)));
    check(&fixture, "True 0/1 NodeNotReady");
    fixture.run(&name);
    check(&fixture, "True 1/1 Running");
    find(&mut fixture, all_silent(lost(0)));
    lose(&mut fixture, 0);
    check(&fixture, "False 0/1 NodeNotReady");
    fixture.run_unready(&name);
    find(&mut fixture, all_silent(lost(0)));
    check(&fixture, "False 0/1 NodeNotReady");
}
