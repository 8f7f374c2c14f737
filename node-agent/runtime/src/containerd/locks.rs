//! A lock for each pod or container.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::OwnedMutexGuard;

/// Locks by name. One that nobody holds or waits for takes no memory after the next call.
#[derive(Default)]
pub(super) struct Locks(Mutex<BTreeMap<String, Arc<tokio::sync::Mutex<()>>>>);

impl Locks {
    /// Waits for the lock of `name`, and holds it until the guard is dropped.
    pub(super) async fn lock(&self, name: &str) -> OwnedMutexGuard<()> {
        let lock = {
            let mut locks = self.0.lock();
            locks.retain(|_, lock| Arc::strong_count(lock) > 1);
            Arc::clone(locks.entry(name.to_owned()).or_default())
        };
        lock.lock_owned().await
    }
}

/// Whether somebody waits for the lock of this guard.
pub(super) fn others_wait(guard: &OwnedMutexGuard<()>) -> bool {
    // The table and the guard have one reference each.
    Arc::strong_count(OwnedMutexGuard::mutex(guard)) > 2
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[tokio::test]
    async fn a_guard_knows_whether_others_wait() {
        let locks = Locks::default();
        let guard = locks.lock("a").await;
        let _other = locks.lock("b").await;
        assert!(!others_wait(&guard));
        let mut waiting = Box::pin(locks.lock("a"));
        assert!(waiting.as_mut().now_or_never().is_none());
        assert!(others_wait(&guard));
        drop(waiting);
        assert!(!others_wait(&guard));
    }
}
