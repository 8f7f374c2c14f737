//! Events as events.k8s.io/v1 shows them: the same objects under other names. Two tests of Kubernetes, each under its name
//! (docs/reference/conformance.md), and what its newer clients for Go send.

use bosun_proto::events_v1;
use bosun_proto::runtime::{TypeMeta, Unknown};
use http::{Method, StatusCode};
use prost::Message;
use serde_json::{Value, json};

use crate::http::{Http, Lines};
use crate::server::TestServer;

const EVERYWHERE: &str = "/apis/events.k8s.io/v1/events";
const EVENTS: &str = "/apis/events.k8s.io/v1/namespaces/default/events";
const OLDER: &str = "/api/v1/namespaces/default/events";

fn event(name: &str) -> Value {
    json!({
        "apiVersion": "events.k8s.io/v1", "kind": "Event",
        "metadata": {"name": name, "labels": {"testevent-set": "true"}},
        "regarding": {"kind": "Pod", "namespace": "default", "name": "some"}, "note": "This is a test event",
        "eventTime": "2026-01-01T00:00:00.000005Z", "reason": "Test", "action": "Do", "type": "Normal",
        "reportingController": "test-controller", "reportingInstance": "test-node",
    })
}

async fn create(http: Http, name: &str) -> Value {
    let created = http.put_json(Method::POST, EVENTS, &event(name)).await;
    assert_eq!(created.code, StatusCode::CREATED, "{}", created.text);
    created.json()
}

async fn found(http: Http, path: &str) -> Vec<Value> {
    let list = http.get(path).await.json();
    list["items"].as_array().expect("a list").clone()
}

#[tokio::test]
async fn events_api_should_ensure_that_an_event_can_be_fetched_patched_deleted_and_listed() {
    let server = TestServer::start().await;
    let http = server.http();
    let created = create(http, "event-test").await;
    for path in [
        format!("{EVERYWHERE}?labelSelector=testevent-set%3Dtrue"),
        format!("{EVENTS}?fieldSelector=reportingController%3Dtest-controller"),
        format!("{EVENTS}?fieldSelector=regarding.name%3Dsome"),
        format!("{OLDER}?fieldSelector=source%3Dtest-controller"),
    ] {
        assert_eq!(found(http, &path).await.len(), 1, "{path}");
    }
    let path = format!("{EVENTS}/event-test");
    let fetched = http.get(&path).await.json();
    assert_eq!(fetched, created);
    assert_eq!(fetched["note"], "This is a test event");
    assert_eq!(
        http.get(&format!("{OLDER}/event-test")).await.json()["message"],
        fetched["note"]
    );

    let series = json!({"count": 100, "lastObservedTime": "2026-01-01T00:00:00.505505Z"});
    let headers = [("content-type", "application/strategic-merge-patch+json")];
    let refused = http
        .send(Method::PATCH, &path, &headers, r#"{"note": "patched"}"#)
        .await;
    assert_eq!(refused.json()["details"]["causes"][0]["field"], "note");
    let patch = json!({"series": series}).to_string();
    let patched = http.send(Method::PATCH, &path, &headers, patch).await.json();
    assert_eq!(patched["series"], series);
    let mut wanted = patched;
    wanted["series"]["count"] = 200.into();
    let updated = http.put_json(Method::PUT, &path, &wanted).await.json();
    assert_eq!(updated["series"]["count"], 200, "{updated}");
    let mut wanted = updated;
    wanted["reason"] = "Other".into();
    let refused = http.put_json(Method::PUT, &path, &wanted).await;
    assert_eq!(refused.code, StatusCode::UNPROCESSABLE_ENTITY);

    let deleted = http.send(Method::DELETE, &path, &[], "").await;
    assert_eq!(deleted.code, StatusCode::OK, "{}", deleted.text);
    assert_eq!(
        found(http, &format!("{EVENTS}?labelSelector=testevent-set%3Dtrue")).await,
        [Value::Null; 0]
    );
    server.stop().await;
}

#[tokio::test]
async fn events_api_should_delete_a_collection_of_events() {
    let server = TestServer::start().await;
    let http = server.http();
    for name in ["test-event-1", "test-event-2", "test-event-3"] {
        create(http, name).await;
    }
    let path = format!("{EVENTS}?labelSelector=testevent-set%3Dtrue");
    assert_eq!(found(http, &path).await.len(), 3);
    let deleted = http.send(Method::DELETE, &path, &[], "").await;
    assert_eq!(deleted.code, StatusCode::OK, "{}", deleted.text);
    assert_eq!(found(http, &path).await.len(), 0);
    server.stop().await;
}

/// What writes Events for Go programs looks for this group, and sends what it then has to say in the binary form.
#[tokio::test]
async fn recorders_of_go_programs_write_and_watchers_see_both_views() {
    let server = TestServer::start().await;
    let http = server.http();
    let mut watch = Lines::watch(http, &format!("{EVENTS}?watch=true"), "*/*").await;
    let mut older = Lines::watch(http, &format!("{OLDER}?watch=true"), "*/*").await;
    let mut fields = event("from-go");
    fields["metadata"]["namespace"] = "default".into();
    let of_message = fields.as_object_mut().expect("an object");
    of_message.retain(|name, _| !["apiVersion", "kind"].contains(&name.as_str()));
    let message: events_v1::Event = serde_json::from_value(fields).expect("an Event");
    let envelope = Unknown {
        type_meta: Some(TypeMeta {
            api_version: "events.k8s.io/v1".into(),
            kind: "Event".into(),
        }),
        raw: message.encode_to_vec().into(),
        ..Unknown::default()
    };
    let content = [b"k8s\0", envelope.encode_to_vec().as_slice()].concat();
    let headers = [("content-type", "application/vnd.kubernetes.protobuf")];
    let created = http.send(Method::POST, EVENTS, &headers, content).await;
    assert_eq!(created.code, StatusCode::CREATED, "{}", created.text);
    for (watch, api_version, name) in [
        (&mut watch, "events.k8s.io/v1", "note"),
        (&mut older, "v1", "message"),
    ] {
        let event = watch.next().await.expect("what is new");
        let told = (&event["object"]["apiVersion"], &event["object"][name]);
        assert_eq!(told, (&json!(api_version), &json!("This is a test event")));
    }
    server.stop().await;
}

#[tokio::test]
async fn a_newer_event_has_to_be_complete_and_tells_what_it_does_not_know() {
    let server = TestServer::start().await;
    let http = server.http();
    let mut lacking = event("x");
    lacking["action"] = Value::Null;
    lacking["deprecatedCount"] = 1.into();
    let refused = http.put_json(Method::POST, EVENTS, &lacking).await.json();
    let fields: Vec<_> = refused["details"]["causes"]
        .as_array()
        .into_iter()
        .flatten()
        .map(|cause| &cause["field"])
        .collect();
    assert_eq!(fields, ["action", "deprecatedCount"], "{refused}");
    let mut older = event("x");
    older["message"] = "x".into();
    let strict = format!("{EVENTS}?fieldValidation=Strict");
    let refused = http.put_json(Method::POST, &strict, &older).await;
    assert!(
        refused.text.contains(r#"unknown field \"message\""#),
        "{}",
        refused.text
    );
    server.stop().await;
}
