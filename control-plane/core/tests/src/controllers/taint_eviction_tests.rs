//! Who goes when, over taints that come and go and leaders that change.

use bosun_core::kinds::pod;
use bosun_proto::core_v1::{Node, Pod, Taint};
use bosun_proto::{Kind, Resource};

use crate::Fixture;

fn fixture(tolerations: &[(&str, &str)]) -> Fixture {
    let mut fixture = Fixture::with_node();
    for (name, tolerations) in tolerations {
        fixture.apply(&format!(
            "{{apiVersion: v1, kind: Pod, metadata: {{name: {name}}}, spec: {{tolerations: [{tolerations}], \
             containers: [{{name: a, image: x, command: [a]}}]}}}}"
        ));
        fixture.settle();
        fixture.run(name);
    }
    fixture.settle();
    fixture
}

fn taint(fixture: &mut Fixture, keys: &[&str]) {
    fixture.update::<Node>("n1", |node| {
        let taints = keys.iter().map(|key| Taint {
            key: (*key).into(),
            effect: "NoExecute".into(),
            ..Taint::default()
        });
        node.spec.get_or_insert_default().taints = taints.collect();
    });
    fixture.settle();
}

/// The pods that are ending, and why.
fn evicted(fixture: &Fixture) -> Vec<(String, String)> {
    let pods = fixture.pods();
    let ending = pods.iter().filter(|pod| pod::is_terminating(pod));
    let reason = |pod: &Pod| pod::condition(pod, "DisruptionTarget").map(|it| it.reason.clone());
    ending
        .map(|pod| (pod.metadata().name.clone(), reason(pod).unwrap_or_default()))
        .collect()
}

fn names(fixture: &Fixture) -> Vec<String> {
    evicted(fixture).into_iter().map(|(name, _)| name).collect()
}

const FOR_EVER: &str = "{key: k, operator: Exists}";
const A_MINUTE: &str = "{key: k, operator: Exists, effect: NoExecute, tolerationSeconds: 60}";

#[test]
fn each_pod_goes_when_its_toleration_ends() {
    let mut fixture = fixture(&[("none", ""), ("minute", A_MINUTE), ("ever", FOR_EVER)]);
    taint(&mut fixture, &["k"]);
    assert_eq!(
        evicted(&fixture),
        [("none".into(), "DeletionByTaintManager".into())]
    );
    assert!(
        fixture
            .reasons(Kind::Pod, "none")
            .contains(&"TaintManagerEviction")
    );
    fixture.advance(59);
    assert_eq!(names(&fixture), ["none"]);
    fixture.advance(1);
    assert_eq!(names(&fixture), ["minute", "none"]);
    taint(&mut fixture, &["k", "other"]);
    assert_eq!(names(&fixture), ["ever", "minute", "none"]);
}

#[test]
fn a_new_leader_neither_forgets_nor_starts_again() {
    let mut fixture = fixture(&[("minute", A_MINUTE)]);
    taint(&mut fixture, &["k"]);
    fixture.advance(40);
    fixture.change_leader();
    fixture.settle();
    fixture.advance(19);
    assert_eq!(names(&fixture), [""; 0]);
    fixture.advance(1);
    assert_eq!(names(&fixture), ["minute"]);
}

#[test]
fn a_taint_that_goes_in_time_takes_the_eviction_with_it() {
    let mut fixture = fixture(&[("minute", A_MINUTE)]);
    taint(&mut fixture, &["k"]);
    fixture.advance(30);
    taint(&mut fixture, &[]);
    fixture.advance(300);
    assert_eq!(names(&fixture), [""; 0]);
    taint(&mut fixture, &["k"]);
    fixture.advance(59);
    assert_eq!(names(&fixture), [""; 0], "the time begins with the new taint");
    fixture.advance(1);
    assert_eq!(names(&fixture), ["minute"]);
}

#[test]
fn a_manifest_without_the_time_does_not_start_it_again() {
    let mut fixture = fixture(&[("minute", A_MINUTE)]);
    taint(&mut fixture, &["k"]);
    fixture.advance(40);
    taint(&mut fixture, &["k"]);
    fixture.advance(20);
    assert_eq!(names(&fixture), ["minute"]);
}

#[test]
fn a_pod_that_a_leader_has_bound_that_was_a_year_ahead_goes_in_time() {
    let mut fixture = fixture(&[("minute", A_MINUTE)]);
    fixture.let_time_pass(-365 * 24 * 3_600);
    fixture.change_leader();
    taint(&mut fixture, &["k"]);
    fixture.advance(59);
    assert!(names(&fixture).is_empty());
    fixture.advance(1);
    assert_eq!(names(&fixture), ["minute"]);
}
