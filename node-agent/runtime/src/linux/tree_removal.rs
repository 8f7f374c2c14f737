//! Removes directories that containers have written. The standard library recurses as deep as a tree is, so a container could
//! overflow the supervisor's stack, and end all other containers with it.

use std::ffi::CStr;
use std::os::fd::{AsFd, BorrowedFd};
use std::path::Path;

use rustix::fs::{AtFlags, Dir, Mode, OFlags, open, openat, renameat, rmdir, unlinkat};
use rustix::io::{Errno, Result};

/// Deeper directories are moved to the top, and removed in the next round.
const DEPTH_MAX: usize = 64;
const DIRECTORY: OFlags = OFlags::DIRECTORY.union(OFlags::NOFOLLOW).union(OFlags::CLOEXEC);

/// Removes a directory with everything in it, if it exists. Follows no symbolic link.
pub(crate) fn remove_tree(path: &Path) -> Result<()> {
    let top = match open(path, DIRECTORY, Mode::empty()) {
        Err(Errno::NOENT) => return Ok(()),
        opened => opened?,
    };
    let mut removal = Removal {
        top: top.as_fd(),
        moved: 0,
    };
    loop {
        let moved_before = removal.moved;
        unless_gone(removal.empty(top.as_fd(), c".", 0))?;
        if removal.moved == moved_before {
            return unless_gone(rmdir(path));
        }
    }
}

struct Removal<'a> {
    /// Containers write only below its entries, so they cannot take the names of moved directories.
    top: BorrowedFd<'a>,
    moved: u64,
}

impl Removal<'_> {
    fn empty(&mut self, parent: BorrowedFd<'_>, name: &CStr, depth: usize) -> Result<()> {
        let mut entries = Dir::new(openat(parent, name, DIRECTORY, Mode::empty())?)?;
        while let Some(entry) = entries.next().transpose()? {
            let (directory, name) = (entries.fd()?, entry.file_name());
            if name == c"." || name == c".." {
                continue;
            }
            unless_gone(match unlinkat(directory, name, AtFlags::empty()) {
                Err(Errno::ISDIR) if depth == DEPTH_MAX => {
                    self.moved += 1;
                    renameat(directory, name, self.top, format!(".deep.{}", entry.ino()))
                }
                Err(Errno::ISDIR) => self
                    .empty(directory, name, depth + 1)
                    .and_then(|()| unlinkat(directory, name, AtFlags::REMOVEDIR)),
                removed => removed,
            })?;
        }
        Ok(())
    }
}

/// Two threads may remove the same tree.
fn unless_gone(result: Result<()>) -> Result<()> {
    result.or_else(|error| if error == Errno::NOENT { Ok(()) } else { Err(error) })
}

#[cfg(test)]
mod tests {
    use rustix::fs::{mkdirat, stat, symlinkat};

    use super::*;

    #[test]
    fn a_deep_tree_is_removed_and_what_it_links_to_stays() {
        let (tree, other) = (tempfile::tempdir().unwrap().keep(), tempfile::tempdir().unwrap());
        let kept = tempfile::NamedTempFile::new_in(&other).unwrap();
        let mut deepest = open(&tree, DIRECTORY, Mode::empty()).unwrap();
        for _ in 0..5_000 {
            mkdirat(&deepest, "d", Mode::RWXU).unwrap();
            deepest = openat(&deepest, "d", DIRECTORY, Mode::empty()).unwrap();
        }
        symlinkat(other.path(), deepest, "link").unwrap();
        remove_tree(&tree).unwrap();
        assert_eq!(
            (stat(&tree).err(), stat(kept.path()).err()),
            (Some(Errno::NOENT), None)
        );
    }
}
