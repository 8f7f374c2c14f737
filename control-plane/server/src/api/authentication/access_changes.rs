//! Notices when keys may have lost their owners. One task does that for all connections of a server, so that thousands of idle ones need
//! no timers. A new key wakes none of them: while thousands of nodes join, each would be woken every second.

use std::mem::replace;

use bosun_core::state::Snapshot;
use tokio::sync::watch;
use tokio::time::sleep;

use crate::api::authorization::CHECK_INTERVAL;
use crate::shared_value::SharedValue;

/// Wakes when some key may have lost its owner. Clones share the task, which ends with the last of them.
#[derive(Clone)]
pub(super) struct AccessChanges(watch::Receiver<()>);

impl AccessChanges {
    /// Starts to look at the changes between these snapshots.
    pub(super) fn follow(snapshots: watch::Receiver<SharedValue<Snapshot>>) -> Self {
        let (changed, receiver) = watch::channel(());
        // Before any connection asks whose its key is, so that no change is missed.
        let seen = snapshots.borrow().key_owners_version();
        bosun_host::spawn(async move {
            tokio::select! {
                () = changed.closed() => {}
                () = look_at_changes(snapshots, seen, &changed) => {}
            }
        });
        Self(receiver)
    }

    /// Returns within a second after the next change. What has changed before the first call may count, too.
    pub(super) async fn next(&mut self) {
        if self.0.changed().await.is_err() {
            // The task ends with this value, or with the server.
            std::future::pending::<()>().await;
        }
    }
}

/// Looks for changes after the [`Snapshot::key_owners_version`] `seen`.
async fn look_at_changes(
    snapshots: watch::Receiver<SharedValue<Snapshot>>,
    mut seen: u64,
    changed: &watch::Sender<()>,
) {
    loop {
        sleep(CHECK_INTERVAL).await;
        let version = snapshots.borrow().key_owners_version();
        if replace(&mut seen, version) != version {
            changed.send_replace(());
        }
    }
}
