//! ReplicaSets: defaults, checks, columns.

use std::sync::LazyLock;

use bosun_proto::apps_v1::{ReplicaSet, ReplicaSetSpec, ReplicaSetStatus};
use bosun_proto::scalars::Time;
use bosun_proto::{Kind, Resource};

use super::workload::{self, StatusCounts};
use super::{Column, Rules, age, unenforced};
use crate::field_error::FieldError;
use crate::validation::check::Check;

static NO_SPEC: LazyLock<ReplicaSetSpec> = LazyLock::new(ReplicaSetSpec::default);
static NO_STATUS: LazyLock<ReplicaSetStatus> = LazyLock::new(ReplicaSetStatus::default);

impl Rules for ReplicaSet {
    fn fill_defaults(&mut self) {
        let spec = self.spec.get_or_insert_default();
        spec.replicas.get_or_insert(1);
        workload::fill_defaults(spec.template.as_mut());
    }

    fn prepare_create(&mut self, _now: Time) {
        self.status = Some(ReplicaSetStatus::default());
    }

    fn validate(&self) -> Vec<FieldError> {
        Check::collect(|check| check.at("spec", |check| check_spec(check, spec(self))))
    }

    fn validate_update(&self, old: &Self) -> Vec<FieldError> {
        let (before, after) = (spec(old).selector.as_ref(), spec(self).selector.as_ref());
        workload::validate_update(Self::KIND, before, after)
    }

    fn validate_status_update(&self, _old: &Self) -> Vec<FieldError> {
        Check::collect(|check| check.at("status", |check| check_status(check, status(self))))
    }

    fn warnings(&self) -> Vec<String> {
        unenforced::of_template(spec(self).template.as_ref(), "spec")
    }

    const SELECTABLE_FIELDS: &'static [&'static str] = &["status.replicas"];

    fn selectable_field(&self, _path: &str) -> String {
        status(self).replicas.to_string()
    }

    const COLUMNS: &'static [Column] = &[
        Column::new("Desired"),
        Column::new("Current"),
        Column::new("Ready"),
        Column::new("Age"),
        Column::wide("Containers"),
        Column::wide("Images"),
        Column::wide("Selector"),
    ];

    fn cells(&self, now: Time) -> Vec<String> {
        let (spec, status) = (spec(self), status(self));
        let mut cells = vec![
            spec.replicas.unwrap_or(0).to_string(),
            status.replicas.to_string(),
            status.ready_replicas.to_string(),
            age::since(self.metadata().creation_timestamp, now),
        ];
        cells.extend(workload::cells(spec.template.as_ref(), spec.selector.as_ref()));
        cells
    }
}

/// The spec; an empty one when there is none.
pub fn spec(replica_set: &ReplicaSet) -> &ReplicaSetSpec {
    replica_set.spec.as_ref().unwrap_or(&NO_SPEC)
}

/// The status; an empty one when there is none.
pub fn status(replica_set: &ReplicaSet) -> &ReplicaSetStatus {
    replica_set.status.as_ref().unwrap_or(&NO_STATUS)
}

/// Source of the rules: Kubernetes' ReplicaSet validation.
fn check_spec(check: &mut Check, spec: &ReplicaSetSpec) {
    check.not_negative("replicas", spec.replicas.unwrap_or(0));
    check.not_negative("minReadySeconds", spec.min_ready_seconds);
    workload::check_lasting_pods(
        check,
        Kind::ReplicaSet,
        spec.selector.as_ref(),
        spec.template.as_ref(),
    );
}

fn check_status(check: &mut Check, status: &ReplicaSetStatus) {
    let counts = StatusCounts {
        replicas: status.replicas,
        ready: status.ready_replicas,
        available: status.available_replicas,
    };
    let labelled = ("fullyLabeledReplicas", status.fully_labeled_replicas);
    workload::check_counts(check, &counts, &[labelled]);
    check.not_negative("terminatingReplicas", status.terminating_replicas.unwrap_or(0));
}

#[cfg(test)]
#[path = "replica_set_tests.rs"]
mod tests;
