//! What monitoring programs hear about the objects of a cluster, and about what its agents have measured. Names, types and labels are
//! those of kube-state-metrics, the kubelet and cAdvisor, so that dashboards and alerts for Kubernetes work. Pure.

mod autoscalers;
mod configuration;
mod containers;
mod deployments;
mod disruption_budgets;
mod kubelet;
mod measured;
mod network;
mod nodes;
mod pods;
mod sets;
mod text;
mod volumes;
mod workloads;

use std::sync::Arc;

use bosun_proto::apps_v1::{DaemonSet, Deployment, ReplicaSet, StatefulSet};
use bosun_proto::autoscaling_v2::HorizontalPodAutoscaler;
use bosun_proto::batch_v1::{CronJob, Job};
use bosun_proto::core_v1::{
    ConfigMap, Namespace, Node, PersistentVolume, PersistentVolumeClaim, Pod, ReplicationController, Secret,
    Service,
};
use bosun_proto::discovery_v1::EndpointSlice;
use bosun_proto::meta_v1::ObjectMeta;
use bosun_proto::networking_v1::{Ingress, NetworkPolicy};
use bosun_proto::policy_v1::PodDisruptionBudget;
use bosun_proto::storage_v1::StorageClass;
use bosun_proto::{Resource, Time};

pub use kubelet::KubeletEndpoint;
pub use measured::HeardNode;
pub use text::{MetricType, MetricsText, Samples};

use crate::state::Snapshot;
use crate::volumes::ClaimFacts;

/// A piece of text ends when it is longer than this. So the metrics of 100,000 pods are never in memory as a whole.
pub const PIECE_BYTES: usize = 64 << 10;

/// Metrics as text, in pieces.
pub struct MetricsPieces {
    text: MetricsText,
    /// What is left, in reverse order.
    left: Vec<Box<dyn Section>>,
}

impl MetricsPieces {
    /// Begins with this text.
    pub fn new(text: MetricsText) -> Self {
        Self {
            text,
            left: Vec::new(),
        }
    }

    /// Adds the metrics of all objects, and of these nodes, which the leader hears. The snapshot is not needed any more afterwards.
    pub fn add_cluster(&mut self, snapshot: &Snapshot, nodes: Vec<HeardNode>) {
        let containers = measured::containers(snapshot, &nodes);
        let usages = nodes
            .iter()
            .filter_map(|node| Some((node.name.clone(), node.usage.clone()?)));
        let claims = ClaimFacts::all(snapshot, None, &usages.collect());
        self.left = vec![
            MetricsOf::all(containers),
            MetricsOf::<HeardNode>::all(nodes.into_iter().map(Arc::new).collect()),
            objects::<Pod>(snapshot),
            objects::<ReplicaSet>(snapshot),
            objects::<ReplicationController>(snapshot),
            objects::<HorizontalPodAutoscaler>(snapshot),
            objects::<Deployment>(snapshot),
            objects::<StatefulSet>(snapshot),
            objects::<DaemonSet>(snapshot),
            objects::<Job>(snapshot),
            objects::<CronJob>(snapshot),
            MetricsOf::<ClaimFacts>::all(claims.into_iter().map(Arc::new).collect()),
            objects::<PersistentVolumeClaim>(snapshot),
            objects::<PersistentVolume>(snapshot),
            objects::<StorageClass>(snapshot),
            objects::<PodDisruptionBudget>(snapshot),
            objects::<Service>(snapshot),
            objects::<EndpointSlice>(snapshot),
            objects::<Ingress>(snapshot),
            objects::<NetworkPolicy>(snapshot),
            objects::<ConfigMap>(snapshot),
            objects::<Secret>(snapshot),
            objects::<Namespace>(snapshot),
            objects::<Node>(snapshot),
        ];
    }
}

impl Iterator for MetricsPieces {
    type Item = String;

    fn next(&mut self) -> Option<String> {
        while let Some(section) = self.left.last_mut() {
            if section.write(&mut self.text) == Progress::Full {
                break;
            }
            self.left.pop();
        }
        let piece = self.text.take();
        (!piece.is_empty()).then_some(piece)
    }
}

fn objects<T: Measured + Resource>(snapshot: &Snapshot) -> Box<dyn Section> {
    MetricsOf::<T>::all(snapshot.all::<T>(None).cloned().collect())
}

/// Something with metrics.
trait Measured: Send + Sync + Sized + 'static {
    /// Its metrics.
    const METRICS: &'static [Metric<Self>];

    /// Adds the labels that all its samples have, by [`text::push_label`].
    fn push_labels(&self, labels: &mut String);
}

/// A metric of all things of one type.
struct Metric<T> {
    name: &'static str,
    value_type: MetricType,
    help: &'static str,
    /// Adds the samples of one of them.
    add_samples: fn(&T, &mut Samples<'_>),
}

const fn gauge<T>(
    name: &'static str,
    help: &'static str,
    add_samples: fn(&T, &mut Samples<'_>),
) -> Metric<T> {
    Metric {
        name,
        value_type: MetricType::Gauge,
        help,
        add_samples,
    }
}

const fn counter<T>(
    name: &'static str,
    help: &'static str,
    add_samples: fn(&T, &mut Samples<'_>),
) -> Metric<T> {
    Metric {
        value_type: MetricType::Counter,
        ..gauge(name, help, add_samples)
    }
}

/// Whether a text can take more.
#[derive(PartialEq, Eq)]
enum Progress {
    /// The piece is long enough, and the section goes on in the next one.
    Full,
    /// The section is at its end.
    Finished,
}

/// Metrics that are written in pieces.
trait Section: Send {
    fn write(&mut self, text: &mut MetricsText) -> Progress;
}

/// The metrics of all things of one type. The samples of a metric have to follow each other, so this goes through all things for each
/// metric.
struct MetricsOf<T> {
    things: Vec<Arc<T>>,
    /// The place of the current metric.
    metric: usize,
    /// The place of the next thing.
    next: usize,
    /// The labels of one thing.
    labels: String,
}

impl<T: Measured> MetricsOf<T> {
    fn all(things: Vec<Arc<T>>) -> Box<dyn Section> {
        Box::new(Self {
            things,
            metric: 0,
            next: 0,
            labels: String::new(),
        })
    }
}

impl<T: Measured> Section for MetricsOf<T> {
    fn write(&mut self, text: &mut MetricsText) -> Progress {
        while let Some(metric) = T::METRICS.get(self.metric) {
            if self.next == 0 && !text.begin(metric.name, metric.value_type, metric.help) {
                self.metric += 1;
                continue;
            }
            while let Some(thing) = self.things.get(self.next) {
                self.labels.clear();
                thing.push_labels(&mut self.labels);
                (metric.add_samples)(thing, &mut text.samples(metric.name, &self.labels));
                self.next += 1;
                if text.length() >= PIECE_BYTES {
                    return Progress::Full;
                }
            }
            self.metric += 1;
            self.next = 0;
        }
        Progress::Finished
    }
}

/// Adds a time in seconds since 1970, if there is one.
fn add_time(samples: &mut Samples<'_>, time: Option<Time>) {
    if let Some(time) = time {
        samples.add(&[], time.seconds);
    }
}

/// Adds a sample for each status that a condition can have: 1 for the current one.
fn add_condition(samples: &mut Samples<'_>, labels: &[(&str, &str)], label: &str, status: &str) {
    for (possible, value) in [("True", "true"), ("False", "false"), ("Unknown", "unknown")] {
        let labels = [labels, &[(label, value)][..]].concat();
        samples.add(&labels, i32::from(status == possible));
    }
}

/// Adds a sample for each owner; one with empty labels if there is none.
fn add_owners(metadata: &ObjectMeta, samples: &mut Samples<'_>) {
    let mut add = |kind: &str, name: &str, is_controller: &str| {
        let labels = [
            ("owner_kind", kind),
            ("owner_name", name),
            ("owner_is_controller", is_controller),
        ];
        samples.add(&labels, 1);
    };
    if metadata.owner_references.is_empty() {
        add("", "", "");
    }
    for owner in &metadata.owner_references {
        add(
            &owner.kind,
            &owner.name,
            true_or_false(owner.controller == Some(true)),
        );
    }
}

fn true_or_false(value: bool) -> &'static str {
    if value { "true" } else { "false" }
}
