//! The labels and the selector by which a Job finds its pods, and which the server generates. Source of the rules:
//! Kubernetes' Jobs.

use std::collections::BTreeMap;

use bosun_proto::batch_v1::Job;
use bosun_proto::meta_v1::{LabelSelector, ObjectMeta};

use super::spec;
use crate::kinds::selector::{check_label_selector, matches};
use crate::validation::check::Check;

/// The labels by which a Job's pods are found, new and old. The selector uses the first.
pub const CONTROLLER_UID_LABELS: [&str; 2] = ["batch.kubernetes.io/controller-uid", "controller-uid"];
/// The labels that say for which Job a pod runs, new and old.
pub const JOB_NAME_LABELS: [&str; 2] = ["batch.kubernetes.io/job-name", "job-name"];

/// The four labels that the server gives a Job's pods.
fn labels_of(metadata: Option<&ObjectMeta>) -> [(&'static str, String); 4] {
    let (uid, name) = metadata
        .map(|metadata| (metadata.uid.clone(), metadata.name.clone()))
        .unwrap_or_default();
    let [uid_label, old_uid_label] = CONTROLLER_UID_LABELS;
    let [name_label, old_name_label] = JOB_NAME_LABELS;
    [
        (uid_label, uid.clone()),
        (old_uid_label, uid),
        (name_label, name.clone()),
        (old_name_label, name),
    ]
}

/// Generates labels and selector, unless `manualSelector` is set. Labels of the same name that the user has given
/// stay; validation refuses them if the value differs.
pub(super) fn generate(job: &mut Job) {
    let labels = labels_of(job.metadata.as_ref());
    let spec = job.spec.get_or_insert_default();
    if spec.manual_selector == Some(true) {
        return;
    }
    if let Some(template) = &mut spec.template {
        let of_template = template.metadata.get_or_insert_default();
        for (label, value) in &labels {
            of_template
                .labels
                .entry((*label).to_owned())
                .or_insert_with(|| value.clone());
        }
    }
    let [(label, uid), ..] = labels;
    let selector = spec.selector.get_or_insert_default();
    selector.match_labels.entry(label.to_owned()).or_insert(uid);
}

/// Gives a selector that names its Job the generated label back. Applying a manifest again replaces the selector as a whole.
pub(super) fn keep_generated(job: &mut Job, stored: &Job) {
    let (kept, label) = (spec(stored), CONTROLLER_UID_LABELS[0]);
    if kept.manual_selector != Some(true)
        && let Some(uid) = kept
            .selector
            .as_ref()
            .and_then(|kept| kept.match_labels.get(label))
        && let Some(given) = &mut job.spec.get_or_insert_default().selector
        && JOB_NAME_LABELS
            .iter()
            .any(|name| given.match_labels.contains_key(*name))
    {
        given
            .match_labels
            .entry(label.to_owned())
            .or_insert_with(|| uid.clone());
    }
}

/// Without `manualSelector`, the selector must match the generated labels; otherwise it must match the template.
pub(super) fn check(check: &mut Check, job: &Job) {
    let spec = spec(job);
    let Some(given) = &spec.selector else {
        return check.required(
            "selector",
            "with manualSelector true, say which pods are the Job's",
        );
    };
    check.at("selector", |check| check_label_selector(check, given));
    let empty = BTreeMap::new();
    let template = spec
        .template
        .as_ref()
        .and_then(|template| template.metadata.as_ref());
    let labels = template.map_or(&empty, |metadata| &metadata.labels);
    if spec.manual_selector == Some(true) {
        if *given == LabelSelector::default() {
            check.invalid(
                "selector",
                "an empty selector would match every pod: name the labels of the template",
            );
        } else if !matches(given, labels) {
            check.invalid("template.metadata.labels", "must match spec.selector");
        }
        return;
    }
    let way_out = "is set by the server: leave it out, or set manualSelector to true";
    let generated = labels_of(job.metadata.as_ref());
    for (key, value) in &generated {
        if labels.get(*key).is_some_and(|have| have != value) {
            check.invalid(
                &format!("template.metadata.labels[{key}]"),
                format!("must be {value:?}; it {way_out}"),
            );
        }
    }
    let names_job = generated
        .iter()
        .any(|(key, value)| given.match_labels.get(*key) == Some(value));
    let generated = BTreeMap::from(generated.map(|(key, value)| (key.to_owned(), value)));
    if !names_job || !matches(given, &generated) {
        check.invalid("selector", way_out);
    } else if spec.template.is_some() && !matches(given, labels) {
        let message = "must keep the labels that the server has set: the Job finds its pods by them";
        check.invalid("template.metadata.labels", message);
    }
}
