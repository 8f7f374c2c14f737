//! The metrics of HorizontalPodAutoscalers.

use bosun_proto::Resource;
use bosun_proto::autoscaling_v2::HorizontalPodAutoscaler;

use super::text::push_label;
use super::{Measured, Metric, add_condition, gauge};
use crate::kinds::horizontal_pod_autoscaler::{spec, status};

impl Measured for HorizontalPodAutoscaler {
    const METRICS: &'static [Metric<Self>] = &[
        gauge(
            "kube_horizontalpodautoscaler_spec_min_replicas",
            "The fewest replicas that an autoscaler sets.",
            |autoscaler: &Self, samples| samples.add(&[], spec(autoscaler).min_replicas.unwrap_or(1)),
        ),
        gauge(
            "kube_horizontalpodautoscaler_spec_max_replicas",
            "The most replicas that an autoscaler sets.",
            |autoscaler: &Self, samples| samples.add(&[], spec(autoscaler).max_replicas),
        ),
        gauge(
            "kube_horizontalpodautoscaler_status_current_replicas",
            "The replicas before the last decision of an autoscaler.",
            |autoscaler: &Self, samples| samples.add(&[], status(autoscaler).current_replicas),
        ),
        gauge(
            "kube_horizontalpodautoscaler_status_desired_replicas",
            "The replicas after the last decision of an autoscaler.",
            |autoscaler: &Self, samples| samples.add(&[], status(autoscaler).desired_replicas),
        ),
        gauge(
            "kube_horizontalpodautoscaler_status_condition",
            "The conditions of an autoscaler.",
            |autoscaler: &Self, samples| {
                for said in &status(autoscaler).conditions {
                    add_condition(samples, &[("condition", &said.r#type)], "status", &said.status);
                }
            },
        ),
    ];

    fn push_labels(&self, labels: &mut String) {
        push_label(labels, "namespace", &self.metadata().namespace);
        push_label(labels, "horizontalpodautoscaler", &self.metadata().name);
    }
}
