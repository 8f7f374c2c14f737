//! The file `end` beside the segments: a position up to which the log was durable. Without it, a log that has lost whole records at its end,
//! or its last segment, would look like an intact shorter one.
//!
//! The file is written after each sync of the log and never synced itself, because an older position is true as well.

use std::path::Path;

use bosun_host::{Disk, DiskFile, OpenMode};

/// The name of the file in the directory of the log.
pub(super) const FILE_NAME: &str = "end";

/// The open file. The log works without it, so errors are only logged.
pub(super) struct DurableEnd(Option<Box<dyn DiskFile>>);

impl DurableEnd {
    pub(super) fn open(disk: &dyn Disk, directory: &Path) -> Self {
        let opened = disk.open(&directory.join(FILE_NAME), OpenMode::WriteOrCreate);
        let opened = opened
            .inspect_err(|error| tracing::warn!(%error, "cannot open the file that says where the log ends"));
        Self(opened.ok())
    }

    /// Notes that all bytes of the log before `position` are durable.
    pub(super) fn write(&self, position: u64) {
        let position = position.to_le_bytes();
        let mut bytes = [0; 12];
        bytes[..8].copy_from_slice(&position);
        bytes[8..].copy_from_slice(&crc32fast::hash(&position).to_le_bytes());
        if let Some(file) = &self.0
            && let Err(error) = file.write_at(0, &bytes)
        {
            tracing::debug!(%error, "cannot write the file that says where the log ends");
        }
    }
}

/// The position in the file; 0 if the file is missing or torn.
pub(super) fn read(disk: &dyn Disk, directory: &Path) -> u64 {
    let bytes = disk.read(&directory.join(FILE_NAME)).unwrap_or_default();
    match bytes.split_first_chunk::<8>() {
        Some((position, checksum)) if checksum == crc32fast::hash(position).to_le_bytes() => {
            u64::from_le_bytes(*position)
        }
        Some(_) | None => 0,
    }
}
