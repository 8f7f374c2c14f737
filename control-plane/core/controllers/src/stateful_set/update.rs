//! Rolling updates: replaces pods that are not from the present template, from the highest number.

use bosun_core::kinds::{pod, stateful_set};
use bosun_proto::Resource;
use bosun_proto::core_v1::Pod;

use super::decision::StatefulSetDecision;
use crate::revisions::revision_of;

impl StatefulSetDecision<'_> {
    /// Deletes outdated pods, as many as may be missing. The next decisions create them again.
    ///
    /// An outdated pod that is not available can be replaced although others are not either. But when as many new pods as
    /// may be missing do not become available, the new template may be wrong, and nothing else is replaced.
    pub(super) fn replace_outdated(&mut self) {
        let outdated = self
            .pods
            .iter()
            .filter(|(ordinal, pod)| pod::is_active(pod) && self.is_outdated(**ordinal, pod));
        let outdated: Vec<(u32, bool)> = outdated
            .map(|(ordinal, pod)| (*ordinal, self.is_available(pod)))
            .collect();
        let wanted = self.pods.range(self.wanted.clone());
        let available = wanted.filter(|(_, pod)| self.is_available(pod)).count();
        let mut unavailable = self.wanted.len() - available;
        let mut underway = unavailable - outdated.iter().filter(|(_, is_available)| !is_available).count();
        let most = stateful_set::unavailable_max(self.spec);
        for (ordinal, is_available) in outdated.into_iter().rev() {
            let busy = if is_available { unavailable } else { underway };
            if busy < most && self.room() > 0 {
                self.delete(ordinal);
                underway += 1;
                unavailable += usize::from(is_available);
            }
        }
    }

    /// Whether a rolling update has to replace the pod with this number.
    pub(super) fn is_outdated(&self, ordinal: u32, pod: &Pod) -> bool {
        let updated = stateful_set::updated_ordinals(self.spec);
        updated.is_some_and(|updated| updated.contains(&ordinal))
            && revision_of(pod) != self.revisions.current.metadata().name
    }
}

/// True for a running pod that has not been ready since its containers started. If it is outdated, it is replaced like one that
/// [`pod::is_stuck`]. A pod that was ready and has fallen ill waits for its turn, because the new template may be worse.
pub(super) fn was_never_ready(pod: &Pod) -> bool {
    let statuses = pod::status(pod).container_statuses.iter();
    let started = statuses.filter_map(|status| status.state.as_ref()?.running.as_ref()?.started_at);
    let since = pod::condition(pod, "Ready").and_then(|ready| ready.last_transition_time);
    // The first status may be from the second after the start.
    let times = started.min().zip(since);
    !pod::is_ready(pod) && times.is_some_and(|(started, since)| since <= started.plus_seconds(1))
}
