//! Agreement between the servers: the only crate that knows the raft library.
//!
//! Owns the log on disk, the snapshot files and backups, the messages between servers and the running node. What is agreed on
//! (an encoded [`bosun_proto::log::Entry`]) and what it does are the business of a [`StateMachine`]. Everything above
//! sees [`RaftNode`]: propose an entry, watch who leads, wait until reads are current.
//!
//! ```text
//! propose ─▶ raft library ─▶ storage/log/ (fsync, group commit) ─▶ machine.rs ─▶ StateMachine::apply ─▶ outcomes
//!                 │                                                    └─▶ storage/snapshots/
//!                 └─▶ network/ ─▶ (gRPC) ─▶ network/service.rs of another server
//! ```

mod apply_thread;
mod clocks;
mod election;
mod error;
mod headers;
mod linearizable_read;
mod machine;
#[cfg(test)]
mod machine_tests;
mod membership;
mod messages;
mod network;
mod node;
#[cfg(test)]
mod node_tests;
mod role_watch;
mod runtime;
pub mod server_channel;
mod settings;
mod storage;
#[cfg(test)]
mod test_machine;
mod types;

use std::fmt::Debug;
use std::io::{self, Read, Write};

use bosun_proto::log::Entry;

pub use clocks::{ClockVerdict, Clocks};
pub use election::leader_contact::{
    CLOCK_DRIFT_PERCENT, ClockReadings, ContactTracker, LastContact, LeaderContact, QuorumContact,
    Seen as SeenQuorum,
};
pub use election::leadership::change_before;
pub use election::leadership::{Leader, Leadership};
pub use error::{ProposeError, ReadError, StartError};
pub use membership::{ChangeError, Member, Members, MembershipChange};
pub use network::cluster_id::CheckClusterId;
pub use network::log_check::LogFault;
pub use network::service::RaftService;
pub use node::{RaftNode, RaftStatus};
pub use settings::{RaftSettings, StorageLimits};
pub use storage::backup_file::{BackupWriter, SealedBackup};
pub use storage::backup_file::{StoredState, has_wrong_key, open_backup};
pub use storage::damage::{damage, is_damage};
#[cfg(feature = "testing")]
pub use storage::log::recovered;
pub use storage::opening::holds_log;
pub use storage::recovering::{LogEnd, begin_alone, replay_all};
pub use storage::restoring::create_with_state;
pub use storage::snapshots::{read_message, write_message};
pub use storage::stored_servers::{stored_members, stored_servers};
pub use storage::sync_times::SLOW_SYNC;
pub use types::{ServerAddress, ServerId};

/// The largest entry that may be proposed, in bytes: the log would write a larger one and could not read it back.
pub const ENTRY_BYTES_MAX: usize = storage::log::RECORD_BYTES_MAX - (1 << 20);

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
