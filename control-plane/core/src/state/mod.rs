//! The replicated state: a deterministic function of the log.
//!
//! [`Machine::apply`] is the only way in. It takes no time, no randomness and no configuration from outside the entry and
//! it cannot fail: a command whose preconditions do not hold gets a [`Rejection`] as its outcome. (What this version cannot
//! read was never applied by it; the server stops.) Everyone else reads
//! [`Snapshot`]s, which are cheap to take (tens of nanoseconds) and never change.

mod allocations;
mod attachments;
mod codec;
mod creation_limit;
mod definitions;
mod deletion_limit;
mod digest;
mod history;
mod index;
mod job_order;
mod machine;
mod measurements;
mod missing_pods;
mod node_offer;
mod object_map;
mod occupancy;
mod oldest_first;
mod omitted_parts;
mod open_pod;
mod owners;
mod persist;
mod placement;
mod precondition;
mod protected_pods;
mod quotas;
mod requests;
#[cfg(test)]
mod requests_tests;
mod services;
mod snapshot;
mod unassigned_pods;
mod used_keys;
mod waiting_pods;
mod wanted_pods;
mod write;

pub use allocations::Allocation;
pub use codec::{ENTRY_FORMAT, UnreadableCommand, UnreadableEntry};
pub use creation_limit::CreationLimit;
pub use deletion_limit::DeletionLimit;
pub use digest::write_digested;
pub use history::{Change, History, TooOld};
pub use machine::{Machine, bound};
pub use measurements::{Measurement, Measurements};
pub use missing_pods::{Arrival, Shortfall};
pub use oldest_first::OldestFirst;
pub use persist::{DamagedSnapshot, encode_snapshot};
pub(crate) use precondition::namespace_accepts;
pub use protected_pods::ProtectedPods;
pub use quotas::QuotaRoom;
pub use requests::{CompletedRequest, NO_REQUEST, RequestId};
pub use snapshot::Snapshot;
pub use unassigned_pods::Backlog;
pub use unassigned_pods::BacklogPart;
pub use used_keys::UsedKey;
pub use waiting_pods::WaitingPods;
pub use write::{Command, Outcome, Reason, Rejection, Write};

#[cfg(test)]
mod encoding_tests;
#[cfg(test)]
mod machine_tests;
