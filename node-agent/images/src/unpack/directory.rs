//! Finds directories in the root of an image, as a process inside the container would.
//!
//! The kernel only ever gets a single name, never `..`, and never follows a link. So no path leaves the root.

use std::io;
use std::os::fd::OwnedFd;

use rustix::fs::{
    AtFlags, Dir, Mode, OFlags, Timespec, Timestamps, chmodat, fstat, futimens, mkdirat, openat, readlinkat,
};
use rustix::io::Errno;

/// How many symbolic links a path may pass. Source: Linux.
const LINKS_MAX: usize = 40;
/// How deep directories may nest. Removing a tree takes a file descriptor for each level.
const DEPTH_MAX: usize = 256;

/// An open directory.
pub(super) struct Directory {
    pub(super) descriptor: OwnedFd,
    /// The names that lead from the root to it, without links.
    pub(super) path: Vec<Vec<u8>>,
}

/// What to do about a directory that does not exist.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Missing {
    Create,
    Fail,
}

impl Directory {
    /// Follows a path, with this directory as the root.
    pub(super) fn resolve(&self, path: &[Vec<u8>], missing: Missing) -> io::Result<Self> {
        let mut pending: Vec<_> = path.iter().rev().cloned().collect();
        let mut opened: Vec<(Vec<u8>, OwnedFd)> = Vec::new();
        let mut links = 0;
        while let Some(name) = pending.pop() {
            let parent = opened.last().map_or(&self.descriptor, |(_, parent)| parent);
            match name.as_slice() {
                b"" | b"." => {}
                b".." => drop(opened.pop()),
                _ if opened.len() == DEPTH_MAX => {
                    return Err(io::Error::other(format!(
                        "more than {DEPTH_MAX} directories are nested"
                    )));
                }
                _ => match open_directory(parent, &name) {
                    Err(Errno::NOENT) if missing == Missing::Create => {
                        create_implicit(parent, &name)?;
                        let created = open_directory(parent, &name)?;
                        opened.push((name, created));
                    }
                    Err(Errno::NOTDIR | Errno::LOOP) => {
                        let target = readlinkat(parent, &name, Vec::new()).map_err(|_| Errno::NOTDIR)?;
                        links += 1;
                        if links > LINKS_MAX {
                            return Err(Errno::LOOP.into());
                        }
                        if target.as_bytes().starts_with(b"/") {
                            opened.clear();
                        }
                        pending.extend(target.as_bytes().rsplit(|byte| *byte == b'/').map(<[u8]>::to_vec));
                    }
                    found => opened.push((name, found?)),
                },
            }
        }
        let (path, mut descriptors): (_, Vec<_>) = opened.into_iter().unzip();
        let descriptor = descriptors
            .pop()
            .map_or_else(|| self.descriptor.try_clone(), Ok)?;
        Ok(Self { descriptor, path })
    }

    /// Opens a directory in this one. A link is not followed.
    pub(super) fn child(&self, name: &[u8]) -> Result<Self, Errno> {
        let descriptor = open_directory(&self.descriptor, name)?;
        let path = self.path.iter().cloned().chain([name.to_vec()]).collect();
        Ok(Self { descriptor, path })
    }

    pub(super) fn names(&self) -> io::Result<Vec<Vec<u8>>> {
        let mut names = Vec::new();
        for entry in Dir::read_from(&self.descriptor)? {
            match entry?.file_name().to_bytes() {
                b"." | b".." => {}
                name => names.push(name.to_vec()),
            }
        }
        Ok(names)
    }
}

fn open_directory(parent: &OwnedFd, name: &[u8]) -> Result<OwnedFd, Errno> {
    openat(
        parent,
        name,
        OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC,
        Mode::empty(),
    )
}

/// Creates a directory for which the layer has no entry.
fn create_implicit(parent: &OwnedFd, name: &[u8]) -> io::Result<()> {
    let times = times_of(parent)?;
    mkdirat(parent, name, Mode::RWXU)?;
    chmodat(parent, name, Mode::from(0o755), AtFlags::empty())?;
    Ok(futimens(parent, &times)?)
}

/// The time of the last modification, in the form that restores it.
pub(super) fn times_of(file: &OwnedFd) -> io::Result<Timestamps> {
    let status = fstat(file)?;
    Ok(timestamps(Timespec {
        tv_sec: status.st_mtime,
        tv_nsec: status.st_mtime_nsec.try_into().unwrap_or(0),
    }))
}

pub(super) fn timestamps(time: Timespec) -> Timestamps {
    Timestamps {
        last_access: time,
        last_modification: time,
    }
}
