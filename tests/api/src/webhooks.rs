//! Admission webhooks, for requests and for controllers.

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
use tokio::sync::Notify;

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
        "gate" => json!({"allowed": true}),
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

/// The webhook `gate` reports each call, and answers when it is told to.
static GATE_CALLED: Notify = Notify::const_new();
static GATE_OPENED: Notify = Notify::const_new();

#[derive(Debug)]
struct Webhooks;

impl WebhookClient for Webhooks {
    fn post<'a>(&'a self, _: &'a WebhookRequest) -> BoxFuture<'a, Result<(), WebhookError>> {
        Box::pin(ready(Ok(())))
    }

    fn call<'a>(&'a self, call: &'a WebhookCall) -> BoxFuture<'a, Result<Vec<u8>, String>> {
        if call.url.contains("/hang") {
            return Box::pin(pending());
        }
        Box::pin(async move {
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

const ROUTES: &str = r#"
POST CORE/configmaps {"metadata": {"name": "c"}} => 403 admission webhook "echo.hooks.example" denied the request: CREATE configmaps - v1 ConfigMap - bosun:owner false
POST CORE/configmaps?dryRun=All {"metadata": {"name": "c"}} => 403 bosun:owner true
APPLY CORE/configmaps/c?fieldManager=m {"apiVersion": "v1", "kind": "ConfigMap"} => 403 CREATE configmaps
PUT CORE/endpoints/e {"metadata": {"name": "e"}} => 403 CREATE endpoints
MERGE CORE/pods/p {} => 403 UPDATE pods - v1 Pod Pod
MERGE CORE/pods/p/status {} => 403 UPDATE pods status v1 Pod Pod
MERGE CORE/pods/p/ephemeralcontainers {} => 403 UPDATE pods ephemeralcontainers
MERGE APPS/replicasets/r/scale {"spec": {"replicas": 1}} => 403 UPDATE replicasets scale v1 Scale Scale
PUT CORE/finalize {"metadata": {"name": "default"}} => 403 UPDATE namespaces finalize
DELETE CORE/pods/p => 403 DELETE pods - v1 - Pod
DELETE CORE/pods => 403 DELETE pods - v1 - Pod
DELETE CORE/pods/absent => 404
POST CORE/pods/p/eviction {"metadata": {"name": "p"}} => 403 CREATE pods eviction v1 Eviction -
POST CORE/pods/p/binding {"metadata": {"name": "p"}, "target": {"name": "n"}} => 403 CREATE pods binding v1 Binding -
DELETE HOOKS/validatingwebhookconfigurations/echo => 200
DELETE CORE/pods/p => 200
"#;

#[tokio::test]
async fn every_route_is_reviewed_except_that_to_the_configuration() {
    let (server, http) = start().await;
    server.create(idle_pod("p")).await;
    server.create(workload("ReplicaSet", "r", 0, Value::Null)).await;
    let without_status = server
        .create(json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "s"}}))
        .await;
    configure(http, "validating", "echo", "*/*", json!({})).await;
    let refusal = soon(server.client.update_status(&without_status, false))
        .await
        .unwrap_err()
        .to_string();
    assert!(refusal.contains("UPDATE secrets - v1"), "{refusal}");
    for key in ["", "order-7"] {
        let request = bosun_client::command(key, &["true"]);
        let refusal = soon(server.client.run_job(request).next())
            .await
            .unwrap_err()
            .to_string();
        assert!(refusal.contains("CREATE jobs"), "{refusal}");
    }
    check(http, ROUTES).await;
    server.stop().await;
}

const CHANGES: &str = r#"
POST CORE/configmaps {"metadata": {"name": "c"}} => 201 {"data": {"trace": "-aba"}}
POST CORE/configmaps {"metadata": {"name": "d"}} => 201 traced
POST CORE/secrets {"metadata": {"name": "s", "annotations": {"patch": "[]"}}} => 201
MERGE CORE/secrets/s {"metadata": {"annotations": {"patch": "[{\"op\": \"remove\", \"path\": \"/x\"}]"}}} => 500 does not apply
MERGE CORE/secrets/s {"metadata": {"annotations": {"patch": "[{\"op\": \"add\", \"path\": \"\", \"value\": 1}]"}}} => 500 unreadable
MERGE CORE/secrets/s {"metadata": {"annotations": {"patch": "[{\"op\": \"add\", \"path\": \"/type\", \"value\": \"x\"}]"}}} => 422 type
MERGE CORE/secrets/s {"metadata": {"annotations": {"patch": "[{\"op\": \"add\", \"path\": \"/metadata/namespace\", \"value\": \"x\"}]"}}} => 500 must not change
MERGE APPS/replicasets/r/scale {"spec": {"replicas": 9}} => 200 {"spec": {"replicas": 2}}
POST V1 {IS_V1, "metadata": {"name": "w"}} => 403 CREATE widgets - v2 Widget
PATCH HOOKS/validatingwebhookconfigurations/echo [{"op": "add", "path": "/webhooks/0/matchPolicy", "value": "Exact"}] => 200
POST V1 {IS_V1, "metadata": {"name": "w"}} => 201
POST CORE/endpoints {"metadata": {"name": "e"}} => 500 /hang?timeout=1s": context deadline exceeded
PATCH HOOKS/validatingwebhookconfigurations/hang [{"op": "add", "path": "/webhooks/0/failurePolicy", "value": "Ignore"}] => 200
POST CORE/endpoints {"metadata": {"name": "e"}} => 201
"#;

#[tokio::test]
async fn webhooks_change_objects_in_order_in_their_version_and_within_their_time() {
    let (server, http) = start().await;
    server.create(workload("ReplicaSet", "r", 0, Value::Null)).await;
    define(http, "Namespaced", json!({"strategy": "None"})).await;
    let only_v2 =
        json!({"operations": ["*"], "apiGroups": ["*"], "apiVersions": ["v2"], "resources": ["widgets"]});
    for (kind, path, resource, more) in [
        ("mutating", "b", "configmaps", json!({})),
        (
            "mutating",
            "a",
            "configmaps",
            json!({"reinvocationPolicy": "IfNeeded"}),
        ),
        (
            "mutating",
            "c",
            "configmaps",
            json!({"namespaceSelector": {"matchLabels": {"a": "b"}}}),
        ),
        (
            "mutating",
            "d",
            "configmaps",
            json!({"objectSelector": {"matchLabels": {"a": "b"}}}),
        ),
        (
            "mutating",
            "e",
            "configmaps",
            json!({"matchConditions": [{"name": "n", "expression": "request.name == 'e'"}]}),
        ),
        ("mutating", "patch", "secrets", json!({})),
        ("mutating", "replicas", "*/scale", json!({})),
        ("validating", "echo", "", json!({"rules": [only_v2]})),
        ("validating", "hang", "endpoints", json!({"timeoutSeconds": 1})),
    ] {
        configure(http, kind, path, resource, more).await;
    }
    check(http, CHANGES).await;
    server.stop().await;
}

#[tokio::test]
async fn a_job_gets_the_pods_before_the_refused_one_unless_it_is_a_gang() {
    let (server, http) = start().await;
    configure(http, "validating", "first", "pods", json!({})).await;
    for (name, scheduling) in [
        ("single", Value::Null),
        ("gang", json!({"schedulingPolicy": {"gang": {}}})),
    ] {
        let mut indexed = job(name);
        let template = indexed["spec"]["template"].take();
        indexed["spec"] = json!({"completionMode": "Indexed", "completions": 3, "parallelism": 3, "scheduling": scheduling, "template": template});
        server.create(indexed).await;
        until(http, "BATCH/jobs", &[name, "denied the request"]).await;
        assert_eq!(count(http, "CORE/pods").await, 1, "{name}");
    }
    check(http, "DELETE HOOKS/validatingwebhookconfigurations/first => 200").await;
    for name in ["single", "gang"] {
        until(http, "BATCH/jobs", &[name, r#""active":3"#]).await;
    }
    assert_eq!(count(http, "CORE/pods").await, 6);
    server.stop().await;
}

#[tokio::test]
async fn the_changed_objects_of_controllers_are_admitted_again() {
    let (server, http) = start().await;
    let rule = json!({"operations": ["CREATE"], "apiGroups": ["*"], "apiVersions": ["*"], "resources": ["pods", "replicasets"]});
    let owned = json!({"name": "owned", "expression": "has(object.metadata.ownerReferences)"});
    configure(
        http,
        "mutating",
        "patch",
        "",
        json!({"rules": [rule], "matchConditions": [owned]}),
    )
    .await;
    check(http, r#"MERGE CORE {"metadata": {"labels": {"pod-security.kubernetes.io/enforce": "baseline"}}} => 200
        POST CORE/resourcequotas {"metadata": {"name": "q"}, "spec": {"hard": {"requests.ephemeral-storage": "2"}}} => 201"#).await;
    let storage = json!({"ephemeral-storage": "1"});
    for (kind, name, operation, reason, pods) in [
        (
            "ReplicaSet",
            "label",
            add("/metadata/labels/app", json!("x")),
            "has changed metadata.labels[app]",
            0,
        ),
        (
            "StatefulSet",
            "owner",
            add("/metadata/ownerReferences", json!([])),
            "has changed metadata.ownerReferences",
            0,
        ),
        (
            "ReplicaSet",
            "invalid",
            add("/spec/dnsPolicy", json!("x")),
            r#"invalid-\" is invalid: spec.dnsPolicy"#,
            0,
        ),
        (
            "ReplicaSet",
            "unsafe",
            add("/spec/hostPID", json!(true)),
            "baseline",
            0,
        ),
        (
            "ReplicaSet",
            "large",
            add("/spec/containers/0/resources/requests", storage),
            "exceeded quota",
            2,
        ),
        // Kubernetes creates ReplicaSets without end: issue 2963 of Gatekeeper.
        (
            "Deployment",
            "template",
            add("/spec/template/spec/hostname", json!("x")),
            "has changed the pod template",
            0,
        ),
    ] {
        server.create(workload(kind, name, 3, operation)).await;
        until(http, "CORE/events", &[name, reason]).await;
        assert_eq!(
            count(http, &format!("CORE/pods?labelSelector=app%3D{name}")).await,
            pods,
            "{name}"
        );
    }
    server.stop().await;
}

#[tokio::test]
async fn a_refused_pipeline_run_stays_due_and_its_retry_is_reviewed_whole() {
    let (server, http) = start().await;
    let of_second = json!({"objectSelector": {"matchLabels": {"step": "second"}}});
    configure(http, "validating", "echo", "jobs", of_second.clone()).await;
    for (name, annotations) in [
        ("first", json!({})),
        ("second", json!({"bosun.dev/after": "first"})),
    ] {
        let template = json!({"metadata": {"labels": {"step": name}, "annotations": annotations}, "spec": job("")["spec"]});
        let step =
            json!({"metadata": {"name": name}, "spec": {"schedule": "0 0 29 2 *", "jobTemplate": template}});
        check(http, &format!("POST BATCH/cronjobs {step} => 201")).await;
    }
    check(http, r#"MERGE BATCH/cronjobs/first {"metadata": {"annotations": {"bosun.dev/trigger": "2024-02-29T00:00:00Z/a"}}} => 200"#).await;
    until(
        http,
        "CORE/events",
        &["system:serviceaccount:kube-system:cronjob-controller"],
    )
    .await;
    assert_eq!(count(http, "BATCH/jobs").await, 0);
    check(http, "DELETE HOOKS/validatingwebhookconfigurations/echo => 200").await;
    let first = until(http, "BATCH/jobs", &[r#""step":"first""#]).await;
    let name = first["metadata"]["name"].as_str().unwrap();
    check(
        http,
        &format!(r#"MERGE BATCH/jobs/{name} {{"spec": {{"activeDeadlineSeconds": 1}}}} => 200"#),
    )
    .await;
    until(http, "BATCH/jobs", &[r#""step":"second""#, r#""type":"Failed""#]).await;
    configure(http, "validating", "echo", "jobs", of_second).await;
    let mut retry = job("again");
    retry["metadata"]["annotations"] = json!({"bosun.dev/retry-of": first["metadata"]["uid"]});
    check(
        http,
        &format!("POST BATCH/jobs {retry} => 403 CREATE jobs - v1 Job - bosun:owner"),
    )
    .await;
    server.stop().await;
}

#[tokio::test]
async fn a_webhook_that_hangs_delays_only_what_it_reviews() {
    let (server, http) = start().await;
    let of_jobs = json!({"matchExpressions": [{"key": "job-name", "operator": "Exists"}]});
    configure(
        http,
        "validating",
        "hang",
        "pods",
        json!({"objectSelector": of_jobs}),
    )
    .await;
    configure(
        http,
        "mutating",
        "patch",
        "pods",
        json!({"objectSelector": {"matchLabels": {"app": "other"}}}),
    )
    .await;
    futures::future::join_all((0..300).map(|number| server.create(job(&format!("j{number}"))))).await;
    server
        .create(workload(
            "ReplicaSet",
            "other",
            1,
            add("/spec/hostname", json!("x")),
        ))
        .await;
    until(http, "CORE/pods", &[r#""hostname":"x""#]).await;
    // A Job that waits for its turn can still end.
    server.create(job("last")).await;
    check(http, &format!("MERGE BATCH/jobs/last {STOP} => 200")).await;
    until(http, "BATCH/jobs", &["Stopped"]).await;
    assert_eq!(
        count(http, "CORE/events?fieldSelector=reason%3DFailedCreate").await,
        0
    );
    server.stop().await;
}

const STOP: &str = r#"{"metadata": {"annotations": {"bosun.dev/stop": "true"}}}"#;

#[tokio::test]
async fn a_job_that_is_changed_during_its_review_gets_no_pod() {
    let (server, http) = start().await;
    let of_jobs = json!({"matchExpressions": [{"key": "job-name", "operator": "Exists"}]});
    configure(
        http,
        "validating",
        "gate",
        "pods",
        json!({"objectSelector": of_jobs}),
    )
    .await;
    let mut pods = Lines::watch(http, &expanded("CORE/pods?watch=1"), "application/json").await;
    for (name, change, end) in [
        ("a", STOP, "Stopped"),
        ("b", r#"{"spec": {"suspend": true}}"#, "JobSuspended"),
    ] {
        // Only the first plan of a Job depends on its version.
        let mut idle = job(name);
        idle["spec"]["parallelism"] = 0.into();
        server.create(idle).await;
        until(http, "BATCH/jobs", &[r#""parallelism":0"#, "startTime"]).await;
        check(
            http,
            &format!(r#"MERGE BATCH/jobs/{name} {{"spec": {{"parallelism": 1}}}} => 200"#),
        )
        .await;
        soon(GATE_CALLED.notified()).await;
        check(http, &format!("MERGE BATCH/jobs/{name} {change} => 200")).await;
        GATE_OPENED.notify_one();
        until(http, "BATCH/jobs", &[end]).await;
    }
    server.create(idle_pod("only")).await;
    assert_eq!(pods.told().await.1, "only");
    server.stop().await;
}

/// A slow webhook cuts a plan in the same way.
#[tokio::test]
async fn a_plan_that_grows_too_large_is_cut_without_a_failure() {
    let (server, http) = start().await;
    configure(http, "mutating", "pad", "pods", json!({})).await;
    let mut sets = Lines::watch(http, &expanded("APPS/replicasets?watch=1"), "application/json").await;
    server.create(workload("ReplicaSet", "r", 18, Value::Null)).await;
    for replicas in [0, 17, 18] {
        let status = sets.next().await.unwrap()["object"]["status"].take();
        assert!(
            status["replicas"] == replicas && status["conditions"].is_null(),
            "{status}"
        );
    }
    server.stop().await;
}

/// In Kubernetes, such a webhook never comes back: issue 3052 of Kubebuilder.
#[tokio::test]
async fn a_dead_webhook_lets_only_its_own_unchanged_pods_pass() {
    let (server, http) = start().await;
    server
        .create(workload("ReplicaSet", "hook", 1, Value::Null))
        .await;
    check(http, r#"POST CORE/services {"metadata": {"name": "hook"}, "spec": {"selector": {"app": "hook"}, "ports": [{"port": 443}]}} => 201"#).await;
    until(http, "CORE/pods", &[]).await;
    let config = json!({"service": {"namespace": "default", "name": "hook"}, "caBundle": "eA=="});
    configure(
        http,
        "validating",
        "dead",
        "pods",
        json!({"clientConfig": config}),
    )
    .await;
    until(http, "/api/v1/configmaps", &["bosun-webhook-backends"]).await;
    check(
        http,
        r#"MERGE APPS/replicasets/hook {"spec": {"replicas": 0}} => 200"#,
    )
    .await;
    until(http, "CORE/events", &["SuccessfulDelete"]).await;
    check(
        http,
        r#"MERGE APPS/replicasets/hook {"spec": {"replicas": 1}} => 200"#,
    )
    .await;
    until(http, "CORE/events", &["WebhookSkipped"]).await;
    check(http, r#"MERGE APPS/replicasets/hook {"spec": {"replicas": 2, "template": {"spec": {"hostname": "x"}}}} => 200"#).await;
    let mut copy = workload("ReplicaSet", "hook", 1, Value::Null);
    copy["metadata"]["name"] = "copy".into();
    server.create(copy).await;
    for part in ["hostname", "copy"] {
        until(http, "APPS/replicasets", &[part, "no endpoints available"]).await;
    }
    assert_eq!(count(http, "CORE/pods").await, 1);
    server.stop().await;
}

async fn serve(listener: Box<dyn Listener>, tls: ServerTls) {
    let service = hyper::service::service_fn(|request: http::Request<Incoming>| async move {
        let (head, body) = request.into_parts();
        let body = body.collect().await.expect("a body").to_bytes();
        Ok::<_, Infallible>(http::Response::new(Full::new(Bytes::from(answer(
            &head.uri.to_string(),
            &body,
        )))))
    });
    while let Ok(connection) = listener.accept().await {
        if let Ok(secured) = tls.accept(connection).await {
            tokio::spawn(
                hyper::server::conn::http1::Builder::new().serve_connection(TokioIo::new(secured), service),
            );
        }
    }
}

const THROUGH_AGENT: &str = r#"
POST CORE/configmaps {"metadata": {"generateName": "c"}} => 201 {"data": {"trace": "-a"}}
POST CORE/secrets {"metadata": {"name": "s"}} => 500 TLS has failed
POST CORE/pods/hook/exec?command=true&stdout=1 => 403 CONNECT pods exec v1 PodExecOptions
GET CORE/pods/hook/proxy/ => 403 CONNECT pods proxy
GET V2/w => 500 the pod was reached
"#;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_server_reaches_a_service_through_the_agent_of_its_pod() {
    let cluster = Cluster::start().await;
    let (node, http, host) = (Node::start(&cluster), cluster.http_clients()[0], Host::system());
    let [trusted, other] = [(); 2].map(|()| Keyring::generate().unwrap());
    let tls = ServerTls::new(&trusted, 1, &["hook.default.svc".to_owned()], &*host.workers).unwrap();
    // The pod is a host process, so the test can listen in its place.
    let listener = host
        .network
        .listen((Ipv4Addr::LOCALHOST, 0).into())
        .await
        .unwrap();
    let spec = json!({"selector": {"app": "hook"}, "ports": [{"port": 443, "targetPort": listener.address().port()}]});
    tokio::spawn(serve(listener, tls));
    until(http, "CORE/services", &[]).await;
    http.put_json(
        Method::POST,
        &expanded("CORE/services"),
        &json!({"metadata": {"name": "hook"}, "spec": spec}),
    )
    .await;
    let ports = json!([{"containerPort": spec["ports"][0]["targetPort"]}]);
    let container = json!({"name": "c", "image": "i", "command": ["sleep", "600"], "ports": ports});
    let pod =
        json!({"metadata": {"name": "hook", "labels": {"app": "hook"}}, "spec": {"containers": [container]}});
    check(http, &format!("POST CORE/pods {pod} => 201")).await;
    until(
        http,
        "/apis/discovery.k8s.io/v1/endpointslices",
        &["hook", r#""ready":true"#],
    )
    .await;
    let config = |path: &str, keyring: &Keyring| {
        let service = json!({"namespace": "default", "name": "hook", "path": format!("/{path}")});
        json!({"service": service, "caBundle": BASE64_STANDARD.encode(keyring.authority.certificate_pem())})
    };
    for (path, resource, keyring) in [
        ("a", "configmaps", &trusted),
        ("b", "secrets", &other),
        ("echo", "pods/*", &trusted),
        ("huge", "endpoints", &trusted),
    ] {
        configure(
            http,
            "mutating",
            path,
            resource,
            json!({"clientConfig": config(path, keyring)}),
        )
        .await;
    }
    let webhook = json!({"conversionReviewVersions": ["v1"], "clientConfig": config("converted", &trusted)});
    define(
        http,
        "Namespaced",
        json!({"strategy": "Webhook", "webhook": webhook}),
    )
    .await;
    check(
        http,
        r#"POST V1 {IS_V1, "metadata": {"name": "w"}} => 201
        POST CORE/endpoints {"metadata": {"name": "e"}} => 500 the answer has more than"#,
    )
    .await;
    for http in cluster.http_clients() {
        check(http, THROUGH_AGENT).await;
    }
    node.stop().await;
    cluster.stop().await;
}
