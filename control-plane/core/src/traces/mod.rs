//! Traces: where the time of a Job or a pod went, from its creation to its end.
//!
//! The stored object has all times when it ends, so nothing has to be noted before. All ids follow from uids: if two leaders send the same
//! span, it is one, and the trace of a Job has the uid of the Job as its id. A pod without a Job has a trace of its own.

mod pods;

use std::iter;
use std::sync::Arc;

use bosun_proto::batch_v1::Job;
use bosun_proto::core_v1::Pod;
use bosun_proto::meta_v1::{ObjectMeta, OwnerReference};
use bosun_proto::scalars::Time;
use bosun_proto::{Kind, Object, Resource};
use uuid::Uuid;

use crate::job_records::ended_job;
use crate::kinds::{self, job, pod};
use crate::state::{Change, Snapshot, TooOld};

/// How many owners of a pod are named: its Job and the CronJob of that, or its ReplicaSet and the Deployment of that.
const OWNERS_NAMED_MAX: usize = 2;
/// The longest text in a span, in characters. Longer ones are cut, because clients choose paths and messages, and thousands of
/// spans may wait for the collector.
const TEXT_CHARS_MAX: usize = 1_000;

/// A part of a trace.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Span {
    /// The id of the trace.
    pub trace_id: u128,
    /// The id of the span.
    pub id: u64,
    /// The span of which this is a part; `None` if it is the first one of the trace.
    pub parent: Option<u64>,
    /// What took the time. The names of objects are in the attributes, because programs count spans by name.
    pub name: String,
    /// Whether it is about a request.
    pub kind: SpanKind,
    /// When it began.
    pub start: Time,
    /// When it ended.
    pub end: Time,
    /// What else is known, by the names that the semantic conventions of OpenTelemetry give it.
    pub attributes: Vec<(&'static str, Attribute)>,
    /// Why it has failed, if it has.
    pub failure: Option<String>,
}

/// Whether a span is about a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SpanKind {
    /// It is about a Job, a pod, or a part of something.
    Internal,
    /// A client has waited for the answer of a server.
    Server,
}

/// The value of an attribute.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Attribute {
    /// A text.
    Text(String),
    /// A number.
    Number(i64),
}

impl From<&str> for Attribute {
    fn from(text: &str) -> Self {
        Self::Text(cut(text))
    }
}

/// A text as it is in a span.
fn cut(text: &str) -> String {
    text.chars().take(TEXT_CHARS_MAX).collect()
}

impl Span {
    /// A span that is a part of this one, without attributes.
    #[must_use]
    pub fn part(&self, id: u64, name: &str, start: Time, end: Time) -> Self {
        Self {
            trace_id: self.trace_id,
            id,
            parent: Some(self.id),
            name: name.to_owned(),
            kind: SpanKind::Internal,
            start,
            // The clocks of two machines may differ.
            end: end.max(start),
            attributes: Vec::new(),
            failure: None,
        }
    }
}

/// The spans of all pods and Jobs that have ended after `version`, and of the images that were pulled since.
///
/// # Errors
/// The history no longer has all changes since then.
pub fn since(snapshot: &Snapshot, version: u64, now: Time) -> Result<Vec<Span>, TooOld> {
    let changes = snapshot.history().since(version)?;
    Ok(changes
        .flat_map(|change| of_change(snapshot, change, now))
        .collect())
}

fn of_change(snapshot: &Snapshot, change: &Change, now: Time) -> Vec<Span> {
    match change.object() {
        Object::Job(_) => {
            let span = ended_job(change).and_then(|job| of_job(snapshot, job, now));
            span.into_iter().collect()
        }
        Object::Pod(_) => match ended_pod(change, now) {
            Some((pod, end)) => pods::spans(snapshot, pod, end),
            None => Vec::new(),
        },
        Object::Event(event) if change.old.is_none() => pods::pull(snapshot, event).into_iter().collect(),
        _ => Vec::new(),
    }
}

fn of_job(snapshot: &Snapshot, job: &Job, now: Time) -> Option<Span> {
    let (metadata, status) = (job.metadata(), job::status(job));
    let end = job::finished_at(status).unwrap_or(now);
    let failed = job::condition(status, "Failed").filter(|failed| failed.status == "True");
    let mut attributes = vec![
        ("k8s.job.name", metadata.name.as_str().into()),
        ("k8s.job.uid", metadata.uid.as_str().into()),
    ];
    attributes.extend(surroundings(snapshot, metadata));
    Some(Span {
        attributes,
        failure: failed.map(|failed| cut(&format!("{}: {}", failed.reason, failed.message))),
        ..lifetime("job", metadata, end)?
    })
}

/// The pod that has finished with this change, or that was removed before it could finish, and the time of its end.
fn ended_pod(change: &Change, now: Time) -> Option<(&Arc<Pod>, Time)> {
    let old = change.old.as_ref().and_then(Pod::from_object);
    if old.is_some_and(|old| pod::is_finished(old)) {
        return None;
    }
    match change.new.as_ref().and_then(Pod::from_object) {
        Some(new) => pod::is_finished(new).then(|| (new, pod::finished_at(new).unwrap_or(now))),
        None => Some((old?, now)),
    }
}

/// The span of a whole pod or Job, without attributes. `None` if it has a uid that no server gives.
fn lifetime(name: &str, metadata: &ObjectMeta, end: Time) -> Option<Span> {
    let uid = Uuid::try_parse(&metadata.uid).ok()?;
    let owner = kinds::controller_of(metadata).filter(|owner| owner.kind == Kind::Job.info().kind);
    let job = owner.and_then(|owner| Uuid::try_parse(&owner.uid).ok());
    let start = metadata.creation_timestamp.unwrap_or(end);
    Some(Span {
        trace_id: job.unwrap_or(uid).as_u128(),
        id: id_of(uid),
        parent: job.map(id_of),
        name: name.to_owned(),
        kind: SpanKind::Internal,
        start,
        end: end.max(start),
        attributes: Vec::new(),
        failure: None,
    })
}

/// The id of the span of the whole object with this uid.
fn id_of(uid: Uuid) -> u64 {
    uid.as_u64_pair().0
}

/// The attributes with the namespace and the owners of an object.
fn surroundings(snapshot: &Snapshot, metadata: &ObjectMeta) -> Vec<(&'static str, Attribute)> {
    let namespace = ("k8s.namespace.name", metadata.namespace.as_str().into());
    let owners = iter::successors(kinds::controller_of(metadata), |owner| {
        let owner = snapshot.owner(&metadata.namespace, owner)?;
        kinds::controller_of(owner.metadata())
    });
    let owners = owners.take(OWNERS_NAMED_MAX).filter_map(owner_attribute);
    iter::once(namespace).chain(owners).collect()
}

fn owner_attribute(owner: &OwnerReference) -> Option<(&'static str, Attribute)> {
    let name = match owner.kind.as_str() {
        "CronJob" => "k8s.cronjob.name",
        "DaemonSet" => "k8s.daemonset.name",
        "Deployment" => "k8s.deployment.name",
        "Job" => "k8s.job.name",
        "ReplicaSet" => "k8s.replicaset.name",
        "ReplicationController" => "k8s.replicationcontroller.name",
        "StatefulSet" => "k8s.statefulset.name",
        _ => return None,
    };
    Some((name, owner.name.as_str().into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_texts_are_cut() {
        let path = "é".repeat(2 * TEXT_CHARS_MAX);
        let expected = "é".repeat(TEXT_CHARS_MAX);
        assert_eq!(Attribute::from(path.as_str()), Attribute::Text(expected));
    }
}
