//! Which requests have lines in the audit log, and what these say.

use std::path::Path;

use bosun_core::access::rbac::AccessedObject;
use bosun_core::state::{Command, Machine, NO_REQUEST, Write};
use bosun_host::Disk;
use bosun_host_testing::SimulatedDisk;
use bosun_proto::Time;
use http::Request;
use serde_json::Value;
use tokio_util::sync::CancellationToken;

use super::*;

fn log() -> (AuditLog, SimulatedDisk) {
    let (host, disk) = bosun_host_testing::host(1, WallTime::UNIX_EPOCH);
    let log = AuditLog::start(&host, Path::new("/data"), &CancellationToken::new());
    (log, disk)
}

/// The lines in a file, after all that wait were written.
async fn lines(log: &AuditLog, disk: &SimulatedDisk, name: &str) -> Vec<Value> {
    log.flush().await;
    let text = disk
        .read(&Path::new("/data/audit").join(name))
        .unwrap_or_default();
    let lines = text.split_inclusive(|byte| *byte == b'\n');
    lines.map(|line| serde_json::from_slice(line).unwrap()).collect()
}

fn begin(log: &AuditLog, uri: &str) -> AuditedRequest {
    let request = Request::get(uri).header("user-agent", "kubectl \"x\"");
    let client = AuditedClient::parse("10.0.0.9").unwrap();
    log.begin(client, &request.body(Body::empty()).unwrap())
}

fn response(code: u16) -> Response<Body> {
    let mut response = Response::new(Body::empty());
    *response.status_mut() = StatusCode::from_u16(code).unwrap();
    response
}

/// A request like `create jobs.batch/status`, or `get /version`.
fn parse(text: &str) -> AccessRequest<'_> {
    let (verb, what) = text.split_once(' ').unwrap();
    if what.starts_with('/') {
        let target = AccessTarget::Path(what);
        return AccessRequest { verb, target };
    }
    let (what, subresource) = what.split_once('/').unwrap_or((what, ""));
    let (resource, group) = what.split_once('.').unwrap_or((what, ""));
    let target = AccessTarget::Object(AccessedObject {
        group,
        resource,
        subresource,
        namespace: "shop",
        name: "",
    });
    AccessRequest { verb, target }
}

#[tokio::test(start_paused = true)]
async fn changes_commands_secrets_and_refusals_have_lines() {
    let refused = || Err("no role allows it".to_owned());
    for (text, verdict, code, expected) in [
        ("create jobs.batch", Ok(""), 201, [1, 0]),
        ("deletecollection pods", Ok(""), 200, [1, 0]),
        ("patch pods/status", Ok(""), 404, [1, 0]),
        ("create serviceaccounts/token", Ok(""), 201, [1, 0]),
        ("get pods", Ok(""), 200, [0, 0]),
        ("watch pods", Ok(""), 200, [0, 0]),
        ("get pods", refused(), 403, [0, 1]),
        // By a level of Pod Security, for example.
        ("create pods", Ok(""), 403, [1, 0]),
        ("get secrets", Ok(""), 200, [1, 0]),
        // At the start and at the end.
        ("watch secrets", Ok(""), 200, [2, 0]),
        ("create pods/exec", Ok(""), 101, [2, 0]),
        ("create pods/exec", Ok(""), 404, [1, 0]),
        (
            "create selfsubjectaccessreviews.authorization.k8s.io",
            Ok(""),
            201,
            [0, 0],
        ),
        ("create leases.coordination.k8s.io", Ok(""), 201, [1, 0]),
        ("update leases.coordination.k8s.io", Ok(""), 200, [0, 0]),
        ("get /version", Ok(""), 200, [0, 0]),
        ("post /bosun.api.v1.Cluster/Describe", Ok(""), 200, [0, 0]),
        ("post /bosun.api.v1.Cluster/RemoveServer", Ok(""), 200, [1, 0]),
    ] {
        let (log, disk) = log();
        let audited = begin(&log, "/");
        audited.decided(&parse(text), verdict, || Identity::named("alice"));
        drop(audited.answered(response(code)));
        let mut found = [0, 0];
        for (count, name) in found.iter_mut().zip(["audit.log", "refused.log"]) {
            *count = lines(&log, &disk, name).await.len();
        }
        assert_eq!(found, expected, "{text} {code}");
    }
}

fn object(value: Value) -> Object {
    Object::from_json(value).unwrap().0
}

/// The state with a namespace whose pods are compared with a level.
fn snapshot() -> Snapshot {
    let labels = json!({"pod-security.kubernetes.io/audit": "baseline"});
    let metadata = json!({"name": "shop", "labels": labels});
    let namespace = object(json!({"apiVersion": "v1", "kind": "Namespace", "metadata": metadata}));
    let mut machine = Machine::default();
    machine.execute(Command {
        request_id: NO_REQUEST,
        time: Time::default(),
        writes: vec![Write::Create(namespace)],
    });
    machine.snapshot()
}

#[tokio::test(start_paused = true)]
async fn a_line_has_the_form_of_kubernetes_and_stays_one_line() {
    let (log, disk) = log();
    let pod = object(json!({
        "apiVersion": "v1", "kind": "Pod", "metadata": {"name": "a\n\"b", "namespace": "shop"},
        "spec": {"hostNetwork": true, "containers": [{"name": "main", "image": "busybox"}]},
    }));
    let identity = Identity {
        user: Subject {
            name: "alice".to_owned(),
            groups: vec!["team".to_owned()],
        },
        acts_as: Some(Impersonation {
            user: "bob".to_owned(),
            extra: vec![("scope".to_owned(), "all".to_owned())],
            ..Impersonation::default()
        }),
    };
    let audited = begin(&log, "http://here/api/v1/namespaces/shop/pods?dryRun=All");
    audited.decided(&parse("create pods"), Ok("a binding"), || identity);
    let dry_run = true;
    audited.writes(&snapshot(), &pod, dry_run);
    drop(audited.answered(response(201)));

    let mut lines = lines(&log, &disk, "audit.log").await;
    assert_eq!(lines.len(), 1, "{lines:?}");
    let mut line = lines.remove(0);
    let id = line["auditID"].take();
    assert_eq!(id.as_str().map(str::len), Some(36), "{id}");
    let violation = line["annotations"][VIOLATIONS].take().to_string();
    assert!(violation.contains("would violate PodSecurity"), "{violation}");
    let expected = json!({
        "kind": "Event",
        "apiVersion": "audit.k8s.io/v1",
        "level": "Metadata",
        "auditID": null,
        "stage": "ResponseComplete",
        "requestURI": "/api/v1/namespaces/shop/pods?dryRun=All",
        "verb": "create",
        "user": {"username": "alice", "groups": ["team"]},
        "impersonatedUser": {"username": "bob", "extra": {"scope": ["all"]}},
        "sourceIPs": ["10.0.0.9"],
        "userAgent": "kubectl \"x\"",
        "objectRef": {"resource": "pods", "namespace": "shop", "name": "a\n\"b"},
        "responseStatus": {"code": 201},
        "requestReceivedTimestamp": "1970-01-01T00:00:00.000000Z",
        "stageTimestamp": "1970-01-01T00:00:00.000000Z",
        "annotations": {
            DECISION: "allow", REASON: "a binding", VIOLATIONS: null, DRY_RUN: "true",
        },
    });
    assert_eq!(line, expected);
}

#[tokio::test(start_paused = true)]
async fn a_stream_has_a_line_when_it_opens_and_one_when_it_ends() {
    let (log, disk) = log();
    let audited = begin(&log, "/bosun.api.v1.Objects/Exec");
    audited.decided(&parse("create pods/exec"), Ok(""), || Identity::named("alice"));
    let command = ["sh", "-c", "ls \"$HOME\""].map(str::to_owned);
    audited.runs(&StreamStart {
        command: command.into(),
        ..StreamStart::default()
    });
    let open = audited.answered(response(200));
    let lines_now = lines(&log, &disk, "audit.log").await;
    assert_eq!(lines_now.len(), 1);
    drop(open);
    let lines = lines(&log, &disk, "audit.log").await;
    assert_eq!(lines[0], lines_now[0]);
    for (line, stage) in lines.iter().zip(["ResponseStarted", "ResponseComplete"]) {
        assert_eq!(
            (&line["stage"], &line["auditID"]),
            (&Value::from(stage), &lines[0]["auditID"])
        );
        assert_eq!(line["annotations"][COMMAND], r#"["sh","-c","ls \"$HOME\""]"#);
    }
    assert_eq!(lines.len(), 2);
}

#[tokio::test(start_paused = true)]
async fn a_client_that_leaves_early_has_a_line_and_another_server_writes_its_own() {
    let (log, disk) = log();
    let left = begin(&log, "/");
    let passed_on = begin(&log, "/");
    for audited in [&left, &passed_on] {
        audited.decided(&parse("delete pods"), Ok(""), || Identity::named("alice"));
    }
    assert_eq!(passed_on.pass_on().unwrap(), "10.0.0.9");
    drop(passed_on.answered(response(200)));
    drop(left);
    let lines = lines(&log, &disk, "audit.log").await;
    assert_eq!(lines.len(), 1);
    assert_eq!(lines[0]["responseStatus"], Value::Null);
}

/// gRPC has its own codes, in other headers.
#[test]
fn every_answer_has_an_http_status() {
    let refused = crate::refusals::status_of(bosun_core::refusal::Refusal::Expired(String::new()));
    for (status, expected) in [
        (refused, 410),
        (Status::permission_denied("no"), 403),
        (Status::unauthenticated("who?"), 401),
        (Status::internal("a defect"), 500),
    ] {
        assert_eq!(code_of(&status.into_http()), expected);
    }
    assert_eq!(code_of(&response(201)), 201);
}
