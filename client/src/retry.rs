//! Decides whether and when a failed request is sent again.

use crate::error::ApiError;
use bosun_proto::Backoff;
use std::time::Duration;
use tokio::time::Instant;

/// The pauses between attempts.
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(50), Duration::from_secs(1));

/// How long a client retries when servers do not answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RetryTimeout(pub Duration);

/// How long a client retries, by the kind of failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RetryTimeouts {
    /// No server accepts a connection.
    unreachable: Duration,
    /// Servers respond, but cannot help at the moment, or disappear during the request.
    unavailable: Duration,
}

impl Default for RetryTimeouts {
    /// If nothing listens, people want to know immediately. A cluster that has lost its leader has a new one before the
    /// second timeout, even on slow machines.
    fn default() -> Self {
        Self {
            unreachable: Duration::from_secs(1),
            unavailable: Duration::from_secs(8),
        }
    }
}

impl From<RetryTimeout> for RetryTimeouts {
    fn from(RetryTimeout(timeout): RetryTimeout) -> Self {
        Self {
            unreachable: timeout,
            unavailable: timeout,
        }
    }
}

impl RetryTimeouts {
    fn after(self, error: &ApiError) -> Duration {
        match error {
            ApiError::Unreachable { sent: false, .. } => self.unreachable,
            ApiError::Unreachable { .. }
            | ApiError::Refused(_)
            | ApiError::Timeout { .. }
            | ApiError::TooOld { .. }
            | ApiError::Unexpected { .. } => self.unavailable,
        }
    }
}

/// Whether a request can be repeated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RetrySafety {
    /// It changes nothing, or its request id makes sure that it is done once. It can always be repeated.
    Safe,
    /// It changes something. It can only be repeated if it was certainly not done.
    Change,
}

/// The attempts of one request, or the unbroken series of failures of a watch.
#[derive(Debug)]
pub(crate) struct Attempts {
    retry_timeouts: RetryTimeouts,
    failing_since: Option<Instant>,
    backoff: Backoff,
    /// Whether one of them may have been carried out, whatever happened to the later ones.
    in_doubt: bool,
}

impl Attempts {
    pub(crate) fn new(retry_timeouts: RetryTimeouts) -> Self {
        Self {
            retry_timeouts,
            failing_since: None,
            backoff: BACKOFF,
            in_doubt: false,
        }
    }

    /// Forgets earlier failures, after a success.
    pub(crate) fn succeeded(&mut self) {
        *self = Self::new(self.retry_timeouts);
    }

    /// The pause before the next attempt; `None` to give up.
    pub(crate) fn pause_after(
        &mut self,
        error: &ApiError,
        effect: RetrySafety,
        now: Instant,
    ) -> Option<Duration> {
        let may_repeat = match effect {
            RetrySafety::Safe => error.is_transient(),
            RetrySafety::Change => error.is_transient() && error.surely_not_done(),
        };
        let since = *self.failing_since.get_or_insert(now);
        let advised = match error {
            ApiError::Refused(refusal) => u64::try_from(refusal.retry_after_seconds).unwrap_or_default(),
            ApiError::TooOld { .. }
            | ApiError::Unreachable { .. }
            | ApiError::Timeout { .. }
            | ApiError::Unexpected { .. } => 0,
        };
        let pause = self.backoff.next().max(Duration::from_secs(advised));
        self.in_doubt |= !error.surely_not_done();
        // A server that answered a moment ago may come back, or another one.
        let bound = if self.in_doubt {
            self.retry_timeouts.unavailable
        } else {
            self.retry_timeouts.after(error)
        };
        if !may_repeat || now.duration_since(since) + pause > bound {
            return None;
        }
        Some(pause)
    }

    /// The error of the whole request, after its last attempt.
    pub(crate) fn outcome(&self, last: ApiError) -> ApiError {
        if self.in_doubt { last.in_doubt() } else { last }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn unreachable(sent: bool) -> ApiError {
        ApiError::Unreachable {
            addresses: Vec::new(),
            detail: String::new(),
            sent,
        }
    }

    #[tokio::test]
    async fn pauses_grow_until_the_retry_timeout_ends() {
        let start = Instant::now();
        let mut attempts = Attempts::new(RetryTimeout(Duration::from_secs(2)).into());
        let mut elapsed = Duration::ZERO;
        let mut pauses = Vec::new();
        while let Some(pause) = attempts.pause_after(&unreachable(true), RetrySafety::Safe, start + elapsed) {
            pauses.push(pause.as_millis());
            elapsed += pause;
        }
        assert_eq!(pauses, [50, 100, 200, 400, 800]);
        attempts.succeeded();
        assert!(
            attempts
                .pause_after(&unreachable(true), RetrySafety::Safe, start + elapsed)
                .is_some()
        );
    }

    #[tokio::test]
    async fn a_change_without_an_id_is_repeated_only_when_it_was_surely_not_done() {
        let now = Instant::now();
        let decide = |error: &ApiError| {
            Attempts::new(RetryTimeouts::default())
                .pause_after(error, RetrySafety::Change, now)
                .is_some()
        };
        assert!(decide(&unreachable(false)));
        assert!(!decide(&unreachable(true)));
        assert!(!decide(&ApiError::Timeout {
            detail: String::new()
        }));
        assert!(!decide(&ApiError::TooOld {
            resource_version: "1".into()
        }));
    }

    /// A client was told that its write was certainly not done, because the last attempt found no server. The first
    /// attempt had done it.
    #[tokio::test]
    async fn what_an_early_attempt_may_have_done_stays_in_doubt() {
        let now = Instant::now();
        let mut attempts = Attempts::new(RetryTimeouts::default());
        assert!(attempts.outcome(unreachable(false)).surely_not_done());
        for error in [unreachable(true), unreachable(false)] {
            assert!(attempts.pause_after(&error, RetrySafety::Safe, now).is_some());
        }
        assert!(!attempts.outcome(unreachable(false)).surely_not_done());
        let no_leader = ApiError::from_status(&tonic::Status::unavailable("no leader"), &[]);
        assert!(no_leader.surely_not_done());
        let outcome = attempts.outcome(no_leader);
        assert!(!outcome.surely_not_done() && outcome.to_string().contains("no leader"));
        let refused = ApiError::from_status(&tonic::Status::not_found("gone"), &[]);
        assert!(attempts.outcome(refused).is_not_found());
    }

    #[tokio::test]
    async fn a_cluster_in_trouble_is_given_more_time_than_one_that_is_not_there() {
        let start = Instant::now();
        let tried_for = |error: &ApiError| {
            let mut attempts = Attempts::new(RetryTimeouts::default());
            let mut elapsed = Duration::ZERO;
            while let Some(pause) = attempts.pause_after(error, RetrySafety::Safe, start + elapsed) {
                elapsed += pause;
            }
            elapsed.as_secs()
        };
        assert!(tried_for(&unreachable(false)) < 1);
        assert!(tried_for(&unreachable(true)) >= 5);
    }
}
