//! How long a connection to another server may be silent before it is given up.
//!
//! Answers to heartbeats count for a few milliseconds only. But a late one does not mean that the connection is broken, and a new
//! connection needs a TLS handshake, which takes longest when both servers are busy.

use std::time::Duration;

use tokio::time::Instant;

/// For a connection on which there was an answer. A partition that has cut it without a word keeps the servers apart for so much
/// longer at most.
const SILENCE_MAX: Duration = Duration::from_secs(1);
/// For a connection that may still be connecting. After a partition, the kernel tries again within a second.
const CONNECTING_MAX: Duration = Duration::from_secs(2);

/// The silence on one connection.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PeerSilence {
    /// When the first call began that was not answered in time, or the connection. `None` after an answer.
    since: Option<Instant>,
    has_answered: bool,
}

impl PeerSilence {
    /// That of a connection which begins now.
    pub(crate) fn connecting(now: Instant) -> Self {
        Self {
            since: Some(now),
            has_answered: false,
        }
    }

    /// An answer has come.
    pub(crate) fn end(&mut self) {
        *self = Self {
            since: None,
            has_answered: true,
        };
    }

    /// A call has had no answer for `waited`. Returns whether to give up the connection.
    pub(crate) fn continues(&mut self, now: Instant, waited: Duration) -> bool {
        let since = *self.since.get_or_insert(now - waited);
        let max = if self.has_answered {
            SILENCE_MAX
        } else {
            CONNECTING_MAX
        };
        now - since >= max
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_connection_is_given_up_after_a_long_silence_and_not_because_one_answer_is_late() {
        let start = Instant::now();
        let at = |millis| start + Duration::from_millis(millis);
        let waited = Duration::from_millis(100);
        let mut silence = PeerSilence::connecting(start);
        assert!(!silence.continues(at(1_999), waited), "it may still connect");
        assert!(silence.continues(at(2_000), waited));
        silence.end();
        assert!(!silence.continues(at(9_100), waited));
        assert!(!silence.continues(at(9_999), waited));
        assert!(silence.continues(at(10_000), waited));
        silence.end();
        assert!(
            !silence.continues(at(10_100), waited),
            "an answer ends the silence"
        );
    }
}
