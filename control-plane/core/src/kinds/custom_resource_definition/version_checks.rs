//! Checks one version of a definition. Source: Kubernetes.

use std::collections::BTreeSet;

use bosun_proto::k8s::apiextensions::v1::{
    CustomResourceColumnDefinition, CustomResourceDefinitionVersion, CustomResourceSubresourceScale,
    SelectableField,
};

use crate::cel::Patterns;
use crate::kinds::custom_schema::{Schema, Type, check_schema};
use crate::validation::check::Check;
use crate::validation::names;

const SELECTABLE_FIELDS_MAX: usize = 8;
const WARNING_BYTES_MAX: usize = 256;
/// Bosun's own limit: each cell of a row can be as large as the object.
const COLUMNS_MAX: usize = 64;
/// Bosun's own limit: a write to the subresource scale creates an object for each step of a path.
const SCALE_STEPS_MAX: usize = 32;

pub(super) fn check_version(
    check: &mut Check,
    version: &CustomResourceDefinitionVersion,
    patterns: &mut Patterns,
) {
    check.required_text(
        "name",
        &version.name,
        names::lettered_label,
        "name the version, such as v1",
    );
    if let Some(warning) = &version.deprecation_warning {
        if !version.deprecated {
            check.invalid("deprecationWarning", "needs deprecated: true");
        } else if !(1..=WARNING_BYTES_MAX).contains(&warning.len()) || warning.contains(char::is_control) {
            check.invalid(
                "deprecationWarning",
                format!("must be one line of 1 to {WARNING_BYTES_MAX} bytes"),
            );
        }
    }
    let subresources = version.subresources.as_ref();
    if let Some(scale) = subresources.and_then(|all| all.scale.as_ref()) {
        check.at("subresources.scale", |check| check_scale(check, scale));
    }
    let columns = &version.additional_printer_columns;
    check.at_most("additionalPrinterColumns", columns, COLUMNS_MAX);
    check.each("additionalPrinterColumns", columns, check_column);
    let Some(given) = version
        .schema
        .as_ref()
        .and_then(|schema| schema.open_apiv3_schema.as_ref())
    else {
        let message = "declare the fields, or allow any with {type: object, x-kubernetes-preserve-unknown-fields: true}";
        check.required("schema.openAPIV3Schema", message);
        return;
    };
    let has_status = subresources.is_some_and(|all| all.status.is_some());
    let mut schema = None;
    check.at("schema", |check| {
        schema = check_schema(check, given, has_status, patterns);
    });
    if let Some(schema) = schema {
        check_selectable(check, &version.selectable_fields, &schema);
    }
}

fn check_scale(check: &mut Check, scale: &CustomResourceSubresourceScale) {
    let mut check_path = |field: &str, path: &str, starts: &[&str]| {
        if !starts.iter().any(|start| path.starts_with(start)) {
            check.invalid(
                field,
                format!("{} must begin with {}", names::quoted(path), starts.join(" or ")),
            );
        } else if path.matches('.').count() > SCALE_STEPS_MAX {
            check.invalid(field, format!("may have {SCALE_STEPS_MAX} steps"));
        }
    };
    check_path("specReplicasPath", &scale.spec_replicas_path, &[".spec."]);
    check_path("statusReplicasPath", &scale.status_replicas_path, &[".status."]);
    if let Some(path) = scale
        .label_selector_path
        .as_deref()
        .filter(|path| !path.is_empty())
    {
        check_path("labelSelectorPath", path, &[".spec.", ".status."]);
    }
}

fn check_column(check: &mut Check, column: &CustomResourceColumnDefinition) {
    check.required_text("name", &column.name, |_| None, "give the column a head");
    check.one_of(
        "type",
        &column.r#type,
        &["boolean", "date", "integer", "number", "string"],
    );
    let formats = [
        "byte",
        "date",
        "date-time",
        "double",
        "float",
        "int32",
        "int64",
        "password",
    ];
    check.one_of_or_absent("format", &column.format, &formats);
    if !column.json_path.starts_with('.') {
        check.invalid("jsonPath", "must begin with a dot, as in .status.phase");
    }
}

fn check_selectable(check: &mut Check, fields: &[SelectableField], schema: &Schema) {
    check.at_most("selectableFields", fields, SELECTABLE_FIELDS_MAX);
    let mut seen = BTreeSet::new();
    check.each("selectableFields", fields, |check, field| {
        let path = field.json_path.strip_prefix('.').filter(|path| !path.starts_with("metadata."));
        let found = path.and_then(|path| path.split('.').try_fold(schema, Schema::field));
        if !found.is_some_and(|found| matches!(found.value_type, Type::String | Type::Integer | Type::Boolean)) {
            let message = "must lead to a string, integer or boolean of the schema outside of metadata, as in .spec.color";
            check.invalid("jsonPath", message);
        } else if !seen.insert(field.json_path.clone()) {
            check.duplicate("jsonPath", "an earlier entry has this path");
        }
    });
}
