//! The review of requests.

use super::*;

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

const LABELS: &str = r#"
MERGE APPS/replicasets/r {"metadata": {"labels": null}} => 403 UPDATE replicasets
DELETE APPS/replicasets/r => 403 DELETE replicasets
"#;

#[tokio::test]
async fn an_object_selector_also_matches_the_old_object() {
    let (server, http) = start().await;
    server.create(workload("ReplicaSet", "r", 0, Value::Null)).await;
    let selector = json!({"objectSelector": {"matchLabels": {"app": "r"}}});
    configure(http, "validating", "echo", "replicasets", selector).await;
    check(http, LABELS).await;
    server.stop().await;
}

const CONDITIONS: &str = r#"
POST CORE/secrets {"metadata": {"name": "s"}} => 403 matchConditions
PATCH HOOKS/validatingwebhookconfigurations/echo [{"op": "add", "path": "/webhooks/0/failurePolicy", "value": "Ignore"}] => 200
POST CORE/secrets {"metadata": {"name": "s"}} => 201
"#;

#[tokio::test]
async fn an_error_in_a_match_condition_follows_the_failure_policy() {
    let (server, http) = start().await;
    let failing = json!({"matchConditions": [{"name": "n", "expression": "object.z == 1"}]});
    configure(http, "validating", "echo", "secrets", failing).await;
    check(http, CONDITIONS).await;
    server.stop().await;
}

#[tokio::test]
async fn a_grpc_patch_of_the_replicas_is_also_reviewed_as_a_scale() {
    let (server, http) = start().await;
    let key = server
        .create(workload("ReplicaSet", "r", 0, Value::Null))
        .await
        .key();
    let scaling = json!({"spec": {"replicas": 9}});
    let other = json!({"spec": {"minReadySeconds": 1}});
    let send = |patch| {
        soon(
            server
                .client
                .patch(&key, bosun_client::PatchKind::Merge, patch, false),
        )
    };
    configure(http, "mutating", "replicas", "*/scale", json!({})).await;
    assert_eq!(
        send(&other).await.unwrap().object.to_json()["spec"]["replicas"],
        0
    );
    assert_eq!(
        send(&scaling).await.unwrap().object.to_json()["spec"]["replicas"],
        2
    );
    for (resource, seen) in [
        ("replicasets/scale", "scale v1 Scale"),
        ("replicasets", "- v1 ReplicaSet"),
    ] {
        configure(http, "validating", "echo", resource, json!({})).await;
        let refusal = send(&scaling).await.unwrap_err().to_string();
        assert!(refusal.contains(seen), "{refusal}");
        check(http, "DELETE HOOKS/validatingwebhookconfigurations/echo => 200").await;
    }
    server.stop().await;
}

#[tokio::test]
async fn each_call_gets_its_whole_time_after_a_timeout() {
    let (server, http) = start().await;
    configure(
        http,
        "validating",
        "slow",
        "secrets",
        json!({"timeoutSeconds": 5}),
    )
    .await;
    configure(
        http,
        "validating",
        "hang",
        "configmaps",
        json!({"timeoutSeconds": 1}),
    )
    .await;
    check(
        http,
        r#"POST CORE/secrets {"metadata": {"name": "never-answered"}} => 500 deadline exceeded"#,
    )
    .await;
    let create = r#"POST CORE/secrets {"metadata": {"generateName": "s"}} => 201"#;
    // The calls stay open for as long as another webhook needs to time out.
    let delay = async {
        check(
            http,
            r#"POST CORE/configmaps {"metadata": {"name": "c"}} => 500 deadline exceeded"#,
        )
        .await;
        super::SLOW_MAY_ANSWER.add_permits(1);
    };
    tokio::join!(
        futures::future::join_all((0..12).map(|_| check(http, create))),
        delay
    );
    server.stop().await;
}
