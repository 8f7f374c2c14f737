//! Notices when many agents join at once: at the start of a cluster, and after the loss of a server. Pure.
//!
//! Meanwhile, silence says little about a node. Its agent may wait for a connection or for its turn.

use std::time::Duration;

/// A wave has at least this many joins within [`WINDOW`]. The queue for joining lets more than twice as many through, however busy it is.
const JOINS_MIN: usize = 50;
const WINDOW: Duration = Duration::from_secs(1);

/// When agents have joined recently, and how many. Times count from any fixed moment.
#[derive(Debug, Default)]
pub(super) struct JoinWave(Vec<(Duration, usize)>);

impl JoinWave {
    /// Notes that this many agents have joined since the last call. Returns whether they are part of a wave.
    pub(super) fn add(&mut self, joins: usize, now: Duration) -> bool {
        if joins == 0 {
            return false;
        }
        self.0.retain(|(at, _)| now < *at + WINDOW);
        self.0.push((now, joins));
        self.0.iter().map(|(_, joins)| joins).sum::<usize>() >= JOINS_MIN
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::nodes::MOVES_PER_ROUND;

    #[test]
    fn many_joins_within_a_second_are_a_wave() {
        let mut wave = JoinWave::default();
        for (millis, joins, expected) in [
            (0, 49, false),
            (1_000, 30, false),
            (1_500, 20, true),
            (1_600, 0, false),
            (12_000, 500, true),
        ] {
            assert_eq!(
                wave.add(joins, Duration::from_millis(millis)),
                expected,
                "{millis}"
            );
        }
    }

    /// Otherwise dead nodes would go unnoticed while agents spread over the servers. Two rounds of moves may fall into one window.
    #[test]
    fn agents_that_are_asked_to_move_are_no_wave() {
        assert!(!JoinWave::default().add(2 * MOVES_PER_ROUND as usize, Duration::ZERO));
    }
}
