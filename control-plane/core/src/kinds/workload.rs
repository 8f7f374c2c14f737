//! What kinds with a pod template have in common: defaults, the rules for those whose pods run for ever, and printed
//! columns.

use std::collections::BTreeMap;

use bosun_proto::Kind;
use bosun_proto::core_v1::PodTemplateSpec;
use bosun_proto::meta_v1::LabelSelector;

use super::or_none;
use super::pod::defaults::fill_template;
use super::pod::validation::check_template;
use super::selector::{check_label_selector, matches};
use crate::field_error::{FieldError, FieldErrorKind};
use crate::validation::check::Check;
use crate::validation::names;

/// The strategy that replaces pods when the template has changed.
pub(super) const ROLLING_UPDATE: &str = "RollingUpdate";
/// The strategy by which pods are replaced only when somebody deletes them.
pub(super) const ON_DELETE: &str = "OnDelete";
/// The default of `revisionHistoryLimit`.
pub(super) const DEFAULT_REVISIONS: i32 = 10;

/// Fills in the defaults of the pods that a template describes.
pub(super) fn fill_defaults(template: Option<&mut PodTemplateSpec>) {
    if let Some(spec) = template.and_then(|template| template.spec.as_mut()) {
        fill_template(spec);
    }
}

/// The warning about the name of an object whose pods get names that begin with it.
pub(super) fn name_warning(name: &str) -> Option<String> {
    let problem = names::dns_label(name)?;
    Some(format!(
        "metadata.name: the pods' names and host names begin with it, but {problem}"
    ))
}

/// The error of an update that changes `spec.selector`. Without this rule, the object would lose its pods.
pub(super) fn validate_update(
    kind: Kind,
    old: Option<&LabelSelector>,
    new: Option<&LabelSelector>,
) -> Vec<FieldError> {
    let way_out = format!("delete the {kind} and recreate it");
    Check::collect(|check| check.unchanged("spec.selector", &old, &new, &way_out))
}

/// Checks `selector` and `template` of an object that keeps pods running, at the current field of `check`. Source:
/// Kubernetes' validation of these kinds.
pub(super) fn check_lasting_pods(
    check: &mut Check,
    kind: Kind,
    selector: Option<&LabelSelector>,
    template: Option<&PodTemplateSpec>,
) {
    let Some(template) = template else {
        return check.required("template", "describe the pods to run");
    };
    match selector {
        None => check.required(
            "selector",
            "say which pods are its own: name the labels of the template",
        ),
        Some(selector) => check_selector(check, selector, template),
    }
    check.at("template", |check| {
        check_template(check, template);
        let Some(spec) = &template.spec else { return };
        let reason = format!("a {kind}'s pods run for ever");
        if spec.restart_policy != "Always" {
            let message = format!("{reason}: set it to Always or leave it out");
            check.error(FieldErrorKind::NotSupported, "spec.restartPolicy", message);
        }
        if spec.active_deadline_seconds.is_some() {
            check.forbidden("spec.activeDeadlineSeconds", format!("{reason}: leave it out"));
        }
    });
}

fn check_selector(check: &mut Check, selector: &LabelSelector, template: &PodTemplateSpec) {
    check.at("selector", |check| check_label_selector(check, selector));
    let none = BTreeMap::new();
    let labels = template
        .metadata
        .as_ref()
        .map_or(&none, |metadata| &metadata.labels);
    if *selector == LabelSelector::default() {
        check.invalid(
            "selector",
            "an empty selector would match every pod: name the labels of the template",
        );
    } else if !matches(selector, labels) {
        check.invalid("template.metadata.labels", "must match spec.selector");
    }
}

/// The counts that the status of several kinds has.
pub(super) struct StatusCounts {
    pub(super) replicas: i32,
    pub(super) ready: i32,
    pub(super) available: i32,
}

/// Checks the counts of pods in a status, at the current field of `check`. `others` are parts of `replicas` that only
/// some kinds count, with the names of their fields.
pub(super) fn check_counts(check: &mut Check, counts: &StatusCounts, others: &[(&str, i32)]) {
    let StatusCounts {
        replicas,
        ready,
        available,
    } = *counts;
    check.not_negative("replicas", replicas);
    let parts = [("readyReplicas", ready), ("availableReplicas", available)];
    for (field, count) in others.iter().chain(&parts) {
        check.not_negative(field, *count);
        if *count > replicas.max(0) {
            check.invalid(
                field,
                format!("{count} is more than replicas, which is {replicas}"),
            );
        }
    }
    if available > ready {
        check.invalid("availableReplicas", "cannot be more than readyReplicas");
    }
}

/// The cells Containers, Images, Selector.
pub(super) fn cells(template: Option<&PodTemplateSpec>, selector: Option<&LabelSelector>) -> [String; 3] {
    let containers = template
        .and_then(|template| template.spec.as_ref())
        .map(|spec| spec.containers.as_slice())
        .unwrap_or_default();
    let names: Vec<&str> = containers
        .iter()
        .map(|container| container.name.as_str())
        .collect();
    let images: Vec<&str> = containers
        .iter()
        .map(|container| container.image.as_str())
        .collect();
    [
        or_none(&names.join(",")),
        or_none(&images.join(",")),
        or_none(&selector.map(describe).unwrap_or_default()),
    ]
}

/// A selector in the form that `-l` takes: `app=web,tier in (back,front),!old`.
fn describe(selector: &LabelSelector) -> String {
    bosun_proto::selector::LabelSelector::try_from(selector)
        .map(|selector| selector.to_string())
        .unwrap_or_default()
}
