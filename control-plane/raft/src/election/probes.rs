//! Additional heartbeats for followers whose answers are late.
//!
//! A leader is certain for 250 ms from the *sending* of a heartbeat. The library sends the next one only after the answer, so it leaves gaps
//! from a round trip of 125 ms on. It also sends none while it waits for the leader's disk. Probes do not wait for each other or for the
//! library. Each is a call of its own, so each answer counts from the sending of its own request (docs/design/fencing.md, rule 1).

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use openraft::rt::WatchReceiver;
use openraft::{Instant as _, ServerState};
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until, timeout};

use super::voting::Voting;
use crate::network::Peers;
use crate::role_watch::RoleWatch;
use crate::settings::STALL_MAX;
use crate::types::{ServerAddress, ServerId, Vote};

/// The pause between two probes for a follower. Together with a round trip, it must be shorter than the time for which a leader is certain.
const INTERVAL: Duration = Duration::from_millis(20);

/// The probes of one lead that were accepted.
#[derive(Clone, Debug, Default)]
pub(crate) struct AcceptedProbes {
    term: u64,
    /// For each follower, when the latest one was sent.
    sent: BTreeMap<ServerId, Instant>,
}

impl AcceptedProbes {
    /// When the latest probe of this term was sent that a follower has accepted.
    pub(crate) fn by_follower(&self, term: u64, follower: ServerId) -> Option<Instant> {
        self.sent.get(&follower).copied().filter(|_| term == self.term)
    }

    /// Since when a majority of each set of voters has accepted a probe of this term. `leader` accepts its own at any time.
    pub(crate) fn by_majority(
        &self,
        term: u64,
        leader: ServerId,
        sets: &[BTreeSet<ServerId>],
    ) -> Option<Instant> {
        if term != self.term {
            return None;
        }
        let needs = sets.iter().filter_map(|voters| {
            let followers_needed = voters.len() / 2 + usize::from(!voters.contains(&leader));
            let mut sent: Vec<Instant> = voters
                .iter()
                .filter_map(|voter| self.sent.get(voter).copied())
                .collect();
            sent.sort_unstable_by(|one, other| other.cmp(one));
            Some(sent.get(followers_needed.checked_sub(1)?).copied())
        });
        needs.min().flatten()
    }
}

/// Sends the probes of this server.
pub(crate) struct Probes {
    pub(crate) voting: Voting,
    pub(crate) peers: Peers,
    pub(crate) accepted: watch::Sender<AcceptedProbes>,
    /// The latest term whose lead this server has begun to hand over. The library sends no heartbeats then, so that the followers elect a
    /// leader if the successor fails.
    pub(crate) handed_over: watch::Receiver<u64>,
}

impl Probes {
    /// Runs until the library stops.
    pub(crate) async fn run(self) {
        let mut metrics = RoleWatch::of(&self.voting.raft);
        loop {
            let lead = {
                let metrics = metrics.borrow_and_update();
                let has_followers = metrics.membership_config.membership().voter_ids().count() > 1;
                (metrics.state == ServerState::Leader && has_followers).then_some(metrics.vote)
            };
            let probing = async {
                match lead {
                    Some(vote) => self.probe_late_followers(vote).await,
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                biased;
                changed = metrics.changed() => if changed.is_err() {
                    return;
                },
                () = probing => {}
            }
        }
    }

    /// Runs until it is dropped.
    async fn probe_late_followers(&self, vote: Vote) {
        let (term, begin) = (vote.leader_id.term, Instant::now());
        let mut on_their_way = FuturesUnordered::new();
        let mut failed = BTreeMap::new();
        let mut next = begin;
        loop {
            tokio::select! {
                biased;
                Some((follower, sent, result)) = on_their_way.next(), if !on_their_way.is_empty() => match result {
                    Ok(true) => self.note_accepted(term, follower, sent),
                    Ok(false) => drop(failed.insert(follower, sent)),
                    Err(_too_late) => {}
                },
                () = sleep_until(next) => {
                    let sent = Instant::now();
                    next = sent + INTERVAL;
                    // This server is a part of the majority. So it looks at its own vote, after it has taken the time.
                    if self.voting.accepts(&vote) && *self.handed_over.borrow() != term {
                        for (follower, server) in self.late_followers(begin, &failed) {
                            on_their_way.push(async move {
                                let probe = self.peers.probe(follower, &server, vote);
                                (follower, sent, timeout(self.voting.election_timeout, probe).await)
                            });
                        }
                    }
                }
            }
        }
    }

    /// The voters that need a probe. There are none for a follower that the library has not heard for long, or not since a probe has
    /// failed. So a dead follower costs little, and a leader whose library hangs is replaced.
    fn late_followers(
        &self,
        begin: Instant,
        failed: &BTreeMap<ServerId, Instant>,
    ) -> Vec<(ServerId, ServerAddress)> {
        let metrics = self.voting.raft.metrics();
        let metrics = metrics.borrow_watched();
        let is_late = |follower: &ServerId| {
            let heard = metrics
                .heartbeat
                .as_ref()
                .and_then(|heard| heard.get(follower)?.as_ref());
            let silence = heard.map_or_else(|| begin.elapsed(), |heard| heard.elapsed());
            let has_failed = failed.get(follower).is_some_and(|sent| sent.elapsed() <= silence);
            *follower != metrics.id
                && !has_failed
                && (self.voting.election_timeout / 3..STALL_MAX).contains(&silence)
        };
        let membership = metrics.membership_config.membership();
        let late = membership.voter_ids().filter(is_late);
        late.filter_map(|follower| Some((follower, membership.get_node(&follower)?.clone())))
            .collect()
    }

    fn note_accepted(&self, term: u64, follower: ServerId, sent: Instant) {
        self.accepted.send_modify(|accepted| {
            if accepted.term != term {
                accepted.term = term;
                accepted.sent.clear();
            }
            let latest = accepted.sent.entry(follower).or_insert(sent);
            *latest = sent.max(*latest);
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_majority_of_each_set_of_voters_must_have_accepted_a_probe_of_this_term() {
        let begin = Instant::now();
        let at = |millis| begin + Duration::from_millis(millis);
        let accepted = AcceptedProbes {
            term: 7,
            sent: [(2, at(20)), (3, at(30)), (4, at(40))].into(),
        };
        let check = |term, sets: &[&[ServerId]], expected: Option<u64>| {
            let sets: Vec<_> = sets
                .iter()
                .map(|voters| voters.iter().copied().collect())
                .collect();
            assert_eq!(accepted.by_majority(term, 1, &sets), expected.map(at), "{sets:?}");
        };
        check(7, &[&[1, 2, 3]], Some(30));
        check(8, &[&[1, 2, 3]], None);
        check(7, &[&[1, 2, 3, 4, 5]], Some(30));
        check(7, &[&[1, 2, 4, 5]], Some(20));
        check(7, &[&[1, 4, 5, 6, 7]], None);
        check(7, &[&[1], &[1, 2]], Some(20));
        check(7, &[&[1, 3, 4], &[2, 4, 5]], Some(20));
        check(7, &[&[1, 3, 4], &[4, 5, 6]], None);
    }
}
