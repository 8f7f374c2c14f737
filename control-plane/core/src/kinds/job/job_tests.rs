//! Jobs: what is filled in, how they count, how they are printed. What is refused is in `validation_tests.rs`.

use bosun_proto::batch_v1::{Job, JobSpec, JobStatus, JobTemplateSpec};
use bosun_proto::log::Count;
use bosun_proto::meta_v1::{ObjectMeta, OwnerReference};
use bosun_proto::{Object, Resource};

use super::{ONLY_INDEXES_ANNOTATION, add_count, from_template, status};
use crate::kinds;
use crate::kinds::fixtures::{NOW, changed, check_rows, created, errors, object};

/// A Job with no more than it needs.
pub(super) const GOOD: &str = "
apiVersion: batch/v1
kind: Job
metadata: {name: j, namespace: default}
spec:
  template:
    spec:
      restartPolicy: Never
      containers: [{name: a, image: busybox, command: [sh]}]
";

#[test]
fn a_created_job_has_defaults_and_the_generated_selector() {
    let job = created(changed(
        &object(GOOD),
        "spec.template.metadata.labels = {\"app\":\"x\"}",
    ));
    let uid = "9d9c9b2e-0000-4000-8000-000000000001";
    let expected = object(&format!(
        "
apiVersion: batch/v1
kind: Job
metadata:
  name: j
  namespace: default
  labels:
    app: x
    batch.kubernetes.io/controller-uid: {uid}
    controller-uid: {uid}
    batch.kubernetes.io/job-name: j
    job-name: j
  uid: {uid}
  creationTimestamp: '2027-01-15T08:00:00Z'
  generation: 1
spec:
  parallelism: 1
  completions: 1
  backoffLimit: 6
  completionMode: NonIndexed
  suspend: false
  manualSelector: false
  podReplacementPolicy: TerminatingOrFailed
  selector: {{matchLabels: {{batch.kubernetes.io/controller-uid: {uid}}}}}
  template:
    metadata:
      labels:
        app: x
        batch.kubernetes.io/controller-uid: {uid}
        controller-uid: {uid}
        batch.kubernetes.io/job-name: j
        job-name: j
    spec:
      restartPolicy: Never
      terminationGracePeriodSeconds: 30
      dnsPolicy: ClusterFirst
      schedulerName: default-scheduler
      securityContext: {{}}
      containers:
      - name: a
        image: busybox
        command: [sh]
        imagePullPolicy: Always
        terminationMessagePath: /dev/termination-log
        terminationMessagePolicy: File
        resources: {{}}
status: {{}}
"
    ));
    assert_eq!(job.to_json(), expected.to_json());
    assert_eq!(errors(&job), []);
}

#[test]
fn defaults_that_depend_on_others() {
    let cases = [
        ("spec.parallelism = 3", "spec/completions", "null"),
        ("spec.completions = 3", "spec/parallelism", "1"),
        (
            "spec.completionMode = \"Indexed\"\nspec.completions = 2\nspec.backoffLimitPerIndex = 1",
            "spec/backoffLimit",
            "2147483647",
        ),
        (
            "spec.podFailurePolicy.rules = [{\"action\":\"Count\",\"onPodConditions\":[{\"type\":\"A\"}]}]",
            "spec/podReplacementPolicy",
            "\"Failed\"",
        ),
        (
            "spec.podFailurePolicy.rules = [{\"action\":\"Count\",\"onPodConditions\":[{\"type\":\"A\"}]}]",
            "spec/podFailurePolicy/rules/0/onPodConditions/0/status",
            "\"True\"",
        ),
        (
            "metadata.labels = {\"mine\":\"1\"}",
            "metadata/labels",
            "{\"mine\":\"1\"}",
        ),
    ];
    for (changes, path, value) in cases {
        let json = created(changed(&object(GOOD), changes)).to_json();
        let found = json.pointer(&format!("/{path}")).cloned().unwrap_or_default();
        assert_eq!(found.to_string(), value, "{changes}");
    }
}

#[test]
fn counters_add_pods_and_count_an_index_once() {
    let mut status = JobStatus::default();
    let count = |succeeded, failed, completed_index, failed_index| Count {
        succeeded,
        failed,
        completed_index,
        failed_index,
        ..Count::default()
    };
    add_count(&mut status, &count(2, 1, None, None));
    assert_eq!((status.succeeded, status.failed), (2, 1));
    let mut status = JobStatus::default();
    for index in [3, 0, 3, 1] {
        add_count(&mut status, &count(1, 0, Some(index), None));
    }
    add_count(&mut status, &count(0, 1, None, Some(2)));
    add_count(&mut status, &count(0, 1, None, None));
    assert_eq!(
        (status.succeeded, status.completed_indexes.as_str()),
        (3, "0,1,3")
    );
    assert_eq!((status.failed, status.failed_indexes.as_deref()), (2, Some("2")));
}

#[test]
fn a_job_from_a_template_is_complete() {
    let template = JobTemplateSpec {
        metadata: Some(ObjectMeta {
            labels: [("a".into(), "b".into())].into(),
            ..ObjectMeta::default()
        }),
        spec: Job::from_object(&object(GOOD)).and_then(|job| job.spec.clone()),
    };
    let owner = OwnerReference {
        uid: "o".into(),
        controller: Some(true),
        ..OwnerReference::default()
    };
    let mut job = from_template(
        &template,
        owner,
        "c-1",
        "default",
        "9d9c9b2e-0000-4000-8000-000000000002",
    );
    assert_eq!(job.metadata().labels.len(), 1);
    assert_eq!(job.metadata().owner_references.len(), 1);
    job.metadata_mut().owner_references.clear();
    assert_eq!(errors(&Object::from(job)), []);
}

#[test]
fn the_jobs_of_a_cron_job_may_run_some_indexes_alone() {
    let annotations = [(ONLY_INDEXES_ANNOTATION.to_owned(), "1,3".to_owned())];
    let spec = JobSpec {
        completions: Some(5),
        completion_mode: Some("Indexed".to_owned()),
        ..JobSpec::default()
    };
    let template = JobTemplateSpec {
        metadata: Some(ObjectMeta {
            annotations: annotations.into(),
            ..ObjectMeta::default()
        }),
        spec: Some(spec.into()),
    };
    let job = from_template(&template, OwnerReference::default(), "c-1", "default", "u");
    assert_eq!(status(&job).completed_indexes, "0,2,4");
}

#[test]
fn rows() {
    let table = r#"
        spec.completions = 4; status.succeeded = 2 => Running | 2/4 | | 10m | a | busybox
        START => Running | 0/1 | 9m55s | 10m
        spec.completions = -; spec.parallelism = 3 => Running | 0/1 of 3 | | 10m
        START; status.completionTime = "2027-01-15T08:00:35Z"; HOLDS("Complete") => Complete | 0/1 | 30s | 10m
        START; HOLDS("Failed") => Failed | 0/1 | 10s | 10m
        HOLDS("Suspended") => Suspended | 0/1 | | 10m
        HOLDS("FailureTarget") => FailureTarget | 0/1 | | 10m
        HOLDS("SuccessCriteriaMet") => SuccessCriteriaMet | 0/1 | | 10m
        metadata.deletionTimestamp = "2027-01-15T08:00:01Z" => Terminating | 0/1 | | 10m
        "#
    .replace("START", r#"status.startTime = "2027-01-15T08:00:05Z""#)
    .replace(
        "HOLDS(",
        r#"status.conditions[0] = {"status":"True","lastTransitionTime":"2027-01-15T08:00:15Z","type":"#,
    )
    .replace("\") =>", "\"} =>");
    check_rows(&created(object(GOOD)), NOW.plus_seconds(600), &table);
    let selector = "batch.kubernetes.io/controller-uid=9d9c9b2e-0000-4000-8000-000000000001";
    assert_eq!(kinds::cells(&created(object(GOOD)), NOW)[6], selector);
}

#[test]
fn a_name_that_makes_no_host_name_is_warned_of() {
    let job = created(changed(&object(GOOD), "metadata.name = \"a.b\""));
    assert!(
        kinds::warnings(&job)
            .iter()
            .any(|warning| warning.starts_with("metadata.name: "))
    );
}

#[test]
fn a_selector_that_names_the_job_can_be_applied_again() {
    let selector = r#"spec.selector = {"matchLabels": {"job-name": "j"}}"#;
    let stored = created(changed(&object(GOOD), selector));
    let mut applied = changed(&stored, selector);
    kinds::keep_omitted(&stored, &mut applied);
    assert_eq!(applied, stored);
}
