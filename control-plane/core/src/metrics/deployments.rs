//! The metrics of Deployments.

use bosun_proto::Resource;
use bosun_proto::apps_v1::Deployment;

use super::text::push_label;
use super::{Measured, Metric, add_condition, add_time, gauge};
use crate::kinds::deployment::{DeploymentBudget, RECREATE, spec, status};

impl Measured for Deployment {
    const METRICS: &'static [Metric<Self>] = &[
        gauge(
            "kube_deployment_created",
            "When a Deployment was created, in seconds since 1970.",
            |deployment: &Self, samples| add_time(samples, deployment.metadata().creation_timestamp),
        ),
        gauge(
            "kube_deployment_metadata_generation",
            "How often the spec of a Deployment was written.",
            |deployment: &Self, samples| samples.add(&[], deployment.metadata().generation),
        ),
        gauge(
            "kube_deployment_status_observed_generation",
            "The generation that the status of a Deployment is about.",
            |deployment: &Self, samples| samples.add(&[], status(deployment).observed_generation),
        ),
        gauge(
            "kube_deployment_spec_replicas",
            "How many pods a Deployment shall have.",
            |deployment: &Self, samples| samples.add(&[], spec(deployment).replicas.unwrap_or(1)),
        ),
        gauge(
            "kube_deployment_spec_paused",
            "Whether changes of the pod template wait.",
            |deployment: &Self, samples| samples.add(&[], i32::from(spec(deployment).paused)),
        ),
        gauge(
            "kube_deployment_spec_strategy_rollingupdate_max_unavailable",
            "How many pods may be missing during a rollout.",
            |deployment: &Self, samples| {
                if let Some(budget) = budget(deployment) {
                    samples.add(&[], budget.unavailable);
                }
            },
        ),
        gauge(
            "kube_deployment_spec_strategy_rollingupdate_max_surge",
            "How many surplus pods there may be during a rollout.",
            |deployment: &Self, samples| {
                if let Some(budget) = budget(deployment) {
                    samples.add(&[], budget.surge);
                }
            },
        ),
        gauge(
            "kube_deployment_status_replicas",
            "How many pods a Deployment has, old and new.",
            |deployment: &Self, samples| samples.add(&[], status(deployment).replicas),
        ),
        gauge(
            "kube_deployment_status_replicas_updated",
            "How many pods of a Deployment are new.",
            |deployment: &Self, samples| samples.add(&[], status(deployment).updated_replicas),
        ),
        gauge(
            "kube_deployment_status_replicas_ready",
            "How many pods of a Deployment are ready.",
            |deployment: &Self, samples| samples.add(&[], status(deployment).ready_replicas),
        ),
        gauge(
            "kube_deployment_status_replicas_available",
            "How many pods of a Deployment are available.",
            |deployment: &Self, samples| samples.add(&[], status(deployment).available_replicas),
        ),
        gauge(
            "kube_deployment_status_replicas_unavailable",
            "How many pods of a Deployment are not available.",
            |deployment: &Self, samples| samples.add(&[], status(deployment).unavailable_replicas),
        ),
        gauge(
            "kube_deployment_status_condition",
            "The conditions of a Deployment.",
            |deployment: &Self, samples| {
                for condition in &status(deployment).conditions {
                    let labels = [("reason", &*condition.reason), ("condition", &*condition.r#type)];
                    add_condition(samples, &labels, "status", &condition.status);
                }
            },
        ),
    ];

    fn push_labels(&self, labels: &mut String) {
        push_label(labels, "namespace", &self.metadata().namespace);
        push_label(labels, "deployment", &self.metadata().name);
    }
}

/// `None` if all old pods end before new ones start.
fn budget(deployment: &Deployment) -> Option<DeploymentBudget> {
    let spec = spec(deployment);
    let strategy = spec.strategy.as_ref()?;
    (strategy.r#type != RECREATE).then(|| DeploymentBudget::of(spec))
}
