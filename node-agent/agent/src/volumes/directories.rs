//! The directories of PersistentVolumes on this node: creates them, and moves them away when a server says so. Never removes what it
//! does not know. docs/design/volume-swap.md has the rules, and why they are enough.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bosun_host::{Clock, Disk, Host, OpenMode, read_fully};
use bosun_proto::node::{VolumeDirectory, VolumeRemoval};
use bosun_runtime::images::{disk_usage, retry_removal};
use parking_lot::Mutex;
use tokio::time::Instant;

use super::label::{Label, OWNER};

/// What a volume holds, within its directory.
const FILES: &str = "files";
/// Where directories are between the decision to remove them and the moment when all of their files are gone. No PersistentVolume can
/// have such a name.
const TRASH: &str = ".removed";
/// Where the directories of clones are until they are complete.
const DRAFTS: &str = ".cloning";
/// The list of mounts is shorter than this, in bytes.
const MOUNTS_BYTES_MAX: usize = 4 << 20;

/// The directories below the agent's data directory.
pub(crate) struct VolumeDirectories {
    disk: Arc<dyn Disk>,
    clock: Arc<dyn Clock>,
    root: PathBuf,
    /// Held while a directory is created, found or moved away.
    changing: Mutex<()>,
}

/// A directory that pods need.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct WantedDirectory {
    /// The name of the PersistentVolume.
    pub(crate) name: String,
    /// Its uid.
    pub(crate) uid: String,
    /// The uid of its claim.
    pub(crate) claim_uid: String,
    /// The namespace and the name of its claim.
    pub(crate) namespace: String,
    pub(crate) claim: String,
    pub(crate) generation: u64,
    /// The claim is about to get another volume.
    pub(crate) is_leaving: bool,
    /// Where the directory is, as far as the servers know. Only if they know of none may it be created.
    pub(crate) known_path: String,
}

/// The directory of a clone that is not complete yet.
pub(crate) struct Draft(PathBuf);

impl Draft {
    /// Where the copy goes.
    pub(crate) fn files(&self) -> PathBuf {
        self.0.join(FILES)
    }
}

/// What has become of an order to remove a directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Removal {
    /// The directory is not there any more.
    Done,
    /// It stays, and why.
    Kept(String),
    /// The lease has expired, so the order may be outdated.
    TooLate,
}

impl VolumeDirectories {
    pub(crate) fn new(host: &Host, data_directory: &Path) -> Self {
        let root = data_directory.join("persistent-volumes");
        Self {
            disk: Arc::clone(&host.disk),
            clock: Arc::clone(&host.clock),
            // Servers and engines get paths below it.
            root: std::path::absolute(&root).unwrap_or(root),
            changing: Mutex::default(),
        }
    }

    /// The files of a volume. Creates the directory if the servers have never heard that it exists. The error is a sentence for users.
    pub(crate) fn provide(&self, wanted: &WantedDirectory) -> Result<PathBuf, String> {
        let _alone = self.changing.lock();
        let directory = self.directory(&wanted.name)?;
        let files = directory.join(FILES);
        let written = match Label::read(&*self.disk, &directory) {
            Ok(Some(label)) => match label.after(wanted) {
                Some(next) if next == label => Ok(()),
                Some(next) => next.write(&*self.disk, &directory),
                None => {
                    return Err(format!(
                        "{} belongs to a later claim, which the restored cluster does not know; see `bosun volume directories`",
                        directory.display()
                    ));
                }
            },
            Ok(None) if wanted.known_path.is_empty() => self.create(&directory, &Label::new(wanted)),
            Ok(None) => {
                return Err(format!(
                    "its data is not on this node: there is no {}; bring the directory back, use `bosun volume restore`, or delete the \
                     claim to begin without the data",
                    directory.display()
                ));
            }
            Err(error) => Err(error),
        };
        written.map_err(|error| format!("{} cannot be used: {error}", directory.display()))?;
        Ok(files)
    }

    /// Marks a directory that no pod may use as leaving. Creates nothing.
    pub(crate) fn mark_leaving(&self, name: &str, claim: &str) -> io::Result<()> {
        let _alone = self.changing.lock();
        let directory = self.directory(name).map_err(io::Error::other)?;
        Label::read(&*self.disk, &directory)?
            .map_or(Ok(()), |label| label.mark_leaving(&*self.disk, &directory, claim))
    }

    /// Where the files of the volume with this name are, if it is on this node.
    pub(crate) fn files_of(&self, name: &str) -> Result<PathBuf, String> {
        Ok(self.directory(name)?.join(FILES))
    }

    /// Creates the draft of a clone. `None` if the clone exists. Each attempt has its own draft, because the supervisor may still
    /// write to an earlier one.
    pub(crate) fn begin_draft(&self, wanted: &WantedDirectory, attempt: u64) -> io::Result<Option<Draft>> {
        match self.disk.read(&self.root.join(&wanted.name).join(OWNER)) {
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            found => {
                return found
                    .and_then(|_| self.disk.sync_directory(&self.root))
                    .map(|()| None);
            }
        }
        let draft = self
            .root
            .join(DRAFTS)
            .join(format!("{}.{attempt:x}", wanted.name));
        self.disk.create_directory(&draft)?;
        Ok(Some(Draft(draft)))
    }

    /// Makes a draft whose files are synced the directory of its volume.
    pub(crate) fn finish_draft(
        &self,
        draft: &Draft,
        source: &str,
        wanted: &WantedDirectory,
    ) -> io::Result<()> {
        // A directory moves to the trash before it loses a file. So if the source is still in place, the copy is complete.
        let source_owner = self.disk.read(&self.root.join(source).join(OWNER));
        source_owner.map_err(|error| io::Error::other(format!("the source is gone ({error})")))?;
        Label::new(wanted).write(&*self.disk, &draft.0)?;
        self.disk.rename(&draft.0, &self.root.join(&wanted.name))?;
        self.disk.sync_directory(&self.root.join(DRAFTS))?;
        self.disk.sync_directory(&self.root)
    }

    /// Moves all drafts to the trash, and empties it. So no draft that has lost files can be finished.
    pub(crate) fn discard_drafts(&self) {
        let drafts = self.root.join(DRAFTS);
        let trash = self.root.join(TRASH);
        for name in self.disk.list(&drafts).unwrap_or_default() {
            let moved = self
                .disk
                .create_directory(&trash)
                .and_then(|()| self.disk.rename(&drafts.join(&name), &trash.join(&name)));
            if let Err(error) = moved {
                tracing::warn!(path = %drafts.join(name).display(), %error, "cannot remove an incomplete clone; remove it by hand");
            }
        }
        self.empty_trash();
    }

    /// Moves a directory out of the way, if it still belongs to this volume and claim, and if it is not later than `until`.
    pub(crate) fn remove(&self, removal: &VolumeRemoval, until: Instant) -> Removal {
        let _alone = self.changing.lock();
        // Only now, because waiting takes time.
        if self.clock.boot_instant() >= until {
            return Removal::TooLate;
        }
        let directory = match self.directory(&removal.name) {
            Ok(directory) => directory,
            Err(problem) => return Removal::Kept(problem),
        };
        match Label::read(&*self.disk, &directory) {
            Ok(Some(label)) if label.allows(removal) => {}
            Ok(Some(_)) => {
                return Removal::Kept(format!(
                    "{} has data of another claim by now; see `bosun volume directories`",
                    directory.display()
                ));
            }
            // No container has ever used it.
            Ok(None) => return Removal::Done,
            Err(error) => return Removal::Kept(format!("{} cannot be read: {error}", directory.display())),
        }
        match self.move_to_trash(&directory, removal) {
            Ok(()) => Removal::Done,
            Err(error) => Removal::Kept(format!("{} cannot be moved: {error}", directory.display())),
        }
    }

    /// All directories that containers have used. Leaves out those whose label cannot be read, which no pod gets either.
    pub(crate) fn list(&self) -> Vec<VolumeDirectory> {
        let describe = |name: String| {
            let directory = self.directory(&name).ok()?;
            let label = Label::read(&*self.disk, &directory).ok()??;
            let path = directory.join(FILES).to_string_lossy().into_owned();
            Some(VolumeDirectory {
                name,
                path,
                ..label.describe(&*self.disk, &directory)
            })
        };
        let names = self.disk.list(&self.root).unwrap_or_default();
        names.into_iter().filter_map(describe).collect()
    }

    /// The bytes that the files of each volume take. Leaves out a volume that cannot be read whole.
    pub(crate) fn sizes(&self) -> BTreeMap<String, u64> {
        let names = self.disk.list(&self.root).unwrap_or_default();
        let measure = |name: String| {
            let bytes = disk_usage(&self.directory(&name).ok()?.join(FILES)).ok()?;
            Some((name, bytes))
        };
        names.into_iter().filter_map(measure).collect()
    }

    /// Removes the files of all directories that were moved away. What cannot be removed stays until the next time.
    pub(crate) fn empty_trash(&self) {
        let trash = self.root.join(TRASH);
        for name in self.disk.list(&trash).unwrap_or_default() {
            let path = trash.join(&name);
            // Removing would also remove the files of a disk that somebody has mounted within the volume.
            let removed = match self.is_mounted(&name) {
                Ok(false) => self
                    .disk
                    .remove_directory(&path)
                    .or_else(|error| retry_removal(&path, error)),
                Ok(true) => Err(io::Error::other("something is mounted in it")),
                Err(error) => Err(error),
            };
            if let Err(error) = removed {
                tracing::warn!(path = %path.display(), %error, "cannot remove the files of a deleted volume; remove them by hand");
            }
        }
    }

    fn directory(&self, name: &str) -> Result<PathBuf, String> {
        if name.is_empty() || name.starts_with('.') || name.contains('/') {
            return Err(format!("{name:?} cannot be the name of a directory"));
        }
        Ok(self.root.join(name))
    }

    /// The label comes last, so a directory without one is not complete. Everything is on the disk when this returns, because then the
    /// servers record that the directory exists.
    fn create(&self, directory: &Path, label: &Label) -> io::Result<()> {
        let files = directory.join(FILES);
        self.disk.create_directory(&files)?;
        // Containers may run as any user. They reach the files by a mount, and not through the directories above, which
        // are closed to others.
        self.disk.let_everyone_write(&files)?;
        label.write(&*self.disk, directory)?;
        self.disk.sync_directory(&self.root)?;
        let above = self.root.parent();
        above.map_or(Ok(()), |above| self.disk.sync_directory(above))
    }

    fn move_to_trash(&self, directory: &Path, removal: &VolumeRemoval) -> io::Result<()> {
        let trash = self.root.join(TRASH);
        self.disk.create_directory(&trash)?;
        let VolumeRemoval { name, uid, .. } = removal;
        self.disk
            .rename(directory, &trash.join(format!("{name}.{uid}")))?;
        self.disk.sync_directory(&trash)?;
        self.disk.sync_directory(&self.root)
    }

    /// Whether any mount mentions a directory with this name, which has two uids in it.
    fn is_mounted(&self, name: &str) -> io::Result<bool> {
        let file = self
            .disk
            .open(Path::new("/proc/self/mountinfo"), OpenMode::Read)?;
        let mut mounts = vec![0_u8; MOUNTS_BYTES_MAX];
        let length = read_fully(&*file, 0, &mut mounts)?;
        if length == mounts.len() {
            return Err(io::Error::other("the list of mounts is too long"));
        }
        let mounts = String::from_utf8_lossy(&mounts[..length]);
        Ok(mounts.contains(name))
    }
}

#[cfg(test)]
#[path = "directories_tests.rs"]
mod tests;
