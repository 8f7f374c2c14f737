//! Tells servers that have gone back to an earlier state when nothing is left of the pods that they may have replaced without knowing it.
//! Until then, no node starts a fenced container (docs/design/fencing.md, "After a restore").

use std::collections::BTreeSet;

use bosun_proto::node::FullSet;
use bosun_proto::node_loss::is_fenced;
use bosun_runtime::ContainerId;

use crate::pod::PodRecord;
use crate::sync::{Pods, is_removed};

/// What the agent owes the servers after a restore.
#[derive(Debug, Default)]
pub(super) struct AfterRestore {
    /// The latest full set has said `after_restore`.
    pub(super) kills_paused: bool,
    is_report_due: bool,
    /// The outbox has got the node's directories in this session.
    pub(super) has_listed_directories: bool,
    /// Containers without a pod that were killed, and have not ended yet.
    pub(super) dying: BTreeSet<ContainerId>,
}

impl AfterRestore {
    pub(super) fn note(&mut self, part: &FullSet) {
        self.kills_paused = part.after_restore;
        self.is_report_due = part.after_restore && part.complete;
    }

    /// True once for each full set that has asked for it, as soon as no surplus or paused container is left.
    pub(super) fn take_report(&mut self, pods: &Pods) -> bool {
        let is_left =
            |record: &PodRecord| record.is_paused() || (is_removed(record) && is_fenced(&record.pod));
        let is_due = self.is_report_due
            && self.has_listed_directories
            && self.dying.is_empty()
            && !pods.records.values().any(is_left);
        self.is_report_due &= !is_due;
        is_due
    }
}
