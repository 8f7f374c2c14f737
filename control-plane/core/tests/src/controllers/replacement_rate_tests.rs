//! Whatever ends pods at once, no controller creates them in a tight loop.

use bosun_core::admission::node_pressure;
use bosun_core::kinds::{job, pod};
use bosun_core::node_health::NodeHealth;
use bosun_core::state::Write;
use bosun_proto::core_v1::{Node, NodeCondition, Pod, PodCondition, Taint};
use bosun_proto::node_loss::SHUTTING_DOWN;
use bosun_proto::{Key, Kind, Resource};

use crate::Fixture;

const KINDS: [&str; 4] = ["Job", "ReplicaSet", "StatefulSet", "DaemonSet"];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Cause {
    DeadNode,
    Taint,
    Pressure,
    Shutdown,
    /// The node has no room, and the first pod fails.
    Refusal,
}

#[test]
fn each_controller_creates_few_pods_during_a_fault_and_recovers_after_it() {
    let named = "nodeName: n1,";
    let brief = "tolerations: [{key: k, operator: Exists, effect: NoExecute, tolerationSeconds: 0}],";
    let tolerant = "nodeName: n1, tolerations: [{operator: Exists}],";
    // How many pods each of the kinds creates in a minute, and how many failures and node losses the Job counts.
    let table = [
        (Cause::DeadNode, "", [1, 1, 1, 0], (0, 1)),
        (Cause::DeadNode, named, [1, 1, 1, 0], (0, 1)),
        (Cause::DeadNode, tolerant, [1, 1, 1, 0], (0, 1)),
        (Cause::Taint, named, [1, 1, 1, 0], (1, 0)),
        (Cause::Taint, brief, [1, 1, 1, 1], (1, 0)),
        (Cause::Taint, &format!("{named} {brief}"), [1, 1, 1, 1], (1, 0)),
        (Cause::Pressure, named, [1, 1, 1, 6], (1, 0)),
        (Cause::Pressure, tolerant, [2, 6, 6, 6], (3, 0)),
        (Cause::Shutdown, named, [1, 1, 1, 0], (0, 1)),
        (Cause::Refusal, named, [2, 6, 6, 6], (3, 0)),
    ];
    for (cause, spec, created, counted) in table {
        for (kind, created) in KINDS.into_iter().zip(created) {
            let case = format!("{kind} {cause:?} {spec}");
            let mut fixture = running(kind, spec);
            begin(&mut fixture, cause);
            assert_eq!(created_in_a_minute(&mut fixture, cause), created, "{case}");
            end(&mut fixture);
            assert_eq!(accepted(&fixture).len(), 1, "{case}");
            if kind == "Job" {
                let stored = fixture.job("x");
                let status = job::status(&stored);
                assert_eq!((status.failed, status.node_losses.len()), counted, "{case}");
            }
        }
    }
}

#[test]
fn a_lost_pod_is_replaced_without_delay_however_young_it_was() {
    for kind in ["Job", "ReplicaSet", "StatefulSet"] {
        let mut fixture = running(kind, "nodeName: n1,");
        let lost = accepted(&fixture).remove(0);
        for health in [NodeHealth::Lost, NodeHealth::Reachable] {
            fixture.set_node_health("n1", health);
            fixture.settle();
        }
        assert_ne!(
            accepted(&fixture)[0].metadata().uid,
            lost.metadata().uid,
            "{kind}"
        );
    }
}

#[test]
fn a_job_for_a_deleted_node_gets_a_pod_every_forty_seconds_until_it_fails() {
    let mut fixture = running("Job", "nodeName: n1,");
    fixture.set_node_health("n1", NodeHealth::Lost);
    fixture.delete(&Key::new(Kind::Node, "", "n1"), None);
    fixture.settle();
    for failed in 1..=7 {
        fixture.advance(40);
        assert_eq!(job::status(&fixture.job("x")).failed, failed);
    }
    assert_eq!(job::outcome_of(&fixture.job("x")), Some(job::JobOutcome::Failed));
}

/// A workload `x` whose only pod has just started on the node `n1`.
fn running(kind: &str, spec: &str) -> Fixture {
    let (group, selector, restart_policy) = match kind {
        "Job" => ("batch", "", "Never"),
        _ => ("apps", "selector: {matchLabels: {app: x}},", "Always"),
    };
    let mut fixture = Fixture::with_node();
    fixture.apply(&format!(
        "{{apiVersion: {group}/v1, kind: {kind}, metadata: {{name: x}}, spec: {{{selector} template: {{metadata: {{labels: \
         {{app: x}}}}, spec: {{{spec} restartPolicy: {restart_policy}, containers: [{{name: main, image: busybox}}]}}}}}}}}"
    ));
    fixture.settle();
    fixture.run(&fixture.pod_names()[0]);
    fixture
}

fn accepted(fixture: &Fixture) -> Vec<Pod> {
    let mut pods = fixture.pods();
    pods.retain(|pod| pod::is_active(pod) && !pod::needs_node(pod) && !pod::awaits_node_admission(pod));
    pods
}

fn begin(fixture: &mut Fixture, cause: Cause) {
    match cause {
        Cause::DeadNode => fixture.set_node_health("n1", NodeHealth::Unreachable),
        Cause::Taint => change_node(fixture, |node| {
            node.spec.get_or_insert_default().taints.push(Taint {
                key: "k".into(),
                effect: "NoExecute".into(),
                ..Taint::default()
            });
        }),
        Cause::Pressure => report_condition(fixture, "DiskPressure"),
        Cause::Shutdown => report_condition(fixture, SHUTTING_DOWN),
        Cause::Refusal => change_node(fixture, |node| {
            let allocatable = &mut node.status.get_or_insert_default().allocatable;
            allocatable.insert("pods".into(), "0".into());
        }),
    }
}

/// Plays the leader's monitor and an agent that ends each pod within a second. The leader changes all the time.
fn created_in_a_minute(fixture: &mut Fixture, cause: Cause) -> usize {
    let before = fixture.snapshot().version();
    for second in 0..60 {
        if cause == Cause::DeadNode {
            fixture.set_node_health("n1", NodeHealth::Lost);
        }
        for pod in accepted(fixture) {
            let name = &pod.metadata().name;
            match cause {
                Cause::DeadNode | Cause::Taint => {}
                Cause::Pressure => stop_by_agent(fixture, name, "Evicted"),
                Cause::Shutdown => stop_by_agent(fixture, name, "Terminated"),
                Cause::Refusal => fixture.fail(name),
            }
        }
        fixture.stop_ending();
        if second % 7 == 6 {
            fixture.change_leader();
        }
        fixture.advance(1);
    }
    let snapshot = fixture.snapshot();
    let changes = snapshot.history().since(before).expect("few changes");
    changes
        .filter(|change| change.key.kind == Pod::KIND && change.old.is_none())
        .count()
}

/// Makes the node healthy, and waits for the end of each back-off.
fn end(fixture: &mut Fixture) {
    let healthy = Fixture::with_node().get::<Node>("n1");
    change_node(fixture, |node| {
        node.spec = healthy.spec;
        node.status = healthy.status;
    });
    fixture.advance(20);
}

fn change_node(fixture: &mut Fixture, change: impl FnOnce(&mut Node)) {
    let stored = fixture.get::<Node>("n1");
    let mut changed = stored.clone();
    change(&mut changed);
    fixture.must(vec![Write::replace(&stored.into(), changed)]);
}

fn report_condition(fixture: &mut Fixture, condition_type: &str) {
    let condition = NodeCondition {
        r#type: condition_type.into(),
        status: "True".into(),
        ..NodeCondition::default()
    };
    let write = node_pressure::report(&fixture.snapshot(), "n1", &[condition], fixture.now());
    fixture.must(write.into_iter().collect());
}

fn stop_by_agent(fixture: &mut Fixture, name: &str, reason: &str) {
    fixture.report(name, true, |_, status| {
        status.phase = pod::phase::FAILED.into();
        status.reason = reason.into();
        status.conditions.push(PodCondition {
            r#type: "DisruptionTarget".into(),
            status: "True".into(),
            reason: "TerminationByKubelet".into(),
            ..PodCondition::default()
        });
    });
}
