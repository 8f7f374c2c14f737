//! How many replicas one metric asks for: the pods, times their usage, divided by the target. Pods without a usable measurement count
//! against the change. Source of the rules and times: Kubernetes. Amounts are in thousandths of a core or a byte.

use std::sync::Arc;

use bosun_core::kinds::horizontal_pod_autoscaler::{NOT_MEASURED, ResourceMetric};
use bosun_core::kinds::pod;
use bosun_core::state::{Measurement, Snapshot};
use bosun_proto::autoscaling_v2::{
    ContainerResourceMetricStatus, MetricSpec, MetricStatus, MetricValueStatus, ResourceMetricStatus,
};
use bosun_proto::core_v1::{Container, Pod, ResourceRequirements};
use bosun_proto::scalars::Amount;
use bosun_proto::{Quantity, Resource, Time};

use super::behavior::Behavior;

/// An older measurement counts as missing.
const AGE_SECONDS_MAX: i64 = 60;
/// For this long after its start, the CPU usage of a pod counts only if the pod was ready while it was measured.
const STARTUP_SECONDS: i64 = 300;
/// A pod that has been unready since this soon after its start has never been ready.
const FIRST_READINESS_SECONDS: i64 = 30;

/// What an autoscaler measures.
pub(super) struct Workload<'a> {
    pub(super) snapshot: &'a Snapshot,
    /// Those that have not finished and are not being deleted.
    pub(super) pods: Vec<&'a Arc<Pod>>,
    /// How many it asks for now.
    pub(super) replicas: i32,
    pub(super) now: Time,
}

/// What one metric asks for.
pub(super) struct Recommendation {
    pub(super) replicas: i32,
    pub(super) resource: String,
    pub(super) status: MetricStatus,
}

/// Sums over some pods. Their level is the usage in percent of the base.
#[derive(Clone, Copy, Default)]
struct Totals {
    pods: i128,
    usage: i128,
    /// Their requests, if the target is a utilization. Otherwise 100 for each pod, so that the level is the mean usage.
    base: i128,
}

impl Totals {
    fn level(self) -> i128 {
        self.usage * 100 / self.base.max(1)
    }

    /// With other pods, as if these were at a level.
    fn assuming(self, others: Self, level: i128) -> Self {
        Self {
            pods: self.pods + others.pods,
            usage: self.usage + others.base * level / 100,
            base: self.base + others.base,
        }
    }
}

impl Workload<'_> {
    /// The error says why the metric has no value, for people.
    pub(super) fn recommend(
        &self,
        metric: &MetricSpec,
        behavior: &Behavior<'_>,
    ) -> Result<Recommendation, String> {
        let metric = ResourceMetric::of(metric)
            .filter(ResourceMetric::is_measured)
            .ok_or(NOT_MEASURED)?;
        let [measured, missing, starting] = self.totals(&metric)?;
        if measured.pods == 0 {
            return Err("no ready pod has been measured in the last minute".into());
        }
        if measured.base == 0 {
            return Err(format!(
                "the pods request 0 {}: raise resources.requests",
                metric.name
            ));
        }
        let mean = metric.target.average_value.as_ref().map_or(1, Quantity::milli);
        let percent = metric.target.average_utilization.map(i64::from);
        let target = i128::from(percent.unwrap_or(mean).max(1));
        let is_high = measured.level() > target;
        let all = if is_high {
            measured.assuming(missing, 0).assuming(starting, 0)
        } else {
            measured.assuming(
                missing,
                if percent.is_some() {
                    target.max(100)
                } else {
                    target
                },
            )
        };
        let needed = i32::try_from((all.level() * all.pods + target - 1) / target).unwrap_or(i32::MAX);
        // During a rollout or at a quota, the pods are not as many as the replicas. That must not reverse the direction.
        let replicas = if behavior.tolerates(all.level(), target) || (all.level() > target) != is_high {
            self.replicas
        } else if is_high {
            needed.max(self.replicas)
        } else {
            needed.min(self.replicas)
        };
        Ok(Recommendation {
            replicas,
            resource: metric.name.into(),
            status: status(&metric, measured),
        })
    }

    /// The pods with a measurement, those without, and those that are still starting.
    fn totals(&self, metric: &ResourceMetric<'_>) -> Result<[Totals; 3], String> {
        let [mut measured, mut missing, mut starting] = [Totals::default(); 3];
        for pod in &self.pods {
            let containers = containers(pod, metric)?;
            let measurement = self.snapshot.measurement(&pod::spec(pod).node_name);
            let fresh = measurement.filter(|found| found.time.plus_seconds(AGE_SECONDS_MAX) >= self.now);
            let (totals, usage) =
                match fresh.and_then(|found| Some((found, usage(found, pod, &containers, metric.name)?))) {
                    _ if pod::status(pod).phase == pod::phase::PENDING => (&mut starting, 0),
                    None => (&mut missing, 0),
                    Some((found, _)) if metric.name == "cpu" && is_starting(pod, found, self.now) => {
                        (&mut starting, 0)
                    }
                    Some((_, usage)) => (&mut measured, usage),
                };
            totals.pods += 1;
            totals.usage += usage;
            totals.base += match metric.target.average_utilization {
                Some(_) => request(pod, &containers, metric)?,
                None => 100,
            };
        }
        Ok([measured, missing, starting])
    }
}

/// The containers and sidecars that a metric is about.
fn containers<'a>(pod: &'a Pod, metric: &ResourceMetric<'_>) -> Result<Vec<&'a Container>, String> {
    let spec = pod::spec(pod);
    let sidecars = spec
        .init_containers
        .iter()
        .filter(|container| container.is_sidecar());
    let mut all = spec.containers.iter().chain(sidecars);
    let Some(name) = metric.container else {
        return Ok(all.collect());
    };
    let named = all.find(|container| container.name == name);
    Ok(vec![
        named.ok_or_else(|| format!("a pod has no container {name}"))?,
    ])
}

/// `None` unless all the containers were measured.
fn usage(measurement: &Measurement, pod: &Pod, containers: &[&Container], resource: &str) -> Option<i128> {
    let of_each = containers.iter().map(|container| {
        let mut all = measurement.usage.containers.iter();
        let found =
            all.rfind(|found| found.pod_uid == pod.metadata().uid && found.container == container.name)?;
        Some(match resource {
            "cpu" => i128::from(found.cpu_nanos.div_ceil(1_000_000)),
            _ => i128::from(found.memory_bytes) * 1_000,
        })
    });
    of_each.sum()
}

fn request(pod: &Pod, containers: &[&Container], metric: &ResourceMetric<'_>) -> Result<i128, String> {
    let name = metric.name;
    let amount =
        |resources: Option<&ResourceRequirements>| Some(i128::from(resources?.requests.get(name)?.milli()));
    if let (Some(of_pod), None) = (amount(pod::spec(pod).resources.as_ref()), metric.container) {
        return Ok(of_pod);
    }
    let of_each = containers.iter().map(|container| {
        amount(container.resources.as_ref()).ok_or_else(|| {
            format!(
                "the container {} requests no {name}: set resources.requests, or aim at an averageValue",
                container.name
            )
        })
    });
    of_each.sum()
}

/// Programs use much CPU time while they start. Counting that would start ever more of them.
fn is_starting(pod: &Pod, measurement: &Measurement, now: Time) -> bool {
    let (Some(started), Some(ready)) = (pod::status(pod).start_time, pod::condition(pod, "Ready")) else {
        return true;
    };
    let (is_ready, since) = (
        ready.status == "True",
        ready.last_transition_time.unwrap_or(started),
    );
    if now < started.plus_seconds(STARTUP_SECONDS) {
        !is_ready
            || i128::from(measurement.time.millis_since(since)) < i128::from(measurement.usage.window_ms)
    } else {
        !is_ready && since < started.plus_seconds(FIRST_READINESS_SECONDS)
    }
}

fn status(metric: &ResourceMetric<'_>, measured: Totals) -> MetricStatus {
    let mean = i64::try_from(measured.usage / measured.pods).unwrap_or(i64::MAX);
    let mean = match metric.name {
        "cpu" => Amount::from_milli(mean),
        // Whole KiB are easier to read.
        _ => Amount::from_bytes(mean / 1_024_000 * 1_024),
    };
    let percent = i32::try_from(measured.level()).unwrap_or(i32::MAX);
    let current = Some(MetricValueStatus {
        value: None,
        average_value: Some(mean.into()),
        average_utilization: metric.target.average_utilization.and(Some(percent)),
    });
    let name = metric.name.to_owned();
    match metric.container.map(str::to_owned) {
        None => MetricStatus {
            r#type: "Resource".into(),
            resource: Some(ResourceMetricStatus { name, current }),
            ..MetricStatus::default()
        },
        Some(container) => MetricStatus {
            r#type: "ContainerResource".into(),
            container_resource: Some(ContainerResourceMetricStatus {
                name,
                current,
                container,
            }),
            ..MetricStatus::default()
        },
    }
}
