//! Admission webhooks, for requests and for controllers.

mod controllers;
mod deletions;
mod requests;
mod services;

use std::convert::Infallible;
use std::net::Ipv4Addr;
use std::sync::Arc;

use base64::prelude::{BASE64_STANDARD, Engine};
use bosun_control_plane::{WebhookCall, WebhookClient, WebhookError};
use bosun_controllers::notifications::WebhookRequest;
use bosun_host::{Host, Listener};
use bosun_identity::{Keyring, ServerTls};
use bytes::Bytes;
use futures::future::{BoxFuture, pending, ready};
use http::Method;
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper_util::rt::TokioIo;
use serde_json::{Value, json};
use tokio::sync::{Notify, Semaphore};

use crate::cluster::Cluster;
use crate::http::{Http, Lines};
use crate::node::Node;
use crate::rest_custom::{self, define};
use crate::server::{TestServer, idle_pod, job, soon};

/// The answer of the webhook at a path.
fn answer(url: &str, body: &[u8]) -> Vec<u8> {
    let mut review: Value = serde_json::from_slice(body).expect("JSON");
    let request = review["request"].take();
    let text = |pointer: &str| request.pointer(pointer).and_then(Value::as_str).unwrap_or("-");
    let patch = |patch: &str| json!({"allowed": true, "patchType": "JSONPatch", "patch": BASE64_STANDARD.encode(patch)});
    review["response"] = match url.rsplit(['/', '?']).nth(1).expect("a path") {
        "echo" => {
            let fields = [
                "/operation",
                "/resource/resource",
                "/subResource",
                "/kind/version",
                "/object/kind",
                "/oldObject/kind",
                "/userInfo/username",
            ];
            json!({"status": {"code": 403, "message": format!("{} {}", fields.map(text).join(" "), request["dryRun"])}})
        }
        "patch" => patch(text("/object/metadata/annotations/patch")),
        "replicas" => patch(r#"[{"op": "add", "path": "/spec/replicas", "value": 2}]"#),
        "first" => {
            json!({"allowed": text("/object/metadata/annotations/batch.kubernetes.io~1job-completion-index") == "0"})
        }
        "protect" => json!({"allowed": text("/oldObject/metadata/labels/app") != "kept"}),
        "gate" | "slow" => json!({"allowed": true}),
        "pad" => patch(&json!([add("/metadata/annotations/pad", "x".repeat(128 << 10).into())]).to_string()),
        "huge" => json!({"allowed": true, "warnings": ["x".repeat(3 << 20)]}),
        "converted" => json!({"result": {"status": "Failed", "message": "the pod was reached"}}),
        letter => {
            let trace = format!("{}{letter}", text("/object/data/trace"));
            let mut response =
                patch(&json!([{"op": "add", "path": "/data", "value": {"trace": trace}}]).to_string());
            response["warnings"] = json!(["traced"]);
            response
        }
    };
    review["response"]["uid"] = request["uid"].clone();
    review.to_string().into_bytes()
}

/// The webhook `gate` reports each call, and waits for the test before it answers.
static GATE_CALLED: Notify = Notify::const_new();
static GATE_OPENED: Notify = Notify::const_new();
/// The webhook `slow` answers once this has a permit.
static SLOW_MAY_ANSWER: Semaphore = Semaphore::const_new(0);

#[derive(Debug)]
struct Webhooks;

impl WebhookClient for Webhooks {
    fn post<'a>(&'a self, _: &'a WebhookRequest) -> BoxFuture<'a, Result<(), WebhookError>> {
        Box::pin(ready(Ok(())))
    }

    fn call<'a>(&'a self, call: &'a WebhookCall) -> BoxFuture<'a, Result<Vec<u8>, String>> {
        if call.url.contains("/hang") || String::from_utf8_lossy(&call.body).contains("never-answered") {
            return Box::pin(pending());
        }
        Box::pin(async move {
            if call.url.contains("/slow") {
                drop(SLOW_MAY_ANSWER.acquire().await);
            }
            if call.url.contains("/gate") {
                GATE_CALLED.notify_one();
                GATE_OPENED.notified().await;
            }
            Ok(answer(&call.url, &call.body))
        })
    }
}

async fn start() -> (TestServer, Http) {
    let server = TestServer::start_with(|config| config.webhooks = Some(Arc::new(Webhooks))).await;
    let http = server.http();
    (server, http)
}

fn expanded(text: &str) -> String {
    text.replace("CORE", "/api/v1/namespaces/default")
        .replace("APPS", "/apis/apps/v1/namespaces/default")
        .replace("BATCH", "/apis/batch/v1/namespaces/default")
        .replace("HOOKS", "/apis/admissionregistration.k8s.io/v1")
}

async fn check(http: Http, script: &str) {
    rest_custom::check(http, &expanded(script)).await;
}

/// Stores a configuration with the name of its webhook's path.
async fn configure(http: Http, kind: &str, path: &str, resource: &str, more: Value) {
    let mut webhook = json!({
        "name": format!("{path}.hooks.example"), "clientConfig": {"url": format!("https://hooks.example/{path}")},
        "rules": [{"operations": ["*"], "apiGroups": ["*"], "apiVersions": ["*"], "resources": [resource]}],
        "sideEffects": "None", "admissionReviewVersions": ["v1"], "timeoutSeconds": 30,
    });
    for (field, value) in more.as_object().expect("fields") {
        webhook[field] = value.clone();
    }
    let configuration = json!({"metadata": {"name": path}, "webhooks": [webhook]});
    // No script: base64 may contain its abbreviations.
    let collection = expanded(&format!("HOOKS/{kind}webhookconfigurations"));
    let answer = http.put_json(Method::POST, &collection, &configuration).await;
    assert!(answer.code.is_success(), "{answer:?}");
}

/// Waits for an object of a collection whose JSON has all these parts.
async fn until(http: Http, collection: &str, parts: &[&str]) -> Value {
    let mut lines = Lines::watch(
        http,
        &expanded(&format!("{collection}?watch=1")),
        "application/json",
    )
    .await;
    loop {
        let object = lines.next().await.expect("the watch goes on")["object"].take();
        if parts.iter().all(|part| object.to_string().contains(part)) {
            return object;
        }
    }
}

async fn count(http: Http, collection: &str) -> usize {
    http.get(&expanded(collection)).await.json()["items"]
        .as_array()
        .expect("a list")
        .len()
}

/// The webhook `patch` applies this operation to the workload and its pods.
fn workload(kind: &str, name: &str, replicas: i32, operation: Value) -> Value {
    let metadata = json!({"name": name, "labels": {"app": name}, "annotations": {"patch": json!([operation]).to_string()}});
    let template = json!({"metadata": metadata, "spec": idle_pod("")["spec"]});
    json!({"apiVersion": "apps/v1", "kind": kind, "metadata": metadata,
        "spec": {"replicas": replicas, "selector": {"matchLabels": {"app": name}}, "template": template}})
}

fn add(path: &str, value: Value) -> Value {
    json!({"op": "add", "path": path, "value": value})
}
