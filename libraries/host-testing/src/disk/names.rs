//! What the disk does by name: open, list, rename and remove files, and lock them.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

use bosun_host::{Disk, DiskFile, DiskLock, OpenMode, Space};

use super::file::{Content, SimulatedFile};
use super::{SimulatedDisk, missing};

impl Disk for SimulatedDisk {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Box<dyn DiskFile>> {
        let mut state = self.state();
        let found = state.find(path);
        let file = match (mode, found) {
            (OpenMode::CreateNew, Ok(_)) => return Err(io::ErrorKind::AlreadyExists.into()),
            (_, Ok(file)) => file,
            (OpenMode::Read | OpenMode::Write, Err(error)) => return Err(error),
            (OpenMode::WriteOrCreate | OpenMode::CreateNew, Err(_)) => {
                if !path
                    .parent()
                    .is_none_or(|parent| state.directories.contains(parent))
                {
                    return Err(missing(path.parent().unwrap_or(path)));
                }
                state.next_file += 1;
                let file = state.next_file;
                state.files.insert(file, Content::default());
                state.operate(NameOperation::Put(path.to_owned(), file));
                file
            }
        };
        Ok(Box::new(SimulatedFile {
            disk: self.clone(),
            file,
            power_cycle: state.power_cycle,
        }))
    }

    fn create_directory(&self, path: &Path) -> io::Result<()> {
        let mut state = self.state();
        for directory in path.ancestors() {
            state.directories.insert(directory.to_owned());
        }
        Ok(())
    }

    fn list(&self, directory: &Path) -> io::Result<Vec<String>> {
        let state = self.state();
        if !state.directories.contains(directory) {
            return Err(missing(directory));
        }
        let children = state.names.keys().chain(&state.directories);
        let mut names: Vec<String> = children
            .filter(|path| path.parent() == Some(directory))
            .filter_map(|path| Some(path.file_name()?.to_string_lossy().into_owned()))
            .collect();
        names.sort();
        Ok(names)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        let mut state = self.state();
        if state.directories.contains(from) {
            state.rename_directory(from, to);
            return Ok(());
        }
        state.find(from)?;
        state.operate(NameOperation::Rename(from.to_owned(), to.to_owned()));
        Ok(())
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        let mut state = self.state();
        state.find(path)?;
        state.operate(NameOperation::Remove(path.to_owned()));
        Ok(())
    }

    fn remove_directory(&self, path: &Path) -> io::Result<()> {
        let mut state = self.state();
        let below: Vec<PathBuf> = state
            .names
            .keys()
            .filter(|name| name.starts_with(path))
            .cloned()
            .collect();
        for name in below {
            state.operate(NameOperation::Remove(name));
        }
        state.directories.retain(|directory| !directory.starts_with(path));
        Ok(())
    }

    fn sync_directory(&self, directory: &Path) -> io::Result<()> {
        let mut state = self.state();
        let (synced, rest): (Vec<_>, Vec<_>) = std::mem::take(&mut state.unsynced_names)
            .into_iter()
            .partition(|operation| operation.concerns(directory));
        for operation in synced {
            operation.apply(&mut state.durable_names);
        }
        state.unsynced_names = rest;
        Ok(())
    }

    fn lock(&self, path: &Path) -> io::Result<Box<dyn DiskLock>> {
        let mut state = self.state();
        if !state.locks.insert(path.to_owned()) {
            return Err(io::ErrorKind::WouldBlock.into());
        }
        Ok(Box::new(SimulatedLock {
            disk: self.clone(),
            path: path.to_owned(),
            power_cycle: state.power_cycle,
        }))
    }

    fn space(&self, _path: &Path) -> io::Result<Space> {
        let state = self.state();
        let total = state.capacity.unwrap_or(u64::MAX);
        Ok(Space {
            total,
            free: total.saturating_sub(state.used()),
            ..Space::default()
        })
    }
}

struct SimulatedLock {
    disk: SimulatedDisk,
    path: PathBuf,
    power_cycle: u64,
}

impl DiskLock for SimulatedLock {}

impl Drop for SimulatedLock {
    fn drop(&mut self) {
        let mut state = self.disk.state();
        if state.power_cycle == self.power_cycle {
            state.locks.remove(&self.path);
        }
    }
}

/// A change of names, which only [`Disk::sync_directory`] makes durable.
pub(super) enum NameOperation {
    Put(PathBuf, u64),
    Remove(PathBuf),
    Rename(PathBuf, PathBuf),
}

impl NameOperation {
    pub(super) fn apply(&self, names: &mut BTreeMap<PathBuf, u64>) {
        match self {
            Self::Put(path, file) => {
                names.insert(path.clone(), *file);
            }
            Self::Remove(path) => {
                names.remove(path);
            }
            Self::Rename(from, to) => {
                if let Some(file) = names.remove(from) {
                    names.insert(to.clone(), file);
                }
            }
        }
    }

    /// The same operation with other paths.
    pub(super) fn at(&self, new_path: impl Fn(&PathBuf) -> PathBuf) -> Self {
        match self {
            Self::Put(path, file) => Self::Put(new_path(path), *file),
            Self::Remove(path) => Self::Remove(new_path(path)),
            Self::Rename(from, to) => Self::Rename(new_path(from), new_path(to)),
        }
    }

    fn concerns(&self, directory: &Path) -> bool {
        match self {
            Self::Put(path, _) | Self::Remove(path) => path.parent() == Some(directory),
            Self::Rename(from, to) => from.parent() == Some(directory) || to.parent() == Some(directory),
        }
    }
}
