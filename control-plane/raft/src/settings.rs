//! The settings of a raft node: its identity, its directory, and the times and limits of the protocol.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use bosun_identity::DataKeys;
use openraft::SnapshotPolicy;
use tokio::sync::watch;

use super::error::StartError;
use super::storage::log::LogLimits;
use super::types::{ServerAddress, ServerId};

/// How long a disk or a vote may take before the server counts as failed. Several times as long as the slowest fsync that is supported.
pub(crate) const STALL_MAX: Duration = Duration::from_secs(5);
/// How long the library waits for the answer to a heartbeat. After three quarters of this, a second, the connection is given up.
const HEARTBEAT_TIMEOUT: Duration = Duration::from_millis(1_340);

/// How much is kept, and when it is cut: what a server needs of memory and disk follows from this.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StorageLimits {
    /// A snapshot is made once the log has grown by this many entries ...
    pub snapshot_after_entries: u64,
    /// ... or by this many bytes; by up to four times as many if the last snapshot is large.
    pub snapshot_after_bytes: u64,
    /// Bytes of recent entries kept in memory for followers and for applying.
    pub log_cache_bytes: usize,
    /// Size of one log segment in bytes.
    pub log_segment_bytes: u64,
}

impl Default for StorageLimits {
    fn default() -> Self {
        Self {
            snapshot_after_entries: 50_000,
            snapshot_after_bytes: 64 << 20,
            log_cache_bytes: 4 << 20,
            log_segment_bytes: 16 << 20,
        }
    }
}

/// The settings of one raft node. [`RaftSettings::new`] gives the defaults.
#[derive(Clone, Debug)]
pub struct RaftSettings {
    /// This server's number; never given to another server of the cluster, not even after this one is gone.
    pub server_id: ServerId,
    /// The cluster it belongs to; messages from servers of another one are refused.
    pub cluster_id: String,
    /// The directory that holds `log/` and `snapshots/`. The caller holds the lock on the data directory around it.
    pub directory: PathBuf,
    /// The servers to form a new cluster with if the directory is empty, this one among them; exactly one server of
    /// a new cluster is given this. `None` waits to be taken in by an existing cluster. Ignored once there is data.
    pub bootstrap: Option<BTreeMap<ServerId, ServerAddress>>,
    /// The data keys on this server's disk. It reads entries and snapshots with them, and encrypts with the newest one that
    /// all servers have.
    pub data_keys: watch::Receiver<DataKeys>,
    /// How often the leader sends a heartbeat.
    pub heartbeat: Duration,
    /// The shortest time after the end of a leader's lease at which a server starts an election.
    pub election_timeout_min: Duration,
    /// The longest such time; also how long a leader's lease runs.
    pub election_timeout_max: Duration,
    /// Proposals that may be under way at once; more wait in line.
    pub proposals_in_flight_max: usize,
    /// How much is kept.
    pub storage: StorageLimits,
}

impl RaftSettings {
    /// The defaults for a server with the given number and directory.
    pub fn new(server_id: ServerId, directory: impl Into<PathBuf>) -> Self {
        Self {
            server_id,
            cluster_id: String::new(),
            directory: directory.into(),
            bootstrap: None,
            data_keys: watch::channel(DataKeys::default()).1,
            heartbeat: Duration::from_millis(50),
            election_timeout_min: Duration::from_millis(150),
            election_timeout_max: Duration::from_millis(250),
            proposals_in_flight_max: 256,
            storage: StorageLimits::default(),
        }
    }

    /// The same, forming a new cluster of one if the directory is empty.
    pub fn single(server_id: ServerId, server: ServerAddress, directory: impl Into<PathBuf>) -> Self {
        Self {
            bootstrap: Some(BTreeMap::from([(server_id, server)])),
            ..Self::new(server_id, directory)
        }
    }

    /// How large the parts of the log are.
    pub(crate) fn log_limits(&self) -> LogLimits {
        LogLimits {
            segment_bytes: self.storage.log_segment_bytes,
            cache_bytes: self.storage.log_cache_bytes,
        }
    }

    /// The configuration of the raft library.
    pub(crate) fn library_config(&self) -> Result<openraft::Config, StartError> {
        let config = openraft::Config {
            cluster_name: "bosun".to_owned(),
            // How long a heartbeat may take. They are sent by heartbeats.rs.
            heartbeat_interval: milliseconds(HEARTBEAT_TIMEOUT),
            enable_heartbeat: false,
            // Elections are started by candidacy.rs. To the library, these times only say how long a vote may take, and how long its own
            // lease runs. Nothing relies on that lease: see leader_contact.rs and voting.rs.
            enable_elect: false,
            election_timeout_min: milliseconds(STALL_MAX),
            election_timeout_max: milliseconds(STALL_MAX) + 1,
            // Ours go by bytes as well, and keep the log back to the last snapshot but one: see housekeeping.rs.
            snapshot_policy: SnapshotPolicy::Never,
            max_in_snapshot_log_to_keep: u64::MAX,
            // Otherwise a follower would be sent a snapshot while we still hold its log.
            replication_lag_threshold: self.storage.snapshot_after_entries.saturating_mul(4),
            max_payload_entries: 256,
            // How long a snapshot may stand still on its way, and how long its installation may take; not the whole transfer.
            install_snapshot_timeout: 120_000,
            // A restarted leader must be elected again: its state machine may be behind what it once answered.
            enable_leader_restore: Some(false),
            // A follower whose log went back notices that and joins again (log_check.rs). Until then, the leader must not stop.
            allow_log_reversion: Some(true),
            ..openraft::Config::default()
        };
        config.validate().map_err(|error| StartError::Settings {
            reason: error.to_string(),
        })
    }
}

fn milliseconds(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
