//! How far a reader of the history has come, so that the state machine keeps the rest for it.

use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};

/// The version after which the reader still needs the changes; `None` while it needs none. Clones share it.
#[derive(Clone, Default)]
pub(crate) struct HistoryMark(Arc<Mutex<Option<u64>>>);

impl HistoryMark {
    pub(crate) fn get(&self) -> Option<u64> {
        *self.lock()
    }

    pub(crate) fn set(&self, version: Option<u64>) {
        *self.lock() = version;
    }

    fn lock(&self) -> MutexGuard<'_, Option<u64>> {
        self.0.lock()
    }
}
