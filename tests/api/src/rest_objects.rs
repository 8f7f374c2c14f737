//! The Kubernetes API, objects: what clients other than ours send, and what they need back.

use bosun_proto::runtime::{TypeMeta, Unknown};
use bosun_proto::{Object, Resource};
use http::{Method, StatusCode};
use prost::Message;
use serde_json::{Value, json};

use crate::agents::{Agent, NODE};
use crate::server::{TestServer, idle_pod, job, object};

const CONFIG_MAPS: &str = "/api/v1/namespaces/default/configmaps";
const PODS: &str = "/api/v1/namespaces/default/pods";

fn config_map(name: &str) -> Value {
    json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}, "data": {"a": "1"}})
}

#[tokio::test]
async fn an_object_is_created_read_replaced_patched_and_deleted() {
    let server = TestServer::start().await;
    let http = server.http();
    let created = http.put_json(Method::POST, CONFIG_MAPS, &config_map("x")).await;
    assert_eq!(created.code, StatusCode::CREATED, "{}", created.text);
    let again = http.put_json(Method::POST, CONFIG_MAPS, &config_map("x")).await;
    assert_eq!(
        (again.code, &again.json()["reason"]),
        (StatusCode::CONFLICT, &json!("AlreadyExists"))
    );

    let path = format!("{CONFIG_MAPS}/x");
    let mut changed = http.get(&path).await.json();
    changed["data"]["b"] = "2".into();
    let replaced = http.put_json(Method::PUT, &path, &changed).await;
    assert_eq!(replaced.json()["data"], json!({"a": "1", "b": "2"}));
    let stale = http.put_json(Method::PUT, &path, &changed).await;
    assert_eq!(
        (stale.code, &stale.json()["reason"]),
        (StatusCode::CONFLICT, &json!("Conflict"))
    );

    for (content_type, patch) in [
        ("application/merge-patch+json", json!({"data": {"a": null}})),
        (
            "application/json-patch+json",
            json!([{"op": "add", "path": "/data/c", "value": "3"}]),
        ),
    ] {
        let headers = [("content-type", content_type)];
        let patched = http.send(Method::PATCH, &path, &headers, patch.to_string()).await;
        assert_eq!(patched.code, StatusCode::OK, "{}", patched.text);
    }
    let found = http.get(&path).await.json();
    assert_eq!(found["data"], json!({"b": "2", "c": "3"}));

    let deleted = http.send(Method::DELETE, &path, &[], "").await.json();
    assert_eq!(
        (&deleted["status"], &deleted["details"]["uid"]),
        (&json!("Success"), &found["metadata"]["uid"])
    );
    let gone = http.get(&path).await;
    assert_eq!(gone.code, StatusCode::NOT_FOUND);
    let status = gone.json();
    assert_eq!(status["message"], "configmaps \"x\" not found");
    assert_eq!(
        (&status["kind"], &status["code"], &status["details"]["name"]),
        (&json!("Status"), &json!(404), &json!("x"))
    );
    server.stop().await;
}

/// Newer kubectl and all typed Go clients send this form, and do not fall back to another.
#[tokio::test]
async fn binary_bodies_are_read() {
    let server = TestServer::start().await;
    let envelope = |api_version: &str, kind: &str, raw: Vec<u8>| {
        let envelope = Unknown {
            type_meta: Some(TypeMeta {
                api_version: api_version.into(),
                kind: kind.into(),
            }),
            raw: raw.into(),
            ..Unknown::default()
        };
        [b"k8s\0", envelope.encode_to_vec().as_slice()].concat()
    };
    let headers = [
        ("content-type", "application/vnd.kubernetes.protobuf"),
        ("accept", "application/vnd.kubernetes.protobuf,application/json"),
    ];
    let jobs = "/apis/batch/v1/namespaces/default/jobs";
    let content = envelope("batch/v1", "Job", object(job("binary")).to_kubernetes_bytes());
    let created = server.http().send(Method::POST, jobs, &headers, content).await;
    assert_eq!(created.code, StatusCode::CREATED, "{}", created.text);
    let (created, _) = Object::from_json(created.json()).expect("a Job");
    assert_eq!(created.metadata().name, "binary");

    let options = bosun_proto::meta_v1::DeleteOptions {
        dry_run: vec!["All".into()],
        ..Default::default()
    };
    let path = format!("{jobs}/binary");
    let content = envelope("v1", "DeleteOptions", options.encode_to_vec());
    let deleted = server.http().send(Method::DELETE, &path, &headers, content).await;
    assert_eq!(deleted.code, StatusCode::OK, "{}", deleted.text);
    assert_eq!(
        server.http().get(&path).await.code,
        StatusCode::OK,
        "a dry run deletes nothing"
    );
    server.stop().await;
}

/// Kubernetes: "FieldValidation should detect unknown and duplicate fields of a typed object", "... unknown metadata fields of a
/// typed object".
#[tokio::test]
async fn unknown_and_duplicate_fields_are_ignored_told_or_refused() {
    let server = TestServer::start().await;
    let text = r#"{"metadata":{"name":"x","unknownMeta":1},"data":{"a":"1"},"foo":"a","data":{"a":"2"}}"#;
    let headers = [("content-type", "application/json")];
    let send = async |level: &str| {
        let path = format!("{CONFIG_MAPS}?dryRun=All&fieldValidation={level}");
        server.http().send(Method::POST, &path, &headers, text).await
    };
    let ignored = send("Ignore").await;
    assert_eq!(
        (ignored.code, ignored.headers.get("warning")),
        (StatusCode::CREATED, None)
    );
    let warned = send("Warn").await;
    let warnings: Vec<_> = warned.headers.get_all("warning").iter().collect();
    assert_eq!((warned.code, warnings.len()), (StatusCode::CREATED, 3));
    assert_eq!(warnings[0], r#"299 - "unknown field \"foo\"""#);
    let refused = send("Strict").await;
    assert_eq!(refused.code, StatusCode::BAD_REQUEST);
    let message = refused.json()["message"].as_str().unwrap_or_default().to_owned();
    assert!(message.starts_with("strict decoding error: "), "{message}");
    for part in [
        "unknown field \"metadata.unknownMeta\"",
        "duplicate field \"data\"",
    ] {
        assert!(message.contains(part), "{message}");
    }
    server.stop().await;
}

#[tokio::test]
async fn a_patch_takes_neither_force_nor_strict_duplicates() {
    let server = TestServer::start().await;
    let http = server.http();
    http.put_json(Method::POST, CONFIG_MAPS, &json!({"metadata": {"name": "x"}}))
        .await;
    let headers = [("content-type", "application/merge-patch+json")];
    for (query, code, warnings) in [
        ("force=true", 422, 0),
        ("fieldValidation=Strict", 422, 0),
        ("fieldValidation=Warn", 200, 1),
    ] {
        let path = format!("{CONFIG_MAPS}/x?{query}");
        let answer = http
            .send(
                Method::PATCH,
                &path,
                &headers,
                r#"{"data": {"a": "1", "a": "2"}}"#,
            )
            .await;
        let found = answer.headers.get_all("warning").iter().count();
        assert_eq!((answer.code.as_u16(), found), (code, warnings), "{query}");
    }
    server.stop().await;
}

/// Method, path, a header, content; code and reason of the answer.
const REFUSED: [(&str, &str, Header, &str, u16, &str); 15] = [
    ("GET", "/nothing", JSON, "", 404, "NotFound"),
    ("GET", "/api/v1/namespaces/a/things", JSON, "", 404, "NotFound"),
    ("PUT", CONFIG_MAPS, JSON, "{}", 405, "MethodNotAllowed"),
    (
        "GET",
        "/apis/resource.k8s.io/v1/namespaces/a/resourceclaims/x",
        JSON,
        "",
        404,
        "NotFound",
    ),
    (
        "POST",
        "/apis/resource.k8s.io/v1/namespaces/a/resourceclaims",
        JSON,
        "{}",
        405,
        "MethodNotAllowed",
    ),
    ("POST", CONFIG_MAPS, JSON, "{", 400, "BadRequest"),
    (
        "POST",
        CONFIG_MAPS,
        JSON,
        r#"{"metadata":{"name":"A_"}}"#,
        422,
        "Invalid",
    ),
    (
        "POST",
        CONFIG_MAPS,
        JSON,
        r#"{"metadata":{"namespace":"b"}}"#,
        400,
        "BadRequest",
    ),
    (
        "POST",
        CONFIG_MAPS,
        ("content-type", "text/plain"),
        "{}",
        415,
        "UnsupportedMediaType",
    ),
    (
        "GET",
        CONFIG_MAPS,
        ("accept", "text/html"),
        "",
        406,
        "NotAcceptable",
    ),
    (
        "GET",
        "/api/v1/configmaps?fieldSelector=spec.x%3D1",
        JSON,
        "",
        400,
        "BadRequest",
    ),
    (
        "GET",
        "/api/v1/configmaps?labelSelector=a%20b",
        JSON,
        "",
        400,
        "BadRequest",
    ),
    (
        "GET",
        "/api/v1/configmaps?continue=made-up",
        JSON,
        "",
        400,
        "BadRequest",
    ),
    (
        "GET",
        "/api/v1/configmaps?limit=many",
        JSON,
        "",
        400,
        "BadRequest",
    ),
    (
        "GET",
        CONFIG_MAPS,
        ("sec-fetch-site", "cross-site"),
        "",
        403,
        "Forbidden",
    ),
];
type Header = (&'static str, &'static str);
const JSON: Header = ("content-type", "application/json");

#[tokio::test]
async fn what_is_asked_in_the_wrong_way_is_told_as_kubernetes_tells_it() {
    let server = TestServer::start().await;
    let http = server.http();
    for (method, path, header, content, code, reason) in REFUSED {
        let method = method.parse().expect("a method");
        let answer = http.send(method, path, &[header], content).await;
        let status = answer.json();
        let told = (answer.code.as_u16(), &status["reason"], &status["kind"]);
        assert_eq!(told, (code, &reason.into(), &"Status".into()), "{path}: {status}");
    }
    let large = "x".repeat(4 << 20);
    let answer = http.send(Method::POST, CONFIG_MAPS, &[JSON], large).await;
    assert_eq!(answer.code, StatusCode::PAYLOAD_TOO_LARGE);
    server.stop().await;
}

#[tokio::test]
async fn parts_of_objects_have_paths_of_their_own() {
    let server = TestServer::start().await;
    let http = server.http();
    server.create(idle_pod("a")).await;
    let status =
        json!({"metadata": {"name": "a"}, "status": {"phase": "Running"}, "spec": {"containers": []}});
    let written = http
        .put_json(Method::PUT, &format!("{PODS}/a/status"), &status)
        .await;
    assert_eq!(written.json()["status"]["phase"], "Running", "{}", written.text);
    let eviction = json!({"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": "a"}});
    let evicted = http
        .put_json(Method::POST, &format!("{PODS}/a/eviction"), &eviction)
        .await;
    assert_eq!(evicted.code, StatusCode::CREATED, "{}", evicted.text);

    let template = json!({
        "metadata": {"labels": {"app": "a"}},
        "spec": {"schedulerName": "nobody", "containers": [{"name": "c", "image": "i", "command": ["true"]}]},
    });
    for (kind, plural) in [
        ("ReplicaSet", "replicasets"),
        ("Deployment", "deployments"),
        ("StatefulSet", "statefulsets"),
    ] {
        server
            .create(json!({
                "apiVersion": "apps/v1", "kind": kind, "metadata": {"name": "a", "namespace": "default"},
                "spec": {"replicas": 0, "selector": {"matchLabels": {"app": "a"}}, "template": template},
            }))
            .await;
        // Kubernetes: "Replicaset should have a working scale subresource", and the same for the others.
        let path = &format!("/apis/apps/v1/namespaces/default/{plural}/a/scale");
        let mut scale = http.get(path).await.json();
        assert_eq!(
            (&scale["kind"], &scale["spec"], &scale["status"]["selector"]),
            (&json!("Scale"), &json!({}), &json!("app=a"))
        );
        scale["spec"]["replicas"] = 2.into();
        let old = scale.clone();
        // The controller may have written the status since.
        scale["metadata"]["resourceVersion"] = Value::Null;
        let scaled = http.put_json(Method::PUT, path, &scale).await.json();
        assert_eq!(scaled["spec"]["replicas"], 2, "{scaled}");
        let stale = http.put_json(Method::PUT, path, &old).await;
        assert_eq!(stale.code, StatusCode::CONFLICT);
        let headers = [("content-type", "application/merge-patch+json")];
        let patched = http
            .send(Method::PATCH, path, &headers, r#"{"spec":{"replicas":1}}"#)
            .await;
        assert_eq!(patched.json()["spec"]["replicas"], 1, "{}", patched.text);
    }
    server.stop().await;
}

#[tokio::test]
async fn a_collection_is_deleted_by_its_selector() {
    let server = TestServer::start().await;
    let http = server.http();
    for (name, label) in [("a", "1"), ("b", "2"), ("c", "1")] {
        let mut map = config_map(name);
        map["metadata"]["labels"] = json!({"l": label});
        http.put_json(Method::POST, CONFIG_MAPS, &map).await;
    }
    let path = format!("{CONFIG_MAPS}?labelSelector=l%3D1");
    let deleted = http.send(Method::DELETE, &path, &[], "").await;
    assert_eq!(
        (deleted.code, &deleted.json()["status"]),
        (StatusCode::OK, &json!("Success"))
    );
    let left = http.get(CONFIG_MAPS).await.json();
    assert_eq!(left["items"].as_array().map(Vec::len), Some(1), "{left}");
    server.stop().await;
}

#[tokio::test]
async fn a_scheduler_of_ones_own_binds_a_pod() {
    let server = TestServer::start().await;
    let _agent = Agent::start(&server).await;
    server.create(idle_pod("x")).await;
    let http = server.http();
    let binding = json!({
        "apiVersion": "v1",
        "kind": "Binding",
        "metadata": {"name": "x"},
        "target": {"kind": "Node", "name": NODE},
    });
    let bind = async |query: &str| {
        let path = format!("{PODS}/x/binding{query}");
        let bound = http.put_json(Method::POST, &path, &binding).await;
        let pod = http.get(&format!("{PODS}/x")).await.json();
        (bound.code, pod["spec"]["nodeName"].clone())
    };
    assert_eq!(
        bind("?dryRun=All").await,
        (StatusCode::CREATED, Value::Null),
        "a dry run binds nothing"
    );
    assert_eq!(bind("").await, (StatusCode::CREATED, json!(NODE)));
    assert_eq!(bind("").await, (StatusCode::CONFLICT, json!(NODE)));
    server.stop().await;
}

/// Times were stored with fractions that no answer shows: what came back looked like a change, to a Job's status even a forbidden one.
#[tokio::test]
async fn what_was_shown_can_be_put_back_and_changes_nothing() {
    const JOBS: &str = "/apis/batch/v1/namespaces/default/jobs";
    let server = TestServer::start().await;
    let (mut agent, _) = Agent::start(&server).await;
    server.create(job("x")).await;
    let pod = agent.pod().await;
    let http = server.http();
    for path in [
        format!("{JOBS}/x"),
        format!("{PODS}/{}", pod.metadata().name),
        format!("/api/v1/nodes/{NODE}"),
        "/api/v1/namespaces/default".to_owned(),
    ] {
        for part in ["", "/status"] {
            // Controllers may write in between; then it is another object.
            let (shown, answer) = loop {
                let shown = http.get(&path).await.json();
                let answer = http.put_json(Method::PUT, &format!("{path}{part}"), &shown).await;
                if answer.code != StatusCode::CONFLICT {
                    break (shown, answer);
                }
            };
            assert_eq!(answer.code, StatusCode::OK, "{path}{part}: {}", answer.text);
            let version = |object: &Value| object["metadata"]["resourceVersion"].clone();
            assert_eq!(version(&answer.json()), version(&shown), "{path}{part}");
        }
    }
    server.stop().await;
}

#[tokio::test]
async fn a_path_with_an_empty_namespace_deletes_nothing() {
    let server = TestServer::start().await;
    server.create(crate::server::namespace("shop", json!({}))).await;
    server.create(idle_pod("p")).await;
    let http = server.http();
    for path in ["/api/v1/namespaces/", "/api/v1/namespaces", "/api/v1/pods"] {
        let answer = http.send(Method::DELETE, path, &[], "").await;
        assert_eq!(answer.code, StatusCode::METHOD_NOT_ALLOWED, "{path}");
    }
    for path in ["/api/v1/namespaces/shop", &format!("{PODS}/p")] {
        let found = http.get(path).await.json();
        assert!(
            found["metadata"]["uid"].is_string() && found["metadata"]["deletionTimestamp"].is_null(),
            "{found}"
        );
    }
    server.stop().await;
}

#[tokio::test]
async fn the_manifest_of_a_bound_volume_can_be_applied_again() {
    let server = TestServer::start().await;
    let (modes, size) = (json!(["ReadWriteOnce"]), json!({"storage": "1Mi"}));
    let spec = json!({"accessModes": modes, "capacity": size, "hostPath": {"path": "/x"}, "claimRef": {"namespace": "default", "name": "c"}});
    let volume = json!({"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": "v", "namespace": "stray"}, "spec": spec});
    let (http, path) = (
        server.http(),
        "/api/v1/persistentvolumes/v?fieldManager=m&force=true",
    );
    let headers = [("content-type", "application/apply-patch+yaml")];
    let apply = async || {
        http.send(Method::PATCH, path, &headers, volume.to_string())
            .await
            .json()
    };
    apply().await;
    let spec = json!({"accessModes": modes, "storageClassName": "", "resources": {"requests": size}});
    server.create(json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "c"}, "spec": spec})).await;
    crate::server::soon(async { while http.get(path).await.json()["status"]["phase"] != "Bound" {} }).await;
    let bound = http.get(path).await.json();
    assert_eq!(
        apply().await["metadata"]["resourceVersion"],
        bound["metadata"]["resourceVersion"]
    );
    server.stop().await;
}
