//! Evictions with and without budgets, and two at once.

use bosun_core::admission::{Admitted, DeleteRequest, evict, update_status};
use bosun_core::kinds::{pod, pod_disruption_budget as rules};
use bosun_core::refusal::Refusal;
use bosun_core::state::{Reason, Write};
use bosun_proto::core_v1::Pod;
use bosun_proto::meta_v1::{DeleteOptions, Preconditions};
use bosun_proto::policy_v1::PodDisruptionBudget;
use bosun_proto::{Key, Kind, Resource};

use crate::Fixture;

const WEB: &str = "
apiVersion: apps/v1
kind: ReplicaSet
metadata: {name: web}
spec:
  replicas: 3
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec: {containers: [{name: a, image: x, command: [a]}]}
";

fn budget(spec: &str) -> String {
    format!(
        "{{apiVersion: policy/v1, kind: PodDisruptionBudget, metadata: {{name: web}}, \
         spec: {{selector: {{matchLabels: {{app: web}}}}, {spec}}}}}"
    )
}

/// Three pods, of which the first `ready` run, under a budget.
fn web(spec: &str, ready: usize) -> (Fixture, Vec<String>) {
    let mut fixture = Fixture::with_node();
    fixture.apply(WEB);
    fixture.apply(&budget(spec));
    fixture.settle();
    let pods = fixture.pods_of(Kind::ReplicaSet, "web");
    let names: Vec<String> = pods.iter().map(|pod| pod.metadata().name.clone()).collect();
    for name in &names[..ready] {
        fixture.run(name);
    }
    fixture.settle();
    (fixture, names)
}

fn ask(fixture: &Fixture, name: &str) -> Result<Admitted, Refusal> {
    let request = DeleteRequest {
        key: Key::new(Kind::Pod, "default", name),
        options: DeleteOptions::default(),
    };
    evict(&fixture.snapshot(), &request, fixture.now())
}

fn is_blocked<T>(result: &Result<T, Refusal>) -> bool {
    matches!(result, Err(Refusal::Blocked { .. }))
}

fn counts(fixture: &Fixture) -> [i32; 4] {
    let budget = fixture.get::<PodDisruptionBudget>("web");
    let status = rules::status(&budget);
    [
        status.expected_pods,
        status.desired_healthy,
        status.current_healthy,
        status.disruptions_allowed,
    ]
}

#[test]
fn the_pod_is_told_in_the_write_that_ends_it() {
    let (mut fixture, pods) = web("maxUnavailable: 3", 3);
    let admitted = ask(&fixture, &pods[0]).expect("it may go");
    let Some(Write::Replace { object, .. }) = admitted.writes.first() else {
        panic!("{:?}", admitted.writes)
    };
    let ending = Pod::from_object(object).expect("a pod");
    assert!(pod::is_terminating(ending));
    let told = pod::condition(ending, "DisruptionTarget").expect("it is told");
    assert_eq!((&*told.status, &*told.reason), ("True", "EvictionByEvictionAPI"));
    fixture.execute(admitted.writes).expect("applied");
}

#[test]
fn the_last_disruption_is_taken_once() {
    let (mut fixture, pods) = web("minAvailable: 2", 3);
    assert_eq!(counts(&fixture), [3, 2, 3, 1]);
    let (first, second) = (ask(&fixture, &pods[0]), ask(&fixture, &pods[1]));
    fixture
        .execute(first.expect("one may go").writes)
        .expect("applied");
    let refused = fixture.execute(second.expect("so it seemed").writes);
    let reason = refused.expect_err("the budget has changed").reason;
    assert!(matches!(reason, Reason::Conflict { .. }), "{reason:?}");
    // Before the controller has counted again, and after.
    assert!(is_blocked(&ask(&fixture, &pods[1])));
    fixture.settle();
    let refusal = ask(&fixture, &pods[1]).expect_err("only two are left");
    let status = refusal.to_status();
    assert_eq!((status.code, &*status.reason), (429, "TooManyRequests"));
    let causes = status.details.expect("details").causes;
    assert_eq!(causes[0].reason, "DisruptionBudget");
    assert_eq!(
        causes[0].message,
        "The disruption budget web needs 2 healthy pods and has 2"
    );

    // Its successor runs: the next one may go.
    let successors = fixture.pods_of(Kind::ReplicaSet, "web");
    let new = successors
        .iter()
        .find(|pod| !pods.contains(&pod.metadata().name))
        .expect("a successor");
    fixture.run(&new.metadata().name);
    fixture.settle();
    assert!(ask(&fixture, &pods[1]).is_ok());
}

#[test]
fn shares_count_what_the_owner_wants() {
    assert_eq!(counts(&web("minAvailable: 50%", 2).0), [3, 2, 2, 0]);
    assert_eq!(counts(&web("maxUnavailable: 50%", 3).0), [3, 1, 3, 2]);
    assert_eq!(counts(&web("maxUnavailable: 1", 1).0), [3, 2, 1, 0]);
}

#[test]
fn pods_that_serve_nobody_may_go() {
    // Running and not ready: only when the budget is in good health, or does not care.
    let unready = |fixture: &mut Fixture, name: &str| {
        let mut pod = fixture.get::<Pod>(name);
        let conditions = &mut pod.status.get_or_insert_default().conditions;
        conditions.retain(|condition| condition.r#type != "Ready");
        let changed = update_status(&fixture.snapshot(), pod.into(), fixture.now()).expect("admitted");
        fixture.execute(changed.writes).expect("applied");
        fixture.settle();
    };
    let (mut fixture, pods) = web("minAvailable: 2", 3);
    unready(&mut fixture, &pods[0]);
    assert!(ask(&fixture, &pods[0]).is_ok(), "two others are healthy");
    assert!(is_blocked(&ask(&fixture, &pods[1])));
    unready(&mut fixture, &pods[1]);
    assert!(is_blocked(&ask(&fixture, &pods[0])), "only one other is");
    fixture.apply(&budget(
        "minAvailable: 2, unhealthyPodEvictionPolicy: AlwaysAllow",
    ));
    assert!(ask(&fixture, &pods[0]).is_ok());
    assert!(
        is_blocked(&ask(&fixture, &pods[2])),
        "nobody has looked at the change yet"
    );

    let (mut fixture, pods) = web("minAvailable: 3", 2);
    assert!(ask(&fixture, &pods[2]).is_ok(), "it has not started");
    fixture.finish(&pods[0], 1);
    let admitted = ask(&fixture, &pods[0]).expect("it has finished");
    assert!(
        matches!(admitted.writes[..], [Write::Delete { .. }]),
        "{:?}",
        admitted.writes
    );
}

#[test]
fn preconditions_hold_and_jobs_have_no_shares() {
    let (fixture, pods) = web("maxUnavailable: 3", 3);
    let request = DeleteRequest {
        key: Key::new(Kind::Pod, "default", &pods[0]),
        options: DeleteOptions {
            preconditions: Some(Preconditions {
                uid: Some("another".into()),
                ..Preconditions::default()
            }),
            ..DeleteOptions::default()
        },
    };
    let refused = evict(&fixture.snapshot(), &request, fixture.now()).map(|_| ());
    assert!(matches!(refused, Err(Refusal::Conflict(..))), "{refused:?}");

    let mut fixture = Fixture::with_node();
    fixture.apply(&budget("minAvailable: 50%"));
    fixture.apply(
        "
apiVersion: batch/v1
kind: Job
metadata: {name: j}
spec:
  template:
    metadata: {labels: {app: web}}
    spec: {restartPolicy: Never, containers: [{name: a, image: x, command: [a]}]}
",
    );
    fixture.settle();
    let conditions = rules::status(&fixture.get("web")).conditions.clone();
    assert_eq!(
        (&*conditions[0].status, &*conditions[0].reason),
        ("False", "SyncFailed")
    );
    assert!(conditions[0].message.contains("give minAvailable as a number"));
}
