//! Requests that come more than once: done once, and answered as the first time.

use bosun_proto::{Kind, Object, api, meta_v1};
use http::{Method, StatusCode};
use serde_json::json;
use tonic::{Code, Request};

use crate::server::{TestServer, idle_pod, names, object, soon, wire};

/// A request under an id.
fn under<T>(id: &str, message: T) -> Request<T> {
    let mut request = Request::new(message);
    let id = id.parse().expect("metadata");
    request.metadata_mut().insert("bosun-request-id", id);
    request
}

fn create(value: serde_json::Value) -> api::CreateRequest {
    api::CreateRequest {
        object: Some(object(value).to_wire()),
        dry_run: false,
    }
}

fn delete(name: &str) -> api::DeleteRequest {
    api::DeleteRequest {
        kind: wire(Kind::Pod),
        namespace: "default".into(),
        name: name.into(),
        options: Some(meta_v1::DeleteOptions::default()),
    }
}

const FIRST: &str = "01234567-89ab-cdef-0123-456789abcdef";
const SECOND: &str = "11234567-89ab-cdef-0123-456789abcdef";
const THIRD: &str = "21234567-89ab-cdef-0123-456789abcdef";
const FOURTH: &str = "31234567-89ab-cdef-0123-456789abcdef";
const FIFTH: &str = "41234567-89ab-cdef-0123-456789abcdef";

#[tokio::test]
async fn a_repeated_write_is_done_once_and_answered_as_the_first() {
    let server = TestServer::start().await;
    let mut objects = server.objects();
    let mut generated = idle_pod("");
    generated["metadata"] = json!({"generateName": "g-", "namespace": "default"});
    let mut uids = Vec::new();
    for _ in 0..3 {
        let answer = soon(objects.create(under(FIRST, create(generated.clone())))).await;
        let created = answer
            .expect("it is created")
            .into_inner()
            .object
            .and_then(Object::from_wire);
        uids.push(created.expect("an object").metadata().uid.clone());
    }
    assert_eq!((&uids[1], &uids[2]), (&uids[0], &uids[0]));
    let request = api::ListRequest {
        kind: wire(Kind::Pod),
        ..api::ListRequest::default()
    };
    let found = names(
        soon(objects.list(request))
            .await
            .expect("a list")
            .into_inner()
            .items,
    );
    assert_eq!(found.len(), 1, "{found:?}");

    // Created, deleted by somebody else, and the creation repeated: it was done, and is not done again.
    for _ in 0..2 {
        soon(objects.create(under(SECOND, create(idle_pod("p")))))
            .await
            .expect("it is created");
    }
    let status = soon(objects.create(create(idle_pod("p"))))
        .await
        .expect_err("another request");
    assert_eq!(status.code(), Code::AlreadyExists);
    for _ in 0..2 {
        let answer = soon(objects.delete(under(THIRD, delete("p")))).await;
        assert!(answer.expect("it is deleted").into_inner().gone);
    }
    soon(objects.create(under(SECOND, create(idle_pod("p")))))
        .await
        .expect("it was created");
    let status = soon(objects.delete(delete("p"))).await.expect_err("it is gone");
    assert_eq!(status.code(), Code::NotFound);

    for _ in 0..2 {
        let created = soon(objects.create(under("order 12", create(idle_pod("q"))))).await;
        created.expect("any short text is an id");
    }
    let status = soon(objects.create(under(&"x".repeat(257), create(idle_pod("r")))))
        .await
        .expect_err("it is too long");
    assert_eq!(status.code(), Code::InvalidArgument);
    server.stop().await;
}

/// What somebody else has changed since is not the answer to this request.
#[tokio::test]
async fn a_repeated_write_is_answered_with_what_it_made() {
    let server = TestServer::start().await;
    let mut objects = server.objects();
    soon(objects.create(create(idle_pod("r"))))
        .await
        .expect("it is created");
    let label = |value: &str| api::PatchRequest {
        kind: wire(Kind::Pod),
        namespace: "default".into(),
        name: "r".into(),
        r#type: api::patch_request::Type::Merge.into(),
        patch: format!(r#"{{"metadata": {{"labels": {{"a": "{value}"}}}}}}"#)
            .into_bytes()
            .into(),
        status: false,
        dry_run: false,
    };
    let mut answers = Vec::new();
    for (id, value) in [(FOURTH, "1"), (FIFTH, "2"), (FOURTH, "1")] {
        let answer = soon(objects.patch(under(id, label(value)))).await;
        let object = answer.expect("it is patched").into_inner().object;
        let metadata = object.and_then(Object::from_wire).expect("an object");
        let metadata = metadata.metadata();
        answers.push((metadata.labels["a"].clone(), metadata.resource_version.clone()));
    }
    assert_eq!(answers[0].0, "1");
    assert_ne!(answers[1], answers[0]);
    assert_eq!(answers[2], answers[0]);
    server.stop().await;
}

/// Lets alice do this with a resource of an API group in the namespace `default`.
async fn allow(server: &TestServer, verb: &str, group: &str, resource: &str) {
    let rbac = "rbac.authorization.k8s.io/v1";
    let metadata = json!({"name": verb, "namespace": "default"});
    for value in [
        json!({"apiVersion": rbac, "kind": "Role", "metadata": metadata,
            "rules": [{"apiGroups": [group], "resources": [resource], "verbs": [verb]}]}),
        json!({"apiVersion": rbac, "kind": "RoleBinding", "metadata": metadata,
            "roleRef": {"kind": "Role", "name": verb}, "subjects": [{"kind": "User", "name": "alice"}]}),
    ] {
        server.create(value).await;
    }
}

/// Somebody who may create Secrets, but not read them, got another person's Secret by the id of the request that had created it.
#[tokio::test]
async fn a_repeated_write_shows_nothing_that_its_sender_may_not_read() {
    let server = TestServer::start().await;
    allow(&server, "create", "", "secrets").await;
    let secret =
        json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "s"}, "data": {"key": "aGlkZGVu"}});
    let headers = [
        ("content-type", "application/json"),
        ("bosun-request-id", FIRST),
        ("impersonate-user", "alice"),
    ];
    let shows_data = async |headers: &[(&str, &str)]| {
        let path = "/api/v1/namespaces/default/secrets";
        let answer = server
            .http()
            .send(Method::POST, path, headers, secret.to_string())
            .await;
        assert_eq!(answer.code, StatusCode::CREATED, "{}", answer.text);
        let created = answer.json();
        assert_eq!(created["metadata"]["name"], "s");
        created["data"].is_object()
    };
    assert!(shows_data(&headers[..2]).await);
    assert!(!shows_data(&headers).await);
    // A list shows it, too.
    allow(&server, "list", "", "secrets").await;
    assert!(shows_data(&headers).await);
    server.stop().await;
}

/// A program that may scale a Deployment, but not read it, got the scale 1 if the leader had changed before the answer came.
#[tokio::test]
async fn a_repeated_change_of_the_scale_is_answered_with_the_scale() {
    let server = TestServer::start().await;
    allow(&server, "patch", "apps", "deployments/scale").await;
    let template = json!({
        "metadata": {"labels": {"app": "a"}},
        "spec": {"schedulerName": "nobody", "containers": [{"name": "c", "image": "i", "command": ["true"]}]},
    });
    server
        .create(json!({
            "apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "a", "namespace": "default"},
            "spec": {"replicas": 0, "selector": {"matchLabels": {"app": "a"}}, "template": template},
        }))
        .await;
    let headers = [
        ("content-type", "application/merge-patch+json"),
        ("bosun-request-id", FIRST),
        ("impersonate-user", "alice"),
    ];
    for _ in 0..2 {
        let path = "/apis/apps/v1/namespaces/default/deployments/a/scale";
        let answer = server
            .http()
            .send(Method::PATCH, path, &headers, r#"{"spec": {"replicas": 3}}"#)
            .await;
        assert_eq!(answer.json()["spec"]["replicas"], 3, "{}", answer.text);
    }
    server.stop().await;
}
