//! The local end of a copy: packs and unpacks archives. Blocks.
//!
//! A container decides what its archive contains. So the archive is unpacked in an empty folder, which the crate `tar` does not
//! leave, and only the requested file or folder is moved out of it.
#![expect(
    clippy::disallowed_methods,
    reason = "the user's files have links and modes, which the host's disk does not know"
)]

use anyhow::{Result, ensure};
use bytes::{Buf as _, Bytes};
use std::fs;
use std::io::{self, BufWriter, Read, Write};
use std::os::unix::fs::{DirBuilderExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};
use tar::EntryType;
use tokio::sync::mpsc;

/// The most bytes in one message.
const CHUNK_BYTES_MAX: usize = 32 << 10;

/// Fails unless a file or folder is at the path.
pub(super) fn check_source(path: &Path) -> Result<()> {
    let found = path.metadata()?;
    ensure!(
        found.is_file() || found.is_dir(),
        "it is neither a file nor a folder"
    );
    Ok(())
}

/// Whether a folder is at the path.
pub(super) fn is_folder(path: &Path) -> bool {
    path.is_dir()
}

/// Where the copy of something called `name` goes, if the user has named `destination`.
pub(super) fn target(destination: &str, name: &str) -> Result<PathBuf> {
    let path = fs::canonicalize(destination).or_else(|_| std::path::absolute(destination))?;
    if path.is_dir() || destination.ends_with('/') {
        return Ok(path.join(name));
    }
    ensure!(
        path.is_file() || !path.exists(),
        "cannot write {destination}: it is neither a file nor a folder"
    );
    Ok(path)
}

/// Sends an archive that has `source` under this name. With an empty name, the archive has the content of the folder.
pub(super) fn pack(source: &Path, name: &str, chunks: mpsc::Sender<Bytes>) -> io::Result<()> {
    let mut builder = tar::Builder::new(BufWriter::with_capacity(CHUNK_BYTES_MAX, ChunkWriter(chunks)));
    builder.follow_symlinks(false);
    // The tar of BusyBox cannot read sparse files.
    builder.sparse(false);
    let source = source.canonicalize()?;
    if source.is_dir() {
        builder.append_dir_all(name, source)?;
    } else {
        builder.append_path_with_name(source, name)?;
    }
    builder.into_inner()?.flush()
}

/// Unpacks an archive into a new folder. Succeeds only after the last chunk. Returns the named pipes and devices, which it leaves out.
pub(super) fn unpack(chunks: mpsc::Receiver<Bytes>, folder: &Path) -> io::Result<Vec<PathBuf>> {
    let mut archive = tar::Archive::new(ChunkReader {
        chunks,
        rest: Bytes::new(),
    });
    // Everybody may write in a volume, but not in its copy.
    archive.set_mask(0o022);
    fs::create_dir_all(folder)?;
    let (mut folders, mut left_out) = (Vec::new(), Vec::new());
    for entry in archive.entries()? {
        let mut entry = entry?;
        match entry.header().entry_type() {
            // The crate would create an empty file.
            EntryType::Fifo | EntryType::Char | EntryType::Block => left_out.push(entry.path()?.into_owned()),
            EntryType::Directory => folders.push(entry),
            _ => drop(entry.unpack_in(folder)?),
        }
    }
    // Last, and from the inside, because their modes may forbid writing.
    folders.sort_by(|one, other| other.path_bytes().cmp(&one.path_bytes()));
    for mut entry in folders {
        entry.unpack_in(folder)?;
    }
    io::copy(&mut archive.into_inner(), &mut io::sink())?;
    Ok(left_out)
}

/// A private folder for a download, on the file system of its target. It is removed when dropped.
pub(super) struct Staging(PathBuf);

impl Staging {
    /// Creates the folder, with `id` in its name.
    pub(super) fn near(target: &Path, id: &str) -> io::Result<Self> {
        let parent = target
            .ancestors()
            .find(|folder| folder.is_dir())
            .unwrap_or(target);
        let path = parent.join(format!(".bosun-cp-{id}"));
        fs::DirBuilder::new().mode(0o700).create(&path)?;
        Ok(Self(path))
    }

    /// Where to unpack.
    pub(super) fn content(&self) -> PathBuf {
        self.0.join("content")
    }

    /// Moves the file `member` to `target`, or everything if `member` is empty.
    pub(super) fn finish(self, member: &str, target: &Path) -> io::Result<()> {
        let source = self.content().join(member);
        if !member.is_empty() && !fs::symlink_metadata(&source).is_ok_and(|found| found.is_file()) {
            return Err(io::Error::other(format!(
                "the container has sent no file {member}"
            )));
        }
        fs::create_dir_all(target.parent().unwrap_or(target))?;
        merge(&source, target)
    }
}

impl Drop for Staging {
    fn drop(&mut self) {
        if let Err(error) = fs::remove_dir_all(&self.0) {
            tracing::warn!(%error, path = %self.0.display(), "cannot remove a temporary folder");
        }
    }
}

/// Moves `source` to `target`, and joins folders that both have. Follows no link: an earlier download may have made it.
fn merge(source: &Path, target: &Path) -> io::Result<()> {
    let found = fs::symlink_metadata(source)?;
    if found.is_dir() {
        // A read-only folder can be neither moved nor emptied.
        fs::set_permissions(
            source,
            fs::Permissions::from_mode(found.permissions().mode() | 0o700),
        )?;
        if fs::symlink_metadata(target).is_ok_and(|existing| existing.is_dir()) {
            for entry in source.read_dir()? {
                let entry = entry?;
                merge(&entry.path(), &target.join(entry.file_name()))?;
            }
            return Ok(());
        }
    }
    if let Ok(existing) = fs::symlink_metadata(target)
        && existing.is_file()
        && found.is_file()
    {
        // A private file stays private.
        fs::set_permissions(
            source,
            fs::Permissions::from_mode(existing.permissions().mode() & 0o777),
        )?;
    }
    fs::rename(source, target).map_err(|error| io::Error::other(format!("{}: {error}", target.display())))
}

struct ChunkWriter(mpsc::Sender<Bytes>);

impl Write for ChunkWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let count = bytes.len().min(CHUNK_BYTES_MAX);
        self.0
            .blocking_send(Bytes::copy_from_slice(&bytes[..count]))
            .map_err(io::Error::other)?;
        Ok(count)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

struct ChunkReader {
    chunks: mpsc::Receiver<Bytes>,
    rest: Bytes,
}

impl Read for ChunkReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.rest.is_empty() {
            let Some(chunk) = self.chunks.blocking_recv() else {
                return Ok(0);
            };
            self.rest = chunk;
        }
        (&mut self.rest).reader().read(buffer)
    }
}
