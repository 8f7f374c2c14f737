//! A disk in memory that behaves like a disk losing power: [`SimulatedDisk::crash`] forgets bytes and names that were
//! never synced, and may leave the write in flight half done. Faults (full disk, failing sync, flipped bits) are set by
//! the test.

mod file;
mod names;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use bosun_host::Entropy;
use parking_lot::{Mutex, MutexGuard};

use file::Content;
use names::NameOperation;

/// The disk; clones share it.
#[derive(Clone, Default)]
pub struct SimulatedDisk {
    state: Arc<Mutex<State>>,
}

impl SimulatedDisk {
    /// An empty disk of unlimited size.
    pub fn new() -> Self {
        Self::default()
    }

    /// Cuts the power and restores it. Open files and locks from before are dead.
    pub fn crash(&self, crash: Crash<'_>) {
        let mut state = self.state();
        let state = &mut *state;
        let kept = crash.survivors(state.unsynced_names.len());
        for operation in state.unsynced_names.drain(..).take(kept) {
            operation.apply(&mut state.durable_names);
        }
        state.names = state.durable_names.clone();
        for content in state.files.values_mut() {
            content.crash(crash);
        }
        let alive: BTreeSet<u64> = state.names.values().copied().collect();
        state.files.retain(|file, _| alive.contains(file));
        state.locks.clear();
        state.power_cycle += 1;
    }

    /// From now on at most `bytes` fit; `None` lifts the limit.
    pub fn set_capacity(&self, bytes: Option<u64>) {
        self.state().capacity = bytes;
    }

    /// Bytes in use.
    pub fn used(&self) -> u64 {
        self.state().used()
    }

    /// The files that contain `word`.
    pub fn files_with(&self, word: &[u8]) -> Vec<PathBuf> {
        let state = self.state();
        let has_word = |file: &u64| {
            let content = state.files.get(file).map_or(&[][..], Content::seen);
            content.windows(word.len()).any(|bytes| bytes == word)
        };
        let found = state.names.iter().filter(|(_, file)| has_word(file));
        found.map(|(path, _)| path.clone()).collect()
    }

    /// Lets the next `count` syncs fail with an input/output error.
    pub fn fail_syncs(&self, count: u32) {
        self.state().failing_syncs = count;
    }

    /// How many file syncs there have been.
    pub fn syncs(&self) -> u64 {
        self.state().syncs
    }

    /// Changes the durable and visible content of a file behind everyone's back.
    pub fn tamper(&self, path: &Path, change: impl FnOnce(&mut Vec<u8>)) -> io::Result<()> {
        let mut state = self.state();
        let file = state.find(path)?;
        let content = state.files.get_mut(&file).ok_or_else(|| missing(path))?;
        let mut bytes = content.seen().to_vec();
        change(&mut bytes);
        *content = Content::synced(bytes);
        Ok(())
    }

    /// Has [`bosun_host::DiskFile::sync_in_time`] take as long as `times` says, on tokio's clock. The plain `sync`
    /// cannot wait.
    pub fn set_sync_times(&self, times: impl FnMut() -> Duration + Send + 'static) {
        self.state().sync_times = Some(Box::new(times));
    }

    /// A disk with the same content, for trying several damages on one history.
    #[must_use]
    pub fn fork(&self) -> Self {
        let state = self.state();
        let files = state.files.iter();
        let files = files.map(|(file, content)| (*file, Content::synced(content.seen().to_vec())));
        let fork = State {
            files: files.collect(),
            names: state.names.clone(),
            durable_names: state.names.clone(),
            directories: state.directories.clone(),
            next_file: state.next_file,
            ..State::default()
        };
        Self {
            state: Arc::new(Mutex::new(fork)),
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }
}

/// How much of what was not synced survives a crash.
#[derive(Clone, Copy)]
pub enum Crash<'a> {
    /// Nothing: the cruellest outcome.
    LoseAll,
    /// Everything: as when only the process dies.
    KeepAll,
    /// Of each file a random number of its unsynced writes, the next one torn at a random byte, and of the names
    /// a random number of the latest operations.
    Random(&'a dyn Entropy),
}

impl Crash<'_> {
    /// How many of `count` unsynced operations survive.
    fn survivors(self, count: usize) -> usize {
        match self {
            Self::LoseAll => 0,
            Self::KeepAll => count,
            Self::Random(entropy) => below(entropy, count + 1),
        }
    }
}

#[derive(Default)]
struct State {
    files: BTreeMap<u64, Content>,
    names: BTreeMap<PathBuf, u64>,
    durable_names: BTreeMap<PathBuf, u64>,
    unsynced_names: Vec<NameOperation>,
    directories: BTreeSet<PathBuf>,
    locks: BTreeSet<PathBuf>,
    next_file: u64,
    /// Counts crashes; handles from before a crash are dead.
    power_cycle: u64,
    capacity: Option<u64>,
    failing_syncs: u32,
    syncs: u64,
    sync_times: Option<SyncTimes>,
}

/// Says how long the next sync takes.
type SyncTimes = Box<dyn FnMut() -> Duration + Send>;

impl State {
    fn find(&self, path: &Path) -> io::Result<u64> {
        self.names.get(path).copied().ok_or_else(|| missing(path))
    }

    fn used(&self) -> u64 {
        let lengths = self.files.values().map(|content| content.seen().len() as u64);
        lengths.sum()
    }

    fn operate(&mut self, operation: NameOperation) {
        operation.apply(&mut self.names);
        self.unsynced_names.push(operation);
    }

    /// Renames a directory with everything in it. Like all changes of directories, this survives each crash.
    fn rename_directory(&mut self, from: &Path, to: &Path) {
        let new_path = |path: &PathBuf| match path.strip_prefix(from) {
            Ok(below) => to.join(below),
            Err(_) => path.clone(),
        };
        self.directories = self.directories.iter().map(new_path).collect();
        for names in [&mut self.names, &mut self.durable_names] {
            *names = names.iter().map(|(path, file)| (new_path(path), *file)).collect();
        }
        for operation in &mut self.unsynced_names {
            *operation = operation.at(new_path);
        }
    }
}

fn missing(path: &Path) -> io::Error {
    io::Error::new(
        io::ErrorKind::NotFound,
        format!("{} does not exist", path.display()),
    )
}

/// A random number below `limit`, which must not be zero.
fn below(entropy: &dyn Entropy, limit: usize) -> usize {
    usize::try_from(entropy.next_u64() % limit as u64).expect("the remainder is below a usize")
}

#[cfg(test)]
mod tests {
    use bosun_host::{Disk, OpenMode};

    use super::*;
    use crate::SeededEntropy;

    fn disk_with_directory() -> (SimulatedDisk, PathBuf) {
        let disk = SimulatedDisk::new();
        let directory = PathBuf::from("/data");
        disk.create_directory(&directory).unwrap();
        (disk, directory)
    }

    #[test]
    fn a_crash_loses_what_was_not_synced() {
        let (disk, directory) = disk_with_directory();
        let path = directory.join("file");
        let file = disk.open(&path, OpenMode::CreateNew).unwrap();
        file.write_at(0, b"safe").unwrap();
        file.sync().unwrap();
        disk.sync_directory(&directory).unwrap();
        file.write_at(4, b"lost").unwrap();
        assert_eq!(disk.read(&path).unwrap(), b"safelost");
        disk.crash(Crash::LoseAll);
        assert_eq!(disk.read(&path).unwrap(), b"safe");
        assert!(
            file.write_at(0, b"x").is_err(),
            "a handle from before the crash is dead"
        );
    }

    #[test]
    fn a_name_needs_its_directory_synced() {
        let (disk, directory) = disk_with_directory();
        let path = directory.join("file");
        disk.open(&path, OpenMode::CreateNew).unwrap().sync().unwrap();
        disk.crash(Crash::LoseAll);
        assert_eq!(disk.read(&path).unwrap_err().kind(), io::ErrorKind::NotFound);
    }

    #[test]
    fn a_directory_is_renamed_with_everything_in_it() {
        let (disk, directory) = disk_with_directory();
        let deep = directory.join("deep");
        disk.create_directory(&deep).unwrap();
        disk.write_atomically(&deep.join("synced"), b"1").unwrap();
        drop(disk.open(&deep.join("new"), OpenMode::CreateNew).unwrap());
        let renamed = PathBuf::from("/renamed");
        disk.rename(&directory, &renamed).unwrap();
        assert!(disk.list(&directory).is_err());
        assert_eq!(disk.list(&renamed.join("deep")).unwrap(), ["new", "synced"]);
        disk.crash(Crash::LoseAll);
        assert_eq!(disk.list(&renamed.join("deep")).unwrap(), ["synced"]);
        assert_eq!(disk.read(&renamed.join("deep/synced")).unwrap(), b"1");
    }

    #[test]
    fn a_random_crash_tears_a_write_but_keeps_the_synced_part() {
        let mut torn = 0;
        for seed in 0..50 {
            let (disk, directory) = disk_with_directory();
            let path = directory.join("file");
            disk.write_atomically(&path, b"base").unwrap();
            disk.open(&path, OpenMode::Write)
                .unwrap()
                .write_at(4, b"12345678")
                .unwrap();
            disk.crash(Crash::Random(&SeededEntropy::new(seed)));
            let content = disk.read(&path).unwrap();
            assert!(
                b"base12345678".starts_with(&content) && content.len() >= 4,
                "{content:?}"
            );
            torn += u32::from(content.len() > 4 && content.len() < 12);
        }
        assert!(torn > 5, "some crashes must tear: {torn}");
    }

    #[test]
    fn a_full_disk_refuses_growth_and_nothing_else() {
        let (disk, directory) = disk_with_directory();
        let file = disk.open(&directory.join("file"), OpenMode::CreateNew).unwrap();
        file.write_at(0, &[1; 8]).unwrap();
        disk.set_capacity(Some(10));
        assert_eq!(
            file.write_at(8, &[1; 8]).unwrap_err().kind(),
            io::ErrorKind::StorageFull
        );
        file.write_at(0, &[2; 8]).unwrap();
    }
}
