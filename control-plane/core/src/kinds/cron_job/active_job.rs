//! The entries of `status.active`, and what a CronJob says when it replaces one.

use bosun_proto::Kind;
use bosun_proto::core_v1::ObjectReference;

/// The reason of the warning that `concurrencyPolicy: Replace` has stopped a run.
pub const REPLACED_REASON: &str = "ReplacedJob";
/// The message of that warning. It names no Job, so that one Event counts all such runs.
pub const REPLACED_MESSAGE: &str =
    "A run was stopped before it finished, because the next one was due and concurrencyPolicy is Replace";

/// The entry of `status.active` for a Job.
pub fn active_job(namespace: &str, name: &str, uid: &str) -> ObjectReference {
    ObjectReference {
        kind: Kind::Job.info().kind.to_owned(),
        api_version: Kind::Job.api_version().to_owned(),
        namespace: namespace.to_owned(),
        name: name.to_owned(),
        uid: uid.to_owned(),
        ..ObjectReference::default()
    }
}
