//! Tells a controller which of its deletions have passed the admission webhooks and policies.

use std::collections::BTreeMap;
use std::sync::Arc;

use bosun_proto::Object;

use super::snapshot::Snapshot;

/// The result of the review of a plan's deletions. It is not part of the state, and `apply` never sees it.
#[derive(Debug, Default)]
pub struct DeletionLimit {
    /// The objects that may be deleted, by uid, as they were reviewed.
    pub allowed: BTreeMap<String, Object>,
    /// The first refusal, for people.
    pub reason: Option<String>,
}

impl DeletionLimit {
    /// A new status does not undo the review. Otherwise a slow webhook could never allow the deletion of a busy object.
    pub(crate) fn allows(&self, stored: &Object) -> bool {
        let metadata = stored.metadata();
        self.allowed.get(&metadata.uid).is_some_and(|reviewed| {
            reviewed.spec_equal(stored)
                && reviewed.metadata().labels == metadata.labels
                && reviewed.metadata().annotations == metadata.annotations
        })
    }
}

impl Snapshot {
    /// The same state, for a decision within this limit.
    #[must_use]
    pub fn with_deletion_limit(&self, limit: Arc<DeletionLimit>) -> Self {
        let mut limited = self.clone();
        limited.deletion_limit = Some(limit);
        limited
    }

    /// `None` for a decision whose deletions are still to be reviewed.
    pub fn deletion_limit(&self) -> Option<&DeletionLimit> {
        self.deletion_limit.as_deref()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_manifests::objects_from_yaml;

    #[test]
    fn a_review_holds_until_more_than_the_status_changes() {
        let pod = |metadata: &str, rest: &str| {
            let text = format!("{{apiVersion: v1, kind: Pod, metadata: {{name: p, {metadata}}}, {rest}}}");
            objects_from_yaml(&text).unwrap().remove(0)
        };
        let limit = DeletionLimit {
            allowed: [("u".to_owned(), pod("uid: u", ""))].into(),
            reason: None,
        };
        for (metadata, rest, expected) in [
            ("uid: u", "status: {phase: Running}", true),
            ("uid: other", "", false),
            ("uid: u, labels: {a: b}", "", false),
            ("uid: u, annotations: {a: b}", "", false),
            ("uid: u", "spec: {nodeName: n}", false),
        ] {
            assert_eq!(limit.allows(&pod(metadata, rest)), expected, "{metadata} {rest}");
        }
    }
}
