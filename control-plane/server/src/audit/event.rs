//! The lines of the audit log: events in the form of `audit.k8s.io/v1`, which tools for Kubernetes read. They have no bodies of requests
//! and answers (level Metadata).

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::net::IpAddr;

use bosun_core::access::rbac::{AccessTarget, Subject};
use bosun_host::WallTime;
use bosun_proto::{MicroTime, Time};
use http::uri::PathAndQuery;
use serde::Serialize;

use super::request::{AuditRecord, Decided};

/// On the line that stands for lines which the disk did not take: how many.
const LOST: &str = "bosun.dev/lost-lines";
/// Who writes that line.
const LOG: &str = "bosun:audit-log";
/// Enough for most lines.
const LINE_BYTES: usize = 1 << 10;

/// How far a request has come.
#[derive(Clone, Copy, Debug, Serialize)]
pub(super) enum Stage {
    /// A stream was opened.
    ResponseStarted,
    /// The answer is complete, or the client has gone.
    ResponseComplete,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Event<'a> {
    kind: &'static str,
    api_version: &'static str,
    level: &'static str,
    #[serde(rename = "auditID")]
    audit_id: &'a str,
    stage: Stage,
    #[serde(rename = "requestURI")]
    request_uri: &'a str,
    verb: &'a str,
    user: User<'a>,
    #[serde(skip_serializing_if = "Option::is_none")]
    impersonated_user: Option<User<'a>>,
    #[serde(rename = "sourceIPs", skip_serializing_if = "Option::is_none")]
    source_ips: Option<[IpAddr; 1]>,
    #[serde(skip_serializing_if = "str::is_empty")]
    user_agent: Cow<'a, str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    object_ref: Option<ObjectReference<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    response_status: Option<ResponseStatus<'a>>,
    request_received_timestamp: MicroTime,
    stage_timestamp: MicroTime,
    annotations: &'a BTreeMap<Cow<'static, str>, Cow<'static, str>>,
}

#[derive(Serialize)]
struct User<'a> {
    #[serde(skip_serializing_if = "str::is_empty")]
    username: &'a str,
    #[serde(skip_serializing_if = "str::is_empty")]
    uid: &'a str,
    #[serde(skip_serializing_if = "<[String]>::is_empty")]
    groups: &'a [String],
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    extra: BTreeMap<&'a str, Vec<&'a str>>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ObjectReference<'a> {
    resource: &'a str,
    #[serde(skip_serializing_if = "str::is_empty")]
    namespace: &'a str,
    #[serde(skip_serializing_if = "str::is_empty")]
    name: &'a str,
    #[serde(skip_serializing_if = "str::is_empty")]
    api_group: &'a str,
    #[serde(skip_serializing_if = "str::is_empty")]
    subresource: &'a str,
}

#[derive(Serialize)]
struct ResponseStatus<'a> {
    #[serde(skip_serializing_if = "str::is_empty")]
    message: &'a str,
    code: u16,
}

impl<'a> From<&'a Subject> for User<'a> {
    fn from(subject: &'a Subject) -> Self {
        Self {
            username: &subject.name,
            uid: "",
            groups: &subject.groups,
            extra: BTreeMap::new(),
        }
    }
}

/// The line about a request that this server has decided.
pub(super) fn line(
    record: &AuditRecord,
    decided: &Decided,
    stage: Stage,
    id: &str,
    now: WallTime,
) -> Vec<u8> {
    let request = decided.request.borrowed();
    let object_ref = match request.target {
        AccessTarget::Path(_) => None,
        AccessTarget::Object(object) => Some(ObjectReference {
            resource: object.resource,
            namespace: object.namespace,
            name: if object.name.is_empty() {
                &record.created
            } else {
                object.name
            },
            api_group: object.group,
            subresource: object.subresource,
        }),
    };
    let user_agent = record.user_agent.as_ref();
    encode(&Event {
        audit_id: id,
        stage,
        request_uri: record.uri.path_and_query().map_or("", PathAndQuery::as_str),
        verb: request.verb,
        user: User::from(&decided.identity.user),
        impersonated_user: impersonated_user(decided),
        source_ips: Some([record.client.address]),
        user_agent: user_agent.map_or(Cow::Borrowed(""), |name| String::from_utf8_lossy(name.as_bytes())),
        object_ref,
        response_status: record.code.map(|code| ResponseStatus {
            message: &decided.refusal,
            code,
        }),
        ..Event::new(&record.annotations, record.received, now)
    })
}

fn impersonated_user(decided: &Decided) -> Option<User<'_>> {
    let acts_as = decided.identity.acts_as.as_ref()?;
    let mut extra: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for (name, value) in &acts_as.extra {
        extra.entry(name).or_default().push(value);
    }
    Some(User {
        username: &acts_as.user,
        uid: &acts_as.uid,
        groups: &acts_as.groups,
        extra,
    })
}

/// The line that says how many others are missing.
pub(super) fn lost_lines(count: u64, id: &str, now: WallTime) -> Vec<u8> {
    let annotations = BTreeMap::from([(LOST.into(), Cow::Owned(count.to_string()))]);
    let mut event = Event::new(&annotations, now, now);
    event.audit_id = id;
    event.user.username = LOG;
    encode(&event)
}

impl<'a> Event<'a> {
    /// An event without a request.
    fn new(
        annotations: &'a BTreeMap<Cow<'static, str>, Cow<'static, str>>,
        received: WallTime,
        now: WallTime,
    ) -> Self {
        Self {
            kind: "Event",
            api_version: "audit.k8s.io/v1",
            level: "Metadata",
            audit_id: "",
            stage: Stage::ResponseComplete,
            request_uri: "",
            verb: "",
            user: User {
                username: "",
                uid: "",
                groups: &[],
                extra: BTreeMap::new(),
            },
            impersonated_user: None,
            source_ips: None,
            user_agent: Cow::Borrowed(""),
            object_ref: None,
            response_status: None,
            request_received_timestamp: Time::from(received).into(),
            stage_timestamp: Time::from(now).into(),
            annotations,
        }
    }
}

/// One line. In JSON, a line break within a text is written as `\n`.
fn encode(event: &Event<'_>) -> Vec<u8> {
    let mut line = Vec::with_capacity(LINE_BYTES);
    serde_json::to_writer(&mut line, event).expect("an event has string keys and no failing parts");
    line.push(b'\n');
    line
}
