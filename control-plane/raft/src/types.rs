//! The types the raft library is instantiated with, and short names for them.

use std::any::Any;
use std::fmt;
use std::sync::Arc;

use bosun_proto::log;
use bytes::Bytes;
use openraft::impls::leader_id_adv;
use parking_lot::Mutex;

use super::runtime::HostRuntime;
use super::storage::snapshots::SnapshotFile;

/// The number of a server. Never reused within a cluster.
pub type ServerId = u64;

/// What servers know about each other.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ServerAddress {
    /// The name people use.
    pub name: String,
    /// host:port of its gRPC endpoint for other servers.
    pub address: String,
    /// The newest format of entries that it reads; 0 if it has not said so. See [`ServerAddress::reads`].
    pub entry_format: u32,
    /// The numbers of the data keys that it has on disk.
    pub data_keys: Vec<u64>,
}

impl fmt::Display for ServerAddress {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{} ({})", self.name, self.address)
    }
}

/// The commands of a larger entry are not kept, but decoded again. Entries may wait long for a majority, and commands take several
/// times as much memory as their encoding.
const KEPT_BYTES_MAX: usize = 1 << 20;

/// Returns the commands. The compiler checks for many futures that an entry may be shared between threads, and does not look
/// behind a trait object for that.
type KeptCommands = Box<dyn FnOnce() -> log::Entry + Send>;

/// Encoded commands, encrypted or not: encoded once where they are proposed; the same bytes go to disk, to the followers and
/// to their state machines. See [`super::storage::encryption`].
#[derive(Clone)]
pub(crate) struct Proposal {
    /// What is stored and sent.
    pub(crate) bytes: Bytes,
    /// What the bytes mean, on the server that has encoded them. It need not decode its own entry to apply it.
    ///
    /// This is a part of the entry, and not a list beside the log. So it cannot be taken for another entry at the same index: if
    /// another leader replaces the entry, these commands are dropped with it.
    commands: Option<Arc<Mutex<Option<KeptCommands>>>>,
}

impl Proposal {
    /// An entry that was read from the disk or received.
    pub(crate) fn stored(bytes: Bytes) -> Self {
        Self {
            bytes,
            commands: None,
        }
    }

    /// A new entry. `bytes` must be the encoding of `commands`.
    pub(crate) fn new(bytes: Bytes, commands: log::Entry) -> Self {
        let is_kept = bytes.len() <= KEPT_BYTES_MAX;
        let commands = is_kept.then(|| {
            let commands: KeptCommands = Box::new(move || commands);
            Arc::new(Mutex::new(Some(commands)))
        });
        Self { bytes, commands }
    }

    /// The commands, if they are still in memory. Only the first caller gets them.
    pub(crate) fn take_commands(&self) -> Option<log::Entry> {
        let mut commands = self.commands.as_ref()?.lock();
        commands.take().map(|commands| commands())
    }
}

impl PartialEq for Proposal {
    fn eq(&self, other: &Self) -> bool {
        self.bytes == other.bytes
    }
}

impl Eq for Proposal {}

impl fmt::Debug for Proposal {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{} bytes of commands", self.bytes.len())
    }
}

impl fmt::Display for Proposal {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, formatter)
    }
}

/// What the commands of an entry led to, on its way from the state machine through the library to the proposer. The
/// library's types are declared once for every state machine, so the outcomes' own type is erased on the way; both ends
/// belong to one [`super::RaftNode`] and agree on it.
pub(crate) struct Outcomes(Option<Box<dyn Any + Send + Sync>>);

impl Outcomes {
    /// For entries that carry no commands.
    pub(crate) fn none() -> Self {
        Self(None)
    }

    pub(crate) fn new<O: Send + Sync + 'static>(outcomes: Vec<O>) -> Self {
        Self(Some(Box::new(outcomes)))
    }

    /// The outcomes; empty for entries without commands.
    pub(crate) fn take<O: 'static>(self) -> Vec<O> {
        let typed = self.0.and_then(|outcomes| outcomes.downcast::<Vec<O>>().ok());
        typed.map_or_else(Vec::new, |outcomes| *outcomes)
    }
}

impl fmt::Debug for Outcomes {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("outcomes")
    }
}

openraft::declare_raft_types!(
    /// The library's type parameters.
    pub(crate) Types:
        D = Proposal,
        R = Outcomes,
        NodeId = ServerId,
        Node = ServerAddress,
        AsyncRuntime = HostRuntime,
);

pub(crate) type LeaderId = leader_id_adv::LeaderId<u64, ServerId>;
pub(crate) type LogId = openraft::LogId<LeaderId>;
pub(crate) type Vote = openraft::impls::Vote<LeaderId>;
pub(crate) type Payload = openraft::EntryPayload<Proposal, Membership>;
pub(crate) type Entry = openraft::Entry<LeaderId, Payload>;
pub(crate) type Membership = openraft::Membership<ServerId, ServerAddress>;
pub(crate) type StoredMembership = openraft::StoredMembership<LeaderId, Membership>;
/// What the library reports about itself.
pub(crate) type RaftMetrics = openraft::RaftMetrics<Types>;
/// The library's reports about itself: several for each entry.
pub(crate) type MetricsWatch =
    openraft::type_config::alias::WatchReceiverOf<Types, openraft::RaftMetrics<Types>>;
pub(crate) type LibrarySnapshot = openraft::Snapshot<LeaderId, Membership, SnapshotFile>;
pub(crate) type SnapshotMeta = openraft::SnapshotMeta<LeaderId, Membership>;
