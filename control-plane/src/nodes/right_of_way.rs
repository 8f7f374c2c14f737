//! Holds reports, controllers and the scheduler back while the heartbeats of many nodes are overdue.
//!
//! Their agents have probably lost their server, and need a connection and a join before their leases expire. That takes many steps, and on
//! a busy server each of them would wait behind the work for thousands of pods.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{Semaphore, watch};
use tokio::task::yield_now;

/// A few overdue nodes are dead ones. Their agents would be back soon enough on any server.
pub(crate) const OVERDUE_MIN: usize = 50;
/// Work goes on for this many times as long as it was held back, so that nodes that come and go do not stop the cluster.
const FREE_PER_HELD: u32 = 3;
/// How many of those that have waited go on at once. All of them together would hold up heartbeats.
const RESUMING_MAX: usize = 8;

/// Where work waits. Cheap to clone.
#[derive(Clone)]
pub(crate) struct RightOfWay {
    is_work_held: watch::Sender<bool>,
    resuming: Arc<Semaphore>,
}

impl Default for RightOfWay {
    fn default() -> Self {
        Self {
            is_work_held: watch::Sender::new(false),
            resuming: Arc::new(Semaphore::new(RESUMING_MAX)),
        }
    }
}

impl RightOfWay {
    /// Returns when work may go on; nearly always at once.
    pub(crate) async fn yield_to_agents(&self) {
        if !*self.is_work_held.borrow() {
            return;
        }
        let _turn = self.resuming.acquire().await;
        // It cannot fail, because `self` has the sender.
        drop(self.is_work_held.subscribe().wait_for(|is_held| !is_held).await);
        yield_now().await;
    }

    /// For the leader. Work goes on when that is dropped. It is held back for as long as a lease lasts, because agents may need that long.
    pub(crate) fn control(&self, lease: Duration) -> WorkControl {
        WorkControl {
            is_work_held: self.is_work_held.clone(),
            held_max: lease,
            credit: lease,
            updated_at: Duration::ZERO,
        }
    }
}

/// Decides when work is held back.
pub(crate) struct WorkControl {
    is_work_held: watch::Sender<bool>,
    /// For how long it may be without a break.
    held_max: Duration,
    /// For how much longer it may be.
    credit: Duration,
    updated_at: Duration,
}

impl WorkControl {
    /// Notes how many nodes are overdue. `now` counts from the creation of this.
    pub(crate) fn update(&mut self, overdue: usize, now: Duration) {
        let passed = now.saturating_sub(self.updated_at);
        let was_held = *self.is_work_held.borrow();
        self.updated_at = now;
        self.credit = if was_held {
            self.credit.saturating_sub(passed)
        } else {
            (self.credit + passed / FREE_PER_HELD).min(self.held_max)
        };
        // Not for a moment only, which would help nobody.
        let credit_min = if was_held {
            Duration::ZERO
        } else {
            self.held_max / 8
        };
        let is_held = overdue >= OVERDUE_MIN && self.credit > credit_min;
        if is_held != was_held {
            tracing::info!(overdue, is_held, "work waits while many heartbeats are overdue");
            self.is_work_held.send_replace(is_held);
        }
    }
}

impl Drop for WorkControl {
    fn drop(&mut self) {
        self.is_work_held.send_replace(false);
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::{Instant, sleep};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn work_waits_until_most_agents_are_back() {
        let right_of_way = RightOfWay::default();
        let waited = async || {
            let start = Instant::now();
            right_of_way.yield_to_agents().await;
            start.elapsed()
        };
        let (mut control, second) = (
            right_of_way.control(Duration::from_secs(8)),
            Duration::from_secs(1),
        );
        control.update(OVERDUE_MIN - 1, Duration::ZERO);
        assert_eq!(waited().await, Duration::ZERO);
        control.update(OVERDUE_MIN, Duration::ZERO);
        let come_back = async {
            sleep(second).await;
            control.update(0, second);
        };
        assert_eq!(tokio::join!(waited(), come_back).0, second);
        control.update(OVERDUE_MIN, second);
        drop(control);
        assert_eq!(waited().await, Duration::ZERO, "another server leads");
    }

    #[test]
    fn nodes_that_are_always_overdue_leave_most_of_the_time_for_work() {
        let right_of_way = RightOfWay::default();
        let mut control = right_of_way.control(Duration::from_secs(16));
        let held: Vec<bool> = (0..4_160)
            .map(|tenth| {
                control.update(OVERDUE_MIN, Duration::from_millis(100) * tenth);
                *right_of_way.is_work_held.borrow()
            })
            .collect();
        assert_eq!(held.iter().position(|is_held| !is_held), Some(160));
        let later = held[160..].iter().filter(|is_held| **is_held).count();
        assert!((900..1_150).contains(&later), "{later} of 4,000");
    }
}
