//! Takes the starts, pauses and ends of containers into the record of their pod.

use bosun_host::WallTime;
use bosun_proto::pod_runtime::BACKGROUND_KILLED;
use bosun_runtime::{KILLED, LEASE_EXPIRED, RuntimeEvent};

use super::{Cause, ContainerState, Note, PodRecord, Role, lifecycle, termination};

impl PodRecord {
    /// Updates the record with an event of the runtime. Returns what should be reported by an Event. Ignores events
    /// of earlier runs.
    pub fn observe(&mut self, event: &RuntimeEvent, now: WallTime) -> Option<Note> {
        lifecycle::adopt_late_start(self, event);
        let index = self.current(event.id())?;
        let mut resumed = None;
        let state = match event {
            RuntimeEvent::Started { .. } if self.containers[index].is_paused() => {
                return self.resumed(index, now);
            }
            RuntimeEvent::Started { at, .. } => ContainerState::Running { started_at: *at },
            RuntimeEvent::Paused { started_at, at, .. } => {
                self.containers[index].paused(*at);
                ContainerState::Running {
                    started_at: *started_at,
                }
            }
            RuntimeEvent::Ended { ended, .. } => {
                let is_needed = self.containers[index].role != Role::Ephemeral;
                if is_needed && ended.reason == LEASE_EXPIRED && ended.started_at.is_some() {
                    termination::fence(self, now);
                }
                // The exit can overtake the news that the container goes on. While it is paused, it can only be killed.
                if self.containers[index].is_paused() && ended.exit_code != KILLED {
                    resumed = self.resumed(index, now);
                }
                let mut ended = ended.clone();
                if let Some(Cause::Shutdown | Cause::ShutdownUntilNextAgent) =
                    self.ending.map(|ending| ending.cause)
                {
                    ended.by_shutdown();
                }
                ContainerState::Ended(ended)
            }
        };
        let container = &mut self.containers[index];
        match (&container.state, &state) {
            (ContainerState::Starting, _) | (ContainerState::Running { .. }, ContainerState::Ended(_)) => {}
            // States only move forward.
            _ => return None,
        }
        let missed_start = matches!(container.state, ContainerState::Starting);
        container.state = state;
        match event {
            RuntimeEvent::Ended { ended, .. } if ended.started_at.is_none() => Some(Note {
                warning: true,
                reason: "Failed",
                message: format!(
                    "container {:?} cannot be started: {}",
                    container.name, ended.message
                ),
            }),
            RuntimeEvent::Ended { ended, .. } if ended.reason == BACKGROUND_KILLED => Some(Note {
                warning: true,
                reason: BACKGROUND_KILLED,
                message: ended.message.clone(),
            }),
            RuntimeEvent::Ended { .. } if !missed_start => resumed,
            RuntimeEvent::Started { .. } | RuntimeEvent::Paused { .. } | RuntimeEvent::Ended { .. } => {
                self.update_health(index);
                None
            }
        }
    }
}
