//! Gives the snapshots of the controllers what the agents have measured, if there are autoscalers.

use std::sync::Arc;
use std::time::Duration;

use bosun_core::state::{Measurements, Snapshot};
use bosun_proto::{Kind, Time};
use tokio::time::Instant;

use crate::nodes::heartbeats::Sessions;
use crate::shared_value::SharedValue;

/// For this long, all decisions see the same measurements. Each write of a status causes another decision, and with many nodes, there
/// would always be a newer measurement to write.
const REUSE: Duration = Duration::from_secs(5);

/// The measurements of the sessions, and when they were copied.
pub(super) struct RecentMeasurements {
    sessions: Sessions,
    copy: Option<(Instant, Arc<Measurements>)>,
}

impl RecentMeasurements {
    pub(super) fn new(sessions: Sessions) -> Self {
        Self { sessions, copy: None }
    }

    /// The snapshot with the measurements. `now` and `wall` are the present on the two clocks.
    pub(super) fn attach(
        &mut self,
        snapshot: SharedValue<Snapshot>,
        now: Instant,
        wall: Time,
    ) -> SharedValue<Snapshot> {
        self.copy.take_if(|(copied, _)| *copied + REUSE <= now);
        if snapshot.count(Kind::HorizontalPodAutoscaler) == 0 {
            return snapshot;
        }
        let (_, measurements) = self
            .copy
            .get_or_insert_with(|| (now, Arc::new(self.sessions.measurements(now, wall))));
        SharedValue::new(Snapshot::clone(&snapshot).with_measurements(Arc::clone(measurements)))
    }
}
