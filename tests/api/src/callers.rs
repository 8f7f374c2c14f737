//! Whom a server on loopback answers: its owner, without credentials and without a proxy in between. Other users of the
//! machine are in `cli/tests/system/unprivileged.rs`.

use bosun_proto::Kind;
use bosun_proto::api::ListRequest;
use http::{Method, StatusCode};
use tonic::metadata::MetadataValue;
use tonic::{Code, Request};

use crate::server::{TestServer, soon, wire};

const NAMESPACES: &str = "/api/v1/namespaces";

#[tokio::test]
async fn unknown_credentials_and_proxies_are_refused_on_both_wires() {
    let server = TestServer::start().await;
    for (name, value, status, code) in [
        (
            "authorization",
            "Bearer x",
            StatusCode::UNAUTHORIZED,
            Code::Unauthenticated,
        ),
        ("via", "1.1 a", StatusCode::FORBIDDEN, Code::PermissionDenied),
    ] {
        let http = server.http();
        let answer = http.send(Method::GET, NAMESPACES, &[(name, value)], "").await;
        assert_eq!(answer.code, status, "{answer:?}");
        assert_eq!(answer.json()["code"], status.as_u16(), "{answer:?}");
        let mut request = Request::new(ListRequest {
            kind: wire(Kind::Namespace),
            ..ListRequest::default()
        });
        let value = MetadataValue::from_static(value);
        request.metadata_mut().insert(name, value);
        let refused = soon(server.objects().list(request)).await;
        assert_eq!(refused.expect_err("it is refused").code(), code, "{name}");
    }
    server.stop().await;
}

/// It names its client, although that is on this machine.
#[tokio::test]
async fn kubectl_proxy_is_answered() {
    let server = TestServer::start().await;
    let of_proxy = [("x-forwarded-for", "127.0.0.1")];
    let answer = server.http().send(Method::GET, NAMESPACES, &of_proxy, "").await;
    assert_eq!(answer.code, StatusCode::OK, "{answer:?}");
    server.stop().await;
}
