//! Kinds that Bosun does not have: programs that look for their objects find none, and nothing else goes wrong.

use bosun_proto::absent_kinds::ABSENT_KINDS;
use http::{Method, StatusCode};
use serde_json::{Value, json};

use crate::http::{Http, Lines};
use crate::server::TestServer;

const CLAIMS: &str = "/apis/resource.k8s.io/v1/namespaces/default/resourceclaims";

/// Code, reason, and what the details name.
async fn refused(http: Http, method: Method, path: &str, content_type: &str) -> (StatusCode, Value) {
    let answer = http
        .send(method, path, &[("content-type", content_type)], "{}")
        .await;
    let status = answer.json();
    let details = &status["details"];
    (
        answer.code,
        json!([
            status["reason"],
            details["group"],
            details["kind"],
            details["name"]
        ]),
    )
}

#[tokio::test]
async fn an_absent_kind_looks_like_one_without_objects() {
    let server = TestServer::start().await;
    let http = server.http();
    let list = http.get(&format!("{CLAIMS}?labelSelector=a%3Db&limit=500")).await;
    assert_eq!(list.code, StatusCode::OK);
    let list = list.json();
    assert_eq!(
        (&list["kind"], &list["apiVersion"], &list["items"]),
        (
            &json!("ResourceClaimList"),
            &json!("resource.k8s.io/v1"),
            &json!([])
        )
    );
    let deleted = http.send(Method::DELETE, CLAIMS, &[], "").await;
    assert_eq!(
        (deleted.code, &deleted.json()["status"]),
        (StatusCode::OK, &json!("Success"))
    );

    let one = format!("{CLAIMS}/x");
    let not_found = (
        StatusCode::NOT_FOUND,
        json!(["NotFound", "resource.k8s.io", "resourceclaims", "x"]),
    );
    for method in [Method::GET, Method::DELETE, Method::PUT, Method::PATCH] {
        let found = refused(http, method.clone(), &one, "application/merge-patch+json").await;
        assert_eq!(found, not_found, "{method}");
    }
    let created = refused(http, Method::POST, CLAIMS, "application/json").await;
    assert_eq!(created.0, StatusCode::METHOD_NOT_ALLOWED);
    let applied = refused(http, Method::PATCH, &one, "application/apply-patch+yaml").await;
    assert_eq!(applied.0, StatusCode::METHOD_NOT_ALLOWED);
    let told = http.send(Method::POST, CLAIMS, &[], "{}").await.json();
    let message = told["message"].as_str().unwrap_or_default();
    assert!(
        message.contains("ResourceClaim") && message.contains("nodeSelector"),
        "{message}"
    );

    // An informer begins with a list or, since client-go 1.35, with a watch that has to mark the end of what is there.
    let version = list["metadata"]["resourceVersion"].as_str().expect("a version");
    let quiet = format!("{CLAIMS}?watch=true&resourceVersion={version}&timeoutSeconds=1");
    assert_eq!(Lines::watch(http, &quiet, "*/*").await.next().await, None);
    let streamed = format!(
        "{CLAIMS}?watch=true&allowWatchBookmarks=true&sendInitialEvents=true&resourceVersionMatch=NotOlderThan&timeoutSeconds=1"
    );
    let mut watch = Lines::watch(http, &streamed, "*/*").await;
    let bookmark = watch.next().await.expect("a mark");
    let mark = &bookmark["object"]["metadata"]["annotations"]["k8s.io/initial-events-end"];
    assert_eq!((&bookmark["type"], mark), (&json!("BOOKMARK"), &json!("true")));
    assert_eq!(watch.next().await, None);
    server.stop().await;
}

/// `kubectl apply --prune` fails unless discovery has each kind that it looks through; `kubectl get all` asks for every kind of the
/// category `all`.
#[tokio::test]
async fn discovery_lists_absent_kinds_without_the_verb_create() {
    let server = TestServer::start().await;
    for absent in ABSENT_KINDS {
        let root = if absent.group.is_empty() { "api" } else { "apis" };
        let path = format!("/{root}/{}", absent.api_version());
        let listed = server.http().get(&path).await.json();
        let resources = listed["resources"].as_array().expect("resources");
        let resource = resources.iter().find(|resource| resource["kind"] == absent.kind);
        let resource = resource.unwrap_or_else(|| panic!("{path} has no {}", absent.kind));
        assert_eq!(
            (
                &resource["verbs"],
                &resource["categories"],
                &resource["namespaced"]
            ),
            (
                &json!(["delete", "deletecollection", "get", "list", "watch"]),
                &Value::Null,
                &json!(absent.namespaced)
            ),
        );
    }
    server.stop().await;
}
