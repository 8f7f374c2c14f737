//! The parameters of a trigger reach the Jobs of its run, and no others.

use bosun_core::admission;
use bosun_core::kinds::cron_job::parameters::{self, Parameters};
use bosun_core::kinds::cron_job::triggers::{self, TRIGGER_ANNOTATION, Trigger};
use bosun_core::kinds::job::retry::retry_of;
use bosun_core::kinds::{job, pod};
use bosun_proto::batch_v1::{CronJob, Job};
use bosun_proto::{Kind, Resource};

use crate::Fixture;

const SECRET: &str = "{name: TOKEN, valueFrom: {secretKeyRef: {name: s, key: k, optional: true}}}";

fn apply(fixture: &mut Fixture, name: &str, after: &str, env: &str) {
    fixture.apply(&format!(
        "{{apiVersion: batch/v1, kind: CronJob, metadata: {{name: {name}}}, spec: {{schedule: '@yearly', concurrencyPolicy: Forbid, \
         jobTemplate: {{metadata: {{annotations: {{{after}}}}}, spec: {{backoffLimit: 0, template: {{spec: {{restartPolicy: Never, \
         containers: [{{name: c, image: i, env: [{env}]}}]}}}}}}}}}}}}"
    ));
    fixture.settle();
}

fn trigger(fixture: &mut Fixture, suffix: &str, values: &[(&str, &str)]) -> Result<(), String> {
    let mut changed = fixture.cron_job("a");
    let mut waiting = triggers::of(&changed);
    waiting.push(Trigger {
        due: fixture.now(),
        suffix: Some(suffix.to_owned()),
        parameters: values
            .iter()
            .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))
            .collect(),
    });
    triggers::store(&mut changed, &waiting);
    let admitted = admission::update(&fixture.snapshot(), changed.into(), fixture.now());
    fixture.must(admitted.map_err(|refusal| refusal.to_string())?.writes);
    fixture.settle();
    Ok(())
}

/// The value of the first variable of each Job.
fn values(fixture: &Fixture) -> Vec<String> {
    let value = |found: &Job| {
        let spec = job::spec(found).template.as_ref()?.spec.as_ref()?;
        Some(format!(
            "{}={}",
            found.metadata().name,
            spec.containers[0].env[0].value
        ))
    };
    fixture
        .snapshot()
        .all::<Job>(None)
        .filter_map(|found| value(found))
        .collect()
}

fn end_pods(fixture: &mut Fixture, exit_code: i32) {
    for found in fixture.pods().iter().filter(|found| !pod::is_finished(found)) {
        fixture.finish(&found.metadata().name, exit_code);
    }
    fixture.settle();
}

#[test]
fn each_waiting_run_keeps_its_own_values_as_text() {
    let mut fixture = Fixture::with_node();
    apply(&mut fixture, "a", "", "{name: WHO, value: all}");
    for (suffix, given) in [
        ("x", &[("WHO", "$(HOME) $$")][..]),
        ("y", &[]),
        ("z", &[("WHO", "")]),
    ] {
        trigger(&mut fixture, suffix, given).unwrap();
    }
    assert_eq!(values(&fixture), ["a-x=$$(HOME) $$$$"]);
    end_pods(&mut fixture, 0);
    end_pods(&mut fixture, 0);
    assert_eq!(values(&fixture), ["a-x=$$(HOME) $$$$", "a-y=all", "a-z="]);
    assert!(
        !fixture
            .cron_job("a")
            .metadata()
            .annotations
            .keys()
            .any(|name| name.contains("trigger"))
    );
}

#[test]
fn only_plain_variables_of_the_template_can_be_set() {
    let mut fixture = Fixture::with_node();
    apply(
        &mut fixture,
        "a",
        "",
        &format!("{{name: WHO, value: all}}, {SECRET}"),
    );
    let long = "x".repeat(4_094);
    for (name, value, expected) in [
        ("WHOM", "x", "no variable \"WHOM\" (it has WHO)"),
        ("TOKEN", "x", "has valueFrom"),
        ("WHO", "\0", "NUL"),
        ("WHO", &long, "4097 bytes"),
    ] {
        let refusal = trigger(&mut fixture, "x", &[(name, value)]).unwrap_err();
        assert!(refusal.contains(expected), "{refusal}");
    }
    trigger(&mut fixture, "x", &[("WHO", &long[1..])]).unwrap();
}

#[test]
fn a_run_whose_variable_is_gone_does_not_start_and_dropped_runs_leave_no_values() {
    let mut fixture = Fixture::with_node();
    apply(&mut fixture, "a", "", "{name: WHO, value: all}");
    trigger(&mut fixture, "x", &[]).unwrap();
    trigger(&mut fixture, "y", &[("WHO", "one")]).unwrap();
    fixture.update::<CronJob>("a", |found| {
        drop(found.metadata_mut().annotations.remove(TRIGGER_ANNOTATION));
    });
    let annotations = fixture.cron_job("a").metadata().annotations.clone();
    assert!(!annotations.contains_key(triggers::PARAMETERS_ANNOTATION));

    trigger(&mut fixture, "z", &[("WHO", "one")]).unwrap();
    fixture.update::<CronJob>("a", |found| {
        let spec = found
            .spec
            .as_mut()
            .and_then(|spec| spec.job_template.as_mut()?.spec.as_mut());
        let pod = spec
            .and_then(|spec| spec.template.as_mut()?.spec.as_mut())
            .unwrap();
        pod.containers[0].env[0].name = "OTHER".into();
    });
    end_pods(&mut fixture, 0);
    assert_eq!(values(&fixture), ["a-x=all"]);
    assert!(triggers::of(&fixture.cron_job("a")).is_empty());
}

#[test]
fn a_pipeline_passes_the_values_on_and_its_retry_keeps_them() {
    let mut fixture = Fixture::with_node();
    apply(&mut fixture, "a", "", "{name: OTHER, value: kept}");
    apply(&mut fixture, "b", "bosun.dev/after: a", "{name: WHO, value: all}");
    trigger(&mut fixture, "x", &[("WHO", "one")]).unwrap();
    end_pods(&mut fixture, 1);
    let failed = fixture.snapshot().find::<Job>("default", "a-x").cloned().unwrap();
    fixture.create(retry_of(&failed, "a-x-retry-1").0);
    assert_eq!(
        values(&fixture),
        ["a-x=kept", "a-x-retry-1=kept", "b-x=one", "b-x-retry-1=one"]
    );
    let given = Parameters::from([("WHO".into(), "one".into())]);
    for found in fixture.snapshot().list(Kind::Job, None) {
        assert_eq!(parameters::of_job(found.metadata()), given);
    }
}
