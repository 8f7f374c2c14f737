//! The review of the objects that controllers create.

use super::*;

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
async fn a_changed_pod_gets_a_token_only_if_the_webhook_names_its_account() {
    let (server, http) = start().await;
    configure(http, "mutating", "patch", "pods", json!({})).await;
    check(
        http,
        r#"POST CORE/serviceaccounts {"metadata": {"name": "robot"}} => 201"#,
    )
    .await;
    for (name, operation, has_token) in [
        ("named", add("/spec/serviceAccountName", json!("robot")), true),
        ("injected", add("/spec/volumes/-", json!({"name": "v"})), false),
    ] {
        let set = workload("ReplicaSet", name, 1, operation);
        let mut bare = idle_pod(&format!("bare-{name}"));
        bare["metadata"]["annotations"] = set["metadata"]["annotations"].clone();
        server.create(bare).await;
        server.create(set).await;
        for part in [format!("bare-{name}"), format!(r#""app":"{name}""#)] {
            let pod = until(http, "CORE/pods", &[&part]).await;
            assert_eq!(
                pod["spec"].to_string().contains("kube-api-access-"),
                has_token,
                "{pod}"
            );
            assert_eq!(
                pod["spec"]["automountServiceAccountToken"].is_null(),
                has_token,
                "{pod}"
            );
        }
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

#[tokio::test]
async fn the_namespace_judges_a_pod_as_the_mutating_webhooks_leave_it() {
    let (server, http) = start().await;
    let of_mended = json!({"objectSelector": {"matchLabels": {"app": "mended"}}});
    configure(http, "mutating", "patch", "pods", of_mended).await;
    check(http, r#"MERGE CORE {"metadata": {"labels": {"pod-security.kubernetes.io/enforce": "baseline"}}} => 200
        POST CORE/limitranges {"metadata": {"name": "l"}, "spec": {"limits": [{"type": "Container", "default": {"memory": "1Mi"}}]}} => 201
        POST CORE/resourcequotas {"metadata": {"name": "q"}, "spec": {"hard": {"requests.cpu": "1"}}} => 201"#).await;
    let spec = |requests: Value| {
        let mut spec = idle_pod("")["spec"].take();
        spec["containers"][0]["resources"] = json!({"requests": requests});
        spec
    };
    let good = spec(json!({"cpu": "10m"}));
    let mut insecure = good.clone();
    insecure["hostPID"] = true.into();
    for (name, asked, reason) in [
        // Only the first pod fits as the template has it.
        ("whole-quota", spec(json!({"cpu": "1"})), "exceeded quota"),
        ("beyond-quota", spec(json!({"cpu": "2"})), "exceeded quota"),
        ("insecure", insecure, "baseline"),
        ("no-request", spec(json!({})), "must specify"),
        (
            "beyond-default",
            spec(json!({"cpu": "10m", "memory": "2Mi"})),
            "LimitRange",
        ),
    ] {
        for (app, expected) in [("mended", r#""fullyLabeledReplicas":2"#), ("plain", reason)] {
            let name = format!("{app}-{name}");
            let mut set = workload("ReplicaSet", app, 2, add("/spec", good.clone()));
            set["metadata"]["name"] = name.as_str().into();
            set["spec"]["template"]["spec"] = asked.clone();
            server.create(set).await;
            until(http, "APPS/replicasets", &[&name, expected]).await;
        }
        check(http, &format!("DELETE APPS/replicasets/plain-{name} => 200")).await;
    }
    assert_eq!(count(http, "CORE/pods").await, 10);
    server.stop().await;
}
