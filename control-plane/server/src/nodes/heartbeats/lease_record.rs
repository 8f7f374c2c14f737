//! The record that makes every leader wait for the longest lease that may still be valid. Pure.
//!
//! Leases get shorter when the cluster shrinks, or when an operator changes the settings. A node that is cut off keeps its longer lease.
//! So a leader grants no lease that is longer than the record says, and gives up no node sooner than the record says.

use std::time::Duration;

use bosun_core::state::{Snapshot, Write};
use bosun_proto::coordination_v1::Lease;
use bosun_proto::{Kind, Object, Resource};

use super::timeouts::{NodeTimeouts, TimeoutSettings};

/// The record is a Lease object with two annotations, in milliseconds.
const OBJECT: (&str, &str) = ("kube-system", "bosun-node-timeouts");
const ANNOTATIONS: [&str; 2] = ["bosun.dev/lease-ms", "bosun.dev/lost-after-ms"];

/// The times by which the leader goes in this state.
pub(crate) fn timeouts_in_force(settings: &TimeoutSettings, snapshot: &Snapshot) -> NodeTimeouts {
    let wanted = wanted_timeouts(settings, snapshot);
    let record = LeaseRecord::read(snapshot).unwrap_or(LeaseRecord::DEFAULT);
    NodeTimeouts {
        lease: wanted.lease.min(record.lease),
        ..wanted
    }
}

/// The times that suit the cluster.
pub(super) fn wanted_timeouts(settings: &TimeoutSettings, snapshot: &Snapshot) -> NodeTimeouts {
    settings.for_nodes(snapshot.count(Kind::Node))
}

/// What leaders have agreed on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct LeaseRecord {
    /// The longest lease that a leader may grant.
    pub(super) lease: Duration,
    /// After this much silence, every lease has expired that a leader has granted so far.
    pub(super) lost_after: Duration,
}

impl LeaseRecord {
    /// A small cluster without settings needs no object.
    pub(super) const DEFAULT: Self = Self {
        lease: NodeTimeouts::SMALL.lease,
        lost_after: NodeTimeouts::SMALL.lost_after,
    };

    /// `None` if there is no such object, or somebody has damaged it.
    pub(super) fn read(snapshot: &Snapshot) -> Option<Self> {
        let annotations = &snapshot.find::<Lease>(OBJECT.0, OBJECT.1)?.metadata().annotations;
        let [lease, lost_after] =
            ANNOTATIONS.map(|name| annotations.get(name)?.parse().ok().map(Duration::from_millis));
        Some(Self {
            lease: lease.filter(|lease| !lease.is_zero())?,
            lost_after: lost_after?,
        })
    }

    /// The record that follows this one. `unchanged_for` is how long the leader has seen this one, in unbroken contact with its majority.
    pub(super) fn next(self, wanted: &NodeTimeouts, unchanged_for: Duration) -> Self {
        let longer_leases_are_over = self.lease == wanted.lease && unchanged_for >= self.lost_after;
        Self {
            lease: wanted.lease,
            lost_after: if longer_leases_are_over {
                wanted.lost_after
            } else {
                wanted.lost_after.max(self.lost_after)
            },
        }
    }

    /// Stores this record, unless the object has changed since the snapshot.
    pub(super) fn write(self, snapshot: &Snapshot) -> Write {
        let stored = snapshot.find::<Lease>(OBJECT.0, OBJECT.1);
        let mut object = stored.map(|stored| Lease::clone(stored)).unwrap_or_default();
        let metadata = object.metadata_mut();
        (metadata.namespace, metadata.name) = (OBJECT.0.into(), OBJECT.1.into());
        for (name, time) in ANNOTATIONS.into_iter().zip([self.lease, self.lost_after]) {
            metadata
                .annotations
                .insert(name.to_owned(), time.as_millis().to_string());
        }
        match stored {
            Some(stored) => Write::replace(&Object::from(stored.clone()), object),
            None => Write::Create(object.into()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_wait_grows_with_the_lease_and_shrinks_only_when_the_longer_leases_are_over() {
        let mut record = LeaseRecord::DEFAULT;
        for (nodes, unchanged_for, expected) in [
            (3, 60, (8, 10)),
            (5_000, 0, (22, 25)),
            (3, 60, (8, 25)),
            (3, 24, (8, 25)),
            (2_000, 25, (14, 25)),
            (2_000, 25, (14, 16)),
        ] {
            let wanted = TimeoutSettings::default().for_nodes(nodes);
            record = record.next(&wanted, Duration::from_secs(unchanged_for));
            assert_eq!((record.lease.as_secs(), record.lost_after.as_secs()), expected);
        }
    }
}
