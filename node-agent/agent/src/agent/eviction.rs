//! Frees resources when the machine runs short of them: removes images and output that no pod needs, then evicts
//! pods. Also removes old output.

use std::collections::BTreeSet;
use std::sync::Arc;

use bosun_host::WallTime;
use bosun_proto::pod_runtime::NodeRuntime;
use bosun_runtime::{Cleanup, Runtime};
use chrono::TimeDelta;

use super::{Agent, report_event};
use crate::node::pressure::Shortage;
use crate::pod::eviction::{ScarceResource, pod_to_evict, requested};
use crate::pod::lifecycle;

/// How long the output of finished pods is kept on the node.
const OUTPUT_KEPT: TimeDelta = TimeDelta::days(30);
/// How long to wait for the removal of images and output before pods are evicted.
const FREEING_MAX: TimeDelta = TimeDelta::seconds(30);
/// After this long there may be something to remove again.
const FREED_FOR: TimeDelta = TimeDelta::minutes(10);
/// How often to look for old output.
const SWEEP_INTERVAL: TimeDelta = TimeDelta::hours(1);

impl<R: Runtime> Agent<R> {
    /// Handles a shortage: first removes what no pod needs, then evicts one pod after the other.
    pub(super) fn handle_shortage(&mut self, shortage: &Shortage, now: WallTime) -> BTreeSet<Arc<str>> {
        if shortage.scarce == ScarceResource::Disk && self.free_disk(now) {
            return BTreeSet::new();
        }
        let Shortage { scarce, takes, least } = shortage;
        let without_class = self.node.priority_without_class;
        let Some(uid) = pod_to_evict(&self.pods.records, *scarce, takes, *least, without_class) else {
            return BTreeSet::new();
        };
        let Some(record) = self.pods.records.get_mut(&uid) else {
            return BTreeSet::new();
        };
        lifecycle::evict(record, shortage.scarce, now);
        let takes = shortage.takes.get(&uid).copied().unwrap_or(0);
        let asked = requested(record, shortage.scarce);
        let note = lifecycle::Note {
            warning: true,
            reason: "Evicted",
            message: format!(
                "{} The pod takes {takes} and has asked for {asked}.",
                shortage.scarce.message()
            ),
        };
        report_event(&self.outbox, record, note, now);
        BTreeSet::from([uid])
    }

    /// Removes what no running pod needs. Returns false if nothing is left to remove.
    fn free_disk(&mut self, now: WallTime) -> bool {
        let finished = self.pods.outputs_to_remove(now);
        for uid in &finished {
            // Even if no server has it yet: running pods need the space more.
            self.log_uploads.remove_now(uid);
        }
        let pods = finished.len() + self.log_uploads.remove_waiting_pods();
        if pods > 0 {
            tracing::warn!(
                pods,
                "removed the output of finished pods, because disk space is short"
            );
        }
        let has_images = self.node.runtime() != NodeRuntime::Process;
        if has_images {
            self.runtime.clean_up(Cleanup::UnusedImages);
        }
        if pods > 0 {
            // The measurement is outdated now.
            return true;
        }
        if !has_images {
            return false;
        }
        // Removing takes a while. An earlier shortage does not count.
        let since = self
            .freeing_disk_since
            .filter(|since| (now - *since).abs() < FREED_FOR)
            .unwrap_or(now);
        self.freeing_disk_since = Some(since);
        now - since < FREEING_MAX
    }

    /// Removes the old output of finished pods.
    pub(super) fn remove_old_outputs(&mut self, now: WallTime) {
        // The clock may have been set back.
        if (now - self.old_outputs_removed_at).abs() < SWEEP_INTERVAL {
            return;
        }
        self.old_outputs_removed_at = now;
        for uid in self.pods.outputs_to_remove(now - OUTPUT_KEPT) {
            self.log_uploads.remove(&uid);
        }
    }
}
