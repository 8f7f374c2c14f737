//! The audit log: each change has one line, whichever protocol a client speaks, and whichever server it asks.

use std::path::Path;

use bosun_host::Host;
use http::{Method, StatusCode};
use serde_json::{Value, json};

use crate::cluster::Cluster;
use crate::server::{TestServer, idle_pod, namespace, object, soon};

/// The lines of a server with this data directory, as `USER VERB RESOURCE/NAME CODE`.
pub(crate) fn lines(data: &Path, name: &str) -> Vec<String> {
    let text = Host::system().disk.read(&data.join("audit").join(name));
    let text = String::from_utf8(text.unwrap_or_default()).expect("text");
    let lines = text.lines().map(|line| {
        let event: Value = serde_json::from_str(line).expect("a line is an event");
        let text = |field: &str| event.pointer(field).and_then(Value::as_str).unwrap_or("-");
        let (user, verb) = (text("/user/username"), text("/verb"));
        let (resource, name) = (text("/objectRef/resource"), text("/objectRef/name"));
        format!(
            "{user} {verb} {resource}/{name} {}",
            event["responseStatus"]["code"]
        )
    });
    lines.collect()
}

#[tokio::test]
async fn changes_secrets_and_refusals_are_in_the_log() {
    let data = tempfile::tempdir().expect("a temporary directory");
    let server = TestServer::start_with(|config| config.data_directory = data.path().to_owned()).await;
    let http = server.http();
    server.create(namespace("shop", json!({}))).await;
    let secrets = "/api/v1/namespaces/shop/secrets";
    let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"generateName": "s"}});
    let created = http.put_json(Method::POST, secrets, &secret).await.json();
    let name = created["metadata"]["name"].as_str().expect("a name");
    let path = format!("{secrets}/{name}");
    let secret = path.as_str();
    for (method, path, headers, code) in [
        (Method::GET, secret, &[][..], StatusCode::OK),
        (Method::GET, "/api/v1/pods", &[][..], StatusCode::OK),
        (
            Method::DELETE,
            secret,
            &[("impersonate-user", "alice")][..],
            StatusCode::FORBIDDEN,
        ),
        (
            Method::GET,
            "/api/v1/pods",
            &[("authorization", "Bearer x")][..],
            StatusCode::UNAUTHORIZED,
        ),
        (Method::DELETE, secret, &[][..], StatusCode::OK),
    ] {
        let answer = http.send(method, path, headers, "").await;
        assert_eq!(answer.code, code, "{answer:?}");
    }
    server.stop().await;
    let expected = [
        "bosun:owner create namespaces/shop 200".to_owned(),
        format!("bosun:owner create secrets/{name} 201"),
        format!("bosun:owner get secrets/{name} 200"),
        format!("bosun:owner delete secrets/{name} 200"),
    ];
    assert_eq!(lines(data.path(), "audit.log"), expected);
    let refused = [
        format!("bosun:owner delete secrets/{name} 403"),
        "- get -/- 401".to_owned(),
    ];
    assert_eq!(lines(data.path(), "refused.log"), refused);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_forwarded_change_has_one_line() {
    let data = tempfile::tempdir().expect("a temporary directory");
    let cluster = Cluster::start_with(|config| {
        let name = config.name.clone().expect("each server has a name");
        config.data_directory = data.path().join(name);
    });
    let cluster = cluster.await;
    for (number, member) in (1..).zip(cluster.members.values()) {
        let pod = object(idle_pod(&format!("p{number}")));
        soon(member.client.create(&pod, false))
            .await
            .expect("it is created");
    }
    cluster.stop().await;
    let servers = (1..=3).map(|number| data.path().join(format!("server-{number}")));
    let mut found: Vec<String> = servers.flat_map(|data| lines(&data, "audit.log")).collect();
    // If the leader changes, there may be failed attempts.
    found.retain(|line| line.ends_with(" 200"));
    found.sort();
    let expected = [1, 2, 3].map(|number| format!("system:anonymous create pods/p{number} 200"));
    assert_eq!(found, expected);
}
