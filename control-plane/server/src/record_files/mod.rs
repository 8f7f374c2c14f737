//! Records of what has ended, outside the raft log: each server has its own, in files that it keeps for a time and up to
//! a size.
//!
//! [`files`] writes and reads them, [`frame`] has their format, and [`retention`] decides which files to remove.

mod files;
mod frame;
mod retention;

use std::path::PathBuf;
use std::sync::Arc;

use bosun_host::Host;
use parking_lot::Mutex;
use tokio::sync::Semaphore;

pub(crate) use files::{FileRecord, RecordFiles, hash};
pub(crate) use frame::RECORD_BYTES_MAX;
pub(crate) use retention::FREE_BYTES_MIN;
pub use retention::Retention;

/// The files of one sort of records, for async code.
pub(crate) struct RecordStore<R> {
    host: Host,
    directory: PathBuf,
    limits: Retention,
    /// Read from disk when they are first needed.
    files: Mutex<Option<RecordFiles<R>>>,
    /// Only one task uses the files at a time. The others wait without occupying a thread.
    turn: Arc<Semaphore>,
}

impl<R: FileRecord> RecordStore<R> {
    /// Uses the files below `directory`. Reads nothing yet.
    pub(crate) fn new(host: &Host, directory: PathBuf, limits: Retention) -> Self {
        Self {
            host: host.clone(),
            directory,
            limits,
            files: Mutex::default(),
            turn: Arc::new(Semaphore::new(1)),
        }
    }

    /// Waits for the work in progress, and refuses all later work.
    pub(crate) async fn close(&self) {
        let _turn = self.turn.acquire().await;
        self.turn.close();
    }

    /// Uses the files on a worker thread; `None` if that failed, or the store is closed.
    pub(crate) async fn with<T: Send + 'static>(
        self: &Arc<Self>,
        work: impl FnOnce(&mut RecordFiles<R>) -> T + Send + 'static,
    ) -> Option<T> {
        let store = Arc::clone(self);
        let turn = Arc::clone(&self.turn).acquire_owned().await.ok()?;
        let done = self.host.workers.run("records", move || {
            // The worker goes on if the caller is cancelled.
            let _turn = turn;
            let mut files = store.files.lock();
            let open = || RecordFiles::open(Arc::clone(&store.host.disk), &store.directory, store.limits);
            work(files.get_or_insert_with(open))
        });
        match done.await {
            Ok(result) => Some(result),
            Err(error) => {
                tracing::warn!(%error, "cannot use the files with records of ended containers or Jobs");
                None
            }
        }
    }
}
