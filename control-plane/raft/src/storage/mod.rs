//! What a raft node keeps on disk: the log, snapshots and backups, their encryption, and when old files are removed.

pub(crate) mod backup_file;
#[cfg(test)]
mod backup_file_tests;
pub(crate) mod damage;
#[cfg(test)]
mod damage_tests;
pub(crate) mod encryption;
#[cfg(test)]
mod encryption_tests;
pub(crate) mod entry_format;
pub(crate) mod housekeeping;
pub(crate) mod log;
pub(crate) mod opening;
pub(crate) mod recovering;
pub(crate) mod reencryption;
pub(crate) mod restoring;
pub(crate) mod snapshots;
#[cfg(test)]
mod storage_suite_tests;
pub(crate) mod stored_servers;
pub(crate) mod sync_times;
