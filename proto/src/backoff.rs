//! Exponential back-off: the delays between attempts. The caller sleeps, adds jitter, and decides when to give up.
//!
//! It is in this crate because the pure core depends on no other of ours.

use std::time::Duration;

/// Delays that double, from a first one up to a longest one.
#[derive(Clone, Debug)]
pub struct Backoff {
    first: Duration,
    longest: Duration,
    /// Always between `first` and `longest`.
    next: Duration,
}

impl Backoff {
    /// Starts at `first`, which must not be longer than `longest`.
    pub const fn new(first: Duration, longest: Duration) -> Self {
        Self {
            first,
            longest,
            next: first,
        }
    }

    /// Returns the delay before the next attempt, and doubles the following delay.
    #[expect(
        clippy::should_implement_trait,
        reason = "the delays never end, so there is no `None`"
    )]
    pub fn next(&mut self) -> Duration {
        let delay = self.next;
        self.next = delay.saturating_mul(2).min(self.longest);
        delay
    }

    /// The delay after this many failures in a row, for a caller that counts them itself. Zero without a failure.
    pub fn after(&self, failures: u32) -> Duration {
        let factor = failures
            .checked_sub(1)
            .map_or(0, |doublings| 2_u32.saturating_pow(doublings));
        self.first.saturating_mul(factor).min(self.longest)
    }

    /// No delay is longer than this.
    pub const fn longest(&self) -> Duration {
        self.longest
    }

    /// Starts again at the first delay, usually after a success.
    pub fn reset(&mut self) {
        self.next = self.first;
    }
}
