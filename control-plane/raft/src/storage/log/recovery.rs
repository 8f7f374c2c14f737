//! Reading the log back at start: what each record says, where the log ends, and whether damage at its end is a write
//! that a crash tore (cut it) or the rotting of something once durable (refuse to start).

use std::io;
use std::path::Path;
use std::sync::Arc;

use bosun_host::{Disk, DiskFile, OpenMode, read_fully};
use bosun_proto::log::log_record::Record;
use bosun_proto::log::{Checkpoint, LogRecord};

use super::contents::{Contents, EntryPosition, Gap};
use super::durable_end;
use super::format::{ALIGNMENT, HEAD_BYTES, Head, HeadError, decode_record};
use super::segment::{self, Segment};
use crate::messages::{log_id_from_wire, required, vote_from_wire};
use crate::storage::damage::damage;
use crate::storage::encryption::data_key_of;

/// What was found.
pub(super) struct Recovered {
    pub(super) contents: Contents,
    /// What the head of the next segment has to repeat.
    pub(super) checkpoint: Checkpoint,
    /// The segment to go on writing to; `None` if there is no log yet.
    pub(super) active: Option<Segment>,
    /// The log was once durable up to this position, or further.
    durable_end: u64,
}

/// Reads the log in `directory`, and leaves it so that its end may be written on: what a crash left half done is gone,
/// and all that was found is durable.
pub(super) fn recover(disk: &dyn Disk, directory: &Path, contents: Contents) -> io::Result<Recovered> {
    let bases = segment::bases(&disk.list(directory)?);
    let mut recovered = Recovered {
        contents,
        checkpoint: Checkpoint::default(),
        active: None,
        durable_end: durable_end::read(disk, directory),
    };
    // One buffer for all segments. With a new one for each, the memory would not go back to the system.
    let mut bytes = Vec::new();
    for (number, base) in bases.iter().enumerate() {
        let path = segment::path(directory, *base);
        if let Some(before) = &recovered.active
            && before.position() != *base
        {
            return Err(corrupt(&path, "does not begin where the one before it ends"));
        }
        let file: Arc<dyn DiskFile> = disk.open(&path, OpenMode::Write)?.into();
        let is_last = number + 1 == bases.len();
        let active = recovered.read_segment(&path, file, *base, is_last, &mut bytes)?;
        recovered.active = Some(active);
    }
    recovered.check(directory)?;
    Ok(recovered)
}

impl Recovered {
    fn read_segment(
        &mut self,
        path: &Path,
        file: Arc<dyn DiskFile>,
        base: u64,
        is_last: bool,
        bytes: &mut Vec<u8>,
    ) -> io::Result<Segment> {
        read_whole(&*file, bytes)?;
        let head = Head::decode(bytes).map_err(|error| head_refusal(path, error))?;
        if head.base != base {
            return Err(corrupt(path, "holds another segment than its name says"));
        }
        if head.length > bytes.len() as u64 {
            return Err(corrupt(path, "is shorter than it was made"));
        }
        let mut offset = HEAD_BYTES;
        while let Some((record, size)) = decode_record(&bytes[offset..], base + offset as u64) {
            let is_first = offset == HEAD_BYTES;
            if is_first != matches!(record.record, Some(Record::Checkpoint(_))) {
                return Err(corrupt(path, "has a checkpoint in the wrong place"));
            }
            let length = u32::try_from(size).map_err(io::Error::other)?;
            self.replay(
                path,
                record,
                EntryPosition {
                    segment: base,
                    offset: offset as u64,
                    length,
                },
            )?;
            offset += size;
        }
        if offset == HEAD_BYTES {
            return Err(corrupt(path, "has lost its first record"));
        }
        if is_last && base + (offset as u64) < self.durable_end {
            let what = format!(
                "ends {} bytes earlier than the file `{}` beside it says",
                self.durable_end - base - offset as u64,
                durable_end::FILE_NAME
            );
            return Err(corrupt(path, &what));
        }
        if !is_zero(&bytes[offset..]) {
            if !is_last {
                return Err(corrupt(path, "is damaged before its end"));
            }
            cut_torn_end(path, &*file, bytes, base, offset)?;
        }
        if is_last {
            rewrite_end(&*file, &bytes[..offset], self.durable_end.saturating_sub(base))?;
        }
        // What was found may still be in the kernel's memory only; from here on it counts as durable.
        file.sync()?;
        self.contents.segments.insert(base, Arc::clone(&file));
        self.contents.end = base + offset as u64;
        Ok(Segment {
            head,
            file,
            end: offset as u64,
        })
    }

    fn replay(&mut self, path: &Path, record: LogRecord, place: EntryPosition) -> io::Result<()> {
        match required(record.record, "a log record without content")? {
            Record::Entry(entry) => {
                if let Some(data_key) = data_key_of(&entry) {
                    self.contents.note_data_key(place.segment, data_key);
                }
                let log_id = log_id_from_wire(&required(entry.log_id, "an entry without log id")?);
                self.contents
                    .recover(log_id, place)
                    .map_err(|gap| missing_entries(path, gap))?;
            }
            Record::Vote(vote) => {
                self.contents.vote = Some(vote_from_wire(&vote));
                self.checkpoint.vote = Some(vote);
            }
            Record::Truncate(truncate) => {
                self.contents
                    .truncate_after(truncate.last_kept.as_ref().map(log_id_from_wire));
            }
            Record::Purge(purged) => {
                self.contents.purge(log_id_from_wire(&purged));
                self.checkpoint.purged = Some(purged);
            }
            Record::Committed(committed) => {
                self.contents.committed = Some(log_id_from_wire(&committed));
                self.checkpoint.committed = Some(committed);
            }
            Record::Checkpoint(checkpoint) => {
                self.contents.vote = checkpoint.vote.as_ref().map(vote_from_wire);
                self.contents.committed = checkpoint.committed.as_ref().map(log_id_from_wire);
                if let Some(purged) = &checkpoint.purged {
                    self.contents.purge(log_id_from_wire(purged));
                }
                self.checkpoint = checkpoint;
            }
        }
        Ok(())
    }

    /// The first entry must be the one after the last purged; whether anything is missing before it can be told only
    /// now, since the purge may be recorded behind entries that it covers.
    fn check(&self, directory: &Path) -> io::Result<()> {
        let expected = self.contents.purged.map_or(0, |purged| purged.index + 1);
        let found = self.contents.first_index();
        if found > expected {
            return Err(missing_entries(directory, Gap { expected, found }));
        }
        Ok(())
    }
}

fn read_whole(file: &dyn DiskFile, bytes: &mut Vec<u8>) -> io::Result<()> {
    let length = usize::try_from(file.length()?).map_err(io::Error::other)?;
    if bytes.len() < length {
        *bytes = vec![0; length];
    }
    bytes.truncate(length);
    let filled = read_fully(file, 0, bytes)?;
    bytes.truncate(filled);
    Ok(())
}

/// Writes the bytes after `durable_length` again. After a failed sync, Linux may keep unwritten pages in its cache and mark them as
/// clean, so another sync alone would skip them.
fn rewrite_end(file: &dyn DiskFile, bytes: &[u8], durable_length: u64) -> io::Result<()> {
    let start = usize::try_from(durable_length).map_err(io::Error::other)?;
    if start < bytes.len() {
        file.write_at(durable_length, &bytes[start..])?;
    }
    Ok(())
}

/// Compares blocks, because the unused part of a segment has many megabytes.
fn is_zero(bytes: &[u8]) -> bool {
    static ZEROS: [u8; 4096] = [0; 4096];
    bytes.chunks(ZEROS.len()).all(|block| ZEROS.starts_with(block))
}

/// Clears what lies behind the last whole record, unless a later record proves that it was once durable.
fn cut_torn_end(path: &Path, file: &dyn DiskFile, bytes: &[u8], base: u64, end: usize) -> io::Result<()> {
    let mut offset = end;
    while offset < bytes.len() {
        let Some((record, size)) = decode_record(&bytes[offset..], base + offset as u64) else {
            offset += ALIGNMENT;
            continue;
        };
        if record.synced_to > base + end as u64 {
            return Err(corrupt(path, "is damaged below what was once durable"));
        }
        offset += size;
    }
    let dirty = bytes
        .iter()
        .rposition(|byte| *byte != 0)
        .map_or(end, |last| last + 1);
    tracing::warn!(segment = %path.display(), bytes = dirty - end, "cut a half-written end off the log");
    file.write_at(end as u64, &vec![0; dirty - end])
}

fn head_refusal(path: &Path, error: HeadError) -> io::Error {
    let directory = path.parent().unwrap_or(path).display();
    match error {
        HeadError::Damaged => corrupt(path, "has a damaged head, or is no log segment"),
        HeadError::OtherVersion(version) => io::Error::new(
            io::ErrorKind::InvalidData,
            format!(
                "the log in {directory} has format version {version}, and this bosun reads version {}: start the \
                 bosun that wrote it, or move the directory away to begin with an empty one",
                super::format::FORMAT_VERSION
            ),
        ),
    }
}

fn missing_entries(path: &Path, gap: Gap) -> io::Error {
    corrupt(
        path,
        &format!(
            "continues with entry {} where {} is expected",
            gap.found, gap.expected
        ),
    )
}

/// Refusing is the only honest answer: to drop something that was acknowledged would break the promise given for it.
fn corrupt(path: &Path, what: &str) -> io::Error {
    damage(format!(
        "log {} {what}: data that was once safe is damaged",
        path.display()
    ))
}

#[cfg(test)]
mod tests {
    use bosun_host_testing::SimulatedDisk;

    use super::*;

    #[test]
    fn only_the_bytes_after_the_durable_ones_are_written_again() {
        let (disk, path) = (SimulatedDisk::new(), Path::new("/log/segment"));
        disk.create_directory(Path::new("/log")).unwrap();
        let file = disk.open(path, OpenMode::WriteOrCreate).unwrap();
        for (durable_length, expected) in [(0, b"abcd-"), (3, b"---d-"), (4, b"-----")] {
            file.write_at(0, b"-----").unwrap();
            rewrite_end(&*file, b"abcd", durable_length).unwrap();
            assert_eq!(disk.read(path).unwrap(), expected);
        }
    }
}
