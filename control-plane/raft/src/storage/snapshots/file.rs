//! A snapshot file: the message about its content says what the snapshot covers. `pieces.rs` owns the bytes.

use std::io::{self, Write};
use std::path::PathBuf;
use std::sync::Arc;

use bosun_host::{Disk, DiskFile};
use bosun_proto::log::SnapshotMetadata;
use prost::Message;

use super::pieces::{FileKind, PieceReader, PieceWriter, damaged};
use crate::messages::{snapshot_meta_from_wire, snapshot_meta_to_wire};
use crate::storage::encryption::{Encryption, Encryptor};
use crate::types::SnapshotMeta;

/// Takes the state of a snapshot, in order.
pub(crate) struct SnapshotWriter {
    pieces: PieceWriter,
    path: PathBuf,
    meta: SnapshotMeta,
}

impl SnapshotWriter {
    pub(super) fn begin(
        disk: &dyn Disk,
        path: PathBuf,
        meta: SnapshotMeta,
        encryptor: Option<Encryptor>,
    ) -> io::Result<Self> {
        let about = snapshot_meta_to_wire(&meta).encode_to_vec();
        let pieces = PieceWriter::begin(disk, &path, FileKind::Snapshot, about, encryptor)?;
        Ok(Self { pieces, path, meta })
    }

    /// Ends the snapshot, and makes all of it durable.
    pub(super) fn finish(mut self) -> io::Result<(PathBuf, SnapshotMeta)> {
        self.pieces.finish()?;
        Ok((self.path, self.meta))
    }
}

impl Write for SnapshotWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.pieces.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.pieces.flush()
    }
}

/// What a snapshot covers, and its state.
pub(super) fn open(
    file: Arc<dyn DiskFile>,
    encryption: &Encryption,
) -> io::Result<(SnapshotMeta, PieceReader)> {
    let (about, state) = PieceReader::open(file, FileKind::Snapshot, encryption)?;
    let meta =
        SnapshotMetadata::decode(about.as_slice()).map_err(|_| damaged("what it covers cannot be read"))?;
    Ok((snapshot_meta_from_wire(meta)?, state))
}
