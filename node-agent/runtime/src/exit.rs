//! How containers end, also for reasons that are not their own.

use bosun_host::WallTime;
pub use bosun_proto::node_loss::{LEASE_EXPIRED, NODE_SHUTDOWN};
use serde::{Deserialize, Serialize};

/// The exit code of a container that was killed, as shells report it: 128 + SIGKILL.
pub const KILLED: i32 = 137;

/// The reason of a container whose exit is unknown. Source: the kubelet.
pub const STATUS_UNKNOWN: &str = "ContainerStatusUnknown";

/// Whether a container ended through no fault of its own: its node stopped it.
pub fn is_of_node(reason: &str) -> bool {
    matches!(reason, LEASE_EXPIRED | NODE_SHUTDOWN)
}

/// Why the end of the lease kills a container.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Expiry {
    /// The container is never paused.
    Lease,
    /// It could not be paused for certain. The text completes "because".
    NotPaused(String),
    /// It has been paused for as long as it may.
    PauseLimit,
}

/// How a run ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ended {
    /// 0 to 255; 128 + signal if a signal ended it.
    pub exit_code: i32,
    /// The signal that ended it, else 0.
    pub signal: i32,
    /// One word: Completed, Error, OOMKilled, StartError, ContainerCannotRun, ContainerStatusUnknown,
    /// [`LEASE_EXPIRED`], [`NODE_SHUTDOWN`].
    pub reason: String,
    /// Details for users; often empty.
    pub message: String,
    /// When it started; absent if it never did.
    pub started_at: Option<WallTime>,
    /// When it ended.
    pub finished_at: WallTime,
    /// It certainly wrote no output. False if that is unknown.
    pub silent: bool,
    /// What it has used; absent if that was not measured.
    pub usage: Option<TotalUsage>,
}

/// What a container has used from its start to its end. The journal stores it, so the field names are part of that format.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TotalUsage {
    /// CPU time.
    pub cpu_millis: u64,
    /// The most memory in use at one time, without the page cache.
    pub peak_memory_bytes: u64,
    /// The amounts are only from samples, or from the largest of several processes, so the real ones may be higher.
    pub is_sampled: bool,
    /// The real peak may be lower, because the process may have inherited it from its parent.
    pub is_memory_upper_bound: bool,
}

impl TotalUsage {
    /// The usage of two runs, one after the other.
    #[must_use]
    pub fn then(self, later: Self) -> Self {
        let larger = std::cmp::max_by_key(self, later, |usage| usage.peak_memory_bytes);
        Self {
            cpu_millis: self.cpu_millis + later.cpu_millis,
            is_sampled: self.is_sampled || later.is_sampled,
            ..larger
        }
    }

    /// The usage of two containers that run at the same time.
    #[must_use]
    pub fn beside(self, other: Self) -> Self {
        Self {
            peak_memory_bytes: self.peak_memory_bytes + other.peak_memory_bytes,
            ..self.then(other)
        }
    }
}

impl Ended {
    /// The exit of a container whose exit code is lost.
    pub fn unknown(why: &str, started_at: Option<WallTime>, finished_at: WallTime) -> Self {
        Self {
            exit_code: KILLED,
            signal: 0,
            reason: STATUS_UNKNOWN.to_owned(),
            message: why.to_owned(),
            started_at,
            finished_at,
            silent: false,
            usage: None,
        }
    }

    /// Sets the reason of a container that was killed because the lease expired.
    pub(crate) fn by_lease(&mut self, expiry: &Expiry) {
        LEASE_EXPIRED.clone_into(&mut self.reason);
        let lost = "killed because the node lost its lease: it could not reach the control plane for too long, and the pod may have \
                    been replaced on another node";
        self.message = match expiry {
            Expiry::Lease => lost.to_owned(),
            Expiry::NotPaused(why) => format!("{lost}; the container could not be paused, because {why}"),
            Expiry::PauseLimit => format!("{lost}; the container was paused until its pause limit was over"),
        };
    }

    /// Sets the reason of a container that ended while its node was stopping all of them.
    pub fn by_shutdown(&mut self) {
        if self.exit_code != 0 {
            NODE_SHUTDOWN.clone_into(&mut self.reason);
        }
    }
}

/// Why a container could not be started.
pub(crate) struct StartError {
    reason: &'static str,
    message: String,
}

impl From<String> for StartError {
    fn from(message: String) -> Self {
        Self::new(message)
    }
}

impl StartError {
    /// An error in the spec or on the node, as a sentence for users.
    pub(crate) fn new(message: String) -> Self {
        Self {
            reason: "StartError",
            message,
        }
    }

    /// The container is fenced, and no lease is valid.
    pub(crate) fn no_lease() -> Self {
        Self {
            reason: LEASE_EXPIRED,
            message: "the node has no lease to run this pod: the pod may have been replaced on another node"
                .to_owned(),
        }
    }

    /// The end of a run that never started.
    pub(crate) fn into_ended(self, now: WallTime) -> Ended {
        Ended {
            exit_code: 128,
            signal: 0,
            reason: self.reason.to_owned(),
            message: self.message,
            started_at: None,
            finished_at: now,
            silent: false,
            usage: None,
        }
    }
}
