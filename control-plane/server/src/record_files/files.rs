//! The files with records on one server: their names, and the index of what they contain. If the disk fails, records
//! are lost, and nothing else. If it is only full, durable records wait in memory.
//!
//! Many records share a file and, if they are durable, a sync. A file and two syncs for each of thousands of short pods would slow
//! down the raft log on the same disk. Checksums reveal records that are incomplete after a power failure.

use std::collections::{BTreeMap, VecDeque};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io;
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bosun_host::{Disk, DiskFile, OpenMode, WallTime, read_fully};
use bytes::Bytes;
use prost::Message;

use super::frame::{self, RecordPosition};
use super::retention::{FREE_BYTES_MIN, FileExtent, Retention};

/// A message that files hold.
pub(crate) trait FileRecord: Message + Clone + Default + 'static {
    /// The end of file names. Before it are a number and the time of the first record, in seconds.
    const SUFFIX: &'static str;
    /// Whether the oldest records are removed, and no new ones are kept, while the disk has less than [`FREE_BYTES_MIN`] left.
    const GIVES_WAY: bool;
    /// Whether the records survive a power failure and a full disk.
    const IS_DURABLE: bool;

    /// Hashes of the names by which records are found. To save memory, only the record has the names.
    fn keys(&self) -> [u64; 2];

    /// The record that says that these durable records were removed. They have the same second key, and the oldest comes first.
    fn stand_in(_removed: &[Self]) -> Option<Self> {
        None
    }
}

/// The files with records of one sort, and their index.
pub(crate) struct RecordFiles<R> {
    disk: Arc<dyn Disk>,
    directory: PathBuf,
    limits: Retention,
    /// The oldest file comes first.
    files: VecDeque<RecordFile>,
    next_number: u64,
    /// An earlier write failed, and that was logged.
    failing: bool,
    complete_since: Option<WallTime>,
    /// Durable records for which the disk had no space. They are newer than all files, and are written with the next records.
    unwritten: Vec<R>,
}

struct RecordFile {
    path: PathBuf,
    begun: WallTime,
    length: u64,
    records: Vec<StoredRecord>,
    /// The file has a damaged record. Nothing more is written to it, because records after the damage are not found.
    damaged: bool,
}

/// A record in a file.
struct StoredRecord {
    keys: [u64; 2],
    position: RecordPosition,
}

/// The hash of some names, for [`FileRecord::keys`].
pub(crate) fn hash(names: &[&str]) -> u64 {
    let mut hasher = DefaultHasher::new();
    names.hash(&mut hasher);
    hasher.finish()
}

impl StoredRecord {
    fn of(record: &impl FileRecord, position: RecordPosition) -> Self {
        Self {
            keys: record.keys(),
            position,
        }
    }
}

impl RecordFile {
    fn extent(&self) -> FileExtent {
        FileExtent {
            begun: self.begun,
            bytes: self.length,
            records: self.records.len(),
        }
    }

    /// Its records, by their offsets.
    fn read_all<R: FileRecord>(&self, disk: &dyn Disk) -> io::Result<BTreeMap<u64, R>> {
        let records = frame::decode_all::<R>(&disk.read(&self.path)?.into())
            .0
            .into_iter();
        Ok(records
            .map(|(position, record)| (position.offset, record))
            .collect())
    }

    /// Writes the file again without the records at these offsets. The last removed record of a key gives its place to the stand-in of
    /// that key, if there still is one.
    fn remove_records<R: FileRecord>(
        &mut self,
        disk: &dyn Disk,
        offsets: &[u64],
        stand_ins: &mut BTreeMap<u64, R>,
    ) -> io::Result<()> {
        let mut kept = self.read_all::<R>(disk)?;
        for offset in offsets.iter().rev() {
            let stand_in = kept
                .remove(offset)
                .and_then(|removed| stand_ins.remove(&removed.keys()[1]));
            kept.extend(stand_in.map(|record| (*offset, record)));
        }
        let mut buffer = Vec::new();
        let stored = kept
            .values()
            .filter_map(|record| Some(StoredRecord::of(record, frame::encode(&mut buffer, 0, record)?)));
        let records = stored.collect();
        disk.write_atomically(&self.path, &buffer)?;
        self.records = records;
        self.length = buffer.len() as u64;
        Ok(())
    }
}

impl<R: FileRecord> RecordFiles<R> {
    /// Reads the existing files. Skips and logs what cannot be read.
    pub(crate) fn open(disk: Arc<dyn Disk>, directory: &Path, limits: Retention) -> Self {
        let mut store = Self {
            disk,
            directory: directory.to_owned(),
            limits,
            files: VecDeque::new(),
            next_number: 0,
            failing: false,
            complete_since: None,
            unwritten: Vec::new(),
        };
        // The folder does not exist before the first write.
        for name in store.disk.list(directory).unwrap_or_default() {
            let Some((number, begun)) = parse_name(&name, R::SUFFIX) else {
                continue;
            };
            let path = directory.join(name);
            store.next_number = store.next_number.max(number + 1);
            match store.disk.read(&path) {
                Ok(bytes) => {
                    let (records, damaged) = frame::decode_all::<R>(&Bytes::from(bytes));
                    if damaged {
                        tracing::warn!(path = %path.display(), "a file with records of ended containers or Jobs is damaged; some of them are missing");
                    }
                    store.files.push_back(RecordFile {
                        length: records
                            .last()
                            .map_or(0, |(position, _)| position.offset + u64::from(position.length)),
                        records: records
                            .iter()
                            .map(|(position, record)| StoredRecord::of(record, *position))
                            .collect(),
                        path,
                        begun,
                        damaged,
                    });
                }
                Err(error) => {
                    tracing::warn!(path = %path.display(), %error, "cannot read a file with records of ended containers or Jobs");
                }
            }
        }
        store.complete_since = store.files.front().map(|file| file.begun);
        store
    }

    /// Records from before this time may have been removed or not stored. `None` if there were no files at the start, and no record
    /// was lost since.
    pub(crate) fn complete_since(&self) -> Option<WallTime> {
        self.complete_since
    }

    /// Stores records, after those that have waited for free space. If the disk fails in another way, they are lost.
    pub(crate) fn keep(&mut self, records: &[R], now: WallTime) {
        let mut waiting = std::mem::take(&mut self.unwritten);
        let records = if waiting.is_empty() {
            records
        } else {
            waiting.extend_from_slice(records);
            waiting.as_slice()
        };
        if records.is_empty() {
            return;
        }
        if self.limits.bytes == 0 {
            self.complete_since = Some(now);
            return;
        }
        let mut rest = records;
        while !rest.is_empty() {
            // Old records are removed by the file, so no file may have most of them.
            let (part, later) = rest.split_at(count_within(rest, self.limits.file_bytes()).max(1));
            if let Err(error) = self.try_keep(part, now) {
                return self.fail(rest, &error, now);
            }
            rest = later;
        }
        self.failing = false;
    }

    fn fail(&mut self, records: &[R], error: &io::Error, now: WallTime) {
        // Logged only once until a write succeeds.
        if !std::mem::replace(&mut self.failing, true) {
            let directory = self.directory.display();
            tracing::warn!(%directory, %error, "cannot keep records of ended containers or Jobs");
        }
        if R::IS_DURABLE && error.kind() == io::ErrorKind::StorageFull {
            self.unwritten = records[..count_within(records, self.limits.bytes)].to_vec();
        }
        let lost = records.len() - self.unwritten.len();
        if lost > 0 {
            self.complete_since = Some(now);
        }
        if lost > 0 && R::IS_DURABLE {
            tracing::error!(lost, %error, "records of Jobs are lost");
        }
    }

    fn try_keep(&mut self, records: &[R], now: WallTime) -> io::Result<()> {
        self.disk.create_directory(&self.directory)?;
        let mut buffer = Vec::new();
        let positions: Vec<_> = records
            .iter()
            .map(|record| frame::encode(&mut buffer, 0, record))
            .collect();
        let more = buffer.len() as u64;
        if more > self.limits.bytes {
            return Err(io::Error::other("it is larger than the limit for all records"));
        }
        if R::IS_DURABLE {
            self.trim(more)?;
        }
        self.sweep(now, more);
        if R::GIVES_WAY && self.disk.space(&self.directory)?.free < FREE_BYTES_MIN + more {
            return Err(io::ErrorKind::StorageFull.into());
        }
        let limits = self.limits;
        let is_full = |file: &RecordFile| file.damaged || limits.is_full(&file.extent(), more, now);
        if self.files.back().is_none_or(is_full) {
            self.begin_file(now);
        }
        let Some(file) = self.files.back_mut() else {
            return Ok(());
        };
        let open = self.disk.open(&file.path, OpenMode::WriteOrCreate)?;
        let mut written = open.write_at(file.length, &buffer);
        if R::IS_DURABLE {
            written = written.and_then(|()| open.sync());
        }
        if R::IS_DURABLE && file.length == 0 {
            // The directory and its parent may be as new as the file.
            let mut directories = self.directory.ancestors().take(3);
            written = written.and_then(|()| directories.try_for_each(|path| self.disk.sync_directory(path)));
        }
        if let Err(error) = written {
            // Part of the data may have been written.
            file.damaged = open.set_length(file.length).is_err();
            return Err(error);
        }
        for (record, position) in records.iter().zip(positions) {
            let Some(mut position) = position else { continue };
            position.offset += file.length;
            file.records.push(StoredRecord::of(record, position));
        }
        file.length += more;
        Ok(())
    }

    fn begin_file(&mut self, now: WallTime) {
        let name = format!("{:010}-{}{}", self.next_number, now.timestamp(), R::SUFFIX);
        self.next_number += 1;
        self.files.push_back(RecordFile {
            path: self.directory.join(name),
            begun: now,
            length: 0,
            records: Vec::new(),
            damaged: false,
        });
    }

    /// Makes space for `more` bytes and a further file, at the cost of the second keys that have the most records.
    fn trim(&mut self, more: u64) -> io::Result<()> {
        if self.files.iter().map(|file| file.length).sum::<u64>() + more <= self.limits.bytes {
            return Ok(());
        }
        let mut sizes = BTreeMap::<u64, u64>::new();
        for record in self.files.iter().flat_map(|file| &file.records) {
            *sizes.entry(record.keys[1]).or_default() += u64::from(record.position.length);
        }
        let share = self.limits.share(sizes.values().copied().collect(), more);
        // One for each key, or they would fill the files in the end.
        let mut stand_ins = BTreeMap::<u64, R>::new();
        let mut shortened = Vec::new();
        for file in &mut self.files {
            let is_surplus = |record: &StoredRecord| {
                let size = sizes.entry(record.keys[1]).or_default();
                let is_surplus = *size > share;
                *size -= u64::from(record.position.length);
                is_surplus.then_some(record.position.offset)
            };
            let surplus: Vec<u64> = file.records.iter().filter_map(is_surplus).collect();
            if surplus.is_empty() {
                continue;
            }
            let mut records = file.read_all::<R>(&*self.disk)?;
            for record in surplus.iter().filter_map(|offset| records.remove(offset)) {
                let key = record.keys()[1];
                let removed: Vec<R> = stand_ins.remove(&key).into_iter().chain([record]).collect();
                stand_ins.extend(R::stand_in(&removed).map(|stand_in| (key, stand_in)));
            }
            shortened.push((file, surplus));
        }
        // The newest first, so that a stand-in is on the disk before its records go.
        for (file, surplus) in shortened.into_iter().rev() {
            file.remove_records(&*self.disk, &surplus, &mut stand_ins)?;
        }
        self.files
            .retain(|file| file.length > 0 || self.disk.remove(&file.path).is_err());
        Ok(())
    }

    /// Removes files that are too old, or too large together after `more` bytes.
    pub(crate) fn sweep(&mut self, now: WallTime, more: u64) {
        // If the free space is unknown, write until the disk refuses.
        let free = match self.disk.space(&self.directory) {
            Ok(space) if R::GIVES_WAY => space.free,
            Ok(_) | Err(_) => u64::MAX,
        };
        let extents: Vec<_> = self.files.iter().map(RecordFile::extent).collect();
        let surplus = self.limits.surplus(&extents, more, free, now);
        if surplus > 0 {
            let oldest = self.files.get(surplus).map_or(now, |file| file.begun);
            self.complete_since = self.complete_since.max(Some(oldest));
        }
        for file in self.files.drain(..surplus) {
            match self.disk.remove(&file.path) {
                Ok(()) => {}
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                Err(error) => {
                    tracing::warn!(path = %file.path.display(), %error, "cannot remove old records of ended containers or Jobs");
                }
            }
        }
    }

    /// Whether the index has a record with such keys.
    pub(crate) fn has(&self, is_wanted: impl Fn(&[u64; 2]) -> bool) -> bool {
        let written = self.files.iter().flat_map(|file| &file.records);
        written
            .map(|record| record.keys)
            .chain(self.unwritten.iter().map(R::keys))
            .any(|keys| is_wanted(&keys))
    }

    /// Reads the records that have such keys, the newest first, until `take` breaks off.
    pub(crate) fn read_newest(
        &self,
        is_wanted: impl Fn(&[u64; 2]) -> bool,
        mut take: impl FnMut(R) -> ControlFlow<()>,
    ) {
        for record in self.unwritten.iter().rev() {
            if is_wanted(&record.keys()) && take(record.clone()).is_break() {
                return;
            }
        }
        for file in self.files.iter().rev() {
            let mut open = None;
            let wanted = file.records.iter().rev().filter(|record| is_wanted(&record.keys));
            for stored in wanted {
                let record = match self.read(file, &mut open, stored.position) {
                    Ok(record) => record,
                    Err(error) => {
                        tracing::warn!(path = %file.path.display(), %error, "cannot read the record of an ended container or Job");
                        continue;
                    }
                };
                if take(record).is_break() {
                    return;
                }
            }
        }
    }

    /// Reads a record. Opens the file unless it is `open`, and leaves it there for the next record.
    fn read(
        &self,
        file: &RecordFile,
        open: &mut Option<Box<dyn DiskFile>>,
        position: RecordPosition,
    ) -> io::Result<R> {
        let mut bytes = vec![0; position.length as usize];
        let content = match open.take() {
            Some(content) => content,
            None => self.disk.open(&file.path, OpenMode::Read)?,
        };
        let read = read_fully(&*content, position.offset, &mut bytes);
        *open = Some(content);
        read?;
        let decoded = frame::decode(&bytes.into());
        decoded
            .map(|(record, _)| record)
            .map_err(|_| io::Error::other("it is damaged"))
    }
}

/// How many of the first records fit into this many bytes.
fn count_within(records: &[impl Message], bytes_max: u64) -> usize {
    let mut bytes = 0;
    let fitting = records.iter().take_while(|record| {
        bytes += record.encoded_len() as u64;
        bytes <= bytes_max
    });
    fitting.count()
}

fn parse_name(name: &str, suffix: &str) -> Option<(u64, WallTime)> {
    let (number, begun) = name.strip_suffix(suffix)?.split_once('-')?;
    let begun = WallTime::from_timestamp(begun.parse().ok()?, 0)?;
    Some((number.parse().ok()?, begun))
}
