//! What agents have measured. Agents have no port, so they send it to the leader with their heartbeats.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bosun_proto::Resource;
use bosun_proto::core_v1::{ContainerStatus, Pod};
use bosun_proto::node::{ContainerUsage, NodeUsage};

use super::containers::image_of;
use super::text::push_label;
use super::{Measured, Metric, Samples, counter, gauge};
use crate::kinds::pod::container_status;
use crate::state::Snapshot;

/// A node that sends heartbeats to the leader.
#[derive(Clone, Debug)]
pub struct HeardNode {
    /// Its name.
    pub name: String,
    /// How long ago the latest heartbeat was.
    pub silence: Duration,
    /// The latest measurement. `None` before the first one.
    pub usage: Option<Arc<NodeUsage>>,
}

impl HeardNode {
    /// Adds a number from the latest measurement, if there is one.
    fn add_count(&self, samples: &mut Samples<'_>, count: fn(&NodeUsage) -> u64) {
        if let Some(usage) = &self.usage {
            samples.add(&[], count(usage));
        }
    }
}

impl Measured for HeardNode {
    const METRICS: &'static [Metric<Self>] = &[
        gauge(
            "bosun_node_heartbeat_age_seconds",
            "Time since the latest heartbeat of a node.",
            |node: &Self, samples| samples.add(&[], node.silence.as_secs_f64()),
        ),
        counter(
            "bosun_node_late_heartbeats_total",
            "Heartbeats that the agent has also sent through a second server, because its own server was late.",
            |node: &Self, samples| node.add_count(samples, |usage| usage.late_heartbeats),
        ),
        counter(
            "bosun_node_expired_leases_total",
            "How often the lease of the agent has expired.",
            |node: &Self, samples| node.add_count(samples, |usage| usage.expired_leases),
        ),
        counter(
            "bosun_node_paused_containers_total",
            "Containers that were paused because the lease of the agent had expired.",
            |node: &Self, samples| node.add_count(samples, |usage| usage.paused_containers),
        ),
        counter(
            "node_cpu_usage_seconds_total",
            "CPU time that the machine of a node has used.",
            |node: &Self, samples| {
                if let Some(usage) = &node.usage {
                    add_processor_time(samples, &[], usage.cpu_total_nanos);
                }
            },
        ),
        gauge(
            "node_memory_working_set_bytes",
            "Memory of the machine of a node that is in use and cannot be reclaimed.",
            |node: &Self, samples| node.add_count(samples, |usage| usage.memory_bytes),
        ),
    ];

    fn push_labels(&self, labels: &mut String) {
        push_label(labels, "node", &self.name);
    }
}

/// A measured container.
pub(super) struct MeasuredContainer {
    pub(super) pod: Arc<Pod>,
    node: String,
    pub(super) usage: ContainerUsage,
}

impl MeasuredContainer {
    pub(super) fn status(&self) -> Option<&ContainerStatus> {
        container_status(&self.pod, &self.usage.container)
    }
}

impl Measured for MeasuredContainer {
    const METRICS: &'static [Metric<Self>] = &[
        counter(
            "container_cpu_usage_seconds_total",
            "CPU time that a container has used.",
            |container: &Self, samples| {
                add_processor_time(samples, &[("cpu", "total")], container.usage.cpu_total_nanos);
            },
        ),
        gauge(
            "container_memory_working_set_bytes",
            "Resident memory of the processes of a container.",
            |container: &Self, samples| samples.add(&[], container.usage.memory_bytes),
        ),
        gauge(
            "container_memory_rss",
            "Resident memory of the processes of a container, in bytes.",
            |container: &Self, samples| samples.add(&[], container.usage.memory_bytes),
        ),
    ];

    /// The labels of cAdvisor, and the node. There it comes from the agent that is asked.
    fn push_labels(&self, labels: &mut String) {
        let (metadata, name) = (self.pod.metadata(), &self.usage.container);
        let id = self.status().map_or("", |status| &status.container_id);
        push_label(labels, "container", name);
        push_label(labels, "id", id);
        push_label(labels, "image", image_of(&self.pod, name));
        push_label(labels, "namespace", &metadata.namespace);
        push_label(labels, "node", &self.node);
        push_label(labels, "pod", &metadata.name);
    }
}

/// The containers that the agents of these nodes have measured.
pub(super) fn containers(snapshot: &Snapshot, nodes: &[HeardNode]) -> Vec<Arc<MeasuredContainer>> {
    let mut found = Vec::new();
    for node in nodes {
        let pods = snapshot.pods_on(&node.name);
        let pods: BTreeMap<&str, &Arc<Pod>> = pods.map(|pod| (pod.metadata().uid.as_str(), pod)).collect();
        let mut measured = node.usage.iter().flat_map(|usage| &usage.containers).peekable();
        while let Some(usage) = measured.next() {
            // An earlier run that has not quite ended comes before the current one.
            let is_earlier = measured
                .peek()
                .is_some_and(|next| (&next.pod_uid, &next.container) == (&usage.pod_uid, &usage.container));
            if let Some(pod) = pods.get(usage.pod_uid.as_str()).filter(|_| !is_earlier) {
                found.push(Arc::new(MeasuredContainer {
                    pod: Arc::clone(pod),
                    node: node.name.clone(),
                    usage: usage.clone(),
                }));
            }
        }
    }
    found
}

/// Zero means that nothing was measured.
fn add_processor_time(samples: &mut Samples<'_>, labels: &[(&str, &str)], nanos: u64) {
    if nanos > 0 {
        samples.add(labels, Duration::from_nanos(nanos).as_secs_f64());
    }
}
