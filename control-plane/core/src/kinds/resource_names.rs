//! The names and amounts of resources in ResourceQuotas and LimitRanges. Source: the answers of Kubernetes.

use std::collections::BTreeMap;

use bosun_proto::scalars::{Amount, Quantity};

use crate::validation::names;

/// Amounts by the name of their resource.
pub(crate) type Quantities = BTreeMap<String, Quantity>;

/// One whole unit, in the unit of [`nanos`].
pub(crate) const ONE: i128 = 1_000_000_000;
/// The resources of which a container may request less than its limit.
pub(super) const OVERCOMMITTED: [&str; 3] = ["cpu", "memory", "ephemeral-storage"];
/// The quotas on numbers that need no `count/` in front.
pub(super) const COUNTS: [&str; 9] = [
    "configmaps",
    "persistentvolumeclaims",
    "pods",
    "replicationcontrollers",
    "resourcequotas",
    "secrets",
    "services",
    "services.loadbalancers",
    "services.nodeports",
];

/// The amount in units of 10^-9; 0 for a text that is no quantity, which admission refuses.
pub(crate) fn nanos(quantity: &Quantity) -> i128 {
    quantity.amount().map_or(0, Amount::nanos)
}

/// The quantity for an amount in units of 10^-9. Bytes get the suffix that makes the text shortest.
pub(crate) fn quantity(name: &str, nanos: i128) -> Quantity {
    let decimal = Quantity::from(Amount::from_nanos(nanos));
    let is_bytes = name.ends_with("memory") || name.ends_with("storage") || name.contains("hugepages-");
    let bytes = i64::try_from(nanos / ONE)
        .ok()
        .filter(|_| is_bytes && nanos % ONE == 0);
    let binary = bytes.map(|bytes| Quantity::from(Amount::from_bytes(bytes)));
    binary
        .filter(|binary| binary.string.len() <= decimal.string.len())
        .unwrap_or(decimal)
}

/// Rounds the amounts up to thousandths.
pub(super) fn round_up(amounts: &mut Quantities) {
    for amount in amounts
        .values_mut()
        .filter(|amount| nanos(amount) % (ONE / 1_000) != 0)
    {
        *amount = Amount::from_milli(amount.milli()).into();
    }
}

/// Whether containers can ask for the resource under this name without a domain.
pub(super) fn is_of_containers(name: &str) -> bool {
    OVERCOMMITTED.contains(&name) || name.starts_with("hugepages-")
}

/// Whether quotas know this name without a domain.
pub(super) fn is_of_quotas(name: &str) -> bool {
    is_of_containers(name.strip_prefix("requests.").unwrap_or(name))
        || name
            .strip_prefix("limits.")
            .is_some_and(|limited| OVERCOMMITTED.contains(&limited))
        || name == "requests.storage"
        || COUNTS.contains(&name)
}

/// Whether this is the name of an extended resource, such as `example.com/gpu`.
pub(super) fn is_extended(name: &str) -> bool {
    name.contains('/') && !name.contains("kubernetes.io/") && !name.starts_with("requests.")
}

/// What is wrong with a container's resource whose name begins like that of a quota, or like huge pages without a size.
pub(super) fn misused_prefix(name: &str) -> Option<String> {
    let is_no_size = |size: &str| Quantity::from(size).amount().is_err();
    let is_wrong = name.starts_with("requests.") || name.strip_prefix("hugepages-").is_some_and(is_no_size);
    is_wrong.then(|| format!("{} is no name of a resource", names::quoted(name)))
}

/// What is wrong with a name that must either have a domain or be known.
pub(super) fn problem(name: &str, is_known: impl Fn(&str) -> bool, examples: &str) -> Option<String> {
    names::qualified_name(name).or_else(|| {
        (!name.contains('/') && !is_known(name)).then(|| {
            format!(
                "{} is unknown here: use a name such as {examples}",
                names::quoted(name)
            )
        })
    })
}
