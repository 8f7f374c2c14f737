//! What kubectl asks beyond objects, as it was recorded: so the wire is looked at where no kubectl is installed.

use http::{Method, StatusCode};
use serde_json::json;

use crate::server::TestServer;

#[tokio::test]
async fn questions_about_rights_are_answered() {
    let server = TestServer::start().await;
    let http = server.http();
    let ask = async |path: &str, question: serde_json::Value| {
        let answer = http.put_json(Method::POST, path, &question).await;
        assert_eq!(answer.code, StatusCode::CREATED, "{}", answer.text);
        answer.json()
    };
    // kubectl auth can-i create jobs
    let question = json!({
        "kind": "SelfSubjectAccessReview", "apiVersion": "authorization.k8s.io/v1", "metadata": {},
        "spec": {"resourceAttributes": {"namespace": "default", "verb": "create", "group": "batch", "resource": "jobs"}},
        "status": {"allowed": false},
    });
    let path = "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews";
    let answer = ask(path, question.clone()).await;
    assert_eq!(
        (&answer["status"]["allowed"], &answer["spec"]),
        (&json!(true), &question["spec"])
    );
    // kubectl auth can-i --list
    let question = json!({
        "kind": "SelfSubjectRulesReview", "apiVersion": "authorization.k8s.io/v1", "metadata": {},
        "spec": {"namespace": "default"}, "status": {"resourceRules": null, "nonResourceRules": null, "incomplete": false},
    });
    let answer = ask("/apis/authorization.k8s.io/v1/selfsubjectrulesreviews", question).await;
    assert_eq!(answer["status"]["resourceRules"][0]["verbs"], json!(["*"]));
    // kubectl auth whoami
    let question = json!({"kind": "SelfSubjectReview", "apiVersion": "authentication.k8s.io/v1", "metadata": {}, "status": {"userInfo": {}}});
    let answer = ask("/apis/authentication.k8s.io/v1/selfsubjectreviews", question).await;
    assert_eq!(answer["status"]["userInfo"]["username"], "bosun:owner");
    server.stop().await;
}

#[tokio::test]
async fn the_schema_is_there_for_explain() {
    let server = TestServer::start().await;
    let http = server.http();
    // kubectl explain replicasets.spec
    let paths = http.get("/openapi/v3").await.json();
    let path = paths["paths"]["apis/apps/v1"]["serverRelativeURL"]
        .as_str()
        .expect("where the schema of the group is");
    let schema = http.get(path).await.json();
    let kinds = schema["components"]["schemas"].as_object().expect("schemas");
    let set = kinds
        .iter()
        .find(|(name, _)| name.ends_with(".ReplicaSetSpec"))
        .expect("a schema for each message");
    assert_eq!(set.1["properties"]["replicas"]["type"], "integer");
    server.stop().await;
}

/// kubectl apply -f -, with another image for the second container.
#[tokio::test]
async fn a_strategic_patch_keeps_the_order_it_names() {
    let server = TestServer::start().await;
    let http = server.http();
    let container = |name: &str| json!({"name": name, "image": "old", "command": ["true"]});
    let template = json!({
        "metadata": {"labels": {"app": "a"}},
        "spec": {"schedulerName": "nobody", "containers": [container("first"), container("second")]},
    });
    server
        .create(json!({
            "apiVersion": "apps/v1", "kind": "ReplicaSet", "metadata": {"name": "a", "namespace": "default"},
            "spec": {"replicas": 0, "selector": {"matchLabels": {"app": "a"}}, "template": template},
        }))
        .await;
    let patch = json!({"spec": {"template": {"spec": {
        "$setElementOrder/containers": [{"name": "first"}, {"name": "second"}],
        "containers": [{"name": "second", "image": "new"}],
    }}}});
    let headers = [("content-type", "application/strategic-merge-patch+json")];
    let path = "/apis/apps/v1/namespaces/default/replicasets/a?fieldManager=kubectl-client-side-apply&fieldValidation=Strict";
    let patched = http.send(Method::PATCH, path, &headers, patch.to_string()).await;
    let containers = &patched.json()["spec"]["template"]["spec"]["containers"];
    let told = |place: usize| {
        (
            containers[place]["name"].clone(),
            containers[place]["image"].clone(),
        )
    };
    assert_eq!(told(0), (json!("first"), json!("old")), "{}", patched.text);
    assert_eq!(told(1), (json!("second"), json!("new")));
    server.stop().await;
}
