//! Values that Kubernetes refuses: clients cannot write them, but stored objects with them keep working.

use bosun_core::admission;
use bosun_core::kinds::job::retry::{manual_run, retry_of};
use bosun_core::kinds::{self, value_rules};
use bosun_core::state::Write;
use bosun_proto::batch_v1::Job;
use bosun_proto::{Key, Kind, Object, Resource};
use serde_json::json;

use crate::{Fixture, objects_from_yaml};

/// Has an invalid `hostAliases.ip`, and a hook that sleeps for too long.
const POD: &str = "hostAliases: [{ip: '::ffff:192.0.2.1', hostnames: [a]}], containers: [{name: c, image: i, lifecycle: {preStop: {sleep: {seconds: 99}}}}]";

fn workload(kind: &str) -> String {
    let job = format!("{{template: {{spec: {{restartPolicy: Never, {POD}}}}}, backoffLimit: 0}}");
    let (group, spec) = match kind {
        "Job" => ("batch", job),
        "CronJob" => (
            "batch",
            format!("{{schedule: '* * * * *', jobTemplate: {{spec: {job}}}}}"),
        ),
        _ => (
            "apps",
            format!(
                "{{selector: {{matchLabels: {{a: b}}}}, template: {{metadata: {{labels: {{a: b}}}}, spec: {{{POD}}}}}}}"
            ),
        ),
    };
    format!(
        "{{apiVersion: {group}/v1, kind: {kind}, metadata: {{name: x, namespace: default}}, spec: {spec}}}"
    )
}

/// A cluster that has stored the workload without admission, after the first due time of a CronJob.
fn with_stored(kind: &str) -> (Fixture, Key) {
    let mut fixture = Fixture::with_node();
    let mut object = objects_from_yaml(&workload(kind)).unwrap().remove(0);
    kinds::fill_defaults(&mut object);
    fixture.stamp(|stamp| stamp.complete(&mut object));
    kinds::prepare_create(&mut object, fixture.now());
    let key = object.key();
    fixture.must(vec![Write::Create(object)]);
    fixture.settle();
    fixture.advance(60);
    (fixture, key)
}

#[test]
fn a_new_workload_is_refused_and_a_stored_one_gets_pods_and_can_be_changed() {
    for kind in [
        "Job",
        "CronJob",
        "Deployment",
        "ReplicaSet",
        "StatefulSet",
        "DaemonSet",
    ] {
        let refusal = Fixture::with_node().try_apply(&workload(kind)).unwrap_err();
        assert!(
            refusal.contains("hostAliases[0].ip") && refusal.contains("containers[0].lifecycle"),
            "{refusal}"
        );

        let (mut fixture, key) = with_stored(kind);
        assert_eq!(fixture.pods().len(), 1, "{kind}");
        let label = json!({"metadata": {"labels": {"new": "label"}}});
        for key in [key, fixture.pods()[0].key()] {
            fixture.try_patch(&key, &label, admission::update).unwrap();
            fixture.try_patch(&key, &label, admission::update_status).unwrap();
        }
    }
}

#[test]
fn a_stored_value_may_move_but_not_multiply() {
    let (mut fixture, _) = with_stored("Deployment");
    let with_alias = |ip: &str| {
        workload("Deployment").replace(
            "hostAliases: [",
            &format!("hostAliases: [{{ip: '{ip}', hostnames: [b]}}, "),
        )
    };
    let refusal = fixture.try_apply(&with_alias("::ffff:192.0.2.2")).unwrap_err();
    assert!(refusal.contains("hostAliases[1].ip"), "{refusal}");
    fixture.apply(&with_alias("192.0.2.2"));
    fixture.settle();
    assert_eq!(fixture.snapshot().count(Kind::ReplicaSet), 2);
    assert_eq!(fixture.pods().len(), 2);
}

#[test]
fn stored_workloads_can_be_retried_triggered_and_run_by_hand() {
    for kind in ["Job", "CronJob"] {
        let (mut fixture, _) = with_stored(kind);
        fixture.fail(&fixture.pod_names()[0]);
        fixture.settle();
        let failed = fixture.snapshot().all::<Job>(None).next().unwrap().clone();
        fixture.create(retry_of(&failed, "retry").0);
        fixture.settle();
        assert_eq!(fixture.pods_of(Kind::Job, "retry").len(), 1, "{kind}");
    }
    let (mut fixture, key) = with_stored("CronJob");
    fixture.create(manual_run(&fixture.cron_job("x"), "manual"));
    let trigger =
        json!({"metadata": {"annotations": {"bosun.dev/trigger": format!("{}/again", fixture.now())}}});
    fixture.try_patch(&key, &trigger, admission::update).unwrap();
    fixture.settle();
    assert_eq!(fixture.pods().len(), 3);
}

#[test]
fn invalid_gangs_are_refused() {
    for (policy, field) in [
        ("gang: {minCount: 0}", "gang.minCount"),
        ("gang: {minCount: 2}", "gang.minCount"),
        ("gang: {}, basic: {}", "basic"),
    ] {
        let job = format!(
            "{{apiVersion: batch/v1, kind: Job, metadata: {{name: x}}, spec: {{scheduling: {{schedulingPolicy: {{{policy}}}}}}}}}"
        );
        let job: Object = objects_from_yaml(&job).unwrap().remove(0);
        assert_eq!(
            value_rules::errors(&job, [])[0].field,
            format!("spec.scheduling.schedulingPolicy.{field}")
        );
    }
}
