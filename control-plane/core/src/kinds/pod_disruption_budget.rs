//! PodDisruptionBudgets: defaults, checks, columns.

use std::sync::LazyLock;

use bosun_proto::Resource;
use bosun_proto::policy_v1::{PodDisruptionBudget, PodDisruptionBudgetSpec, PodDisruptionBudgetStatus};
use bosun_proto::scalars::{IntOrString, Time};
use bosun_proto::selector::LabelSelector;

use super::pod_count::check_pod_count;
use super::selector::check_label_selector;
use super::{Column, Rules, age};
use crate::field_error::FieldError;
use crate::validation::check::Check;
use crate::validation::names;

static NO_SPEC: LazyLock<PodDisruptionBudgetSpec> = LazyLock::new(PodDisruptionBudgetSpec::default);
static NO_STATUS: LazyLock<PodDisruptionBudgetStatus> = LazyLock::new(PodDisruptionBudgetStatus::default);

impl Rules for PodDisruptionBudget {
    fn name_problem(name: &str) -> Option<String> {
        names::path_segment(name)
    }

    fn prepare_create(&mut self, _now: Time) {
        self.status = Some(PodDisruptionBudgetStatus::default());
    }

    fn validate(&self) -> Vec<FieldError> {
        Check::collect(|check| check.at("spec", |check| check_spec(check, spec(self))))
    }

    fn validate_status_update(&self, _old: &Self) -> Vec<FieldError> {
        let status = status(self);
        Check::collect(|check| {
            check.at("status", |check| {
                check.not_negative("disruptionsAllowed", status.disruptions_allowed);
                check.not_negative("currentHealthy", status.current_healthy);
                check.not_negative("desiredHealthy", status.desired_healthy);
                check.not_negative("expectedPods", status.expected_pods);
            });
        })
    }

    const COLUMNS: &'static [Column] = &[
        Column::new("Min Available"),
        Column::new("Max Unavailable"),
        Column::new("Allowed Disruptions"),
        Column::new("Age"),
    ];

    fn cells(&self, now: Time) -> Vec<String> {
        let amount = |amount: Option<&IntOrString>| amount.map_or_else(|| "N/A".into(), ToString::to_string);
        vec![
            amount(spec(self).min_available.as_ref()),
            amount(spec(self).max_unavailable.as_ref()),
            status(self).disruptions_allowed.to_string(),
            age::since(self.metadata().creation_timestamp, now),
        ]
    }
}

fn check_spec(check: &mut Check, spec: &PodDisruptionBudgetSpec) {
    if spec.min_available.is_some() && spec.max_unavailable.is_some() {
        check.invalid(
            "",
            "minAvailable and maxUnavailable exclude each other: choose one",
        );
    }
    for (field, amount) in [
        ("minAvailable", &spec.min_available),
        ("maxUnavailable", &spec.max_unavailable),
    ] {
        if let Some(amount) = amount {
            check_pod_count(check, field, amount, 100);
        }
    }
    if let Some(selector) = &spec.selector {
        check.at("selector", |check| check_label_selector(check, selector));
    }
    let policy = spec.unhealthy_pod_eviction_policy.as_deref().unwrap_or_default();
    check.one_of_or_absent(
        "unhealthyPodEvictionPolicy",
        policy,
        &["IfHealthyBudget", "AlwaysAllow"],
    );
}

/// The pods it protects. Without a selector these are none, with an empty one all in its namespace. Source: Kubernetes.
pub fn selector(budget: &PodDisruptionBudget) -> Option<LabelSelector> {
    LabelSelector::try_from(spec(budget).selector.as_ref()?).ok()
}

/// The spec; an empty one when there is none.
pub fn spec(budget: &PodDisruptionBudget) -> &PodDisruptionBudgetSpec {
    budget.spec.as_ref().unwrap_or(&NO_SPEC)
}

/// The status; an empty one when there is none.
pub fn status(budget: &PodDisruptionBudget) -> &PodDisruptionBudgetStatus {
    budget.status.as_ref().unwrap_or(&NO_STATUS)
}
