//! Who was in contact with whom, and when: what the fencing of nodes rests on. docs/design/fencing.md has the argument.
//!
//! A leader remembers since when a majority has answered it without a break ([`QuorumContact`]). Every server remembers
//! its last contact with a leader in office ([`LastContact`]), so that it can tell an agent that there is none.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use bosun_proto::node::{LeaderContactResponse, VoterSet, Voters};
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::types::ServerId;

/// How much faster or slower than true time a clock may run, in hundredths.
pub const CLOCK_DRIFT_PERCENT: u32 = 1;

/// The longest round in which an agent asks the servers for a leader. It is the same in all releases, and leaders rely on it.
pub(crate) const ROUND: Duration = Duration::from_secs(1);

/// A leader's contact with its majority: unbroken since one time, certain until another. Both are times of the clock that
/// goes on while the machine is suspended ([`bosun_host::Clock::boot_instant`]): a leader that wakes up must not trust the
/// majority that it had before.
///
/// While the contact is certain, a majority has answered a call that was sent at most the longest election timeout before. So another
/// leader can only have been elected after that call was sent. While it is unbroken, no majority tells an agent that there is no leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct QuorumContact {
    /// The term of the lead.
    pub term: u64,
    /// The contact is unbroken since.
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

    /// The same with times of the clock that goes on. Leaves out what is too long ago.
    pub fn on_boot_clock(&self, seen: Seen) -> Seen {
        let accepted = seen.accepted.iter();
        Seen {
            acknowledged: seen.acknowledged.and_then(|at| self.boot_instant(at)),
            accepted: accepted
                .filter_map(|(follower, at)| Some((*follower, self.boot_instant(*at)?)))
                .collect(),
            ..seen
        }
    }

    /// When it was `instant` by the pausing clock. If the machine may have been suspended around then, the earliest time
    /// that is possible. `None` if that is too long ago.
    fn boot_instant(&self, instant: Instant) -> Option<Instant> {
        let mut latest_first = self.readings.iter().rev();
        let (read_at, boot_instant) = latest_first.find(|(read_at, _)| *read_at <= instant)?;
        Some(*boot_instant + (instant - *read_at))
    }
}

/// What the raft library knows of a leader's majority.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Seen {
    /// The term of the lead.
    pub term: u64,
    /// The leader.
    pub leader: ServerId,
    /// The voters; two sets while they change, of each of which a majority is needed.
    pub voters: Vec<BTreeSet<ServerId>>,
    /// When the calls were sent that a majority has answered last.
    pub acknowledged: Option<Instant>,
    /// For each follower, when the latest call was sent that it has accepted.
    pub accepted: BTreeMap<ServerId, Instant>,
}

impl Seen {
    /// Whether the leader is the only voter.
    pub(crate) fn is_alone(&self) -> bool {
        self.voters.iter().flatten().all(|voter| *voter == self.leader)
    }

    /// Whether the gap between the last certain moment and this one was too short for any majority to say that there is no leader.
    /// That needs one and the same majority that has accepted calls shortly before and after the gap.
    fn bridges_gap_after(&self, before: &Self, election_timeout: Duration, now: Instant) -> bool {
        let is_recent = |sent: Option<&Instant>, span| sent.is_some_and(|sent| now < *sent + span);
        let never_said_so = |voter: &&ServerId| {
            if **voter == self.leader {
                return is_recent(before.acknowledged.as_ref(), ROUND + election_timeout);
            }
            is_recent(before.accepted.get(voter), ROUND + election_timeout)
                && is_recent(self.accepted.get(voter), election_timeout)
        };
        let mut sets = self.voters.iter();
        self.voters == before.voters
            && sets.all(|voters| voters.iter().filter(never_said_so).count() > voters.len() / 2)
    }
}

impl QuorumContact {
    /// Whether the contact is certain at `now`.
    pub fn holds(&self, now: Instant) -> bool {
        self.until.is_none_or(|until| now < until)
    }
}

/// Follows a leader's contact with its majority.
#[derive(Clone, Debug, Default)]
pub struct ContactTracker {
    /// The latest contact that was certain, and what was known then.
    latest: Option<(QuorumContact, Seen)>,
}

impl ContactTracker {
    /// The contact at `now`; `None` unless it is certain. `now` must be read after `seen`.
    pub fn update(&mut self, seen: Seen, election_timeout: Duration, now: Instant) -> Option<QuorumContact> {
        let until = if seen.is_alone() {
            None
        } else {
            Some(Some(seen.acknowledged? + election_timeout).filter(|until| now < *until)?)
        };
        let unbroken = self.latest.as_ref().filter(|(previous, before)| {
            previous.term == seen.term
                && previous.until.is_none() == until.is_none()
                && (previous.holds(now) || seen.bridges_gap_after(before, election_timeout, now))
        });
        let contact = QuorumContact {
            term: seen.term,
            since: unbroken.map_or(now, |(previous, _)| previous.since),
            until,
        };
        self.latest = Some((contact, seen));
        Some(contact)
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
        self.silence > (round.max(ROUND) + self.election_timeout) * fast / slow
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ELECTION_TIMEOUT: Duration = Duration::from_millis(300);

    /// Plays steps such as `1250:2:b=1200,c=900`: at this millisecond and in this term, leader `a` knows that its followers have
    /// accepted the calls that were sent at these times. Returns since when the contact is unbroken after each step.
    fn play(voters: &str, steps: &str) -> Vec<Option<u64>> {
        let start = Instant::now();
        let at = |millis: &str| start + Duration::from_millis(millis.parse().unwrap());
        let mut tracker = ContactTracker::default();
        let step = |step: &str| {
            let [now, term, accepted] = step.split(':').collect::<Vec<_>>()[..] else {
                panic!("{step}")
            };
            let accepted = accepted.split(',').filter_map(|pair| pair.split_once('='));
            let accepted: BTreeMap<_, _> = accepted
                .map(|(name, sent)| (name.as_bytes()[0].into(), at(sent)))
                .collect();
            let mut times: Vec<Instant> = accepted.values().copied().collect();
            times.sort_unstable();
            let seen = Seen {
                term: term.parse().unwrap(),
                leader: b'a'.into(),
                voters: vec![voters.bytes().map(u64::from).collect()],
                acknowledged: times.into_iter().rev().nth((voters.len() / 2).saturating_sub(1)),
                accepted,
            };
            let contact = tracker.update(seen, ELECTION_TIMEOUT, at(now))?;
            Some(u64::try_from((contact.since - start).as_millis()).unwrap())
        };
        steps.split_whitespace().map(step).collect()
    }

    #[test]
    fn contact_is_certain_while_an_answer_is_recent_and_begins_anew_in_each_term() {
        let since = play(
            "abc",
            "1000:2: 1010:2:b=1000 1250:2:c=1200 1500:2:c=1200 1510:3:c=1505",
        );
        assert_eq!(since, [None, Some(1010), Some(1010), None, Some(1510)]);
    }

    #[test]
    fn a_gap_breaks_the_contact_unless_one_majority_was_heard_shortly_before_and_after_it() {
        for (voters, steps, is_unbroken) in [
            ("abc", "10:1:b=0 1299:1:b=1290", true),
            ("abc", "10:1:b=0 1300:1:b=1290", false),
            // `c` may have said that there is no leader just before its answer, and `b` may say so a second later.
            ("abc", "10:1:b=0 400:1:b=0,c=390", false),
            ("abc", "10:1:b=0,c=0 400:1:b=0,c=390", true),
            ("abc", "10:1:b=0,c=0 290:1:b=280,c=0 1400:1:b=280,c=1390", false),
            ("abcde", "10:1:b=0,c=0,d=0 900:1:c=890,d=890", true),
            ("abcde", "10:1:b=0,c=0 900:1:c=890,d=890", false),
            ("a", "10:1: 9000:1:", true),
        ] {
            let since = play(voters, steps).pop().unwrap();
            assert_eq!(since.map(|since| since == 10), Some(is_unbroken), "{steps}");
        }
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
    fn a_server_that_was_alone_begins_anew_when_others_come() {
        let (start, mut tracker) = (Instant::now(), ContactTracker::default());
        for (voters, now) in [(vec![1], start), (vec![1, 2], start + ROUND)] {
            let seen = Seen {
                term: 1,
                leader: 1,
                voters: vec![voters.into_iter().collect()],
                acknowledged: Some(now),
                accepted: [(2, now)].into(),
            };
            assert_eq!(tracker.update(seen, ELECTION_TIMEOUT, now).unwrap().since, now);
        }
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
