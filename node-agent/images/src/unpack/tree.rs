//! Applies the entries of a layer to a tree that shows the layers below it. If that tree is an overlay, the kernel turns
//! removals into whiteouts.

use std::collections::HashSet;
use std::fs::File;
use std::hash::BuildHasher as _;
use std::io::{self, Read, Write as _};
use std::os::fd::{AsFd as _, BorrowedFd};
use std::path::Path;

use rustix::fs::{self, Advice, AtFlags, FileType, Gid, Mode, OFlags, Timestamps, Uid, XattrFlags};
use rustix::io::Errno;
use tar::EntryType;

use super::compression::CHUNK_BYTES;
use super::directory::{Directory, Missing, times_of, timestamps};
use super::entries::{Entries, Entry, components};
use super::limits::{BLOCK_BYTES, DiskReserve, ENTRIES_MAX, too_many_entries};
use crate::failure::within;

/// The prefix of a name that removes a file of lower layers.
const WHITEOUT: &[u8] = b".wh.";
/// The name that removes all that lower layers have in its directory.
const OPAQUE: &[u8] = b".wh..wh..opq";
/// Each file goes to the disk while it is written, in pieces of at most this size. One large sync at the end would stall the
/// fsyncs of a server on the same disk.
const WRITEBACK_BYTES: usize = 4 << 20;

/// Applies a whole layer to the tree at `root`, which no other process may change meanwhile.
pub(super) fn apply(root: &Path, entries: &mut Entries<'_>, reserve: DiskReserve) -> io::Result<()> {
    let mut tree = Tree {
        root: Directory {
            descriptor: File::open(root)?.into(),
            path: Vec::new(),
        },
        current: None,
        written: Paths::default(),
        devices: Paths::default(),
        reserve,
        buffer: vec![0; CHUNK_BYTES],
    };
    while let Some(entry) = entries.next_entry()? {
        tree.apply(&entry, entries).map_err(|error| {
            within(
                format_args!("{:.200}", String::from_utf8_lossy(&entry.path)),
                error,
            )
        })?;
    }
    tree.leave()
}

struct Tree {
    root: Directory,
    /// The directory of the previous entry, and the times that it gets back when the entries move on.
    current: Option<(Directory, Timestamps)>,
    /// What this layer has written, and the directories above. Whiteouts spare these.
    written: Paths,
    /// Device files, which are left out.
    devices: Paths,
    reserve: DiskReserve,
    buffer: Vec<u8>,
}

/// A set of paths. It keeps only keyed hashes, so a million files take 18 MB whatever their names are.
#[derive(Default)]
struct Paths(HashSet<u64>);

impl Paths {
    fn insert(&mut self, directory: &[Vec<u8>], name: &[u8]) -> bool {
        self.0.insert(self.0.hasher().hash_one((directory, name)))
    }

    fn contains(&self, directory: &[Vec<u8>], name: &[u8]) -> bool {
        self.0.contains(&self.0.hasher().hash_one((directory, name)))
    }
}

impl Tree {
    fn apply(&mut self, entry: &Entry, content: &mut dyn Read) -> io::Result<()> {
        let mut path = components(&entry.path).ok_or_else(outside)?;
        // An overlay takes the owner and mode of its root from the writable layer.
        let Some(name) = path.pop() else { return Ok(()) };
        let xattr_bytes: usize = entry
            .xattrs
            .iter()
            .map(|(name, value)| name.len() + value.len())
            .sum();
        self.reserve
            .make_sure_of(entry.size.saturating_add(BLOCK_BYTES + xattr_bytes as u64))?;
        let hidden = name.strip_prefix(WHITEOUT);
        if matches!(hidden, Some(b"" | b"." | b"..")) {
            return Err(io::Error::other("the whiteout names no file of its directory"));
        }
        let missing = if hidden.is_some() {
            Missing::Fail
        } else {
            Missing::Create
        };
        let (parent, times) = match self.enter(&path, missing) {
            Err(error)
                if hidden.is_some()
                    && matches!(Errno::from_io_error(&error), Some(Errno::NOENT | Errno::NOTDIR)) =>
            {
                return Ok(());
            }
            entered => entered?,
        };
        if name == OPAQUE {
            clear(&parent, &self.written)?;
        } else if let Some(hidden) = hidden {
            remove(&parent, hidden, &self.written)?;
        } else {
            match self.create(&parent, &name, entry, content) {
                Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
                    remove(&parent, &name, &Paths::default())?;
                    self.create(&parent, &name, entry, content)?;
                }
                created => created?,
            }
            self.note_written(&parent.path, &name)?;
        }
        self.current = Some((parent, times));
        Ok(())
    }

    fn enter(&mut self, path: &[Vec<u8>], missing: Missing) -> io::Result<(Directory, Timestamps)> {
        if let Some(current) = self.current.take_if(|(current, _)| current.path == path) {
            return Ok(current);
        }
        self.leave()?;
        let directory = self.root.resolve(path, missing)?;
        // Each directory on the way may be new in this layer.
        self.reserve
            .make_sure_of(BLOCK_BYTES * directory.path.len() as u64)?;
        let times = times_of(&directory.descriptor)?;
        Ok((directory, times))
    }

    fn leave(&mut self) -> io::Result<()> {
        if let Some((directory, times)) = self.current.take() {
            fs::futimens(&directory.descriptor, &times)?;
        }
        Ok(())
    }

    fn note_written(&mut self, mut directory: &[Vec<u8>], name: &[u8]) -> io::Result<()> {
        self.written.insert(directory, name);
        while let Some((name, above)) = directory.split_last()
            && self.written.insert(above, name)
        {
            directory = above;
        }
        if self.written.0.len() > ENTRIES_MAX {
            return Err(too_many_entries());
        }
        Ok(())
    }

    /// Fails with EEXIST, before it reads any content, if something has to be removed first.
    fn create(
        &mut self,
        parent: &Directory,
        name: &[u8],
        entry: &Entry,
        content: &mut dyn Read,
    ) -> io::Result<()> {
        let at = &parent.descriptor;
        let opened = match entry.kind {
            EntryType::Regular => {
                let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL | OFlags::CLOEXEC;
                let file = File::from(fs::openat(at, name, flags, Mode::RWXU)?);
                self.write(&file, content)?;
                Some(file.into())
            }
            EntryType::Directory => Some(create_directory(parent, name)?.descriptor),
            EntryType::Symlink => fs::symlinkat(&entry.link, at, name).map(|()| None)?,
            EntryType::Fifo => fs::mknodat(at, name, FileType::Fifo, Mode::RWXU, 0).map(|()| None)?,
            EntryType::Link => return self.link(parent, name, &entry.link),
            EntryType::Char | EntryType::Block => return self.skip_device(parent, name),
            other => {
                return Err(io::Error::other(format!(
                    "the type {:?} is not supported",
                    char::from(other.as_byte())
                )));
            }
        };
        // In this order, because a change of owner clears setuid bits and file capabilities.
        let mode = set_owner(parent, name, entry)?;
        if let Some(file) = opened {
            set_xattrs(file.as_fd(), entry)?;
        }
        if entry.kind != EntryType::Symlink {
            fs::chmodat(at, name, mode, AtFlags::empty())?;
        }
        Ok(fs::utimensat(
            at,
            name,
            &timestamps(entry.modified),
            AtFlags::SYMLINK_NOFOLLOW,
        )?)
    }

    fn write(&mut self, mut file: &File, content: &mut dyn Read) -> io::Result<()> {
        let mut dirty_bytes = 0;
        loop {
            let count = content.read(&mut self.buffer)?;
            // Other processes write to this disk too.
            self.reserve.make_sure_of(count as u64)?;
            file.write_all(&self.buffer[..count])?;
            dirty_bytes += count;
            if dirty_bytes >= WRITEBACK_BYTES || (count == 0 && dirty_bytes > 0) {
                // This starts the writeback. The pages stay cached, because they are still dirty.
                fs::fadvise(file, fs::tell(file)? - dirty_bytes as u64, None, Advice::DontNeed)?;
                dirty_bytes = 0;
            }
            if count == 0 {
                return Ok(());
            }
        }
    }

    fn link(&mut self, parent: &Directory, name: &[u8], target: &[u8]) -> io::Result<()> {
        let mut path = components(target).ok_or_else(outside)?;
        let target_name = path.pop().ok_or(Errno::ISDIR)?;
        let failed = |error| {
            within(
                format_args!("hard link to {:.200}", String::from_utf8_lossy(target)),
                error,
            )
        };
        let directory = self.root.resolve(&path, Missing::Fail).map_err(failed)?;
        if !self.written.contains(&directory.path, &target_name)
            && let Ok(lower) = fs::statat(&directory.descriptor, &target_name, AtFlags::SYMLINK_NOFOLLOW)
        {
            // The overlay copies the file and its directories into this layer.
            self.reserve
                .make_sure_of(lower.st_size.cast_unsigned() + BLOCK_BYTES * directory.path.len() as u64)?;
        }
        match fs::linkat(
            &directory.descriptor,
            &target_name,
            &parent.descriptor,
            name,
            AtFlags::empty(),
        ) {
            Err(Errno::NOENT) if self.devices.contains(&directory.path, &target_name) => {
                self.skip_device(parent, name)
            }
            // GNU tar writes a file that it is given twice as a link to itself.
            Err(Errno::EXIST) if directory.path == parent.path && target_name == name => Ok(()),
            linked => linked.map_err(|error| failed(error.into())),
        }
    }

    fn skip_device(&mut self, parent: &Directory, name: &[u8]) -> io::Result<()> {
        self.devices.insert(&parent.path, name);
        remove(parent, name, &Paths::default())
    }
}

/// A directory that exists keeps its content, but not its attributes.
fn create_directory(parent: &Directory, name: &[u8]) -> Result<Directory, Errno> {
    match fs::mkdirat(&parent.descriptor, name, Mode::RWXU) {
        Err(Errno::EXIST) => {}
        created => return created.and_then(|()| parent.child(name)),
    }
    let directory = parent.child(name).map_err(|error| match error {
        Errno::NOTDIR | Errno::LOOP => Errno::EXIST,
        other => other,
    })?;
    let mut names = [0; 4096];
    let length = fs::flistxattr(&directory.descriptor, &mut names).unwrap_or(0);
    for name in names[..length]
        .split(|byte| *byte == 0)
        .filter(|name| is_allowed_xattr(name))
    {
        fs::fremovexattr(&directory.descriptor, name)?;
    }
    Ok(directory)
}

/// Removes a file or a tree, if it exists.
fn remove(parent: &Directory, name: &[u8], spared: &Paths) -> io::Result<()> {
    let flags = match parent.child(name) {
        Ok(directory) => clear(&directory, spared).map(|()| AtFlags::REMOVEDIR)?,
        Err(Errno::NOTDIR | Errno::LOOP) => AtFlags::empty(),
        Err(Errno::NOENT) => return Ok(()),
        Err(error) => return Err(error.into()),
    };
    if !spared.contains(&parent.path, name) {
        fs::unlinkat(&parent.descriptor, name, flags)?;
    }
    Ok(())
}

fn clear(directory: &Directory, spared: &Paths) -> io::Result<()> {
    let times = times_of(&directory.descriptor)?;
    for name in directory.names()? {
        remove(directory, &name, spared)?;
    }
    Ok(fs::futimens(&directory.descriptor, &times)?)
}

/// Returns the mode for the file. If the user namespace lacks its user or group, root takes that place, and the file loses the
/// bit that would make its callers root.
fn set_owner(parent: &Directory, name: &[u8], entry: &Entry) -> io::Result<Mode> {
    let valid = |id: u64| u32::try_from(id).ok().filter(|id| *id != u32::MAX);
    let (uid, gid) = (
        valid(entry.uid).map(Uid::from_raw),
        valid(entry.gid).map(Gid::from_raw),
    );
    let change = |uid, gid| match fs::chownat(&parent.descriptor, name, uid, gid, AtFlags::SYMLINK_NOFOLLOW) {
        Err(Errno::INVAL) => Ok(false),
        Err(Errno::PERM) if !rustix::process::geteuid().is_root() => Ok(false),
        changed => changed.map(|()| true),
    };
    let mut mode = Mode::from(entry.mode);
    if uid.is_some() && gid.is_some() && change(uid, gid)? {
        return Ok(mode);
    }
    if uid.is_none() || !change(uid, None)? {
        mode -= Mode::SUID;
    }
    if gid.is_none() || !change(None, gid)? {
        mode -= Mode::SGID;
    }
    Ok(mode)
}

fn set_xattrs(file: BorrowedFd<'_>, entry: &Entry) -> io::Result<()> {
    for (name, value) in entry.xattrs.iter().filter(|(name, _)| is_allowed_xattr(name)) {
        match fs::fsetxattr(file, name, value, XattrFlags::empty()) {
            // The file system lacks such attributes, or the value names a user that the namespace lacks.
            Ok(()) | Err(Errno::NOTSUP | Errno::INVAL) => {}
            Err(error) => {
                return Err(within(
                    format_args!("attribute {:.200}", String::from_utf8_lossy(name)),
                    error,
                ));
            }
        }
    }
    Ok(())
}

/// Other attributes would steer overlayfs or a security module of the node.
fn is_allowed_xattr(name: &[u8]) -> bool {
    matches!(
        name,
        b"security.capability" | b"system.posix_acl_access" | b"system.posix_acl_default"
    ) || (name.starts_with(b"user.") && !name.starts_with(b"user.overlay."))
}

fn outside() -> io::Error {
    io::Error::other("the entry points outside the image")
}
