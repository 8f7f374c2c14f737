//! Notices when many agents join at once: at the start of a cluster, and after the loss of a server. Pure.
//!
//! Meanwhile, silence says little about a node. Its agent may wait for a connection or for its turn.

use std::mem::replace;
use std::time::Duration;

/// A wave has at least this many joins within [`WINDOW`]. The queue for joining lets more than twice as many through, however busy it is.
const JOINS_MIN: usize = 50;
const WINDOW: Duration = Duration::from_secs(1);
/// A wave counts for this long at most, so that agents that join again and again do not protect dead nodes for ever.
const WAVE_MAX: Duration = Duration::from_secs(30);
/// The next wave counts after a pause of this length.
const PAUSE_MIN: Duration = Duration::from_secs(15);

/// The recent joins. Times count from any fixed moment.
#[derive(Debug, Default)]
pub(super) struct JoinWave {
    /// When agents have joined, and how many.
    recent: Vec<(Duration, usize)>,
    /// When the latest wave began.
    began: Option<Duration>,
    /// When it had its latest joins.
    latest: Duration,
}

impl JoinWave {
    /// Notes that this many agents have joined since the last call. Returns whether they are part of a wave.
    pub(super) fn add(&mut self, joins: usize, now: Duration) -> bool {
        if joins == 0 {
            return false;
        }
        self.recent.retain(|(at, _)| now < *at + WINDOW);
        self.recent.push((now, joins));
        if self.recent.iter().map(|(_, joins)| joins).sum::<usize>() < JOINS_MIN {
            return false;
        }
        let goes_on = now < replace(&mut self.latest, now) + PAUSE_MIN;
        let current = self
            .began
            .filter(|began| goes_on && now < *began + WAVE_MAX + PAUSE_MIN);
        now < *self.began.insert(current.unwrap_or(now)) + WAVE_MAX
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn many_joins_are_a_wave_but_not_for_ever() {
        let mut wave = JoinWave::default();
        for (millis, joins, expected) in [
            (0, 49, false),
            (1_000, 30, false),
            (1_500, 20, true),
            (1_600, 0, false),
            (12_000, 500, true),
            (24_000, 500, true),
            (31_400, 500, true),
            (31_500, 500, false),
            (46_400, 500, false),
            (46_500, 500, true),
            // The one before was short.
            (80_000, 500, true),
        ] {
            assert_eq!(
                wave.add(joins, Duration::from_millis(millis)),
                expected,
                "{millis}"
            );
        }
    }
}
