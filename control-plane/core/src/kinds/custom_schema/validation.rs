//! Compares an object with its schema. A value that an update leaves unchanged passes, so that a stricter schema does not lock
//! stored objects. Kubernetes calls that ratcheting.

use std::collections::{BTreeMap, BTreeSet};

use bosun_proto::json::ReadJson;
use bosun_proto::meta_v1::ObjectMeta;
use bosun_proto::request_size::VALUES_MAX;
use serde_json::Value;

use super::constraint::{Constraint, compare, is_multiple};
use super::defaults::values_in;
use super::{FieldPath, Merging, Role, Schema, Type, elements, text};
use crate::field_error::FieldError;
use crate::field_error::FieldErrorKind::{
    self, Duplicate, Invalid, NotSupported, Required, TooLong, TooMany, TypeInvalid,
};
use crate::kinds::metadata;
use crate::validation::check::{Check, ERRORS_MAX};
use crate::validation::names;

/// The most work for one object. A step is a value, a keyword, or [`STEP_BYTES`] of text that a keyword reads.
const STEPS_MAX: usize = 10_000_000;
const STEP_BYTES: usize = 16;

impl Schema {
    /// What is wrong with a value that is pruned and has its defaults.
    pub(crate) fn validate(&self, value: &Value, old: Option<&Value>) -> Vec<FieldError> {
        if values_in(value) > VALUES_MAX && old != Some(value) {
            let message =
                format!("with its defaults it has more than {VALUES_MAX} values: use shorter lists");
            return vec![error_at(TooMany, &FieldPath::Root, message)];
        }
        Validation::default().errors_of(self, value, old, &FieldPath::Root)
    }
}

/// Validates values within one budget of steps.
#[derive(Default)]
pub(super) struct Validation {
    errors: Vec<FieldError>,
    steps: usize,
    /// Inside a branch of anyOf, oneOf or not: whether the value has matched so far. No errors are collected there.
    branch: Option<bool>,
}

impl Validation {
    pub(super) fn errors_of(
        &mut self,
        schema: &Schema,
        value: &Value,
        old: Option<&Value>,
        path: &FieldPath<'_>,
    ) -> Vec<FieldError> {
        self.value(schema, value, old, path);
        let errors = std::mem::take(&mut self.errors);
        if self.steps <= STEPS_MAX {
            return errors;
        }
        let message = format!(
            "the schema takes more than {STEPS_MAX} steps to check it, the limit: use shorter lists, or fewer alternatives in the schema"
        );
        vec![error_at(TooMany, path, message)]
    }

    /// Counts work, and says whether to go on.
    fn spend(&mut self, steps: usize) -> bool {
        self.steps += steps;
        self.steps <= STEPS_MAX && self.errors.len() < ERRORS_MAX && self.branch != Some(false)
    }

    fn fail(&mut self, kind: FieldErrorKind, path: &FieldPath<'_>, message: &dyn Fn() -> String) {
        if self.branch.is_some() {
            self.branch = Some(false);
        } else if self.errors.len() < ERRORS_MAX {
            self.errors.push(error_at(kind, path, message()));
        }
    }

    fn value(&mut self, schema: &Schema, value: &Value, old: Option<&Value>, path: &FieldPath<'_>) {
        if !self.spend(1) || old == Some(value) {
            return;
        }
        if !(schema.value_type.admits(value) || value.is_null() && schema.is_nullable) {
            self.fail(TypeInvalid, path, &|| {
                format!("{}: must be of type {}", shown(value), schema.value_type.name())
            });
            return;
        }
        for constraint in &schema.constraints {
            let applies = !value.is_null() || matches!(constraint, Constraint::Enum(..));
            if applies && self.spend(cost(constraint, value)) {
                self.constraint(constraint, value, path);
            }
        }
        match value {
            Value::Object(fields) if self.spend(fields.len()) => {
                if schema.role == Role::Embedded {
                    for error in Check::collect(|check| check_embedded(check, value)) {
                        self.fail(error.kind, &FieldPath::Field(path, &error.field), &|| {
                            error.message.clone()
                        });
                    }
                }
                for (name, field) in fields {
                    if let Some(schema) = schema.field(name) {
                        self.value(
                            schema,
                            field,
                            old.and_then(|old| old.get(name)),
                            &FieldPath::Field(path, name),
                        );
                    }
                }
            }
            Value::Array(items) if schema.items.is_some() => {
                self.list(schema, items, old.map_or(&[], elements), path);
            }
            _ => {}
        }
    }

    fn list(&mut self, schema: &Schema, items: &[Value], old: &[Value], path: &FieldPath<'_>) {
        let (is_unique, keys) = match &schema.merging {
            Merging::Keys(keys) => (true, keys.len()),
            Merging::Set => (true, 0),
            Merging::Atomic | Merging::Names => (false, 0),
        };
        if !self.spend(keys * (items.len() + old.len())) {
            return;
        }
        // In other lists, nothing tells which old element has become which new one.
        let (old_count, old) = (old.len(), old.iter().filter(|_| is_unique));
        let old: BTreeMap<_, _> = old.map(|item| (schema.identity_of(item), item)).collect();
        let had_duplicates = old.len() < old_count;
        let mut seen = BTreeSet::new();
        for (index, item) in items.iter().enumerate() {
            let path = FieldPath::Index(path, index);
            let identity = is_unique.then(|| schema.identity_of(item));
            let old = identity.as_ref().and_then(|identity| old.get(identity));
            self.value(schema.items(), item, old.copied(), &path);
            if let Some(twice) = identity.and_then(|identity| seen.replace(identity))
                && !had_duplicates
            {
                self.fail(Duplicate, &path, &|| {
                    format!("{twice:.200}: the list may have it only once")
                });
            }
        }
    }

    fn constraint(&mut self, constraint: &Constraint, value: &Value, path: &FieldPath<'_>) {
        let holds = match constraint {
            Constraint::Required(names) => {
                for name in names
                    .iter()
                    .filter(|name| value.is_object() && value.get(name.as_str()).is_none())
                {
                    self.fail(Required, &FieldPath::Field(path, name), &|| demand(constraint));
                }
                return;
            }
            Constraint::AllOf(all) => {
                for schema in all {
                    self.value(schema, value, None, path);
                }
                return;
            }
            Constraint::AnyOf(all) => all.iter().any(|schema| self.matches(schema, value)),
            Constraint::OneOf(all) => all.iter().filter(|schema| self.matches(schema, value)).count() == 1,
            Constraint::Not(schema) => !self.matches(schema, value),
            Constraint::Enum(allowed, _) => allowed.iter().any(|each| are_equal(each, value)),
            Constraint::Bound(bound, limit) => {
                value.as_number().is_none_or(|number| bound.holds(number, limit))
            }
            Constraint::MultipleOf(factor) => {
                value.as_number().is_none_or(|number| is_multiple(number, factor))
            }
            Constraint::CountMin(counted, least) => {
                count(*counted, value).is_none_or(|count| count >= *least)
            }
            Constraint::CountMax(counted, most) => count(*counted, value).is_none_or(|count| count <= *most),
            Constraint::OnlyFields(names) => value
                .as_object()
                .is_none_or(|fields| fields.keys().all(|name| names.contains(name))),
            Constraint::Pattern(regex, _) => value.as_str().is_none_or(|text| regex.is_match(text)),
            Constraint::Format(format) => value.as_str().is_none_or(format.1),
        };
        if holds {
            return;
        }
        self.fail(error_kind(constraint), path, &|| {
            format!("{}: {}", shown(value), demand(constraint))
        });
        // What the first alternative lacks shows a way out.
        if let Constraint::AnyOf(all) | Constraint::OneOf(all) = constraint
            && !all
                .iter()
                .any(|schema| self.branch.is_some() || self.matches(schema, value))
            && let Some(first) = all.first()
        {
            self.value(first, value, None, path);
        }
    }

    fn matches(&mut self, schema: &Schema, value: &Value) -> bool {
        let outer = self.branch.replace(true);
        self.value(schema, value, None, &FieldPath::Root);
        std::mem::replace(&mut self.branch, outer) == Some(true)
    }
}

/// `<nil>` is the name that Kubernetes has for the root.
fn error_at(kind: FieldErrorKind, path: &FieldPath<'_>, message: String) -> FieldError {
    let field = if matches!(path, FieldPath::Root) {
        "<nil>".to_owned()
    } else {
        path.to_string()
    };
    FieldError::new(kind, field, message)
}

fn cost(constraint: &Constraint, value: &Value) -> usize {
    if let Constraint::Required(names) = constraint {
        names.len()
    } else if let Constraint::Enum(_, bytes) = constraint {
        1 + bytes / STEP_BYTES
    } else if let Constraint::Pattern(_, pattern) = constraint {
        (1 + pattern.len() / STEP_BYTES) * (1 + text(value).len() / STEP_BYTES)
    } else {
        1 + text(value).len() / STEP_BYTES
    }
}

fn error_kind(constraint: &Constraint) -> FieldErrorKind {
    match constraint {
        Constraint::Required(_) => Required,
        Constraint::Enum(..) => NotSupported,
        Constraint::CountMax(Type::String, _) => TooLong,
        Constraint::CountMax(..) => TooMany,
        Constraint::Format(_) => TypeInvalid,
        Constraint::Bound(..)
        | Constraint::MultipleOf(_)
        | Constraint::CountMin(..)
        | Constraint::OnlyFields(_)
        | Constraint::Pattern(..)
        | Constraint::AllOf(_)
        | Constraint::AnyOf(_)
        | Constraint::OneOf(_)
        | Constraint::Not(_) => Invalid,
    }
}

/// What a constraint asks of a value. The tests of operators look for Kubernetes' words for bounds and patterns.
fn demand(constraint: &Constraint) -> String {
    let unit = |counted: Type| match counted.name() {
        "string" => "characters",
        "array" => "items",
        _ => "properties",
    };
    match constraint {
        Constraint::Required(_) => "the schema requires this field".into(),
        Constraint::Enum(allowed, _) => {
            format!(
                "supported values: {:.1000}",
                allowed
                    .iter()
                    .map(Value::to_string)
                    .collect::<Vec<_>>()
                    .join(", ")
            )
        }
        Constraint::Bound(bound, limit) => format!("should be {} {limit}", bound.words()),
        Constraint::MultipleOf(factor) => format!("should be a multiple of {factor}"),
        Constraint::CountMin(counted, least) => format!("must have at least {least} {}", unit(*counted)),
        Constraint::CountMax(counted, most) => format!("must have at most {most} {}", unit(*counted)),
        Constraint::OnlyFields(_) => "may have no additional properties".into(),
        Constraint::Pattern(_, pattern) => format!("should match '{pattern}'"),
        Constraint::Format(format) => format!("must have the format {}", format.0),
        Constraint::AllOf(_) => "must match each schema of allOf".into(),
        Constraint::AnyOf(_) => "must match at least one schema of anyOf".into(),
        Constraint::OneOf(_) => "must match exactly one schema of oneOf".into(),
        Constraint::Not(_) => "must not match the schema of not".into(),
    }
}

fn count(counted: Type, value: &Value) -> Option<i64> {
    let count = match (counted, value) {
        (Type::String, Value::String(text)) => text.chars().count(),
        (Type::Array, Value::Array(items)) => items.len(),
        (Type::Object, Value::Object(fields)) => fields.len(),
        _ => return None,
    };
    i64::try_from(count).ok()
}

fn are_equal(one: &Value, two: &Value) -> bool {
    match (one, two) {
        (Value::Number(one), Value::Number(two)) => compare(one, two) == Some(std::cmp::Ordering::Equal),
        _ => one == two,
    }
}

fn shown(value: &Value) -> String {
    match value {
        Value::String(text) => names::quoted(text),
        Value::Array(items) => format!("a list of {}", items.len()),
        Value::Object(_) => "an object".into(),
        Value::Null | Value::Bool(_) | Value::Number(_) => value.to_string(),
    }
}

fn check_embedded(check: &mut Check, resource: &Value) {
    let missing = "an embedded resource needs it, as a string";
    let api_version =
        |text: &str| (text.matches('/').count() > 1).then(|| "write VERSION or GROUP/VERSION".to_owned());
    check.required_text("apiVersion", text(&resource["apiVersion"]), api_version, missing);
    check.required_text("kind", text(&resource["kind"]), names::kind, missing);
    match ObjectMeta::read(resource["metadata"].clone(), &mut Vec::new()) {
        Ok(read) => check.at("metadata", |check| {
            check.unless_empty("name", &read.name, names::path_segment);
            check.unless_empty("namespace", &read.namespace, names::dns_label);
            metadata::check_template_metadata(check, &read);
        }),
        Err(error) => check.invalid("metadata", error.to_string()),
    }
}
