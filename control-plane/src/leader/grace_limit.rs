//! Limits for how long waves of joins and silent servers restart the timeouts of all nodes. Pure.
//!
//! Otherwise a server that crashes again and again would protect dead nodes for ever, and their pods would never be replaced.

use std::mem::replace;
use std::time::Duration;

use bosun_core::liveness::HeartbeatTimeouts;

/// Restarts that follow each other without a pause are allowed for this long.
const SERIES_MAX: Duration = Duration::from_secs(30);

/// The latest series of restarts. Times count from any fixed moment.
#[derive(Debug)]
pub(super) struct GraceLimit {
    /// The pause before the next series: enough to give up a dead node.
    pause: Duration,
    /// How much later than a restart the timeouts may begin, so that they still end within the pause.
    delay_max: Duration,
    began: Option<Duration>,
    /// When a restart was last asked for.
    latest: Duration,
}

impl GraceLimit {
    pub(super) fn new(timeouts: HeartbeatTimeouts) -> Self {
        Self {
            pause: timeouts.lost_after.saturating_mul(3) / 2,
            delay_max: timeouts.lost_after.saturating_mul(2) / 5,
            began: None,
            latest: Duration::ZERO,
        }
    }

    /// How much later than a restart the timeouts begin, if agents need this long to come back.
    pub(super) fn limit_delay(&self, wanted: Duration) -> Duration {
        wanted.min(self.delay_max)
    }

    /// Notes that there is a reason to restart the timeouts, and returns whether that is allowed.
    pub(super) fn allows_restart(&mut self, now: Duration) -> bool {
        let goes_on = now < replace(&mut self.latest, now) + self.pause;
        let current = self
            .began
            .filter(|began| goes_on && now < *began + SERIES_MAX + self.pause);
        now < *self.began.insert(current.unwrap_or(now)) + SERIES_MAX
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_dead_node_is_given_up_within_the_pause_however_large_the_cluster_is() {
        let timeouts = HeartbeatTimeouts::default();
        let limit = GraceLimit::new(timeouts);
        assert!(limit.limit_delay(Duration::MAX) + timeouts.lost_after < limit.pause);
    }

    #[test]
    fn a_long_series_has_a_pause_in_which_dead_nodes_are_given_up() {
        let mut limit = GraceLimit::new(HeartbeatTimeouts::default());
        for (millis, expected) in [
            (1_500, true),
            (12_000, true),
            (24_000, true),
            (31_400, true),
            (31_500, false),
            (46_400, false),
            (46_500, true),
            // The series before was short.
            (80_000, true),
        ] {
            assert_eq!(
                limit.allows_restart(Duration::from_millis(millis)),
                expected,
                "{millis}"
            );
        }
    }
}
