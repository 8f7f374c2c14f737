//! What a leader adds to its requests so that followers can check their logs ([`super::log_check`]).

use std::collections::BTreeMap;
use std::sync::Arc;

use bosun_proto::raft as wire;
use openraft::raft::{AppendEntriesRequest, AppendResult};
use parking_lot::Mutex;

use super::rpc_messages;
use crate::messages::log_id_to_wire;
use crate::storage::log::Log;
use crate::types::{LogId, ServerId, Types};

/// What this server knows about its own log and those of its followers. Clones share it.
#[derive(Clone)]
pub(crate) struct LogEvidence {
    log: Log,
    /// The newest entry that each follower has acknowledged.
    acknowledged: Arc<Mutex<BTreeMap<ServerId, LogId>>>,
}

impl LogEvidence {
    pub(crate) fn new(log: Log) -> Self {
        Self {
            log,
            acknowledged: Arc::default(),
        }
    }

    /// Takes in the answer of a follower.
    pub(crate) fn note(&self, follower: ServerId, answer: &AppendResult<Types>) {
        if let Ok(Some(matched)) = answer {
            let mut acknowledged = self.acknowledged.lock();
            acknowledged.retain(|_, known| known.leader_id >= matched.leader_id);
            let known = acknowledged.entry(follower).or_insert(*matched);
            *known = (*known).max(*matched);
        }
    }

    /// The message for a request. It names only an entry of this very leadership as acknowledged, because another leader may have replaced
    /// an older one.
    pub(crate) fn append_to_wire(
        &self,
        follower: ServerId,
        request: AppendEntriesRequest<Types>,
    ) -> wire::AppendRequest {
        let acknowledged = self.acknowledged.lock().get(&follower).copied();
        let acknowledged = acknowledged.filter(|entry| entry.leader_id == request.vote.leader_id);
        wire::AppendRequest {
            acknowledged: acknowledged.as_ref().map(log_id_to_wire),
            ..rpc_messages::append_to_wire(follower, request)
        }
    }

    /// For the head of a snapshot: see [`Log::leader_changes`].
    pub(crate) fn leader_changes(&self) -> Vec<LogId> {
        self.log.leader_changes()
    }
}
