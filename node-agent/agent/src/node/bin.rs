//! Decides whether an eviction waits for the bin of deleted volumes. Pure.
//!
//! Only the servers know the bin, and only they can keep a volume from being brought back while it is erased. So the agent asks them for
//! one volume at a time, for as long as its disk is short.

use std::sync::{Arc, Weak};
use std::time::Duration;

use tokio::time::Instant;

/// If no order has come after this time, the bin is empty or no server answers.
const ORDER_TIMEOUT: Duration = Duration::from_secs(2);
/// The pause before the agent asks again after that.
const ASK_INTERVAL: Duration = Duration::from_secs(30);

/// The requests of one agent.
#[derive(Default)]
pub(crate) struct BinRequests {
    asked_at: Option<Instant>,
    erasure: Weak<()>,
}

/// What comes before an eviction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BinStep {
    /// Ask the servers, and wait.
    Ask,
    /// An order or free space may come.
    Wait,
    /// Nothing.
    Exhausted,
}

impl BinRequests {
    /// The next step of a node whose disk is short.
    pub(crate) fn next(&mut self, now: Instant) -> BinStep {
        match self.asked_at {
            _ if self.erasure.strong_count() > 0 => BinStep::Wait,
            Some(asked_at) if now < asked_at + ORDER_TIMEOUT => BinStep::Wait,
            Some(asked_at) if now < asked_at + ASK_INTERVAL => BinStep::Exhausted,
            Some(_) | None => {
                self.asked_at = Some(now);
                BinStep::Ask
            }
        }
    }

    /// Notes that a volume of the bin is being erased, until the result is dropped.
    pub(crate) fn begin_erasure(&mut self) -> Arc<()> {
        let erasure = self.erasure.upgrade().unwrap_or_default();
        self.erasure = Arc::downgrade(&erasure);
        self.asked_at = None;
        erasure
    }

    /// Forgets the request of a shortage that has ended. Returns whether there was one.
    pub(crate) fn end_shortage(&mut self) -> bool {
        self.asked_at.take().is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_eviction_waits_while_the_bin_gives_volumes_one_by_one() {
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let mut requests = BinRequests::default();
        assert_eq!(requests.next(at(0)), BinStep::Ask);
        assert_eq!(requests.next(at(1)), BinStep::Wait);
        let erasure = requests.begin_erasure();
        assert_eq!(requests.next(at(5)), BinStep::Wait);
        drop(erasure);
        assert_eq!(requests.next(at(6)), BinStep::Ask);
        assert_eq!(requests.next(at(8)), BinStep::Exhausted);
        assert_eq!(requests.next(at(36)), BinStep::Ask);
        assert!(requests.end_shortage());
        assert_eq!(requests.next(at(40)), BinStep::Ask);
    }
}
