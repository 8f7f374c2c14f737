//! What may be changed in a pod that exists. Source of the rules: Kubernetes' pod updates.

use std::collections::BTreeSet;

use bosun_proto::Resource;
use bosun_proto::core_v1::{Container, NodeSelectorRequirement, Pod, PodSpec, Toleration};
use bosun_proto::node_loss::ON_NODE_LOSS_ANNOTATION;

use super::node_loss_times::{DELAY, PAUSE_LIMIT};
use super::{is_finished, phase, spec, status};
use crate::kinds::difference::first_difference;
use crate::validation::check::Check;

/// Users may change images, shorten the deadline, add tolerations and remove scheduling gates; nothing else.
pub(super) fn check_update(check: &mut Check, old: &Pod, new: &Pod) {
    check_node_loss(check, old, new);
    let (old, new) = (spec(old), spec(new));
    check.at("spec", |check| {
        check_deadline(check, old.active_deadline_seconds, new.active_deadline_seconds);
        check_tolerations(check, &old.tolerations, &new.tolerations);
        let gate_added = new.scheduling_gates.iter().any(|gate| !old.scheduling_gates.contains(gate));
        if gate_added {
            check.forbidden("schedulingGates", "gates can only be taken away from a pod that exists");
        }
        if let Some(field) = first_difference(old, &without_mutable_fields(old, new), PodSpec::to_json) {
            let message = "may not be changed once the pod exists, only images, activeDeadlineSeconds (shorter), \
                           tolerations (more) and schedulingGates (fewer) may: delete the pod and recreate it";
            check.forbidden(&field, message);
        }
    });
}

/// An agent that is cut off would not get the change, but control plane and agent must follow the same rule.
fn check_node_loss(check: &mut Check, old: &Pod, new: &Pod) {
    for name in [ON_NODE_LOSS_ANNOTATION, DELAY.name, PAUSE_LIMIT.name] {
        if old.metadata().annotations.get(name) != new.metadata().annotations.get(name) {
            check.forbidden(
                &format!("metadata.annotations[{name}]"),
                "may not be changed once the pod exists: delete the pod and recreate it",
            );
        }
    }
}

fn check_deadline(check: &mut Check, old: Option<i64>, new: Option<i64>) {
    let field = "activeDeadlineSeconds";
    match (old, new) {
        (Some(_), None) => check.forbidden(field, "cannot be taken away once it is set, only lowered"),
        (Some(old), Some(new)) if new > old => {
            check.forbidden(field, format!("may only be lowered: {old} at most"));
        }
        _ => {}
    }
}

/// Of existing tolerations, only tolerationSeconds may change.
fn check_tolerations(check: &mut Check, old: &[Toleration], new: &[Toleration]) {
    let tolerated = |tolerations: &'_ [Toleration]| -> BTreeSet<[String; 4]> {
        let of = |it: &Toleration| [&it.key, &it.operator, &it.value, &it.effect].map(String::clone);
        tolerations.iter().map(of).collect()
    };
    if !tolerated(old).is_subset(&tolerated(new)) {
        check.forbidden(
            "tolerations",
            "may only be added to a pod that exists: keep those it has",
        );
    }
}

/// `new` with the old values of everything that may change, so that it equals `old` unless something else has changed.
fn without_mutable_fields(old: &PodSpec, new: &PodSpec) -> PodSpec {
    let mut new = new.clone();
    new.active_deadline_seconds = old.active_deadline_seconds;
    new.tolerations.clone_from(&old.tolerations);
    new.scheduling_gates.clone_from(&old.scheduling_gates);
    if !old.scheduling_gates.is_empty() && narrows(old, &new) {
        new.node_selector.clone_from(&old.node_selector);
        new.affinity.clone_from(&old.affinity);
    }
    keep_images(&old.containers, &mut new.containers);
    keep_images(&old.init_containers, &mut new.init_containers);
    new
}

/// Whether `new` has all node requirements of `old`, so that it matches no additional nodes. Before a pod is
/// scheduled, its requirements may only become stricter. Source: Kubernetes' rules for pods with scheduling gates.
fn narrows(old: &PodSpec, new: &PodSpec) -> bool {
    let selector_grows = old
        .node_selector
        .iter()
        .all(|(key, value)| new.node_selector.get(key) == Some(value));
    let parts = |spec: &PodSpec| {
        let affinity = spec.affinity.as_deref().cloned().unwrap_or_default();
        let node = affinity.node_affinity.clone().unwrap_or_default();
        let required = node
            .required_during_scheduling_ignored_during_execution
            .map(|required| required.node_selector_terms);
        (required, affinity.pod_affinity, affinity.pod_anti_affinity)
    };
    let (old, new) = (parts(old), parts(new));
    let terms_narrow = match (&old.0, &new.0) {
        (None, _) => true,
        (Some(_), None) => false,
        // Terms are alternatives, so each one may only become stricter.
        (Some(old), Some(new)) => {
            old.len() == new.len()
                && old.iter().zip(new).all(|(old, new)| {
                    let keeps = |old: &[NodeSelectorRequirement], new: &[NodeSelectorRequirement]| {
                        old.iter().all(|requirement| new.contains(requirement))
                    };
                    keeps(&old.match_expressions, &new.match_expressions)
                        && keeps(&old.match_fields, &new.match_fields)
                })
        }
    };
    selector_grows && terms_narrow && (old.1, old.2) == (new.1, new.2)
}

fn keep_images(old: &[Container], new: &mut [Container]) {
    for (old, new) in old.iter().zip(new) {
        new.image.clone_from(&old.image);
    }
}

/// Phases only go forward, and a finished pod stays finished.
pub(super) fn check_status_update(check: &mut Check, old: &Pod, new: &Pod) {
    let (was, is) = (status(old).phase.as_str(), status(new).phase.as_str());
    check.at("status", |check| {
        check.one_of_or_absent(
            "phase",
            is,
            &[phase::PENDING, phase::RUNNING, phase::SUCCEEDED, phase::FAILED],
        );
        if is_finished(old) && was != is {
            check.forbidden("phase", format!("a pod that is {was} stays so"));
        } else if was == phase::RUNNING && (is == phase::PENDING || is.is_empty()) {
            check.forbidden("phase", "a pod that was Running does not become Pending again");
        }
        check.each(
            "containerStatuses",
            &status(new).container_statuses,
            |check, container| {
                check.not_negative("restartCount", container.restart_count);
            },
        );
    });
}
