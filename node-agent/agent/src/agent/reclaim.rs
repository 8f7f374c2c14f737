//! Removes images, output and volumes that no running pod needs: during a shortage, and when the output is old.

use std::sync::Arc;

use bosun_host::WallTime;
use bosun_proto::pod_runtime::NodeRuntime;
use bosun_runtime::{Cleanup, Runtime};
use chrono::TimeDelta;

use super::Agent;
use crate::pod::Phase;
use crate::pod::eviction::ScarceResource;

/// How long the output of finished pods is kept on the node.
const OUTPUT_KEPT: TimeDelta = TimeDelta::days(30);
/// How often to look for old output.
const SWEEP_INTERVAL: TimeDelta = TimeDelta::hours(1);

impl<R: Runtime> Agent<R> {
    /// Frees these resources as far as possible without an eviction.
    pub(super) fn reclaim(&mut self, short: &[ScarceResource], now: WallTime) {
        let is_disk_short = short.iter().any(|scarce| scarce.is_on_disk());
        // The servers have not acknowledged the end of these pods, and may be down until there is room on this very disk.
        // A pod that has succeeded stays: the cleanup drops its exit code from the journal, so its Job might run it again.
        let ended = self.pods.records.values().filter(|record| record.stopped);
        let culprits = ended.filter(|record| {
            record.is_evicted || (record.phase == Phase::Failed && self.evictions.is_large(&record.uid))
        });
        for record in culprits {
            if is_disk_short && self.node.has_images {
                // An engine removes a writable layer only together with the output.
                self.log_uploads.remove_now(&record.uid);
            }
            // This leaves the mark that the pod must not start again.
            self.runtime
                .clean_up(Cleanup::AllButOutput(Arc::clone(&record.uid)));
        }
        if is_disk_short {
            self.free_disk(now);
        }
    }

    fn free_disk(&mut self, now: WallTime) {
        let finished = self.pods.expire_outputs(now);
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
        if self.node.runtime() != NodeRuntime::Process {
            self.runtime.clean_up(Cleanup::UnusedImages);
        }
    }

    /// Removes the old output of finished pods.
    pub(super) fn remove_old_outputs(&mut self, now: WallTime) {
        // The clock may have been set back.
        if (now - self.old_outputs_removed_at).abs() < SWEEP_INTERVAL {
            return;
        }
        self.old_outputs_removed_at = now;
        for uid in self.pods.expire_outputs(now - OUTPUT_KEPT) {
            self.log_uploads.remove(&uid);
        }
    }
}
