//! The metrics of nodes and namespaces.

use bosun_proto::Resource;
use bosun_proto::core_v1::{Namespace, Node};

use super::containers::add_amount;
use super::text::push_label;
use super::{Measured, Metric, Samples, add_condition, add_time, gauge};
use crate::daily_backups::DailyBackups;
use crate::kinds::namespace;
use crate::kinds::node::{spec, status};

/// How labels begin that name the roles of a node. Source: Kubernetes.
const ROLE: &str = "node-role.kubernetes.io/";

impl Measured for Node {
    const METRICS: &'static [Metric<Self>] = &[
        gauge("kube_node_info", "What a node is.", add_info),
        gauge(
            "kube_node_created",
            "When a node was created, in seconds since 1970.",
            |node: &Self, samples| add_time(samples, node.metadata().creation_timestamp),
        ),
        gauge(
            "kube_node_role",
            "The roles of a node.",
            |node: &Self, samples| {
                let labels = node.metadata().labels.keys();
                for role in labels.filter_map(|label| label.strip_prefix(ROLE)) {
                    samples.add(&[("role", role)], 1);
                }
            },
        ),
        gauge(
            "kube_node_spec_unschedulable",
            "Whether a node is cordoned.",
            |node: &Self, samples| samples.add(&[], i32::from(spec(node).unschedulable)),
        ),
        gauge(
            "kube_node_spec_taint",
            "The taints of a node.",
            |node: &Self, samples| {
                for taint in &spec(node).taints {
                    let (key, value, effect) = (&*taint.key, &*taint.value, &*taint.effect);
                    samples.add(&[("key", key), ("value", value), ("effect", effect)], 1);
                }
            },
        ),
        gauge(
            "kube_node_status_condition",
            "The conditions of a node.",
            |node: &Self, samples| {
                for condition in &status(node).conditions {
                    let labels = [("condition", &*condition.r#type)];
                    add_condition(samples, &labels, "status", &condition.status);
                }
            },
        ),
        gauge(
            "kube_node_status_capacity",
            "What a node has.",
            |node: &Self, samples| {
                for (resource, quantity) in &status(node).capacity {
                    add_amount(samples, &[], resource, quantity);
                }
            },
        ),
        gauge(
            "kube_node_status_allocatable",
            "What pods may request of a node.",
            |node: &Self, samples| {
                for (resource, quantity) in &status(node).allocatable {
                    add_amount(samples, &[], resource, quantity);
                }
            },
        ),
    ];

    fn push_labels(&self, labels: &mut String) {
        push_label(labels, "node", &self.metadata().name);
    }
}

fn add_info(node: &Node, samples: &mut Samples<'_>) {
    let (spec, status) = (spec(node), status(node));
    let info = status.node_info.clone().unwrap_or_default();
    let mut addresses = status.addresses.iter();
    let internal = addresses.find(|address| address.r#type == "InternalIP");
    samples.add(
        &[
            ("kernel_version", &info.kernel_version),
            ("os_image", &info.os_image),
            ("container_runtime_version", &info.container_runtime_version),
            ("kubelet_version", &info.kubelet_version),
            ("kubeproxy_version", &info.kube_proxy_version),
            ("provider_id", &spec.provider_id),
            ("pod_cidr", &spec.pod_cidr),
            ("system_uuid", &info.system_uuid),
            ("internal_ip", internal.map_or("", |internal| &internal.address)),
        ],
        1,
    );
}

impl Measured for Namespace {
    const METRICS: &'static [Metric<Self>] = &[
        gauge(
            "kube_namespace_created",
            "When a namespace was created, in seconds since 1970.",
            |namespace: &Self, samples| add_time(samples, namespace.metadata().creation_timestamp),
        ),
        gauge(
            "bosun_last_backup_timestamp_seconds",
            "When the last good daily backup of the cluster was made, in seconds since 1970. 0 if there is none, and absent if they are off.",
            |namespace: &Self, samples| {
                if let Some(backups) = DailyBackups::in_namespace(namespace) {
                    samples.add(&[], backups.last_time.map_or(0, |time| time.seconds));
                }
            },
        ),
        gauge(
            "kube_namespace_status_phase",
            "The phase of a namespace.",
            |namespace: &Self, samples| {
                let current = &namespace::status(namespace).phase;
                for phase in ["Active", "Terminating"] {
                    samples.add(&[("phase", phase)], i32::from(current == phase));
                }
            },
        ),
    ];

    fn push_labels(&self, labels: &mut String) {
        push_label(labels, "namespace", &self.metadata().name);
    }
}
