//! Which replacements wait for the end of their predecessor.

use bosun_core::admission::pod_status::success_after_loss;
use bosun_core::kinds::pod;
use bosun_core::node_health::NodeHealth;
use bosun_proto::core_v1::{Node, PodStatus};
use bosun_proto::{Key, Kind, Resource};

use crate::Fixture;

fn template(policy: &str, restart: &str) -> String {
    let annotations = if policy.is_empty() {
        String::new()
    } else {
        format!("bosun.dev/on-node-loss: {policy}")
    };
    format!(
        "template: {{metadata: {{labels: {{app: a}}, annotations: {{{annotations}}}}}, spec: {{restartPolicy: {restart}, containers: \
         [{{name: c, image: x}}]}}}}"
    )
}

fn job(policy: &str) -> String {
    format!(
        "{{apiVersion: batch/v1, kind: Job, metadata: {{name: a}}, spec: {{{}}}}}",
        template(policy, "Never")
    )
}

fn deployment(policy: &str) -> String {
    let template = template(policy, "Always");
    format!(
        "{{apiVersion: apps/v1, kind: Deployment, metadata: {{name: a}}, spec: {{selector: {{matchLabels: {{app: a}}}}, {template}}}}}"
    )
}

fn cron_job(name: &str, concurrency: &str, annotations: &str) -> String {
    format!(
        "{{apiVersion: batch/v1, kind: CronJob, metadata: {{name: {name}}}, spec: {{schedule: '* * * * *', concurrencyPolicy: {concurrency}, \
         jobTemplate: {{metadata: {{annotations: {{{annotations}}}}}, spec: {{{}}}}}}}}}",
        template("", "Never")
    )
}

/// A cluster in which one pod of this manifest runs, and its name.
fn running(manifest: &str) -> (Fixture, String) {
    let mut fixture = Fixture::with_node();
    fixture.apply(manifest);
    fixture.advance(61);
    let name = fixture.pod_names().remove(0);
    fixture.run(&name);
    (fixture, name)
}

fn copies(fixture: &Fixture) -> usize {
    fixture
        .pods()
        .iter()
        .filter(|found| !pod::is_finished(found))
        .count()
}

#[test]
fn a_replacement_waits_only_where_one_copy_is_asked_for() {
    for (manifest, at_once) in [
        (job(""), 2),
        (job("pause"), 1),
        (job("stop"), 1),
        (job("keep"), 2),
        (deployment(""), 2),
        (deployment("pause"), 1),
        (deployment("stop"), 1),
        (cron_job("a", "Allow", ""), 2),
        (cron_job("a", "Forbid", ""), 1),
        (cron_job("a", "Replace", ""), 1),
    ] {
        let (mut fixture, name) = running(&manifest);
        fixture.try_evict(&name).unwrap();
        fixture.advance(20);
        assert_eq!(copies(&fixture), at_once, "{manifest}");
        fixture.stop_ending();
        assert_eq!(copies(&fixture), 1, "{manifest}");
    }
}

#[test]
fn a_drain_starts_no_second_copy_of_the_last_backend() {
    for (policy, at_once) in [("", 2), ("pause", 1)] {
        let (mut fixture, name) = running(&deployment(policy));
        fixture.apply("{apiVersion: v1, kind: Service, metadata: {name: a}, spec: {selector: {app: a}, ports: [{port: 80}]}}");
        fixture.add_node("n2", &[("pods", "9")]);
        fixture.update::<Node>("n1", |node| {
            node.spec.get_or_insert_default().unschedulable = true;
        });
        fixture.try_evict(&name).unwrap();
        fixture.settle();
        assert_eq!(copies(&fixture), at_once, "{policy}");
    }
}

#[test]
fn the_next_run_waits_for_the_pod_of_a_replaced_or_deleted_one() {
    for (concurrency, at_once) in [("Allow", 2), ("Forbid", 1), ("Replace", 1)] {
        let (mut fixture, name) = running(&cron_job("a", concurrency, ""));
        if concurrency != "Replace" {
            let job = name.rsplit_once('-').unwrap().0;
            fixture.delete(&Key::new(Kind::Job, "default", job), Some("Background"));
        }
        fixture.advance(60);
        assert_eq!(copies(&fixture), at_once, "{concurrency}");
        fixture.stop_ending();
        assert_eq!(copies(&fixture), 1, "{concurrency}");
        assert!(fixture.pods().iter().all(|found| found.metadata().name != name));
    }
}

#[test]
fn a_run_waits_for_any_step_of_its_own_pipeline_but_for_no_cron_job_with_a_similar_name() {
    for (annotations, at_once) in [("bosun.dev/after: a", 0), ("", 1)] {
        let (mut fixture, first) =
            running(&[cron_job("a", "Forbid", ""), cron_job("a-b", "Allow", annotations)].join("\n---\n"));
        fixture.finish(&first, 0);
        fixture.settle();
        let second = fixture
            .pod_names()
            .into_iter()
            .find(|name| name.starts_with("a-b-"))
            .unwrap();
        fixture.delete(
            &Key::new(Kind::Job, "default", second.rsplit_once('-').unwrap().0),
            Some("Background"),
        );
        fixture.advance(60);
        let of_a = |fixture: &Fixture| {
            let pods = fixture.pods().into_iter().filter(pod::is_active);
            pods.filter(|found| !found.metadata().name.starts_with("a-b-"))
                .count()
        };
        assert_eq!(of_a(&fixture), at_once, "{annotations}");
        fixture.stop_ending();
        assert_eq!(of_a(&fixture), 1, "{annotations}");
    }
}

#[test]
fn only_the_success_of_a_lost_pod_is_worth_an_event() {
    let (mut fixture, name) = running(&job(""));
    let note = |fixture: &Fixture, phase: &str| {
        let reported = PodStatus {
            phase: phase.to_owned(),
            ..PodStatus::default()
        };
        success_after_loss(&fixture.snapshot(), &fixture.get(&name), &reported).map(|note| note.about)
    };
    assert_eq!(note(&fixture, "Succeeded"), None);
    fixture.set_node_health("n1", NodeHealth::Lost);
    assert_eq!(note(&fixture, "Failed"), None);
    assert_eq!(
        note(&fixture, "Succeeded"),
        Some(Key::new(Kind::Job, "default", "a"))
    );
}
