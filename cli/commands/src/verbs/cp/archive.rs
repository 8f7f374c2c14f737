//! The local end of a copy: sends and unpacks archives. Blocks.
//!
//! A container decides what its archive contains. So the archive is unpacked in an empty folder, which the crate `tar` does not
//! leave, and only the requested file or folder is moved out of it.
#![expect(
    clippy::disallowed_methods,
    reason = "the user's files have links and modes, which the host's disk does not know"
)]

use super::merge::merge;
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

/// Sends what is written to it in chunks.
pub(super) fn writer(chunks: mpsc::Sender<Bytes>) -> Box<dyn Write> {
    Box::new(BufWriter::with_capacity(CHUNK_BYTES_MAX, ChunkWriter(chunks)))
}

/// Unpacks an archive into a new folder. Succeeds only after the last chunk. Returns the named pipes and devices, which it leaves out.
pub(super) fn unpack(chunks: mpsc::Receiver<Bytes>, folder: &Path) -> io::Result<Vec<PathBuf>> {
    let mut archive = tar::Archive::new(ChunkReader {
        chunks,
        rest: Bytes::new(),
    });
    fs::create_dir_all(folder)?;
    // The new folder shows the umask, which a process cannot read without changing it.
    let allowed = folder.metadata()?.permissions().mode() & 0o777;
    archive.set_mask(!allowed & 0o777);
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
        // The crate skips the entry of the folder itself.
        if *entry.path()? == *Path::new(".") {
            fs::set_permissions(
                folder,
                fs::Permissions::from_mode(entry.header().mode()? & allowed),
            )?;
        }
    }
    io::copy(&mut archive.into_inner(), &mut io::sink())?;
    Ok(left_out)
}

/// A private folder for a download, on the file system of its target. It is removed when dropped.
pub(super) struct Staging(PathBuf);

impl Staging {
    /// Creates the folder under this name.
    pub(super) fn near(target: &Path, name: &str) -> io::Result<Self> {
        let parent = target
            .ancestors()
            .find(|folder| folder.is_dir())
            .unwrap_or(target);
        let create_in = |folder: &Path| {
            let path = folder.join(name);
            fs::DirBuilder::new()
                .mode(0o700)
                .create(&path)
                .map(|()| Self(path))
        };
        match create_in(parent) {
            // A file may be writable although its folder is not.
            Err(_) if target.exists() => create_in(&std::env::temp_dir()),
            created => created,
        }
    }

    /// Where to unpack.
    pub(super) fn content(&self) -> PathBuf {
        self.0.join("content")
    }

    /// Moves the file `member` to `target`, or everything if `member` is empty.
    pub(super) fn finish(self, member: &str, target: &Path) -> Result<()> {
        let source = self.content().join(member);
        ensure!(
            member.is_empty() || fs::symlink_metadata(&source).is_ok_and(|found| found.is_file()),
            "the container has sent no file {member}"
        );
        let parent = target.parent().unwrap_or(target);
        fs::create_dir_all(parent)?;
        merge(&source, target, if member.is_empty() { target } else { parent })
    }
}

impl Drop for Staging {
    fn drop(&mut self) {
        if let Err(error) = fs::remove_dir_all(&self.0) {
            tracing::warn!(%error, path = %self.0.display(), "cannot remove a temporary folder");
        }
    }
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
