//! Tests of Kubernetes that are about the wire, each under its name (docs/reference/conformance.md): the same situation, the same
//! assertions.

use std::time::Duration;

use bosun_client::{ChangeKind, PatchKind, Query};
use bosun_proto::api::watch_event::Type;
use bosun_proto::meta_v1::DeleteOptions;
use bosun_proto::{Kind, Object, api};
use serde_json::{Value, json};
use tonic::Streaming;

use crate::server::{TestServer, next, object, soon, wire};

/// A ConfigMap whose label `watch` has this value.
fn config_map(name: &str, watch: &str) -> Value {
    json!({
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": {"name": name, "namespace": "default", "labels": {"watch": watch}},
    })
}

/// A watch of ConfigMaps with one label from a version on.
async fn watch(server: &TestServer, selector: &str, version: &str) -> Streaming<api::WatchEvent> {
    let request = api::WatchRequest {
        kind: wire(Kind::ConfigMap),
        label_selector: selector.into(),
        resource_version: version.into(),
        ..api::WatchRequest::default()
    };
    let answer = soon(server.objects().watch(request)).await;
    answer.expect("a watch").into_inner()
}

/// The same from now on. Not by version "0", which shows what is there when the stream is first read.
async fn watch_on(server: &TestServer, selector: &str) -> Streaming<api::WatchEvent> {
    let list = soon(server.client.list(&Query::new(Kind::ConfigMap, ""))).await;
    watch(server, selector, &list.expect("a list").resource_version).await
}

/// The next event: its type, the object's name and the version.
async fn told(stream: &mut Streaming<api::WatchEvent>) -> (Type, String, String) {
    let event = next(stream).await;
    let kind = event.r#type();
    let object = event.object.and_then(Object::from_wire).expect("an object");
    (kind, object.metadata().name.clone(), event.resource_version)
}

pub(crate) async fn patch(server: &TestServer, object: &Object, patch: Value) -> Object {
    soon(
        server
            .client
            .patch(&object.key(), PatchKind::Merge, &patch, false),
    )
    .await
    .expect("it is patched")
    .object
}

async fn mutate(server: &TestServer, object: &Object, value: &str) -> Object {
    patch(server, object, json!({"data": {"mutation": value}})).await
}

async fn relabel(server: &TestServer, object: &Object, label: &str, value: &str) -> Object {
    patch(server, object, json!({"metadata": {"labels": {label: value}}})).await
}

pub(crate) async fn delete(server: &TestServer, object: &Object) {
    soon(server.client.delete(&object.key(), DeleteOptions::default()))
        .await
        .expect("it is deleted");
}

/// Deletes all that a query finds, which fits into one part, and in the background what belongs to it.
pub(crate) async fn delete_collection(server: &TestServer, query: &Query) -> usize {
    let options = DeleteOptions {
        propagation_policy: Some("Background".into()),
        ..DeleteOptions::default()
    };
    let part = soon(server.client.delete_part(query, &options, None))
        .await
        .expect("a part");
    assert!(part.next.is_none() && part.items.iter().all(|item| item.gone.is_ok()));
    part.items.len()
}

pub(crate) async fn count(server: &TestServer, query: &Query) -> usize {
    soon(server.client.list(query)).await.expect("a list").items.len()
}

#[tokio::test]
async fn watchers_should_observe_add_update_and_delete_watch_notifications_on_configmaps() {
    let server = TestServer::start().await;
    let mut a = watch_on(&server, "watch=a").await;
    let mut b = watch_on(&server, "watch=b").await;
    let mut both = watch_on(&server, "watch in (a,b)").await;
    for (label, own) in [("a", &mut a), ("b", &mut b)] {
        let stored = server.create(config_map(label, label)).await;
        mutate(&server, &stored, "1").await;
        mutate(&server, &stored, "2").await;
        delete(&server, &stored).await;
        for stream in [own, &mut both] {
            for expected in [Type::Added, Type::Modified, Type::Modified, Type::Deleted] {
                let (kind, name, _) = told(stream).await;
                assert_eq!((kind, &*name), (expected, label));
            }
        }
    }
    server.stop().await;
}

#[tokio::test]
async fn watchers_should_be_able_to_start_watching_from_a_specific_resource_version() {
    let server = TestServer::start().await;
    let stored = server.create(config_map("x", "x")).await;
    let first = mutate(&server, &stored, "1").await;
    let second = mutate(&server, &stored, "2").await;
    delete(&server, &stored).await;
    let mut stream = watch(&server, "watch=x", &first.metadata().resource_version).await;
    let (kind, _, version) = told(&mut stream).await;
    assert_eq!(
        (kind, version),
        (Type::Modified, second.metadata().resource_version.clone())
    );
    assert_eq!(told(&mut stream).await.0, Type::Deleted);
    server.stop().await;
}

#[tokio::test]
async fn watchers_should_be_able_to_restart_watching_from_the_last_resource_version_observed_by_the_previous_watch()
 {
    let server = TestServer::start().await;
    let mut first = watch_on(&server, "watch=x").await;
    let stored = server.create(config_map("x", "x")).await;
    mutate(&server, &stored, "1").await;
    told(&mut first).await;
    let (_, _, last) = told(&mut first).await;
    drop(first);
    let missed = mutate(&server, &stored, "2").await;
    delete(&server, &stored).await;
    let mut second = watch(&server, "watch=x", &last).await;
    let (kind, _, version) = told(&mut second).await;
    assert_eq!(
        (kind, version),
        (Type::Modified, missed.metadata().resource_version.clone())
    );
    assert_eq!(told(&mut second).await.0, Type::Deleted);
    server.stop().await;
}

#[tokio::test]
async fn watchers_should_observe_an_object_deletion_if_it_stops_meeting_the_requirements_of_the_selector() {
    let server = TestServer::start().await;
    let mut stream = watch_on(&server, "watch=x").await;
    let stored = server.create(config_map("x", "x")).await;
    mutate(&server, &stored, "1").await;
    relabel(&server, &stored, "watch", "changed").await;
    // Unseen, as it is not in the selection.
    mutate(&server, &stored, "2").await;
    relabel(&server, &stored, "watch", "x").await;
    mutate(&server, &stored, "3").await;
    delete(&server, &stored).await;
    let expected = [
        Type::Added,
        Type::Modified,
        Type::Deleted,
        Type::Added,
        Type::Modified,
        Type::Deleted,
    ];
    for expected in expected {
        assert_eq!(told(&mut stream).await.0, expected);
    }
    server.stop().await;
}

#[tokio::test]
async fn watchers_should_receive_events_on_concurrent_watches_in_same_order() {
    const CHANGES: usize = 30;
    let server = TestServer::start().await;
    let mut first = watch_on(&server, "").await;
    let mut versions: Vec<String> = Vec::new();
    let mut streams = Vec::new();
    for number in 0..CHANGES {
        let name = format!("p{}", number % 5);
        let query = Query::new(Kind::ConfigMap, "default").named(&name);
        match soon(server.client.list(&query))
            .await
            .expect("a list")
            .items
            .first()
        {
            None => drop(server.create(config_map(&name, "x")).await),
            Some(stored) if number % 3 == 0 => delete(&server, stored).await,
            Some(stored) => drop(mutate(&server, stored, &number.to_string()).await),
        }
        // Each later watch begins where the first one is.
        let (_, _, version) = told(&mut first).await;
        streams.push(watch(&server, "", &version).await);
        versions.push(version);
    }
    for (place, stream) in streams.iter_mut().enumerate() {
        for version in &versions[place + 1..] {
            assert_eq!(told(stream).await.2, *version);
        }
    }
    server.stop().await;
}

fn event(name: &str, label: &str) -> Value {
    json!({
        "apiVersion": "v1",
        "kind": "Event",
        "metadata": {"name": name, "namespace": "default", "labels": {"testevent-set": label}},
        "involvedObject": {"kind": "Pod", "namespace": "default", "name": "some"},
        "reason": "Test",
        "message": "This is a test event",
        "type": "Normal",
        "source": {"component": "test"},
    })
}

#[tokio::test]
async fn events_should_manage_the_lifecycle_of_an_event() {
    let server = TestServer::start().await;
    let stored = server.create(event("event-test", "true")).await;
    let everywhere = Query::new(Kind::Event, "").labels("testevent-set=true");
    assert_eq!(count(&server, &everywhere).await, 1);
    let message = "This is a test event - patched";
    patch(&server, &stored, json!({"message": message})).await;
    let mut found = soon(server.client.get(&stored.key()))
        .await
        .expect("it is there")
        .to_json();
    assert_eq!(found["message"], message);
    found["series"] = json!({"count": 100, "lastObservedTime": "2026-01-01T00:00:00.505505Z"});
    let updated = soon(server.client.update(&object(found), false))
        .await
        .expect("it is updated");
    let series = updated.object.to_json()["series"].clone();
    assert_eq!(
        series,
        json!({"count": 100, "lastObservedTime": "2026-01-01T00:00:00.505505Z"})
    );
    delete(&server, &stored).await;
    assert_eq!(count(&server, &everywhere).await, 0);
    server.stop().await;
}

#[tokio::test]
async fn events_should_delete_a_collection_of_events() {
    let server = TestServer::start().await;
    for number in 1..=3 {
        server
            .create(event(&format!("test-event-{number}"), "true"))
            .await;
    }
    server.create(event("another", "false")).await;
    let query = Query::new(Kind::Event, "default").labels("testevent-set=true");
    assert_eq!(count(&server, &query).await, 3);
    assert_eq!(delete_collection(&server, &query).await, 3);
    assert_eq!(count(&server, &query).await, 0);
    assert_eq!(
        count(
            &server,
            &Query::new(Kind::Event, "default").fields("metadata.name=another")
        )
        .await,
        1
    );
    server.stop().await;
}

fn cron_job(name: &str) -> Value {
    let container = json!({"name": "c", "image": "busybox", "command": ["sleep", "300"]});
    let pod = json!({"spec": {"restartPolicy": "OnFailure", "containers": [container]}});
    json!({
        "apiVersion": "batch/v1",
        "kind": "CronJob",
        "metadata": {"name": name, "namespace": "default", "labels": {"special-label": "x"}},
        "spec": {"schedule": "0 0 1 1 *", "jobTemplate": {"spec": {"template": pod}}},
    })
}

#[tokio::test]
async fn cron_job_should_support_cronjob_api_operations() {
    let server = TestServer::start().await;
    let query = Query::new(Kind::CronJob, "").labels("special-label=x");
    let start = soon(server.client.list(&query))
        .await
        .expect("a list")
        .resource_version;
    let mut watch = server.client.watch(query.clone(), &start);
    let stored = server.create(cron_job("a")).await;
    server.create(cron_job("b")).await;
    server.create(cron_job("c")).await;
    let found = soon(server.client.get(&stored.key())).await.expect("it is there");
    assert_eq!(found.metadata().uid, stored.metadata().uid);
    assert_eq!(count(&server, &query).await, 3);

    let annotation = json!({"metadata": {"annotations": {"patched": "true"}}});
    let mut changed = patch(&server, &stored, annotation).await.to_json();
    assert_eq!(changed["metadata"]["annotations"]["patched"], "true");
    changed["metadata"]["annotations"]["updated"] = json!("true");
    changed["metadata"]["resourceVersion"] = json!("");
    let updated = soon(server.client.update(&object(changed), false))
        .await
        .expect("it is updated");
    let mut changed = updated.object.to_json();
    assert_eq!(changed["metadata"]["annotations"]["updated"], "true");

    changed["metadata"]["resourceVersion"] = json!("");
    changed["metadata"]["annotations"]["patchedstatus"] = json!("true");
    changed["status"]["lastScheduleTime"] = json!("2026-01-01T00:00:00Z");
    changed["spec"]["schedule"] = json!("1 1 1 1 *");
    let updated = soon(server.client.update_status(&object(changed), false)).await;
    let updated = updated.expect("its status is updated").object.to_json();
    assert_eq!(updated["status"]["lastScheduleTime"], "2026-01-01T00:00:00Z");
    assert_eq!(updated["metadata"]["annotations"]["patchedstatus"], "true");
    assert_eq!(updated["spec"]["schedule"], "0 0 1 1 *");

    delete(&server, &stored).await;
    assert_eq!(count(&server, &query).await, 2);
    assert_eq!(delete_collection(&server, &query).await, 2);
    assert_eq!(count(&server, &query).await, 0);
    let (mut added, mut modified, mut deleted) = (0, 0, 0);
    while deleted < 3 {
        let change = tokio::time::timeout(Duration::from_mins(1), watch.next())
            .await
            .expect("in time");
        match change.expect("the watch goes on").kind {
            ChangeKind::Added => added += 1,
            ChangeKind::Modified => modified += 1,
            ChangeKind::Deleted => deleted += 1,
        }
    }
    assert!(added == 3 && modified >= 3, "{added} {modified}");
    server.stop().await;
}

/// A Job or ReplicaSet whose pods would sleep.
fn workload(kind: &str, group: &str, name: &str, restart_policy: &str) -> Value {
    let container = json!({"name": "c", "image": "busybox", "command": ["sleep", "300"]});
    let labels = json!({"app": "x"});
    let pods = json!({
        "metadata": {"labels": labels},
        "spec": {"restartPolicy": restart_policy, "containers": [container]},
    });
    json!({
        "apiVersion": format!("{group}/v1"),
        "kind": kind,
        "metadata": {"name": name, "namespace": "default", "labels": {"e2e": "x"}},
        "spec": {"template": pods},
    })
}

/// The run to its end is in `tests/scripts/conformance/`, where pods can be played.
#[tokio::test]
async fn job_should_manage_the_lifecycle_of_a_job() {
    let server = TestServer::start().await;
    let mut job = workload("Job", "batch", "x", "Never");
    job["spec"]["suspend"] = json!(true);
    let stored = server.create(job).await;
    let version = |object: &Object| {
        object
            .metadata()
            .resource_version
            .parse::<u64>()
            .expect("a number")
    };

    let query = Query::new(Kind::Job, "").labels("e2e=x");
    let list = soon(server.client.list(&query)).await.expect("a list");
    let mut watch = server.client.watch(query.clone(), &list.resource_version);
    let patched = relabel(&server, &stored, "e2e-job", "patched").await;
    assert!(version(&patched) > version(&stored));
    let mut changed = patched.to_json();
    changed["metadata"]["resourceVersion"] = json!("");
    changed["metadata"]["annotations"]["updated"] = json!("true");
    changed["spec"]["suspend"] = json!(false);
    let updated = soon(server.client.update(&object(changed), false))
        .await
        .expect("it is updated");
    assert_eq!(updated.object.to_json()["spec"]["suspend"], false);
    assert_eq!(
        count(&server, &Query::new(Kind::Job, "").labels("e2e-job=patched")).await,
        1
    );

    assert_eq!(delete_collection(&server, &query).await, 1);
    assert_eq!(count(&server, &query).await, 0);
    let mut seen = Vec::new();
    while seen.last() != Some(&ChangeKind::Deleted) {
        let change = tokio::time::timeout(Duration::from_mins(1), watch.next())
            .await
            .expect("in time");
        seen.push(change.expect("the watch goes on").kind);
    }
    assert_eq!(seen[0], ChangeKind::Modified);
    server.stop().await;
}

#[tokio::test]
async fn should_list_and_delete_a_collection_of_replica_sets_stateful_sets_and_daemon_sets() {
    let server = TestServer::start().await;
    for kind in [Kind::ReplicaSet, Kind::StatefulSet, Kind::DaemonSet] {
        for name in ["a", "b", "c"] {
            let mut set = workload(kind.info().kind, "apps", name, "Always");
            set["spec"]["selector"] = json!({"matchLabels": {"app": "x"}});
            server.create(set).await;
        }
        let query = Query::new(kind, "").labels("e2e=x");
        assert_eq!(count(&server, &query).await, 3);
        assert_eq!(delete_collection(&server, &query).await, 3);
        assert_eq!(count(&server, &query).await, 0);
    }
    server.stop().await;
}

fn pod(name: &str) -> Value {
    json!({
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": name, "namespace": "default", "labels": {"type": "Testing"}},
        "spec": {
            "activeDeadlineSeconds": 1_000,
            "containers": [{"name": "c", "image": "busybox", "command": ["sleep", "300"]}],
        },
    })
}

#[tokio::test]
async fn pods_should_delete_a_collection_of_pods() {
    let server = TestServer::start().await;
    for name in ["test-pod-1", "test-pod-2", "test-pod-3"] {
        server.create(pod(name)).await;
    }
    let query = Query::new(Kind::Pod, "default").labels("type=Testing");
    assert_eq!(count(&server, &query).await, 3);
    assert_eq!(delete_collection(&server, &query).await, 3);
    assert_eq!(count(&server, &query).await, 0);
    server.stop().await;
}

/// That an agent keeps up with as many is in `node-agent/agent/src/conformance/`.
#[tokio::test]
async fn pod_generation_issue_500_podspec_updates_and_verify_generation_and_observed_generation_eventually_converge()
 {
    let server = TestServer::start().await;
    let mut stored = server.create(pod("x")).await;
    for deadline in (500..1_000).rev() {
        stored = patch(
            &server,
            &stored,
            json!({"spec": {"activeDeadlineSeconds": deadline}}),
        )
        .await;
    }
    assert_eq!(stored.metadata().generation, 501);
    server.stop().await;
}
