//! How far a pull is.

use std::sync::{Arc, Weak};

use parking_lot::Mutex;

/// Shows the progress of one call of [`Store::get`](crate::Store::get). Clones show the same.
#[derive(Clone, Debug, Default)]
pub struct Progress(Arc<Mutex<Weak<Meter>>>);

/// Counts the bytes of layers as they are transferred, so usually compressed. Layers that the node has count as done.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PullProgress {
    /// Bytes so far.
    pub done_bytes: u64,
    /// Bytes in all.
    pub total_bytes: u64,
}

/// Where a pull writes its progress, for all requests that wait for it.
pub(crate) type Meter = Mutex<PullProgress>;

impl Progress {
    /// `None` before the size is known, and after the pull.
    pub fn get(&self) -> Option<PullProgress> {
        let progress = *self.0.lock().upgrade()?.lock();
        (progress.total_bytes > 0).then_some(progress)
    }

    pub(crate) fn follow(&self, meter: Weak<Meter>) {
        *self.0.lock() = meter;
    }
}
