//! The web page: its files, the sessions of browsers on other machines, and watches over WebSockets.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use bosun_client::Client;
use bosun_host::Host;
use bosun_proto::meta_v1::DeleteOptions;
use bosun_proto::{Key, Kind};
use futures::StreamExt;
use http::{Method, StatusCode};
use serde_json::{Value, json};
use tokio_tungstenite::client_async;
use tokio_tungstenite::tungstenite::client::IntoClientRequest;
use tokio_tungstenite::tungstenite::{Error, Message};

use crate::http::{Answer, Http};
use crate::invitations;
use crate::server::{TestServer, idle_pod, namespace, soon};

const WHO_AM_I: &str = "/apis/authentication.k8s.io/v1/selfsubjectreviews";

#[tokio::test]
async fn everybody_gets_the_page_and_nothing_else_of_its_folder() {
    let server = TestServer::start().await;
    let http = server.http();
    for (path, content_type, part) in [
        ("/ui", "text/html", "<title>Bosun</title>"),
        ("/ui/", "text/html", "/ui/load.js"),
        ("/ui/main.js", "text/javascript", "import"),
        ("/ui/style.css", "text/css", ":root"),
    ] {
        // A proxy passes on requests of others, which get nothing but the page.
        let answer = http.send(Method::GET, path, &[("via", "1.1 proxy")], "").await;
        assert_eq!(answer.code, StatusCode::OK, "{path}");
        let header = |name: &str| answer.headers[name].to_str().expect("text").to_owned();
        assert!(header("content-type").starts_with(content_type), "{path}");
        assert!(
            header("content-security-policy").contains("default-src 'none'"),
            "{path}"
        );
        assert!(!header("content-security-policy").contains("unsafe"), "{path}");
        assert!(answer.text.contains(part), "{path}");
    }
    for (path, of_proxy, code) in [
        ("/ui/missing.js", false, StatusCode::NOT_FOUND),
        ("/ui/missing.js", true, StatusCode::FORBIDDEN),
        ("/ui/servers", false, StatusCode::OK),
        ("/ui/servers", true, StatusCode::FORBIDDEN),
    ] {
        let headers = [("via", "1.1 proxy")];
        let headers = if of_proxy { &headers[..] } else { &[] };
        assert_eq!(
            http.send(Method::GET, path, headers, "").await.code,
            code,
            "{path}"
        );
    }
    let servers = http.get("/ui/servers").await.json();
    assert_eq!(
        (&servers["hasLeader"], &servers["servers"][0]["leader"]),
        (&json!(true), &json!(true))
    );
    server.stop().await;
}

/// Makes a link, as `bosun ui --link` does.
async fn link(server: &TestServer, host: &Host) -> String {
    let client = Client::new(host, server.client.addresses()).expect("an address");
    soon(client.create_page_link(0)).await.expect("a link").secret
}

async fn sign_in(http: Http, link: &str) -> Answer {
    http.put_json(Method::POST, "/ui/session", &json!({"link": link}))
        .await
}

/// As whom the cluster knows a browser with this token.
async fn user(http: Http, token: &str) -> Result<Value, StatusCode> {
    let credential = format!("Bearer {token}");
    let headers = [
        ("authorization", &*credential),
        ("content-type", "application/json"),
    ];
    let answer = http.send(Method::POST, WHO_AM_I, &headers, "{}").await;
    if answer.code.is_success() {
        Ok(answer.json()["status"]["userInfo"]["username"].clone())
    } else {
        Err(answer.code)
    }
}

#[tokio::test]
async fn a_link_lets_one_browser_act_as_the_person_who_made_it() {
    let server = invitations::server().await;
    let http = server.http();
    let alice = invitations::person(&server, "alice").await;
    let mut tokens = Vec::new();
    for (host, name) in [(Host::system(), "bosun:owner"), (alice, "alice")] {
        let link = link(&server, &host).await;
        let answer = sign_in(http, &link).await;
        assert_eq!(answer.code, StatusCode::CREATED, "{answer:?}");
        let token = answer.json()["token"].as_str().expect("a token").to_owned();
        assert_eq!(user(http, &token).await, Ok(json!(name)));
        let again = sign_in(http, &link).await;
        assert_eq!(again.code, StatusCode::UNAUTHORIZED, "{again:?}");
        tokens.push(token);
    }
    // With a call of gRPC, it could let in further browsers.
    let credential = format!("Bearer {}", tokens[0]);
    let headers = [
        ("authorization", &*credential),
        ("content-type", "application/grpc"),
    ];
    let path = "/bosun.api.v1.Invitations/CreatePageLink";
    let answer = http.send(Method::POST, path, &headers, "").await;
    assert_eq!(answer.headers["grpc-status"], "7", "{answer:?}");

    let alice = Key::new(Kind::User, "", "alice");
    let deleted = server.client.delete(&alice, DeleteOptions::default());
    soon(deleted).await.expect("she is deleted");
    assert_eq!(user(http, &tokens[1]).await, Err(StatusCode::UNAUTHORIZED));
    let headers = [("authorization", &*credential)];
    let answer = http.send(Method::DELETE, "/ui/session", &headers, "").await;
    assert_eq!(answer.code, StatusCode::OK, "{answer:?}");
    assert_eq!(user(http, &tokens[0]).await, Err(StatusCode::UNAUTHORIZED));
    server.stop().await;
}

#[tokio::test]
async fn a_watch_can_be_read_over_a_web_socket() {
    let server = TestServer::start().await;
    let address = server.http().0.to_string();
    let open = async |path: &str, origin: &str| {
        let mut request = format!("ws://{address}{path}")
            .into_client_request()
            .expect("an address");
        let origin = origin.parse().expect("text");
        request.headers_mut().insert("origin", origin);
        let stream = soon(Host::system().network.connect(&address))
            .await
            .expect("it listens");
        match soon(client_async(request, stream)).await {
            Ok((socket, _)) => Ok(socket),
            Err(Error::Http(answer)) => Err(answer.status()),
            Err(error) => panic!("{error}"),
        }
    };
    let path = "/api/v1/namespaces?watch=1&fieldSelector=metadata.name%3Ddefault&timeoutSeconds=1";
    let own = format!("http://{address}");
    let mut watch = open(path, &own).await.expect("it is opened");
    let event = soon(watch.next()).await.expect("an event").expect("it is open");
    let event: Value = serde_json::from_str(event.to_text().expect("text")).expect("one event");
    assert_eq!(
        (&event["type"], &event["object"]["metadata"]["name"]),
        (&json!("ADDED"), &json!("default"))
    );
    let end = soon(watch.next()).await.expect("an end").expect("it is orderly");
    assert!(matches!(end, Message::Close(_)), "{end:?}");

    for (path, origin, code) in [
        (path, "http://evil.example", StatusCode::FORBIDDEN),
        (
            "/api/v1/namespaces/default/pods/p/log?follow=1",
            &*own,
            StatusCode::NOT_FOUND,
        ),
    ] {
        assert_eq!(open(path, origin).await.err(), Some(code), "{path} {origin}");
    }
    server.stop().await;
}

/// The test runs as the owner of the server, so a token that is ignored would give all rights.
#[tokio::test]
async fn a_terminal_has_the_rights_of_the_session_and_only_on_the_own_page() {
    let server = invitations::server().await;
    let http = server.http();
    let mut tokens = Vec::new();
    for (name, role) in [("alice", "edit"), ("bob", "view")] {
        let person = invitations::person(&server, name).await;
        invitations::give_role(&server, name, role).await;
        let answer = sign_in(http, &link(&server, &person).await).await;
        tokens.push(answer.json()["token"].as_str().expect("a token").to_owned());
    }
    let (editor, viewer) = (&*tokens[0], &*tokens[1]);
    let own = format!("http://{}", http.0);
    let path = "/api/v1/namespaces/default/pods/p/exec?command=sh&stdin=true";
    for (token, header, code) in [
        // The request is authorized, and there is no such pod.
        (editor, ("origin", &*own), StatusCode::NOT_FOUND),
        (viewer, ("origin", &*own), StatusCode::FORBIDDEN),
        ("bosun-ui-ended", ("origin", &*own), StatusCode::UNAUTHORIZED),
        (editor, ("origin", "http://other.example"), StatusCode::FORBIDDEN),
        (editor, ("sec-fetch-site", "cross-site"), StatusCode::FORBIDDEN),
        (
            editor,
            ("authorization", "Bearer wrong"),
            StatusCode::UNAUTHORIZED,
        ),
    ] {
        let encoded = URL_SAFE_NO_PAD.encode(token);
        let protocols = format!("v4.channel.k8s.io, base64url.bearer.authorization.k8s.io.{encoded}");
        let headers = [header, ("sec-websocket-protocol", &*protocols)];
        let answer = http.send(Method::GET, path, &headers, "").await;
        assert_eq!(answer.code, code, "{header:?}: {answer:?}");
    }
    server.stop().await;
}

#[tokio::test]
async fn a_person_sees_only_the_problems_of_what_they_may_list() {
    let server = invitations::server().await;
    let http = server.http();
    server.create(namespace("other", json!({}))).await;
    for place in ["default", "other"] {
        let mut pod = idle_pod(place);
        pod["metadata"]["namespace"] = json!(place);
        server.create(pod).await;
    }
    let status = json!({"conditions": [{"type": "Ready", "status": "False"}]});
    server
        .create(json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "n"}, "status": status}))
        .await;
    let alice = invitations::person(&server, "alice").await;
    let binding = json!({
        "apiVersion": "rbac.authorization.k8s.io/v1", "kind": "RoleBinding", "metadata": {"name": "alice", "namespace": "default"},
        "roleRef": {"kind": "ClusterRole", "name": "view"}, "subjects": [{"kind": "User", "name": "alice"}],
    });
    server.create(binding).await;
    let owner = Host::system();
    for (person, place, expected) in [
        (&owner, "namespaces/default/", Some("n default")),
        (&alice, "namespaces/default/", Some("default")),
        (&alice, "namespaces/other/", None),
        (&alice, "", None),
    ] {
        let session = sign_in(http, &link(&server, person).await).await.json();
        let credential = format!("Bearer {}", session["token"].as_str().expect("a token"));
        let path = format!("/apis/bosun.dev/v1/{place}problems");
        let answer = http
            .send(Method::GET, &path, &[("authorization", &*credential)], "")
            .await;
        let names = answer.json()["items"].as_array().map(|items| {
            let names: Vec<&str> = items.iter().filter_map(|item| item["name"].as_str()).collect();
            names.join(" ")
        });
        assert_eq!(names.as_deref(), expected, "{answer:?}");
        assert_eq!(answer.code == StatusCode::FORBIDDEN, expected.is_none());
    }
    server.stop().await;
}
