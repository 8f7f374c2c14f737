//! Walks a schema, derives the type of each value, and compiles the rules with it. Source of the sizes: Kubernetes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde_json::Value as Json;

use super::rule::{Rule, Subject, check_cost};
use super::{Node, SchemaRules, Validation};
use crate::cel::types::ListKind;
use crate::cel::{Checker, Type, Value};
use crate::field_error::FieldError;
use crate::validation::check::Check;

const RULES: &str = "x-kubernetes-validations";
/// In steps, for all rules of a schema.
const ESTIMATED_TOTAL_COST_MAX: u64 = 100_000_000;
/// Without a limit in the schema, the estimate assumes that one string or list fills a request.
const REQUEST_BYTES: u64 = (3 << 20) - 2;

#[derive(Default)]
pub(super) struct Compiler {
    checker: Checker,
    defaults: Validation,
    total_cost: u64,
}

/// What the schemas around a schema say about its values.
#[derive(Clone, Copy)]
struct Position {
    is_root: bool,
    /// The most that one object can have; `None` inside a list or map without a limit.
    count: Option<u64>,
    is_correlatable: bool,
}

#[derive(Default)]
struct Compiled {
    node: Node,
    declared: Type,
    /// The length of the shortest valid value in JSON.
    bytes_min: u64,
}

impl Compiler {
    pub(super) fn run(schema: &Json, path: &str) -> (SchemaRules, Vec<FieldError>) {
        if !has_rules(schema) {
            return Default::default();
        }
        let (mut compiler, mut root) = (Self::default(), Compiled::default());
        let errors = Check::collect(|check| {
            let position = Position {
                is_root: true,
                count: Some(1),
                is_correlatable: true,
            };
            root = compiler.part(check, path, schema, position);
            check_cost(
                check,
                path,
                "the estimated cost of all rules",
                compiler.total_cost,
                ESTIMATED_TOTAL_COST_MAX,
            );
        });
        let rules = SchemaRules {
            root: root.node,
            declared: root.declared,
            patterns: compiler.checker.patterns,
        };
        (rules, errors)
    }

    fn part(&mut self, check: &mut Check, field: &str, schema: &Json, position: Position) -> Compiled {
        let mut compiled = Compiled::default();
        check.at(field, |check| {
            compiled = match schema["type"].as_str() {
                Some("array") => self.list(check, schema, position),
                Some("object") if schema["additionalProperties"].is_object() => {
                    self.map(check, schema, position)
                }
                Some("object") => self.object(check, schema, position),
                None if schema["properties"].is_object() => self.object(check, schema, position),
                _ => scalar(schema),
            };
            self.add_rules(check, schema, position, &mut compiled);
        });
        compiled
    }

    fn add_rules(&mut self, check: &mut Check, schema: &Json, position: Position, compiled: &mut Compiled) {
        let Compiled {
            node,
            declared,
            bytes_min,
        } = compiled;
        let subject = Subject {
            schema,
            declared,
            count: position.count.unwrap_or(REQUEST_BYTES / (*bytes_min + 1)),
            is_correlatable: position.is_correlatable,
        };
        check.each(RULES, elements(&schema[RULES]), |check, given| {
            let rule = Rule::compile(check, given, &subject, &mut self.checker);
            self.total_cost = self.total_cost.saturating_add(rule.estimated_cost);
            node.rules.push(rule);
        });
        if let Some(default) = schema.get("default").filter(|_| !node.is_empty()) {
            let value = Value::from_json(default, declared);
            self.defaults
                .visit(node, "default", &value, Some(&value), &|| false);
            if self.defaults.errors.is_empty() {
                self.defaults.visit(node, "default", &value, None, &|| false);
            }
            for error in self.defaults.errors.drain(..) {
                check.error(error.kind, &error.field, error.message);
            }
        }
    }

    fn list(&mut self, check: &mut Check, schema: &Json, mut position: Position) -> Compiled {
        let kind = match schema["x-kubernetes-list-type"].as_str() {
            Some("set") => ListKind::Set,
            Some("map") => ListKind::Map(
                texts(&schema["x-kubernetes-list-map-keys"])
                    .map(Arc::from)
                    .collect(),
            ),
            _ => ListKind::Atomic,
        };
        position.is_correlatable &= matches!(kind, ListKind::Map(_));
        let most = schema["maxItems"].as_u64();
        let items = self.part(check, "items", &schema["items"], position.times(most));
        let size = most.unwrap_or(REQUEST_BYTES / (items.bytes_min + 1));
        collection(items.node, Type::List(items.declared.into(), size, kind))
    }

    fn map(&mut self, check: &mut Check, schema: &Json, position: Position) -> Compiled {
        let most = schema["maxProperties"].as_u64();
        let values = self.part(
            check,
            "additionalProperties",
            &schema["additionalProperties"],
            position.times(most),
        );
        let size = most.unwrap_or(REQUEST_BYTES / (values.bytes_min + 6));
        collection(values.node, Type::Map("string", values.declared.into(), size))
    }

    fn object(&mut self, check: &mut Check, schema: &Json, position: Position) -> Compiled {
        let required: BTreeSet<&str> = texts(&schema["required"]).collect();
        let (mut node, mut fields, mut bytes_min) = (Node::default(), BTreeMap::new(), 2);
        for (name, property) in schema["properties"].as_object().into_iter().flatten() {
            let part = self.part(
                check,
                &format!("properties[{name}]"),
                property,
                position.times(Some(1)),
            );
            if required.contains(name.as_str()) && property["default"].is_null() {
                bytes_min += name.len() as u64 + part.bytes_min + 4;
            }
            if !part.node.is_empty() {
                node.properties.insert(name.as_str().into(), part.node);
            }
            fields.insert(Arc::<str>::from(name.as_str()), part.declared);
        }
        if position.is_root || schema["x-kubernetes-embedded-resource"] == true {
            let strings =
                |names: [&str; 2]| names.map(|name| (Arc::<str>::from(name), Type::named("string")));
            let mut metadata = match fields.remove("metadata") {
                Some(Type::Object(declared)) => Arc::unwrap_or_clone(declared),
                _ => BTreeMap::new(),
            };
            metadata.extend(strings(["name", "generateName"]));
            fields.extend(strings(["apiVersion", "kind"]));
            fields.insert("metadata".into(), Type::Object(metadata.into()));
        }
        Compiled {
            node,
            declared: Type::Object(fields.into()),
            bytes_min,
        }
    }
}

impl Position {
    fn times(self, most: Option<u64>) -> Self {
        let count = self
            .count
            .zip(most)
            .map(|(count, most)| count.saturating_mul(most));
        Self {
            is_root: false,
            count,
            ..self
        }
    }
}

fn collection(elements: Node, declared: Type) -> Compiled {
    let elements = (!elements.is_empty()).then(|| Box::new(elements));
    Compiled {
        node: Node {
            elements,
            ..Node::default()
        },
        declared,
        bytes_min: 2,
    }
}

fn scalar(schema: &Json) -> Compiled {
    let (declared, bytes_min) = match (schema["type"].as_str(), schema["format"].as_str()) {
        _ if schema["x-kubernetes-int-or-string"] == true => (Type::Dyn, 1),
        (Some("boolean"), _) => (Type::named("bool"), 4),
        (Some("integer"), _) => (Type::named("int"), 1),
        (Some("number"), _) => (Type::named("double"), 1),
        (Some("string"), Some("byte")) => (Type::named("bytes"), 2),
        (Some("string"), Some("duration")) => (Type::named("duration"), 3),
        (Some("string"), Some("date")) => (Type::named("timestamp"), 12),
        (Some("string"), Some("date-time")) => (Type::named("timestamp"), 21),
        (Some("string"), _) => {
            // A character has up to four bytes.
            let limit = schema["maxLength"]
                .as_u64()
                .map(|length| length.saturating_mul(4));
            let longest = texts(&schema["enum"]).map(|choice| choice.len() as u64).max();
            (
                Type::Simple("string", limit.or(longest).unwrap_or(REQUEST_BYTES)),
                2,
            )
        }
        _ => (Type::Dyn, 1),
    };
    Compiled {
        node: Node::default(),
        declared,
        bytes_min,
    }
}

fn has_rules(schema: &Json) -> bool {
    schema
        .as_object()
        .is_some_and(|fields| fields.contains_key(RULES) || fields.values().any(has_rules))
}

fn elements(list: &Json) -> &[Json] {
    list.as_array().map_or(&[], Vec::as_slice)
}

fn texts(list: &Json) -> impl Iterator<Item = &str> {
    elements(list).iter().filter_map(Json::as_str)
}
