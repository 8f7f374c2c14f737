//! The laws of apply: all or nothing, exact preconditions, one version per changed object, the same bytes for the same log.

use std::collections::BTreeMap;

use bosun_proto::batch_v1::{Job, JobSpec, JobStatus};
use bosun_proto::core_v1::{
    Container, Namespace, Node, NodeCondition, NodeStatus, Pod, PodSpec, PodStatus, ResourceRequirements,
};
use bosun_proto::log::{Count, Entry};
use bosun_proto::meta_v1::{ObjectMeta, OwnerReference};
use bosun_proto::scalars::Time;
use bosun_proto::{Key, Kind, Object, Resource, Shared};

use super::requests::NO_REQUEST;
use super::*;

#[expect(
    clippy::unnecessary_wraps,
    reason = "it stands where messages have an optional field"
)]
fn metadata(name: &str) -> Option<ObjectMeta> {
    let namespace = "default".to_owned();
    Some(ObjectMeta {
        name: name.into(),
        namespace,
        uid: format!("uid-{name}"),
        ..ObjectMeta::default()
    })
}

pub(super) fn command(writes: Vec<Write>) -> Command {
    Command {
        request_id: NO_REQUEST,
        time: Time::from_millis(1_000),
        writes,
    }
}

fn namespace(name: &str) -> Object {
    let metadata = ObjectMeta {
        name: name.into(),
        uid: format!("uid-ns-{name}"),
        ..ObjectMeta::default()
    };
    Namespace {
        metadata: Some(metadata),
        ..Namespace::default()
    }
    .into()
}

pub(super) fn pod(name: &str, cpu: &str) -> Pod {
    let requests = BTreeMap::from([("cpu".to_owned(), cpu.into())]);
    let container = Container {
        name: "main".into(),
        resources: Some(ResourceRequirements {
            requests,
            ..ResourceRequirements::default()
        }),
        ..Container::default()
    };
    Pod {
        metadata: metadata(name),
        spec: Some(Shared::from(PodSpec {
            containers: vec![container].into(),
            ..PodSpec::default()
        })),
        ..Pod::default()
    }
}

pub(super) fn node(name: &str, cpu: &str) -> Object {
    let amounts = [("cpu", cpu), ("pods", "10")];
    let allocatable = amounts
        .map(|(resource, amount)| (resource.to_owned(), amount.into()))
        .into();
    let ready = NodeCondition {
        r#type: "Ready".into(),
        status: "True".into(),
        ..NodeCondition::default()
    };
    Node {
        metadata: Some(ObjectMeta {
            name: name.into(),
            uid: format!("uid-{name}"),
            ..ObjectMeta::default()
        }),
        status: Some(NodeStatus {
            allocatable,
            conditions: vec![ready],
            ..NodeStatus::default()
        }),
        ..Node::default()
    }
    .into()
}

pub(super) fn machine_with(objects: Vec<Object>) -> Machine {
    let mut machine = Machine::default();
    must(&mut machine, vec![Write::Create(namespace("default"))]);
    for object in objects {
        must(&mut machine, vec![Write::Create(object)]);
    }
    machine
}

pub(super) fn must(machine: &mut Machine, writes: Vec<Write>) -> Vec<u64> {
    match machine.execute(command(writes)) {
        Outcome::Applied(versions) => versions,
        Outcome::Rejected(rejection) => panic!("rejected: {rejection:?}"),
    }
}

fn refused(machine: &mut Machine, writes: Vec<Write>) -> Reason {
    match machine.execute(command(writes)) {
        Outcome::Applied(versions) => panic!("applied as {versions:?}"),
        Outcome::Rejected(rejection) => rejection.reason,
    }
}

pub(super) fn stored(machine: &Machine, key: &Key) -> Object {
    machine.snapshot().get(key).cloned().expect("it was created")
}

/// The status of the Job `j`.
fn job_status(machine: &Machine) -> JobStatus {
    let job = stored(machine, &Key::new(Kind::Job, "default", "j"));
    let job = Job::from_object(&job).expect("a Job");
    job.status.clone().unwrap_or_default()
}

pub(super) fn key(name: &str) -> Key {
    Key::new(Kind::Pod, "default", name)
}

#[test]
fn a_transaction_whose_last_write_is_refused_changes_nothing() {
    let mut machine = machine_with(vec![pod("a", "1").into()]);
    let before = machine.snapshot();
    let writes = vec![
        Write::Create(pod("b", "1").into()),
        Write::Create(pod("a", "1").into()),
    ];
    assert_eq!(refused(&mut machine, writes), Reason::AlreadyExists);
    let after = machine.snapshot();
    assert_eq!(after.version(), before.version());
    assert_eq!(after.get(&key("b")), None);
}

#[test]
fn each_changed_object_takes_one_version_and_an_unchanged_one_none() {
    let mut machine = machine_with(vec![]);
    assert_eq!(machine.snapshot().version(), 1);
    let both = vec![
        Write::Create(pod("a", "1").into()),
        Write::Create(pod("b", "1").into()),
    ];
    assert_eq!(must(&mut machine, both), [2, 3]);
    let stored = stored(&machine, &key("a"));
    assert_eq!(stored.metadata().resource_version, "2");
    assert_eq!(
        must(&mut machine, vec![Write::replace(&stored, stored.clone())]),
        [2]
    );
    assert_eq!(machine.snapshot().version(), 3);
}

#[test]
fn a_decision_on_an_old_version_or_another_object_of_the_name_is_refused() {
    let mut machine = machine_with(vec![pod("a", "1").into()]);
    let old = stored(&machine, &key("a"));
    let mut labelled = old.clone();
    labelled.metadata_mut().labels.insert("a".into(), "1".into());
    must(&mut machine, vec![Write::replace(&old, labelled.clone())]);
    assert_eq!(
        refused(&mut machine, vec![Write::replace(&old, labelled)]),
        Reason::Conflict { current: 3 }
    );
    assert_eq!(
        refused(&mut machine, vec![Write::delete(&old)]),
        Reason::Conflict { current: 3 }
    );
    let other = Write::Delete {
        key: key("a"),
        uid: "uid-other".into(),
        expected_version: 3,
    };
    assert_eq!(refused(&mut machine, vec![other]), Reason::NotFound);
    let expect = |version| {
        vec![Write::Expect {
            key: key("a"),
            version,
        }]
    };
    assert_eq!(refused(&mut machine, expect(0)), Reason::Conflict { current: 3 });
    assert_eq!(must(&mut machine, expect(3)), [0]);
}

#[test]
fn nothing_is_created_in_a_namespace_that_is_missing_or_ends() {
    let mut machine = machine_with(vec![]);
    let mut elsewhere = pod("a", "1");
    elsewhere.metadata.get_or_insert_default().namespace = "other".into();
    assert_eq!(
        refused(&mut machine, vec![Write::Create(elsewhere.into())]),
        Reason::NamespaceMissing
    );
    let stored = stored(&machine, &Key::new(Kind::Namespace, "", "default"));
    let mut ending = stored.clone();
    ending.metadata_mut().deletion_timestamp = Some(Time::from_millis(5_000));
    must(&mut machine, vec![Write::replace(&stored, ending)]);
    assert_eq!(
        refused(&mut machine, vec![Write::Create(pod("a", "1").into())]),
        Reason::NamespaceTerminating
    );
}

#[test]
fn a_node_is_never_given_more_than_it_has_and_gets_it_back_when_a_pod_finishes() {
    let pods = ["a", "b", "c"].map(|name| pod(name, "900m").into());
    let mut machine = machine_with([vec![node("n1", "2")], pods.to_vec()].concat());
    let bind = |machine: &Machine, name: &str| {
        let expected_version = machine.snapshot().version_of(&key(name));
        vec![Write::Bind {
            pod: key(name),
            expected_version,
            node: "n1".into(),
            on_node_loss: None,
        }]
    };
    for name in ["a", "b"] {
        let writes = bind(&machine, name);
        must(&mut machine, writes);
    }
    let writes = bind(&machine, "c");
    assert_eq!(
        refused(&mut machine, writes.clone()),
        Reason::NoRoom {
            resource: "cpu".into()
        }
    );
    let writes_again = bind(&machine, "a");
    assert_eq!(refused(&mut machine, writes_again), Reason::NotBindable);

    let stored = machine
        .snapshot()
        .find_key::<Pod>(&key("a"))
        .cloned()
        .expect("it was created");
    let status = PodStatus {
        phase: "Succeeded".into(),
        ..PodStatus::default()
    };
    let finished = Pod {
        status: Some(status),
        ..stored.as_ref().clone()
    };
    must(
        &mut machine,
        vec![Write::replace(&Object::from(stored), finished)],
    );
    must(&mut machine, writes);
    let snapshot = machine.snapshot();
    assert_eq!(snapshot.pods_on("n1").count(), 3);
    assert_eq!(snapshot.usage("n1").get("cpu"), 1_800);
    assert_eq!(snapshot.unassigned_pods().count(), 0);
}

#[test]
fn a_pod_whose_creation_time_is_cut_leaves_the_indexes_when_it_finishes() {
    for node_name in ["", "n1"] {
        let version = |created_ms, phase: &str| {
            let mut pod = pod("a", "1");
            pod.metadata_mut().creation_timestamp = Some(Time::from_millis(created_ms));
            let spec = pod.spec.get_or_insert_default();
            (spec.node_name, spec.restart_policy) = (node_name.into(), "Never".into());
            pod.status.get_or_insert_default().phase = phase.into();
            pod
        };
        let mut machine = machine_with(vec![node("n1", "2"), version(1_500, "Pending").into()]);
        for (phase, unfinished) in [("Pending", 1), ("Succeeded", 0)] {
            let write = Write::replace(&stored(&machine, &key("a")), version(1_000, phase));
            must(&mut machine, vec![write]);
            let snapshot = machine.snapshot();
            let listed = snapshot.ending_pods("default").count() + snapshot.unassigned_pods().count();
            assert_eq!(listed, unfinished, "{phase} on {node_name:?}");
        }
        assert_eq!(machine.snapshot().usage("n1").get("cpu"), 0);
    }
}

#[test]
fn counting_adds_to_the_job_of_that_uid_only() {
    let job = Job {
        metadata: metadata("j"),
        spec: Some(JobSpec::default().into()),
        status: Some(JobStatus::default()),
    };
    let mut machine = machine_with(vec![job.into()]);
    let count = |uid: &str| {
        let (namespace, job, job_uid) = ("default".into(), "j".into(), uid.into());
        vec![Write::Count(Count {
            namespace,
            job,
            job_uid,
            succeeded: 1,
            failed: 2,
            ..Count::default()
        })]
    };
    must(&mut machine, count("uid-j"));
    must(&mut machine, count("uid-j"));
    assert_eq!(must(&mut machine, count("uid-of-an-earlier-j")), [0]);
    let status = job_status(&machine);
    assert_eq!((status.succeeded, status.failed), (2, 4));
}

/// The servers of a cluster that is being upgraded must get the same state from the same entry.
#[test]
fn a_count_is_applied_by_the_format_of_its_entry() {
    for (format, active) in [(3, 2), (4, 1)] {
        let status = JobStatus {
            active: 2,
            ready: Some(2),
            ..JobStatus::default()
        };
        let job = Job {
            metadata: metadata("j"),
            spec: Some(JobSpec::default().into()),
            status: Some(status),
        };
        let mut machine = machine_with(vec![job.into()]);
        let count = Write::Count(Count {
            namespace: "default".into(),
            job: "j".into(),
            job_uid: "uid-j".into(),
            succeeded: 1,
            active: 1,
            ..Count::default()
        });
        let commands = vec![command(vec![count]).into_wire(format, &machine.snapshot())];
        let outcomes = machine.apply(Entry { commands, format });
        assert!(
            matches!(outcomes.as_deref(), Ok([Outcome::Applied(_)])),
            "{outcomes:?}"
        );
        let status = job_status(&machine);
        assert_eq!(
            (status.succeeded, status.active, status.ready),
            (1, active, Some(active)),
            "format {format}"
        );
    }
}

#[test]
fn dependents_are_found_by_their_owners_uid_until_they_go() {
    let mut owned = pod("a", "1");
    let owner = OwnerReference {
        uid: "uid-j".into(),
        controller: Some(true),
        ..OwnerReference::default()
    };
    owned.metadata.get_or_insert_default().owner_references = vec![owner].into();
    let mut machine = machine_with(vec![owned.into(), pod("b", "1").into()]);
    let names = |machine: &Machine| -> Vec<String> {
        machine
            .snapshot()
            .dependents("uid-j")
            .map(|object| object.metadata().name.clone())
            .collect()
    };
    assert_eq!(names(&machine), ["a"]);
    assert_eq!(machine.snapshot().controlled_by::<Pod>("uid-j").count(), 1);
    let stored = stored(&machine, &key("a"));
    must(&mut machine, vec![Write::delete(&stored)]);
    assert!(names(&machine).is_empty());
}
