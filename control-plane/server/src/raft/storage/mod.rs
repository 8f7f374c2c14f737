//! What a raft node keeps on disk: the log, snapshots and backups, their encryption, and when old files are removed.

pub(super) mod backup_file;
#[cfg(test)]
mod backup_file_tests;
pub(super) mod damage;
#[cfg(test)]
mod damage_tests;
pub(super) mod encryption;
#[cfg(test)]
mod encryption_tests;
pub(super) mod entry_format;
pub(super) mod housekeeping;
pub(super) mod log;
pub(super) mod opening;
pub(super) mod recovering;
pub(super) mod reencryption;
pub(super) mod restoring;
pub(super) mod snapshots;
#[cfg(test)]
mod storage_suite_tests;
pub(super) mod stored_servers;
pub(super) mod sync_times;
