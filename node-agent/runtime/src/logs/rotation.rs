//! Rotates the log of a run, and records which file that drops, so that a reader can tell whether it has missed one.
//!
//! A file is known by the time of its first record. The record of dropped files has two such times, because it is written before
//! the rotation: the later time may still be that of the rotated file.

use std::io;
use std::path::Path;

use bosun_host::{Disk, DiskFile, OpenMode};

use super::filter::TIME_BYTES;
use super::{dropped_path, rotated_path};

/// Tells the files of a run apart: each begins with the time of its first record, to the nanosecond.
pub(super) type FileId = [u8; TIME_BYTES];

/// Makes the current file at `path` the rotated one.
pub(crate) fn rotate(disk: &dyn Disk, path: &Path) -> io::Result<()> {
    let rotated = rotated_path(path);
    match disk.open(&rotated, OpenMode::Read) {
        Ok(file) => {
            let id = file_id(&*file);
            let earlier = dropped_before(disk, path, id)?.unwrap_or(id);
            // Written in place, which needs no more room on a full disk.
            let record = disk.open(&dropped_path(path), OpenMode::WriteOrCreate)?;
            record.write_at(0, &[earlier, id].concat())?;
        }
        Err(error) if error.kind() == io::ErrorKind::NotFound => {}
        Err(error) => return Err(error),
    }
    disk.rename(path, &rotated)
}

/// The file that came before the `rotated` one; `None` if the run begins with the rotated file.
pub(super) fn dropped_before(disk: &dyn Disk, path: &Path, rotated: FileId) -> io::Result<Option<FileId>> {
    let record = match disk.read(&dropped_path(path)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        record => record?,
    };
    let (ids, _) = record.as_chunks::<TIME_BYTES>();
    Ok(ids.iter().copied().rfind(|id| *id != rotated))
}

/// The id of an open log file. An empty file has zeros.
pub(super) fn file_id(file: &dyn DiskFile) -> FileId {
    let mut id = [0; TIME_BYTES];
    // Reading the records reports the error.
    drop(file.read_at(0, &mut id));
    id
}
