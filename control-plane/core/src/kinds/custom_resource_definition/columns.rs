//! The columns that a definition gives its kind.

use std::sync::LazyLock;

use bosun_proto::Time;
use bosun_proto::k8s::apiextensions::v1::{
    CustomResourceColumnDefinition, CustomResourceDefinitionSpec, CustomResourceDefinitionVersion,
};
use serde_json::Value;

use crate::json_path::{self, Path};
use crate::kinds::age;

static AGE: LazyLock<[CustomResourceColumnDefinition; 1]> = LazyLock::new(|| {
    [CustomResourceColumnDefinition {
        name: "Age".into(),
        r#type: "date".into(),
        json_path: ".metadata.creationTimestamp".into(),
        ..Default::default()
    }]
});

pub(super) fn of(version: &CustomResourceDefinitionVersion) -> &[CustomResourceColumnDefinition] {
    if version.additional_printer_columns.is_empty() {
        AGE.as_slice()
    } else {
        &version.additional_printer_columns
    }
}

/// The cell for a value; `None` if the value does not have the type of the column.
pub(super) fn cell(column_type: &str, value: &Value, now: Time) -> Option<Value> {
    match (column_type, value) {
        ("string", _) if !value.is_null() => Some(json_path::text(value).into()),
        ("integer", Value::Number(number)) if number.is_f64() => number
            .as_f64()?
            .trunc()
            .to_string()
            .parse::<i64>()
            .ok()
            .map(Value::from),
        ("integer" | "number", Value::Number(_)) | ("boolean", Value::Bool(_)) => Some(value.clone()),
        ("date", Value::String(text)) => Some(match text.parse() {
            Ok(time) => age::since(Some(time), now).into(),
            Err(_) => "<invalid>".into(),
        }),
        _ => None,
    }
}

/// Kubernetes takes any path that begins with a dot, so an unreadable one is no error.
pub(super) fn warnings(spec: &CustomResourceDefinitionSpec) -> Vec<String> {
    let mut warnings = Vec::new();
    for (number, version) in spec.versions.iter().enumerate() {
        for (index, column) in version.additional_printer_columns.iter().enumerate() {
            if let Err(why) = Path::parse(&column.json_path) {
                warnings.push(format!("spec.versions[{number}].additionalPrinterColumns[{index}].jsonPath: the column stays empty: {why}"));
            }
        }
    }
    warnings
}
