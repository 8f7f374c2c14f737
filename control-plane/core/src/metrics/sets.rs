//! The metrics of StatefulSets and DaemonSets.

use bosun_proto::Resource;
use bosun_proto::apps_v1::{DaemonSet, StatefulSet};

use super::text::{Samples, push_label};
use super::{Measured, Metric, add_time, gauge};
use crate::kinds::{daemon_set, stateful_set};

impl Measured for StatefulSet {
    const METRICS: &'static [Metric<Self>] = &[
        gauge(
            "kube_statefulset_created",
            "When a StatefulSet was created, in seconds since 1970.",
            |set: &Self, samples| add_time(samples, set.metadata().creation_timestamp),
        ),
        gauge(
            "kube_statefulset_metadata_generation",
            "How often the spec of a StatefulSet was written.",
            |set: &Self, samples| samples.add(&[], set.metadata().generation),
        ),
        gauge(
            "kube_statefulset_status_observed_generation",
            "The generation that the status of a StatefulSet is about.",
            |set: &Self, samples| samples.add(&[], stateful_set::status(set).observed_generation),
        ),
        gauge(
            "kube_statefulset_replicas",
            "How many pods a StatefulSet shall have.",
            |set: &Self, samples| samples.add(&[], stateful_set::spec(set).replicas.unwrap_or(1)),
        ),
        gauge(
            "kube_statefulset_ordinals_start",
            "The number of the first pod of a StatefulSet, if its spec has one.",
            |set: &Self, samples| {
                if let Some(ordinals) = &stateful_set::spec(set).ordinals {
                    samples.add(&[], ordinals.start);
                }
            },
        ),
        gauge(
            "kube_statefulset_status_replicas",
            "How many pods a StatefulSet has.",
            |set: &Self, samples| samples.add(&[], stateful_set::status(set).replicas),
        ),
        gauge(
            "kube_statefulset_status_replicas_ready",
            "How many pods of a StatefulSet are ready.",
            |set: &Self, samples| samples.add(&[], stateful_set::status(set).ready_replicas),
        ),
        gauge(
            "kube_statefulset_status_replicas_available",
            "How many pods of a StatefulSet are available.",
            |set: &Self, samples| samples.add(&[], stateful_set::status(set).available_replicas),
        ),
        gauge(
            "kube_statefulset_status_replicas_current",
            "How many pods of a StatefulSet are from before its update.",
            |set: &Self, samples| samples.add(&[], stateful_set::status(set).current_replicas),
        ),
        gauge(
            "kube_statefulset_status_replicas_updated",
            "How many pods of a StatefulSet are from its present template.",
            |set: &Self, samples| samples.add(&[], stateful_set::status(set).updated_replicas),
        ),
        gauge(
            "kube_statefulset_status_current_revision",
            "The revision of a StatefulSet from before its update.",
            |set: &Self, samples| add_revision(samples, &stateful_set::status(set).current_revision),
        ),
        gauge(
            "kube_statefulset_status_update_revision",
            "The revision with the present template of a StatefulSet.",
            |set: &Self, samples| add_revision(samples, &stateful_set::status(set).update_revision),
        ),
    ];

    fn push_labels(&self, labels: &mut String) {
        push_label(labels, "namespace", &self.metadata().namespace);
        push_label(labels, "statefulset", &self.metadata().name);
    }
}

impl Measured for DaemonSet {
    const METRICS: &'static [Metric<Self>] = &[
        gauge(
            "kube_daemonset_created",
            "When a DaemonSet was created, in seconds since 1970.",
            |set: &Self, samples| add_time(samples, set.metadata().creation_timestamp),
        ),
        gauge(
            "kube_daemonset_metadata_generation",
            "How often the spec of a DaemonSet was written.",
            |set: &Self, samples| samples.add(&[], set.metadata().generation),
        ),
        gauge(
            "kube_daemonset_status_observed_generation",
            "The generation that the status of a DaemonSet is about.",
            |set: &Self, samples| samples.add(&[], daemon_set::status(set).observed_generation),
        ),
        gauge(
            "kube_daemonset_status_desired_number_scheduled",
            "How many nodes should have a pod of a DaemonSet.",
            |set: &Self, samples| samples.add(&[], daemon_set::status(set).desired_number_scheduled),
        ),
        gauge(
            "kube_daemonset_status_current_number_scheduled",
            "How many of these nodes have one.",
            |set: &Self, samples| samples.add(&[], daemon_set::status(set).current_number_scheduled),
        ),
        gauge(
            "kube_daemonset_status_number_misscheduled",
            "How many nodes have a pod of a DaemonSet that should have none.",
            |set: &Self, samples| samples.add(&[], daemon_set::status(set).number_misscheduled),
        ),
        gauge(
            "kube_daemonset_status_number_ready",
            "On how many nodes the pod of a DaemonSet is ready.",
            |set: &Self, samples| samples.add(&[], daemon_set::status(set).number_ready),
        ),
        gauge(
            "kube_daemonset_status_number_available",
            "On how many nodes the pod of a DaemonSet is available.",
            |set: &Self, samples| samples.add(&[], daemon_set::status(set).number_available),
        ),
        gauge(
            "kube_daemonset_status_number_unavailable",
            "On how many nodes the pod of a DaemonSet is missing or not available.",
            |set: &Self, samples| samples.add(&[], daemon_set::status(set).number_unavailable),
        ),
        gauge(
            "kube_daemonset_status_updated_number_scheduled",
            "On how many nodes the pod of a DaemonSet is from the present template.",
            |set: &Self, samples| samples.add(&[], daemon_set::status(set).updated_number_scheduled),
        ),
    ];

    fn push_labels(&self, labels: &mut String) {
        push_label(labels, "namespace", &self.metadata().namespace);
        push_label(labels, "daemonset", &self.metadata().name);
    }
}

fn add_revision(samples: &mut Samples<'_>, revision: &str) {
    if !revision.is_empty() {
        samples.add(&[("revision", revision)], 1);
    }
}
