//! Checks this server's log against the requests of the leader, and stops taking part in raft when the two cannot both be right.
//!
//! The raft library trusts disks. It takes every entry below its commit mark for the leader's, and checks that only by debug assertions.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use openraft::raft::{AppendEntriesRequest, AppendError, AppendResult, VoteRequest};
use tokio::sync::watch;
use tonic::Status;

use crate::StateMachine;
use crate::node::RaftNode;
use crate::storage::log::Log;
use crate::types::{LogId, Types, Vote};

/// Why a server must not go on with its log. Each has the evidence, for people.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LogFault {
    /// The log lacks an entry that this server has acknowledged. The server may have forgotten its vote, too.
    Lost(String),
    /// The leader lacks an entry that this server knows to be committed. This server may have the only copy.
    Contradicted(String),
}

/// The checks of one server. Clones share the result.
#[derive(Clone)]
pub(crate) struct LogCheck {
    log: Log,
    fault: watch::Sender<Option<LogFault>>,
}

impl LogCheck {
    pub(crate) fn new(log: Log) -> Self {
        Self {
            log,
            fault: watch::Sender::new(None),
        }
    }

    /// Refuses all requests once a fault was found.
    pub(crate) fn check_intact(&self) -> Result<(), Status> {
        match &*self.fault.borrow() {
            None => Ok(()),
            Some(LogFault::Lost(why) | LogFault::Contradicted(why)) => Err(Status::unavailable(why.clone())),
        }
    }

    /// Refuses a leader that has these entries if one of them contradicts the committed log.
    pub(crate) fn check_leader(
        &self,
        leader: &Vote,
        entries: impl IntoIterator<Item = LogId>,
    ) -> Result<(), Status> {
        if let Some(entry) = self.log.contradiction(leader, entries) {
            self.report(LogFault::Contradicted(format!(
                "the leader (server {}) has an entry {} of term {}, which contradicts the committed log of this server",
                leader.leader_id.node_id, entry.index, entry.leader_id.term
            )));
        }
        self.check_intact()
    }

    /// Refuses a candidate that raft would vote for although its last entry contradicts the committed log. As the leader, it would make this
    /// server stop. Without the vote, the majority goes on, and its leader makes the candidate stop.
    pub(crate) fn check_candidate(&self, request: &VoteRequest<Types>) -> Result<(), Status> {
        let newer = request
            .last_log_id
            .filter(|last| Some(*last) > self.log.extent().last);
        if self.log.contradiction(&request.vote, newer).is_some() {
            return Err(Status::failed_precondition(
                "the log of the candidate contradicts the committed log of this server",
            ));
        }
        Ok(())
    }

    /// Notes a fault. The first one counts.
    pub(crate) fn report(&self, fault: LogFault) {
        self.fault.send_if_modified(|known| {
            let is_first = known.is_none();
            known.get_or_insert(fault);
            is_first
        });
    }

    /// The checks for one stream of entries.
    pub(crate) fn stream(&self) -> StreamCheck {
        StreamCheck {
            check: self.clone(),
            acknowledged_entries: Arc::default(),
        }
    }
}

/// Checks the requests and the answers of one stream. A leader sends the next request only after the answer to the one before.
#[derive(Clone)]
pub(crate) struct StreamCheck {
    check: LogCheck,
    /// How many entries this server has acknowledged, according to the latest request.
    acknowledged_entries: Arc<AtomicU64>,
}

impl StreamCheck {
    /// Checks a request before the library gets it. `acknowledged` is the index of the last entry that the leader was told to be here.
    pub(crate) fn check_request(
        &self,
        request: &AppendEntriesRequest<Types>,
        acknowledged: Option<u64>,
    ) -> Result<(), Status> {
        let count = acknowledged.map_or(0, |index| index.saturating_add(1));
        self.acknowledged_entries.store(count, Ordering::Relaxed);
        let entries = request.entries.iter().map(|entry| entry.log_id);
        let named = request
            .prev_log_id
            .into_iter()
            .chain(entries)
            .chain(request.leader_commit);
        self.check.check_leader(&request.vote, named)
    }

    /// Checks the library's answer before the leader gets it.
    pub(crate) fn check_answer(&self, answer: &AppendResult<Types>) -> Result<(), Status> {
        if let Err(AppendError::Conflict { log_id: missing, .. }) = answer
            && missing.index < self.acknowledged_entries.load(Ordering::Relaxed)
        {
            self.check.report(LogFault::Lost(format!(
                "the log lacks entry {}, which this server has acknowledged to the leader",
                missing.index
            )));
        }
        self.check.check_intact()
    }
}

impl<M: StateMachine> RaftNode<M> {
    /// Returns when this server must not go on with its log. From then on it answers no other server.
    pub async fn log_fault(&self) -> LogFault {
        let mut faults = self.inner.log_check.fault.subscribe();
        loop {
            if let Some(fault) = faults.borrow_and_update().clone() {
                return fault;
            }
            // The sender lives as long as `self`.
            faults.changed().await.ok();
        }
    }
}
