//! Checks a schema when its definition is written. The schema has to be structural: it declares each field and its type outside of
//! allOf, anyOf, oneOf and not, so that pruning and defaults do not depend on which branch matches.

use bosun_proto::json::read_strict;
use bosun_proto::request_size::check_json;
use bosun_proto::scalars::JsonSchemaProps;
use serde_json::{Value, json};

use super::list_types::check_merging;
use super::validation::Validation;
use super::{
    EMBEDDED, IMPLICIT_FIELDS, INT_OR_STRING, LIST_KEYS, LIST_TYPE, MAP_TYPE, PRESERVE_UNKNOWN, RULES,
    Schema, Type, elements, properties, text,
};
use crate::cel::{Patterns, SchemaRules};
use crate::validation::check::Check;

/// How deep the JSON of a schema may be nested; a field takes two levels. Readers of JSON stop at 128, and lists and reviews add some.
const DEPTH_MAX: usize = 100;

const FIELD: &str = "openAPIV3Schema";
const BRANCH_LISTS: [&str; 3] = ["allOf", "anyOf", "oneOf"];
const UNSUPPORTED: [&str; 7] = [
    "$ref",
    "$schema",
    "additionalItems",
    "definitions",
    "dependencies",
    "id",
    "patternProperties",
];
const NOT_IN_BRANCHES: [&str; 12] = [
    "default",
    "description",
    "nullable",
    "title",
    "type",
    EMBEDDED,
    INT_OR_STRING,
    LIST_KEYS,
    LIST_TYPE,
    MAP_TYPE,
    PRESERVE_UNKNOWN,
    RULES,
];
/// At the root, these would tie the status to the rest of the object.
const NOT_WITH_STATUS: [&str; 10] = [
    "allOf",
    "anyOf",
    "default",
    "enum",
    "maxProperties",
    "minProperties",
    "not",
    "oneOf",
    EMBEDDED,
    MAP_TYPE,
];

/// Checks the schema of a version, at the field that holds `openAPIV3Schema`. Returns the compiled schema, unless its form is wrong.
pub(in crate::kinds) fn check_schema(
    check: &mut Check,
    given: &JsonSchemaProps,
    has_status: bool,
    patterns: &mut Patterns,
) -> Option<Schema> {
    let source = read(given)
        .map_err(|problem| check.invalid(FIELD, problem))
        .ok()?;
    let mut compiled = None;
    let mut errors = Check::collect(|check| {
        check.at(FIELD, |check| {
            check_root(check, &source);
            if has_status {
                forbid(
                    check,
                    &source,
                    &NOT_WITH_STATUS,
                    "cannot be at the root with the subresource status: move it below spec",
                );
            }
            check_declaration(check, &source, patterns);
        });
    });
    if errors.is_empty() {
        let schema = compiled.insert(Schema::of_root(&source, patterns));
        errors = Check::collect(|check| {
            check.at(FIELD, |check| {
                schema.check_defaults(check, &mut Validation::default());
            });
        });
    }
    if errors.is_empty() {
        errors = SchemaRules::check(&source, FIELD);
    }
    for error in errors {
        check.error(error.kind, &error.field, error.message);
    }
    compiled
}

/// A gRPC client can send any bytes, so the keywords are read again.
fn read(given: &JsonSchemaProps) -> Result<Value, String> {
    check_json(&given.json).map_err(|error| error.to_string())?;
    let source: Value =
        serde_json::from_slice(&given.json).map_err(|error| format!("is no JSON: {error}"))?;
    if depth(&source) > DEPTH_MAX {
        return Err(format!(
            "is nested more than {DEPTH_MAX} levels deep, the limit: replace the deepest part by {PRESERVE_UNKNOWN}"
        ));
    }
    let read = read_strict::<JsonSchemaProps>(source).map_err(|error| error.to_string())?;
    Ok(read.to_value())
}

fn depth(value: &Value) -> usize {
    match value {
        Value::Array(items) => 1 + items.iter().map(depth).max().unwrap_or(0),
        Value::Object(fields) => 1 + fields.values().map(depth).max().unwrap_or(0),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => 0,
    }
}

fn forbid(check: &mut Check, source: &Value, keywords: &[&str], message: &str) {
    for keyword in keywords.iter().filter(|keyword| source.get(**keyword).is_some()) {
        check.forbidden(keyword, message);
    }
}

fn check_root(check: &mut Check, source: &Value) {
    check.one_of_or_absent("type", text(&source["type"]), &["object"]);
    forbid(
        check,
        source,
        &["nullable"],
        "cannot be at the root: leave it out",
    );
    check_resource(check, source);
    check_declared(check, source, source);
    for (name, field) in properties(source).filter(|(name, _)| IMPLICIT_FIELDS.contains(&name.as_str())) {
        if field.get("default").is_some()
            || properties(field).any(|(_, inner)| inner.get("default").is_some())
        {
            check.forbidden(
                &format!("properties[{name}]"),
                "can have no default at the root: leave it out",
            );
        }
    }
    let metadata = &source["properties"]["metadata"];
    let mut keywords = metadata.as_object().into_iter().flatten();
    if keywords.any(|(keyword, _)| {
        !["type", "properties", "default", "example", "externalDocs"].contains(&keyword.as_str())
    }) || properties(metadata).any(|(name, _)| name != "name" && name != "generateName")
    {
        check.forbidden(
            "properties[metadata]",
            "may only restrict name and generateName: the rest is the same for all kinds",
        );
    }
}

/// The rules for the root and for embedded resources.
fn check_resource(check: &mut Check, source: &Value) {
    forbid(
        check,
        source,
        &["additionalProperties"],
        "a resource is no map: use properties or x-kubernetes-preserve-unknown-fields",
    );
    for (name, wanted) in IMPLICIT_FIELDS.into_iter().zip(["string", "string", "object"]) {
        if let Some(field) = source["properties"].get(name) {
            check.at(&format!("properties[{name}]"), |check| {
                check.one_of("type", text(&field["type"]), &[wanted]);
                forbid(
                    check,
                    field,
                    &[EMBEDDED],
                    "this field is no resource: leave it out",
                );
            });
        }
    }
}

/// Checks a schema outside of any branch.
fn check_declaration(check: &mut Check, source: &Value, patterns: &mut Patterns) {
    let (value_type, preserves) = (text(&source["type"]), source[PRESERVE_UNKNOWN].as_bool());
    let is_int_or_string = source[INT_OR_STRING] == true;
    if source[EMBEDDED] == true {
        check.one_of("type", value_type, &["object"]);
        check_resource(check, source);
        if preserves.is_none() && source["properties"].is_null() {
            check.required(
                "properties",
                format!("declare the fields of the resource, or set {PRESERVE_UNKNOWN}"),
            );
        }
    } else if !value_type.is_empty() || (preserves.is_none() && !is_int_or_string) {
        check.one_of("type", value_type, &Type::DECLARABLE.map(Type::name));
    }
    if preserves == Some(false) {
        check.invalid(PRESERVE_UNKNOWN, "must be true, or left out");
    }
    if is_int_or_string {
        forbid(
            check,
            source,
            &[PRESERVE_UNKNOWN, EMBEDDED],
            "an integer or string has no fields: leave it out",
        );
    }
    if value_type == "array" && source["items"].is_null() {
        check.required("items", "give the schema of the elements");
    }
    if let Some(additional) = source.get("additionalProperties") {
        if additional.as_bool() != Some(true) && source["properties"].is_object() {
            check.forbidden(
                "additionalProperties",
                "cannot be used together with properties: leave one out",
            );
        }
        if additional.is_object() {
            check.at("additionalProperties", |check| {
                check_declaration(check, additional, patterns);
            });
        }
    }
    check_merging(check, source);
    check_keywords(check, source, patterns, check_declaration);
}

/// Checks a schema inside of allOf, anyOf, oneOf or not.
fn check_branch(check: &mut Check, source: &Value, patterns: &mut Patterns) {
    let message = "cannot be inside of allOf, anyOf, oneOf or not: move it outside";
    forbid(check, source, &NOT_IN_BRANCHES, message);
    if source["additionalProperties"] != false {
        forbid(check, source, &["additionalProperties"], message);
    }
    if source["properties"].get("metadata").is_some() {
        check.forbidden("properties[metadata]", message);
    }
    check_keywords(check, source, patterns, check_branch);
}

/// The rules for every schema. `check_part` checks those of its fields and elements.
fn check_keywords(
    check: &mut Check,
    source: &Value,
    patterns: &mut Patterns,
    check_part: fn(&mut Check, &Value, &mut Patterns),
) {
    forbid(
        check,
        source,
        &UNSUPPORTED,
        "is not supported in definitions: write the schema without it",
    );
    forbid(
        check,
        source,
        &["uniqueItems"],
        "is not supported: use x-kubernetes-list-type: set",
    );
    if let Some(pattern) = source["pattern"].as_str() {
        check.text("pattern", patterns.compile(pattern).err());
    }
    match source.get("items") {
        Some(Value::Array(_)) => check.forbidden("items", "must be one schema for all elements, not a list"),
        Some(items) => check.at("items", |check| check_part(check, items, patterns)),
        None => {}
    }
    for (name, property) in properties(source) {
        check.at(&format!("properties[{name}]"), |check| {
            check_part(check, property, patterns);
        });
    }
    for keyword in BRANCH_LISTS {
        let branches = elements(&source[keyword]);
        // Generators write this beside x-kubernetes-int-or-string.
        let spells_int_or_string = keyword == "anyOf"
            && branches.len() == 2
            && source[keyword] == json!([{"type": "integer"}, {"type": "string"}]);
        if !spells_int_or_string {
            check.each(keyword, branches, |check, branch| {
                check_branch(check, branch, patterns);
            });
        }
    }
    if let Some(branch) = source.get("not") {
        check.at("not", |check| check_branch(check, branch, patterns));
    }
}

/// What the branches of `source` name has to be declared. Kubernetes asks that only of the branches of the root, and published
/// definitions rely on it.
fn check_declared(check: &mut Check, source: &Value, declared: &Value) {
    let branches = BRANCH_LISTS
        .into_iter()
        .flat_map(|keyword| elements(&source[keyword]));
    for branch in branches.chain(source.get("not")) {
        check_parts_declared(check, branch, declared);
    }
}

fn check_parts_declared(check: &mut Check, branch: &Value, declared: &Value) {
    if declared.is_null() {
        check.required("", "allOf, anyOf, oneOf or not names it: declare it here too");
        return;
    }
    check_declared(check, branch, declared);
    if let Some(items) = branch.get("items") {
        check.at("items", |check| {
            check_parts_declared(check, items, &declared["items"]);
        });
    }
    for (name, property) in properties(branch) {
        let declared = declared["properties"]
            .get(name)
            .unwrap_or(&declared["additionalProperties"]);
        check.at(&format!("properties[{name}]"), |check| {
            check_parts_declared(check, property, declared);
        });
    }
}
