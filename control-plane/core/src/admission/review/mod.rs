//! The pure parts of a review by admission webhooks: which of them get a request, what they are sent, and what their answers mean.
//! The server makes the calls.

mod answer;
mod backends;
mod deletions;
pub(super) mod documents;
mod matching;
mod objects;
mod request;

use bosun_proto::Kind;

pub use answer::{Answer, internal_error, patched};
pub(super) use answer::{MESSAGE_BYTES_MAX, WARNING_BYTES_MAX};
pub use backends::{has_ended_with_namespace, may_change_answers, ready_backends, webhook_services};
pub use deletions::{deleted_by, deletion_request, may_delete};
pub use matching::{concerns, may_mutate, policy_versions};
pub use objects::{candidate, check_created, read_changed, readmit};
pub use request::{Operation, Request};

pub use crate::kinds::admission_webhook::Webhook;
use crate::state::Snapshot;

const CONFIGURATIONS: [Kind; 2] = [
    Kind::MutatingWebhookConfiguration,
    Kind::ValidatingWebhookConfiguration,
];

/// Whether the cluster has any webhook or bound policy. Without one, this test is all that a write pays.
pub fn is_configured(snapshot: &Snapshot) -> bool {
    let mut kinds = CONFIGURATIONS
        .into_iter()
        .chain([Kind::ValidatingAdmissionPolicyBinding]);
    kinds.any(|kind| snapshot.count(kind) > 0)
}

/// All webhooks in the order of their calls: the mutating ones first, each kind by the names of the configurations.
pub fn webhooks(snapshot: &Snapshot) -> Vec<Webhook<'_>> {
    let configurations = CONFIGURATIONS
        .into_iter()
        .flat_map(|kind| snapshot.list(kind, None));
    configurations.flat_map(Webhook::all_of).collect()
}
