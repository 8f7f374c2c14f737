//! Agreement between the servers: the only module that knows the raft library.
//!
//! Owns the log on disk, the snapshot files and backups, the messages between servers and the running node. What is agreed on
//! (an encoded [`bosun_proto::log::Entry`]) and what it does are the business of a [`StateMachine`]. Everything above
//! sees [`RaftNode`]: propose an entry, watch who leads, wait until reads are current.
//!
//! ```text
//! propose ─▶ raft library ─▶ log/ (fsync, group commit) ─▶ machine.rs ─▶ StateMachine::apply ─▶ outcomes
//!                 │                                            └─▶ snapshots/
//!                 └─▶ network.rs ─▶ (gRPC) ─▶ service.rs of another server
//! ```

mod apply_thread;
mod backup_file;
#[cfg(test)]
mod backup_file_tests;
mod candidacy;
mod catch_up;
mod clocks;
mod cluster_id;
mod damage;
#[cfg(test)]
mod damage_tests;
mod encryption;
#[cfg(test)]
mod encryption_tests;
mod entry_format;
mod error;
mod heartbeats;
mod housekeeping;
mod leader_contact;
mod leadership;
mod log;
mod log_check;
mod log_evidence;
mod machine;
#[cfg(test)]
mod machine_tests;
mod membership;
mod messages;
mod network;
mod node;
#[cfg(test)]
mod node_tests;
mod opening;
mod pacing;
mod peer_silence;
mod probes;
mod progress_timeout;
mod recovering;
mod renewal;
mod restoring;
mod rpc_messages;
mod runtime;
mod service;
mod settings;
mod snapshots;
#[cfg(test)]
mod storage_suite_tests;
mod stored_servers;
mod sync_times;
#[cfg(test)]
mod test_machine;
mod timing;
mod types;
mod voting;

use std::fmt::Debug;
use std::io::{self, Read, Write};

use bosun_proto::log::Entry;

pub use backup_file::BackupWriter;
pub(crate) use backup_file::{StoredState, has_wrong_key, open_backup};
pub use clocks::{ClockVerdict, Clocks};
pub(crate) use damage::{damage, is_damage};
pub use error::{ProposeError, ReadError, StartError};
pub use leader_contact::{
    CLOCK_DRIFT_PERCENT, ClockReadings, LastContact, LeaderContact, QuorumContact, Seen as SeenQuorum,
};
pub(crate) use leadership::change_before;
pub use leadership::{Leader, Leadership};
#[cfg(feature = "testing")]
pub use log::recovered;
pub use log_check::LogFault;
pub use membership::{ChangeError, Member, Members, MembershipChange};
pub use node::{RaftNode, RaftStatus};
pub(crate) use opening::holds_log;
pub(crate) use recovering::{LogEnd, begin_alone, replay_all};
pub(crate) use restoring::create_with_state;
pub use service::RaftService;
pub use settings::{RaftSettings, StorageLimits};
pub use snapshots::{read_message, write_message};
pub(crate) use stored_servers::{stored_members, stored_servers};
pub(crate) use sync_times::SLOW_SYNC;
pub use types::{NodeId, ServerAddress};

/// The largest entry that may be proposed, in bytes: the log would write a larger one and could not read it back.
pub const ENTRY_BYTES_MAX: usize = log::RECORD_BYTES_MAX - (1 << 20);

/// Writes one state, taken at one moment, to a snapshot. Runs later and elsewhere than the moment it was taken, so that
/// encoding never holds up `apply`.
pub type SnapshotEncoder = Box<dyn FnOnce(&mut dyn Write) -> io::Result<()> + Send>;

/// What the agreed entries do. Total and deterministic: every server that applies the same entries holds the same state.
pub trait StateMachine: Send + Sync + 'static {
    /// What became of one command.
    type Outcome: Debug + Send + Sync + 'static;

    /// Applies one agreed entry and says what became of each of its commands, in their order. An error means that this
    /// version cannot read it, and stops the node: to go on without it would be to hold another state than the others.
    fn apply(&mut self, entry: Entry) -> io::Result<Vec<Self::Outcome>>;

    /// Called after an entry without commands, which has this index. A leader proposes such an entry so that all servers can compare their
    /// states at the same index. Must be cheap.
    fn mark(&mut self, _index: u64) {}

    /// Lets readers see what was applied. Called after each run of entries, before the callers that proposed them get
    /// the outcomes. So a client that got an answer can read what it wrote. Also called after
    /// [`StateMachine::restore`].
    fn publish(&mut self) {}

    /// Takes the state as it is now. Must be cheap; the encoder does the work.
    fn snapshot(&self) -> SnapshotEncoder;

    /// Replaces the state by the one that an encoder of [`StateMachine::snapshot`] wrote. The content has been verified
    /// to be what was written; an error means that this version cannot read it.
    fn restore(&mut self, content: &mut dyn Read) -> io::Result<()>;
}
