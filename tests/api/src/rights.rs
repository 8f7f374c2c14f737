//! Who may do what: each row of `tests/scripts/rights.table`, asked by each sort of caller over both protocols. The names of objects
//! in these requests do not exist, and everything that could change something is a dry run.

use std::collections::{BTreeMap, BTreeSet};
use std::future::poll_fn;
use std::sync::Arc;

use bosun_client::endpoint;
use bosun_host::Host;
use bosun_identity::ClientKey;
use bosun_proto::api::objects_client::ObjectsClient;
use bosun_proto::api::{self, DialogueInput, DialogueStart, FindTailsRequest, LogsRequest};
use bosun_proto::meta_v1::DeleteOptions;
use bosun_proto::{FILE_DESCRIPTOR_SET, Key, Kind};
use bytes::Bytes;
use futures::future::join_all;
use http::{Method, Request, StatusCode};
use http_body_util::Full;
use prost::Message as _;
use prost_types::FileDescriptorSet;
use serde_json::{Value, json};
use tonic::body::Body;
use tonic::client::GrpcService;
use tonic::transport::Channel;
use tonic::{Code, Status};

use crate::invitations;
use crate::server::{TestServer, object, soon, wire};

const TABLE: &str = include_str!("../../scripts/rights.table");
/// The packages whose calls servers answer.
const PACKAGES: [&str; 3] = ["bosun.api.v1", "bosun.node.v1", "bosun.raft.v1"];
const MISSING: &str = "missing";

/// A row of the table.
#[derive(Clone, Copy)]
struct Row {
    /// The verbs for reading, and those for changing.
    verbs: (&'static str, &'static str),
    /// What each caller may do.
    callers: &'static str,
}

impl Row {
    /// Whether roles decide. Otherwise the key does, and a call without a good message can be refused to anybody.
    fn needs_role(self) -> bool {
        !self.verbs.1.ends_with("without a role")
    }
}

fn table() -> BTreeMap<&'static str, Row> {
    let mut verbs = ("", "");
    let mut rows = BTreeMap::new();
    for line in TABLE.lines().filter(|line| !line.starts_with('#')) {
        if let Some(line) = line.strip_prefix("==") {
            verbs = line.split_once('/').unwrap_or((line, ""));
        } else if let Some((name, callers)) = line.split_once(' ') {
            rows.insert(name, Row { verbs, callers });
        }
    }
    rows
}

/// Connects as each caller of the table, in the order of its columns.
async fn callers(server: &TestServer) -> Vec<Channel> {
    let mut callers = vec![server.channel.clone()];
    for name in ["cluster-admin", "admin", "edit", "view", "person"] {
        let person = invitations::person(server, name).await;
        callers.push(channel(server, &person));
        if name != "person" {
            invitations::give_role(server, name, name).await;
        }
    }
    let node = invitations::host(server, &ClientKey::generate().expect("a key")).await;
    let proof = invitations::invite(server, "for-nodes", json!({})).await;
    let joined = invitations::join(&node, server, "n1", Some(&proof)).await;
    joined.expect("it is invited");
    let stranger = invitations::host(server, &ClientKey::generate().expect("a key")).await;
    callers.extend([channel(server, &node), channel(server, &stranger)]);
    callers
}

fn channel(server: &TestServer, host: &Host) -> Channel {
    let channel = endpoint::channel(Arc::clone(&host.network), server.client.addresses());
    channel.expect("an address")
}

fn call(path: &str, message: &[u8]) -> Request<Body> {
    let length = u32::try_from(message.len()).expect("a short message");
    let content = [&[0][..], &length.to_be_bytes(), message].concat();
    let request = Request::post(path).header("content-type", "application/grpc");
    let request = request.header("te", "trailers");
    request
        .body(Body::new(Full::new(Bytes::from(content))))
        .expect("a request")
}

/// Whether the sender of a request may not send it. It may fail for other reasons.
async fn is_refused(mut channel: Channel, request: Request<Body>) -> bool {
    let ready = poll_fn(|context| GrpcService::<Body>::poll_ready(&mut channel, context));
    soon(ready).await.expect("it listens");
    let answer = soon(GrpcService::call(&mut channel, request)).await;
    let answer = answer.expect("an answer");
    let status = Status::from_header_map(answer.headers());
    matches!(answer.status(), StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN)
        || status
            .is_some_and(|status| matches!(status.code(), Code::Unauthenticated | Code::PermissionDenied))
}

/// Compares what callers may do with the row.
async fn check(callers: &[Channel], name: &str, row: Row, mark: char, request: impl Fn() -> Request<Body>) {
    let answers = callers.iter().zip(row.callers.split_whitespace());
    let answers = answers.map(|(caller, allowed)| {
        let (caller, request) = (caller.clone(), request());
        let is_allowed = allowed.contains(mark);
        async move {
            if row.needs_role() || !is_allowed {
                let request_line = format!("{} {}", request.method(), request.uri());
                let is_refused = is_refused(caller, request).await;
                assert_eq!(!is_refused, is_allowed, "{name}: {}: {request_line}", row.callers);
            }
        }
    });
    join_all(answers).await;
}

#[tokio::test]
async fn the_kubernetes_api_lets_everybody_do_what_the_table_says() {
    let server = invitations::server().await;
    let (callers, table) = (callers(&server).await, table());
    for (name, collection) in resources(&server).await {
        let row = table.get(&*name);
        let row = *row.unwrap_or_else(|| panic!("tests/scripts/rights.table has no row for {name}"));
        let part = name.split_once('/').map_or("", |(_, part)| part);
        for (mark, verbs) in [('r', row.verbs.0), ('w', row.verbs.1)] {
            for verb in verbs.split_whitespace() {
                check(&callers, &name, row, mark, || request(verb, &collection, part)).await;
            }
        }
    }
    for (path, row) in table
        .iter()
        .filter(|(path, row)| path.starts_with('/') && row.verbs.1.is_empty())
    {
        let get = || Request::get(*path).body(Body::empty()).expect("a request");
        check(&callers, path, *row, 'r', get).await;
    }
    server.stop().await;
}

#[tokio::test]
async fn a_watch_ends_with_the_right_to_it() {
    let server = invitations::server().await;
    let alice = invitations::person(&server, "alice").await;
    invitations::give_role(&server, "alice", "view").await;
    let request = api::WatchRequest {
        kind: wire(Kind::Pod),
        ..api::WatchRequest::default()
    };
    let mut objects = ObjectsClient::new(channel(&server, &alice));
    let watch = soon(objects.watch(request.clone())).await;
    let mut watch = watch.expect("she may look").into_inner();
    let binding = Key::new(Kind::ClusterRoleBinding, "", "alice");
    let deleted = soon(server.client.delete(&binding, DeleteOptions::default())).await;
    deleted.expect("it is deleted");
    let ended = soon(watch.message()).await.expect_err("her right has ended");
    let refused = soon(objects.watch(request)).await.map(drop);
    for refused in [ended, refused.expect_err("she may not look")] {
        assert_eq!(refused.code(), Code::PermissionDenied, "{refused}");
        assert!(
            refused.message().contains(r#"cannot watch resource "pods""#),
            "{refused}"
        );
    }
    server.stop().await;
}

/// As with `kubectl --as`. The headers must never be ignored: a careful user would act with all rights.
#[tokio::test]
async fn the_owner_can_act_as_somebody_else() {
    let server = TestServer::start().await;
    let http = server.http();
    let secrets = "/api/v1/namespaces/default/secrets";
    let user = ("impersonate-user", "alice");
    for (path, headers, code, expected) in [
        (secrets, vec![], StatusCode::OK, "SecretList"),
        (
            secrets,
            vec![user],
            StatusCode::FORBIDDEN,
            r#"User \"alice\" cannot list"#,
        ),
        (
            secrets,
            vec![user, ("impersonate-group", "system:masters")],
            StatusCode::OK,
            "SecretList",
        ),
        (
            secrets,
            vec![("impersonate-group", "a")],
            StatusCode::BAD_REQUEST,
            "Impersonate-User",
        ),
    ] {
        let answer = http.send(Method::GET, path, &headers, "").await;
        assert_eq!(answer.code, code, "{headers:?}: {answer:?}");
        assert!(answer.text.contains(expected), "{headers:?}: {answer:?}");
    }
    server.stop().await;
}

/// An update of the status also changes labels, and this one would let everybody with the role edit do everything.
#[tokio::test]
async fn nobody_gives_rights_by_a_status() {
    let server = invitations::server().await;
    let role = json!({
        "apiVersion": "rbac.authorization.k8s.io/v1", "kind": "ClusterRole", "metadata": {"name": "reporter"},
        "rules": [{"apiGroups": ["*"], "resources": ["*/status"], "verbs": ["update"]}],
    });
    server.create(role).await;
    invitations::give_role(&server, "alice", "reporter").await;
    let labels = json!({"rbac.authorization.k8s.io/aggregate-to-edit": "true"});
    let role = json!({
        "apiVersion": "rbac.authorization.k8s.io/v1", "kind": "ClusterRole",
        "metadata": {"name": "cluster-admin", "labels": labels},
    });
    let mut request = tonic::Request::new(api::UpdateRequest {
        object: Some(object(role).to_wire()),
        dry_run: true,
    });
    let alice = "alice".parse().expect("text");
    request.metadata_mut().insert("impersonate-user", alice);
    let refused = soon(server.objects().update_status(request)).await;
    let refused = refused.expect_err("she does not have these rights");
    assert!(refused.message().contains("would give rights"), "{refused}");
    server.stop().await;
}

/// All resources that the server offers, as the table names them, and the paths of their objects.
async fn resources(server: &TestServer) -> Vec<(String, String)> {
    let http = server.http();
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let groups = http.get("/apis").await.json();
    let groups = groups["groups"].as_array().expect("groups").iter();
    let versions = groups.map(|group| format!("/apis/{}", text(&group["versions"][0]["groupVersion"])));
    let mut found = Vec::new();
    for version in versions.chain(["/api/v1".to_owned()]) {
        let group = version
            .strip_prefix("/apis/")
            .and_then(|rest| rest.split_once('/'));
        let suffix = group.map_or_else(String::new, |(group, _)| format!(".{group}"));
        let listed = http.get(&version).await.json();
        for resource in listed["resources"].as_array().expect("resources") {
            let name = text(&resource["name"]);
            let (plural, part) = name.split_once('/').unwrap_or((&name, ""));
            let slash = if part.is_empty() { "" } else { "/" };
            let is_namespaced = resource["namespaced"] == true;
            let place = if is_namespaced { "/namespaces/default" } else { "" };
            found.push((
                format!("{plural}{suffix}{slash}{part}"),
                format!("{version}{place}/{plural}"),
            ));
        }
    }
    found
}

/// A request for one object of a collection or for all of them.
fn request(verb: &str, collection: &str, part: &str) -> Request<Body> {
    let slash = if part.is_empty() { "" } else { "/" };
    let object = format!("{collection}/{MISSING}{slash}{part}");
    let (method, path) = match verb {
        "list" => (Method::GET, collection.to_owned()),
        "watch" => (Method::GET, format!("{collection}?watch=1")),
        "create" if part.is_empty() => (Method::POST, collection.to_owned()),
        "deletecollection" => {
            let none = format!("dryRun=All&fieldSelector=metadata.name%3D{MISSING}");
            (Method::DELETE, format!("{collection}?{none}"))
        }
        "get" => (Method::GET, object),
        "create" => (Method::POST, object),
        "update" => (Method::PUT, object),
        "patch" => (Method::PATCH, object),
        "delete" => (Method::DELETE, object),
        other => panic!("no verb of objects: {other}"),
    };
    let request = Request::builder().method(method).uri(path);
    request.body(Body::empty()).expect("a request")
}

#[tokio::test]
async fn grpc_lets_everybody_do_what_the_table_says() {
    let server = invitations::server().await;
    let (callers, table) = (callers(&server).await, table());
    let mut seen = BTreeSet::new();
    for kind in Kind::ALL {
        let info = kind.info();
        let dot = if info.group.is_empty() { "" } else { "." };
        for (path, part, mark, message) in object_calls(*kind) {
            let name = format!("{}{dot}{}{part}", info.plural, info.group);
            let path = format!("/bosun.api.v1.{path}");
            check(&callers, &name, table[&*name], mark, || call(&path, &message)).await;
            seen.insert(path);
        }
    }
    let records = "/bosun.api.v1.JobRecords/Find";
    let row = table["jobrecords.bosun.dev"];
    check(&callers, records, row, 'r', || call(records, &[])).await;
    seen.insert(records.to_owned());
    let preview = "/bosun.api.v1.Previews/NodeLoss";
    check(&callers, preview, table["pods"], 'r', || call(preview, &[])).await;
    seen.insert(preview.to_owned());
    let upload = "/bosun.api.v1.Images/Upload";
    let row = table["loadedimages.bosun.dev/archive"];
    check(&callers, upload, row, 'w', || call(upload, &[])).await;
    seen.insert(upload.to_owned());
    for (method, name, mark, message) in job_calls() {
        let path = format!("/bosun.api.v1.Jobs/{method}");
        check(&callers, &path, table[name], mark, || call(&path, &message)).await;
        seen.insert(path);
    }
    for path in all_calls() {
        let service = path.rsplit_once('/').map_or("", |(service, _)| service);
        let row = table.get(&*path).or_else(|| table.get(&*format!("{service}/*")));
        match row {
            Some(row) => check(&callers, &path, *row, 'w', || call(&path, &[])).await,
            None => assert!(
                seen.contains(&path),
                "tests/scripts/rights.table has no row for {path}"
            ),
        }
    }
    server.stop().await;
}

/// The paths of all calls, and of some that other crates define.
fn all_calls() -> Vec<String> {
    let files = FileDescriptorSet::decode(FILE_DESCRIPTOR_SET)
        .expect("descriptors")
        .file;
    let files = files.iter().filter(|file| PACKAGES.contains(&file.package()));
    let mut calls = Vec::new();
    for file in files {
        for service in &file.service {
            let path = |method: &str| format!("/{}.{}/{method}", file.package(), service.name());
            calls.extend(service.method.iter().map(|method| path(method.name())));
        }
    }
    let others = table().into_keys().filter(|name| name.starts_with("/grpc."));
    calls.extend(others.map(str::to_owned));
    calls
}

/// The calls for objects of a kind: the path, the part of the object, whether it is read or changed, and a message.
fn object_calls(kind: Kind) -> Vec<(&'static str, &'static str, char, Vec<u8>)> {
    let document =
        json!({"apiVersion": kind.api_version(), "kind": kind.info().kind, "metadata": {"name": MISSING}});
    let update = api::UpdateRequest {
        object: Some(object(document.clone()).to_wire()),
        dry_run: true,
    };
    let update = update.encode_to_vec();
    let get = api::GetRequest {
        kind: wire(kind),
        name: MISSING.to_owned(),
        ..api::GetRequest::default()
    };
    let list = api::ListRequest {
        kind: wire(kind),
        ..api::ListRequest::default()
    };
    let patch = api::PatchRequest {
        kind: wire(kind),
        name: MISSING.to_owned(),
        r#type: api::patch_request::Type::Merge.into(),
        ..api::PatchRequest::default()
    };
    let apply = api::ServerSideApplyRequest {
        kind: wire(kind),
        name: MISSING.to_owned(),
        document: document.to_string().into(),
        field_manager: "test".to_owned(),
        dry_run: true,
        ..api::ServerSideApplyRequest::default()
    };
    let delete = api::DeleteCollectionRequest {
        kind: wire(kind),
        field_selector: format!("metadata.name={MISSING}"),
        ..api::DeleteCollectionRequest::default()
    };
    let mut calls = vec![
        ("Objects/Get", "", 'r', get.encode_to_vec()),
        ("Objects/List", "", 'r', list.encode_to_vec()),
        ("Objects/Watch", "", 'r', list.encode_to_vec()),
        // Some messages have the same first fields, and the others are empty here.
        ("Objects/Create", "", 'w', update.clone()),
        ("Objects/Update", "", 'w', update.clone()),
        ("Objects/Patch", "", 'w', patch.encode_to_vec()),
        ("Objects/ServerSideApply", "", 'w', apply.encode_to_vec()),
        ("Objects/Delete", "", 'w', get.encode_to_vec()),
        ("Objects/DeleteCollection", "", 'w', delete.encode_to_vec()),
    ];
    if kind.info().has_status {
        calls.push(("Objects/UpdateStatus", "/status", 'w', update.clone()));
    }
    if kind == Kind::Namespace {
        calls.push(("Objects/Finalize", "/finalize", 'w', update));
    }
    if kind == Kind::Pod {
        calls.extend(pod_calls());
    }
    calls
}

/// The calls of the service Jobs, with the row that decides. The Job to be started is invalid.
fn job_calls() -> [(&'static str, &'static str, char, Vec<u8>); 6] {
    let run = api::RunJobRequest {
        work: Some(api::run_job_request::Work::Job(Default::default())),
        ..api::RunJobRequest::default()
    };
    let named = api::WaitForJobRequest {
        name: MISSING.to_owned(),
        ..api::WaitForJobRequest::default()
    };
    [
        ("Run", "jobs.batch", 'w', run.encode_to_vec()),
        ("Start", "jobs.batch", 'w', run.encode_to_vec()),
        ("Follow", "pods/log", 'r', named.encode_to_vec()),
        ("Wait", "jobs.batch", 'r', named.encode_to_vec()),
        ("Cancel", "jobs.batch", 'w', named.encode_to_vec()),
        ("Trigger", "cronjobs.batch", 'w', named.encode_to_vec()),
    ]
}

/// The same for what only pods have.
fn pod_calls() -> [(&'static str, &'static str, char, Vec<u8>); 9] {
    let pod = || MISSING.to_owned();
    let logs = LogsRequest {
        pod: pod(),
        ..LogsRequest::default()
    };
    let run = api::RunLogsRequest {
        logs: Some(logs.clone()),
        ..api::RunLogsRequest::default()
    };
    let find = FindTailsRequest {
        pod: pod(),
        ..FindTailsRequest::default()
    };
    let evict = api::EvictRequest {
        pod: pod(),
        ..api::EvictRequest::default()
    };
    let bind = api::BindRequest {
        pod: pod(),
        ..api::BindRequest::default()
    };
    let start = DialogueStart {
        pod: pod(),
        ..DialogueStart::default()
    };
    let start = DialogueInput {
        input: Some(api::dialogue_input::Input::Start(start)),
    };
    [
        ("Objects/Logs", "/log", 'r', logs.encode_to_vec()),
        ("Tails/Find", "/log", 'r', find.encode_to_vec()),
        ("ContainerRuns/List", "/log", 'r', find.encode_to_vec()),
        ("ContainerRuns/Logs", "/log", 'r', run.encode_to_vec()),
        ("Objects/Evict", "/eviction", 'w', evict.encode_to_vec()),
        ("Objects/Bind", "/binding", 'w', bind.encode_to_vec()),
        ("Objects/Exec", "/exec", 'w', start.encode_to_vec()),
        ("Objects/Attach", "/attach", 'w', start.encode_to_vec()),
        ("Objects/PortForward", "/portforward", 'w', start.encode_to_vec()),
    ]
}
