//! Backup files. They have the form of a snapshot, and are encrypted with a key that is kept elsewhere. What is in them, and
//! whether it can be used, belongs to the server's module `backup`.

use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bosun_host::{Disk, DiskFile, DiskLock, Host, OpenMode};
use bosun_identity::{BackupKey, DataKeys, DecryptionError};
use bosun_proto::log::BackupHead;
use prost::Message;
use tokio::sync::watch;

use super::encryption::{Encryption, Encryptor};
use super::snapshots::{FileKind, PieceReader, PieceWriter, data_key_in};

/// What the name of a file ends with while it is being written.
const DRAFT_SUFFIX: &str = ".draft";

/// Writes a backup. The file gets its name when it is whole and durable. Until then, an earlier backup of that name stays.
pub struct BackupWriter {
    pieces: PieceWriter,
    draft: Draft,
    path: PathBuf,
}

impl BackupWriter {
    /// Begins the backup that will be at `path` with the first part that a server has sent. Fails if there is another file that is no
    /// backup.
    pub fn begin(host: &Host, path: &Path, key: &BackupKey, head: &[u8]) -> io::Result<Self> {
        let begin = || {
            check_replaceable(&*host.disk, path)?;
            let draft = Draft::create(&host.disk, path)?;
            let key = key.data_key(host.entropy.next_u64());
            let encryptor = Encryptor::new(key, Arc::clone(&host.entropy));
            let pieces = PieceWriter::begin(
                &*host.disk,
                &draft.path,
                FileKind::Backup,
                head.to_vec(),
                Some(encryptor),
            )?;
            Ok::<_, io::Error>(Self {
                pieces,
                draft,
                path: path.to_owned(),
            })
        };
        begin().map_err(|error| unwritten(path, &error))
    }

    /// Adds a further part.
    pub fn add(&mut self, part: &[u8]) -> io::Result<()> {
        let written = self.pieces.write_all(part);
        written.map_err(|error| unwritten(&self.path, &error))
    }

    /// Makes the backup durable, and gives the file its name.
    pub fn finish(self) -> io::Result<()> {
        self.seal()?.publish()
    }

    /// Makes the backup durable under the name of its draft.
    pub fn seal(mut self) -> io::Result<SealedBackup> {
        self.pieces
            .finish()
            .map_err(|error| unwritten(&self.path, &error))?;
        Ok(SealedBackup {
            draft: self.draft,
            path: self.path,
        })
    }
}

/// A whole backup that has not replaced the earlier one yet.
pub struct SealedBackup {
    draft: Draft,
    path: PathBuf,
}

impl SealedBackup {
    /// Where it can be read.
    pub fn draft(&self) -> &Path {
        &self.draft.path
    }

    /// Gives the file its name.
    pub fn publish(mut self) -> io::Result<()> {
        self.draft
            .rename(&self.path)
            .map_err(|error| unwritten(&self.path, &error))
    }
}

/// The file that is being written. Nobody else writes it meanwhile, and it disappears unless it is renamed.
struct Draft {
    disk: Arc<dyn Disk>,
    path: PathBuf,
    is_renamed: bool,
    /// Given back after the file is gone.
    _lock: Box<dyn DiskLock>,
}

impl Draft {
    fn create(disk: &Arc<dyn Disk>, path: &Path) -> io::Result<Self> {
        let mut draft = path.as_os_str().to_owned();
        draft.push(DRAFT_SUFFIX);
        let draft = PathBuf::from(draft);
        let lock = disk.lock(&draft)?;
        Ok(Self {
            disk: Arc::clone(disk),
            path: draft,
            is_renamed: false,
            _lock: lock,
        })
    }

    fn rename(&mut self, path: &Path) -> io::Result<()> {
        self.disk.rename(&self.path, path)?;
        self.is_renamed = true;
        path.parent()
            .map_or(Ok(()), |directory| self.disk.sync_directory(directory))
    }
}

impl Drop for Draft {
    fn drop(&mut self) {
        if !self.is_renamed {
            // If it stays, the next backup replaces it.
            drop(self.disk.remove(&self.path));
        }
    }
}

/// Refuses to replace something else than a backup, such as the key of earlier ones.
fn check_replaceable(disk: &dyn Disk, path: &Path) -> io::Result<()> {
    match disk.open(path, OpenMode::Read) {
        Ok(file) if FileKind::Backup.matches(&*file)? => Ok(()),
        Ok(_) => Err(io::ErrorKind::AlreadyExists.into()),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(error) => Err(error),
    }
}

/// Names the file and the way out.
fn unwritten(path: &Path, error: &io::Error) -> io::Error {
    let reason = match error.kind() {
        io::ErrorKind::StorageFull => {
            "no space left on its disk; free some space, or name a file on another disk".to_owned()
        }
        io::ErrorKind::AlreadyExists => {
            "it exists, and is no backup; name another file, or remove that one".to_owned()
        }
        io::ErrorKind::WouldBlock => {
            "another backup is being written there; wait for its end, or name another file".to_owned()
        }
        _ => format!("{error}; check that its folder exists and can be written, or name another file"),
    };
    io::Error::new(
        error.kind(),
        format!("cannot write the backup {}: {reason}", path.display()),
    )
}

/// Opens the backup at `path`: what it says about itself, and its state. If the key does not fit, the error contains a
/// [`DecryptionError`].
pub fn open_backup(host: &Host, path: &Path, key: &BackupKey) -> io::Result<(BackupHead, StoredState)> {
    let file: Arc<dyn DiskFile> = host.disk.open(path, OpenMode::Read)?.into();
    let data_key = key.data_key(data_key_in(&*file)?);
    let keys = watch::channel(DataKeys::default().with(data_key)).1;
    let encryption = Encryption::new(keys, Arc::clone(&host.entropy));
    let (head, state) = PieceReader::open(file, FileKind::Backup, &encryption)?;
    Ok((BackupHead::decode(head.as_slice())?, StoredState(state)))
}

/// The state in a backup.
pub struct StoredState(PieceReader);

impl Read for StoredState {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.read(buffer).map_err(|error| {
            if has_wrong_key(&error) {
                // The key has decrypted the beginning, so it is the right one.
                io::Error::new(io::ErrorKind::InvalidData, "a part of it was altered")
            } else {
                error
            }
        })
    }
}

/// Whether an error of [`open_backup`] says that the key does not fit.
pub fn has_wrong_key(error: &io::Error) -> bool {
    matches!(error.get_ref(), Some(inner) if inner.is::<DecryptionError>())
}
