//! Files: the handles that callers read and write with, and the content behind them.

use std::io;

use bosun_host::DiskFile;
use futures::future::BoxFuture;

use super::{Crash, SimulatedDisk, State, below};

/// An open file.
pub(super) struct SimulatedFile {
    pub(super) disk: SimulatedDisk,
    pub(super) file: u64,
    /// The one in which the file was opened.
    pub(super) power_cycle: u64,
}

impl SimulatedFile {
    fn with<T>(&self, work: impl FnOnce(&mut State) -> io::Result<T>) -> io::Result<T> {
        let mut state = self.disk.state();
        if state.power_cycle != self.power_cycle {
            return Err(io::Error::other("the power was cut since this file was opened"));
        }
        work(&mut state)
    }

    fn write(&self, write: Write, end: u64) -> io::Result<()> {
        self.with(|state| {
            let used = state.used();
            let capacity = state.capacity;
            // An unlinked file lives as long as it is open.
            let content = state.files.entry(self.file).or_default();
            let growth = end.saturating_sub(content.seen.len() as u64);
            if growth > 0 && capacity.is_some_and(|capacity| used + growth > capacity) {
                return Err(io::ErrorKind::StorageFull.into());
            }
            write.apply(&mut content.seen, usize::MAX);
            content.unsynced.push(write);
            Ok(())
        })
    }
}

impl DiskFile for SimulatedFile {
    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<usize> {
        self.with(|state| {
            let Some(content) = state.files.get(&self.file) else {
                return Ok(0);
            };
            let start = usize::try_from(offset)
                .unwrap_or(usize::MAX)
                .min(content.seen.len());
            let count = buffer.len().min(content.seen.len() - start);
            buffer[..count].copy_from_slice(&content.seen[start..start + count]);
            Ok(count)
        })
    }

    fn write_at(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        let end = offset + bytes.len() as u64;
        let offset = usize::try_from(offset).map_err(io::Error::other)?;
        self.write(
            Write::Bytes {
                offset,
                bytes: bytes.to_vec(),
            },
            end,
        )
    }

    fn sync(&self) -> io::Result<()> {
        self.with(|state| {
            state.syncs += 1;
            if state.failing_syncs > 0 {
                state.failing_syncs -= 1;
                return Err(io::Error::other("the disk could not write"));
            }
            if let Some(content) = state.files.get_mut(&self.file) {
                for write in content.unsynced.drain(..) {
                    write.apply(&mut content.durable, usize::MAX);
                }
            }
            Ok(())
        })
    }

    fn sync_in_time(&self) -> BoxFuture<'_, io::Result<()>> {
        let time = self.disk.state().sync_times.as_mut().map(|times| times());
        Box::pin(async move {
            if let Some(time) = time {
                tokio::time::sleep(time).await;
            }
            self.sync()
        })
    }

    fn length(&self) -> io::Result<u64> {
        self.with(|state| {
            Ok(state
                .files
                .get(&self.file)
                .map_or(0, |content| content.seen.len() as u64))
        })
    }

    fn set_length(&self, length: u64) -> io::Result<()> {
        let size = usize::try_from(length).map_err(io::Error::other)?;
        self.write(Write::Length(size), length)
    }

    fn allocate(&self, length: u64) -> io::Result<()> {
        if length > self.length()? {
            self.set_length(length)
        } else {
            Ok(())
        }
    }
}

/// The content of one file: what is safe, what is seen, and the writes between the two.
#[derive(Default)]
pub(super) struct Content {
    durable: Vec<u8>,
    seen: Vec<u8>,
    unsynced: Vec<Write>,
}

impl Content {
    /// These bytes, all of them safe.
    pub(super) fn synced(bytes: Vec<u8>) -> Self {
        Self {
            durable: bytes.clone(),
            seen: bytes,
            unsynced: Vec::new(),
        }
    }

    /// What readers see.
    pub(super) fn seen(&self) -> &[u8] {
        &self.seen
    }

    /// Forgets the writes that do not survive the crash.
    pub(super) fn crash(&mut self, crash: Crash<'_>) {
        let kept = crash.survivors(self.unsynced.len());
        for (number, write) in self.unsynced.drain(..).enumerate() {
            if number < kept {
                write.apply(&mut self.durable, usize::MAX);
            } else if let (true, Crash::Random(entropy)) = (number == kept && write.size() > 0, crash) {
                write.apply(&mut self.durable, below(entropy, write.size()));
            }
        }
        self.seen.clone_from(&self.durable);
    }
}

enum Write {
    Bytes { offset: usize, bytes: Vec<u8> },
    Length(usize),
}

impl Write {
    /// Applies the first `limit` bytes of this write.
    fn apply(&self, content: &mut Vec<u8>, limit: usize) {
        match self {
            Self::Bytes { offset, bytes } => {
                let bytes = &bytes[..bytes.len().min(limit)];
                let end = offset + bytes.len();
                grow(content, end);
                content[*offset..end].copy_from_slice(bytes);
            }
            Self::Length(length) => {
                content.truncate(*length);
                grow(content, *length);
            }
        }
    }

    fn size(&self) -> usize {
        match self {
            Self::Bytes { bytes, .. } => bytes.len(),
            Self::Length(_) => 0,
        }
    }
}

/// Appends zeros up to this length. Unoptimised, `Vec::resize` writes them one by one, which is slow for segments of the log.
fn grow(content: &mut Vec<u8>, length: usize) {
    content.append(&mut vec![0; length.saturating_sub(content.len())]);
}
