//! HorizontalPodAutoscalers: defaults, warnings, columns. They are stored as autoscaling/v2; [`version_1`] converts the older form.

mod validation;
pub mod version_1;

use std::sync::LazyLock;

use bosun_proto::Resource;
use bosun_proto::autoscaling_v2::{
    CrossVersionObjectReference, HorizontalPodAutoscaler, HorizontalPodAutoscalerSpec,
    HorizontalPodAutoscalerStatus, HpaScalingPolicy, HpaScalingRules, MetricSpec, MetricStatus, MetricTarget,
    MetricValueStatus, ResourceMetricSource,
};
use bosun_proto::scalars::Time;

use super::{Column, Rules, age};
use crate::field_error::FieldError;
use crate::validation::check::Check;

static NO_SPEC: LazyLock<HorizontalPodAutoscalerSpec> = LazyLock::new(HorizontalPodAutoscalerSpec::default);
static NO_STATUS: LazyLock<HorizontalPodAutoscalerStatus> =
    LazyLock::new(HorizontalPodAutoscalerStatus::default);
static NO_TARGET: LazyLock<CrossVersionObjectReference> = LazyLock::new(CrossVersionObjectReference::default);

/// Why a metric has no value.
pub const NOT_MEASURED: &str = "Bosun measures only the cpu and memory of pods and containers";

impl Rules for HorizontalPodAutoscaler {
    /// Source: Kubernetes.
    fn fill_defaults(&mut self) {
        let spec = self.spec.get_or_insert_default();
        spec.min_replicas.get_or_insert(1);
        if spec.metrics.is_empty() {
            let target = MetricTarget {
                r#type: "Utilization".into(),
                average_utilization: Some(80),
                ..MetricTarget::default()
            };
            spec.metrics.push(MetricSpec {
                r#type: "Resource".into(),
                resource: Some(ResourceMetricSource {
                    name: "cpu".into(),
                    target: Some(target),
                }),
                ..MetricSpec::default()
            });
        }
        if let Some(behavior) = &mut spec.behavior {
            let up = behavior.scale_up.get_or_insert_default();
            up.stabilization_window_seconds.get_or_insert(0);
            fill_rules(up, &[("Pods", 4), ("Percent", 100)]);
            fill_rules(behavior.scale_down.get_or_insert_default(), &[("Percent", 100)]);
        }
    }

    fn prepare_create(&mut self, _now: Time) {
        self.status = Some(HorizontalPodAutoscalerStatus::default());
    }

    fn validate(&self) -> Vec<FieldError> {
        Check::collect(|check| check.at("spec", |check| validation::check_spec(check, spec(self))))
    }

    fn validate_status_update(&self, _old: &Self) -> Vec<FieldError> {
        Check::collect(|check| {
            check.not_negative("status.currentReplicas", status(self).current_replicas);
            check.not_negative("status.desiredReplicas", status(self).desired_replicas);
        })
    }

    fn warnings(&self) -> Vec<String> {
        let is_unknown =
            |metric: &MetricSpec| !ResourceMetric::of(metric).is_some_and(|metric| metric.is_measured());
        let unknown = spec(self).metrics.iter().position(is_unknown).map(|index| {
            format!("spec.metrics[{index}] cannot be met: {NOT_MEASURED}, and removes no replicas while a metric has no value")
        });
        unknown
            .into_iter()
            .chain(version_1::warnings(self.metadata()))
            .collect()
    }

    const COLUMNS: &'static [Column] = &[
        Column::new("Reference"),
        Column::new("Targets"),
        Column::new("MinPods"),
        Column::new("MaxPods"),
        Column::new("Replicas"),
        Column::new("Age"),
    ];

    fn cells(&self, now: Time) -> Vec<String> {
        const SHOWN_MAX: usize = 2;
        let (spec, status, target) = (spec(self), status(self), target(self));
        let metrics = spec.metrics.iter().take(SHOWN_MAX).enumerate();
        let shown: Vec<String> = metrics
            .map(|(index, metric)| metric_cell(metric, status.current_metrics.get(index)))
            .collect();
        let targets = match spec.metrics.len() - shown.len() {
            0 => shown.join(", "),
            more => format!("{} + {more} more...", shown.join(", ")),
        };
        vec![
            format!("{}/{}", target.kind, target.name),
            targets,
            spec.min_replicas.unwrap_or(1).to_string(),
            spec.max_replicas.to_string(),
            status.current_replicas.to_string(),
            age::since(self.metadata().creation_timestamp, now),
        ]
    }
}

/// The spec; an empty one when there is none.
pub fn spec(autoscaler: &HorizontalPodAutoscaler) -> &HorizontalPodAutoscalerSpec {
    autoscaler.spec.as_ref().unwrap_or(&NO_SPEC)
}

/// The status; an empty one when there is none.
pub fn status(autoscaler: &HorizontalPodAutoscaler) -> &HorizontalPodAutoscalerStatus {
    autoscaler.status.as_ref().unwrap_or(&NO_STATUS)
}

/// The reference to the workload that an autoscaler scales.
pub fn target(autoscaler: &HorizontalPodAutoscaler) -> &CrossVersionObjectReference {
    spec(autoscaler).scale_target_ref.as_ref().unwrap_or(&NO_TARGET)
}

/// A metric of the type Resource or ContainerResource.
#[derive(Debug)]
pub struct ResourceMetric<'a> {
    /// The resource, such as `cpu`.
    pub name: &'a str,
    /// `None` for whole pods.
    pub container: Option<&'a str>,
    /// The usage to aim at.
    pub target: &'a MetricTarget,
}

impl<'a> ResourceMetric<'a> {
    /// `None` for a metric of another type.
    pub fn of(metric: &'a MetricSpec) -> Option<Self> {
        let (name, container, target) = match (&metric.resource, &metric.container_resource) {
            (Some(source), _) => (&source.name, None, &source.target),
            (None, Some(source)) => (&source.name, Some(source.container.as_str()), &source.target),
            (None, None) => return None,
        };
        Some(Self {
            name,
            container,
            target: target.as_ref()?,
        })
    }

    /// Whether agents measure the resource.
    pub fn is_measured(&self) -> bool {
        matches!(self.name, "cpu" | "memory")
    }
}

fn fill_rules(rules: &mut HpaScalingRules, policies: &[(&str, i32)]) {
    rules.select_policy.get_or_insert_with(|| "Max".into());
    if rules.policies.is_empty() {
        rules
            .policies
            .extend(policies.iter().map(|&(unit, value)| HpaScalingPolicy {
                r#type: unit.into(),
                value,
                period_seconds: 15,
            }));
    }
}

/// `cpu: 45%/80%`: the measurement and its target.
fn metric_cell(metric: &MetricSpec, status: Option<&MetricStatus>) -> String {
    let known = |text: Option<String>| text.unwrap_or_else(|| "<unknown>".into());
    let Some(ResourceMetric { name, target, .. }) = ResourceMetric::of(metric) else {
        return known(None);
    };
    let current = status.and_then(measurement);
    let [current, target] = if let Some(percent) = target.average_utilization {
        let current = current.and_then(|current| current.average_utilization);
        [current, Some(percent)].map(|percent| known(percent.map(|percent| format!("{percent}%"))))
    } else {
        let current = current.and_then(|current| current.average_value.as_ref());
        [current, target.average_value.as_ref()].map(|amount| known(amount.map(ToString::to_string)))
    };
    format!("{name}: {current}/{target}")
}

fn measurement(status: &MetricStatus) -> Option<&MetricValueStatus> {
    match &status.resource {
        Some(of_pods) => of_pods.current.as_ref(),
        None => status.container_resource.as_ref()?.current.as_ref(),
    }
}

#[cfg(test)]
mod autoscaler_tests;
