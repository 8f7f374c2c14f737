//! Freezes one container for a copy of its volume, and thaws it. A freeze uses the means of a pause, but is independent of the lease:
//! the container runs again only when neither of the two holds it.

use std::sync::Arc;

use crate::container::{ContainerId, StopSignal};
use crate::journal::{Journal, RunRecord};
use crate::lease_enforcement::{self, Fenced};

/// Begins to freeze a container, or goes on with that. Returns true once it is frozen or has ended. The error follows "because".
pub(crate) fn advance(fenced: &impl Fenced, id: &ContainerId) -> Result<bool, String> {
    let runs = fenced.runs();
    let frozen = runs.with_running(id, |running| {
        // With cgroup v1, a freeze would keep it from dying.
        if running.fence.is_killed() {
            return Ok(false);
        }
        if !running.fence.is_frozen() {
            fenced
                .record_freeze(&running.container)
                .map_err(|error| format!("that cannot be recorded ({error})"))?;
        }
        running.fence.begin_freeze();
        Ok(fenced.pause(&mut running.container)? && fenced.is_at_rest(&running.container))
    });
    // The request to start it comes on another connection, and may not have arrived yet.
    let has_ended = |journal: &Journal| {
        journal.is_finished(&id.pod_uid) || matches!(journal.record(id), Some(RunRecord::Ended(_)))
    };
    frozen.unwrap_or_else(|| Ok(runs.journal().is_some_and(has_ended)))
}

/// Whether another program has thawed a frozen container.
pub(crate) fn is_broken(fenced: &impl Fenced, id: &ContainerId) -> bool {
    let runs = fenced.runs().with_running(id, |running| {
        !running.fence.is_killed() && !fenced.is_at_rest(&running.container)
    });
    runs == Some(true)
}

/// Ends the freeze of a container, if it has one. A container whose lease has expired stays frozen, or is killed.
pub(crate) fn end<F: Fenced>(fenced: &Arc<F>, id: &ContainerId) {
    fenced.runs().with_running(id, |running| {
        if !running.fence.has_freeze() {
            return;
        }
        lease_enforcement::check_one(fenced, id, running);
        running.fence.end_freeze();
        if !running.fence.is_frozen() && !running.fence.is_killed() {
            if let Err(error) = fenced.resume(&mut running.container) {
                tracing::error!(container = %id, %error, "cannot thaw a container after the copy of its volume");
                return;
            }
            if running.fence.take_deferred_signal() {
                fenced.signal(&running.container, StopSignal::Terminate);
            }
        }
        fenced.forget_freeze(&running.container);
    });
}
