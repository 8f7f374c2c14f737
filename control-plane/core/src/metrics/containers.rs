//! The metrics of containers that follow from the status and the spec of their pods.

use std::collections::BTreeMap;

use bosun_proto::Quantity;
use bosun_proto::core_v1::{
    Container, ContainerState, ContainerStateTerminated, ContainerStatus, Pod, ResourceRequirements,
};

use super::Samples;
use crate::kinds::pod::{container_status, spec, status};

/// The image of a host process whose manifest names none. Dashboards leave out containers without an image.
const NO_IMAGE: &str = "none";

/// One of the two lists of containers in a pod. Each has metrics of its own.
pub(super) trait ContainerList {
    fn specs(pod: &Pod) -> &[Container];
    fn statuses(pod: &Pod) -> &[ContainerStatus];
}

/// `spec.containers`.
pub(super) struct Regular;

impl ContainerList for Regular {
    fn specs(pod: &Pod) -> &[Container] {
        &spec(pod).containers
    }

    fn statuses(pod: &Pod) -> &[ContainerStatus] {
        &status(pod).container_statuses
    }
}

/// `spec.initContainers`, with the sidecars.
pub(super) struct Init;

impl ContainerList for Init {
    fn specs(pod: &Pod) -> &[Container] {
        &spec(pod).init_containers
    }

    fn statuses(pod: &Pod) -> &[ContainerStatus] {
        &status(pod).init_container_statuses
    }
}

/// The image that a container runs.
pub(super) fn image_of<'a>(pod: &'a Pod, container: &str) -> &'a str {
    let running = container_status(pod, container).map_or("", |status| &status.image);
    [running, image_in_spec(pod, container), NO_IMAGE]
        .into_iter()
        .find(|image| !image.is_empty())
        .unwrap_or_default()
}

fn image_in_spec<'a>(pod: &'a Pod, name: &str) -> &'a str {
    let spec = spec(pod);
    let mut containers = spec.containers.iter().chain(&spec.init_containers);
    let found = containers.find(|container| container.name == name);
    found.map_or("", |container| &container.image)
}

pub(super) fn info(pod: &Pod, samples: &mut Samples<'_>) {
    for status in Regular::statuses(pod) {
        samples.add(&info_labels(pod, status), 1);
    }
}

pub(super) fn init_info(pod: &Pod, samples: &mut Samples<'_>) {
    for status in Init::statuses(pod) {
        let container = Init::specs(pod).iter().find(|found| found.name == status.name);
        let policy = container.and_then(|container| container.restart_policy.as_deref());
        let policy = [("restart_policy", policy.unwrap_or_default())];
        samples.add(&[&info_labels(pod, status)[..], &policy[..]].concat(), 1);
    }
}

fn info_labels<'a>(pod: &'a Pod, status: &'a ContainerStatus) -> [(&'a str, &'a str); 5] {
    [
        ("container", &status.name),
        ("image_spec", image_in_spec(pod, &status.name)),
        ("image", &status.image),
        ("image_id", &status.image_id),
        ("container_id", &status.container_id),
    ]
}

pub(super) fn started(pod: &Pod, samples: &mut Samples<'_>) {
    for status in Regular::statuses(pod) {
        let start = status.state.as_ref().and_then(|state| {
            let running = state.running.as_ref().and_then(|running| running.started_at);
            running.or_else(|| state.terminated.as_ref()?.started_at)
        });
        if let Some(start) = start {
            samples.add(&[("container", &status.name)], start.seconds);
        }
    }
}

pub(super) fn waiting<List: ContainerList>(pod: &Pod, samples: &mut Samples<'_>) {
    add_whether::<List>(pod, samples, |state| state.waiting.is_some());
}

pub(super) fn running<List: ContainerList>(pod: &Pod, samples: &mut Samples<'_>) {
    add_whether::<List>(pod, samples, |state| state.running.is_some());
}

pub(super) fn terminated<List: ContainerList>(pod: &Pod, samples: &mut Samples<'_>) {
    add_whether::<List>(pod, samples, |state| state.terminated.is_some());
}

fn add_whether<List: ContainerList>(
    pod: &Pod,
    samples: &mut Samples<'_>,
    holds: fn(&ContainerState) -> bool,
) {
    for status in List::statuses(pod) {
        let holds = status.state.as_ref().is_some_and(holds);
        samples.add(&[("container", &status.name)], i32::from(holds));
    }
}

pub(super) fn waiting_reason<List: ContainerList>(pod: &Pod, samples: &mut Samples<'_>) {
    for status in List::statuses(pod) {
        let state = status.state.as_ref();
        if let Some(waiting) = state.and_then(|state| state.waiting.as_ref()) {
            add_reason(samples, status, &waiting.reason);
        }
    }
}

pub(super) fn terminated_reason<List: ContainerList>(pod: &Pod, samples: &mut Samples<'_>) {
    for status in List::statuses(pod) {
        let state = status.state.as_ref();
        if let Some(end) = state.and_then(|state| state.terminated.as_ref()) {
            add_reason(samples, status, &end.reason);
        }
    }
}

pub(super) fn last_terminated_reason<List: ContainerList>(pod: &Pod, samples: &mut Samples<'_>) {
    for status in List::statuses(pod) {
        if let Some(end) = last_end(status) {
            add_reason(samples, status, &end.reason);
        }
    }
}

fn add_reason(samples: &mut Samples<'_>, status: &ContainerStatus, reason: &str) {
    samples.add(&[("container", &status.name), ("reason", reason)], 1);
}

pub(super) fn last_terminated_exit_code<List: ContainerList>(pod: &Pod, samples: &mut Samples<'_>) {
    for status in List::statuses(pod) {
        if let Some(end) = last_end(status) {
            samples.add(&[("container", &status.name)], end.exit_code);
        }
    }
}

fn last_end(status: &ContainerStatus) -> Option<&ContainerStateTerminated> {
    status.last_state.as_ref()?.terminated.as_ref()
}

pub(super) fn ready<List: ContainerList>(pod: &Pod, samples: &mut Samples<'_>) {
    for status in List::statuses(pod) {
        samples.add(&[("container", &status.name)], i32::from(status.ready));
    }
}

pub(super) fn restarts<List: ContainerList>(pod: &Pod, samples: &mut Samples<'_>) {
    for status in List::statuses(pod) {
        samples.add(&[("container", &status.name)], status.restart_count);
    }
}

pub(super) fn requests<List: ContainerList>(pod: &Pod, samples: &mut Samples<'_>) {
    add_amounts::<List>(pod, samples, |resources| &resources.requests);
}

pub(super) fn limits<List: ContainerList>(pod: &Pod, samples: &mut Samples<'_>) {
    add_amounts::<List>(pod, samples, |resources| &resources.limits);
}

fn add_amounts<List: ContainerList>(
    pod: &Pod,
    samples: &mut Samples<'_>,
    amounts: fn(&ResourceRequirements) -> &BTreeMap<String, Quantity>,
) {
    let spec = spec(pod);
    for container in List::specs(pod) {
        let labels = [("container", &*container.name), ("node", &*spec.node_name)];
        for (resource, quantity) in container.resources.iter().flat_map(amounts) {
            add_amount(samples, &labels, resource, quantity);
        }
    }
}

/// Adds an amount of a resource in its unit. Source of names and units: kube-state-metrics.
pub(super) fn add_amount(
    samples: &mut Samples<'_>,
    labels: &[(&str, &str)],
    resource: &str,
    quantity: &Quantity,
) {
    let unit = match resource {
        "cpu" => "core",
        "memory" | "storage" | "ephemeral-storage" => "byte",
        _ if resource.starts_with("hugepages-") => "byte",
        _ => "integer",
    };
    let name = resource.replace(|letter: char| !letter.is_ascii_alphanumeric(), "_");
    let labels = [labels, &[("resource", &*name), ("unit", unit)][..]].concat();
    if unit == "core" {
        let milli = quantity.milli();
        samples.add(&labels, format_args!("{}.{:03}", milli / 1_000, milli % 1_000));
    } else {
        samples.add(&labels, quantity.value());
    }
}
