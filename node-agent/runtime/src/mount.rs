//! What is mounted into a container, as plain data.

use std::io;
use std::path::Path;

pub use bosun_launcher::Propagation;
use rustix::fs::{FileType, Gid, Mode, OFlags, chown, open, stat};
use rustix::io::Errno;

use crate::error::HostPathError;
use crate::linux::mounts::find_beneath;

/// A mount in a container.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Mount {
    /// The mount point; absolute.
    pub path: String,
    /// What is mounted.
    pub source: MountSource,
    /// The path within the source that is mounted; empty for all of it.
    pub sub_path: String,
    /// The container cannot change it.
    pub read_only: bool,
    /// Where later mounts below it become visible.
    pub propagation: Propagation,
}

impl Mount {
    /// Whether a symbolic link takes the `sub_path` out of a directory of the node. The start of a container checks that again.
    pub fn leaves_host_path(&self) -> bool {
        let root = match &self.source {
            MountSource::Host { path, .. } if !self.sub_path.is_empty() => path,
            MountSource::Host { .. } | MountSource::Volume { .. } => return false,
        };
        let flags = OFlags::PATH | OFlags::CLOEXEC;
        let found = open(root, flags, Mode::empty()).and_then(|root| find_beneath(&root, &self.sub_path));
        matches!(found, Err(Errno::XDEV))
    }
}

/// The source of a mount.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MountSource {
    /// A directory that belongs to the pod and is removed with it. Created if necessary.
    Volume {
        /// The volume's name.
        name: String,
        /// It is kept in memory (tmpfs).
        memory: bool,
        /// The most it may hold, in bytes. Only enforced in memory.
        size_limit: Option<u64>,
        /// The group that owns it and everything created in it.
        group: Option<u32>,
    },
    /// A file or directory of the node.
    Host {
        /// Its path on the node.
        path: String,
        /// What must be at that path.
        kind: HostPathKind,
    },
}

/// What must be at the path of a hostPath volume.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HostPathKind {
    /// Anything. If there is nothing, a directory is created.
    Any,
    /// Anything but nothing. Only for the mounts of devices: the Kubernetes API has no such kind.
    Existing,
    /// A directory. Created if there is nothing.
    DirectoryOrCreate,
    /// A directory.
    Directory,
    /// A file. Created if there is nothing.
    FileOrCreate,
    /// A file.
    File,
    /// A socket.
    Socket,
    /// A character device.
    CharDevice,
    /// A block device.
    BlockDevice,
}

const KINDS: [(HostPathKind, &str); 9] = [
    (HostPathKind::Existing, "Existing"),
    (HostPathKind::Any, ""),
    (HostPathKind::DirectoryOrCreate, "DirectoryOrCreate"),
    (HostPathKind::Directory, "Directory"),
    (HostPathKind::FileOrCreate, "FileOrCreate"),
    (HostPathKind::File, "File"),
    (HostPathKind::Socket, "Socket"),
    (HostPathKind::CharDevice, "CharDevice"),
    (HostPathKind::BlockDevice, "BlockDevice"),
];

impl HostPathKind {
    /// The kind with this name in the Kubernetes API.
    pub fn of(name: &str) -> Option<Self> {
        KINDS
            .iter()
            .find(|(_, known)| *known == name)
            .map(|(kind, _)| *kind)
    }

    /// Its name in the Kubernetes API.
    pub fn name(self) -> &'static str {
        KINDS
            .iter()
            .find(|(kind, _)| *kind == self)
            .map_or("", |(_, name)| name)
    }

    /// Whether to create something if there is nothing: `Some(true)` for a directory.
    pub fn makes_directory(self) -> Option<bool> {
        match self {
            Self::Any | Self::DirectoryOrCreate => Some(true),
            Self::FileOrCreate => Some(false),
            Self::Existing
            | Self::Directory
            | Self::File
            | Self::Socket
            | Self::CharDevice
            | Self::BlockDevice => None,
        }
    }

    /// Whether the right thing is at `path`.
    pub fn check(self, path: &Path) -> Result<(), HostPathError> {
        let found = match stat(path) {
            Ok(found) => FileType::from_raw_mode(found.st_mode),
            Err(_) if self.makes_directory().is_some() => return Ok(()),
            Err(error) => return Err(HostPathError::Missing(path.to_owned(), error.into())),
        };
        let wanted = match self {
            Self::Any | Self::Existing => return Ok(()),
            Self::DirectoryOrCreate | Self::Directory => FileType::Directory,
            Self::FileOrCreate | Self::File => FileType::RegularFile,
            Self::Socket => FileType::Socket,
            Self::CharDevice => FileType::CharacterDevice,
            Self::BlockDevice => FileType::BlockDevice,
        };
        if found == wanted {
            Ok(())
        } else {
            Err(HostPathError::WrongType(path.to_owned(), self.name()))
        }
    }
}

/// Where the termination message of a container comes from.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TerminationMessage {
    /// A file that is created for it at this path.
    pub path: Option<String>,
    /// If the container fails and the file is empty, the message is the end of its output.
    pub or_output: bool,
}

/// Changes the group of a file or directory, if `group` is set. An agent that is not root may not do that (PERM),
/// and in its user namespace no other group exists (INVAL). Then the group stays as it is, and containers run as
/// the owner anyway.
pub fn set_group(path: &Path, group: Option<u32>) -> io::Result<()> {
    match group.map(|group| chown(path, None, Some(Gid::from_raw(group)))) {
        None | Some(Ok(()) | Err(Errno::PERM | Errno::INVAL)) => Ok(()),
        Some(Err(error)) => Err(error.into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sub_path_may_have_links_within_its_volume() {
        let volume = tempfile::tempdir().unwrap();
        for (name, target, expected) in [
            ("a", ".", false),
            ("b", "new", false),
            ("c", "..", true),
            ("d", "/missing", true),
        ] {
            rustix::fs::symlink(target, volume.path().join(name)).unwrap();
            let mount = Mount {
                path: "/data".into(),
                source: MountSource::Host {
                    path: volume.path().display().to_string(),
                    kind: HostPathKind::Directory,
                },
                sub_path: name.into(),
                read_only: false,
                propagation: Propagation::Private,
            };
            assert_eq!(mount.leaves_host_path(), expected, "{target}");
        }
    }
}
