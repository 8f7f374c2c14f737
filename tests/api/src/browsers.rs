//! What browsers send for web pages, and agents for pods, is refused on every route, and nothing comes of it.

use std::net::SocketAddr;

use bosun_host::{Host, POD_SOURCE};
use bosun_proto::api::CreateRequest;
use bosun_proto::core_v1::Node;
use bosun_proto::meta_v1::ObjectMeta;
use bosun_proto::node::JoinRequest;
use bosun_proto::node::node_agents_client::NodeAgentsClient;
use http::{Method, StatusCode};
use http_body_util::BodyExt;
use prost::Message as _;
use serde_json::json;
use tonic::transport::Endpoint;

use crate::server::{TestServer, namespace, object, soon};

const CREATE: &str = "/bosun.api.v1.Objects/Create";
const NAMESPACES: &str = "/api/v1/namespaces";
const EXEC: &str = "/api/v1/namespaces/default/pods/p/exec?command=ls&stdout=true";
const UPGRADE: [(&str, &str); 5] = [
    ("connection", "upgrade"),
    ("upgrade", "websocket"),
    ("sec-websocket-version", "13"),
    ("sec-websocket-key", "dGhlIHNhbXBsZSBub25jZQ=="),
    ("sec-websocket-protocol", "v4.channel.k8s.io"),
];

/// A page can have any browser post this without asking first.
#[tokio::test]
async fn a_page_creates_nothing() {
    let server = TestServer::start().await;
    let request = CreateRequest {
        object: Some(object(namespace("stolen", json!({}))).into_wire()),
        ..CreateRequest::default()
    };
    let message = request.encode_to_vec();
    let length = u32::try_from(message.len()).expect("it is short").to_be_bytes();
    let content = [&[0], length.as_slice(), &message].concat();
    let origin = format!("http://{}", server.http().0);
    let as_text = ("content-type", "text/plain");
    let as_grpc = ("content-type", "application/grpc");
    for headers in [
        vec![as_text],
        vec![as_text, ("origin", &*origin)],
        vec![as_grpc, ("origin", "http://evil.example")],
        vec![as_grpc, ("sec-fetch-site", "cross-site")],
        vec![as_grpc, ("host", "evil.example")],
    ] {
        let answer = server
            .http()
            .send(Method::POST, CREATE, &headers, content.clone())
            .await;
        let refused = answer.code == StatusCode::FORBIDDEN || answer.headers["grpc-status"] == "7";
        assert!(refused, "{headers:?}: {answer:?}");
    }
    let found = server.http().get(&format!("{NAMESPACES}/stolen")).await;
    assert_eq!(found.code, StatusCode::NOT_FOUND);
    server.stop().await;
}

#[tokio::test]
async fn every_route_of_http_refuses_foreign_names_and_pages() {
    let server = TestServer::start().await;
    for path in [NAMESPACES, "/version", "/livez", "/openapi/v3", "/nothing", EXEC] {
        for (header, expected) in [
            (("host", "evil.example:7600"), "--allow-host evil.example"),
            (("origin", "http://evil.example"), "http://evil.example"),
            (("sec-fetch-site", "cross-site"), "another site"),
        ] {
            let headers: Vec<_> = UPGRADE.into_iter().chain([header]).collect();
            let answer = server.http().send(Method::GET, path, &headers, "").await;
            let status = answer.json();
            assert_eq!(answer.code, StatusCode::FORBIDDEN, "{path} {header:?}");
            assert_eq!(
                (&status["kind"], &status["reason"]),
                (&json!("Status"), &json!("Forbidden"))
            );
            let message = status["message"].as_str().expect("a sentence");
            assert!(message.contains(expected), "{path}: {message}");
            // kubectl prints only this of a refused discovery.
            let warning = answer.headers["warning"].to_str().expect("text");
            assert!(warning.contains(expected), "{path}: {warning}");
        }
    }
    server.stop().await;
}

/// In plain text, browsers speak HTTP/1.1 only.
#[tokio::test]
async fn every_service_refuses_foreign_names() {
    let server = TestServer::start().await;
    let headers = [
        ("content-type", "application/grpc"),
        ("host", "evil.example:7600"),
    ];
    for path in [
        "/bosun.api.v1.Objects/List",
        "/bosun.node.v1.NodeAgents/Join",
        "/grpc.health.v1.Health/Check",
        "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo",
    ] {
        let answer = server.http().send(Method::POST, path, &headers, "").await;
        assert_eq!(answer.headers["grpc-status"], "7", "{path}: {answer:?}");
        let message = answer.headers["grpc-message"].to_str().expect("text");
        assert!(message.contains("evil.example"), "{path}: {message}");
    }
    server.stop().await;
}

/// Otherwise a cluster would lose such nodes when its servers are upgraded.
#[tokio::test]
async fn an_agent_of_an_older_version_may_use_an_alias() {
    let server = TestServer::start().await;
    let address = format!("http://{}", server.http().0);
    let endpoint = Endpoint::from_shared(address).expect("an address");
    let endpoint = endpoint.origin("http://alias.example:7600".parse().expect("an address"));
    let metadata = ObjectMeta {
        name: "n1".into(),
        ..ObjectMeta::default()
    };
    let request = JoinRequest {
        node: Some(Node {
            metadata: Some(metadata),
            ..Node::default()
        }),
        boot_id: "b".into(),
        proof: None,
    };
    let mut agent = NodeAgentsClient::new(endpoint.connect_lazy());
    soon(agent.join(request)).await.expect("it joins");
    server.stop().await;
}

/// As port-forward, probes and hooks come from an agent on the server's machine.
#[tokio::test]
async fn a_connection_made_for_a_pod_is_refused() {
    let server = TestServer::start().await;
    let SocketAddr::V4(address) = server.http().0 else {
        panic!("it listens on 127.0.0.1");
    };
    let network = Host::system().network;
    let stream = soon(network.connect_for_pod(&address.to_string(), &[])).await;
    let stream = hyper_util::rt::TokioIo::new(stream.expect("it listens"));
    let (mut sender, connection) = hyper::client::conn::http1::handshake(stream)
        .await
        .expect("HTTP/1.1");
    tokio::spawn(connection);
    let request = http::Request::get("/api/v1/secrets").header("host", "localhost");
    let request = request
        .body(http_body_util::Empty::<bytes::Bytes>::new())
        .expect("a request");
    let answer = soon(sender.send_request(request)).await.expect("an answer");
    assert_eq!(answer.status(), StatusCode::FORBIDDEN);
    let content = soon(answer.into_body().collect())
        .await
        .expect("a whole answer")
        .to_bytes();
    assert!(String::from_utf8_lossy(&content).contains(&POD_SOURCE.to_string()));
    server.stop().await;
}
