//! The Kubernetes API, many objects: discovery, lists, pages, tables, watches.

use http::{Method, StatusCode};
use serde_json::{Value, json};

use crate::http::{Http, Lines};
use crate::server::TestServer;

const MAPS: &str = "/api/v1/namespaces/default/configmaps";
const TABLE: &str = "application/json;as=Table;v=v1;g=meta.k8s.io,application/json";

async fn with_maps(names: &[&str]) -> (TestServer, Http) {
    let server = TestServer::start().await;
    let http = server.http();
    for name in names {
        create(http, name).await;
    }
    (server, http)
}

async fn create(http: Http, name: &str) {
    let map = json!({"metadata": {"name": name}});
    let created = http.put_json(Method::POST, MAPS, &map).await;
    assert_eq!(created.code, StatusCode::CREATED, "{}", created.text);
}

fn names(list: &Value) -> Vec<&str> {
    let items = list["items"].as_array().expect("a list has items");
    items
        .iter()
        .filter_map(|item| item["metadata"]["name"].as_str())
        .collect()
}

/// Kubernetes: "AggregatedDiscovery should support aggregated discovery interface", "... raw aggregated discovery endpoint Accept
/// headers", "Discovery should validate PreferredVersion for each APIGroup", "server version should find the server version".
#[tokio::test]
async fn everything_served_is_told_in_every_form() {
    let (server, http) = with_maps(&[]).await;
    for version in ["v2", "v2beta1"] {
        let accept = format!(
            "application/json;g=apidiscovery.k8s.io;v={version};as=APIGroupDiscoveryList,application/json"
        );
        let answer = http.send(Method::GET, "/apis", &[("accept", &accept)], "").await;
        let document = answer.json();
        assert_eq!(document["apiVersion"], format!("apidiscovery.k8s.io/{version}"));
        let batch = document["items"]
            .as_array()
            .into_iter()
            .flatten()
            .find(|group| group["metadata"]["name"] == "batch");
        let resources = &batch.expect("the group is told")["versions"][0]["resources"];
        let jobs = resources
            .as_array()
            .into_iter()
            .flatten()
            .find(|resource| resource["resource"] == "jobs");
        assert_eq!(jobs.expect("so is the kind")["responseKind"]["kind"], "Job");
        let tag = answer.headers["etag"].to_str().expect("a tag").to_owned();
        let again = http
            .send(
                Method::GET,
                "/apis",
                &[("accept", &accept), ("if-none-match", &tag)],
                "",
            )
            .await;
        assert_eq!((again.code, again.text.as_str()), (StatusCode::NOT_MODIFIED, ""));
    }
    let groups = http.get("/apis").await.json();
    for group in groups["groups"].as_array().expect("the older form has groups") {
        let preferred = &group["preferredVersion"];
        assert!(
            group["versions"]
                .as_array()
                .expect("versions")
                .contains(preferred)
        );
        let path = format!("/apis/{}", preferred["groupVersion"].as_str().expect("text"));
        assert_eq!(http.get(&path).await.json()["kind"], "APIResourceList");
    }
    let version = http.get("/version").await.json();
    for field in ["major", "minor"] {
        assert!(version[field].as_str().expect("text").parse::<u32>().is_ok());
    }
    assert_eq!(http.get("/readyz").await.text, "ok");
    server.stop().await;
}

/// Kubernetes: "Servers with support for API chunking should return chunks of results for list calls".
#[tokio::test]
async fn pages_are_parts_of_one_list() {
    let (server, http) = with_maps(&["a", "b", "c", "d", "e"]).await;
    let first = http.get(&format!("{MAPS}?limit=2")).await.json();
    assert_eq!(
        (names(&first), &first["metadata"]["remainingItemCount"]),
        (vec!["a", "b"], &3.into())
    );
    create(http, "bb").await;
    let token = first["metadata"]["continue"].as_str().expect("there is more");
    let token: String = form_urlencoded::byte_serialize(token.as_bytes()).collect();
    let second = http.get(&format!("{MAPS}?limit=9&continue={token}")).await.json();
    assert_eq!(names(&second), ["bb", "c", "d", "e"]);
    assert_eq!(
        first["metadata"]["resourceVersion"],
        second["metadata"]["resourceVersion"]
    );
    assert_eq!(second["metadata"].get("continue"), None);
    let exact = http
        .get(&format!("{MAPS}?resourceVersion=1&resourceVersionMatch=Exact"))
        .await;
    assert_eq!(
        (exact.code, &exact.json()["reason"]),
        (StatusCode::GONE, &"Expired".into())
    );
    server.stop().await;
}

#[tokio::test]
async fn tables_have_columns_and_rows_with_metadata() {
    let (server, http) = with_maps(&["a"]).await;
    let table = http
        .send(Method::GET, MAPS, &[("accept", TABLE)], "")
        .await
        .json();
    assert_eq!(
        (&table["kind"], &table["columnDefinitions"][0]["name"]),
        (&json!("Table"), &json!("Name"))
    );
    let row = &table["rows"][0];
    assert_eq!(
        (&row["cells"][0], &row["object"]["kind"]),
        (&json!("a"), &json!("PartialObjectMetadata"))
    );
    let mut watch = Lines::watch(http, &format!("{MAPS}?watch=true"), TABLE).await;
    let event = watch.next().await.expect("what is there");
    assert_eq!(event["object"]["columnDefinitions"][0]["name"], "Name");
    create(http, "b").await;
    let event = watch.next().await.expect("what is new");
    assert_eq!(
        event["object"]["columnDefinitions"],
        Value::Null,
        "columns come once"
    );
    assert_eq!(event["object"]["rows"][0]["cells"][0], "b");
    server.stop().await;
}

#[tokio::test]
async fn a_watch_tells_changes_from_a_version_on() {
    let (server, http) = with_maps(&["a"]).await;
    let list = http.get(MAPS).await.json();
    let version = list["metadata"]["resourceVersion"].as_str().expect("a version");
    let path = format!("{MAPS}?watch=1&resourceVersion={version}&fieldSelector=metadata.name%21%3Da");
    let mut watch = Lines::watch(http, &path, "application/json").await;
    create(http, "b").await;
    assert_eq!(watch.told().await, ("ADDED".into(), "b".into()));
    let headers = [("content-type", "application/merge-patch+json")];
    let path = format!("{MAPS}/b");
    http.send(Method::PATCH, &path, &headers, r#"{"data":{"a":"1"}}"#)
        .await;
    assert_eq!(watch.told().await, ("MODIFIED".into(), "b".into()));
    http.send(Method::DELETE, &path, &[], "").await;
    assert_eq!(watch.told().await, ("DELETED".into(), "b".into()));
    let short = format!("{MAPS}?watch=1&timeoutSeconds=1&resourceVersion={version}&labelSelector=none");
    assert_eq!(
        Lines::watch(http, &short, "*/*").await.next().await,
        None,
        "it ends when the client wants"
    );
    server.stop().await;
}

/// Go's informers ask like this and wait until the end of what is there is marked.
#[tokio::test]
async fn a_watch_marks_the_end_of_the_initial_events() {
    let (server, http) = with_maps(&["a", "b"]).await;
    let query =
        "watch=true&allowWatchBookmarks=true&sendInitialEvents=true&resourceVersionMatch=NotOlderThan";
    let mut watch = Lines::watch(http, &format!("{MAPS}?{query}&resourceVersion="), "*/*").await;
    assert_eq!(watch.told().await, ("ADDED".into(), "a".into()));
    assert_eq!(watch.told().await, ("ADDED".into(), "b".into()));
    let bookmark = watch.next().await.expect("the mark");
    assert_eq!(bookmark["type"], "BOOKMARK");
    let metadata = &bookmark["object"]["metadata"];
    assert_eq!(metadata["annotations"]["k8s.io/initial-events-end"], "true");
    create(http, "c").await;
    assert_eq!(watch.told().await, ("ADDED".into(), "c".into()));
    let refused = http
        .get(&format!("{MAPS}?watch=true&sendInitialEvents=true"))
        .await;
    assert_eq!(refused.code, StatusCode::UNPROCESSABLE_ENTITY, "never ignored");
    server.stop().await;
}
