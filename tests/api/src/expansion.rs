//! Requests that are small on the wire and would be huge in memory. Each way in refuses them before it decodes them.

use bosun_proto::core_v1::{Container, Pod};
use bosun_proto::request_size::VALUES_MAX;
use bosun_proto::runtime::Unknown;
use bosun_proto::{Kind, Object, api};
use http::Method;
use prost::Message as _;
use tonic::Code;

use crate::server::{TestServer, idle_pod, soon, wire};

const PODS: &str = "/api/v1/namespaces/default/pods";
/// Just too many: each counts as four values.
const CONTAINERS: usize = VALUES_MAX / 4 + 1;

fn with_empty_containers() -> Object {
    let mut pod = Pod::default();
    pod.spec.get_or_insert_default().containers = vec![Container::default(); CONTAINERS].into();
    pod.into()
}

fn json_with_empty_containers() -> String {
    format!(
        r#"{{"spec": {{"containers": [{}{{}}]}}}}"#,
        "{},".repeat(CONTAINERS)
    )
}

#[tokio::test]
async fn bodies_with_too_many_values_or_copies_are_refused() {
    let server = TestServer::start().await;
    server.create(idle_pod("p")).await;
    let envelope = Unknown {
        raw: with_empty_containers().to_kubernetes_bytes().into(),
        ..Unknown::default()
    };
    let binary = [b"k8s\0", &envelope.encode_to_vec()[..]].concat();
    let json = json_with_empty_containers().into_bytes();
    let aliases = format!("a: &a {}\nb: [{}]", "x".repeat(1 << 20), "*a,".repeat(200)).into_bytes();
    for (method, name, content_type, body, problem) in [
        (Method::POST, "", "json", &json, "250000 values"),
        (Method::POST, "", "yaml", &json, "250000 values"),
        (Method::POST, "", "yaml", &aliases, "copy more than"),
        (
            Method::POST,
            "",
            "vnd.kubernetes.protobuf",
            &binary,
            "250000 values",
        ),
        (Method::PATCH, "/p", "merge-patch+json", &json, "250000 values"),
        (
            Method::PATCH,
            "/p",
            "apply-patch+yaml",
            &aliases,
            "copy more than",
        ),
    ] {
        let content_type = format!("application/{content_type}");
        let (path, headers) = (
            format!("{PODS}{name}?fieldManager=test"),
            [("content-type", &*content_type)],
        );
        let answer = server.http().send(method, &path, &headers, body.clone()).await;
        assert!(
            answer.code == 400 && answer.text.contains(problem),
            "{content_type}: {answer:?}"
        );
    }
    server.stop().await;
}

#[tokio::test]
async fn calls_with_too_many_values_are_refused() {
    let server = TestServer::start().await;
    let create = api::CreateRequest {
        object: Some(with_empty_containers().to_wire()),
        dry_run: false,
    };
    let apply = api::ServerSideApplyRequest {
        kind: wire(Kind::Pod),
        namespace: "default".into(),
        name: "p".into(),
        document: json_with_empty_containers().into(),
        field_manager: "test".into(),
        ..api::ServerSideApplyRequest::default()
    };
    for status in [
        soon(server.objects().create(create)).await.unwrap_err(),
        soon(server.objects().server_side_apply(apply)).await.unwrap_err(),
    ] {
        assert_eq!(status.code(), Code::InvalidArgument);
        assert!(status.message().contains("250000 values"), "{status}");
    }
    server.stop().await;
}
