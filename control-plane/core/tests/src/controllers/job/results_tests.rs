//! The results of runs whose node was lost. docs/design/fencing.md, "Results", has the rules.

use std::time::Duration;

use bosun_controllers::Controller;
use bosun_controllers::job::JobController;
use bosun_controllers::node_lifecycle;
use bosun_core::admission::{self, lost_pods, pod_status};
use bosun_core::job_records::{correct, record_at};
use bosun_core::kinds::cron_job::triggers::{self, Trigger};
use bosun_core::kinds::job::retry::retry_of;
use bosun_core::kinds::{job, node, pod};
use bosun_core::node_health::{NodeFinding, NodeHealth};
use bosun_core::results;
use bosun_core::state::Write;
use bosun_proto::core_v1::{Node, Pod};
use bosun_proto::meta_v1::DeleteOptions;
use bosun_proto::node_loss::{REPORTS_LOST_PODS, delay, permitted_boot};
use bosun_proto::records_v1::{JobRecord, LostPod};
use bosun_proto::{Key, Kind, Resource};
use serde_json::{Value, json};

use crate::Fixture;

const TEMPLATE: &str = "template: {spec: {restartPolicy: Never, containers: [{name: c, image: i, env: [{name: WHO, value: all}]}]}}";

pub(crate) fn add_node(fixture: &mut Fixture, name: &str) {
    fixture.add_node_with(name, "process", &[REPORTS_LOST_PODS]);
    fixture.settle();
}

/// A cluster whose only node is `a`.
pub(crate) fn cluster() -> Fixture {
    let mut fixture = Fixture::new(1);
    add_node(&mut fixture, "a");
    fixture
}

pub(crate) fn submit(fixture: &mut Fixture, spec: &str) {
    fixture.apply(&format!(
        "{{apiVersion: batch/v1, kind: Job, metadata: {{name: x}}, spec: {{{spec}, {TEMPLATE}}}}}"
    ));
    fixture.settle();
}

/// Starts the pods of node `a`, as its agent does.
pub(crate) fn start_all(fixture: &mut Fixture) {
    for found in fixture
        .snapshot()
        .pods_on("a")
        .filter(|found| pod::is_active(found))
    {
        fixture.must(pod_status::permit(found, "boot/1").into_iter().collect());
        fixture.run(&found.metadata().name);
    }
}

pub(crate) fn lose_node(fixture: &mut Fixture) {
    fixture.set_node_health("a", NodeHealth::Unreachable);
    let after_any_delay = NodeFinding {
        lost_for: Duration::from_mins(10),
        ..NodeHealth::Lost.into()
    };
    for plan in node_lifecycle::plans(&fixture.snapshot(), "a", after_any_delay, fixture.now()) {
        fixture.must(plan.writes);
    }
    fixture.settle();
}

/// Node `a` returns, and says that each of its lost pods has ended with this exit code. With `None`, it has lost the exit codes.
pub(crate) fn answer(fixture: &mut Fixture, exit_code: Option<i32>) {
    answer_unnoticed(fixture, exit_code);
    fixture.settle();
}

fn answer_unnoticed(fixture: &mut Fixture, exit_code: Option<i32>) {
    fixture.set_node_health("a", NodeHealth::Reachable);
    fixture.settle();
    let reason = exit_code.map_or("ContainerStatusUnknown", |_| "Ended");
    let end = json!({"exitCode": exit_code.unwrap_or(137), "reason": reason, "startedAt": fixture.now()});
    let phase = if exit_code == Some(0) {
        "Succeeded"
    } else {
        "Failed"
    };
    let status = json!({"phase": phase, "containerStatuses": [{"name": "c", "state": {"terminated": end}}]});
    let snapshot = fixture.snapshot();
    for lost in results::awaited_from(&snapshot, "a") {
        let status = serde_json::from_value(status.clone()).unwrap();
        fixture.must(vec![lost_pods::answer(&snapshot, lost, status, fixture.now())]);
    }
}

/// Changes each LostPod, as a person does.
pub(crate) fn say(fixture: &mut Fixture, patch: &Value) {
    for lost in fixture.snapshot().all::<LostPod>(None) {
        fixture.try_patch(&lost.key(), patch, admission::update).unwrap();
    }
    fixture.settle();
}

fn lost(spec: &str) -> Fixture {
    let mut fixture = cluster();
    submit(&mut fixture, spec);
    start_all(&mut fixture);
    lose_node(&mut fixture);
    fixture
}

fn record(fixture: &Fixture) -> JobRecord {
    let snapshot = fixture.snapshot();
    record_at(&snapshot, &fixture.job("x"), snapshot.version())
}

#[track_caller]
fn check(fixture: &Fixture, result: &str, twice: i32) {
    assert_eq!(job::result_word(&fixture.job("x")), Some(result));
    let record = record(fixture);
    assert_eq!(
        (&*record.result, record.lost_work.unwrap_or_default().twice),
        (result, twice)
    );
}

fn active(fixture: &Fixture) -> Vec<Pod> {
    fixture.pods().into_iter().filter(pod::is_active).collect()
}

fn retry(fixture: &mut Fixture) -> Result<(), String> {
    let (again, _) = retry_of(&fixture.job("x"), "x-retry-1");
    fixture.try_create(again).map(drop).map_err(|why| why.to_string())
}

#[test]
fn a_run_is_unknown_until_its_node_tells_and_its_conditions_stay() {
    for (exit_code, result) in [(Some(0), "Complete"), (Some(3), "Failed"), (None, "Unknown")] {
        let mut fixture = lost("backoffLimit: 0");
        check(&fixture, "Unknown", 0);
        let conditions = job::status(&fixture.job("x")).conditions.clone();
        answer(&mut fixture, exit_code);
        check(&fixture, result, 0);
        assert_eq!(record(&fixture).exit_code, exit_code);
        assert_eq!(job::status(&fixture.job("x")).conditions, conditions);
        assert_eq!(pod::status(&fixture.pods()[0]).phase, "Failed");
        assert_eq!(retry(&mut fixture).is_ok(), result == "Failed");
    }
}

#[test]
fn the_record_of_a_deleted_job_is_corrected() {
    let mut fixture = lost("backoffLimit: 0");
    let mut kept = record(&fixture);
    fixture.delete(&Key::new(Kind::Job, "default", "x"), Some("Background"));
    fixture.advance(29 * 86_400);
    answer(&mut fixture, Some(0));
    correct(&fixture.snapshot(), &mut kept);
    assert_eq!(kept.result, "Complete");
    assert_eq!(node::spec(&fixture.get::<Node>("a")).taints, []);
    fixture.advance(31 * 86_400);
    assert_eq!(fixture.snapshot().count(Kind::LostPod), 0);
}

#[test]
fn a_person_resolves_a_run_and_its_node_may_know_better() {
    for (said, exit_code, result) in [("Complete", 1, "Failed"), ("Failed", 0, "Complete")] {
        let mut fixture = lost("backoffLimit: 0");
        say(
            &mut fixture,
            &json!({"resolved": said, "end": "NotStarted", "node": "b"}),
        );
        check(&fixture, said, 0);
        answer(&mut fixture, Some(exit_code));
        check(&fixture, result, 0);
    }
}

#[test]
fn an_unknown_run_is_retried_only_at_a_persons_word_and_may_then_have_run_twice() {
    let mut fixture = lost("backoffLimit: 0");
    assert!(retry(&mut fixture).unwrap_err().contains("bosun retry --unknown"));
    say(&mut fixture, &json!({"repeated": true}));
    retry(&mut fixture).unwrap();
    answer(&mut fixture, Some(0));
    check(&fixture, "Complete", 1);
}

#[test]
fn a_late_success_counts_and_withdraws_a_replacement_that_has_no_node() {
    for mode in ["NonIndexed", "Indexed"] {
        let mut fixture = lost(&format!("completions: 2, parallelism: 2, completionMode: {mode}"));
        fixture.advance(60);
        assert_eq!(active(&fixture).len(), 2);
        fixture.set_node_health("a", NodeHealth::Reachable);
        fixture.settle();
        assert!(
            active(&fixture)
                .iter()
                .all(|found| pod::spec(found).node_name.is_empty())
        );
        answer(&mut fixture, Some(0));
        check(&fixture, "Complete", 0);
        assert_eq!(
            (
                job::status(&fixture.job("x")).succeeded,
                record(&fixture).attempts
            ),
            (2, 2)
        );
        assert_eq!((active(&fixture), record(&fixture).node), (vec![], "a".into()));
    }
}

#[test]
fn the_count_and_the_withdrawal_are_one_transaction_whatever_other_indexes_do() {
    let mut fixture = cluster();
    add_node(&mut fixture, "b");
    submit(
        &mut fixture,
        "completions: 2, parallelism: 2, completionMode: Indexed",
    );
    fixture.update::<Node>("b", |other| {
        other.spec.get_or_insert_default().unschedulable = true;
    });
    start_all(&mut fixture);
    lose_node(&mut fixture);
    fixture.advance(60);
    answer_unnoticed(&mut fixture, Some(0));
    let writes = JobController
        .decide(&fixture.snapshot(), &fixture.job("x").key(), fixture.now())
        .writes;
    assert!(
        writes
            .iter()
            .any(|write| matches!(write, Write::Count(count) if count.succeeded == 1))
    );
    fixture.must(writes);
    let nodes: Vec<_> = active(&fixture)
        .iter()
        .map(|found| pod::spec(found).node_name.clone())
        .collect();
    assert_eq!(nodes, ["b"]);
}

#[test]
fn a_late_success_completes_a_failed_job_only_if_nothing_else_is_missing() {
    for (spec, before, after) in [
        ("backoffLimit: 0, completions: 2", "Unknown", "Failed"),
        ("activeDeadlineSeconds: 9", "Unknown", "Complete"),
        ("activeDeadlineSeconds: 9, completions: 2", "Failed", "Failed"),
    ] {
        let mut fixture = lost(spec);
        fixture.advance(60);
        check(&fixture, before, 0);
        answer(&mut fixture, Some(0));
        check(&fixture, after, 0);
    }
}

#[test]
fn an_index_that_has_succeeded_twice_stands_for_no_other() {
    let mut fixture = lost("completions: 2, completionMode: Indexed, backoffLimit: 1");
    add_node(&mut fixture, "b");
    for exit_code in [0, 1, 1] {
        fixture.advance(60);
        fixture.finish(&active(&fixture)[0].metadata().name, exit_code);
    }
    answer(&mut fixture, Some(0));
    check(&fixture, "Failed", 1);
}

#[test]
fn the_work_of_a_deleted_job_was_done_twice_only_if_a_replacement_has_had_a_node() {
    for twice in [0, 1] {
        let mut fixture = lost("backoffLimit: 1");
        if twice == 1 {
            add_node(&mut fixture, "b");
        }
        fixture.advance(60);
        let mut kept = record(&fixture);
        fixture.delete(&Key::new(Kind::Job, "default", "x"), Some("Background"));
        answer(&mut fixture, Some(0));
        correct(&fixture.snapshot(), &mut kept);
        assert_eq!(
            (&*kept.result, kept.lost_work.unwrap().twice),
            ("Complete", twice)
        );
    }
}

#[test]
fn a_node_that_has_answered_gets_the_replacement() {
    let mut fixture = lost("backoffLimit: 1");
    answer(&mut fixture, Some(137));
    fixture.advance(60);
    assert_eq!(pod::spec(&active(&fixture)[0]).node_name, "a");
}

#[test]
fn work_that_a_replacement_has_begun_is_recorded_as_done_twice() {
    for (mode, answers_first) in [
        ("NonIndexed", true),
        ("NonIndexed", false),
        ("Indexed", true),
        ("Indexed", false),
    ] {
        let mut fixture = lost(&format!("completions: 1, completionMode: {mode}"));
        add_node(&mut fixture, "b");
        fixture.advance(60);
        let replacement = active(&fixture)[0].metadata().name.clone();
        if answers_first {
            answer(&mut fixture, Some(0));
        }
        fixture.finish(&replacement, 0);
        fixture.settle();
        answer(&mut fixture, Some(0));
        check(&fixture, "Complete", 1);
        assert_eq!(job::status(&fixture.job("x")).succeeded, 1);
    }
}

#[test]
fn a_pod_that_is_lost_before_its_permission_is_replaced_at_once_and_costs_no_attempt() {
    let mut fixture = cluster();
    fixture.apply(&format!(
        "{{apiVersion: batch/v1, kind: Job, metadata: {{name: x}}, spec: {{backoffLimit: 0, {}}}}}",
        TEMPLATE.replace(
            "{spec:",
            "{metadata: {annotations: {bosun.dev/node-loss-delay: 1h}}, spec:"
        )
    ));
    fixture.settle();
    add_node(&mut fixture, "b");
    fixture.set_node_health("a", NodeHealth::Unreachable);
    fixture.set_node_health("a", NodeHealth::Lost);
    fixture.advance(1);
    let snapshot = fixture.snapshot();
    assert_eq!(
        pod_status::permit(snapshot.pods_on("a").next().unwrap(), "boot/1"),
        None
    );
    assert_eq!(snapshot.count(Kind::LostPod), 0);
    fixture.finish(&active(&fixture)[0].metadata().name, 0);
    fixture.settle();
    check(&fixture, "Complete", 0);
    assert_eq!(record(&fixture).attempts, 1);
}

#[test]
fn a_permission_is_for_one_boot() {
    let mut fixture = cluster();
    submit(&mut fixture, "backoffLimit: 0");
    start_all(&mut fixture);
    let snapshot = fixture.snapshot();
    let started = snapshot.pods_on("a").next().unwrap();
    assert_eq!(permitted_boot(started), Some("boot/1"));
    assert_eq!(pod_status::permit(started, "boot/2"), None);
}

#[test]
fn a_pod_that_is_deleted_by_force_leaves_an_unknown_run() {
    let mut fixture = cluster();
    submit(&mut fixture, "backoffLimit: 0");
    start_all(&mut fixture);
    let request = admission::DeleteRequest {
        key: fixture.pods()[0].key(),
        options: DeleteOptions {
            grace_period_seconds: Some(0),
            ..DeleteOptions::default()
        },
    };
    fixture.must(
        admission::delete(&fixture.snapshot(), &request, fixture.now())
            .unwrap()
            .writes,
    );
    fixture.advance(60);
    check(&fixture, "Unknown", 0);
}

#[test]
fn an_exit_with_0_after_a_signal_is_unknown_or_runs_again() {
    for (limit, result, running) in [(0, Some("Unknown"), 0), (1, None, 1)] {
        let mut fixture = cluster();
        submit(&mut fixture, &format!("backoffLimit: {limit}"));
        start_all(&mut fixture);
        let name = fixture.pod_names().remove(0);
        fixture.try_evict(&name).unwrap();
        let ended =
            json!([{"name": "c", "state": {"terminated": {"exitCode": 0, "startedAt": fixture.now()}}}]);
        fixture.report(&name, true, |_, status| {
            status.phase = "Failed".into();
            status.container_statuses = serde_json::from_value(ended).unwrap();
        });
        fixture.advance(60);
        assert_eq!(
            (job::result_word(&fixture.job("x")), active(&fixture).len()),
            (result, running)
        );
    }
}

fn add_cron_job(fixture: &mut Fixture, schedule: &str, job: &str) {
    fixture.apply(&format!(
        "{{apiVersion: batch/v1, kind: CronJob, metadata: {{name: c}}, spec: {{schedule: '{schedule}', successfulJobsHistoryLimit: 0, \
         failedJobsHistoryLimit: 0, jobTemplate: {{spec: {{{job}}}}}}}}}"
    ));
    fixture.settle();
}

#[test]
fn a_run_that_nobody_would_replace_has_a_delay() {
    let stated = TEMPLATE.replace(
        "{spec:",
        "{metadata: {annotations: {bosun.dev/node-loss-delay: 0s}}, spec:",
    );
    for (minutes, limit, template, seconds) in [
        (30, 0, TEMPLATE, 300),
        (4, 0, TEMPLATE, 120),
        (30, 1, TEMPLATE, 0),
        (30, 0, &stated, 0),
    ] {
        let mut fixture = cluster();
        add_cron_job(
            &mut fixture,
            &format!("*/{minutes} * * * *"),
            &format!("backoffLimit: {limit}, {template}"),
        );
        fixture.advance(minutes * 60);
        assert_eq!(
            delay(&fixture.pods()[0]).as_secs(),
            seconds,
            "{minutes} {limit} {template}"
        );
    }
}

#[test]
fn only_the_same_work_clears_a_failure() {
    let mut fixture = cluster();
    add_cron_job(&mut fixture, "0 * * * *", &format!("backoffLimit: 0, {TEMPLATE}"));
    let end = |fixture: &mut Fixture, exit_code| {
        fixture.finish(&active(fixture)[0].metadata().name, exit_code);
        fixture.advance(10);
        results::failed_runs::latest_open(&fixture.snapshot(), &fixture.cron_job("c")).map(|run| run.job)
    };
    let trigger = |fixture: &mut Fixture, due: &str| {
        let patch = json!({"metadata": {"annotations": {"bosun.dev/trigger": due}}});
        fixture
            .try_patch(
                &Key::new(Kind::CronJob, "default", "c"),
                &patch,
                admission::update,
            )
            .unwrap();
        fixture.settle();
    };
    fixture.advance(3_600);
    let failed = end(&mut fixture, 1);
    assert_eq!(failed.as_deref(), Some("c-29453820"));
    let for_one = Trigger {
        due: fixture.now(),
        suffix: Some("t1".into()),
        parameters: [("WHO".into(), "one".into())].into(),
    };
    let patch = json!({"metadata": {"annotations": Value::from_iter(triggers::annotations(&[for_one]))}});
    fixture
        .try_patch(
            &Key::new(Kind::CronJob, "default", "c"),
            &patch,
            admission::update,
        )
        .unwrap();
    fixture.settle();
    assert_eq!(end(&mut fixture, 0), failed);
    trigger(&mut fixture, "2025-12-01T00:00:00Z");
    assert_eq!(end(&mut fixture, 0), failed);
    fixture.advance(3_600);
    assert_eq!(end(&mut fixture, 0), None);

    trigger(&mut fixture, "2025-12-02T00:00:00Z");
    let failed = end(&mut fixture, 1);
    trigger(&mut fixture, "2025-12-03T00:00:00Z");
    assert!(failed.is_some() && end(&mut fixture, 0) == failed);
    trigger(&mut fixture, "2025-12-02T00:00:00Z");
    assert_eq!(end(&mut fixture, 0), None);
}
