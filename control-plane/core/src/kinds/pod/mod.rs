//! Pods: their rules, and functions that read a pod. Defaults, validation and columns are in the files beside this
//! one.

mod assumed_ends;
mod changes;
mod columns;
pub(super) mod defaults;
mod failure;
pub mod new_lines;
pub mod node_loss_times;
mod obstacle;
mod output;
mod settings;
pub mod terms;
pub mod token_volume;
pub(crate) mod totals;
mod unused_image;
pub(super) mod validation;

use std::sync::LazyLock;

use bosun_proto::core_v1::{
    ContainerStatus, Pod, PodCondition, PodSpec, PodStatus, PodTemplateSpec, ResourceRequirements,
};
use bosun_proto::meta_v1::{ObjectMeta, OwnerReference};
use bosun_proto::node_loss::NODE_LOST;
use bosun_proto::scalars::{Quantity, Time};

pub(crate) use assumed_ends::{STATUS_UNKNOWN, assume_ends};
pub use assumed_ends::{is_assumed, is_reported_running, lacks_ends, remove_assumed_ends, reported_end};
pub(crate) use defaults::fill_host_ports;
pub use failure::{
    ERROR, EVICTED, FailureCause, decisive_end, failure_cause, interruption, was_deleted_before_end,
};
pub use obstacle::{STARTING_REASONS, has_cause, is_held_up, is_stuck, obstacle, pull_progress};
pub use output::{RunState, has_run, is_past_waiting, run_state, why_no_output};
pub use settings::{
    claims_named_by, projected_tokens, settings_named_by, settings_needed_by, wants_api_access,
    written_claims,
};
pub use unused_image::{UnusedImage, unused_image};
pub(crate) use validation::ephemeral::errors as ephemeral_container_errors;

use super::controller_revision::REVISION_LABEL;
use super::deployment::revision::HASH_LABEL;
use super::{Column, Rules, unenforced};
use crate::field_error::FieldError;
use crate::validation::check::Check;

/// The default of `terminationGracePeriodSeconds`: the time between the request to stop and the kill. Source:
/// Kubernetes' pod defaults.
pub const DEFAULT_GRACE_SECONDS: i64 = 30;

/// The phases of a pod; they only go forward.
pub mod phase {
    /// Not all containers have been started once.
    pub const PENDING: &str = "Pending";
    /// At least one container runs, or will be restarted.
    pub const RUNNING: &str = "Running";
    /// All containers have succeeded and will not be restarted.
    pub const SUCCEEDED: &str = "Succeeded";
    /// All containers have ended, at least one has failed, and none will be restarted.
    pub const FAILED: &str = "Failed";
}

static NO_SPEC: LazyLock<PodSpec> = LazyLock::new(PodSpec::default);
static NO_STATUS: LazyLock<PodStatus> = LazyLock::new(PodStatus::default);

impl Rules for Pod {
    fn fill_defaults(&mut self) {
        defaults::fill_pod(self.spec.get_or_insert_default());
    }

    fn keep_omitted(&mut self, stored: &Self) {
        let kept = spec(stored);
        let spec = self.spec.get_or_insert_default();
        // Admission may have filled in the account `default`, and what the pod gets from its account.
        if spec.service_account_name.is_empty()
            && spec.service_account.is_empty()
            && kept.service_account_name == service_account_name(spec)
        {
            spec.service_account_name.clone_from(&kept.service_account_name);
            if kept.automount_service_account_token == Some(false) {
                spec.automount_service_account_token.get_or_insert(false);
            }
        }
        if spec.image_pull_secrets.is_empty() {
            spec.image_pull_secrets.clone_from(&kept.image_pull_secrets);
        }
        token_volume::keep(kept, spec);
        spec.priority = spec.priority.or(kept.priority);
        if spec.preemption_policy.is_none() {
            spec.preemption_policy.clone_from(&kept.preemption_policy);
        }
    }

    /// An agent that is cut off would not learn of a change. Clients of Kubernetes also drop the field, which they do not know.
    fn keep_stored(&mut self, stored: &Self) {
        let recorded = &status(stored).on_node_loss;
        if status(self).on_node_loss != *recorded {
            self.status
                .get_or_insert_default()
                .on_node_loss
                .clone_from(recorded);
        }
    }

    fn prepare_create(&mut self, now: Time) {
        initialise_status(self);
        if !spec(self).scheduling_gates.is_empty() {
            let gated = PodCondition {
                r#type: "PodScheduled".into(),
                status: "False".into(),
                reason: "SchedulingGated".into(),
                message: "waits until all of spec.schedulingGates are taken away".into(),
                last_transition_time: Some(now),
                ..PodCondition::default()
            };
            set_condition(self.status.get_or_insert_default(), gated);
        }
    }

    fn validate(&self) -> Vec<FieldError> {
        Check::collect(|check| check.at("spec", |check| validation::check_spec(check, spec(self))))
    }

    fn validate_update(&self, old: &Self) -> Vec<FieldError> {
        Check::collect(|check| changes::check_update(check, old, self))
    }

    fn validate_status_update(&self, old: &Self) -> Vec<FieldError> {
        Check::collect(|check| changes::check_status_update(check, old, self))
    }

    fn warnings(&self) -> Vec<String> {
        unenforced::of_pod(spec(self), "spec")
    }

    const SELECTABLE_FIELDS: &'static [&'static str] = &[
        "spec.nodeName",
        "spec.restartPolicy",
        "spec.schedulerName",
        "spec.serviceAccountName",
        "spec.hostNetwork",
        "status.phase",
        "status.podIP",
        "status.nominatedNodeName",
    ];

    fn selectable_field(&self, path: &str) -> String {
        let (spec, status) = (spec(self), status(self));
        match path {
            "spec.nodeName" => spec.node_name.clone(),
            "spec.restartPolicy" => spec.restart_policy.clone(),
            "spec.schedulerName" => spec.scheduler_name.clone(),
            "spec.serviceAccountName" => spec.service_account_name.clone(),
            "spec.hostNetwork" => spec.host_network.to_string(),
            "status.phase" => status.phase.clone(),
            "status.podIP" => status.pod_ip.clone(),
            "status.nominatedNodeName" => status.nominated_node_name.clone(),
            _ => String::new(),
        }
    }

    const COLUMNS: &'static [Column] = columns::COLUMNS;

    fn cells(&self, now: Time) -> Vec<String> {
        columns::cells(self, now)
    }
}

/// The spec; an empty one when there is none.
pub fn spec(pod: &Pod) -> &PodSpec {
    pod.spec.as_deref().unwrap_or(&NO_SPEC)
}

/// True if a container has no image. Only nodes that run pods as processes of the host can run it.
pub fn lacks_image(spec: &PodSpec) -> bool {
    let mut containers = spec.init_containers.iter().chain(&spec.containers);
    containers.any(|container| container.image.is_empty())
}

/// The images of all containers, also of ephemeral ones.
pub fn images(spec: &PodSpec) -> impl Iterator<Item = &str> {
    let containers = spec.init_containers.iter().chain(&spec.containers);
    let ephemeral = spec
        .ephemeral_containers
        .iter()
        .filter_map(|added| added.ephemeral_container_common.as_ref());
    containers
        .map(|container| container.image.as_str())
        .chain(ephemeral.map(|container| container.image.as_str()))
}

/// The status; an empty one when there is none.
pub fn status(pod: &Pod) -> &PodStatus {
    pod.status.as_ref().unwrap_or(&NO_STATUS)
}

/// The ServiceAccount under which a pod runs. Source of the default: Kubernetes.
pub fn service_account_name(spec: &PodSpec) -> &str {
    match spec.service_account_name.as_str() {
        "" => "default",
        name => name,
    }
}

/// True in a final phase.
pub fn is_finished(pod: &Pod) -> bool {
    let phase = status(pod).phase.as_str();
    phase == phase::SUCCEEDED || phase == phase::FAILED
}

/// True while the condition Ready holds.
pub fn is_ready(pod: &Pod) -> bool {
    condition(pod, "Ready").is_some_and(|ready| ready.status == "True")
}

/// True for a pod that neither has finished nor is being deleted: what owners count.
pub fn is_active(pod: &Pod) -> bool {
    !is_finished(pod) && !is_terminating(pod)
}

/// True for a pod that is ready, and neither evicted nor being deleted.
pub fn is_healthy(pod: &Pod) -> bool {
    is_active(pod) && is_ready(pod) && evicted_at(pod).is_none()
}

/// True while the pod is being deleted.
pub fn is_terminating(pod: &Pod) -> bool {
    pod.metadata
        .as_ref()
        .is_some_and(|metadata| metadata.deletion_timestamp.is_some())
}

/// The labels by which Deployments, and StatefulSets and DaemonSets, tell the pods of their revisions apart.
const REVISION_LABELS: [&str; 2] = [HASH_LABEL, REVISION_LABEL];

/// Whether the pod belongs to an object that replaces its pods when their template changes.
pub fn has_revision(pod: &Pod) -> bool {
    let labels = pod.metadata.as_ref().map(|metadata| &metadata.labels);
    labels.is_some_and(|labels| REVISION_LABELS.iter().any(|name| labels.contains_key(*name)))
}

/// The `schedulerName` of pods that name none. Source: Kubernetes.
pub const DEFAULT_SCHEDULER: &str = "default-scheduler";

/// The node that a waiting pod is nominated to.
pub fn nominated_node(pod: &Pod) -> Option<&str> {
    let waits = spec(pod).node_name.is_empty() && is_active(pod);
    let node = status(pod).nominated_node_name.as_str();
    (waits && !node.is_empty()).then_some(node)
}

/// True for a pod that needs a node from our scheduler.
pub fn needs_node(pod: &Pod) -> bool {
    let spec = spec(pod);
    let is_ours = || spec.scheduler_name.is_empty() || spec.scheduler_name == DEFAULT_SCHEDULER;
    spec.node_name.is_empty() && is_ours() && spec.scheduling_gates.is_empty() && is_active(pod)
}

/// Whether the pod finishes when its containers succeed.
pub fn ends_by_itself(pod: &Pod) -> bool {
    matches!(spec(pod).restart_policy.as_str(), "Never" | "OnFailure")
}

/// True for a `wait` pod that is being deleted. No lease limits how long it may still run, so it keeps its place and its claims
/// until its agent reports the end, or an operator declares the machine off.
pub fn is_ending_unconfirmed(pod: &Pod) -> bool {
    is_terminating(pod) && !is_finished(pod) && bosun_proto::node_loss::waits_for_its_node(pod)
}

/// Whether the pod's annotation asks for a policy under which only one copy may run. Then no replacement starts before its end.
pub fn is_single_copy(pod: &Pod) -> bool {
    use bosun_proto::node_loss::{KEEP, ON_NODE_LOSS_ANNOTATION};
    let chosen = pod
        .metadata
        .as_ref()
        .and_then(|metadata| metadata.annotations.get(ON_NODE_LOSS_ANNOTATION));
    chosen.is_some_and(|chosen| chosen != KEEP)
}

/// True for a pod that was created with `spec.nodeName`, until the scheduler has accepted it on that node.
pub fn awaits_node_admission(pod: &Pod) -> bool {
    status(pod).start_time.is_none()
        && !spec(pod).node_name.is_empty()
        && is_active(pod)
        && condition(pod, "PodScheduled").is_none_or(|scheduled| scheduled.status != "True")
}

/// A condition by type.
pub fn condition<'a>(pod: &'a Pod, condition_type: &str) -> Option<&'a PodCondition> {
    status(pod)
        .conditions
        .iter()
        .find(|condition| condition.r#type == condition_type)
}

/// Whether the pod ended by a disruption, such as the loss of its node, and not by itself.
pub fn is_disrupted(pod: &Pod) -> bool {
    condition(pod, "DisruptionTarget").is_some_and(|condition| condition.status == "True")
}

/// When the pod was disrupted, if it was.
pub fn disrupted_at(pod: &Pod) -> Option<Time> {
    condition(pod, "DisruptionTarget")
        .filter(|condition| condition.status == "True")?
        .last_transition_time
}

/// True for a pod that has failed because its node was silent or deleted.
pub fn is_lost(pod: &Pod) -> bool {
    status(pod).reason == NODE_LOST && status(pod).phase == phase::FAILED
}

/// The reason of a pod's condition Ready while its node sends no heartbeats. Its agent never gives this reason.
pub const NODE_NOT_READY: &str = "NodeNotReady";

/// True from when the pod's node falls silent until its agent reports the pod again.
pub fn is_node_silent(pod: &Pod) -> bool {
    condition(pod, "Ready").is_some_and(|ready| ready.reason == NODE_NOT_READY)
}

/// The reason of the condition DisruptionTarget after a client has asked for an eviction.
pub const EVICTION_REASON: &str = "EvictionByEvictionAPI";

/// When a client has evicted the pod. Its deletion may begin later.
pub fn evicted_at(pod: &Pod) -> Option<Time> {
    condition(pod, "DisruptionTarget")
        .filter(|condition| condition.status == "True" && condition.reason == EVICTION_REASON)?
        .last_transition_time
}

/// Replaces the condition of the same type, or adds it, see [`keep_since`].
pub fn set_condition(status: &mut PodStatus, mut condition: PodCondition) {
    let present = status
        .conditions
        .iter_mut()
        .find(|present| present.r#type == condition.r#type);
    let Some(present) = present else {
        return status.conditions.push(condition);
    };
    keep_since(&mut condition, present);
    *present = condition;
}

/// While a condition's status stays the same, so does its lastTransitionTime.
pub fn keep_since(condition: &mut PodCondition, before: &PodCondition) {
    if before.status == condition.status && before.last_transition_time.is_some() {
        condition.last_transition_time = before.last_transition_time;
    }
}

/// Fills in the defaults that only pods have, not templates.
pub fn fill_spec(spec: &mut PodSpec) {
    defaults::fill_pod(spec);
}

/// A pod from a controller's template, in phase Pending. It shares the owners, see [`set_controller`], and the spec
/// with the template, so [`fill_spec`] must have been called for that. [`crate::stamp::Stamp`] adds name, uid and
/// creation time, unless the caller sets them.
pub fn from_template(template: &PodTemplateSpec, generate_name: &str, namespace: &str, now: Time) -> Pod {
    let of_template = template.metadata.clone().unwrap_or_default();
    let metadata = ObjectMeta {
        generate_name: generate_name.into(),
        namespace: namespace.into(),
        labels: of_template.labels,
        annotations: of_template.annotations,
        finalizers: of_template.finalizers,
        owner_references: of_template.owner_references,
        ..ObjectMeta::default()
    };
    let mut pod = Pod {
        metadata: Some(metadata),
        spec: template.spec.clone(),
        status: None,
    };
    pod.prepare_create(now);
    pod
}

/// Sets the owner of all pods that are created from this template.
pub fn set_controller(template: &mut PodTemplateSpec, owner: OwnerReference) {
    let metadata = template.metadata.get_or_insert_default();
    metadata.owner_references = vec![owner].into();
}

fn initialise_status(pod: &mut Pod) {
    let qos_class = qos_class(spec(pod)).into();
    pod.status = Some(PodStatus {
        phase: phase::PENDING.into(),
        qos_class,
        ..PodStatus::default()
    });
}

/// When the pod ended, by its status: the latest reported end of a container; else when it stopped being ready; else when its
/// deletion began; else its creation. Source: Kubernetes' Job back-off.
pub fn finished_at(pod: &Pod) -> Option<Time> {
    let metadata = pod.metadata.as_ref();
    last_container_end(pod)
        .or_else(|| {
            let ready = condition(pod, "Ready").filter(|ready| ready.status == "False")?;
            ready.last_transition_time
        })
        .or_else(|| {
            let grace = metadata?.deletion_grace_period_seconds.unwrap_or(0);
            Some(metadata?.deletion_timestamp?.plus_seconds(-grace))
        })
        .or_else(|| metadata?.creation_timestamp)
}

fn last_container_end(pod: &Pod) -> Option<Time> {
    let end = |container: &ContainerStatus| reported_end(container)?.finished_at;
    container_statuses(pod).filter_map(end).max()
}

/// The statuses of the containers that decide how the pod fares, those of init containers first. Ephemeral containers decide nothing.
pub fn container_statuses(pod: &Pod) -> impl Iterator<Item = &ContainerStatus> {
    let status = status(pod);
    status
        .init_container_statuses
        .iter()
        .chain(&status.container_statuses)
}

/// The status of one container.
pub fn container_status<'a>(pod: &'a Pod, name: &str) -> Option<&'a ContainerStatus> {
    container_statuses(pod)
        .chain(&status(pod).ephemeral_container_statuses)
        .find(|container| container.name == name)
}

/// Guaranteed: every container has limits for cpu and memory, and equal requests. BestEffort: no container has
/// requests or limits for either. Burstable: all others. Resources of the pod as a whole count instead of those of
/// its containers. Source: Kubernetes' quality-of-service classes.
pub fn qos_class(spec: &PodSpec) -> &'static str {
    const RESOURCES: [&str; 2] = ["cpu", "memory"];
    let nothing = ResourceRequirements::default();
    let is_some = |amount: &Quantity| amount.amount().is_ok_and(|amount| amount.nanos() > 0);
    let names_any = |resources: &ResourceRequirements| {
        let amounts = |name: &&str| [resources.requests.get(*name), resources.limits.get(*name)];
        RESOURCES.iter().flat_map(amounts).flatten().any(is_some)
    };
    let is_full = |resources: &ResourceRequirements| {
        RESOURCES.iter().all(|name| {
            let limit = resources.limits.get(*name);
            limit.is_some_and(is_some) && resources.requests.get(*name).or(limit) == limit
        })
    };
    if let Some(of_all) = spec.resources.as_ref().filter(|resources| names_any(resources)) {
        return if is_full(of_all) {
            "Guaranteed"
        } else {
            "Burstable"
        };
    }
    let mut containers = spec.containers.iter().chain(&spec.init_containers);
    let mut all = containers
        .clone()
        .map(|container| container.resources.as_ref().unwrap_or(&nothing));
    if !all.clone().any(names_any) {
        return "BestEffort";
    }
    if containers.next().is_some() && all.all(is_full) {
        "Guaranteed"
    } else {
        "Burstable"
    }
}

#[cfg(test)]
mod pod_tests;
