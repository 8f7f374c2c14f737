//! The metrics of PodDisruptionBudgets.

use bosun_proto::Resource;
use bosun_proto::policy_v1::PodDisruptionBudget;

use super::text::push_label;
use super::{Measured, Metric, add_time, gauge};
use crate::kinds::pod_disruption_budget::status;

impl Measured for PodDisruptionBudget {
    const METRICS: &'static [Metric<Self>] = &[
        gauge(
            "kube_poddisruptionbudget_created",
            "When a PodDisruptionBudget was created, in seconds since 1970.",
            |budget: &Self, samples| add_time(samples, budget.metadata().creation_timestamp),
        ),
        gauge(
            "kube_poddisruptionbudget_status_current_healthy",
            "How many pods of a PodDisruptionBudget are healthy.",
            |budget: &Self, samples| samples.add(&[], status(budget).current_healthy),
        ),
        gauge(
            "kube_poddisruptionbudget_status_desired_healthy",
            "How many pods of a PodDisruptionBudget have to stay healthy.",
            |budget: &Self, samples| samples.add(&[], status(budget).desired_healthy),
        ),
        gauge(
            "kube_poddisruptionbudget_status_pod_disruptions_allowed",
            "How many pods of a PodDisruptionBudget may be evicted now.",
            |budget: &Self, samples| samples.add(&[], status(budget).disruptions_allowed),
        ),
        gauge(
            "kube_poddisruptionbudget_status_expected_pods",
            "How many pods a PodDisruptionBudget expects.",
            |budget: &Self, samples| samples.add(&[], status(budget).expected_pods),
        ),
        gauge(
            "kube_poddisruptionbudget_status_observed_generation",
            "The generation that the status of a PodDisruptionBudget is about.",
            |budget: &Self, samples| samples.add(&[], status(budget).observed_generation),
        ),
    ];

    fn push_labels(&self, labels: &mut String) {
        push_label(labels, "namespace", &self.metadata().namespace);
        push_label(labels, "poddisruptionbudget", &self.metadata().name);
    }
}
