//! The bytes of snapshot files and backups: a head, then checksummed pieces. The first piece is a message about the content,
//! and the last one, empty, marks the end. So a cut or damaged file is told from a whole one. Each piece is encrypted, unless
//! the servers had no common data key when a snapshot was made.

use std::io::{self, Read, Write};
use std::path::Path;
use std::sync::Arc;

use bosun_host::{Disk, DiskFile, OpenMode, read_fully};
use bosun_identity::StoredText;

use crate::storage::encryption::{Encryption, Encryptor, PLAIN};

/// The version of the format if the pieces are plain.
const PLAIN_VERSION: u32 = 1;
/// The same if they are encrypted.
const ENCRYPTED_VERSION: u32 = 2;
const HEAD_BYTES: usize = 16;
/// Bytes before a piece: its length and its checksum.
const FRAME_BYTES: usize = 8;
/// Bytes of content per piece.
const PIECE_BYTES: usize = 256 << 10;
/// A piece above this is damage.
const PIECE_BYTES_MAX: usize = 16 << 20;

/// What a file in pieces is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FileKind {
    /// A snapshot in the data directory of a server.
    Snapshot,
    /// A backup. It is always encrypted.
    Backup,
}

impl FileKind {
    /// With what the file begins.
    fn magic(self) -> &'static [u8; 8] {
        match self {
            Self::Snapshot => b"BOSUNSNP",
            Self::Backup => b"BOSUNBAK",
        }
    }

    /// Whether the file begins like one of this kind.
    pub(crate) fn matches(self, file: &dyn DiskFile) -> io::Result<bool> {
        let mut magic = [0; 8];
        // Nothing is read from a terminal or a pipe, which have no length.
        Ok(file.length()? > 0 && read_fully(file, 0, &mut magic)? == 8 && magic == *self.magic())
    }

    fn name(self) -> &'static str {
        match self {
            Self::Snapshot => "snapshot",
            Self::Backup => "backup",
        }
    }
}

/// Takes the content of a file, in order.
pub(crate) struct PieceWriter {
    file: Box<dyn DiskFile>,
    /// Bytes in the file.
    end: u64,
    /// Pieces in the file.
    pieces: u64,
    piece: Vec<u8>,
    /// `None` if the pieces stay plain.
    encryptor: Option<Encryptor>,
}

impl PieceWriter {
    /// Begins the file at `path` with the message `about`, which is not empty.
    pub(crate) fn begin(
        disk: &dyn Disk,
        path: &Path,
        kind: FileKind,
        about: Vec<u8>,
        encryptor: Option<Encryptor>,
    ) -> io::Result<Self> {
        let file = disk.open(path, OpenMode::WriteOrCreate)?;
        file.set_length(0)?;
        let mut head = [0; HEAD_BYTES];
        head[..8].copy_from_slice(kind.magic());
        let version = if encryptor.is_some() {
            ENCRYPTED_VERSION
        } else {
            PLAIN_VERSION
        };
        head[8..12].copy_from_slice(&version.to_le_bytes());
        let checksum = crc32fast::hash(&head[..12]);
        head[12..].copy_from_slice(&checksum.to_le_bytes());
        file.write_at(0, &head)?;
        let mut writer = Self {
            file,
            end: HEAD_BYTES as u64,
            pieces: 0,
            piece: about,
            encryptor,
        };
        writer.write_piece()?;
        Ok(writer)
    }

    /// Writes what is left and the mark of the end, and makes all of it durable.
    pub(crate) fn finish(&mut self) -> io::Result<()> {
        if !self.piece.is_empty() {
            self.write_piece()?;
        }
        self.write_piece()?;
        self.file.sync()
    }

    fn write_piece(&mut self) -> io::Result<()> {
        if let Some(encryptor) = &self.encryptor {
            encryptor.encrypt(StoredText::SnapshotPiece(self.pieces), &mut self.piece);
        }
        let length = u32::try_from(self.piece.len()).map_err(io::Error::other)?;
        let mut frame = [0; FRAME_BYTES];
        frame[..4].copy_from_slice(&length.to_le_bytes());
        frame[4..].copy_from_slice(&checksum(self.pieces, &self.piece).to_le_bytes());
        self.file.write_at(self.end, &frame)?;
        self.file.write_at(self.end + FRAME_BYTES as u64, &self.piece)?;
        self.end += (FRAME_BYTES + self.piece.len()) as u64;
        self.pieces += 1;
        self.piece.clear();
        Ok(())
    }
}

impl Write for PieceWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let count = bytes.len().min(PIECE_BYTES - self.piece.len());
        self.piece.extend_from_slice(&bytes[..count]);
        if self.piece.len() == PIECE_BYTES {
            self.write_piece()?;
        }
        Ok(count)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Gives back the content of a file, checking each piece before handing it out.
pub(crate) struct PieceReader {
    file: Arc<dyn DiskFile>,
    end: u64,
    pieces: u64,
    piece: Vec<u8>,
    /// Bytes of the piece that were handed out.
    used: usize,
    finished: bool,
    /// `None` if the pieces are plain.
    encryption: Option<Encryption>,
}

impl PieceReader {
    /// The message about the content, and the content.
    pub(crate) fn open(
        file: Arc<dyn DiskFile>,
        kind: FileKind,
        encryption: &Encryption,
    ) -> io::Result<(Vec<u8>, Self)> {
        let mut head = [0; HEAD_BYTES];
        let length = read_fully(&*file, 0, &mut head)?;
        let checksum = u32::from_le_bytes([head[12], head[13], head[14], head[15]]);
        if length < HEAD_BYTES || &head[..8] != kind.magic() || crc32fast::hash(&head[..12]) != checksum {
            return Err(damaged(format!("it does not begin as a {} does", kind.name())));
        }
        let version = u32::from_le_bytes([head[8], head[9], head[10], head[11]]);
        let encryption = match version {
            PLAIN_VERSION if kind == FileKind::Snapshot => None,
            PLAIN_VERSION => return Err(damaged("it is not encrypted")),
            ENCRYPTED_VERSION => Some(encryption.clone()),
            _ => {
                return Err(io::Error::new(
                    io::ErrorKind::Unsupported,
                    format!(
                        "it has format version {version}, and this bosun reads versions up to {ENCRYPTED_VERSION}"
                    ),
                ));
            }
        };
        let mut reader = Self {
            file,
            end: HEAD_BYTES as u64,
            pieces: 0,
            piece: Vec::new(),
            used: 0,
            finished: false,
            encryption,
        };
        reader.next_piece()?;
        Ok((std::mem::take(&mut reader.piece), reader))
    }

    fn next_piece(&mut self) -> io::Result<()> {
        let mut frame = [0; FRAME_BYTES];
        if read_fully(&*self.file, self.end, &mut frame)? < FRAME_BYTES {
            return Err(damaged("its end is missing"));
        }
        let number = |at: usize| u32::from_le_bytes([frame[at], frame[at + 1], frame[at + 2], frame[at + 3]]);
        let length = number(0) as usize;
        if length > PIECE_BYTES_MAX {
            return Err(damaged("a length in it is wrong"));
        }
        self.piece.resize(length, 0);
        let read = read_fully(&*self.file, self.end + FRAME_BYTES as u64, &mut self.piece)?;
        if read < length || checksum(self.pieces, &self.piece) != number(4) {
            return Err(damaged("a checksum in it is wrong"));
        }
        if let Some(encryption) = &self.encryption {
            encryption.decrypt(StoredText::SnapshotPiece(self.pieces), &mut self.piece)?;
        }
        self.end += (FRAME_BYTES + length) as u64;
        self.pieces += 1;
        self.used = 0;
        self.finished = self.piece.is_empty();
        Ok(())
    }
}

impl Read for PieceReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.used == self.piece.len() && !self.finished {
            self.next_piece()?;
        }
        let count = buffer.len().min(self.piece.len() - self.used);
        buffer[..count].copy_from_slice(&self.piece[self.used..self.used + count]);
        self.used += count;
        Ok(count)
    }
}

/// The data key with which a file is encrypted, or [`PLAIN`]. Of a damaged file, any number.
pub(crate) fn data_key_in(file: &dyn DiskFile) -> io::Result<u64> {
    let mut begin = [0; HEAD_BYTES + FRAME_BYTES];
    read_fully(file, 0, &mut begin)?;
    let number = |at: usize| u32::from_le_bytes([begin[at], begin[at + 1], begin[at + 2], begin[at + 3]]);
    if number(8) == PLAIN_VERSION {
        return Ok(PLAIN);
    }
    // The first piece ends with it.
    let end = begin.len() as u64 + u64::from(number(HEAD_BYTES));
    let mut data_key = [0; 8];
    read_fully(file, end.saturating_sub(8), &mut data_key)?;
    Ok(u64::from_le_bytes(data_key))
}

/// The number is part of the sum, so that no piece is taken for another.
fn checksum(number: u64, piece: &[u8]) -> u32 {
    let mut hasher = crc32fast::Hasher::new();
    hasher.update(&number.to_le_bytes());
    hasher.update(&(piece.len() as u64).to_le_bytes());
    hasher.update(piece);
    hasher.finalize()
}

pub(super) fn damaged(what: impl Into<String>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, what.into())
}
