//! What this server answers to heartbeats and pre-votes without waiting for its disk, and when it refuses to vote.
//!
//! The library answers everything only after the writes before it are durable, and nothing at all while it writes a vote. With a slow
//! disk, a leader would never be certain of its majority. The answers here go by the vote that is on the disk. That is enough for fencing,
//! because a candidate gets the vote of this server only after it is there (docs/design/fencing.md).

use std::sync::Arc;
use std::time::Duration;

use bosun_host::Clock;
use openraft::Raft;
use openraft::raft::{AppendEntriesRequest, VoteRequest, VoteResponse};
use openraft::rt::WatchReceiver;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::Instant;

use super::leader_contact::QuorumContact;
use crate::machine::OpenraftMachine;
use crate::settings::STALL_MAX;
use crate::storage::log::Log;
use crate::types::{Types, Vote};

/// This server as a voter. Clones are the same.
#[derive(Clone)]
pub(crate) struct Voting {
    pub(crate) raft: Raft<Types, OpenraftMachine>,
    pub(crate) log: Log,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) quorum: watch::Receiver<Option<QuorumContact>>,
    /// For how long after a call of a leader this server votes for nobody else.
    pub(crate) election_timeout: Duration,
    /// When the latest call of a leader has arrived, whether or not it could be answered.
    pub(crate) leader_heard: Arc<Mutex<Option<Instant>>>,
}

impl Voting {
    /// Whether this server has given its vote to no later leader or candidate than that of `vote`.
    pub(crate) fn accepts(&self, vote: &Vote) -> bool {
        self.log.vote().is_none_or(|own| *vote >= own)
    }

    /// Notes that a call of a leader has arrived. That of a replaced leader does not count.
    pub(crate) fn note_call(&self, vote: &Vote) {
        if self.accepts(vote) {
            *self.leader_heard.lock() = Some(self.clock.instant());
            self.log.sync_times().note_leader();
        }
    }

    pub(crate) fn leader_heard(&self) -> Option<Instant> {
        *self.leader_heard.lock()
    }

    /// Whether a request may be acknowledged at once: it has no entries, and the entry that it names is durable here. A server whose disk
    /// hangs acknowledges nothing, so that the leader does not count on it.
    pub(crate) fn acknowledges_at_once(&self, request: &AppendEntriesRequest<Types>) -> bool {
        let is_durable = || {
            let flushed = self.raft.watch_log_progress().get();
            flushed.is_some_and(|flushed| {
                flushed.vote == request.vote && flushed.last_log_id >= request.prev_log_id
            })
        };
        request.entries.is_empty()
            && self.accepts(&request.vote)
            && (request.prev_log_id.is_none() || is_durable())
            && self.log.sync_times().running() < STALL_MAX
            && self.is_running()
    }

    /// Returns when no fsync hangs. The library answers a heartbeat without waiting for the disk, so the answer waits here.
    pub(crate) async fn until_disk_works(&self) {
        while self.log.sync_times().running() >= STALL_MAX {
            tokio::time::sleep(self.election_timeout / 4).await;
        }
    }

    /// False once the library has stopped.
    pub(crate) fn is_running(&self) -> bool {
        self.raft.metrics().borrow_watched().running_state.is_ok()
    }

    /// Whether this server has just heard a leader, or certainly leads. Then it helps no candidate.
    pub(crate) fn has_leader(&self) -> bool {
        let is_recent = |heard: Instant| self.clock.instant() < heard + self.election_timeout;
        let contact = *self.quorum.borrow();
        self.leader_heard().is_some_and(is_recent)
            || contact.is_some_and(|contact| contact.holds(self.clock.boot_instant()))
    }

    /// Whether this server would vote for a candidate. It refuses while it takes part in an election, which another one would only undo.
    pub(crate) fn answer_pre_vote(&self, request: &VoteRequest<Types>) -> VoteResponse<Types> {
        let votes = self.log.sync_times().votes();
        let has_just_voted = |ended: Instant| self.clock.instant() < ended + votes.took;
        let is_voting = votes.is_running || votes.ended.is_some_and(has_just_voted);
        let mut answer = self.refusal();
        answer.vote_granted = !is_voting
            && !self.has_leader()
            && request.last_log_id >= answer.last_log_id
            && self.accepts(&request.vote);
        answer
    }

    /// The answer to a candidate that does not get the vote.
    pub(crate) fn refusal(&self) -> VoteResponse<Types> {
        let vote = self.log.vote().unwrap_or_else(|| Vote::new(0, 0));
        VoteResponse::new(vote, self.log.extent().last, false)
    }
}
