//! When this server starts an election.
//!
//! The library has one fixed timeout for the silence of a leader, for the answers of voters, and for the next attempt. A short one elects
//! nobody on slow disks or between far servers, and a long one makes each failover slow. So its timer is off, and this one takes its place:
//! it notices a silent leader soon, asks for pre-votes, and gives an election the time that it needs.
//!
//! A server starts no election while it is still applying what it knows to be committed. Raft only compares logs. A server that has just
//! returned has the whole log long before it has applied it, and could do nothing as the leader until then. It still votes, so the other
//! servers can elect one of themselves. If its log is the longest, there is no leader until it has caught up, and agents extend their
//! leases as in any election.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bosun_host::Entropy;
use bosun_proto::Backoff;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use openraft::ServerState;
use openraft::raft::{VoteRequest, VoteResponse};
use openraft::rt::WatchReceiver;
use tokio::time::{Instant, sleep, sleep_until};

use super::voting::Voting;
use crate::clocks::Clocks;
use crate::network::Peers;
use crate::settings::STALL_MAX;
use crate::storage::sync_times::VoteWrites;
use crate::types::{ServerAddress, ServerId, Types, Vote};

/// The pause between two checks whether an election may begin, or is still needed. Much shorter than an election timeout.
const CHECK_PAUSE: Duration = Duration::from_millis(20);
/// A server that has applied nothing for this long no longer waits. After a vote, the library may apply nothing until a leader
/// appends an entry, and only this server may be able to win.
const STANDSTILL_MAX: Duration = Duration::from_secs(10);
/// Pre-votes that are older than this are asked for again.
const PRE_VOTES_MAX: Duration = Duration::from_secs(2);

/// This server as a candidate.
pub(crate) struct Candidacy {
    pub(crate) voting: Voting,
    pub(crate) peers: Peers,
    pub(crate) clocks: Clocks,
    pub(crate) entropy: Arc<dyn Entropy>,
    /// The shortest and the longest election timeout.
    pub(crate) timeouts: (Duration, Duration),
}

impl Candidacy {
    /// Runs until the library stops.
    pub(crate) async fn run(self) {
        let (raft, clock) = (&self.voting.raft, &self.voting.clock);
        let mut backlog = Backlog::default();
        let mut timeout = self.draw_timeout();
        let mut not_before = clock.instant() + timeout;
        while self.voting.is_running() {
            let (now, seen) = (clock.instant(), self.activity());
            let after_leader = seen
                .leader_heard
                .map(|heard| heard + self.voting.election_timeout + timeout);
            let after_vote = seen
                .votes
                .ended
                .map(|ended| ended + wait_after_vote(seen.votes, timeout));
            let due = after_leader.max(after_vote).unwrap_or(now).max(not_before);
            if now < due {
                // A leader that appears meanwhile shortens a wait that has grown.
                sleep_until(due.min(now + self.voting.election_timeout + timeout)).await;
            } else if !self.may_stand() {
                self.voting.log.sync_times().note_leader();
                not_before = now + timeout;
            } else if seen.votes.is_running || self.is_applying(&mut backlog) {
                sleep(CHECK_PAUSE).await;
            } else {
                let is_wanted = tokio::select! {
                    biased;
                    () = self.until_changed(seen) => false,
                    () = sleep(PRE_VOTES_MAX) => false,
                    is_wanted = self.ask_for_pre_votes() => is_wanted && self.activity() == seen,
                };
                timeout = self.draw_timeout();
                // The second call returns when the library has taken in the first one.
                if is_wanted
                    && raft.trigger().elect(false).await.is_ok()
                    && raft.is_initialized().await.is_ok()
                {
                    not_before = clock.instant() + timeout;
                }
            }
        }
    }

    fn draw_timeout(&self) -> Duration {
        let (min, max) = self.timeouts;
        let thousandths = u32::try_from(self.entropy.next_u64() % 1_000).expect("it is below 1000");
        min + max.saturating_sub(min) * thousandths / 1_000
    }

    fn activity(&self) -> Activity {
        Activity {
            leader_heard: self.voting.leader_heard(),
            votes: self.voting.log.sync_times().votes(),
        }
    }

    /// Returns when a leader has called or this server has voted.
    async fn until_changed(&self, seen: Activity) {
        while self.activity() == seen {
            sleep(CHECK_PAUSE).await;
        }
    }

    /// False for the leader and for learners.
    fn may_stand(&self) -> bool {
        let metrics = self.voting.raft.metrics();
        let metrics = metrics.borrow_watched();
        let memberships = [&metrics.membership_config, &metrics.committed_membership_config];
        let mut voters = memberships
            .into_iter()
            .flat_map(|stored| stored.membership().voter_ids());
        metrics.state != ServerState::Leader && voters.any(|voter| voter == metrics.id)
    }

    fn is_applying(&self, backlog: &mut Backlog) -> bool {
        let metrics = self.voting.raft.metrics();
        let metrics = metrics.borrow_watched();
        let [applied, committed] =
            [metrics.last_applied, metrics.local_committed].map(|id| id.map(|id| id.index));
        backlog.should_wait(applied, committed, self.voting.clock.instant())
    }

    /// Returns true as soon as a majority would vote for this server.
    async fn ask_for_pre_votes(&self) -> bool {
        let metrics = self.voting.raft.metrics().borrow_watched().clone();
        let membership = metrics.membership_config.membership();
        let vote = Vote::new(metrics.current_term + 1, metrics.id);
        let request = VoteRequest::new(vote, self.voting.log.extent().last);
        let mut asking = FuturesUnordered::new();
        for voter in membership.voter_ids().filter(|voter| *voter != metrics.id) {
            let server = membership.get_node(&voter);
            asking.extend(server.map(|server| self.until_granted(voter, server, &request)));
        }
        let mut granted = BTreeSet::from([metrics.id]);
        let sets = membership.get_joint_config();
        while sets
            .iter()
            .any(|voters| voters.intersection(&granted).count() <= voters.len() / 2)
        {
            let Some(voter) = asking.next().await else {
                return false;
            };
            granted.insert(voter);
        }
        true
    }

    /// Asks one voter until it would vote for this server, and returns its number.
    async fn until_granted(
        &self,
        voter: ServerId,
        server: &ServerAddress,
        request: &VoteRequest<Types>,
    ) -> ServerId {
        loop {
            // So the winner has compared its clock with those of a majority before it leads.
            let answer = self
                .clocks
                .read(voter, self.peers.pre_vote(voter, server, request))
                .await;
            if answer.is_some_and(|answer| would_vote(request, &answer.response)) {
                return voter;
            }
            sleep(self.timeouts.0).await;
        }
    }
}

/// What puts off an election.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Activity {
    leader_heard: Option<Instant>,
    votes: VoteWrites,
}

/// How long an election gets after this server has voted. The other voters may need as long for their disks as this one. Their disks and
/// the network may be slower still, so the wait doubles with each vote that has led to no leader.
fn wait_after_vote(votes: VoteWrites, timeout: Duration) -> Duration {
    let longest = STALL_MAX.max(timeout);
    Backoff::new((timeout + votes.took).min(longest), longest).after(votes.without_leader.max(1))
}

/// A voter that knows a later term refuses, but would vote in a term after that. The election tells this server the term, and the next
/// one can succeed. Otherwise the server with the longest log might never stand.
fn would_vote(request: &VoteRequest<Types>, answer: &VoteResponse<Types>) -> bool {
    answer.vote_granted || (answer.vote > request.vote && answer.last_log_id <= request.last_log_id)
}

/// While committed entries wait: the index that is applied, and since when.
#[derive(Default)]
struct Backlog(Option<(Option<u64>, Instant)>);

impl Backlog {
    fn should_wait(&mut self, applied: Option<u64>, committed: Option<u64>, now: Instant) -> bool {
        let unchanged = self.0.filter(|(before, _)| *before == applied);
        self.0 = (applied < committed).then(|| unchanged.unwrap_or((applied, now)));
        self.0.is_some_and(|(_, since)| now - since < STANDSTILL_MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::{LeaderId, LogId};

    #[test]
    fn the_wait_after_a_vote_grows_with_the_disk_and_with_each_election_without_a_winner() {
        let (draw, millis) = (Duration::from_millis(200), Duration::from_millis);
        for (took, without_leader, expected) in [
            (2, 0, 202),
            (2, 1, 202),
            (2, 2, 404),
            (2, 4, 1_616),
            (1_000, 1, 1_200),
            (1_000, 2, 2_400),
            (1_000, 900, 5_000),
        ] {
            let votes = VoteWrites {
                took: millis(took),
                without_leader,
                ..VoteWrites::default()
            };
            assert_eq!(wait_after_vote(votes, draw), millis(expected), "{votes:?}");
        }
    }

    #[test]
    fn a_server_that_refuses_only_because_of_its_later_term_counts_as_a_vote() {
        let log = |index| Some(LogId::new(LeaderId { term: 1, node_id: 1 }, index));
        let request = VoteRequest::new(Vote::new(3, 1), log(7));
        for (term, index, granted, expected) in [
            (2, 7, true, true),
            (2, 7, false, false),
            (9, 7, false, true),
            (9, 8, false, false),
        ] {
            let answer = VoteResponse::new(Vote::new(term, 2), log(index), granted);
            assert_eq!(would_vote(&request, &answer), expected, "{answer:?}");
        }
    }

    #[test]
    fn a_server_waits_while_it_is_behind_and_gets_on() {
        let (mut backlog, begin) = (Backlog::default(), Instant::now());
        for (second, applied, committed, expected) in [
            (0, 5, 5, false),
            (60, 5, 9, true),
            (69, 6, 9, true),
            (78, 6, 9, true),
            (79, 6, 9, false),
            (80, 7, 9, true),
            (81, 9, 9, false),
        ] {
            let now = begin + Duration::from_secs(second);
            let waits = backlog.should_wait(Some(applied), Some(committed), now);
            assert_eq!(waits, expected, "at {second} s");
        }
    }
}
