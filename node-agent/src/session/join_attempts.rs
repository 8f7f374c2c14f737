//! How the agent goes on when a session has ended or could not be opened: with which server, after which pause, and how
//! long the next attempt may take. Pure.
//!
//! After the loss of a server, thousands of agents join again at the same time. A new connection costs a TLS handshake, so
//! an agent stays with a server that answers: any server forwards its requests to the new leader. An attempt that took
//! too long is not repeated with the same timeout, because a busy server would do its part of the work in vain each time.

use std::time::Duration;

use tokio::time::Instant;

use crate::sync::Pods;

/// The pause after the first failed attempt. It doubles each time.
const PAUSE_FIRST: Duration = Duration::from_millis(50);
/// The longest pause. Much shorter than the time after which a silent node counts as not ready, so that a new
/// leader hears from its nodes in time.
pub(crate) const PAUSE_MAX: Duration = Duration::from_secs(1);
/// How long a server may take to accept a connection at first, with the TLS handshake.
const CONNECT_TIMEOUT_FIRST: Duration = Duration::from_secs(2);
/// The longest such time.
const CONNECT_TIMEOUT_MAX: Duration = Duration::from_secs(16);
/// How long the leader may keep an agent waiting for its turn.
const TURN_WAIT_MAX: Duration = Duration::from_secs(11);
/// A server that has not let the agent in for this long may be cut off from the others. Elections are over sooner.
const REFUSING_MAX: Duration = Duration::from_secs(1);
/// The longest time over which agents are spread. No cluster needs more, whatever a server says.
const SPREAD_MAX: Duration = Duration::from_mins(1);

/// What the end of a session, or of an attempt to open one, says about the server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ServerHealth {
    /// It answers. Perhaps it knows no leader.
    Answers,
    /// It has a leader, but other agents are before this one. Another server would lead to the same queue.
    Busy,
    /// It does not answer, or cannot be reached.
    Silent,
}

/// The attempts since the last session.
#[derive(Debug)]
pub(crate) struct JoinAttempts {
    /// The next pause, before its random part is left out.
    pause: Duration,
    /// The first pause is longer by a random part of this.
    spread: Duration,
    connect_timeout: Duration,
    /// Since when the current server has answered without letting the agent in.
    refusing_since: Option<Instant>,
    /// The agent has left the last session although nothing had failed.
    is_move: bool,
}

impl JoinAttempts {
    /// The attempts from now on. The first one follows within `rejoin_within`.
    pub(crate) fn new(rejoin_within: Duration) -> Self {
        Self {
            pause: PAUSE_FIRST,
            spread: rejoin_within.min(SPREAD_MAX),
            connect_timeout: CONNECT_TIMEOUT_FIRST,
            refusing_since: None,
            is_move: false,
        }
    }

    /// The attempts of an agent that has left its session although nothing has failed.
    pub(crate) fn after_move() -> Self {
        Self {
            is_move: true,
            ..Self::new(Duration::ZERO)
        }
    }

    /// Whether these are the attempts [`JoinAttempts::after_move`].
    pub(crate) fn is_move(&self) -> bool {
        self.is_move
    }

    /// The same for an agent with a lease of this duration. A longer one than the default leaves a busy server more time for the handshake.
    pub(crate) fn with_lease(self, lease: Duration) -> Self {
        Self {
            connect_timeout: (lease / 4).clamp(CONNECT_TIMEOUT_FIRST, CONNECT_TIMEOUT_MAX),
            ..self
        }
    }

    /// The first attempts of an agent that has found these pods. Without any, it has no lease to lose, and gives servers more time: all
    /// agents of a large cluster may be starting at once.
    pub(crate) fn at_start(pods: &Pods) -> Self {
        let factor = if pods.has_recovered() { 1 } else { 2 };
        Self {
            connect_timeout: CONNECT_TIMEOUT_FIRST * factor,
            ..Self::new(Duration::ZERO)
        }
    }

    /// How long a server may take to accept a connection.
    pub(crate) fn connect_timeout(&self) -> Duration {
        self.connect_timeout
    }

    /// How long a server may take to answer, from the beginning of the connection. The leader may let other agents in first. Pings show
    /// much sooner that a server is dead.
    pub(crate) fn answer_timeout(&self) -> Duration {
        self.connect_timeout + TURN_WAIT_MAX
    }

    /// The longest that the next pause can be, apart from the spread after a session.
    pub(crate) fn pause(&self) -> Duration {
        self.pause
    }

    /// Notes that an attempt, which began at `begun`, has failed at `now`. Returns true if the next one should go to
    /// another server.
    pub(crate) fn failed(&mut self, server: ServerHealth, begun: Instant, now: Instant) -> bool {
        let since = match server {
            ServerHealth::Busy => {
                self.refusing_since = None;
                return false;
            }
            ServerHealth::Silent => {
                if now.duration_since(begun) >= self.connect_timeout {
                    self.connect_timeout = (self.connect_timeout * 2).min(CONNECT_TIMEOUT_MAX);
                }
                None
            }
            // Before it refuses the agent, the server waits for a leader. That time counts.
            ServerHealth::Answers => Some(*self.refusing_since.get_or_insert(begun)),
        };
        let leaves = since.is_none_or(|since| now.duration_since(since) >= REFUSING_MAX);
        if leaves {
            self.refusing_since = None;
        }
        leaves
    }

    /// The pause before the next attempt. It is random, so that many agents do not join at the same moment.
    pub(crate) fn next_pause(&mut self, random: u64) -> Duration {
        let half = self.pause / 2;
        let spread = std::mem::take(&mut self.spread);
        self.pause = (self.pause * 2).min(PAUSE_MAX);
        half + part(half + spread, random)
    }
}

/// A random part of a duration.
pub(crate) fn part(whole: Duration, random: u64) -> Duration {
    const PARTS: u32 = 1 << 16;
    let parts = u32::try_from(random % u64::from(PARTS)).unwrap_or(0);
    whole * parts / PARTS
}

#[cfg(test)]
mod tests {
    use ServerHealth::{Answers, Busy, Silent};

    use super::*;

    const NO_TIME: Duration = Duration::ZERO;

    fn millis(millis: u64) -> Duration {
        Duration::from_millis(millis)
    }

    #[test]
    fn an_agent_stays_with_a_server_that_answers_unless_that_has_no_leader_for_long() {
        let start = Instant::now();
        let mut attempts = JoinAttempts::new(NO_TIME);
        let mut leaves =
            |server, begun, now| attempts.failed(server, start + millis(begun), start + millis(now));
        assert!(!leaves(Answers, 0, 0));
        assert!(!leaves(Answers, 900, 999));
        assert!(leaves(Answers, 900, 1_000));
        assert!(!leaves(Answers, 1_100, 1_100), "the next server gets as long");
        assert!(leaves(Silent, 1_200, 1_200));
        assert!(!leaves(Answers, 2_150, 2_150), "and so does the one after it");
        assert!(leaves(Silent, 2_200, 2_200));
        assert!(
            leaves(Answers, 3_000, 4_000),
            "it has waited for a leader in vain"
        );
        assert!(!leaves(Busy, 5_000, 9_000), "the leader has a queue");
    }

    #[test]
    fn an_attempt_that_timed_out_gets_more_time_next_and_a_refused_connection_does_not() {
        let mut attempts = JoinAttempts::new(NO_TIME);
        let mut timeout_after = |took| {
            let begun = Instant::now();
            attempts.failed(Silent, begun, begun + took);
            (
                attempts.connect_timeout().as_secs(),
                attempts.answer_timeout().as_secs(),
            )
        };
        assert_eq!(timeout_after(millis(3)), (2, 13));
        assert_eq!(timeout_after(millis(2_000)), (4, 15));
        assert_eq!(timeout_after(millis(3_000)), (4, 15));
        for _ in 0..5 {
            timeout_after(millis(24_000));
        }
        assert_eq!(timeout_after(millis(24_000)), (16, 27));
    }

    #[test]
    fn agents_are_spread_over_the_time_that_the_server_named_and_later_over_half_a_second() {
        let first = |rejoin_within, random| JoinAttempts::new(rejoin_within).next_pause(random);
        assert_eq!(first(NO_TIME, 0), millis(25));
        assert_eq!(first(millis(1_000), 0), millis(25));
        let last = first(millis(1_000), u64::MAX);
        assert!(last > millis(1_049) && last < millis(1_050), "{last:?}");
        let mut attempts = JoinAttempts::new(millis(1_000));
        for _ in 0..5 {
            attempts.next_pause(0);
        }
        let later = [0, u64::MAX].map(|random| attempts.next_pause(random).as_millis());
        assert_eq!(later, [500, 999]);
    }

    #[test]
    fn a_long_lease_leaves_more_time_to_connect() {
        let timeout = |lease| {
            JoinAttempts::new(Duration::ZERO)
                .with_lease(Duration::from_secs(lease))
                .connect_timeout()
        };
        assert_eq!(
            [1, 8, 16, 600].map(|lease| timeout(lease).as_secs()),
            [2, 2, 4, 16]
        );
    }
}
