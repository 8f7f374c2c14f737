//! Custom resources in the Kubernetes API: paths, roles, lists, watches, discovery and OpenAPI.

use bosun_proto::openapi_v2;
use http::Method;
use http_body_util::BodyExt;
use prost::Message;
use serde_json::{Value, json};

use crate::http::{Http, Lines};
use crate::server::{TestServer, soon};

/// Abbreviations in scripts.
const WORDS: [(&str, &str); 6] = [
    (
        "DEFINITIONS",
        "/apis/apiextensions.k8s.io/v1/customresourcedefinitions",
    ),
    ("IS_V1", r#""apiVersion": "a.example/v1", "kind": "Widget""#),
    ("IS_V2", r#""apiVersion": "a.example/v2", "kind": "Widget""#),
    ("V1", "/apis/a.example/v1/namespaces/default/widgets"),
    ("V2", "/apis/a.example/v2/namespaces/default/widgets"),
    ("RBAC", "/apis/rbac.authorization.k8s.io/v1/namespaces/default"),
];

fn expanded(text: &str) -> String {
    WORDS.iter().fold(text.to_owned(), |text, (word, meaning)| {
        text.replace(word, meaning)
    })
}

/// Runs lines of `VERB PATH [BODY] => CODE [EXPECTED]`. The response must contain what is expected: JSON, or a text in its message
/// or warnings.
pub(crate) async fn check(http: Http, script: &str) {
    for line in expanded(script).trim().lines() {
        let (request, expected) = line.trim().split_once(" => ").expect("an arrow");
        let words: Vec<&str> = request.splitn(3, ' ').collect();
        let (method, header) = match words[0] {
            "MERGE" => ("PATCH", ("content-type", "application/merge-patch+json")),
            "PATCH" => ("PATCH", ("content-type", "application/json-patch+json")),
            "STRATEGIC" => (
                "PATCH",
                ("content-type", "application/strategic-merge-patch+json"),
            ),
            "APPLY" => ("PATCH", ("content-type", "application/apply-patch+yaml")),
            verb => match verb.split_once(':') {
                Some((method, "table")) => {
                    (method, ("accept", "application/json;as=Table;v=v1;g=meta.k8s.io"))
                }
                Some((method, user)) => (method, ("impersonate-user", user)),
                None => (verb, ("content-type", "application/json")),
            },
        };
        let body = words.get(2).unwrap_or(&"").replace("\\n", "\n");
        // Like clients of Kubernetes, this one repeats a request if the server asks for that, as it does during an election.
        let answer = soon(async {
            loop {
                let method = method.parse().expect("a method");
                let answer = http.send(method, words[1], &[header], body.clone()).await;
                if !answer.headers.contains_key("retry-after") {
                    break answer;
                }
            }
        })
        .await;
        let (code, expected) = expected.split_once(' ').unwrap_or((expected, ""));
        let fits = if expected.starts_with('{') {
            contains(&answer.json(), &serde_json::from_str(expected).expect("JSON"))
        } else {
            let texts = format!("{} {:?}", answer.json()["message"], answer.headers);
            texts.replace('\\', "").contains(expected)
        };
        assert!(fits && answer.code.as_str() == code, "{line}\n{answer:?}");
    }
}

/// Objects may have more fields than expected. `null` stands for an absent field.
fn contains(found: &Value, expected: &Value) -> bool {
    match (found, expected) {
        (_, Value::Object(fields)) => fields.iter().all(|(name, field)| contains(&found[name], field)),
        (Value::Array(found), Value::Array(items)) => {
            found.len() == items.len() && found.iter().zip(items).all(|(found, item)| contains(found, item))
        }
        _ => found == expected,
    }
}

/// Defines Widgets. The number in their spec is `size` in v1, which is stored, and `count` in v2.
pub(crate) async fn define(http: Http, scope: &str, conversion: Value) {
    let version = |name: &str, number: &str| {
        let path = format!(".spec.{number}");
        json!({
            "name": name, "served": true, "storage": name == "v1", "deprecated": name == "v1",
            "schema": {"openAPIV3Schema": {"type": "object", "properties": {
                "spec": {"type": "object", "properties": {number: {"type": "integer"}, "color": {"type": "string"}}},
                "status": {"type": "object", "properties": {"ready": {"type": "integer"}}},
            }}},
            "subresources": {"status": {}, "scale": {"specReplicasPath": path, "statusReplicasPath": ".status.ready"}},
            "additionalPrinterColumns": [{"name": "Number", "type": "integer", "jsonPath": path}],
            "selectableFields": [{"jsonPath": path}, {"jsonPath": ".spec.color"}],
        })
    };
    let definition = json!({"metadata": {"name": "widgets.a.example"}, "spec": {
        "group": "a.example", "scope": scope, "conversion": conversion,
        "names": {"plural": "widgets", "kind": "Widget", "listKind": "Widgets", "shortNames": ["wi"]},
        "versions": [version("v1", "size"), version("v2", "count")],
    }});
    // No script: a caBundle may contain its abbreviations.
    let answer = http
        .put_json(Method::POST, &expanded("DEFINITIONS"), &definition)
        .await;
    assert_eq!(answer.code, 201, "{answer:?}");
}

pub(crate) async fn watch(http: Http, path: &str) -> Lines {
    Lines::watch(http, &expanded(path), "application/json").await
}

const VERBS: &str = r#"
POST V1 {IS_V1, "metadata": {"name": "a"}, "spec": {"size": 1, "x": 1}} => 201 unknown field "spec.x"
POST V1?fieldValidation=Strict {IS_V1, "metadata": {"name": "b", "x": 1}} => 400 unknown field "metadata.x"
POST V1 {IS_V2, "metadata": {"name": "b"}} => 400 apiVersion
POST V1 {IS_V1, "metadata": {"name": "b", "namespace": "kube-system"}} => 400 metadata.namespace
POST /apis/a.example/v1/widgets {IS_V1, "metadata": {"name": "b", "namespace": "default"}} => 404
GET V1/a => 200 a.example/v1 Widget is deprecated
GET V1/b => 404 widgets.a.example "b" not found
GET V2/a => 200 {IS_V2, "spec": {"size": null}}
GET /apis/a.example/v3/widgets => 404
GET /apis/a.example/v1/widgets => 200 {"kind": "Widgets", "items": [{IS_V1, "spec": {"size": 1, "x": null}}]}
GET:table V1 => 200 {"columnDefinitions": [{"name": "Name"}, {"type": "integer"}], "rows": [{"cells": ["a", 1]}]}
STRATEGIC V1/a {} => 415
MERGE V1/a {"apiVersion": "a.example/v2"} => 400
MERGE V1/a?fieldValidation=Strict {"x": 1} => 422
MERGE V1/a/status {"spec": {"size": 9}, "status": {"ready": 1}} => 200 {"spec": {"size": 1}, "status": {"ready": 1}}
PUT V1/a/scale {"metadata": {"name": "a"}, "spec": {"replicas": 3}} => 200 {"spec": {"replicas": 3}, "status": {"replicas": 1}}
PUT V1/a/scale {"metadata": {"name": "a", "resourceVersion": "1"}, "spec": {"replicas": 4}} => 409
APPLY V1/a/scale?fieldManager=m&force=true {"spec": {"replicas": 5}} => 200 {"spec": {"replicas": 5}}
APPLY V1/b?fieldManager=m spec:\n  size: 1\n  size: 2\n  color: a => 400 line 3: key "size" already set in map
APPLY V2/b?fieldManager=m {IS_V2, "metadata": {"name": "b"}, "spec": {"count": 2, "color": "red"}} => 201 {IS_V2, "spec": {"count": null}}
PATCH DEFINITIONS/widgets.a.example [{"op": "add", "path": "/spec/versions/0/schema/openAPIV3Schema/properties/spec/properties/color/default", "value": "blue"}] => 200
GET V1?fieldSelector=spec.color%3Dblue => 200 {"items": [{"spec": {"size": 5, "color": "blue"}}]}
GET V1?fieldSelector=spec.color%3Dred&limit=1 => 200 {"items": [{"metadata": {"name": "b"}}]}
GET V1?fieldSelector=spec.color!%3Dgreen&limit=1 => 200 {"items": [{"metadata": {"name": "a"}}]}
GET V1?fieldSelector=spec.count%3D1 => 400 spec.size
DELETE /apis/a.example/v1/widgets => 404
DELETE V1?fieldSelector=spec.color%3Dblue => 200
DELETE V2/b => 200 {"details": {"group": "a.example", "kind": "widgets", "name": "b"}}
GET V1 => 200 {"items": []}
POST:table /apis/authorization.k8s.io/v1/selfsubjectaccessreviews {} => 406
"#;

#[tokio::test]
async fn custom_objects_have_all_verbs_in_each_version() {
    let server = TestServer::start().await;
    define(server.http(), "Namespaced", Value::Null).await;
    check(server.http(), VERBS).await;
    server.stop().await;
}

const ROLE: &str = r#"
POST RBAC/roles {"metadata": {"name": "r"}, "rules": [{"apiGroups": ["a.example"], "resources": ["widgets"], "verbs": ["*"]}]} => 201
POST RBAC/rolebindings {"metadata": {"name": "r"}, "roleRef": {"kind": "Role", "name": "r"}, "subjects": [{"kind": "User", "name": "alice"}]} => 201
GET:alice /apis/a.example/v1/widgets => 403
GET:alice /apis/b.example/v1/widgets => 404
"#;

#[tokio::test]
async fn a_role_reaches_only_the_custom_objects_of_its_namespace() {
    let namespaced = r#"POST:alice V1 {IS_V1, "metadata": {"name": "a"}} => 201
        GET:alice V1/a/status => 403
        GET:bob V1/a => 403"#;
    let of_cluster = r#"POST /apis/a.example/v1/widgets {IS_V1, "metadata": {"name": "a", "namespace": "x"}} => 201 {"metadata": {"namespace": null}}
        GET:alice V1 => 404
        GET:alice V1/a => 404
        DELETE /apis/a.example/v1/widgets => 200
        GET /apis/a.example/v1/widgets/a => 404"#;
    for (scope, script) in [("Namespaced", namespaced), ("Cluster", of_cluster)] {
        let server = TestServer::start().await;
        define(server.http(), scope, Value::Null).await;
        check(server.http(), ROLE).await;
        check(server.http(), script).await;
        server.stop().await;
    }
}

#[tokio::test]
async fn pages_reach_custom_objects_that_the_first_page_has_not_counted() {
    let server = TestServer::start().await;
    let http = server.http();
    define(http, "Namespaced", Value::Null).await;
    let create = |name: &str| format!(r#"POST V1 {{IS_V1, "metadata": {{"name": "{name}"}}}} => 201"#);
    check(http, &create("a")).await;
    let mut token = String::new();
    for (name, next) in [("a", Some("b")), ("b", Some("c")), ("c", None)] {
        check(http, &next.map(create).unwrap_or_default()).await;
        let page = http
            .get(&expanded(&format!("V2?limit=1&continue={token}")))
            .await
            .json();
        assert_eq!(page["items"][0]["metadata"]["name"], name);
        token = page["metadata"]["continue"].as_str().unwrap_or_default().into();
        assert_eq!(token.is_empty(), next.is_none());
    }
    // A selection by content reads more objects than its page has.
    for name in ["a", "b", "c"] {
        let path = format!("V2?fieldSelector=spec.color!%3Dred&limit=1&continue={token}");
        let page = http.get(&expanded(&path)).await.json();
        assert_eq!(page["items"][0]["metadata"]["name"], name);
        token = page["metadata"]["continue"].as_str().unwrap_or_default().into();
    }
    assert_eq!(token, "");
    server.stop().await;
}

/// Kubernetes left such watches open and silent: its issues 71138 and 74105.
#[tokio::test]
async fn a_watch_ends_when_its_definition_changes_and_after_the_last_deletion() {
    let server = TestServer::start().await;
    let http = server.http();
    define(http, "Namespaced", Value::Null).await;
    check(http, r#"POST V1 {IS_V1, "metadata": {"name": "a"}} => 201"#).await;
    for (change, events) in [
        (
            r#"MERGE DEFINITIONS/widgets.a.example {"spec": {"names": {"shortNames": ["w"]}}} => 200"#,
            &[][..],
        ),
        ("DELETE DEFINITIONS/widgets.a.example => 200", &["DELETED"][..]),
    ] {
        let mut lines = watch(http, "V2?watch=1").await;
        assert_eq!(lines.told().await.0, "ADDED");
        check(http, change).await;
        for event in events {
            assert_eq!(lines.told().await.0, *event);
        }
        assert_eq!(lines.next().await, None);
    }
    check(http, "GET V1 => 404\nGET /apis/a.example => 404").await;
    server.stop().await;
}

const DESCRIPTIONS: &str = r##"
GET /apis/a.example => 200 {"versions": [{"version": "v2"}, {"version": "v1"}], "preferredVersion": {"version": "v2"}}
GET /apis/a.example/v1 => 200 {"resources": [{"shortNames": ["wi"]}, {"name": "widgets/status"}, {"kind": "Scale"}]}
GET /openapi/v3/apis/a.example/v2 => 200 {"components": {"schemas": {"example.a.v2.Widgets": {"type": "object"}, "io.k8s.apimachinery.pkg.apis.meta.v1.ObjectMeta": {"type": "object"}}}}
PATCH DEFINITIONS/widgets.a.example [{"op": "replace", "path": "/spec/versions/1/served", "value": false}] => 200
GET V2 => 404
GET /openapi/v3/apis/a.example/v2 => 404
GET /openapi/v2 => 200 {"definitions": {"example.a.v2.Widget": null, "example.a.v1.Widgets": {"properties": {"items": {"items": {"$ref": "#/definitions/example.a.v1.Widget"}}}}}}
"##;

#[tokio::test]
async fn discovery_and_openapi_follow_the_definitions() {
    let server = TestServer::start().await;
    let http = server.http();
    define(http, "Namespaced", Value::Null).await;
    // A custom kind must not take a name such as `deployments` from a built-in kind.
    let groups = http.get("/apis").await.json()["groups"].take();
    assert_eq!(groups.as_array().unwrap().last().unwrap()["name"], "a.example");
    let url = async || http.get("/openapi/v3").await.json()["paths"]["apis/a.example/v1"].take();
    let before = url().await;
    check(http, DESCRIPTIONS).await;
    assert_ne!(url().await, before);
    let accept = [(
        "accept",
        "application/com.github.proto-openapi.spec.v2@v1.0+protobuf",
    )];
    let binary = http.open(Method::GET, "/openapi/v2", &accept, "").await;
    let binary = soon(binary.into_body().collect()).await.unwrap().to_bytes();
    let schemas = openapi_v2::Document::decode(binary)
        .unwrap()
        .definitions
        .unwrap()
        .schemas;
    for name in ["example.a.v1.Widget", "io.k8s.api.batch.v1.Job"] {
        assert!(schemas.iter().any(|schema| schema.name == name), "{name}");
    }
    server.stop().await;
}
