//! Stops a layer or an archive before it fills the disk or keeps a core busy for hours.

use std::io::{self, Read};
use std::path::{Path, PathBuf};

use bosun_host::{Host, Space};

/// Any layer may unpack to this size, so that a small one can have a large file of zeros.
const UNPACKED_BYTES_ALLOWED: u64 = 8 << 30;
/// Beyond that, it may unpack to this multiple of its own size.
const EXPANSION_MAX: u64 = 100;
/// The most headers in a stream, and the most paths that a layer may write.
pub(super) const ENTRIES_MAX: usize = 4_000_000;
/// The free space is read again after this many bytes.
const CHECK_EVERY_BYTES: u64 = 1 << 20;
/// What an entry is assumed to take besides its content.
pub(super) const BLOCK_BYTES: u64 = 4096;

/// The largest content for a stream of this size.
pub(crate) fn unpacked_bytes_max(packed_bytes: u64) -> u64 {
    packed_bytes
        .saturating_mul(EXPANSION_MAX)
        .max(UNPACKED_BYTES_ALLOWED)
}

pub(super) fn too_large(bytes_max: u64) -> io::Error {
    io::Error::other(format!(
        "it unpacks to more than {} MiB, which is the limit for its size",
        bytes_max >> 20
    ))
}

pub(super) fn too_many_entries() -> io::Error {
    io::Error::other(format!("it has more than {ENTRIES_MAX} entries"))
}

/// A reader that fails beyond a number of bytes.
pub(crate) struct Limited<R> {
    source: R,
    pub(super) position: u64,
    pub(super) bytes_max: u64,
}

impl<R> Limited<R> {
    pub(crate) fn new(source: R, bytes_max: u64) -> Self {
        Self {
            source,
            position: 0,
            bytes_max,
        }
    }
}

impl<R: Read> Read for Limited<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.source.read(buffer)?;
        self.position += count as u64;
        if self.position > self.bytes_max {
            return Err(too_large(self.bytes_max));
        }
        Ok(count)
    }
}

/// Keeps writes above the free space at which the node would begin to evict pods.
pub(crate) struct DiskReserve {
    /// `None` keeps no reserve.
    directory: Option<PathBuf>,
    /// What may be written before the next check.
    checked_bytes: u64,
}

impl DiskReserve {
    pub(super) const NONE: Self = Self {
        directory: None,
        checked_bytes: 0,
    };

    /// For the file system of this directory.
    pub(crate) fn of(directory: &Path) -> Self {
        Self {
            directory: Some(directory.to_owned()),
            checked_bytes: 0,
        }
    }

    /// Fails unless this many bytes may be written.
    pub(crate) fn make_sure_of(&mut self, bytes: u64) -> io::Result<()> {
        if let Some(left) = self.checked_bytes.checked_sub(bytes) {
            self.checked_bytes = left;
        } else if let Some(directory) = &self.directory {
            let space = Host::system().disk.space(directory)?;
            if let Some(left) = shortage(space, bytes.saturating_add(CHECK_EVERY_BYTES)) {
                let message = format!(
                    "the disk of {} is too full: {left} are free, and images leave a reserve for pods; free some space, or \
                     choose another --image-dir",
                    directory.display()
                );
                return Err(io::Error::new(io::ErrorKind::StorageFull, message));
            }
            self.checked_bytes = CHECK_EVERY_BYTES;
        }
        Ok(())
    }
}

/// What is left of the resource that is too scarce to write these bytes.
fn shortage(space: Space, bytes: u64) -> Option<String> {
    let after = Space {
        free: space.free.saturating_sub(bytes),
        ..space
    };
    if after.is_nearly_full() {
        return Some(format!("{} MiB", space.free >> 20));
    }
    let free_names = space.free_names.saturating_sub(CHECK_EVERY_BYTES / BLOCK_BYTES);
    (free_names < space.names / 10).then(|| format!("{} inodes", space.free_names))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_and_inodes_have_a_reserve() {
        let space = |names, free_names| Space {
            total: 100 << 20,
            free: 30 << 20,
            names,
            free_names,
        };
        assert_eq!(shortage(space(0, 0), 20 << 20), None);
        assert_eq!(shortage(space(0, 0), 21 << 20).unwrap(), "30 MiB");
        assert_eq!(shortage(space(100_000, 10_100), 0).unwrap(), "10100 inodes");
    }
}
