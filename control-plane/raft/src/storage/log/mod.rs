//! The raft log on disk: segments of framed, checksummed records on the [`bosun_host::Disk`].
//!
//! Owns vote, entries, purge and commit marks of one server, and nothing of what they mean. An entry can be read as
//! soon as `append` returns, and is reported when it is durable. docs/design/log-format.md describes the bytes and the rules.

#[cfg(feature = "testing")]
mod any_records;
mod contents;
mod durable_end;
mod format;
mod recovery;
mod segment;
mod storage;
#[cfg(test)]
mod tests;
mod writer;

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};
use std::slice;
use std::sync::Arc;

use bosun_host::{Disk, Host, read_fully};
use bosun_proto::log::log_record::Record;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::{mpsc, oneshot, watch};

#[cfg(feature = "testing")]
pub use self::any_records::recovered;
use self::contents::{Contents, Stored};
pub(crate) use self::format::RECORD_BYTES_MAX;
use self::writer::{Request, Writer};
use super::sync_times::SyncTimes;
use crate::messages::{entry_from_wire, entry_to_wire, log_id_to_wire, required, vote_to_wire};
use crate::types::{Entry, LogId, Membership, Payload, Vote};

/// Requests that may wait for the writer; more hold up the sender.
const REQUESTS_WAITING_MAX: usize = 4096;

/// The log. Clones are readers of and writers to the same one.
#[derive(Clone)]
pub(crate) struct Log {
    host: Host,
    shared: Arc<Shared>,
    requests: mpsc::Sender<Request>,
}

struct Shared {
    contents: Mutex<Contents>,
    /// Why the disk cannot be written to, once that has happened.
    failure: watch::Sender<Option<String>>,
    sync_times: SyncTimes,
}

impl Shared {
    fn lock(&self) -> MutexGuard<'_, Contents> {
        self.contents.lock()
    }
}

/// How large the parts of a log are.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LogLimits {
    /// Size of a segment's file.
    pub(crate) segment_bytes: u64,
    /// Latest entries kept in memory.
    pub(crate) cache_bytes: usize,
}

/// Which entries are in the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LogExtent {
    /// The last entry that is gone.
    pub(crate) purged: Option<LogId>,
    /// The last entry.
    pub(crate) last: Option<LogId>,
}

impl Log {
    /// Reads the log in `directory`, which must exist, or begins one there.
    pub(crate) async fn open(host: Host, directory: PathBuf, limits: LogLimits) -> io::Result<Self> {
        let workers = Arc::clone(&host.workers);
        let opening = host.clone();
        let (shared, writer) = workers
            .run("log-open", move || open_blocking(opening, directory, limits))
            .await??;
        let (requests, inbox) = mpsc::channel(REQUESTS_WAITING_MAX);
        host.workers.spawn("log-writer", Box::pin(writer.run(inbox)))?;
        Ok(Self {
            host,
            shared,
            requests,
        })
    }

    /// Whether a log was ever begun in `directory`.
    pub(crate) fn exists(host: &Host, directory: &Path) -> io::Result<bool> {
        Ok(!segment::bases(&host.disk.list(directory)?).is_empty())
    }

    /// Tells why the disk failed, once it has.
    pub(crate) fn failure(&self) -> watch::Receiver<Option<String>> {
        self.shared.failure.subscribe()
    }

    /// Makes everything durable and ends the writer; later writes fail.
    pub(crate) async fn close(&self) {
        let (sender, receiver) = oneshot::channel();
        // If the writer has ended already, there is nothing left to do.
        if self.requests.send(Request::Close(sender)).await.is_ok() {
            drop(receiver.await);
        }
    }

    /// Which entries are in the log now.
    pub(crate) fn extent(&self) -> LogExtent {
        let contents = self.shared.lock();
        LogExtent {
            purged: contents.purged,
            last: contents.last_log_id(),
        }
    }

    /// The vote that is on the disk. Only the mark that its candidate has won may not be durable yet.
    pub(crate) fn vote(&self) -> Option<Vote> {
        self.shared.lock().vote
    }

    /// How long the disk takes.
    pub(crate) fn sync_times(&self) -> &SyncTimes {
        &self.shared.sync_times
    }

    /// The first of these entries, which the leader with this vote has in its log, that contradicts what this log knows to be committed.
    pub(crate) fn contradiction(
        &self,
        leader: &Vote,
        entries: impl IntoIterator<Item = LogId>,
    ) -> Option<LogId> {
        self.shared.lock().contradiction(leader, entries)
    }

    /// The first entry of each of the latest leaders, purged ones included as far as they are known.
    pub(crate) fn leader_changes(&self) -> Vec<LogId> {
        self.shared.lock().leader_changes()
    }

    /// Bytes of the log from the entry with this index on.
    pub(crate) fn bytes_from(&self, index: u64) -> u64 {
        self.shared.lock().bytes_from(index)
    }

    /// The data keys of all entries on disk, purged ones included; 0 stands for plain text.
    pub(crate) fn data_keys(&self) -> BTreeSet<u64> {
        self.shared.lock().data_keys()
    }

    /// Goes on in a new segment. Returns when nothing is written to the others any more.
    pub(crate) async fn begin_segment(&self) -> io::Result<()> {
        let (sender, receiver) = oneshot::channel();
        self.send(Request::BeginSegment(sender)).await?;
        receiver.await.map_err(|_| self.stopped())
    }

    /// Adds entries; `done` is called when they are durable or cannot be made so.
    async fn append_entries(
        &self,
        entries: impl IntoIterator<Item = Entry>,
        done: impl FnOnce(io::Result<()>) + Send + 'static,
    ) -> io::Result<()> {
        let mut records = Vec::new();
        {
            let mut contents = self.shared.lock();
            for entry in entries {
                records.push(Record::Entry(entry_to_wire(&entry)));
                contents.append(entry).map_err(|gap| {
                    io::Error::other(format!(
                        "entry {} follows where {} is expected",
                        gap.found, gap.expected
                    ))
                })?;
            }
        }
        self.send(Request::Write {
            records,
            done: Some(Box::new(done)),
        })
        .await
    }

    /// Writes one record and waits until it is durable.
    async fn write(&self, record: Record) -> io::Result<()> {
        let (sender, receiver) = oneshot::channel();
        let done = Box::new(move |result| drop(sender.send(result)));
        self.send(Request::Write {
            records: vec![record],
            done: Some(done),
        })
        .await?;
        receiver.await.map_err(|_| self.stopped())?
    }

    /// The mark that the stored candidate has won needs no sync of its own. It promises nothing new, and is durable with the first entry
    /// of that leader. So an election takes three syncs in a row instead of five.
    async fn write_vote(&self, vote: &Vote) -> io::Result<()> {
        let record = Record::Vote(vote_to_wire(vote));
        if self
            .vote()
            .is_some_and(|stored| stored.leader_id == vote.leader_id)
        {
            let records = vec![record];
            self.send(Request::Write { records, done: None }).await?;
        } else {
            self.sync_times().time_vote(self.write(record)).await?;
        }
        self.shared.lock().vote = Some(*vote);
        Ok(())
    }

    /// Notes what is committed. Not synced: an older mark is true as well. The record also vouches for what was synced
    /// before it, so that rot in the last entries is not taken for a torn write.
    async fn write_committed(&self, committed: LogId) -> io::Result<()> {
        self.shared.lock().committed = Some(committed);
        let record = Record::Committed(log_id_to_wire(&committed));
        self.send(Request::Write {
            records: vec![record],
            done: None,
        })
        .await
    }

    async fn send(&self, request: Request) -> io::Result<()> {
        self.requests.send(request).await.map_err(|_| self.stopped())
    }

    fn stopped(&self) -> io::Error {
        let reason = self.shared.failure.borrow().clone();
        io::Error::other(reason.unwrap_or_else(|| "the log is closed".to_owned()))
    }

    /// The entries from `start` to before `end` that the log holds; fewer, but at least one, if they are larger than
    /// `bytes_max` together.
    async fn read(&self, start: u64, end: u64, bytes_max: usize) -> io::Result<Vec<Entry>> {
        let (stored, cached) = self.shared.lock().read(start, end, bytes_max);
        if stored.is_empty() {
            return Ok(cached);
        }
        let mut entries = self
            .host
            .workers
            .run("log-read", move || read_stored(&stored))
            .await??;
        entries.extend(cached);
        Ok(entries)
    }
}

fn open_blocking(host: Host, directory: PathBuf, limits: LogLimits) -> io::Result<(Arc<Shared>, Writer)> {
    let recovered = recovery::recover(&*host.disk, &directory, Contents::new(limits.cache_bytes))
        .map_err(|error| unreadable(&directory, error))?;
    let shared = Arc::new(Shared {
        contents: Mutex::new(recovered.contents),
        failure: watch::channel(None).0,
        sync_times: SyncTimes::default(),
    });
    let writer = Writer::open(
        host,
        directory,
        limits.segment_bytes,
        Arc::clone(&shared),
        recovered.active,
        recovered.checkpoint,
    )?;
    Ok((shared, writer))
}

/// The newest membership in the log in `directory`. `None` if the log has no membership any more.
pub(crate) fn stored_membership(disk: &dyn Disk, directory: &Path) -> io::Result<Option<Membership>> {
    for position in stored_entries(disk, directory)?.iter().rev() {
        for entry in read_stored(slice::from_ref(position))? {
            if let Payload::Membership(membership) = entry.payload {
                return Ok(Some(membership));
            }
        }
    }
    Ok(None)
}

/// Calls `each` with all entries of the log in `directory`, in their order. Blocks.
pub(crate) fn for_each_stored(
    disk: &dyn Disk,
    directory: &Path,
    mut each: impl FnMut(Entry) -> io::Result<()>,
) -> io::Result<()> {
    for position in &stored_entries(disk, directory)? {
        for entry in read_stored(slice::from_ref(position))? {
            each(entry)?;
        }
    }
    Ok(())
}

/// Where the entries of the log in `directory` are.
fn stored_entries(disk: &dyn Disk, directory: &Path) -> io::Result<Vec<Stored>> {
    let recovered =
        recovery::recover(disk, directory, Contents::new(0)).map_err(|error| unreadable(directory, error))?;
    Ok(recovered.contents.read(0, u64::MAX, usize::MAX).0)
}

/// Names the directory in errors of the file system; what recovery found wrong names its file already.
fn unreadable(directory: &Path, error: io::Error) -> io::Error {
    if error.kind() == io::ErrorKind::InvalidData {
        return error;
    }
    io::Error::new(
        error.kind(),
        format!("cannot read the log in {}: {error}", directory.display()),
    )
}

/// Reads entries back from their segments.
fn read_stored(stored: &[Stored]) -> io::Result<Vec<Entry>> {
    let mut entries = Vec::with_capacity(stored.len());
    for Stored { log_id, place, file } in stored {
        let lost = || {
            io::Error::new(
                io::ErrorKind::InvalidData,
                format!("log entry {log_id} cannot be read back"),
            )
        };
        let mut bytes = vec![0; place.length as usize];
        read_fully(&**file, place.offset, &mut bytes)?;
        let (record, _) = format::decode_record(&bytes, place.segment + place.offset).ok_or_else(lost)?;
        match required(record.record, "a log record without content")? {
            Record::Entry(entry) => entries.push(entry_from_wire(entry)?),
            Record::Vote(_)
            | Record::Truncate(_)
            | Record::Purge(_)
            | Record::Committed(_)
            | Record::Checkpoint(_) => return Err(lost()),
        }
    }
    Ok(entries)
}
