//! Warnings about objects that Kubernetes refuses. Releases of Bosun have accepted them, so their manifests keep working.
//! `tests/api/src/kubernetes/` compares these rules with the answers of Kubernetes.
//!
//! [`values`] has the rules for single values, [`pods`] those that need the whole spec of a pod, and [`changes`] those for updates.

mod changes;
mod pods;
mod values;

use bosun_proto::core_v1::PodSpec;
use bosun_proto::{Kind, Object};
use serde_json::Value;

/// More do not help.
const WARNINGS_MAX: usize = 10;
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

/// The warnings about the values of an object.
pub(super) fn warnings(object: &Object) -> Vec<String> {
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
    // Admission sets the overhead of a pod with a RuntimeClass.
    if matches!(object, Object::Pod(pod) if super::pod::spec(pod).runtime_class_name.is_some()) {
        found.retain(|(path, _)| path != "spec.overhead");
    }
    texts(found)
}

/// The warnings about the spec of a pod, which is at `path`.
pub(super) fn of_pod(spec: &PodSpec, path: &str) -> Vec<String> {
    let below = |(field, problem)| (format!("{path}.{field}"), problem);
    texts(pods::problems(spec).into_iter().map(below).collect())
}

/// The warnings that an update causes. Those that the stored object has were sent when it was written.
pub(super) fn of_update(stored: &Object, object: &Object) -> Vec<String> {
    let mut found = warnings(object);
    if !found.is_empty() {
        let known = warnings(stored);
        found.retain(|warning| !known.contains(warning));
    }
    found.extend(texts(changes::problem(stored, object).into_iter().collect()));
    found
}

fn texts(problems: Vec<Problem>) -> Vec<String> {
    let warning = |(path, problem)| format!("{path}: Kubernetes would refuse this: {problem}");
    problems.into_iter().take(WARNINGS_MAX).map(warning).collect()
}

/// `path` leads to the value, and `fields` is the same without indexes. Both begin with a dot.
fn visit(value: &Value, path: &mut String, fields: &mut String, found: &mut Vec<Problem>) {
    let (path_length, fields_length) = (path.len(), fields.len());
    found.extend(values::problems(fields, value).map(|problem| (path[1..].to_owned(), problem)));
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
