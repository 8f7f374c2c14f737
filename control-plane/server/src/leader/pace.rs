//! How often the leader lets controllers and scheduler decide.

use std::time::Duration;

use tokio::time::Instant;

/// For each moment of deciding, the driver rests this many times as long.
const REST_PER_WORK: u32 = 9;
/// The longest rest. It limits by how much a decision can be late.
const REST_MAX: Duration = Duration::from_millis(20);
/// So much rest is postponed until the leader is idle. So only a lasting load delays decisions, and a single Job does not.
const POSTPONED_MAX: Duration = Duration::from_secs(1);

/// Spaces out the rounds of decisions, so that they take a tenth of the leader's time.
///
/// A decision costs about the same whether one pod of a large Job has ended or fifty, and a batch of the scheduler costs about the
/// same for one pod and for fifty. If a busy leader decided after each entry of the log, it would mostly repeat itself.
#[derive(Debug, Default)]
pub(super) struct Pace {
    /// When the rounds so far are paid for with rest.
    paid_at: Option<Instant>,
}

impl Pace {
    /// How long to rest after a round that lasted from `begin` to `end`.
    pub(super) fn rest_after(&mut self, begin: Instant, end: Instant) -> Duration {
        let unpaid = self
            .paid_at
            .map_or(Duration::ZERO, |paid_at| paid_at.saturating_duration_since(begin));
        let work = end.saturating_duration_since(begin);
        let unpaid = unpaid
            .saturating_add(work.saturating_mul(REST_PER_WORK))
            .min(POSTPONED_MAX + REST_MAX);
        self.paid_at = Some(end + unpaid);
        unpaid.saturating_sub(POSTPONED_MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The rests after rounds of these microseconds, each of which begins `gap` microseconds after the end of the rest before it.
    fn rests(rounds: &[u64], gap: u64) -> Vec<u128> {
        let (mut pace, mut now) = (Pace::default(), Instant::now());
        let rest_after = |work: &u64| {
            let begin = now + Duration::from_micros(gap);
            let end = begin + Duration::from_micros(*work);
            let rest = pace.rest_after(begin, end);
            now = end + rest;
            rest.as_micros()
        };
        rounds.iter().map(rest_after).collect()
    }

    #[test]
    fn only_a_busy_leader_rests_and_never_for_long() {
        assert_eq!(
            rests(&[50_000; 20], 1_000_000),
            [0; 20],
            "there is time enough in between"
        );
        assert_eq!(rests(&[0, 0, 0], 0), [0; 3], "time stands still in a simulation");
        assert_eq!(rests(&[5_000; 20], 0), [0; 20], "a burst");
        assert_eq!(rests(&[111_000, 1_000, 1_000], 0), [0, 8_000, 9_000]);
        assert_eq!(rests(&[5_000_000], 0), [20_000]);
    }
}
