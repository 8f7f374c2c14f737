//! Stops the pods at the end of the agent, and leaves their last output to the next one.

use tokio::sync::mpsc;

use super::Agent;
use crate::runtime::{Runtime, RuntimeEvent};

impl<R: Runtime> Agent<R> {
    /// Stops all pods. The runtime returns no output afterwards, so the next agent uploads it. Without the record for that,
    /// it would remove the output of pods that were replaced meanwhile.
    pub(super) async fn stop_pods(&mut self, events: &mut mpsc::Receiver<RuntimeEvent>) {
        // At most two for each container.
        let mut last_events = Vec::new();
        {
            let mut stopping = std::pin::pin!(self.runtime.stop_all());
            loop {
                tokio::select! {
                    () = &mut stopping => break,
                    Some(event) = events.recv() => last_events.push(event),
                }
            }
        }
        while let Ok(event) = events.try_recv() {
            last_events.push(event);
        }
        for event in last_events {
            if let Some(record) = self.pods.records.get_mut(&event.id().pod_uid) {
                // Nobody is left to report the note.
                drop(record.observe(&event, self.host.clock.wall()));
                self.log_uploads.take(record, &self.node.name);
            }
        }
    }
}
