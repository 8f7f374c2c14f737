//! The state as bytes, for raft snapshots: a header, the objects, the remembered requests and the used keys, each with its length in front.
//!
//! The history is not part of it: a server that starts from a snapshot answers older watches with "too old".

use std::io::{self, Read, Write};
use std::sync::Arc;

use bosun_proto::network::SETTINGS_NAMESPACE;
use bosun_proto::{Kind, Object, Resource, api, log};
use prost::Message;

use super::codec::UnreadableCommand;
use super::digest::NewestFormat;
use super::requests::CompletedRequest;
use super::snapshot::{Snapshot, at_version};
use super::write::version_of;
use crate::kinds::node::unknown_pods;
use crate::kinds::{persistent_volume, persistent_volume_claim};

/// The longest possible message. A larger length is damaged.
const MESSAGE_BYTES_MAX: usize = 256 << 20;

/// How many versions are left out after a restore. The lost cluster has used some of them after the backup: four years of writes
/// at the highest measured rate would not use all. JavaScript can still represent the versions after thousands of restores.
const VERSIONS_SKIPPED: u64 = 1_000_000_000_000;

/// A snapshot whose bytes do not hold what its header says.
#[derive(Debug, thiserror::Error)]
pub enum DamagedSnapshot {
    /// It cannot be read, or ends early.
    #[error("the snapshot of the state cannot be read: {0}")]
    Unreadable(#[from] io::Error),
    /// A message in it does not decode.
    #[error("the snapshot of the state does not decode: {0}")]
    Undecodable(#[from] prost::DecodeError),
    /// A length in it makes no sense.
    #[error("the snapshot of the state says that a message in it has {0} bytes")]
    ImpossibleLength(usize),
    /// A remembered request or a used key in it makes no sense.
    #[error("the snapshot of the state holds a request that cannot be read: {0}")]
    Request(#[from] UnreadableCommand),
    /// An object in it is of a kind this version does not know.
    #[error(
        "the snapshot of the state holds an object of a kind this version does not know (written by a newer version?)"
    )]
    UnknownKind,
}

/// Writes the bytes of a state. The same state always gives the same bytes.
pub fn encode_snapshot(state: &Snapshot, out: &mut dyn Write) -> io::Result<()> {
    let object_count = Kind::STORED.iter().map(|kind| state.count(*kind) as u64).sum();
    let header = log::StateHeader {
        version: state.version(),
        object_count,
        request_count: state.requests().len() as u64,
        entry_format: state.entry_format(),
        newest_format: state.newest_format.format,
        newest_format_since: state.newest_format.since,
        used_key_count: state.used_keys.len() as u64,
        lost_pods: state.lost_pods_to_wire(),
        nominated_since: state.nominations().map(|(_, since)| since).collect(),
    };
    write_message(&header, out)?;
    for object in Kind::STORED.iter().flat_map(|kind| state.list(*kind, None)) {
        write_object(object, out)?;
    }
    for (request_id, done) in state.requests().iter() {
        write_message(&done.to_wire(request_id), out)?;
    }
    state
        .used_keys
        .to_wire()
        .try_for_each(|used| write_message(&used, out))
}

impl Snapshot {
    /// The state that [`encode_snapshot`] made these bytes from.
    pub fn decode(bytes: &mut dyn Read) -> Result<Self, DamagedSnapshot> {
        Self::decode_skipping(bytes, 0)
    }

    /// The same for a cluster that begins with these bytes as its backup. All versions are higher than any that the lost cluster
    /// has given out. So its clients list again, and take no object for an older one. Attempt numbers keep growing, and no uid
    /// that follows from a version is used again. Nodes get the condition of [`unknown_pods`], and incoming claims a mark.
    pub fn decode_backup(bytes: &mut dyn Read) -> Result<Self, DamagedSnapshot> {
        Self::decode_skipping(bytes, VERSIONS_SKIPPED)
    }

    /// How many times a cluster whose state has this version has begun with a backup.
    pub fn restores_at(version: u64) -> u64 {
        version / VERSIONS_SKIPPED
    }

    /// Adds `skipped` to all versions.
    fn decode_skipping(bytes: &mut dyn Read, skipped: u64) -> Result<Self, DamagedSnapshot> {
        let header: log::StateHeader = read_message(bytes)?;
        let mut state = Self::empty_at(header.version.saturating_add(skipped));
        state.set_entry_format(header.entry_format);
        state.newest_format = NewestFormat {
            format: header.newest_format,
            since: header.newest_format_since.saturating_add(skipped),
        };
        for _ in 0..header.object_count {
            let wire = api::Object::from_bytes(&read_frame(bytes)?)?;
            let mut object = Object::from_wire(wire).ok_or(DamagedSnapshot::UnknownKind)?;
            if skipped > 0 {
                let version = version_of(&object).saturating_add(skipped);
                object = at_version(object, version);
                match &mut object {
                    Object::Node(node) => unknown_pods::set(Arc::make_mut(node)),
                    Object::PersistentVolume(volume) => {
                        // Claims come before volumes in the kind table, so they have their marks by now.
                        let owner = persistent_volume::spec(volume).claim_ref.as_ref();
                        let claim = owner.and_then(|owner| state.find(&owner.namespace, &owner.name));
                        persistent_volume::mark_restored(volume, claim);
                    }
                    Object::PersistentVolumeClaim(claim) => persistent_volume_claim::mark_restored(claim),
                    // The claims that it concerned have their own record.
                    Object::Namespace(namespace) if namespace.metadata().name == SETTINGS_NAMESPACE => {
                        if let Some(status) = &mut Arc::make_mut(namespace).status {
                            status
                                .conditions
                                .retain(|condition| condition.r#type != unknown_pods::DIRECTORIES_LOST);
                        }
                    }
                    _ => {}
                }
            }
            state.restore(object);
        }
        state.index.placement.restore_nominations(header.nominated_since);
        state.index.missing.restore_losses(&header.lost_pods);
        for _ in 0..header.request_count {
            let wire: log::DoneRequest = read_message(bytes)?;
            let (request_id, mut done) = CompletedRequest::from_wire(&wire)?;
            done.version = done.version.saturating_add(skipped);
            state.requests_mut().remember(request_id, done);
        }
        for _ in 0..header.used_key_count {
            state.used_keys.restore(read_message(bytes)?)?;
        }
        Ok(state)
    }
}

pub(super) fn write_message(message: &impl Message, out: &mut dyn Write) -> io::Result<()> {
    write_frame(&message.encode_to_vec(), out)
}

pub(super) fn write_object(object: &Object, out: &mut dyn Write) -> io::Result<()> {
    write_frame(&object.to_wire().to_bytes(), out)
}

/// Writes an encoded message behind its length.
fn write_frame(bytes: &[u8], out: &mut dyn Write) -> io::Result<()> {
    let length = u32::try_from(bytes.len()).map_err(io::Error::other)?;
    out.write_all(&length.to_le_bytes())?;
    out.write_all(bytes)
}

fn read_message<M: Message + Default>(bytes: &mut dyn Read) -> Result<M, DamagedSnapshot> {
    Ok(M::decode(read_frame(bytes)?.as_slice())?)
}

fn read_frame(bytes: &mut dyn Read) -> Result<Vec<u8>, DamagedSnapshot> {
    let mut length = [0; 4];
    bytes.read_exact(&mut length)?;
    let length = usize::try_from(u32::from_le_bytes(length)).unwrap_or(usize::MAX);
    if length > MESSAGE_BYTES_MAX {
        return Err(DamagedSnapshot::ImpossibleLength(length));
    }
    let mut message = vec![0; length];
    bytes.read_exact(&mut message)?;
    Ok(message)
}
