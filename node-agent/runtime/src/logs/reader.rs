//! Reads the log files of a run: the rotated one and the current one, and on request what is added until the run ends.
//! Reads are short and mostly come from the page cache, so they need no worker.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use bosun_host::{Disk, DiskFile, OpenMode};
use bytes::Bytes;
use tokio::sync::{mpsc, watch};
use tokio::time::sleep;

use super::filter::{LogFilter, LogRecord, TIME_BYTES};
use super::rotation::{FileId, dropped_before, file_id};
use super::writer::LogProgress;
use super::{CHUNKS_MAX, FILE_BYTES_MAX, LogRequest, LogStream, cut_path, rotated_path};
use crate::error::StreamError;
use crate::logs::early_output::EarlyOutput;

/// How much is read and sent at once, in bytes.
const CHUNK_BYTES: usize = 32 << 10;
/// The pause between two checks whether a container engine has written more.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The reason of a gap that rotation has left.
const ROTATED: &str = "the node keeps only the last 10 to 20 MiB of a run";

/// How a reader learns whether more output may come.
pub(crate) enum Follow {
    /// From a writer in this process, which reports each change.
    Notified(watch::Receiver<LogProgress>),
    /// By looking at the file, as long as the run is in progress: a container engine writes it, or the process has just exited.
    Polled(Box<dyn Fn() -> bool + Send + Sync>),
}

/// Reads the output in the log file at `path`. Without `follow`, the run has ended.
pub(crate) fn read(
    disk: &Arc<dyn Disk>,
    path: PathBuf,
    follow: Option<Follow>,
    request: &LogRequest,
) -> LogStream {
    let (sender, chunks) = mpsc::channel(CHUNKS_MAX);
    let mut reader = FileReader {
        disk: Arc::clone(disk),
        path,
        follow,
        filter: LogFilter::new(request),
        sender,
    };
    let (tail_lines, is_followed) = (request.tail_lines, request.follow);
    bosun_host::spawn(async move {
        if let Err(error) = reader.send_all(tail_lines, is_followed).await {
            let error = StreamError::LogFile(reader.path, error);
            // The client may have disconnected.
            drop(reader.sender.send(Err(error)).await);
        }
    });
    chunks
}

/// What a container engine adds to a log file, for a client that is being attached to the container.
pub(crate) struct AddedOutput {
    file: LogFile,
    line_end: &'static [u8],
}

impl AddedOutput {
    /// Begins at the present end of the log file at `path`.
    pub(crate) fn from_now(disk: &dyn Disk, path: &Path, tty: bool) -> io::Result<Self> {
        let mut file = LogFile::open(disk, path)?;
        file.offset = file.length()?;
        Ok(Self {
            file,
            line_end: line_end(tty),
        })
    }

    /// The same, and everything that was written before.
    pub(crate) fn with_earlier(disk: &dyn Disk, path: &Path, tty: bool) -> io::Result<(EarlyOutput, Self)> {
        let mut rotated = LogFile::open(disk, &rotated_path(path))?;
        let file = LogFile::open(disk, path)?;
        let mut added = Self {
            file,
            line_end: line_end(tty),
        };
        let mut early = EarlyOutput::default();
        // A container that writes without a pause would otherwise never be caught up with.
        added.file.end = added.file.length()?;
        rotated.read_into(&mut early, added.line_end)?;
        added.read_into(&mut early)?;
        added.file.end = u64::MAX;
        Ok((early, added))
    }

    /// Appends the lines that were added since the last call.
    pub(crate) fn read_into(&mut self, early: &mut EarlyOutput) -> io::Result<()> {
        self.file.read_into(early, self.line_end)
    }
}

/// Engines leave out the end of a line from their logs. A terminal needs a carriage return there.
fn line_end(tty: bool) -> &'static [u8] {
    if tty { b"\r\n" } else { b"\n" }
}

struct FileReader {
    disk: Arc<dyn Disk>,
    path: PathBuf,
    follow: Option<Follow>,
    filter: LogFilter,
    sender: mpsc::Sender<Result<Bytes, StreamError>>,
}

/// Whether to continue.
#[derive(PartialEq, Eq)]
enum Reading {
    Unfinished,
    /// Everything wanted was sent, or the client has disconnected.
    Finished,
}

/// The files of a run at one moment.
struct LogFiles {
    /// The last file that rotation has dropped.
    dropped: Option<FileId>,
    older: LogFile,
    newest: LogFile,
}

impl FileReader {
    async fn send_all(&mut self, tail_lines: Option<u64>, is_followed: bool) -> io::Result<()> {
        let is_followed = is_followed && !self.has_ended();
        let mut files = self.open_files()?;
        let mut wants_beginning = true;
        if let Some(tail) = tail_lines {
            let lines = self.count_lines([&mut files.older, &mut files.newest])?;
            self.filter.skip(lines.saturating_sub(tail));
            wants_beginning = lines < tail;
        }
        if files.dropped.is_some() && wants_beginning {
            self.filter.note_gap(ROTATED);
        }
        if self.send(&mut files.older).await? == Reading::Finished {
            return Ok(());
        }
        // An open file keeps its room on the disk.
        drop(files.older);
        if self.send(&mut files.newest).await? == Reading::Finished
            || (is_followed && self.send_added(files.newest).await? == Reading::Finished)
        {
            return Ok(());
        }
        if self.disk.open(&cut_path(&self.path), OpenMode::Read).is_ok() {
            let mut mark = Vec::new();
            self.filter
                .mark_gap("the node could not write the last lines to its disk", &mut mark);
            // The client may have disconnected.
            drop(self.sender.send(Ok(mark.into())).await);
        }
        Ok(())
    }

    /// Sends what is added to `current` and to later files, until the run ends.
    async fn send_added(&mut self, mut current: LogFile) -> io::Result<Reading> {
        loop {
            // Asked before reading, so that everything that was written before the end is read.
            let has_ended = self.has_ended();
            let later = self.files_after(&current)?;
            if later.is_some() && !has_ended && matches!(self.follow, Some(Follow::Polled(_))) {
                // An engine creates the new file before it has written its last lines to the old one.
                sleep(POLL_INTERVAL).await;
            }
            current.end = u64::MAX;
            if self.send(&mut current).await? == Reading::Finished {
                return Ok(Reading::Finished);
            }
            if let Some(mut later) = later {
                if later.newest.file.is_none() {
                    return Err(io::Error::other("it was removed before it was read to its end"));
                }
                // The log may have been rotated more than once while the client was slow.
                let is_next = current.file.is_some() && later.older.id() == current.id();
                if !is_next && later.dropped.is_some() && later.dropped != current.id() {
                    self.filter.note_gap(ROTATED);
                }
                if !is_next && self.send(&mut later.older).await? == Reading::Finished {
                    return Ok(Reading::Finished);
                }
                current = later.newest;
            } else if has_ended {
                return Ok(Reading::Unfinished);
            } else if self.wait().await == Reading::Finished {
                return Ok(Reading::Finished);
            }
        }
    }

    /// The present files, if `current` is no longer the newest one. They are absent if they were removed.
    fn files_after(&self, current: &LogFile) -> io::Result<Option<LogFiles>> {
        let length = current.length()?;
        let lacks_id = current.file.is_some() && length < TIME_BYTES as u64;
        if lacks_id || !current.is_replaced_at(&*self.disk, &self.path) {
            return Ok(None);
        }
        let files = self.open_files()?;
        // A shorter file was not rotated, so it was the last one.
        let may_go_on = files.newest.file.is_some() || length > FILE_BYTES_MAX / 10 * 7;
        Ok((may_go_on && files.newest.id() != current.id()).then_some(files))
    }

    /// Whether the run writes nothing more.
    fn has_ended(&mut self) -> bool {
        match &mut self.follow {
            Some(Follow::Notified(progress)) => progress.borrow_and_update().closed,
            Some(Follow::Polled(runs)) => !runs(),
            None => true,
        }
    }

    /// Waits until there may be more output.
    async fn wait(&mut self) -> Reading {
        let changed = async {
            match &mut self.follow {
                Some(Follow::Notified(progress)) => progress.changed().await.is_ok(),
                Some(Follow::Polled(_)) => {
                    sleep(POLL_INTERVAL).await;
                    true
                }
                None => false,
            }
        };
        let has_writer = tokio::select! {
            has_writer = changed => has_writer,
            () = self.sender.closed() => return Reading::Finished,
        };
        if !has_writer {
            // It has gone without a word. Its last output is still to be read.
            self.follow = None;
        }
        Reading::Unfinished
    }

    /// The rotated file and the current one, with what is in them now: a container that writes without a pause would
    /// otherwise never be caught up with.
    fn open_files(&self) -> io::Result<LogFiles> {
        let (disk, rotated) = (&*self.disk, rotated_path(&self.path));
        loop {
            let mut older = LogFile::open(disk, &rotated)?;
            let mut newest = LogFile::open(disk, &self.path)?;
            let dropped = older.id().map(|id| dropped_before(disk, &self.path, id));
            let dropped = dropped.transpose()?.flatten();
            // Otherwise the log was rotated in between.
            if !older.is_replaced_at(disk, &rotated) {
                if newest.file.is_none() {
                    // An engine writes to the rotated file until it has created the next one.
                    std::mem::swap(&mut older, &mut newest);
                }
                newest.end = newest.length()?;
                return Ok(LogFiles {
                    dropped,
                    older,
                    newest,
                });
            }
        }
    }

    /// Sends the rest of the file.
    async fn send(&mut self, file: &mut LogFile) -> io::Result<Reading> {
        loop {
            let mut out = Vec::new();
            let more = file.read(|record| self.filter.take(record, &mut out))?;
            if !out.is_empty() && self.sender.send(Ok(out.into())).await.is_err() {
                return Ok(Reading::Finished);
            }
            if self.filter.is_full() {
                return Ok(Reading::Finished);
            }
            if !more {
                return Ok(Reading::Unfinished);
            }
        }
    }

    /// The number of lines in the files. Leaves both at their beginning.
    fn count_lines(&self, files: [&mut LogFile; 2]) -> io::Result<u64> {
        let mut lines = 0;
        let mut inside_line = false;
        for file in files {
            while file.read(|record| {
                if self.filter.is_recent(record) {
                    inside_line = record.is_partial;
                    lines += u64::from(!inside_line);
                }
            })? {}
            file.offset = 0;
            file.carry.clear();
        }
        Ok(lines + u64::from(inside_line))
    }
}

/// An open log file and how far it was read.
struct LogFile {
    /// Absent if it does not exist.
    file: Option<Box<dyn DiskFile>>,
    offset: u64,
    /// Nothing is read from here on.
    end: u64,
    /// The start of a record whose end was not written yet.
    carry: Vec<u8>,
}

impl LogFile {
    fn open(disk: &dyn Disk, path: &Path) -> io::Result<Self> {
        let file = match disk.open(path, OpenMode::Read) {
            Ok(file) => Some(file),
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            Err(error) => return Err(error),
        };
        Ok(Self {
            file,
            offset: 0,
            end: u64::MAX,
            carry: Vec::new(),
        })
    }

    /// The length of the file; 0 if it does not exist.
    fn length(&self) -> io::Result<u64> {
        match &self.file {
            Some(file) => file.length(),
            None => Ok(0),
        }
    }

    /// Appends the rest of the file to `early`.
    fn read_into(&mut self, early: &mut EarlyOutput, line_end: &[u8]) -> io::Result<()> {
        while self.read(|record| {
            early.push(record.stream, record.text);
            if !record.is_partial {
                early.push(record.stream, line_end);
            }
        })? {}
        Ok(())
    }

    /// Whether another file is at `path` by now.
    fn is_replaced_at(&self, disk: &dyn Disk, path: &Path) -> bool {
        self.id() != Self::open(disk, path).ok().and_then(|present| present.id())
    }

    fn id(&self) -> Option<FileId> {
        self.file.as_ref().map(|file| file_id(&**file))
    }

    /// Reads a chunk and passes on its whole records. False at the end of the file.
    fn read(&mut self, mut take: impl FnMut(&LogRecord<'_>)) -> io::Result<bool> {
        let Some(file) = &self.file else {
            return Ok(false);
        };
        let kept = self.carry.len();
        let left = usize::try_from(self.end - self.offset).unwrap_or(usize::MAX);
        self.carry.resize(kept + left.min(CHUNK_BYTES), 0);
        let count = file.read_at(self.offset, &mut self.carry[kept..])?;
        self.carry.truncate(kept + count);
        self.offset += count as u64;
        let mut start = 0;
        while let Some(length) = self.carry[start..].iter().position(|byte| *byte == b'\n') {
            if let Some(record) = LogRecord::parse(&self.carry[start..start + length]) {
                take(&record);
            }
            start += length + 1;
        }
        self.carry.drain(..start);
        if self.carry.is_empty() {
            self.carry = Vec::new();
        }
        Ok(count > 0)
    }
}
