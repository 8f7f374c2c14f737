//! The manifests in examples/, each applied to a control plane in memory whose clock the test moves, and watched for what
//! its comment promises. What real processes make of them is a matter of the end-to-end tests. Those that are about Jobs and
//! CronJobs alone are in `job_examples_tests.rs`.

use bosun_core::access::rbac::{self, AccessRequest, AccessTarget, Subject};
use bosun_core::kinds;
use bosun_core::node_health::NodeHealth;
use bosun_core::resource_amounts::ResourceAmounts;
use bosun_core::state::Write;
use bosun_proto::apps_v1::{Deployment, StatefulSet};
use bosun_proto::batch_v1::Job;
use bosun_proto::core_v1::{Pod, Secret};
use bosun_proto::{Key, Kind, Object, Resource};

use super::{Fixture, objects_from_yaml};

/// Applies one example and compares what it made with `expected`: kind and name of each object.
pub(crate) fn apply(text: &str, expected: &[(Kind, &str)]) -> Fixture {
    let objects = objects_from_yaml(text).expect("a manifest without unknown fields");
    let made: Vec<_> = objects
        .iter()
        .map(|object| (object.kind(), &*object.metadata().name))
        .collect();
    assert_eq!(made, expected);
    let mut fixture = Fixture::with_node();
    for object in objects {
        let stored: Object = fixture.create(object);
        let warnings = [kinds::warnings(&stored), kinds::process_warnings(&stored)].concat();
        let unexpected: Vec<_> = warnings
            .iter()
            .filter(|text| !text.contains(".image is ignored"))
            .collect();
        assert!(
            unexpected.is_empty(),
            "{} is not fully enforced: {unexpected:?}",
            stored.key()
        );
    }
    fixture.settle();
    fixture
}

fn name(object: &impl Resource) -> String {
    object.metadata().name.clone()
}

pub(crate) fn phase(pod: &Pod) -> &str {
    pod.status.as_ref().map_or("", |status| status.phase.as_str())
}

/// The pods of one owner that have not finished.
pub(crate) fn open_pods(fixture: &Fixture, kind: Kind, owner: &str) -> Vec<String> {
    let pods = fixture.pods_of(kind, owner);
    pods.iter()
        .filter(|pod| !matches!(phase(pod), "Succeeded" | "Failed"))
        .map(name)
        .collect()
}

pub(crate) fn run_open_pods(fixture: &mut Fixture, kind: Kind, owner: &str) -> Vec<String> {
    let pods = open_pods(fixture, kind, owner);
    for pod in &pods {
        fixture.run(pod);
    }
    fixture.settle();
    pods
}

/// Runs and finishes what a Job starts, until it starts nothing more. How many pods ran at once, each time.
pub(crate) fn run_to_the_end(fixture: &mut Fixture, job: &str) -> Vec<usize> {
    let mut together = Vec::new();
    loop {
        let pods = run_open_pods(fixture, Kind::Job, job);
        if pods.is_empty() {
            return together;
        }
        together.push(pods.len());
        for pod in &pods {
            fixture.finish(pod, 0);
        }
        fixture.settle();
    }
}

/// Types and reasons of the conditions of a Job that are true.
pub(crate) fn conditions(job: &Job) -> Vec<(String, String)> {
    let status = job.status.as_ref().expect("a status");
    let true_ones = status
        .conditions
        .iter()
        .filter(|condition| condition.status == "True");
    true_ones
        .map(|condition| (condition.r#type.clone(), condition.reason.clone()))
        .collect()
}

pub(crate) fn is_complete(fixture: &Fixture, job: &str) -> bool {
    conditions(&fixture.job(job))
        .iter()
        .any(|(condition, _)| condition == "Complete")
}

/// The names of the Jobs that are there, without those in the same file.
pub(crate) fn jobs_of(fixture: &Fixture, cron_job: &str) -> Vec<String> {
    let snapshot = fixture.snapshot();
    let jobs = snapshot.all::<Job>(None).map(|job| name(job.as_ref()));
    jobs.filter(|job| job.starts_with(cron_job)).collect()
}

#[test]
fn replicaset() {
    let mut fixture = apply(
        include_str!("../../../../examples/replicaset.yaml"),
        &[(Kind::ReplicaSet, "web")],
    );
    let pods = run_open_pods(&mut fixture, Kind::ReplicaSet, "web");
    assert_eq!(pods.len(), 3);
    fixture.restart(&pods[0]);
    fixture.settle();
    assert_eq!(
        open_pods(&fixture, Kind::ReplicaSet, "web"),
        pods,
        "a restart happens in place"
    );

    fixture.delete(&Key::new(Kind::Pod, "default", &pods[1]), None);
    fixture.settle();
    fixture.stop_ending();
    let now = open_pods(&fixture, Kind::ReplicaSet, "web");
    let kept: Vec<_> = now.iter().filter(|pod| pods.contains(pod)).collect();
    assert_eq!(
        (now.len(), kept),
        (3, vec![&pods[0], &pods[2]]),
        "a deleted pod is replaced by a new one"
    );
}

#[test]
fn replicaset_six() {
    let mut fixture = apply(
        include_str!("../../../../examples/replicaset-six.yaml"),
        &[(Kind::ReplicaSet, "six")],
    );
    assert_eq!(run_open_pods(&mut fixture, Kind::ReplicaSet, "six").len(), 6);
    fixture.add_node("n2", &[("cpu", "4"), ("memory", "4Gi"), ("pods", "110")]);
    fixture.set_node_health("n1", NodeHealth::Unreachable);
    fixture.settle();
    let elsewhere = run_open_pods(&mut fixture, Kind::ReplicaSet, "six");
    assert_eq!(elsewhere.len(), 6, "all of them are replaced");
    let nodes = fixture.pods_of(Kind::ReplicaSet, "six");
    assert!(
        nodes
            .iter()
            .filter(|pod| elsewhere.contains(&name(*pod)))
            .all(|pod| pod.spec.as_ref().is_some_and(|spec| spec.node_name == "n2"))
    );
}

#[test]
fn deployment() {
    let mut fixture = apply(
        include_str!("../../../../examples/deployment.yaml"),
        &[(Kind::Deployment, "shop")],
    );
    let pods = |fixture: &Fixture| open_pods(fixture, Kind::Deployment, "shop");
    let old = run_open_pods(&mut fixture, Kind::Deployment, "shop");
    assert_eq!(old.len(), 3);
    fixture.advance(2);
    fixture.update::<Deployment>("shop", |deployment| {
        let spec = deployment.spec.get_or_insert_default();
        let template = spec.template.get_or_insert_default();
        template.spec.get_or_insert_default().containers[0].env[0].value = "2".into();
    });
    fixture.settle();
    let mut running = old.clone();
    for old_left in [3, 2, 1] {
        let (before, new): (Vec<_>, Vec<_>) =
            pods(&fixture).into_iter().partition(|pod| running.contains(pod));
        assert_eq!((before.len(), new.len()), (3, 1), "one is surplus");
        assert_eq!(before.iter().filter(|pod| old.contains(pod)).count(), old_left);
        fixture.run(&new[0]);
        fixture.advance(1);
        assert_eq!(pods(&fixture).len(), 4, "the new one may still crash");
        fixture.advance(1);
        fixture.stop_ending();
        running.extend(new);
    }
    let now = pods(&fixture);
    assert_eq!(now.len(), 3);
    assert!(now.iter().all(|pod| !old.contains(pod)), "all are new");
}

#[test]
fn statefulset() {
    let mut fixture = apply(
        include_str!("../../../../examples/statefulset.yaml"),
        &[(Kind::StatefulSet, "ledger")],
    );
    // The leader creates it as soon as all servers know it, which may be later.
    fixture.create(kinds::storage_class::built_in());
    fixture.settle();
    let pods = |fixture: &Fixture| open_pods(fixture, Kind::StatefulSet, "ledger");
    assert_eq!(pods(&fixture), ["ledger-0"], "the second one waits");
    fixture.run("ledger-0");
    fixture.settle();
    fixture.run("ledger-1");
    fixture.settle();
    fixture.update::<StatefulSet>("ledger", |set| {
        let spec = set.spec.get_or_insert_default();
        let template = spec.template.get_or_insert_default();
        template.spec.get_or_insert_default().containers[0].env[0].value = "2".into();
    });
    fixture.settle();
    let replaced = ["ledger-1", "ledger-0"].map(|name| {
        let ending = fixture.pods().into_iter().filter(kinds::pod::is_terminating);
        let ending: Vec<String> = ending.map(|pod| pod.metadata().name.clone()).collect();
        fixture.stop_ending();
        fixture.run(name);
        fixture.settle();
        ending
    });
    assert_eq!(replaced, [["ledger-1"], ["ledger-0"]]);
    assert_eq!(pods(&fixture).len(), 2);
}

#[test]
fn daemonset() {
    let mut fixture = apply(
        include_str!("../../../../examples/daemonset.yaml"),
        &[(Kind::DaemonSet, "disks")],
    );
    assert_eq!(run_open_pods(&mut fixture, Kind::DaemonSet, "disks").len(), 1);
    fixture.add_node("n2", &[("cpu", "4"), ("memory", "4Gi"), ("pods", "110")]);
    fixture.settle();
    let mut nodes: Vec<String> = fixture
        .pods()
        .iter()
        .map(|pod| kinds::pod::spec(pod).node_name.clone())
        .collect();
    nodes.sort();
    assert_eq!(nodes, ["n1", "n2"]);
}

#[test]
fn pod() {
    let mut fixture = apply(
        include_str!("../../../../examples/pod.yaml"),
        &[(Kind::Pod, "lone")],
    );
    fixture.run("lone");
    fixture.finish("lone", 0);
    fixture.advance(3600);
    assert_eq!(
        fixture.pods().iter().map(phase).collect::<Vec<_>>(),
        ["Succeeded"]
    );
    assert_eq!(
        fixture.snapshot().usage("n1"),
        ResourceAmounts::default(),
        "a finished pod holds no resources"
    );
}

#[test]
fn mixed() {
    let expected = [
        (Kind::Job, "mixed-once"),
        (Kind::ReplicaSet, "mixed-always"),
        (Kind::CronJob, "mixed-each-minute"),
    ];
    let mut fixture = apply(include_str!("../../../../examples/mixed.yaml"), &expected);
    let web = run_open_pods(&mut fixture, Kind::ReplicaSet, "mixed-always");
    assert_eq!(run_to_the_end(&mut fixture, "mixed-once"), [3]);
    assert!(is_complete(&fixture, "mixed-once"));
    fixture.advance(120);
    assert_eq!(jobs_of(&fixture, "mixed-each-minute").len(), 2);
    assert_eq!(
        (web.len(), open_pods(&fixture, Kind::ReplicaSet, "mixed-always")),
        (2, web)
    );
    assert!(
        is_complete(&fixture, "mixed-once"),
        "a finished Job stays finished"
    );
}

#[test]
fn settings() {
    let expected = [
        (Kind::PriorityClass, "shop"),
        (Kind::ConfigMap, "shop-settings"),
        (Kind::Secret, "shop-password"),
        (Kind::PodDisruptionBudget, "shop"),
        (Kind::Lease, "shop-keeper"),
        (Kind::ReplicaSet, "shop"),
    ];
    let mut fixture = apply(include_str!("../../../../examples/settings.yaml"), &expected);
    assert_eq!(run_open_pods(&mut fixture, Kind::ReplicaSet, "shop").len(), 3);
    let pods = fixture.pods();
    let priorities: Vec<_> = pods.iter().map(|pod| kinds::pod::spec(pod).priority).collect();
    assert_eq!(priorities, [Some(1000); 3]);
    let snapshot = fixture.snapshot();
    let secret = snapshot
        .find::<Secret>("default", "shop-password")
        .expect("it was applied");
    assert_eq!(secret.data["password"], "open sesame");
}

#[test]
fn monitoring_account() {
    let expected = [
        (Kind::ServiceAccount, "prometheus"),
        (Kind::ClusterRoleBinding, "prometheus"),
    ];
    let example = include_str!("../../../../examples/monitoring/account.yaml");
    let mut fixture = apply(example, &expected);
    for write in rbac::bootstrap(&fixture.snapshot()) {
        if let Write::Create(role) = write {
            fixture.create(role);
        }
    }
    let prometheus = Subject::of_service_account("default", "prometheus");
    for (path, expected) in [("/metrics", true), ("/unknown", false)] {
        let request = AccessRequest {
            verb: "get",
            target: AccessTarget::Path(path),
        };
        let decided = rbac::require(&fixture.snapshot(), &prometheus, &request);
        assert_eq!(decided.is_ok(), expected, "{path}: {decided:?}");
    }
}

#[test]
fn notifications() {
    let expected = [
        (Kind::Secret, "mail"),
        (Kind::CronJob, "mail"),
        (Kind::Notification, "mail"),
        (Kind::Job, "broken"),
    ];
    let mut fixture = apply(include_str!("../../../../examples/notifications.yaml"), &expected);
    assert_eq!(jobs_of(&fixture, "mail-").len(), 1);
    for pod in run_open_pods(&mut fixture, Kind::Job, "broken") {
        fixture.fail(&pod);
    }
    fixture.advance(10);
    assert_eq!(jobs_of(&fixture, "mail-").len(), 2);
}

#[test]
fn volume() {
    let expected = [
        (Kind::PersistentVolumeClaim, "counter"),
        (Kind::ReplicaSet, "counter"),
    ];
    let mut fixture = apply(include_str!("../../../../examples/volume.yaml"), &expected);
    // The leader creates it as soon as all servers know it, which may be later.
    fixture.create(kinds::storage_class::built_in());
    fixture.add_node("n2", &[("cpu", "64"), ("memory", "64Gi"), ("pods", "1000")]);
    fixture.settle();
    let node = |fixture: &Fixture, pod: &str| kinds::pod::spec(&fixture.get::<Pod>(pod)).node_name.clone();
    let first = run_open_pods(&mut fixture, Kind::ReplicaSet, "counter");
    let has_data = node(&fixture, &first[0]);
    fixture.delete(&Key::new(Kind::Pod, "default", &first[0]), None);
    fixture.settle();
    fixture.stop_ending();
    let next = run_open_pods(&mut fixture, Kind::ReplicaSet, "counter");
    assert_ne!(next, first);
    assert_eq!(node(&fixture, &next[0]), has_data);
}

#[test]
fn api_access() {
    let expected = [
        (Kind::ServiceAccount, "janitor"),
        (Kind::Role, "janitor"),
        (Kind::RoleBinding, "janitor"),
        (Kind::Job, "clean-up"),
    ];
    let mut fixture = apply(include_str!("../../../../examples/api-access.yaml"), &expected);
    assert_eq!(run_to_the_end(&mut fixture, "clean-up"), [1]);
    let janitor = Subject::of_service_account("default", "janitor");
    for (verb, kind, expected) in [
        ("list", Kind::Pod, true),
        ("delete", Kind::Pod, true),
        ("create", Kind::Pod, false),
        ("list", Kind::Secret, false),
    ] {
        let request = AccessRequest::on_kind(verb, kind, "default", "");
        let decided = rbac::require(&fixture.snapshot(), &janitor, &request);
        assert_eq!(decided.is_ok(), expected, "{verb} {kind}: {decided:?}");
    }
}
