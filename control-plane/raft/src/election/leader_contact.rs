//! Who was in contact with whom, and when: what the fencing of nodes rests on. docs/design/fencing.md has the argument.
//!
//! A leader remembers since when a majority has answered it without a break ([`QuorumContact`]). Every server remembers
//! its last contact with a leader in office ([`LastContact`]), so that it can tell an agent that there is none.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use bosun_proto::node::{LeaderContactResponse, VoterSet, Voters};
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::types::ServerId;

/// How much faster or slower than true time a clock may run, in hundredths.
pub const CLOCK_DRIFT_PERCENT: u32 = 1;

/// A leader's contact with its majority: unbroken since one time, certain until another. Both are times of the clock that
/// goes on while the machine is suspended ([`bosun_host::Clock::boot_instant`]): a leader that wakes up must not trust the
/// majority that it had before.
///
/// At each moment between `since` and `until` there was an answered call to a majority that was sent at most one election timeout
/// (the longest election timeout) before that moment, and this server knew of the answers by then. So another leader can
/// only have been elected after the last of these calls was sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct QuorumContact {
    /// The term of the lead.
    pub term: u64,
    /// The contact has no gap since.
    pub since: Instant,
    /// The contact is certain before this time; `None` for a server that is its own majority.
    pub until: Option<Instant>,
}

/// Readings of two clocks, to tell when something happened by the clock that goes on while the machine is suspended. The
/// raft library takes its times with the one that pauses.
#[derive(Clone, Debug, Default)]
pub struct ClockReadings {
    /// What the pausing clock and the other one showed at the same moment, oldest first.
    readings: VecDeque<(Instant, Instant)>,
}

impl ClockReadings {
    /// Notes what both clocks show, the one that goes on being read first. What happened longer ago than `memory` cannot be
    /// told any more.
    pub fn note(&mut self, boot_instant: Instant, instant: Instant, memory: Duration) {
        let is_old = |(at, _): &(Instant, Instant)| *at + memory < instant;
        while self.readings.get(1).is_some_and(is_old) {
            self.readings.pop_front();
        }
        self.readings.push_back((instant, boot_instant));
    }

    /// When it was `instant` by the pausing clock. If the machine may have been suspended around then, the earliest time
    /// that is possible. `None` if that is too long ago.
    pub fn boot_instant(&self, instant: Instant) -> Option<Instant> {
        let mut latest_first = self.readings.iter().rev();
        let (read_at, boot_instant) = latest_first.find(|(read_at, _)| *read_at <= instant)?;
        Some(*boot_instant + (instant - *read_at))
    }
}

/// What the raft library knows of a leader's majority.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Seen {
    /// The term of the lead.
    pub term: u64,
    /// This server is the only voter.
    pub alone: bool,
    /// When the calls were sent that a majority has answered last.
    pub acknowledged: Option<Instant>,
}

impl QuorumContact {
    /// Whether the contact is certain at `now`.
    pub fn holds(&self, now: Instant) -> bool {
        self.until.is_none_or(|until| now < until)
    }

    /// The contact at `now`, after `previous`. It is a new one when the previous was not certain any more, even if only for
    /// a moment: nobody can say what happened meanwhile.
    pub fn next(
        previous: Option<Self>,
        seen: Seen,
        election_timeout: Duration,
        now: Instant,
    ) -> Option<Self> {
        let until = if seen.alone {
            None
        } else {
            let until = seen.acknowledged? + election_timeout;
            if now >= until {
                return None;
            }
            Some(until)
        };
        let unbroken = previous.filter(|previous| {
            previous.term == seen.term && previous.until.is_none() == until.is_none() && previous.holds(now)
        });
        Some(Self {
            term: seen.term,
            since: unbroken.map_or(now, |previous| previous.since),
            until,
        })
    }
}

/// When this server last accepted a call of a leader, or as leader was answered by a majority. After a restart, when it
/// started: what was before is forgotten.
#[derive(Clone, Debug)]
pub struct LastContact(Arc<Mutex<Instant>>);

impl LastContact {
    /// No contact yet.
    pub fn starting_at(now: Instant) -> Self {
        Self(Arc::new(Mutex::new(now)))
    }

    /// There was contact at this time.
    pub fn note(&self, at: Instant) {
        let mut last = self.0.lock();
        *last = (*last).max(at);
    }

    /// For how long there was none.
    pub fn silence(&self, now: Instant) -> Duration {
        let last = self.0.lock();
        now.saturating_duration_since(*last)
    }
}

/// What this server can say to an agent that is looking for a leader.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LeaderContact {
    /// This server.
    pub server_id: ServerId,
    /// How long it has had no contact with a leader.
    pub silence: Duration,
    /// The longest time for which a leader without answers still goes by its older contact.
    pub election_timeout: Duration,
    /// Which entry of the log made the voters: term, leader and index; zeros before the first.
    pub voters_made_by: (u64, ServerId, u64),
    /// The voters; two sets while they change, of each of which a majority is needed.
    pub voters: Vec<Vec<ServerId>>,
}

impl LeaderContact {
    /// The response to an agent whose round of questions lasts `round` at most. It names no replaced pods.
    pub fn into_response(self, round: Duration) -> LeaderContactResponse {
        let knows_no_leader = self.knows_no_leader(round);
        let (term, leader_id, index) = self.voters_made_by;
        let sets = self.voters.into_iter().map(|server_ids| VoterSet { server_ids });
        LeaderContactResponse {
            server_id: self.server_id,
            knows_no_leader,
            replaced_uids: Vec::new(),
            voters: Some(Voters {
                term,
                leader_id,
                index,
                sets: sets.collect(),
            }),
        }
    }

    /// Whether any leader that this server acknowledges has been without contact to it since before a round of questions
    /// began, if the round lasts `round` at most. Clocks may run apart by [`CLOCK_DRIFT_PERCENT`] each.
    pub fn knows_no_leader(&self, round: Duration) -> bool {
        let fast = 100 + CLOCK_DRIFT_PERCENT;
        let slow = 100 - CLOCK_DRIFT_PERCENT;
        self.silence > (round + self.election_timeout) * fast / slow
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ELECTION_TIMEOUT: Duration = Duration::from_millis(300);

    /// Plays what was seen at which millisecond; (since, until) after each.
    fn play(steps: &[(u64, u64, bool, Option<u64>)]) -> Vec<Option<(u64, Option<u64>)>> {
        let start = Instant::now();
        let at = |millis| start + Duration::from_millis(millis);
        let millis = |at: Instant| u64::try_from((at - start).as_millis()).unwrap();
        let mut contact = None;
        let step = |(now, term, alone, acknowledged): &(u64, u64, bool, Option<u64>)| {
            let seen = Seen {
                term: *term,
                alone: *alone,
                acknowledged: acknowledged.map(at),
            };
            contact = QuorumContact::next(contact, seen, ELECTION_TIMEOUT, at(*now));
            contact.map(|contact| (millis(contact.since), contact.until.map(millis)))
        };
        steps.iter().map(step).collect()
    }

    #[test]
    fn contact_lasts_while_no_moment_is_without_a_recent_answer() {
        let seen = play(&[
            (1000, 2, false, None),
            (1010, 2, false, Some(1000)),
            (1250, 2, false, Some(1200)),
            (1499, 2, false, Some(1480)),
            // The next answer came when the one before was too old: something else may have happened in between.
            (1781, 2, false, Some(1770)),
            (2100, 2, false, Some(1770)),
            (2200, 2, false, Some(2190)),
            (2210, 3, false, Some(2205)),
        ]);
        let expected = [
            None,
            Some((1010, Some(1300))),
            Some((1010, Some(1500))),
            Some((1010, Some(1780))),
            Some((1781, Some(2070))),
            None,
            Some((2200, Some(2490))),
            Some((2210, Some(2505))),
        ];
        assert_eq!(seen, expected);
    }

    #[test]
    fn what_was_answered_before_the_machine_was_suspended_is_as_old_as_it_is() {
        let start = Instant::now();
        let at = |millis| start + Duration::from_millis(millis);
        let mut clocks = ClockReadings::default();
        assert_eq!(clocks.boot_instant(at(0)), None);
        for (instant, boot_instant) in [(100, 100), (150, 150), (200, 9_200), (250, 9_250)] {
            clocks.note(at(boot_instant), at(instant), ELECTION_TIMEOUT);
        }
        let shown = |instant| clocks.boot_instant(at(instant));
        assert_eq!(shown(99), None);
        assert_eq!(shown(140), Some(at(140)));
        // Somewhere between these readings it was suspended for nine seconds.
        assert_eq!(shown(190), Some(at(190)));
        assert_eq!(shown(210), Some(at(9_210)));
        clocks.note(at(9_451), at(451), ELECTION_TIMEOUT);
        assert_eq!(clocks.boot_instant(at(120)), None);
        assert_eq!(clocks.boot_instant(at(151)), Some(at(151)));
    }

    #[test]
    fn a_server_alone_is_always_certain_and_begins_anew_when_others_come() {
        let seen = play(&[
            (0, 1, true, None),
            (9000, 1, true, None),
            (9100, 1, false, Some(9090)),
        ]);
        assert_eq!(seen, [Some((0, None)), Some((0, None)), Some((9100, Some(9390)))]);
    }

    #[test]
    fn no_leader_is_said_only_when_every_leader_has_lost_its_contact_before_the_round() {
        let answer = |silence| LeaderContact {
            server_id: 1,
            silence: Duration::from_millis(silence),
            election_timeout: ELECTION_TIMEOUT,
            voters_made_by: (1, 1, 1),
            voters: vec![vec![1, 2, 3]],
        };
        let round = Duration::from_secs(1);
        assert!(
            !answer(1326).knows_no_leader(round),
            "1300 * 1.01 / 0.99 = 1326.26"
        );
        assert!(answer(1327).knows_no_leader(round));
        let last = LastContact::starting_at(Instant::now());
        let begun = Instant::now();
        last.note(begun + Duration::from_secs(5));
        last.note(begun + Duration::from_secs(3));
        assert_eq!(
            last.silence(begun + Duration::from_secs(9)),
            Duration::from_secs(4)
        );
        assert_eq!(last.silence(begun), Duration::ZERO);
    }
}
