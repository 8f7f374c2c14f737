//! Tells a controller that only some of its new objects have passed the admission webhooks and policies.

use std::sync::Arc;

use bosun_proto::Kind;

use super::snapshot::Snapshot;

/// The most objects of a kind that one decision may create. It is not part of the state, and `apply` never sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CreationLimit {
    /// The kind of the new objects.
    pub kind: Kind,
    /// How many are allowed.
    pub count: usize,
    /// Why the next one is not, for people.
    pub reason: String,
}

impl Snapshot {
    /// The same state, for a decision within these limits.
    #[must_use]
    pub fn with_creation_limits(&self, limits: &[CreationLimit]) -> Self {
        let mut limited = self.clone();
        limited.creation_limits = Some(Arc::from(limits));
        limited
    }

    pub(crate) fn creation_limits(&self) -> &[CreationLimit] {
        self.creation_limits.as_deref().unwrap_or_default()
    }

    /// The tightest limit for new pods.
    pub fn pod_creation_limit(&self) -> Option<&CreationLimit> {
        let of_pods = self
            .creation_limits()
            .iter()
            .filter(|limit| limit.kind == Kind::Pod);
        of_pods.min_by_key(|limit| limit.count)
    }
}
