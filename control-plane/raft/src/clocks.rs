//! Compares the wall clock of this server with those of the voters, and tells the time that the majority has.
//!
//! Each clock is remembered by its *origin*: what it would have shown when this server started, going back by the monotonic clock. An
//! origin only changes when its clock is set. So a step of this server's clock shows at the next reading, without a call to anybody.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bosun_host::{Clock, WallTime};
use bosun_proto::Time;
use futures::future::join_all;
use parking_lot::{RwLock, RwLockReadGuard, RwLockWriteGuard};
use tokio::time::{Instant, timeout};

use super::network::{PeerAnswer, Peers};
use super::role_watch::RoleWatch;
use super::types::{Membership, ServerId};

/// Clocks that differ by at most this many milliseconds agree. A reading may be two seconds off.
const DIFFERENCE_MAX_MS: i64 = 10_000;
/// The pause between two rounds of questions.
const INTERVAL: Duration = Duration::from_secs(1);
/// An answer that took longer says too little about when the clock was read.
const ANSWER_MAX: Duration = Duration::from_secs(1);
/// An older reading is dropped, because the clock may have been set since.
const READING_AGE_MAX: Duration = Duration::from_secs(10);

/// What the other clocks say about the wall clock of this server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClockVerdict {
    /// It agrees with the majority. While there is no majority for any time, it agrees with the time that last had one.
    Right,
    /// It does not, and this server goes by that time instead.
    Wrong {
        /// Negative if the clock is behind.
        ahead_ms: i64,
    },
    /// Too few servers have answered since this one started, so it does not know the time.
    Unknown,
    /// The same, and a server that has answered has another time.
    Disputed,
}

impl ClockVerdict {
    /// Whether this server knows the time of day well enough to decide by it.
    pub fn knows_time(self) -> bool {
        match self {
            Self::Right | Self::Wrong { .. } => true,
            Self::Unknown | Self::Disputed => false,
        }
    }
}

/// The clocks of all servers, as this one knows them. Clones are the same. As a [`Clock`], it shows the time of the majority.
#[derive(Clone)]
pub struct Clocks {
    own: Arc<dyn Clock>,
    start: Instant,
    origins: Arc<RwLock<Origins>>,
}

impl Clocks {
    pub(crate) fn new(server_id: ServerId, own: Arc<dyn Clock>) -> Self {
        let origins = Origins {
            server_id,
            ..Origins::default()
        };
        Self {
            start: own.boot_instant(),
            own,
            origins: Arc::new(RwLock::new(origins)),
        }
    }

    /// The time of the majority, or else that of this server's clock, and what to think of that clock.
    pub fn now(&self) -> (Time, ClockVerdict) {
        let own = Time::from(self.own.wall());
        let verdict = self.origins().judge(self.origin_of(own));
        match verdict {
            ClockVerdict::Wrong { ahead_ms } => (own.plus_millis(-ahead_ms), verdict),
            ClockVerdict::Right | ClockVerdict::Unknown | ClockVerdict::Disputed => (own, verdict),
        }
    }

    /// Whether the clock of another voter is known to show the time of the majority.
    pub fn is_right_on(&self, voter: ServerId) -> bool {
        let right = self.origin_of(self.now().0);
        let origins = self.origins();
        origins
            .others
            .get(&voter)
            .is_some_and(|(origin, _)| agree(*origin, right))
    }

    /// Waits for the answer of a voter, and notes what its clock shows.
    pub(crate) async fn read(
        &self,
        voter: ServerId,
        call: impl Future<Output = Option<PeerAnswer>>,
    ) -> Option<PeerAnswer> {
        let asked = self.own.boot_instant();
        let answer = call.await?;
        if let Some(date) = answer.date {
            // The date is cut to seconds and has travelled. So it is never ahead, and nothing happens early by it.
            let (origin, now) = (self.origin_of(date), self.own.boot_instant());
            if now - asked <= ANSWER_MAX {
                self.origins_mut().others.insert(voter, (origin, now));
                self.remember_majority();
            }
        }
        Some(answer)
    }

    /// Asks the voters for their times until the library stops.
    pub(crate) async fn compare(self, peers: Peers, mut metrics: RoleWatch) {
        let own = self.origins().server_id;
        loop {
            let stored = Arc::clone(&metrics.borrow_and_update().membership_config);
            let membership = stored.membership();
            self.set_voters(membership);
            let others = membership.voter_ids().filter(|voter| *voter != own);
            let calls = others
                .filter_map(|voter| Some(self.read(voter, peers.ping(voter, membership.get_node(&voter)?))));
            join_all(calls.collect::<Vec<_>>()).await;
            if let Ok(Err(_)) = timeout(INTERVAL, metrics.changed()).await {
                return;
            }
        }
    }

    /// Forgets the clocks of other servers than these voters, and old readings.
    pub(crate) fn set_voters(&self, membership: &Membership) {
        let (voters, now): (BTreeSet<_>, _) = (membership.voter_ids().collect(), self.own.boot_instant());
        {
            let mut origins = self.origins_mut();
            origins
                .others
                .retain(|voter, (_, read)| voters.contains(voter) && now < *read + READING_AGE_MAX);
            origins.voters = voters;
        }
        self.remember_majority();
    }

    fn remember_majority(&self) {
        let (now, verdict) = self.now();
        if verdict.knows_time() {
            self.origins_mut().agreed = Some(self.origin_of(now));
        }
    }

    /// The origin of a clock that shows `time` now, in milliseconds since 1970.
    fn origin_of(&self, time: Time) -> i64 {
        let running = self.own.boot_instant().saturating_duration_since(self.start);
        time.as_millis()
            .saturating_sub(i64::try_from(running.as_millis()).unwrap_or(i64::MAX))
    }

    fn origins(&self) -> RwLockReadGuard<'_, Origins> {
        self.origins.read()
    }

    fn origins_mut(&self) -> RwLockWriteGuard<'_, Origins> {
        self.origins.write()
    }
}

impl Clock for Clocks {
    fn wall(&self) -> WallTime {
        self.now().0.into()
    }

    fn instant(&self) -> Instant {
        self.own.instant()
    }

    fn boot_instant(&self) -> Instant {
        self.own.boot_instant()
    }

    fn since_boot(&self) -> Duration {
        self.own.since_boot()
    }
}

#[derive(Default)]
struct Origins {
    server_id: ServerId,
    voters: BTreeSet<ServerId>,
    /// Those of the other voters, and when each was read.
    others: BTreeMap<ServerId, (i64, Instant)>,
    /// That of the time which last had a majority. It decides between two servers that disagree while the third one is down.
    agreed: Option<i64>,
}

impl Origins {
    /// The verdict about this server's clock, which has the origin `own`.
    fn judge(&self, own: i64) -> ClockVerdict {
        let others = || self.others.values().map(|(origin, _)| *origin);
        let own_vote = self.voters.contains(&self.server_id).then_some(own);
        let has_majority = |origin: &i64| {
            let agreeing = others().chain(own_vote).filter(|other| agree(*origin, *other));
            agreeing.count() > self.voters.len() / 2
        };
        // The readings of the others come last, because they are the least exact.
        let mut candidates = [own].into_iter().chain(self.agreed).chain(others());
        match candidates.find(has_majority).or(self.agreed) {
            Some(right) if agree(right, own) => ClockVerdict::Right,
            Some(right) => ClockVerdict::Wrong {
                ahead_ms: own.saturating_sub(right),
            },
            None if others().all(|other| agree(other, own)) => ClockVerdict::Unknown,
            None => ClockVerdict::Disputed,
        }
    }
}

fn agree(one: i64, other: i64) -> bool {
    one.saturating_sub(other).saturating_abs() <= DIFFERENCE_MAX_MS
}

#[cfg(test)]
mod tests {
    use super::ClockVerdict::{Disputed, Right, Unknown, Wrong};
    use super::*;

    /// Origins are in seconds. This server is the first of the voters.
    fn judge(voters: u64, own: i64, others: &[i64], agreed: Option<i64>) -> ClockVerdict {
        let others = others.iter().map(|origin| (origin * 1_000, Instant::now()));
        let origins = Origins {
            server_id: 1,
            voters: (1..=voters).collect(),
            others: (2..).zip(others).collect(),
            agreed: agreed.map(|origin| origin * 1_000),
        };
        origins.judge(own * 1_000)
    }

    #[test]
    fn the_majority_says_which_clock_is_right() {
        assert_eq!(judge(3, 0, &[10, 900], None), Right);
        assert_eq!(judge(3, 900, &[0, 1], None), Wrong { ahead_ms: 900_000 });
        assert_eq!(judge(3, -11, &[0, 1], None), Wrong { ahead_ms: -11_000 });
        assert_eq!(judge(5, 900, &[900, 0, 0, 0], None), Wrong { ahead_ms: 900_000 });
        // All clocks were corrected.
        assert_eq!(judge(3, 900, &[900], Some(0)), Right);
        assert_eq!(judge(1, 900, &[], Some(0)), Right);
    }

    #[test]
    fn without_a_majority_the_time_counts_that_last_had_one() {
        assert_eq!(judge(3, 0, &[900], Some(0)), Right);
        assert_eq!(judge(3, 900, &[0], Some(0)), Wrong { ahead_ms: 900_000 });
        assert_eq!(judge(3, 900, &[], Some(0)), Wrong { ahead_ms: 900_000 });
        assert_eq!(judge(3, 900, &[0], None), Disputed);
        assert_eq!(judge(3, 900, &[], None), Unknown);
    }
}
