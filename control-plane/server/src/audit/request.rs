//! What the audit log gets to know about one request, from the parts of the server through which it passes.

use std::borrow::Cow;
use std::collections::BTreeMap;

use bosun_core::access::rbac::{AccessRequest, AccessTarget, Impersonation, Subject, is_discovery_call};
use bosun_core::admission::pod_security::audit_violation;
use bosun_core::state::Snapshot;
use bosun_host::WallTime;
use bosun_proto::Object;
use bosun_proto::api::DialogueStart as StreamStart;
use bosun_proto::meta_v1;
use futures::{StreamExt, stream};
use http::{Extensions, HeaderValue, Response, StatusCode, Uri};
use http_body_util::{BodyStream, StreamBody};
use parking_lot::{Mutex, MutexGuard};
use prost::Message as _;
use serde_json::json;
use tonic::body::Body;
use tonic::{Code, Status};

use super::client::AuditedClient;
use super::event::Stage;
use super::{AuditLog, OwnedRequest};
use crate::shared_value::SharedValue;

/// Whether the request was allowed, and why. Source of both names: Kubernetes.
const DECISION: &str = "authorization.k8s.io/decision";
const REASON: &str = "authorization.k8s.io/reason";
/// What a pod does beyond the level for audits of its namespace. Source: Kubernetes.
const VIOLATIONS: &str = "pod-security.kubernetes.io/audit-violations";
/// On a request that only tries something out.
const DRY_RUN: &str = "bosun.dev/dry-run";
/// The command of `bosun exec`. Other clients have it in the URI.
const COMMAND: &str = "bosun.dev/command";
/// The number of the Linux user who has sent a request on the server's machine. Several may be its owner, or use it without a key.
const LOCAL_USER: &str = "bosun.dev/local-user";

/// A request on its way through the server. All that work on it share this, and it gets its line in the log when the last one is done. So
/// there is also a line if the client disconnects before the answer. By default, there is none.
#[derive(Clone, Default)]
pub(crate) struct AuditedRequest(Option<SharedValue<Pending>>);

/// A request without its last line.
struct Pending {
    log: AuditLog,
    record: Mutex<AuditRecord>,
}

/// What is known about a request.
pub(super) struct AuditRecord {
    /// Different for each request to this server.
    pub(super) number: u64,
    pub(super) received: WallTime,
    pub(super) client: AuditedClient,
    pub(super) user_agent: Option<HeaderValue>,
    pub(super) uri: Uri,
    /// `None` until this server decides the request. Then there is no line.
    pub(super) decided: Option<Decided>,
    /// The name of the object that the request has created.
    pub(super) created: String,
    /// The HTTP status of the answer; `None` if there was none.
    pub(super) code: Option<u16>,
    pub(super) annotations: BTreeMap<Cow<'static, str>, Cow<'static, str>>,
}

/// Who wants to do what.
pub(super) struct Decided {
    pub(super) request: OwnedRequest,
    pub(super) identity: Identity,
    /// Why it was refused; empty if it was allowed.
    pub(super) refusal: String,
}

/// Who sends a request.
pub(crate) struct Identity {
    /// The sender.
    pub(crate) user: Subject,
    /// As whom they act, if they act as somebody else.
    pub(crate) acts_as: Option<Impersonation>,
}

impl Identity {
    /// Somebody of whom only the name is known, or nothing if that is empty.
    pub(crate) fn named(name: &str) -> Self {
        let user = Subject {
            name: name.to_owned(),
            ..Subject::default()
        };
        Self { user, acts_as: None }
    }
}

impl AuditedRequest {
    /// Begins the record of a request.
    pub(super) fn new(log: AuditLog, record: AuditRecord) -> Self {
        let record = Mutex::new(record);
        Self(Some(SharedValue::new(Pending { log, record })))
    }

    /// The record of a request with these extensions.
    pub(crate) fn of(extensions: &Extensions) -> Self {
        extensions.get().cloned().unwrap_or_default()
    }

    pub(crate) fn has_record(&self) -> bool {
        self.0.is_some()
    }

    /// Notes that this server has decided a request: why it is allowed, or the refusal.
    pub(crate) fn decided(
        &self,
        request: &AccessRequest<'_>,
        verdict: Result<&str, String>,
        identity: impl FnOnce() -> Identity,
    ) {
        let Some(pending) = &self.0 else { return };
        // Most requests only read.
        if verdict.is_ok() && !is_logged(request) {
            return;
        }
        let (decision, reason, refusal) = match verdict {
            Ok(reason) => ("allow", reason.to_owned(), String::new()),
            Err(refusal) => ("forbid", String::new(), refusal),
        };
        let mut record = pending.lock();
        record.annotations.insert(DECISION.into(), decision.into());
        record.annotations.insert(REASON.into(), reason.into());
        if let Some(uid) = record.client.local_user {
            record
                .annotations
                .insert(LOCAL_USER.into(), uid.to_string().into());
        }
        record.decided = Some(Decided {
            request: OwnedRequest::from(request),
            identity: identity(),
            refusal,
        });
    }

    /// Notes what a write does to an object.
    pub(crate) fn writes(&self, snapshot: &Snapshot, object: &Object, dry_run: bool) {
        let Some(pending) = &self.0 else { return };
        let mut record = pending.lock();
        let Some(decided) = &record.decided else { return };
        let request = decided.request.borrowed();
        let is_create = request.verb == "create";
        let may_violate = matches!(request.verb, "create" | "update" | "patch")
            && matches!(request.target, AccessTarget::Object(target) if target.subresource.is_empty());
        if is_create {
            record.created.clone_from(&object.metadata().name);
        }
        if may_violate && let Some(violation) = audit_violation(snapshot, object) {
            record.annotations.insert(VIOLATIONS.into(), violation.into());
        }
        if dry_run {
            record.annotations.insert(DRY_RUN.into(), "true".into());
        }
    }

    /// Notes what admission policies say about the request.
    pub(crate) fn annotate(&self, annotations: BTreeMap<String, String>) {
        let Some(pending) = &self.0 else { return };
        let mut record = pending.lock();
        for (key, value) in annotations {
            // A policy cannot replace what the server has noted.
            record.annotations.entry(key.into()).or_insert(value.into());
        }
    }

    /// Notes the command that a stream runs in a pod.
    pub(crate) fn runs(&self, start: &StreamStart) {
        let Some(pending) = &self.0 else { return };
        let words = start.words();
        if !words.is_empty() {
            let words: Vec<_> = words.iter().map(|word| String::from_utf8_lossy(word)).collect();
            let command = json!(words).to_string();
            pending.lock().annotations.insert(COMMAND.into(), command.into());
        }
    }

    /// Leaves the line to the server that gets the request now. Returns the client for it.
    pub(crate) fn pass_on(&self) -> Option<HeaderValue> {
        let mut record = self.0.as_ref()?.lock();
        record.decided = None;
        HeaderValue::try_from(record.client.to_string()).ok()
    }

    /// Notes the answer. A stream gets a line at once, and another one at its end.
    pub(crate) fn answered(self, response: Response<Body>) -> Response<Body> {
        let is_open = self.0.as_ref().is_some_and(|pending| pending.answered(&response));
        // A connection that is upgraded from HTTP has no body. What transfers its data shares the record.
        if !is_open || response.status() == StatusCode::SWITCHING_PROTOCOLS {
            return response;
        }
        response.map(|body| {
            let state = (BodyStream::new(body), self);
            let frames = stream::unfold(state, |(mut frames, audited)| async move {
                let frame = frames.next().await?;
                Some((frame, (frames, audited)))
            });
            Body::new(StreamBody::new(frames))
        })
    }
}

impl std::fmt::Debug for AuditedRequest {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str("AuditedRequest")
    }
}

impl Pending {
    fn lock(&self) -> MutexGuard<'_, AuditRecord> {
        self.record.lock()
    }

    /// Notes the answer, and returns whether it opens a stream.
    fn answered(&self, response: &Response<Body>) -> bool {
        let mut record = self.lock();
        let Some(decided) = &record.decided else {
            return false;
        };
        let code = code_of(response);
        let is_open = code < 400 && is_stream(&decided.request.borrowed());
        record.code = Some(code);
        if is_open {
            self.log.write(&record, Stage::ResponseStarted);
        }
        is_open
    }
}

impl Drop for Pending {
    fn drop(&mut self) {
        self.log.write(&self.lock(), Stage::ResponseComplete);
    }
}

/// Whether the log has a line about a request that is allowed: it changes something, runs a command, or reads Secrets.
fn is_logged(request: &AccessRequest<'_>) -> bool {
    let reads = matches!(request.verb, "get" | "head" | "list" | "options" | "watch");
    match request.target {
        AccessTarget::Path(path) => !reads && !is_discovery_call(path),
        AccessTarget::Object(object) => match (object.group, object.resource) {
            ("", "secrets") => true,
            // Only the pod knows what a GET does there. The proxy of a node has only metrics, whose scrapes would fill the log.
            ("", "pods" | "services") if object.subresource == "proxy" => true,
            // They only ask something, although the verb is `create`.
            ("authentication.k8s.io" | "authorization.k8s.io", _) => false,
            // Programs renew their Leases every few seconds, and would soon fill the log.
            ("coordination.k8s.io", "leases") => !reads && !matches!(request.verb, "patch" | "update"),
            _ => !reads,
        },
    }
}

/// Whether the answer goes on until somebody ends it.
fn is_stream(request: &AccessRequest<'_>) -> bool {
    let AccessTarget::Object(object) = request.target else {
        return false;
    };
    request.verb == "watch" || matches!(object.subresource, "attach" | "exec" | "portforward")
}

/// The HTTP status of an answer. That of gRPC is in other headers, and in its details if the API has refused something.
pub(crate) fn code_of(response: &Response<Body>) -> u16 {
    let Some(status) = Status::from_header_map(response.headers()) else {
        return response.status().as_u16();
    };
    let detailed = meta_v1::Status::decode(status.details());
    let detailed = detailed
        .ok()
        .and_then(|detailed| u16::try_from(detailed.code).ok());
    if let Some(code) = detailed.filter(|code| *code != 0) {
        return code;
    }
    match status.code() {
        Code::Ok => 200,
        Code::InvalidArgument | Code::FailedPrecondition => 400,
        Code::Unauthenticated => 401,
        Code::PermissionDenied => 403,
        Code::Unavailable => 503,
        _ => 500,
    }
}

#[cfg(test)]
#[path = "request_tests.rs"]
mod tests;
