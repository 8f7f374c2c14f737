//! `bosun.dev/depends-on`.

use bosun_core::kinds::{deployment, pod};
use bosun_proto::apps_v1::Deployment;
use bosun_proto::core_v1::PersistentVolumeClaim;
use bosun_proto::{Key, Kind, Resource};

use crate::Fixture;

fn workload(kind: Kind, name: &str, image: &str, depends_on: &str) -> String {
    let annotations = match depends_on {
        "" => String::new(),
        _ => format!("bosun.dev/depends-on: '{depends_on}'"),
    };
    let (head, spec, restart) = match kind {
        Kind::Job => ("batch/v1, kind: Job", "backoffLimit: 0".to_owned(), "Never"),
        _ => (
            "apps/v1, kind: Deployment",
            format!("selector: {{matchLabels: {{app: {name}}}}}"),
            "Always",
        ),
    };
    format!(
        "{{apiVersion: {head}, metadata: {{name: {name}, annotations: {{{annotations}}}}}, spec: {{{spec}, template: {{metadata: \
         {{labels: {{app: {name}}}}}, spec: {{restartPolicy: {restart}, containers: [{{name: c, image: '{image}'}}]}}}}}}}}"
    )
}

/// The names of the pods of a workload that have not ended, after the controllers have checked again.
fn pods(fixture: &mut Fixture, kind: Kind, name: &str) -> Vec<String> {
    fixture.advance(2);
    let open = fixture.pods_of(kind, name).into_iter().filter(pod::is_active);
    open.map(|found| found.metadata().name.clone()).collect()
}

fn scale(fixture: &mut Fixture, name: &str, replicas: i32) {
    fixture.update::<Deployment>(name, |found| {
        found.spec.get_or_insert_default().replicas = Some(replicas);
    });
    fixture.settle();
}

fn migrate(fixture: &mut Fixture, name: &str, code: i32) {
    fixture.apply(&workload(Kind::Job, name, "x", ""));
    let pod = pods(fixture, Kind::Job, name).remove(0);
    fixture.run(&pod);
    fixture.finish(&pod, code);
}

fn delete_job(fixture: &mut Fixture, name: &str) {
    fixture.delete(&Key::new(Kind::Job, "default", name), Some("Background"));
    fixture.settle();
}

fn sets(fixture: &mut Fixture) -> usize {
    fixture.advance(2);
    fixture.snapshot().count(Kind::ReplicaSet)
}

fn hangs(fixture: &Fixture) -> Option<String> {
    deployment::hangs(&fixture.get::<Deployment>("web")).map(|said| said.message.clone())
}

#[test]
fn a_workload_starts_only_when_its_dependency_has_come_far_enough() {
    for kind in [Kind::Job, Kind::Deployment] {
        for (depends_on, expected) in [
            ("deployment/db=started", [0, 0, 1, 1]),
            ("deployment/db", [0, 0, 0, 1]),
        ] {
            let mut fixture = Fixture::with_node();
            fixture.apply(&workload(kind, "web", "x", depends_on));
            let mut counts = vec![pods(&mut fixture, kind, "web").len()];
            fixture.apply(&workload(Kind::Deployment, "db", "x", ""));
            let db = pods(&mut fixture, Kind::Deployment, "db").remove(0);
            counts.push(pods(&mut fixture, kind, "web").len());
            fixture.run_unready(&db);
            counts.push(pods(&mut fixture, kind, "web").len());
            fixture.change_leader();
            fixture.run(&db);
            counts.push(pods(&mut fixture, kind, "web").len());
            assert_eq!(counts, expected, "{kind} after {depends_on}");
        }
    }
}

#[test]
fn a_rollout_waits_for_its_migration_but_a_replacement_does_not() {
    let mut fixture = Fixture::with_node();
    fixture.apply(&workload(Kind::Deployment, "web", "v1", "job/first"));
    assert_eq!(sets(&mut fixture), 0);
    migrate(&mut fixture, "first", 0);
    assert_eq!(sets(&mut fixture), 1);
    fixture.delete(&Key::new(Kind::Job, "default", "first"), Some("Background"));
    fixture.apply(&workload(Kind::Deployment, "web", "v2", "job/first"));
    assert_eq!(
        sets(&mut fixture),
        1,
        "the deleted Job was that of another release"
    );
    let restarted = "metadata: {annotations: {kubectl.kubernetes.io/restartedAt: now}, labels";
    fixture
        .apply(&workload(Kind::Deployment, "web", "v1", "job/first").replace("metadata: {labels", restarted));
    assert_eq!(sets(&mut fixture), 2, "a restart does not wait");

    fixture.apply(&workload(Kind::Deployment, "web", "v3", "job/second"));
    assert_eq!((sets(&mut fixture), hangs(&fixture)), (2, None));
    migrate(&mut fixture, "second", 1);
    assert_eq!(sets(&mut fixture), 2);
    assert!(hangs(&fixture).unwrap().contains("it has failed"));
    let before = pods(&mut fixture, Kind::Deployment, "web");
    fixture.delete(&Key::new(Kind::Pod, "default", &before[0]), None);
    assert_eq!(pods(&mut fixture, Kind::Deployment, "web").len(), before.len());

    delete_job(&mut fixture, "second");
    assert_eq!(sets(&mut fixture), 2);
    migrate(&mut fixture, "second", 0);
    assert_eq!((sets(&mut fixture), hangs(&fixture)), (3, None));
}

#[test]
fn a_successful_retry_releases_the_rollout() {
    let mut fixture = Fixture::with_node();
    fixture.apply(&workload(Kind::Deployment, "web", "v1", "job/m"));
    for (name, code, expected) in [("m", 1, 0), ("m-retry-1", 1, 0), ("m-retry-2", 0, 1)] {
        migrate(&mut fixture, name, code);
        assert_eq!(sets(&mut fixture), expected, "{name}");
    }
    fixture.advance(2);
    delete_job(&mut fixture, "m");
    migrate(&mut fixture, "m", 1);
    fixture.apply(&workload(Kind::Deployment, "web", "v2", "job/m"));
    assert_eq!(sets(&mut fixture), 1, "those retries were of an earlier Job");
}

#[test]
fn a_success_is_remembered_only_for_its_template() {
    for (image, expected) in [("v1", 1), ("v2", 0)] {
        let mut fixture = Fixture::with_node();
        fixture.apply(&workload(Kind::Deployment, "web", "v1", "job/a, job/b"));
        migrate(&mut fixture, "a", 0);
        fixture.advance(2);
        delete_job(&mut fixture, "a");
        fixture.change_leader();
        fixture.apply(&workload(Kind::Deployment, "web", image, "job/a, job/b"));
        migrate(&mut fixture, "b", 0);
        assert_eq!(sets(&mut fixture), expected, "{image}");
    }
}

#[test]
fn a_service_that_has_done_its_work_is_not_repeated() {
    for (code, expected) in [(0, 0), (1, 1)] {
        let mut fixture = Fixture::with_node();
        fixture.apply(
            &workload(Kind::Deployment, "web", "x", "")
                .replace("name: c,", "name: c, restartPolicy: OnFailure,"),
        );
        let first = pods(&mut fixture, Kind::Deployment, "web").remove(0);
        fixture.run(&first);
        fixture.finish(&first, code);
        fixture.advance(600);
        assert_eq!(pods(&mut fixture, Kind::Deployment, "web").len(), expected);
        let found = fixture.get::<Deployment>("web");
        assert_eq!(
            deployment::is_complete(&found, deployment::status(&found)),
            code == 0
        );
        scale(&mut fixture, "web", 0);
        scale(&mut fixture, "web", 1);
        assert_eq!(pods(&mut fixture, Kind::Deployment, "web").len(), 1);
    }
}

#[test]
fn a_deployment_has_started_when_only_its_latest_pods_run_or_it_wants_none() {
    let mut fixture = Fixture::with_node();
    fixture.apply(&workload(Kind::Deployment, "db", "v1", ""));
    let old = pods(&mut fixture, Kind::Deployment, "db").remove(0);
    fixture.run(&old);
    fixture.apply(&workload(Kind::Deployment, "db", "v2", ""));
    fixture.settle();
    fixture.apply(&workload(Kind::Job, "web", "x", "deployment/db=started"));
    assert_eq!(pods(&mut fixture, Kind::Job, "web").len(), 0);
    scale(&mut fixture, "db", 0);
    fixture.stop_all();
    assert_eq!(pods(&mut fixture, Kind::Job, "web").len(), 1);
}

#[test]
fn a_rollout_that_has_begun_goes_on_and_one_that_waits_can_be_scaled() {
    let mut fixture = Fixture::with_node();
    fixture.apply(&workload(Kind::Deployment, "web", "v1", ""));
    let old = pods(&mut fixture, Kind::Deployment, "web").remove(0);
    fixture.run(&old);
    fixture.apply(&workload(Kind::Deployment, "web", "v2", ""));
    let mut new = pods(&mut fixture, Kind::Deployment, "web");
    new.retain(|name| *name != old);
    fixture.apply(&workload(Kind::Deployment, "web", "v2", "job/missing"));
    fixture.run(&new[0]);
    assert_eq!(pods(&mut fixture, Kind::Deployment, "web"), new);
    let next = workload(Kind::Deployment, "web", "v3", "job/next");
    fixture.apply(&next.replace("selector:", "strategy: {type: Recreate}, selector:"));
    scale(&mut fixture, "web", 2);
    assert_eq!(pods(&mut fixture, Kind::Deployment, "web").len(), 2);
    assert_eq!(fixture.snapshot().count(Kind::ReplicaSet), 2);
}

#[test]
fn a_wait_counts_as_hanging_after_the_deadline_and_names_the_way_out() {
    let mut fixture = Fixture::with_node();
    fixture.apply("{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: files}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1}}}}");
    fixture.apply(&workload(Kind::Deployment, "web", "x", "pvc/files"));
    fixture.advance(599);
    assert_eq!(hangs(&fixture), None);
    fixture.advance(2);
    assert!(
        hangs(&fixture)
            .unwrap()
            .contains("bosun annotate pvc files bosun.dev/filled=true -n default")
    );
    for (value, expected) in [("false", 0), ("true", 1)] {
        fixture.update::<PersistentVolumeClaim>("files", |claim| {
            claim
                .metadata_mut()
                .annotations
                .insert("bosun.dev/filled".into(), value.into());
        });
        assert_eq!(pods(&mut fixture, Kind::Deployment, "web").len(), expected);
    }
}

#[test]
fn wrong_annotations_are_refused() {
    let mut fixture = Fixture::with_node();
    for kind in [Kind::Job, Kind::Deployment] {
        for text in ["db", "job/a=started", "deployment/a_b", "job/a,", "service/a"] {
            let error = fixture.try_apply(&workload(kind, "web", "x", text)).unwrap_err();
            assert!(error.contains("write job/NAME"), "{text}: {error}");
        }
    }
    for (annotations, spec, expected) in [
        (
            "bosun.dev/all-ports: 'true'",
            "ports: [{port: 1}]",
            "and no ports",
        ),
        (
            "bosun.dev/all-ports: 'true'",
            "type: NodePort",
            "the type ClusterIP",
        ),
        ("bosun.dev/all-ports: 'false'", "", "at least one port"),
        ("bosun.dev/aliases: 'a b'", "clusterIP: None", "DNS names"),
    ] {
        let service = format!(
            "{{apiVersion: v1, kind: Service, metadata: {{name: a, annotations: {{{annotations}}}}}, spec: {{{spec}}}}}"
        );
        let error = fixture.try_apply(&service).unwrap_err();
        assert!(error.contains(expected), "{annotations}: {error}");
    }
}
