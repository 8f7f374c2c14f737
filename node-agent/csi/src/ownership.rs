//! Gives the files of a volume to a pod's `fsGroup`, with the modes that the kubelet sets.
//!
//! Another pod may change the files meanwhile. So each file is opened relative to its directory, and no symbolic link is followed.

use std::io;
use std::os::fd::{AsRawFd, OwnedFd};
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

use rustix::fs::{AtFlags, Dir, FileType, Gid, Mode, OFlags, Stat, chmod, chownat, fstat, open, openat};
use rustix::io::Errno;

/// Each level of directories takes two file descriptors.
const DEPTH_MAX: usize = 256;

/// Who gets the files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Ownership {
    pub(crate) group: u32,
    /// `fsGroupChangePolicy: OnRootMismatch`.
    pub(crate) trusts_root: bool,
}

impl Ownership {
    /// Changes all files below `root`. The root is last, so that it matches only after a complete pass.
    pub(crate) fn apply(self, root: &Path, is_cancelled: &AtomicBool) -> io::Result<()> {
        let opened = open(root, OFlags::PATH | OFlags::CLOEXEC, Mode::empty())?;
        if self.trusts_root && self.matches(&fstat(&opened)?) {
            return Ok(());
        }
        let refused = self.change_tree(&opened, 0, is_cancelled)?;
        if refused > 0 {
            tracing::warn!(path = %root.display(), files = refused, "the storage refuses to give files to the fsGroup");
        }
        Ok(())
    }

    /// Returns how many files the storage has refused to change, as NFS does with `root_squash`. The kubelet goes on then, too.
    fn change_tree(self, file: &OwnedFd, depth: usize, is_cancelled: &AtomicBool) -> io::Result<u64> {
        if is_cancelled.load(Ordering::Relaxed) {
            return Err(io::ErrorKind::Interrupted.into());
        }
        if depth > DEPTH_MAX {
            return Err(io::Error::other(format!(
                "it has more than {DEPTH_MAX} levels of directories"
            )));
        }
        let stat = fstat(file)?;
        let mut refused = 0;
        if FileType::from_raw_mode(stat.st_mode) == FileType::Directory {
            for entry in Dir::new(openat(
                file,
                ".",
                OFlags::RDONLY | OFlags::CLOEXEC,
                Mode::empty(),
            )?)? {
                let entry = entry?;
                if [c".", c".."].contains(&entry.file_name()) {
                    continue;
                }
                let flags = OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC;
                match openat(file, entry.file_name(), flags, Mode::empty()) {
                    Err(Errno::NOENT) => {}
                    child => refused += self.change_tree(&child?, depth + 1, is_cancelled)?,
                }
            }
        }
        Ok(refused + u64::from(self.change(file, &stat).is_err()))
    }

    fn change(self, file: &OwnedFd, stat: &Stat) -> Result<(), Errno> {
        if self.matches(stat) {
            return Ok(());
        }
        chownat(
            file,
            "",
            None,
            Some(Gid::from_raw(self.group)),
            AtFlags::EMPTY_PATH,
        )?;
        if FileType::from_raw_mode(stat.st_mode) == FileType::Symlink {
            return Ok(());
        }
        // fchmod(2) refuses a descriptor with O_PATH.
        let path = format!("/proc/self/fd/{}", file.as_raw_fd());
        chmod(path, Mode::from_raw_mode(wanted_mode(stat)))
    }

    fn matches(self, stat: &Stat) -> bool {
        stat.st_gid == self.group && stat.st_mode == wanted_mode(stat)
    }
}

fn wanted_mode(stat: &Stat) -> u32 {
    let is_directory = FileType::from_raw_mode(stat.st_mode) == FileType::Directory;
    stat.st_mode | if is_directory { 0o2770 } else { 0o660 }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::{MetadataExt, symlink};

    use super::*;

    #[test]
    fn the_group_gets_the_volume_and_nothing_outside() {
        let top = tempfile::tempdir().unwrap();
        let path = |name: &str| top.path().join(name);
        let mode = |name: &str| fs::metadata(path(name)).unwrap().mode() & 0o7777;
        let create = |name: &str| {
            fs::write(path(name), "").unwrap();
            chmod(path(name), Mode::RUSR).unwrap();
        };
        crate::kubelet_directory::create_directory(&path("volume/inner")).unwrap();
        create("volume/inner/file");
        create("outside");
        symlink(path("outside"), path("volume/to-file")).unwrap();
        symlink(top.path(), path("volume/to-directory")).unwrap();
        let mut ownership = Ownership {
            group: rustix::process::getgid().as_raw(),
            trusts_root: true,
        };
        ownership
            .apply(&path("volume"), &AtomicBool::new(true))
            .unwrap_err();
        ownership.apply(&path("volume"), &AtomicBool::default()).unwrap();
        let modes = ["volume", "volume/inner", "volume/inner/file", "outside"].map(mode);
        assert_eq!(modes, [0o2770, 0o2770, 0o660, 0o400]);

        create("volume/later");
        for (trusts_root, expected) in [(true, 0o400), (false, 0o660)] {
            ownership.trusts_root = trusts_root;
            ownership.apply(&path("volume"), &AtomicBool::default()).unwrap();
            assert_eq!(mode("volume/later"), expected);
        }
    }
}
