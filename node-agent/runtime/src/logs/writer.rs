//! Writes the output of one run to its log file, in the format that [`super::filter`] describes, and rotates the file.
//! Tells readers when there is more.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bosun_host::{Disk, DiskFile, OpenMode, WallTime};
use bosun_proto::output_gap::END_IS_LOST;
use tokio::sync::watch;

use super::filter::{Stream, TIME_BYTES, text_of};
use super::{FILE_BYTES_MAX, all_paths, cut_path, rotate, run_path};
use crate::container::ContainerId;

/// Bytes before the text of a record: the time, the stream, the tag, and a blank after each.
const RECORD_PREFIX: usize = TIME_BYTES + 10;
/// A longer line is split into partial records, in bytes.
const TEXT_MAX: usize = 16 << 10;

/// The state of the output. Readers that follow wait for it to change.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct LogProgress {
    /// Length of the current file.
    pub(crate) length: u64,
    /// How often the file was rotated.
    pub(crate) rotations: u32,
    /// The run is over and nothing more comes.
    pub(crate) closed: bool,
}

/// Writes the output of one run. The file is created with the first line, so that a silent container needs none.
pub(crate) struct LogWriter {
    disk: Arc<dyn Disk>,
    path: PathBuf,
    file: Option<Box<dyn DiskFile>>,
    /// What stdout and stderr wrote since their last newline.
    unfinished: [Vec<u8>; 2],
    progress: watch::Sender<LogProgress>,
    /// Output that could not be written since the last successful write.
    lost: Option<Lost>,
    file_bytes_max: u64,
}

/// Output that is lost, for example while the disk is full.
#[derive(Default)]
struct Lost {
    lines: usize,
    /// The reason, shown to users.
    why: String,
}

/// A summary of the output of an ended run.
pub(crate) struct LogSummary {
    /// It has written nothing at all.
    pub(crate) silent: bool,
    /// What is missing at its end, as a sentence for users.
    pub(crate) missing: Option<String>,
}

impl LogWriter {
    pub(crate) fn new(disk: Arc<dyn Disk>, root: &Path, id: &ContainerId) -> Self {
        let mut writer = Self {
            disk,
            path: run_path(root, id),
            file: None,
            unfinished: [Vec::new(), Vec::new()],
            progress: watch::Sender::default(),
            lost: None,
            file_bytes_max: FILE_BYTES_MAX,
        };
        if id.run > 0 {
            // Readers find the latest run by the file names, so each run of a restarted container leaves a file.
            writer.forget_older_runs(root, id);
            if let Err(error) = writer.try_write(&[]) {
                writer.lose(&[], &error);
            }
        }
        writer
    }

    /// For readers that follow.
    pub(crate) fn progress(&self) -> watch::Receiver<LogProgress> {
        self.progress.subscribe()
    }

    /// Appends what a stream wrote at `now`.
    pub(crate) fn append(&mut self, stream: Stream, bytes: &[u8], now: WallTime) {
        let mut records = Vec::with_capacity(bytes.len() + RECORD_PREFIX * 4);
        let prefix = prefix(stream, now);
        let unfinished = &mut self.unfinished[stream as usize];
        for piece in bytes.split_inclusive(|byte| *byte == b'\n') {
            let (text, ends) = match piece.strip_suffix(b"\n") {
                Some(text) => (text, true),
                None => (piece, false),
            };
            let mut text = text;
            while unfinished.len() + text.len() > TEXT_MAX {
                let (head, rest) = text.split_at(TEXT_MAX - unfinished.len());
                push_record(&mut records, &prefix, b'P', &[unfinished, head]);
                unfinished.clear();
                text = rest;
            }
            if ends {
                push_record(&mut records, &prefix, b'F', &[unfinished, text]);
                unfinished.clear();
            } else {
                unfinished.extend_from_slice(text);
            }
        }
        if !records.is_empty() {
            self.write(records, now);
        }
    }

    /// Ends the output: writes unfinished lines and notifies readers.
    pub(crate) fn close(mut self, now: WallTime) -> LogSummary {
        for stream in [Stream::Stdout, Stream::Stderr] {
            let rest = std::mem::take(&mut self.unfinished[stream as usize]);
            if !rest.is_empty() {
                let mut record = Vec::with_capacity(RECORD_PREFIX + rest.len() + 1);
                push_record(&mut record, &prefix(stream, now), b'P', &[&rest]);
                self.write(record, now);
            }
        }
        let missing = self.lost.as_ref().filter(|lost| lost.lines > 0);
        if missing.is_some() {
            // If even this fails, the status of the container still reports the loss.
            drop(self.disk.open(&cut_path(&self.path), OpenMode::WriteOrCreate));
        }
        self.progress.send_modify(|progress| progress.closed = true);
        let progress = *self.progress.borrow();
        LogSummary {
            silent: progress.length == 0 && progress.rotations == 0 && self.lost.is_none(),
            missing: missing.map(|lost| format!("the last {} {END_IS_LOST}: {}", lost.lines, lost.why)),
        }
    }

    /// A container must not block because its output cannot be stored. Instead, the output marks the gap.
    fn write(&mut self, records: Vec<u8>, now: WallTime) {
        let mut mark = Vec::new();
        if let Some(lost) = self.lost.as_ref().filter(|lost| lost.lines > 0) {
            let text = format!("{} lines of output are lost: {}", lost.lines, lost.why);
            push_record(&mut mark, &prefix(Stream::Stderr, now), b'G', &[text.as_bytes()]);
        }
        let length = mark.len();
        let whole = if mark.is_empty() {
            records
        } else {
            [mark, records].concat()
        };
        match self.try_write(&whole) {
            Ok(()) => self.lost = None,
            Err(error) => self.lose(&whole[length..], &error),
        }
    }

    fn lose(&mut self, records: &[u8], error: &io::Error) {
        // Logged once per problem.
        if self.lost.is_none() {
            tracing::warn!(path = %self.path.display(), %error, "cannot write the output of a container; it is lost");
        }
        let lost = self.lost.get_or_insert_default();
        lost.lines += records.split_inclusive(|byte| *byte == b'\n').count();
        lost.why = error.to_string();
    }

    fn try_write(&mut self, records: &[u8]) -> io::Result<()> {
        let mut length = self.progress.borrow().length;
        if length > 0 && length + records.len() as u64 > self.file_bytes_max {
            self.file = None;
            rotate(&*self.disk, &self.path)?;
            length = 0;
            // Noted at once: the write below may fail, and the next one must not rotate again.
            self.progress.send_modify(|progress| {
                progress.length = 0;
                progress.rotations += 1;
            });
        }
        let file = if let Some(file) = &self.file {
            file
        } else {
            if let Some(directory) = self.path.parent() {
                self.disk.create_directory(directory)?;
            }
            self.file
                .insert(self.disk.open(&self.path, OpenMode::WriteOrCreate)?)
        };
        if length == 0 && records.is_empty() {
            return Ok(());
        }
        file.write_at(length, records)?;
        self.progress.send_modify(|progress| {
            progress.length = length + records.len() as u64;
        });
        Ok(())
    }

    /// Keeps the previous run, for `--previous`, and removes older ones.
    fn forget_older_runs(&self, root: &Path, id: &ContainerId) {
        let Some(run) = id.run.checked_sub(2) else {
            return;
        };
        let old = run_path(root, &ContainerId { run, ..id.clone() });
        for path in all_paths(old) {
            match self.disk.remove(&path) {
                Ok(()) => {}
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                Err(error) => tracing::warn!(path = %path.display(), %error, "old output cannot be removed"),
            }
        }
    }
}

fn prefix(stream: Stream, now: WallTime) -> String {
    let name = match stream {
        Stream::Stdout => "stdout",
        Stream::Stderr => "stderr",
    };
    format!("{} {name} ", text_of(now))
}

fn push_record(records: &mut Vec<u8>, prefix: &str, flag: u8, text: &[&[u8]]) {
    debug_assert_eq!(prefix.len() + 2, RECORD_PREFIX, "the tag and a blank follow");
    records.extend_from_slice(prefix.as_bytes());
    records.extend_from_slice(&[flag, b' ']);
    for piece in text {
        records.extend_from_slice(piece);
    }
    records.push(b'\n');
}

#[cfg(test)]
impl LogWriter {
    pub(crate) fn with_file_bytes_max(mut self, bytes: u64) -> Self {
        self.file_bytes_max = bytes;
        self
    }
}
