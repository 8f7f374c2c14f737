//! The metrics of ConfigMaps and Secrets. None of them has anything of their data.

use bosun_proto::Resource;
use bosun_proto::core_v1::{ConfigMap, Secret};

use super::text::push_label;
use super::{Measured, Metric, add_time, gauge};

impl Measured for ConfigMap {
    const METRICS: &'static [Metric<Self>] = &[
        gauge(
            "kube_configmap_info",
            "That a ConfigMap exists.",
            |_: &Self, samples| {
                samples.add(&[], 1);
            },
        ),
        gauge(
            "kube_configmap_created",
            "When a ConfigMap was created, in seconds since 1970.",
            |map: &Self, samples| add_time(samples, map.metadata().creation_timestamp),
        ),
    ];

    fn push_labels(&self, labels: &mut String) {
        push_label(labels, "namespace", &self.metadata().namespace);
        push_label(labels, "configmap", &self.metadata().name);
    }
}

impl Measured for Secret {
    const METRICS: &'static [Metric<Self>] = &[
        gauge(
            "kube_secret_info",
            "That a Secret exists.",
            |_: &Self, samples| {
                samples.add(&[], 1);
            },
        ),
        gauge(
            "kube_secret_type",
            "The type of a Secret.",
            |secret: &Self, samples| {
                samples.add(&[("type", &secret.r#type)], 1);
            },
        ),
        gauge(
            "kube_secret_created",
            "When a Secret was created, in seconds since 1970.",
            |secret: &Self, samples| add_time(samples, secret.metadata().creation_timestamp),
        ),
    ];

    fn push_labels(&self, labels: &mut String) {
        push_label(labels, "namespace", &self.metadata().namespace);
        push_label(labels, "secret", &self.metadata().name);
    }
}
