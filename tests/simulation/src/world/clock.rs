//! The clocks of a machine: a wall clock, which may be off, and one for spans, which may run a little fast or slow.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use bosun_host::{Clock, WallTime};
use tokio::time::Instant;

use super::{elapsed, epoch};

/// How far a machine's wall clock is ahead of the truth, in milliseconds. Clones share it.
#[derive(Clone, Default)]
pub(super) struct Skew(Arc<AtomicI64>);

impl Skew {
    pub(super) fn set_milliseconds(&self, ahead: i64) {
        self.0.store(ahead, Ordering::Relaxed);
    }
}

/// How fast a machine's clock for spans runs, in thousandths of the true speed.
#[derive(Clone, Copy)]
pub(super) struct Pace(u32);

impl Pace {
    /// Two clocks that are each 1 % off, which is what fencing allows for, differ by so many thousandths.
    const OFF_MAX: u64 = 20;

    /// The pace that belongs to a random number.
    pub(super) fn drawn(random: u64) -> Self {
        let least = 1_000 - Self::OFF_MAX;
        let pace = least + random % (2 * Self::OFF_MAX + 1);
        Self(u32::try_from(pace).expect("about a thousand"))
    }

    /// What the clock shows of a span.
    fn shown(self, truth: Duration) -> Duration {
        truth * self.0 / 1_000
    }

    /// How long it takes until the clock has shown a span.
    pub(super) fn truth(self, shown: Duration) -> Duration {
        shown * 1_000 / self.0
    }
}

/// The clocks as one program on the machine sees them.
///
/// Only [`Clock::boot_instant`], which leases go by, has the machine's pace: timers and the raft library go by tokio's
/// clock, which is the same on all machines, and compare [`Clock::instant`] with it.
pub(super) struct SimulatedClock {
    pub(super) skew: Skew,
    pub(super) pace: Pace,
    pub(super) started: Instant,
}

impl Clock for SimulatedClock {
    fn wall(&self) -> WallTime {
        let ahead = Duration::from_millis(self.skew.0.load(Ordering::Relaxed).unsigned_abs());
        let truth = epoch() + elapsed();
        if self.skew.0.load(Ordering::Relaxed) < 0 {
            truth - ahead
        } else {
            truth + ahead
        }
    }

    fn boot_instant(&self) -> Instant {
        self.started + self.pace.shown(self.started.elapsed())
    }
}
