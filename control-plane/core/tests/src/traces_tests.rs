//! The spans of Jobs and pods.

use bosun_core::event;
use bosun_core::plan::Note;
use bosun_core::traces::{Span, since};
use bosun_proto::core_v1::Pod;
use bosun_proto::scalars::Time;
use bosun_proto::{Key, Kind, Resource};

use crate::Fixture;

const TEMPLATE: &str =
    "backoffLimit: 0, template: {spec: {restartPolicy: Never, containers: [{name: main, image: busybox}]}}";

/// The name of each span, with the seconds from `begin` to its start and to its end.
fn lines(spans: &[Span], begin: Time) -> Vec<String> {
    let seconds = |time: Time| time.millis_since(begin) / 1_000;
    let line = |span: &Span| format!("{} {}-{}", span.name, seconds(span.start), seconds(span.end));
    spans.iter().map(line).collect()
}

fn add_node(fixture: &mut Fixture) {
    fixture.add_node("n1", &[("cpu", "64"), ("memory", "64Gi"), ("pods", "1000")]);
    fixture.settle();
}

/// The agent says that it has pulled the image of a pod.
fn pulled(fixture: &mut Fixture, pod: &Pod, message: &str) {
    let note = Note {
        about: pod.key(),
        uid: pod.metadata().uid.clone(),
        reason: "Pulled".to_owned(),
        message: message.to_owned(),
        warning: false,
        failed_pod: None,
    };
    let write = event::record_from_node(&fixture.snapshot(), &note, "agent", "n1", fixture.now());
    fixture.execute(vec![write]).expect("nothing came in between");
}

#[test]
fn the_trace_of_a_job_tells_where_its_time_went() {
    let mut fixture = Fixture::default();
    let begin = fixture.now();
    fixture.apply(&format!(
        "{{apiVersion: batch/v1, kind: Job, metadata: {{name: import}}, spec: {{{TEMPLATE}}}}}"
    ));
    fixture.advance(5);
    add_node(&mut fixture);
    fixture.advance(7);
    let pod = fixture.pods().remove(0);
    pulled(&mut fixture, &pod, r#"pulled image "busybox" in 3.0 s"#);
    // Anybody may write Events.
    for message in ["", "pulled in x s", "x in 99999999999999999999.0 s", "x in 1.é s"] {
        pulled(&mut fixture, &pod, message);
    }
    fixture.run(&pod.metadata().name);
    fixture.advance(10);
    fixture.finish(&pod.metadata().name, 3);
    fixture.settle();

    let (snapshot, now) = (fixture.snapshot(), fixture.now());
    let spans = since(&snapshot, 0, now).expect("a short history");
    let expected = [
        "pull image 9-12",
        "schedule 0-5",
        "start 5-12",
        "container 12-22",
        "pod 0-22",
        "job 0-22",
    ];
    assert_eq!(lines(&spans, begin), expected);
    let uid = fixture.job("import").metadata().uid.clone();
    assert!(
        spans
            .iter()
            .all(|span| format!("{:032x}", span.trace_id) == uid.replace('-', ""))
    );
    let [pull, schedule, start, container, pod, job] = spans.as_slice() else {
        panic!("{spans:?}")
    };
    assert_eq!((pod.parent, job.parent), (Some(job.id), None));
    for part in [pull, schedule, start, container] {
        assert_eq!(part.parent, Some(pod.id), "{part:?}");
    }
    assert_eq!(container.failure.as_deref(), Some("Error, exit code 3"));
    assert!(
        job.failure
            .as_ref()
            .is_some_and(|why| why.starts_with("BackoffLimitExceeded: "))
    );
    assert!(pod.attributes.contains(&("k8s.job.name", "import".into())));
    // A new leader gives the same ids.
    assert_eq!(since(&snapshot, 0, now), Ok(spans));
    assert_eq!(since(&snapshot, snapshot.version(), now), Ok(Vec::new()));
}

#[test]
fn a_pod_without_a_job_has_a_trace_also_if_it_never_ran() {
    let mut fixture = Fixture::default();
    let begin = fixture.now();
    fixture.apply(
        "{apiVersion: v1, kind: Pod, metadata: {name: lone}, spec: {containers: [{name: main, image: busybox}]}}",
    );
    fixture.advance(60);
    fixture.delete(&Key::new(Kind::Pod, "default", "lone"), None);
    fixture.settle();
    let spans = since(&fixture.snapshot(), 0, fixture.now()).expect("a short history");
    assert_eq!(lines(&spans, begin), ["schedule 0-60", "pod 0-60"]);
    assert_eq!(spans[1].parent, None);
}

#[test]
fn the_pods_of_a_cron_job_are_found_by_its_name() {
    let mut fixture = Fixture::default();
    add_node(&mut fixture);
    fixture.apply(&format!(
        "{{apiVersion: batch/v1, kind: CronJob, metadata: {{name: hourly}}, spec: {{schedule: '0 * * * *', jobTemplate: {{spec: \
         {{{TEMPLATE}}}}}}}}}"
    ));
    fixture.advance(3_600);
    let name = fixture.pods()[0].metadata().name.clone();
    fixture.finish(&name, 0);
    fixture.settle();
    let spans = since(&fixture.snapshot(), 0, fixture.now()).expect("a short history");
    let is_found = |span: &&Span| span.attributes.contains(&("k8s.cronjob.name", "hourly".into()));
    let found: Vec<_> = spans
        .iter()
        .filter(is_found)
        .map(|span| span.name.as_str())
        .collect();
    assert_eq!(found, ["pod", "job"]);
}
