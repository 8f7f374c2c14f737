//! The metrics of one node, with the paths, names and labels of a kubelet. Reads only the objects of that node.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use bosun_proto::core_v1::{ContainerStatus, Node, PersistentVolume, Pod};
use bosun_proto::node::NodeUsage;
use bosun_proto::{Key, Kind, Resource, Time};

use super::containers::image_of;
use super::measured::{self, MeasuredContainer};
use super::{HeardNode, MetricType, MetricsText};
use crate::kinds::{node, persistent_volume, pod};
use crate::refusal::Refusal;
use crate::state::Snapshot;

/// A path at which a kubelet has metrics.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KubeletEndpoint {
    /// `/metrics`
    Metrics,
    /// `/metrics/cadvisor`
    Cadvisor,
    /// `/metrics/resource`
    Resource,
}

impl KubeletEndpoint {
    /// The metrics of a node as text. `heard` is absent if the node has no session with the leader. Fails for a silent node, so that
    /// Prometheus shows the target as down.
    pub fn scrape(
        self,
        snapshot: &Snapshot,
        name: &str,
        heard: Option<&HeardNode>,
    ) -> Result<String, Refusal> {
        let found = snapshot.find::<Node>("", name);
        let found = found.ok_or_else(|| Refusal::NotFound(Key::new(Kind::Node, "", name)))?;
        let is_silent = node::condition(found, "Ready").is_some_and(|ready| ready.status == "Unknown");
        let heard = heard.filter(|_| !is_silent).ok_or_else(|| {
            Refusal::Unavailable(format!(
                "node {name:?} has no metrics, because it sends no heartbeats: check its agent"
            ))
        })?;
        let containers = || measured::containers(snapshot, std::slice::from_ref(heard));
        let usage = heard.usage.as_deref();
        let mut text = MetricsText::default();
        match self {
            Self::Metrics => {
                add_running(&mut text, snapshot, name);
                add_volumes(&mut text, snapshot, usage);
            }
            Self::Cadvisor => add_cadvisor(&mut text, found, usage, &containers()),
            Self::Resource => add_resource(&mut text, usage, &containers()),
        }
        Ok(text.take())
    }
}

fn add_running(text: &mut MetricsText, snapshot: &Snapshot, name: &str) {
    if let Some(mut samples) = text.metric("kubelet_node_name", MetricType::Gauge, "The name of the node.") {
        samples.add(&[("node", name)], 1);
    }
    let running = |pod: &Arc<Pod>| pod::container_statuses(pod).filter_map(running_since).count();
    let counts: Vec<usize> = snapshot
        .pods_on(name)
        .map(running)
        .filter(|count| *count > 0)
        .collect();
    text.gauge(
        "kubelet_running_pods",
        "Pods with a running container.",
        counts.len(),
    );
    if let Some(mut samples) = text.metric(
        "kubelet_running_containers",
        MetricType::Gauge,
        "Containers that run.",
    ) {
        samples.add(&[("container_state", "running")], counts.iter().sum::<usize>());
    }
}

fn add_volumes(text: &mut MetricsText, snapshot: &Snapshot, usage: Option<&NodeUsage>) {
    let help = "The disk space that the files of a PersistentVolumeClaim take.";
    let Some(mut samples) = text.metric("kubelet_volume_stats_used_bytes", MetricType::Gauge, help) else {
        return;
    };
    for (name, bytes) in usage.iter().flat_map(|usage| &usage.volume_bytes) {
        // A released volume still names its claim, and a new claim may have that name.
        if let Some(volume) = snapshot.find::<PersistentVolume>("", name)
            && volume
                .status
                .as_ref()
                .is_some_and(|status| status.phase == "Bound")
            && let Some(claim) = &persistent_volume::spec(volume).claim_ref
        {
            samples.add(
                &[
                    ("namespace", &*claim.namespace),
                    ("persistentvolumeclaim", &*claim.name),
                ],
                bytes,
            );
        }
    }
}

fn add_cadvisor(
    text: &mut MetricsText,
    found: &Node,
    usage: Option<&NodeUsage>,
    containers: &[Arc<MeasuredContainer>],
) {
    for (metric, resource) in [("machine_cpu_cores", "cpu"), ("machine_memory_bytes", "memory")] {
        if let Some(quantity) = node::status(found).capacity.get(resource) {
            text.gauge(metric, "The capacity of the node.", quantity.value());
        }
    }
    let Some(usage) = usage else {
        return;
    };
    // cAdvisor reports the whole machine as the root control group.
    let mut rows = vec![Row {
        labels: vec![("id", "/")],
        ..Row::of_node(usage)
    }];
    for container in containers {
        let id = container.status().map_or("", |status| &status.container_id);
        let image = image_of(&container.pod, &container.usage.container);
        let mut row = Row::of_container(container);
        row.labels.extend([("id", id), ("image", image), ("name", id)]);
        rows.push(row);
    }
    add_memory(text, "container_memory_working_set_bytes", &rows, usage);
    add_memory(text, "container_memory_rss", &rows, usage);
    add_start_times(text, &rows);
    for row in &mut rows {
        row.labels.push(("cpu", "total"));
    }
    add_cpu(text, "container_cpu_usage_seconds_total", &rows, usage);
}

fn add_resource(text: &mut MetricsText, usage: Option<&NodeUsage>, containers: &[Arc<MeasuredContainer>]) {
    text.gauge(
        "scrape_error",
        "1 until the node has sent a measurement.",
        u8::from(usage.is_none()),
    );
    let Some(usage) = usage else {
        return;
    };
    let rows: Vec<Row<'_>> = containers
        .iter()
        .map(|container| Row::of_container(container))
        .collect();
    let mut pods: BTreeMap<&str, Row<'_>> = BTreeMap::new();
    for container in containers {
        let sum = pods.entry(&container.usage.pod_uid).or_default();
        sum.labels = pod_labels(&container.pod);
        sum.memory_bytes = sum.memory_bytes.saturating_add(container.usage.memory_bytes);
    }
    add_start_times(text, &rows);
    for (level, rows) in [("node", vec![Row::of_node(usage)]), ("container", rows)] {
        add_cpu(text, &format!("{level}_cpu_usage_seconds_total"), &rows, usage);
        add_memory(text, &format!("{level}_memory_working_set_bytes"), &rows, usage);
    }
    // Pods have no CPU time: the sum would fall when one container ends, and `rate` would show that as a spike.
    let pods: Vec<Row<'_>> = pods.into_values().collect();
    add_memory(text, "pod_memory_working_set_bytes", &pods, usage);
}

/// The usage of a machine, a pod or a container.
#[derive(Default)]
struct Row<'a> {
    labels: Vec<(&'a str, &'a str)>,
    cpu_total_nanos: u64,
    memory_bytes: u64,
    started_at: Option<Time>,
}

impl<'a> Row<'a> {
    fn of_node(usage: &NodeUsage) -> Self {
        Self {
            cpu_total_nanos: usage.cpu_total_nanos,
            memory_bytes: usage.memory_bytes,
            ..Self::default()
        }
    }

    fn of_container(container: &'a MeasuredContainer) -> Self {
        let mut labels = vec![("container", container.usage.container.as_str())];
        labels.extend(pod_labels(&container.pod));
        Self {
            labels,
            cpu_total_nanos: container.usage.cpu_total_nanos,
            memory_bytes: container.usage.memory_bytes,
            started_at: container.status().and_then(running_since),
        }
    }
}

fn pod_labels(pod: &Pod) -> Vec<(&str, &str)> {
    let metadata = pod.metadata();
    vec![("namespace", &*metadata.namespace), ("pod", &*metadata.name)]
}

fn running_since(status: &ContainerStatus) -> Option<Time> {
    status.state.as_ref()?.running.as_ref()?.started_at
}

fn add_cpu(text: &mut MetricsText, name: &str, rows: &[Row<'_>], usage: &NodeUsage) {
    if let Some(mut samples) = text.metric(name, MetricType::Counter, "CPU time used since the start.") {
        for row in rows {
            let seconds = Duration::from_nanos(row.cpu_total_nanos).as_secs_f64();
            samples.add(&row.labels, with_timestamp(seconds, usage));
        }
    }
}

fn add_memory(text: &mut MetricsText, name: &str, rows: &[Row<'_>], usage: &NodeUsage) {
    if let Some(mut samples) = text.metric(name, MetricType::Gauge, "Memory in use, in bytes.") {
        for row in rows {
            samples.add(&row.labels, with_timestamp(row.memory_bytes, usage));
        }
    }
}

fn add_start_times(text: &mut MetricsText, rows: &[Row<'_>]) {
    let help = "When a container was started, in seconds since 1970.";
    if let Some(mut samples) = text.metric("container_start_time_seconds", MetricType::Gauge, help) {
        for (row, time) in rows.iter().filter_map(|row| Some((row, row.started_at?))) {
            samples.add(&row.labels, time.seconds);
        }
    }
}

/// A value with the time of its measurement, as a kubelet writes it. So rates are right however old the measurement is.
fn with_timestamp(value: impl Display, usage: &NodeUsage) -> String {
    match usage.time {
        Some(time) => format!("{value} {}", time.as_millis()),
        None => value.to_string(),
    }
}
