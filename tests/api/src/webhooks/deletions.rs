//! The review of the deletions of controllers.

use super::*;

fn on_delete(version: &str, resource: &str) -> Value {
    json!({"rules": [{"operations": ["DELETE"], "apiGroups": ["*"], "apiVersions": [version], "resources": [resource]}]})
}

/// Runs a script, and waits until it has led to the removal of an object of the collection.
async fn removes(http: Http, collection: &str, script: &str) {
    let mut lines = Lines::watch(
        http,
        &expanded(&format!("{collection}?watch=1")),
        "application/json",
    )
    .await;
    lines.next().await.expect("an object exists");
    check(http, script).await;
    while lines.next().await.expect("the watch goes on")["type"] != "DELETED" {}
}

const SHOP: &str = r#"
POST /api/v1/namespaces {"metadata": {"name": "shop"}} => 201
POST /api/v1/namespaces/shop/secrets {"metadata": {"name": "a", "labels": {"app": "kept"}}} => 201
POST /api/v1/namespaces/shop/secrets {"metadata": {"name": "b"}} => 201
"#;

#[tokio::test]
async fn a_namespace_keeps_only_its_protected_objects_and_asks_again() {
    let (server, http) = start().await;
    configure(http, "validating", "protect", "", on_delete("*", "*")).await;
    check(http, SHOP).await;
    check(http, "DELETE /api/v1/namespaces/shop => 200").await;
    until(
        http,
        "/api/v1/namespaces",
        &["ContentDeletionFailed", "denied the request"],
    )
    .await;
    assert_eq!(count(http, "/api/v1/namespaces/shop/secrets").await, 1);
    let release = r#"MERGE /api/v1/namespaces/shop/secrets/a {"metadata": {"labels": null}} => 200"#;
    removes(http, "/api/v1/namespaces", release).await;
    server.stop().await;
}

/// In Kubernetes, the webhook's namespace stays: issue 46 of NetBird's operator.
#[tokio::test]
async fn a_dead_webhook_holds_back_all_namespaces_but_its_own() {
    let (server, http) = start().await;
    let mut dead = on_delete("*", "secrets");
    dead["clientConfig"] = json!({"service": {"namespace": "own", "name": "hook"}, "caBundle": "eA=="});
    configure(http, "validating", "dead", "", dead).await;
    check(http, SHOP).await;
    check(http, &SHOP.replace("shop", "own")).await;
    check(
        http,
        "DELETE /api/v1/namespaces/own/secrets/b => 500 failed calling",
    )
    .await;
    removes(http, "/api/v1/namespaces", "DELETE /api/v1/namespaces/own => 200").await;
    check(http, "DELETE /api/v1/namespaces/shop => 200").await;
    until(http, "/api/v1/namespaces", &["shop", "failed calling"]).await;
    server.stop().await;
}

#[tokio::test]
async fn an_owner_keeps_and_counts_a_pod_whose_deletion_is_refused() {
    let (server, http) = start().await;
    let set = |kind, name| workload(kind, name, 1, Value::Null);
    let scale_down = r#"MERGE PATH {"spec": {"replicas": 0}}"#;
    let one_replica = r#"{"status": {"replicas": 1}}"#;
    for (owner, path, change, user, after) in [
        (
            set("ReplicaSet", "a"),
            "APPS/replicasets/a",
            scale_down,
            "replicaset-controller",
            one_replica,
        ),
        (
            set("StatefulSet", "b"),
            "APPS/statefulsets/b",
            scale_down,
            "statefulset-controller",
            one_replica,
        ),
        (
            job("c"),
            "BATCH/jobs/c",
            r#"MERGE PATH {"spec": {"suspend": true}}"#,
            "job-controller",
            r#"{"status": {"active": 1}}"#,
        ),
        (
            set("ReplicaSet", "d"),
            "APPS/replicasets/d",
            "DELETE PATH?propagationPolicy=Foreground",
            "generic-garbage-collector",
            one_replica,
        ),
    ] {
        configure(http, "validating", "echo", "", on_delete("*", "pods")).await;
        server.create(owner).await;
        until(http, "CORE/pods", &[]).await;
        check(http, &format!("{} => 200", change.replace("PATH", path))).await;
        let seen = format!("DELETE pods - v1 - Pod system:serviceaccount:kube-system:{user}");
        until(http, "CORE/events", &["FailedDelete", &seen]).await;
        check(http, &format!("GET {path} => 200 {after}")).await;
        removes(
            http,
            "CORE/pods",
            "DELETE HOOKS/validatingwebhookconfigurations/echo => 200",
        )
        .await;
    }
    server.stop().await;
}

#[tokio::test]
async fn a_lost_pod_is_replaced_without_a_review_of_its_deletion() {
    let (server, http) = start().await;
    configure(http, "validating", "hang", "", on_delete("*", "pods")).await;
    server.create(workload("StatefulSet", "s", 1, Value::Null)).await;
    until(http, "CORE/pods", &[]).await;
    let lose = r#"MERGE CORE/pods/s-0/status {"status": {"phase": "Failed", "reason": "NodeLost"}} => 200"#;
    removes(http, "CORE/pods", lose).await;
    server.stop().await;
}

#[tokio::test]
async fn a_cron_job_does_not_replace_a_job_that_it_may_not_delete() {
    let (server, http) = start().await;
    configure(http, "validating", "echo", "", on_delete("*", "jobs")).await;
    let spec = json!({"schedule": "@every 1s", "concurrencyPolicy": "Replace", "jobTemplate": {"spec": job("")["spec"]}});
    server
        .create(json!({"apiVersion": "batch/v1", "kind": "CronJob", "metadata": {"name": "c"}, "spec": spec}))
        .await;
    until(http, "CORE/events", &["FailedDelete", "cronjob-controller"]).await;
    assert_eq!(count(http, "BATCH/jobs").await, 1);
    removes(
        http,
        "BATCH/jobs",
        "DELETE HOOKS/validatingwebhookconfigurations/echo => 200",
    )
    .await;
    server.stop().await;
}

#[tokio::test]
async fn the_garbage_collector_sends_a_custom_object_in_the_version_of_the_rule() {
    let (server, http) = start().await;
    define(http, "Namespaced", json!({"strategy": "None"})).await;
    configure(http, "validating", "echo", "", on_delete("v2", "widgets")).await;
    check(http, r#"POST V1 {IS_V1, "metadata": {"name": "w", "ownerReferences": [{"apiVersion": "v1", "kind": "Secret", "name": "gone", "uid": "1"}]}} => 201"#).await;
    until(http, "CORE/events", &["DELETE widgets - v2 - Widget"]).await;
    check(http, "GET V1/w => 200").await;
    server.stop().await;
}
