//! ResourceQuotas: defaults, checks, columns. `state/quotas.rs` counts what they limit, and enforces them.

mod measure;
mod scopes;

use std::collections::BTreeSet;
use std::sync::LazyLock;

use bosun_proto::Resource;
use bosun_proto::core_v1::{ResourceQuota, ResourceQuotaSpec, ResourceQuotaStatus};
use bosun_proto::scalars::Time;

pub(crate) use measure::Measure;
pub(crate) use scopes::{covers, granted_classes, names_other_namespaces};

use super::resource_names::{self, COUNTS, ONE, Quantities, nanos};
use super::{Column, Rules, age};
use crate::field_error::FieldError;
use crate::validation::check::Check;

const EXAMPLES: &str = "pods, requests.cpu, limits.memory, requests.nvidia.com/gpu or count/jobs.batch";

static NO_SPEC: LazyLock<ResourceQuotaSpec> = LazyLock::new(ResourceQuotaSpec::default);
static NO_STATUS: LazyLock<ResourceQuotaStatus> = LazyLock::new(ResourceQuotaStatus::default);

impl Rules for ResourceQuota {
    fn fill_defaults(&mut self) {
        resource_names::round_up(&mut self.spec.get_or_insert_default().hard);
    }

    fn prepare_create(&mut self, _now: Time) {
        self.status = Some(ResourceQuotaStatus::default());
    }

    fn validate(&self) -> Vec<FieldError> {
        Check::collect(|check| {
            check_amounts(check, "spec.hard", &spec(self).hard);
            scopes::check_all(check, spec(self));
        })
    }

    fn validate_update(&self, old: &Self) -> Vec<FieldError> {
        let [old, new] = [old, self].map(|quota| spec(quota).scopes.iter().collect::<BTreeSet<_>>());
        Check::collect(|check| {
            check.unchanged(
                "spec.scopes",
                &old,
                &new,
                "create another quota, and delete this one",
            );
        })
    }

    fn validate_status_update(&self, _old: &Self) -> Vec<FieldError> {
        Check::collect(|check| {
            check_amounts(check, "status.hard", &status(self).hard);
            check_amounts(check, "status.used", &status(self).used);
        })
    }

    fn warnings(&self) -> Vec<String> {
        let unknown = spec(self)
            .hard
            .keys()
            .filter(|name| Measure::named(name).is_none());
        unknown
            .map(|name| format!("spec.hard[{name}] limits nothing: use a name such as {EXAMPLES}"))
            .collect()
    }

    const COLUMNS: &'static [Column] = &[Column::new("Request"), Column::new("Limit"), Column::new("Age")];

    fn cells(&self, now: Time) -> Vec<String> {
        let entries = rows(self).map(|[name, used, hard]| format!("{name}: {used}/{hard}"));
        let (limits, requests): (Vec<_>, Vec<_>) = entries.partition(|entry| entry.starts_with("limits."));
        vec![
            requests.join(", "),
            limits.join(", "),
            age::since(self.metadata().creation_timestamp, now),
        ]
    }
}

fn check_amounts(check: &mut Check, field: &str, amounts: &Quantities) {
    for (name, amount) in amounts {
        let place = format!("{field}[{name}]");
        check.text(
            &place,
            resource_names::problem(name, resource_names::is_of_quotas, EXAMPLES),
        );
        check.amount(&place, amount);
        if (COUNTS.contains(&name.as_str()) || resource_names::is_extended(name)) && nanos(amount) % ONE != 0
        {
            check.invalid(&place, format!("{amount} must be a whole number"));
        }
    }
}

/// Name, used amount and limit of each resource in the status.
pub fn rows(quota: &ResourceQuota) -> impl Iterator<Item = [&str; 3]> {
    let status = status(quota);
    status.hard.iter().map(move |(name, hard)| {
        let used = status.used.get(name).map_or("0", |used| used.string.as_str());
        [name.as_str(), used, hard.string.as_str()]
    })
}

/// The spec; an empty one when there is none.
pub fn spec(quota: &ResourceQuota) -> &ResourceQuotaSpec {
    quota.spec.as_ref().unwrap_or(&NO_SPEC)
}

/// The status; an empty one when there is none.
pub fn status(quota: &ResourceQuota) -> &ResourceQuotaStatus {
    quota.status.as_ref().unwrap_or(&NO_STATUS)
}
