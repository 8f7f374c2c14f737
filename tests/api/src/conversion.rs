//! Conversion webhooks of custom resources.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bosun_control_plane::{WebhookCall, WebhookClient, WebhookError};
use bosun_controllers::notifications::WebhookRequest;
use futures::future::{BoxFuture, ready};
use serde_json::{Value, json};

use crate::rest_custom::{check, define, watch};
use crate::server::TestServer;

/// Converts between `spec.size` and `spec.count`.
#[derive(Debug, Default)]
struct Converter {
    is_dead: AtomicBool,
}

impl WebhookClient for Converter {
    fn post<'a>(&'a self, _: &'a WebhookRequest) -> BoxFuture<'a, Result<(), WebhookError>> {
        Box::pin(ready(Ok(())))
    }

    fn call<'a>(&'a self, call: &'a WebhookCall) -> BoxFuture<'a, Result<Vec<u8>, String>> {
        if self.is_dead.load(Ordering::SeqCst) {
            return Box::pin(ready(Err("connection refused".into())));
        }
        let mut review: Value = serde_json::from_slice(&call.body).expect("JSON");
        let mut request = review["request"].take();
        let mut objects = request["objects"].take();
        for object in objects.as_array_mut().expect("a list") {
            assert_ne!(object["apiVersion"], request["desiredAPIVersion"]);
            object["apiVersion"] = request["desiredAPIVersion"].clone();
            object["spec"] = json!({"size": object["spec"]["count"], "count": object["spec"]["size"]});
        }
        review["response"] =
            json!({"uid": request["uid"], "result": {"status": "Success"}, "convertedObjects": objects});
        Box::pin(ready(Ok(review.to_string().into_bytes())))
    }
}

/// Leaves `a` and `c` stored in v1. The empty patch migrates `b` to v2.
const ALIVE: &str = r#"
POST V1 {IS_V1, "metadata": {"name": "b"}, "spec": {"size": 2}} => 201
POST V1 {IS_V1, "metadata": {"name": "c"}, "spec": {"size": 3}} => 201
MERGE V2/a/scale {"spec": {"replicas": 7}} => 200 {"spec": {"replicas": 7}}
MERGE V2/a/status {"status": {"ready": 1}} => 200 {IS_V2, "metadata": {"generation": 2}, "spec": {"count": 7}}
PATCH DEFINITIONS/widgets.a.example [{"op": "add", "path": "/spec/versions/0/storage", "value": false}, {"op": "add", "path": "/spec/versions/1/storage", "value": true}] => 200
MERGE V1/b {} => 200 {IS_V1, "metadata": {"generation": 1}}
GET V1 => 200 {"items": [{"spec": {"size": 7}}, {IS_V1, "spec": {"size": 2}}, {"spec": {"size": 3}}]}
GET V2 => 200 {"items": [{IS_V2, "spec": {"count": 7}}, {"spec": {"count": 2}}, {"spec": {"count": 3}}]}
"#;

/// In Kubernetes, a dead webhook can block deletions: its issue 71925.
const DEAD: &str = r#"
GET V1/a => 200
GET V2/b => 200
GET V2 => 500 conversion webhook failed
MERGE V1/a {"spec": {"size": 8}} => 500 widgets.a.example
DELETE V2/a => 200
DELETE V2 => 200
GET V2 => 200 {"items": []}
"#;

#[tokio::test]
async fn a_webhook_converts_only_what_is_in_another_version_and_blocks_no_deletion() {
    let converter = Arc::new(Converter::default());
    let server = TestServer::start_with(|config| config.webhooks = Some(converter.clone())).await;
    let http = server.http();
    let webhook =
        json!({"conversionReviewVersions": ["v1"], "clientConfig": {"url": "https://converter.example/"}});
    define(
        http,
        "Namespaced",
        json!({"strategy": "Webhook", "webhook": webhook}),
    )
    .await;
    check(
        http,
        r#"POST V2 {IS_V2, "metadata": {"name": "a"}, "spec": {"count": 1}} => 201"#,
    )
    .await;
    let mut lines = watch(http, "V2?watch=1&fieldSelector=spec.count%3D1").await;
    assert_eq!(lines.told().await, ("ADDED".into(), "a".into()));
    check(http, ALIVE).await;
    let left = lines.next().await.unwrap();
    assert_eq!(
        (&left["type"], &left["object"]["spec"]),
        (&json!("DELETED"), &json!({"count": 1}))
    );
    converter.is_dead.store(true, Ordering::SeqCst);
    check(http, DEAD).await;
    server.stop().await;
}
