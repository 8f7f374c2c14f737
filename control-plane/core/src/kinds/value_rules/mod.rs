//! Rules of Kubernetes that hold for what clients write, but not for what controllers derive from stored objects. A stored object may
//! break them, and still has to get its Jobs and pods. `tests/api/src/kubernetes/` compares these rules with the answers of Kubernetes.
//!
//! [`tables`] has the rules for single values, [`pods`] those that need the whole spec of a pod, and [`changes`] those for updates.

mod changes;
mod pods;
mod tables;

use std::collections::BTreeMap;

use bosun_proto::{Kind, Object};
use serde_json::Value;

use super::{cron_job, job, pod_spec_and_path};
use crate::field_error::FieldError;

/// More do not help.
const ERRORS_MAX: usize = 10;
/// Where a CronJob has the fields of its Jobs.
const JOB_TEMPLATE: &str = "spec.jobTemplate.";
/// Maps whose keys users choose, and fields that have nothing to check. Rules see them only as a whole.
const NOT_ENTERED: [&str; 8] = [
    "annotations",
    "data",
    "labels",
    "managedFields",
    "matchLabels",
    "nodeSelector",
    "parameters",
    "volumeAttributes",
];

/// The path of a field, and what is wrong with it.
type Problem = (String, String);

/// The invalid values of an object, except for those that it has inherited from the stored objects `origins`.
pub fn errors<'a>(object: &Object, origins: impl IntoIterator<Item = &'a Object>) -> Vec<FieldError> {
    let mut found = problems(object);
    if found.is_empty() {
        return Vec::new();
    }
    let mut inherited: BTreeMap<Problem, usize> = BTreeMap::new();
    for problem in origins.into_iter().flat_map(problems) {
        *inherited.entry(without_position(&problem)).or_default() += 1;
    }
    found.retain(|problem| match inherited.get_mut(&without_position(problem)) {
        Some(count @ 1..) => {
            *count -= 1;
            false
        }
        Some(0) | None => true,
    });
    let errors = found.into_iter().take(ERRORS_MAX);
    errors
        .map(|(path, problem)| FieldError::invalid(path, problem))
        .collect()
}

/// The invalid values that an update adds, and the changes that it may not make.
pub(super) fn of_update(stored: &Object, object: &Object) -> Vec<FieldError> {
    let mut wrong = errors(object, [stored]);
    wrong.extend(changes::error(stored, object));
    wrong
}

/// A problem stays the same when its element moves within a list, or from a CronJob to its Job.
fn without_position((path, problem): &Problem) -> Problem {
    let path = path.strip_prefix(JOB_TEMPLATE).unwrap_or(path);
    (
        path.replace(|letter: char| letter.is_ascii_digit(), ""),
        problem.clone(),
    )
}

fn problems(object: &Object) -> Vec<Problem> {
    let mut found = Vec::new();
    let prefix = &object.metadata().generate_name;
    // Letters are added to it, so it may end in a dash.
    let name = prefix
        .strip_suffix('-')
        .map_or_else(|| prefix.clone(), |start| format!("{start}x"));
    if let Some(problem) = super::name_problem(object.kind(), &name).filter(|_| !prefix.is_empty()) {
        found.push(("metadata.generateName".to_owned(), problem));
    }
    match object {
        Object::Event(event) if event.event_time.is_some() && event.reporting_component.is_empty() => {
            let problem = "it belongs to events.k8s.io, whose Events also have reportingComponent, reportingInstance and action";
            found.push(("eventTime".into(), problem.into()));
        }
        Object::ControllerRevision(_) if !object.to_json()["data"].is_object() => {
            found.push(("data".into(), "it has to be an object".into()));
        }
        // The rules go by the names of fields, which mean something else in these.
        Object::CustomObject(_) | Object::CustomResourceDefinition(_) => {}
        // These are large or many, and no rule is about them.
        _ if matches!(
            object.kind(),
            Kind::ConfigMap
                | Kind::Secret
                | Kind::Event
                | Kind::Lease
                | Kind::Endpoints
                | Kind::EndpointSlice
        ) => {}
        _ => visit(
            &object.to_json(),
            &mut String::new(),
            &mut String::new(),
            &mut found,
        ),
    }
    let mut add_below = |path: &str, problems: Vec<Problem>| {
        found.extend(
            problems
                .into_iter()
                .map(|(field, problem)| (format!("{path}.{field}"), problem)),
        );
    };
    if let Some((spec, path)) = pod_spec_and_path(object) {
        add_below(path, pods::problems(spec));
    }
    match object {
        // Admission sets the overhead of a pod with a RuntimeClass.
        Object::Pod(pod) => {
            let spec = super::pod::spec(pod);
            if !spec.overhead.is_empty() && spec.runtime_class_name.is_none() {
                add_below(
                    "spec",
                    vec![("overhead".into(), "only a RuntimeClass may set it".into())],
                );
            }
        }
        Object::Job(job) => add_below("spec", job::gang::problems(job::spec(job))),
        Object::CronJob(cron_job) => {
            let template = cron_job::spec(cron_job).job_template.as_ref();
            if let Some(spec) = template.and_then(|template| template.spec.as_ref()) {
                add_below("spec.jobTemplate.spec", job::gang::problems(spec));
            }
        }
        _ => {}
    }
    found
}

/// `path` leads to the value, and `fields` is the same without indexes. Both begin with a dot.
fn visit(value: &Value, path: &mut String, fields: &mut String, found: &mut Vec<Problem>) {
    let (path_length, fields_length) = (path.len(), fields.len());
    found.extend(tables::problems(fields, value).map(|problem| (path[1..].to_owned(), problem)));
    if let Value::Array(elements) = value {
        for (index, element) in elements.iter().enumerate() {
            path.extend(["[", &index.to_string(), "]"]);
            visit(element, path, fields, found);
            path.truncate(path_length);
        }
    }
    let is_entered = !NOT_ENTERED
        .iter()
        .any(|name| fields.rsplit('.').next() == Some(name));
    for (name, value) in value.as_object().filter(|_| is_entered).into_iter().flatten() {
        path.extend([".", name]);
        fields.extend([".", name]);
        visit(value, path, fields, found);
        path.truncate(path_length);
        fields.truncate(fields_length);
    }
}
