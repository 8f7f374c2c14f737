//! What is refused: codes, causes with paths, and limits.

use bosun_client::ApiError;
use bosun_proto::meta_v1::Status as MetaStatus;
use bosun_proto::{Kind, Object, api};
use http::Method;
use prost::Message as _;
use serde_json::{Value, json};
use tonic::{Code, Request, Status};
use tonic_types::StatusExt as _;

use crate::server::{TestServer, idle_pod, job, object, soon, wire};

async fn refused(server: &TestServer, value: Value) -> Status {
    let request = api::CreateRequest {
        object: Some(object(value).to_wire()),
        dry_run: false,
    };
    soon(server.objects().create(request))
        .await
        .expect_err("it is refused")
}

fn details(status: &Status) -> MetaStatus {
    MetaStatus::decode(status.details()).expect("a Kubernetes Status")
}

#[tokio::test]
async fn details_tell_every_cause_by_its_path() {
    let server = TestServer::start().await;
    let mut wrong = job("wrong");
    wrong["spec"]["parallelism"] = json!(-1);
    wrong["spec"]["template"]["spec"]["containers"] = json!([]);
    let status = refused(&server, wrong).await;
    assert_eq!(status.code(), Code::InvalidArgument, "{status}");
    let told = details(&status);
    assert_eq!(
        (&*told.status, &*told.reason, told.code),
        ("Failure", "Invalid", 422)
    );
    let causes = told.details.expect("details").causes;
    let fields: Vec<&str> = causes.iter().map(|cause| &*cause.field).collect();
    for field in ["spec.parallelism", "spec.template.spec.containers"] {
        assert!(fields.contains(&field), "{fields:?}");
    }
    assert!(
        causes
            .iter()
            .all(|cause| !cause.reason.is_empty() && !cause.message.is_empty())
    );
    server.stop().await;
}

#[tokio::test]
async fn a_client_recognises_a_kind_that_the_server_does_not_know() {
    let server = TestServer::start().await;
    let request = api::ListRequest {
        kind: i32::MAX,
        ..api::ListRequest::default()
    };
    let status = soon(server.objects().list(request))
        .await
        .expect_err("it is refused");
    let error = ApiError::from_status(&status, &[]);
    assert_eq!(
        (error.reason(), error.is_unknown_kind()),
        (Some("BadRequest"), true)
    );
    server.stop().await;
}

#[tokio::test]
async fn each_refusal_has_its_code_and_reason() {
    let server = TestServer::start().await;
    server.create(idle_pod("x")).await;
    let mut elsewhere = idle_pod("y");
    elsewhere["metadata"]["namespace"] = json!("nowhere");
    for (value, code, reason) in [
        (idle_pod("x"), Code::AlreadyExists, "AlreadyExists"),
        (elsewhere, Code::NotFound, "NotFound"),
    ] {
        let status = refused(&server, value).await;
        assert_eq!(
            (status.code(), &*details(&status).reason),
            (code, reason),
            "{status}"
        );
    }
    let get = |kind, name: &str| api::GetRequest {
        kind,
        namespace: "default".into(),
        name: name.into(),
        resource_version: String::new(),
    };
    let mut objects = server.objects();
    let missing = soon(objects.get(get(wire(Kind::Pod), "none")))
        .await
        .expect_err("none");
    assert_eq!((missing.code(), details(&missing).code), (Code::NotFound, 404));
    for request in [get(0, "x"), get(99, "x"), get(wire(Kind::Pod), "")] {
        let status = soon(objects.get(request)).await.expect_err("nonsense");
        assert_eq!(
            (status.code(), &*details(&status).reason),
            (Code::InvalidArgument, "BadRequest")
        );
    }
    let empty = soon(objects.create(api::CreateRequest::default()))
        .await
        .expect_err("no object");
    assert_eq!(empty.code(), Code::InvalidArgument);
    assert!(empty.message().contains("object"), "{empty}");
    server.stop().await;
}

#[tokio::test]
async fn a_message_beyond_the_limit_is_refused_and_the_server_lives_on() {
    let server = TestServer::start().await;
    let mut huge = idle_pod("huge");
    huge["spec"]["containers"][0]["args"] = json!(["x".repeat(65 << 20)]);
    let request = api::CreateRequest {
        object: Some(object(huge).to_wire()),
        dry_run: false,
    };
    let mut objects = server.objects().max_encoding_message_size(usize::MAX);
    let status = soon(objects.create(request)).await.expect_err("too large");
    assert_eq!(status.code(), Code::OutOfRange, "{status}");
    server.create(idle_pod("small")).await;
    server.stop().await;
}

#[tokio::test]
async fn an_object_of_no_kind_or_of_garbage_is_refused() {
    let server = TestServer::start().await;
    let request = api::CreateRequest {
        object: Some(api::Object { kind: None }),
        dry_run: false,
    };
    let status = soon(server.objects().create(request)).await.expect_err("no kind");
    assert_eq!(status.code(), Code::InvalidArgument, "{status}");
    let bare = Object::from(bosun_proto::core_v1::Pod::default());
    let request = api::CreateRequest {
        object: Some(bare.to_wire()),
        dry_run: false,
    };
    let status = soon(server.objects().create(request))
        .await
        .expect_err("an empty pod");
    assert!(status.message().contains("metadata.name"), "{status}");
    server.stop().await;
}

#[tokio::test]
async fn released_services_have_standard_details_on_request() {
    let server = TestServer::start().await;
    let mut wrong = job("wrong");
    wrong["spec"]["parallelism"] = json!(-1);
    let mut request = Request::new(api::CreateRequest {
        object: Some(object(wrong).to_wire()),
        dry_run: false,
    });
    let form = "google.rpc".parse().expect("text");
    request.metadata_mut().insert("bosun-error-details", form);
    let status = soon(server.objects().create(request))
        .await
        .expect_err("it is invalid");
    let details = status.check_error_details().expect("a google.rpc.Status");
    let info = details.error_info().expect("ErrorInfo");
    assert_eq!((&*info.reason, &*info.metadata["name"]), ("INVALID", "wrong"));
    let violations = &details.bad_request().expect("BadRequest").field_violations;
    assert_eq!(violations[0].field, "spec.parallelism");
    server.stop().await;
}

#[tokio::test]
async fn the_service_of_jobs_always_has_standard_details() {
    let server = TestServer::start().await;
    let mut jobs = api::jobs_client::JobsClient::new(server.channel.clone());
    let missing = api::FollowJobRequest {
        name: "missing".into(),
        ..api::FollowJobRequest::default()
    };
    let status = soon(jobs.follow(missing)).await.expect_err("there is none");
    let info = status.get_details_error_info().expect("ErrorInfo");
    assert_eq!((status.code(), &*info.reason), (Code::NotFound, "NOT_FOUND"));
    let status = soon(jobs.run(api::RunJobRequest::default()))
        .await
        .expect_err("no work");
    let violations = status
        .get_details_bad_request()
        .expect("BadRequest")
        .field_violations;
    assert_eq!(
        (status.code(), &*violations[0].field),
        (Code::InvalidArgument, "work")
    );
    server.stop().await;
}

#[tokio::test]
async fn a_person_without_roles_learns_of_bad_timeouts_and_unserved_versions() {
    let server = TestServer::start().await;
    for (method, path, code) in [
        (Method::GET, "/version?timeout=invalid", 400),
        (Method::GET, "/version?timeout=0s", 200),
        (Method::GET, "/version?timeout=3m", 200),
        (
            Method::POST,
            "/apis/authentication.k8s.io/v1beta1/selfsubjectreviews",
            404,
        ),
        (Method::POST, "/apis/batch/v1/namespaces/default/jobs", 403),
    ] {
        let answer = server
            .http()
            .send(method, path, &[("impersonate-user", "alice")], "")
            .await;
        assert_eq!(answer.code.as_u16(), code, "{path}: {}", answer.text);
    }
    server.stop().await;
}

#[tokio::test]
async fn version_zero_replaces_any_version_but_takes_no_lease() {
    let server = TestServer::start().await;
    for (kind, root, code) in [(Kind::ConfigMap, "api", 200), (Kind::Lease, "apis", 409)] {
        let mut value =
            json!({"apiVersion": kind.api_version(), "kind": kind.info().kind, "metadata": {"name": "x"}});
        server.create(value.clone()).await;
        value["metadata"]["resourceVersion"] = "0".into();
        let path = format!(
            "/{root}/{}/namespaces/default/{}/x",
            kind.api_version(),
            kind.info().plural
        );
        let answer = server.http().put_json(Method::PUT, &path, &value).await;
        assert_eq!(answer.code.as_u16(), code, "{}", answer.text);
    }
    server.stop().await;
}
