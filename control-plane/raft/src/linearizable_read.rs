//! Reads that are linearizable on every server, not only on the leader.

use std::time::Duration;

use openraft::metrics::WaitError;
use openraft::rt::WatchReceiver;

use super::StateMachine;
use super::election::leadership::Leader;
use super::error::ReadError;
use super::network::log_check::LogFault;
use super::node::RaftNode;
use super::types::ServerId;

/// How long a server may take to apply what the leader says it must have: a follower is a few milliseconds behind, unless it
/// has just come back.
const APPLY_WAIT_MAX: Duration = Duration::from_secs(2);

impl<M: StateMachine> RaftNode<M> {
    /// Returns once this server's state holds everything that was acknowledged, by anyone, before the call: reads made after
    /// it are linearizable. Asks the leader, which makes sure that it still is.
    pub async fn linearizable_read(&self) -> Result<(), ReadError> {
        let leader = match self.barrier().await {
            Err(ReadError::ForwardToLeader(leader)) if leader.server_id != self.inner.server_id => leader,
            Err(ReadError::ForwardToLeader(_)) => return Err(ReadError::NoLeader),
            other => return other,
        };
        let applied_before = self.inner.raft.metrics().borrow_watched().last_applied;
        let index = tokio::select! {
            index = self.inner.peers.read_index(&leader) => index,
            // A leader that has died may leave the question unanswered for long.
            () = self.led_by_another(leader.server_id) => return Err(ReadError::NoLeader),
        };
        let wanted = index.map_err(|reason| ReadError::Unanswered { reason })?;
        if let Some(applied) = applied_before.filter(|applied| applied.index > wanted) {
            return Err(self.ahead_of(&leader, applied.index).await);
        }
        let applied = self.inner.raft.wait(Some(APPLY_WAIT_MAX));
        match applied
            .applied_index_at_least(Some(wanted), "a current read")
            .await
        {
            Ok(_) => Ok(()),
            Err(WaitError::Timeout(..)) => Err(ReadError::Behind { wanted }),
            Err(WaitError::ShuttingDown) => Err(ReadError::Stopped {
                reason: self.reason(),
            }),
        }
    }

    /// The leader has committed less than this server had applied before it asked. That happens if the leader's disk went back and it has won
    /// the same term again: then its entries have the ids of this server's, and other content. Asks once more before the server stops for it.
    async fn ahead_of(&self, leader: &Leader, applied: u64) -> ReadError {
        let reason = format!(
            "this server has applied entry {applied}, which the leader (server {}) has not committed",
            leader.server_id
        );
        let again = self.inner.peers.read_index(leader).await;
        if again.is_ok_and(|committed| committed < applied) {
            self.inner
                .log_check
                .report(LogFault::Contradicted(reason.clone()));
        }
        ReadError::Unanswered { reason }
    }

    /// Returns once that server is not known to lead any more.
    async fn led_by_another(&self, server_id: ServerId) {
        let mut leadership = self.leadership();
        let leads = |known: &super::Leadership| {
            let current = known.current.as_ref();
            current.is_some_and(|leader| leader.server_id == server_id)
        };
        // It fails when the node has ended; then nobody is known to lead.
        drop(leadership.wait_for(|known| !leads(known)).await);
    }
}
