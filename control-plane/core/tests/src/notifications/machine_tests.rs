//! What Notifications tell about nodes and servers.

use bosun_controllers::notifications::servers;

use super::*;

#[test]
fn lost_nodes_and_servers_are_told_in_the_central_namespace() {
    let mut fixture = fixture(CENTRAL);
    fixture.apply(TEAM);
    fixture.settle();
    post_all(&mut fixture);
    fixture.set_node_health("n1", NodeHealth::Unreachable);
    fixture.advance(20);
    assert_eq!(post_all(&mut fixture), [""; 0], "it may only restart");
    let lost = messages(&mut fixture, 1);
    assert!(
        lost.len() == 1 && lost[0].starts_with("Node n1 is not ready\n"),
        "{lost:?}"
    );
    fixture.set_node_health("n1", NodeHealth::Reachable);
    let mut silences = BTreeMap::from([
        ("s1".to_owned(), Duration::ZERO),
        ("s2".to_owned(), Duration::from_mins(1)),
    ]);
    let hear = |fixture: &mut Fixture, silences: &BTreeMap<String, Duration>| {
        let writes = servers::record(&fixture.snapshot(), silences, &BTreeSet::new(), fixture.now());
        record(fixture, writes)
    };
    assert_eq!(hear(&mut fixture, &silences), 1);
    assert_eq!(hear(&mut fixture, &silences), 0, "it is known");
    let mixed = messages(&mut fixture, 1);
    assert!(
        mixed.len() == 1 && mixed[0].starts_with("Problems: 1 new, 1 over\n"),
        "{mixed:?}"
    );
    silences.insert("s2".to_owned(), Duration::ZERO);
    assert_eq!(hear(&mut fixture, &silences), 1);
    let over = messages(&mut fixture, 1);
    assert!(
        over.len() == 1 && over[0].starts_with("Server s2 is well again\n"),
        "{over:?}"
    );
}

#[test]
fn a_server_that_differs_is_news_even_if_it_was_told_as_lost() {
    let mut fixture = fixture(CENTRAL);
    post_all(&mut fixture);
    let silences = BTreeMap::from([("s2".to_owned(), Duration::from_mins(1))]);
    let differing = BTreeSet::from(["s2".to_owned()]);
    for (differing, expected) in [
        (&BTreeSet::new(), Some("Server s2 does not answer")),
        (&differing, Some("Server s2 differs from the others")),
        (&differing, None),
    ] {
        let writes = servers::record(&fixture.snapshot(), &silences, differing, fixture.now());
        record(&mut fixture, writes);
        let told = messages(&mut fixture, 1);
        assert_eq!(told.first().and_then(|text| text.lines().next()), expected);
    }
}

#[test]
fn many_lost_nodes_are_told_once() {
    let mut fixture = fixture(CENTRAL);
    let nodes: Vec<String> = (0..PROBLEMS_MAX + 7).map(|n| format!("lost{n}")).collect();
    for node in &nodes {
        fixture.add_node(node, &[]);
        fixture.set_node_health(node, NodeHealth::Unreachable);
    }
    let lost = messages(&mut fixture, 5);
    assert!(
        lost.len() == 1 && lost[0].starts_with("57 problems\n"),
        "{lost:?}"
    );
    // Another problem takes the place of one in the full list, which is no reason to tell that again.
    fixture.set_node_health("n1", NodeHealth::Unreachable);
    let lost = messages(&mut fixture, 5);
    assert!(
        lost.len() == 1 && lost[0].starts_with("Node n1 is not ready\n"),
        "{lost:?}"
    );
}
