//! The requests of informers, which Go programs get from client-go, and the answers that they need: the whole state and its
//! end, or pages of it; every later change; a regular end of the watch; and the error after which they have to list again.

use http::{Method, StatusCode};
use serde_json::{Value, json};

use crate::http::{Http, Lines};
use crate::server::TestServer;

const MAPS: &str = "/api/v1/namespaces/default/configmaps";

async fn create(http: Http, name: &str) {
    let map = json!({"metadata": {"name": name}});
    let created = http.put_json(Method::POST, MAPS, &map).await;
    assert_eq!(created.code, StatusCode::CREATED, "{}", created.text);
}

fn version(object: &Value) -> &str {
    object["metadata"]["resourceVersion"].as_str().expect("a version")
}

/// All that a watch tells until it ends: types and names, and the last version, from which the next watch goes on.
async fn told(http: Http, query: &str) -> (Vec<String>, String) {
    let mut watch = Lines::watch(http, &format!("{MAPS}?{query}&watch=true"), "*/*").await;
    let (mut events, mut last) = (Vec::new(), String::new());
    while let Some(event) = watch.next().await {
        let metadata = &event["object"]["metadata"];
        let name = metadata["name"].as_str().unwrap_or_default();
        let mark = &metadata["annotations"]["k8s.io/initial-events-end"];
        let mark = if mark == "true" {
            "end of what is there"
        } else {
            ""
        };
        events.push(format!(
            "{} {name}{mark}",
            event["type"].as_str().expect("a type")
        ));
        version(&event["object"]).clone_into(&mut last);
    }
    (events, last)
}

/// The way of client-go from 1.35 on.
#[tokio::test]
async fn an_informer_that_streams_its_list_misses_nothing_between_watches() {
    let server = TestServer::start().await;
    let http = server.http();
    create(http, "a").await;
    create(http, "b").await;
    let stream =
        "allowWatchBookmarks=true&resourceVersionMatch=NotOlderThan&sendInitialEvents=true&timeoutSeconds=1";
    let (events, last) = told(http, &format!("{stream}&resourceVersion=")).await;
    let initial = ["ADDED a", "ADDED b", "BOOKMARK end of what is there"];
    assert_eq!(events, initial);
    create(http, "c").await;
    let go_on = format!("allowWatchBookmarks=true&resourceVersion={last}&timeoutSeconds=1");
    let last_before_c = last;
    let (events, last) = told(http, &go_on).await;
    assert_eq!(events, ["ADDED c"]);
    // What happened before the question is told as well.
    let without = stream.replace("sendInitialEvents=true", "sendInitialEvents=false");
    let (events, _) = told(http, &format!("{without}&resourceVersion={last_before_c}")).await;
    assert_eq!(events, ["ADDED c"]);
    // After an error it asks for everything that is at least as new as what it has seen.
    let (events, _) = told(http, &format!("{stream}&resourceVersion={last}")).await;
    assert_eq!(events.len(), 4, "{events:?}");
    server.stop().await;
}

/// The older way, and that of clients whose first stream was refused.
#[tokio::test]
async fn an_informer_that_lists_in_pages_watches_from_the_first_one() {
    let server = TestServer::start().await;
    let http = server.http();
    for name in ["a", "b", "c"] {
        create(http, name).await;
    }
    let list = http
        .get(&format!("{MAPS}?limit=500&resourceVersion=0"))
        .await
        .json();
    assert_eq!(list["items"].as_array().map(Vec::len), Some(3));
    assert_eq!(list["metadata"]["continue"], Value::Null);

    let mut names = Vec::new();
    let mut page = http.get(&format!("{MAPS}?limit=2")).await.json();
    let first = version(&page).to_owned();
    create(http, "d").await;
    loop {
        let items = page["items"].as_array().expect("items").iter();
        names.extend(items.map(|item| item["metadata"]["name"].clone()));
        let Some(token) = page["metadata"]["continue"].as_str() else {
            break;
        };
        let query: String = form_urlencoded::Serializer::new(String::new())
            .append_pair("continue", token)
            .append_pair("limit", "2")
            .finish();
        page = http.get(&format!("{MAPS}?{query}")).await.json();
        assert_eq!(version(&page), first, "all pages belong to one list");
    }
    assert_eq!(names, ["a", "b", "c", "d"]);
    let go_on = format!("allowWatchBookmarks=true&resourceVersion={first}&timeoutSeconds=1");
    let (events, _) = told(http, &go_on).await;
    assert_eq!(events, ["ADDED d"], "once more, which an informer takes well");
    server.stop().await;
}

/// An informer lists again after this error. It gets the same one within a watch, as tests of slow readers show.
#[tokio::test]
async fn an_informer_that_is_too_far_behind_has_to_list_again() {
    let server = TestServer::start().await;
    let http = server.http();
    create(http, "a").await;
    let old = version(&http.get(MAPS).await.json()).to_owned();
    let filler = "x".repeat(900_000);
    for number in 0..40 {
        let map =
            json!({"metadata": {"name": "a"}, "data": {"number": number.to_string(), "filler": filler}});
        let written = http.put_json(Method::PUT, &format!("{MAPS}/a"), &map).await;
        assert_eq!(written.code, StatusCode::OK, "{}", written.text);
    }
    let watch = format!("{MAPS}?watch=true&allowWatchBookmarks=true&resourceVersion={old}");
    let refused = http.get(&watch).await;
    let status = refused.json();
    assert_eq!(
        (refused.code, &status["reason"], &status["code"]),
        (StatusCode::GONE, &json!("Expired"), &json!(410))
    );
    // First it asks for anything as new as what it knows, which is still possible.
    let list = http.get(&format!("{MAPS}?resourceVersion={old}")).await.json();
    assert_eq!(list["items"][0]["data"]["number"], "39");
    let again = format!("resourceVersion={}&timeoutSeconds=1", version(&list));
    assert_eq!(told(http, &again).await.0, [""; 0]);
    server.stop().await;
}
