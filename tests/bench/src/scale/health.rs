//! What has gone wrong with nodes that nobody has touched.

use std::fmt;
use std::time::Duration;

/// Agents are starved if their timers are this late. A node is NotReady after 3 s without a heartbeat, and a starved agent is silent for
/// most of that time by itself.
const STARVED: Duration = Duration::from_secs(2);

/// Counts for some time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Health {
    /// How often a healthy node was called NotReady.
    pub(super) not_ready: usize,
    /// How often a node was called NotReady after agents were starved, so that it may not have been healthy.
    pub(super) starved: usize,
    /// How many sessions ended without a cause, so that their agents joined again.
    pub(super) sessions_lost: usize,
    /// How many leases expired, so that fenced pods would have been killed.
    pub(super) leases_expired: usize,
    /// By how much the timers of the agents were late at worst.
    pub(super) late: Duration,
}

impl Health {
    /// The counts for a few seconds, in which nodes were called NotReady `not_ready` times. `late_before` is how late timers were in the
    /// seconds before: a node is called NotReady some time after its agent was starved.
    pub(super) fn new(not_ready: usize, sessions_lost: usize, late: Duration, late_before: Duration) -> Self {
        let is_starved = late.max(late_before) >= STARVED;
        Self {
            not_ready: if is_starved { 0 } else { not_ready },
            starved: if is_starved { not_ready } else { 0 },
            sessions_lost,
            leases_expired: 0,
            late,
        }
    }

    /// Adds those of another time.
    pub(super) fn add(&mut self, other: Self) {
        self.not_ready += other.not_ready;
        self.starved += other.starved;
        self.sessions_lost += other.sessions_lost;
        self.leases_expired += other.leases_expired;
        self.late = self.late.max(other.late);
    }
}

impl fmt::Display for Health {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            formatter,
            "healthy nodes called NotReady: {}, sessions lost without a cause: {}, leases expired: {}, timers of the agents late by at most {:.0?}",
            self.not_ready, self.sessions_lost, self.leases_expired, self.late
        )?;
        if self.starved > 0 {
            let starved = self.starved;
            write!(formatter, ", nodes called NotReady because of that: {starved}")?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nodes_of_starved_agents_are_not_healthy() {
        for (late, late_before, expected) in [(1_999, 0, (7, 0)), (2_000, 0, (0, 7)), (0, 2_000, (0, 7))] {
            let [late, late_before] = [late, late_before].map(Duration::from_millis);
            let health = Health::new(7, 0, late, late_before);
            assert_eq!((health.not_ready, health.starved), expected);
        }
    }
}
