//! Converts HorizontalPodAutoscalers between autoscaling/v1 and the stored autoscaling/v2.
//!
//! The older form has fields only for CPU utilization. Annotations carry the rest, so that a client loses nothing when it writes back
//! what it has read. Source of their names and forms: Kubernetes. The conversion works on JSON, because an applied manifest must keep
//! exactly the fields that its author has set.

use bosun_proto::meta_v1::ObjectMeta;
use bosun_proto::{Kind, request_size};
use serde_json::{Map, Value, json};

/// The `apiVersion` of the older form.
pub const API_VERSION: &str = "autoscaling/v1";

const PREFIX: &str = "autoscaling.alpha.kubernetes.io/";

/// The fields that annotations carry: the part of the object, the field, and the annotation after [`PREFIX`].
const CARRIED: [(&str, &str, &str); 4] = [
    ("spec", "metrics", "metrics"),
    ("spec", "behavior", "behavior"),
    ("status", "currentMetrics", "current-metrics"),
    ("status", "conditions", "conditions"),
];

const TARGET_CPU: [&str; 2] = ["spec", "targetCPUUtilizationPercentage"];
const CURRENT_CPU: [&str; 2] = ["status", "currentCPUUtilizationPercentage"];
const SOURCES: [&str; 5] = ["containerResource", "external", "object", "pods", "resource"];

/// A stored autoscaler in the older form.
pub fn shown(mut document: Value) -> Value {
    put(&mut document, &["apiVersion"], API_VERSION.into());
    for (part, field, annotation) in CARRIED {
        let annotation = ["metadata", "annotations", &format!("{PREFIX}{annotation}")];
        take(&mut document, &annotation);
        let carried = match (field, take(&mut document, &[part, field])) {
            (_, Value::Null) => continue,
            ("metrics", Value::Array(mut metrics)) => {
                if let Some((index, percent)) = cpu_utilization(&metrics, "target") {
                    put(&mut document, &TARGET_CPU, percent);
                    metrics.remove(index);
                }
                metrics
                    .into_iter()
                    .map(|metric| older_metric(metric, "target"))
                    .collect()
            }
            ("currentMetrics", Value::Array(metrics)) => {
                if let Some((_, percent)) = cpu_utilization(&metrics, "current") {
                    put(&mut document, &CURRENT_CPU, percent);
                }
                metrics
                    .into_iter()
                    .map(|metric| older_metric(metric, "current"))
                    .collect()
            }
            ("behavior", behavior) => with_initials(behavior, str::make_ascii_uppercase),
            (_, other) => other,
        };
        if !carried.as_array().is_some_and(Vec::is_empty) {
            put(&mut document, &annotation, carried.to_string().into());
        }
    }
    take(&mut document, &["status", "recommendations"]);
    take(&mut document, &["status", "changes"]);
    if document["status"]["currentReplicas"].is_null() {
        put(&mut document, &["status", "currentReplicas"], 0.into());
    }
    document
}

/// An autoscaler of the older form in the stored form. Any other document stays as it is.
pub fn stored(mut document: Value) -> Value {
    let kind = Kind::HorizontalPodAutoscaler;
    if document["apiVersion"] != API_VERSION || document["kind"] != kind.info().kind {
        return document;
    }
    put(&mut document, &["apiVersion"], kind.api_version().into());
    for (part, field, annotation) in CARRIED {
        // Under this name, it is reported as an unknown field.
        let misplaced = take(&mut document, &[part, field]);
        put(
            &mut document,
            &[part, &format!("{field} (only in autoscaling/v2)")],
            misplaced,
        );
        let annotation = format!("{PREFIX}{annotation}");
        let text = document["metadata"]["annotations"][&annotation].as_str();
        let text = text.filter(|text| request_size::check_json(text.as_bytes()).is_ok());
        let carried = match (field, text.and_then(|text| serde_json::from_str(text).ok())) {
            ("behavior", Some(behavior @ Value::Object(_))) => {
                with_initials(behavior, str::make_ascii_lowercase)
            }
            ("conditions", Some(conditions @ Value::Array(_))) => conditions,
            ("metrics" | "currentMetrics", Some(Value::Array(metrics))) => {
                let level = if part == "spec" { "target" } else { "current" };
                metrics
                    .into_iter()
                    .map(|metric| newer_metric(metric, level))
                    .collect()
            }
            _ => continue,
        };
        take(&mut document, &["metadata", "annotations", &annotation]);
        put(&mut document, &[part, field], carried);
    }
    let (target, current) = (
        take(&mut document, &TARGET_CPU),
        take(&mut document, &CURRENT_CPU),
    );
    if !target.is_null() {
        let mut metrics = document["spec"]["metrics"]
            .as_array()
            .cloned()
            .unwrap_or_default();
        let target = json!({"type": "Utilization", "averageUtilization": target});
        metrics.push(json!({"type": "Resource", "resource": {"name": "cpu", "target": target}}));
        put(&mut document, &["spec", "metrics"], metrics.into());
    }
    if !current.is_null() && document["status"]["currentMetrics"].is_null() {
        let cpu = json!({"name": "cpu", "current": {"averageUtilization": current}});
        put(
            &mut document,
            &["status", "currentMetrics"],
            json!([{"type": "Resource", "resource": cpu}]),
        );
    }
    document
}

/// The warnings about annotations that were not converted to fields.
pub(super) fn warnings(metadata: &ObjectMeta) -> impl Iterator<Item = String> {
    CARRIED.into_iter().filter_map(move |(part, field, annotation)| {
        let name = format!("{PREFIX}{annotation}");
        metadata.annotations.contains_key(&name).then(|| {
            format!("metadata.annotations[{name}] is ignored: it counts only in {API_VERSION}, as valid JSON; use {part}.{field}")
        })
    })
}

/// The index and the percentage of the first metric of CPU utilization. `level` is `target` or `current`.
fn cpu_utilization(metrics: &[Value], level: &str) -> Option<(usize, Value)> {
    metrics.iter().enumerate().find_map(|(index, metric)| {
        let percent = &metric["resource"][level]["averageUtilization"];
        (metric["resource"]["name"] == "cpu" && !percent.is_null()).then(|| (index, percent.clone()))
    })
}

/// The fields of a metric's source in the older form, and their paths in the stored form.
fn moved_fields<'a>(source: &str, level: &'a str) -> [(String, [&'a str; 2]); 5] {
    let selector = if source == "external" {
        "metricSelector"
    } else {
        "selector"
    };
    let average = if source == "object" {
        "averageValue".into()
    } else {
        format!("{level}AverageValue")
    };
    [
        ("metricName".into(), ["metric", "name"]),
        (selector.into(), ["metric", "selector"]),
        (format!("{level}Value"), [level, "value"]),
        (average, [level, "averageValue"]),
        (
            format!("{level}AverageUtilization"),
            [level, "averageUtilization"],
        ),
    ]
}

fn older_metric(mut metric: Value, level: &str) -> Value {
    for name in SOURCES {
        let Some(source) = metric.get_mut(name) else {
            continue;
        };
        for (older, newer) in moved_fields(name, level) {
            rename(source, &newer, &[&older]);
        }
        take(source, &["metric"]);
        take(source, &[level]);
        rename(source, &["describedObject"], &["target"]);
    }
    metric
}

fn newer_metric(mut metric: Value, level: &str) -> Value {
    for name in SOURCES {
        let Some(source) = metric.get_mut(name) else {
            continue;
        };
        rename(source, &["target"], &["describedObject"]);
        for (older, newer) in moved_fields(name, level) {
            rename(source, &[&older], &newer);
        }
        let types = [
            ("averageUtilization", "Utilization"),
            ("averageValue", "AverageValue"),
            ("value", "Value"),
        ];
        if let Some((_, of_target)) = types
            .into_iter()
            .find(|(field, _)| !source["target"][field].is_null())
        {
            put(source, &["target", "type"], of_target.into());
        }
    }
    metric
}

/// Changes the first letter of all field names. The annotation for the behavior has capitals there.
fn with_initials(value: Value, change: fn(&mut str)) -> Value {
    match value {
        Value::Array(elements) => elements
            .into_iter()
            .map(|element| with_initials(element, change))
            .collect(),
        Value::Object(fields) => {
            let renamed = fields.into_iter().map(|(mut name, value)| {
                if let Some(initial) = name.get_mut(..1) {
                    change(initial);
                }
                (name, with_initials(value, change))
            });
            Value::Object(renamed.collect())
        }
        other => other,
    }
}

fn rename(document: &mut Value, from: &[&str], to: &[&str]) {
    let value = take(document, from);
    put(document, to, value);
}

/// Removes a field and returns its value; null if there is none.
fn take(document: &mut Value, path: &[&str]) -> Value {
    let taken = match path {
        [] => None,
        [name] => document.as_object_mut().and_then(|fields| fields.remove(*name)),
        [name, below @ ..] => document.get_mut(name).map(|inner| take(inner, below)),
    };
    taken.unwrap_or_default()
}

/// Sets a field, unless the value is null or something on the way is no object. Reading the document reports the latter.
fn put(document: &mut Value, path: &[&str], value: Value) {
    if value.is_null() {
        return;
    }
    let Some((name, below)) = path.split_first() else {
        *document = value;
        return;
    };
    if let Some(fields) = document.as_object_mut() {
        put(
            fields.entry(*name).or_insert_with(|| Map::new().into()),
            below,
            value,
        );
    }
}
