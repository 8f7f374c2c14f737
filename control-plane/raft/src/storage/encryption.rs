//! Encryption of what servers store: log entries and pieces of snapshots. Owns which data key is used; the keys and the
//! algorithm are in `bosun_identity`.
//!
//! The leader encrypts an entry before it goes to its own log and to the other servers, so all of them store the same
//! bytes. It uses the newest data key that every server has, according to the membership. So a cluster changes over to
//! encryption, and to a new key, while it runs.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bosun_host::Entropy;
use bosun_identity::{DataKey, DataKeys, DecryptionError, StoredText};
use bosun_proto::log as wire;
use bosun_proto::log::log_entry::Payload;
use bytes::Bytes;
use openraft::rt::WatchReceiver;
use prost::Message;
use tokio::sync::watch;

use crate::StateMachine;
use crate::membership::Members;
use crate::node::RaftNode;
use crate::types::{Membership, Proposal, ServerAddress};

/// Stands for plain text where the number of a data key is expected.
pub(crate) const PLAIN: u64 = 0;
/// Servers that read this format of entries also read encrypted ones.
const ENCRYPTED_FORMAT: u32 = 4;

/// The data keys of this server. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Encryption {
    keys: watch::Receiver<DataKeys>,
    entropy: Arc<dyn Entropy>,
    /// See [`RaftNode::only_data_key`]; [`PLAIN`] if there is none.
    only_key: Arc<AtomicU64>,
}

/// Encrypts with the data key that is in use.
pub(crate) struct Encryptor {
    key: Arc<DataKey>,
    entropy: Arc<dyn Entropy>,
}

impl Encryptor {
    /// Encrypts with this key, which need not be one of the cluster.
    pub(crate) fn new(key: DataKey, entropy: Arc<dyn Entropy>) -> Self {
        Self {
            key: Arc::new(key),
            entropy,
        }
    }

    /// The number of the data key.
    pub(crate) fn data_key(&self) -> u64 {
        self.key.number()
    }

    /// Encrypts `text` in place.
    pub(crate) fn encrypt(&self, stored: StoredText, text: &mut Vec<u8>) {
        self.key.encrypt(&*self.entropy, stored, text);
    }
}

impl Encryption {
    pub(crate) fn new(keys: watch::Receiver<DataKeys>, entropy: Arc<dyn Entropy>) -> Self {
        Self {
            keys,
            entropy,
            only_key: Arc::new(AtomicU64::new(PLAIN)),
        }
    }

    /// With these keys, for tests.
    #[cfg(test)]
    pub(crate) fn with(keys: DataKeys) -> Self {
        let entropy = bosun_host_testing::SeededEntropy::new(1);
        Self::new(watch::channel(keys).1, Arc::new(entropy))
    }

    /// How a server of this cluster encrypts; `None` if the servers have no common key.
    pub(crate) fn encryptor(&self, membership: &Membership) -> Option<Encryptor> {
        let common = common_data_keys(membership.nodes().map(|(_, server)| server));
        let key = self.keys.borrow().newest_of(&common)?;
        Some(Encryptor {
            key,
            entropy: Arc::clone(&self.entropy),
        })
    }

    /// Notes that nothing on disk needs another data key.
    pub(crate) fn needs_only(&self, data_key: u64) {
        self.only_key.store(data_key, Ordering::Relaxed);
    }

    /// Decrypts `text` in place. The error is of the kind [`io::ErrorKind::Unsupported`] if the right key is missing.
    pub(crate) fn decrypt(&self, stored: StoredText, text: &mut Vec<u8>) -> io::Result<()> {
        let decrypted = self.keys.borrow().decrypt(stored, text);
        decrypted.map_err(|error| {
            let kind = match error {
                DecryptionError::MissingKey(_) | DecryptionError::WrongKey(_) => io::ErrorKind::Unsupported,
                DecryptionError::TooShort => io::ErrorKind::InvalidData,
            };
            io::Error::new(kind, error)
        })
    }

    /// The commands of an entry that is about to be applied. Decodes them only if another server has encoded them, or if they
    /// are no longer in memory.
    pub(crate) fn commands_of(&self, proposal: &Proposal) -> io::Result<wire::Entry> {
        let Some(commands) = proposal.take_commands() else {
            return self.decode_entry(&proposal.bytes);
        };
        debug_assert!(
            self.decode_entry(&proposal.bytes)
                .is_ok_and(|decoded| decoded == commands),
            "this server would apply something else than the others"
        );
        Ok(commands)
    }

    /// The entry in these bytes, whether it is encrypted or not.
    pub(crate) fn decode_entry(&self, bytes: &Bytes) -> io::Result<wire::Entry> {
        let stored = wire::EncryptedEntry::decode(bytes.clone())?;
        if stored.encrypted.is_empty() {
            return Ok(wire::Entry::from_bytes(bytes.clone())?);
        }
        let mut text = stored.encrypted.to_vec();
        self.decrypt(StoredText::LogEntry, &mut text)?;
        Ok(wire::Entry::from_bytes(Bytes::from(text))?)
    }
}

/// A new entry for the log and for the other servers.
fn encode_entry(entry: wire::Entry, encryptor: Option<&Encryptor>) -> Proposal {
    let mut bytes = entry.to_bytes();
    if let Some(encryptor) = encryptor {
        encryptor.encrypt(StoredText::LogEntry, &mut bytes);
        let stored = wire::EncryptedEntry {
            format: entry.format.max(ENCRYPTED_FORMAT),
            encrypted: Bytes::from(bytes),
        };
        bytes = stored.encode_to_vec();
    }
    Proposal::new(Bytes::from(bytes), entry)
}

/// The number of the data key with which the commands of an entry are encrypted, or [`PLAIN`]; `None` for entries without
/// commands.
pub(crate) fn data_key_of(entry: &wire::LogEntry) -> Option<u64> {
    let Some(Payload::Commands(commands)) = &entry.payload else {
        return None;
    };
    let stored = wire::EncryptedEntry::decode(commands.clone()).ok()?;
    Some(DataKeys::number_of(&stored.encrypted).unwrap_or(PLAIN))
}

/// What helps against an error of [`Encryption::decrypt`] if the right key is missing; `None` for all other errors.
pub(crate) fn way_out(error: &io::Error) -> Option<&'static str> {
    let is_about_key = error.get_ref()?.is::<DecryptionError>() && error.kind() == io::ErrorKind::Unsupported;
    is_about_key.then_some(
        "Copy the file keyring from the data directory of another server into this one, or from an earlier copy of it, and start \
         again; nothing is lost",
    )
}

impl ServerAddress {
    /// The data keys with which it can read entries.
    fn usable_data_keys(&self) -> &[u64] {
        if self.reads() < ENCRYPTED_FORMAT {
            return &[];
        }
        &self.data_keys
    }
}

/// The data keys with which all of these servers can read entries.
fn common_data_keys<'s>(mut servers: impl Iterator<Item = &'s ServerAddress>) -> Vec<u64> {
    let mut common = servers
        .next()
        .map_or_else(Vec::new, |server| server.usable_data_keys().to_vec());
    for server in servers {
        common.retain(|number| server.usable_data_keys().contains(number));
    }
    common
}

impl Members {
    /// The number of the data key with which new entries are encrypted; `None` while they are not.
    pub fn data_key(&self) -> Option<u64> {
        let servers = self.servers.iter().map(|member| &member.server);
        common_data_keys(servers).into_iter().max()
    }
}

impl<M: StateMachine> RaftNode<M> {
    /// The data key with which everything on this server's disk has been encrypted for a while. It does not need older ones
    /// any more. `None` if it may need them.
    pub fn only_data_key(&self) -> Option<u64> {
        let number = self.inner.encryption.only_key.load(Ordering::Relaxed);
        (number != PLAIN).then_some(number)
    }

    /// An entry that this server proposes.
    pub(crate) fn encode(&self, entry: wire::Entry) -> Proposal {
        let encryptor = {
            let metrics = self.inner.raft.metrics();
            let metrics = metrics.borrow_watched();
            let membership = metrics.membership_config.membership();
            self.inner.encryption.encryptor(membership)
        };
        encode_entry(entry, encryptor.as_ref())
    }
}
