//! How much of the cluster a namespace holds. Source: Dominant Resource Fairness (Ghodsi and others, 2011).

use bosun_core::kinds::namespace;
use bosun_core::resource_amounts::ResourceAmounts;
use bosun_core::state::Snapshot;
use bosun_proto::core_v1::Namespace;

/// The share of a namespace that holds all of a resource.
pub(crate) const WHOLE: i128 = 1_000_000_000_000;

/// The largest part of any resource that `usage` takes of `capacity`, and that resource.
pub(crate) fn of<'a>(usage: &'a ResourceAmounts, capacity: &ResourceAmounts) -> (i128, &'a str) {
    let shares = usage.amounts().filter_map(|(resource, amount)| {
        Some((
            amount.saturating_mul(WHOLE).checked_div(capacity.get(resource))?,
            resource,
        ))
    });
    shares.max().unwrap_or_default()
}

/// What all nodes offer together.
pub(crate) fn capacity(snapshot: &Snapshot) -> ResourceAmounts {
    let mut capacity = ResourceAmounts::default();
    for (_, offer) in snapshot.node_offers() {
        capacity.add(&offer.allocatable);
    }
    capacity
}

/// The number by which the share of a namespace is divided.
pub(crate) fn weight(snapshot: &Snapshot, name: &str) -> u16 {
    let found = snapshot.find::<Namespace>("", name);
    found.and_then(|found| namespace::weight(found)).unwrap_or(1)
}
