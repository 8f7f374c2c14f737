//! What the leader's side of heartbeats reads from raft. The tests of fencing put a raft behind it whose timing they control.

use bosun_core::state::Snapshot;
use bosun_proto::Time;
use bosun_raft::QuorumContact;

use crate::replica::Replica;
use crate::shared_value::SharedValue;

/// One server's view of the cluster at the moment of each call.
pub trait RaftView: Send + Sync {
    /// The state that this server has applied.
    fn snapshot(&self) -> SharedValue<Snapshot>;
    /// The term in which this server leads; `None` if another leader may have been elected.
    fn certain_term(&self) -> Option<u64>;
    /// This leader's contact with its majority; `None` if the majority does not answer.
    fn certain_contact(&self) -> Option<QuorumContact>;
    /// The version of the list of voters, and their addresses.
    fn voter_addresses(&self) -> (u64, Vec<String>);
    /// The wall-clock time for objects.
    fn now(&self) -> Time;
}

impl RaftView for Replica {
    fn snapshot(&self) -> SharedValue<Snapshot> {
        self.snapshot()
    }

    fn certain_term(&self) -> Option<u64> {
        self.certain_term()
    }

    fn certain_contact(&self) -> Option<QuorumContact> {
        self.raft().certain_contact()
    }

    fn voter_addresses(&self) -> (u64, Vec<String>) {
        self.raft().voter_addresses()
    }

    fn now(&self) -> Time {
        self.now()
    }
}
