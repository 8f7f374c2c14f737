//! Which pod gets which priority, whether a user or a controller creates it.

use bosun_core::admission::priority::bootstrap;
use bosun_core::kinds::pod;
use bosun_core::refusal::Refusal;
use bosun_core::state::Write;
use bosun_proto::core_v1::Pod;
use bosun_proto::{Key, Kind};

use crate::{Fixture, objects_from_yaml};

const CLASSES: &str = "
{apiVersion: scheduling.k8s.io/v1, kind: PriorityClass, metadata: {name: high}, value: 1000, preemptionPolicy: Never}
---
{apiVersion: scheduling.k8s.io/v1, kind: PriorityClass, metadata: {name: usual}, value: 10, globalDefault: true}
";

fn pod_with(spec: &str) -> String {
    format!(
        "{{apiVersion: v1, kind: Pod, metadata: {{name: p}}, spec: {{{spec} containers: [{{name: a, image: x, command: [a]}}]}}}}"
    )
}

/// Class, priority and preemption policy of the pods that are there.
fn priorities(fixture: &Fixture) -> Vec<(String, i32, String)> {
    let pods = fixture.pods();
    let specs = pods.iter().map(|pod: &Pod| pod::spec(pod).clone());
    specs
        .map(|spec| {
            (
                spec.priority_class_name,
                spec.priority.expect("a priority"),
                spec.preemption_policy.expect("a policy"),
            )
        })
        .collect()
}

#[test]
fn the_class_decides_and_without_one_the_pod_or_the_default() {
    let preempt = "PreemptLowerPriority";
    let cases = [
        ("priorityClassName: high,", Ok(("high", 1000, "Never"))),
        (
            "priorityClassName: system-node-critical,",
            Ok(("system-node-critical", 2_000_001_000, preempt)),
        ),
        ("", Ok(("usual", 10, preempt))),
        ("priority: 7,", Ok(("", 7, preempt))),
        (
            "priorityClassName: high, priority: 1000,",
            Ok(("high", 1000, "Never")),
        ),
        (
            "priorityClassName: high, priority: 7,",
            Err("spec.priority is 7, but PriorityClass \"high\" says 1000"),
        ),
        (
            "priorityClassName: none,",
            Err("there is no PriorityClass \"none\""),
        ),
    ];
    for (spec, expected) in cases {
        let mut fixture = Fixture::default();
        fixture.apply(CLASSES);
        let applied = fixture.try_apply(&pod_with(spec));
        match expected {
            Ok((class, priority, policy)) => {
                assert!(applied.is_ok(), "{spec}: {applied:?}");
                assert_eq!(
                    priorities(&fixture),
                    [(class.into(), priority, policy.into())],
                    "{spec}"
                );
            }
            Err(words) => {
                let refusal = applied.expect_err("a refusal");
                assert!(refusal.contains(words), "{refusal}");
            }
        }
    }
}

#[test]
fn controllers_wait_for_the_class_of_their_pods() {
    let mut fixture = Fixture::with_node();
    fixture.apply(
        "
apiVersion: apps/v1
kind: ReplicaSet
metadata: {name: r}
spec:
  replicas: 1
  selector: {matchLabels: {a: r}}
  template: {metadata: {labels: {a: r}}, spec: {priorityClassName: high, containers: [{name: a, image: x, command: [a]}]}}
---
apiVersion: batch/v1
kind: Job
metadata: {name: j}
spec: {template: {spec: {priorityClassName: high, restartPolicy: Never, containers: [{name: a, image: x, command: [a]}]}}}
",
    );
    fixture.settle();
    assert_eq!(fixture.pods().len(), 0);
    assert!(fixture.reasons(Kind::Job, "j").contains(&"FailedCreate"));
    assert!(fixture.reasons(Kind::ReplicaSet, "r").contains(&"FailedCreate"));
    fixture.apply(CLASSES);
    fixture.advance(10);
    assert_eq!(
        priorities(&fixture),
        vec![("high".into(), 1000, "Never".into()); 2]
    );
}

#[test]
fn a_replaced_pod_keeps_its_priority() {
    let mut fixture = Fixture::default();
    fixture.apply(CLASSES);
    fixture.apply(&pod_with("priorityClassName: high,"));
    fixture.update::<Pod>("p", |pod| {
        let spec = pod.spec.get_or_insert_default();
        (spec.priority, spec.preemption_policy) = (None, None);
    });
    assert_eq!(priorities(&fixture), [("high".into(), 1000, "Never".into())]);
}

#[test]
fn one_class_at_most_is_for_all_others_and_the_systems_own_stay() {
    let mut fixture = Fixture::default();
    fixture.apply(CLASSES);
    let second = CLASSES.replace("usual", "second").replace("high", "other");
    let refusal = fixture.try_apply(&second).expect_err("a second default");
    assert!(
        refusal.contains("\"usual\" is the globalDefault already"),
        "{refusal}"
    );

    for write in bootstrap(&fixture.snapshot()) {
        let Write::Create(class) = write else {
            panic!("something new: {write:?}")
        };
        fixture.create(class);
    }
    assert_eq!(fixture.snapshot().count(Kind::PriorityClass), 5);
    assert_eq!(bootstrap(&fixture.snapshot()), []);
    let request = bosun_core::admission::DeleteRequest {
        key: Key::new(Kind::PriorityClass, "", "system-node-critical"),
        options: Default::default(),
    };
    let refused = bosun_core::admission::delete(&fixture.snapshot(), &request, fixture.now()).map(|_| ());
    assert!(matches!(refused, Err(Refusal::Forbidden(..))), "{refused:?}");
}

#[test]
fn a_template_with_a_class_of_other_namespaces_gets_a_warning() {
    let mut fixture = Fixture::default();
    fixture.apply(&format!(
        "{{apiVersion: scheduling.k8s.io/v1, kind: PriorityClass, metadata: {{name: high, annotations: {{{}: shop}}}}, value: 1}}",
        bosun_core::kinds::priority_class::NAMESPACES_ANNOTATION
    ));
    for (namespace, is_refused) in [("shop", false), ("research", true)] {
        let job = format!(
            "{{apiVersion: batch/v1, kind: Job, metadata: {{namespace: {namespace}}}, spec: {{template: {{spec: {{priorityClassName: high}}}}}}}}"
        );
        let warnings =
            bosun_core::admission::warnings(&fixture.snapshot(), &objects_from_yaml(&job).unwrap()[0]);
        assert_eq!(warnings.concat().contains("will be refused"), is_refused);
    }
}
