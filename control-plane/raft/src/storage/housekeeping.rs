//! When to make a snapshot and how much of the log to keep.
//!
//! The raft library counts entries only, and would keep the log back to the newest snapshot. Here bytes count as well,
//! and the log reaches back to the newest snapshot but one, so that a rotten newest snapshot loses nothing. Snapshots are also
//! made to get rid of plain text and of old data keys (`reencryption.rs`).

use std::io;
use std::time::Duration;

use bosun_host::Host;
use openraft::Raft;
use openraft::rt::WatchReceiver;
use tokio::time::Instant;

use super::encryption::Encryption;
use super::log::Log;
use super::reencryption::{Reencryption, ReencryptionStep, StoredKeys};
use super::snapshots::Snapshots;
use crate::machine::OpenraftMachine;
use crate::types::{LogId, MetricsWatch, Types};

/// How often the size of the log is checked.
const INTERVAL: Duration = Duration::from_millis(500);

/// The log may grow to this many times the size of the last snapshot, and to this many times its usual limit. Otherwise a large
/// state would be written again for each small part of it that has changed.
const GROWTH_MAX: u64 = 4;

/// After how much log a snapshot is due.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SnapshotDue {
    pub(crate) entries: u64,
    pub(crate) bytes: u64,
}

impl SnapshotDue {
    /// After how many bytes of log the next snapshot is due, if the last one has this size.
    fn bytes_after(self, snapshot_bytes: u64) -> u64 {
        snapshot_bytes
            .min(self.bytes)
            .saturating_mul(GROWTH_MAX)
            .max(self.bytes)
    }
}

/// The log and snapshots to maintain.
pub(crate) struct Housekeeping {
    pub(crate) host: Host,
    pub(crate) raft: Raft<Types, OpenraftMachine>,
    pub(crate) log: Log,
    pub(crate) snapshots: Snapshots,
    pub(crate) encryption: Encryption,
    pub(crate) due: SnapshotDue,
}

impl Housekeeping {
    /// Runs until the library stops.
    pub(crate) async fn run(self, mut metrics: MetricsWatch) {
        let mut asked_at: Option<LogId> = None;
        let mut purged_for: Option<LogId> = None;
        // The keys of the snapshots; `None` if they cannot be read.
        let mut kept = Some(StoredKeys::default());
        let mut snapshot_bytes = 0;
        let mut reencryption = Reencryption::default();
        loop {
            let (applied, snapshot, encryptor) = {
                let metrics = metrics.borrow_and_update();
                let membership = metrics.committed_membership_config.membership();
                let encryptor = self.encryption.encryptor(membership);
                (metrics.last_applied, metrics.snapshot, encryptor)
            };
            // If the snapshots could not be read, this tries again. The next one may only come after months, and until then plain
            // text and old keys would stay.
            if snapshot.is_some() && (purged_for != snapshot || kept.is_none()) {
                purged_for = snapshot;
                kept = match self.purge().await {
                    Ok((found, bytes)) => {
                        snapshot_bytes = bytes;
                        Some(found)
                    }
                    Err(error) => {
                        if kept.is_some() {
                            tracing::warn!(%error, "cannot list the snapshots; the log is kept longer");
                        }
                        None
                    }
                };
            }
            let is_outdated = match encryptor {
                Some(encryptor) => {
                    self.reencrypt(&mut reencryption, encryptor.data_key(), kept.clone())
                        .await
                }
                None => false,
            };
            // The same state is not asked for twice, should a snapshot fail or take long.
            let covered = asked_at.max(snapshot);
            if applied > covered && (is_outdated || self.is_due(applied, covered, snapshot_bytes)) {
                asked_at = applied;
                if self.raft.trigger().snapshot().await.is_err() {
                    return;
                }
            }
            tokio::time::sleep(INTERVAL).await;
            if metrics.changed().await.is_err() {
                return;
            }
        }
    }

    fn is_due(&self, applied: Option<LogId>, covered: Option<LogId>, snapshot_bytes: u64) -> bool {
        let next = |log_id: Option<LogId>| log_id.map_or(0, |log_id| log_id.index + 1);
        let entries = next(applied).saturating_sub(next(covered));
        let bytes = self.due.bytes_after(snapshot_bytes);
        entries >= self.due.entries || self.log.bytes_from(next(covered)) >= bytes
    }

    /// Cuts the log before the snapshots that are kept. Returns with which keys they are encrypted, and the size of the newest one.
    async fn purge(&self) -> io::Result<(StoredKeys, u64)> {
        let snapshots = self.snapshots.clone();
        let look = move || {
            let kept = StoredKeys {
                numbers: snapshots.data_keys()?,
                covered: snapshots.second_newest_index()?,
            };
            Ok::<_, io::Error>((kept, snapshots.newest_bytes()?))
        };
        let (kept, bytes) = self.host.workers.run("snapshot-list", look).await??;
        if let Some(index) = kept.covered {
            // An error means that the library has stopped.
            drop(self.raft.trigger().purge_log(index).await);
        }
        Ok((kept, bytes))
    }

    /// Brings log and snapshots to the data key that is in use. Returns whether a snapshot is needed for that. `stored` has the
    /// keys of the snapshots.
    async fn reencrypt(
        &self,
        reencryption: &mut Reencryption,
        data_key: u64,
        mut stored: Option<StoredKeys>,
    ) -> bool {
        if let Some(stored) = &mut stored {
            stored.numbers.extend(self.log.data_keys());
        }
        match reencryption.next(data_key, stored.as_ref(), Instant::now()) {
            ReencryptionStep::Wait => false,
            ReencryptionStep::Snapshot => true,
            ReencryptionStep::BeginSegment => {
                // An error means that the log cannot be written, and then the node stops.
                if self.log.begin_segment().await.is_ok() {
                    let last = self.log.extent().last;
                    reencryption.begin(last.map(|last| last.index), Instant::now());
                    tracing::info!(
                        data_key,
                        "replacing files that are plain or have an older data key"
                    );
                }
                true
            }
            ReencryptionStep::ForgetOlder => {
                self.encryption.needs_only(data_key);
                false
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn snapshots_of_a_large_state_are_rarer_but_the_log_stays_bounded() {
        let due = SnapshotDue {
            entries: 0,
            bytes: 64,
        };
        let after = [0, 16, 30, 64, u64::MAX].map(|snapshot_bytes| due.bytes_after(snapshot_bytes));
        assert_eq!(after, [64, 64, 120, 256, 256]);
    }
}
