//! Measures a directory that containers have written to. Unlike `Disk::taken`, it gives the whole sum or an error.

use std::collections::BTreeSet;
use std::fs;
use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::process::Command;

use super::{MEASURE, UNPACK_COMMAND};

/// The unit of `st_blocks`.
const BLOCK_BYTES: u64 = 512;

/// The bytes that the files below a directory take. Blocks. Without root, it starts this program to read the directories of
/// [subordinate IDs](crate::SubordinateIds) from inside a user namespace.
pub fn disk_usage(directory: &Path) -> io::Result<u64> {
    match add_up(directory) {
        Err(error) if error.kind() == ErrorKind::PermissionDenied => {
            let child = Command::new("/proc/self/exe")
                .arg(UNPACK_COMMAND)
                .arg(directory)
                .arg(MEASURE)
                .output()?;
            let answer = String::from_utf8_lossy(&child.stdout);
            answer
                .lines()
                .next()
                .and_then(|line| line.parse().ok())
                .ok_or(error)
        }
        measured => measured,
    }
}

/// Counts a file with hard links once, follows no symlink, and stays on one file system.
pub(super) fn add_up(root: &Path) -> io::Result<u64> {
    let device = fs::metadata(root)?.dev();
    let mut bytes = 0;
    let mut linked = BTreeSet::new();
    let mut directories = vec![root.to_owned()];
    while let Some(directory) = directories.pop() {
        for entry in unless_deleted(fs::read_dir(directory))?.into_iter().flatten() {
            let entry = entry?;
            let Some(metadata) =
                unless_deleted(entry.metadata())?.filter(|metadata| metadata.dev() == device)
            else {
                continue;
            };
            if metadata.is_dir() {
                directories.push(entry.path());
            } else if metadata.nlink() > 1 && !linked.insert(metadata.ino()) {
                continue;
            }
            bytes += metadata.blocks() * BLOCK_BYTES;
        }
    }
    Ok(bytes)
}

fn unless_deleted<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn links_and_holes_take_no_space() {
        let directory = tempfile::tempdir().unwrap();
        let path = |name| directory.path().join(name);
        fs::write(path("file"), vec![1; 1 << 20]).unwrap();
        fs::hard_link(path("file"), path("link")).unwrap();
        std::os::unix::fs::symlink("/usr", path("symlink")).unwrap();
        fs::File::create(path("hole")).unwrap().set_len(1 << 30).unwrap();
        assert!((1..2 << 20).contains(&disk_usage(directory.path()).unwrap()));
        assert!(disk_usage(&path("missing")).is_err());
    }
}
