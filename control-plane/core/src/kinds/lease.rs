//! Leases: checks, columns. Only clients use them, for example to elect a leader; nodes do not, see
//! docs/reference/differences.md.

use bosun_proto::Resource;
use bosun_proto::coordination_v1::Lease;
use bosun_proto::scalars::Time;

use super::{Column, Rules, age};
use crate::field_error::FieldError;
use crate::validation::check::Check;

impl Rules for Lease {
    fn validate(&self) -> Vec<FieldError> {
        let Some(spec) = &self.spec else {
            return Vec::new();
        };
        Check::collect(|check| {
            check.at("spec", |check| {
                check.at_least(
                    "leaseDurationSeconds",
                    spec.lease_duration_seconds.unwrap_or(1),
                    1,
                );
                check.not_negative("leaseTransitions", spec.lease_transitions.unwrap_or(0));
            });
        })
    }

    const COLUMNS: &'static [Column] = &[Column::new("Holder"), Column::new("Age")];

    fn cells(&self, now: Time) -> Vec<String> {
        let holder = self.spec.as_ref().and_then(|spec| spec.holder_identity.clone());
        vec![
            holder.unwrap_or_default(),
            age::since(self.metadata().creation_timestamp, now),
        ]
    }
}
