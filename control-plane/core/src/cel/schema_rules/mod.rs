//! The `x-kubernetes-validations` of a schema, and how objects are judged by them.

mod compiler;
mod rule;
#[cfg(test)]
mod schema_rules_tests;

use std::cell::LazyCell;
use std::collections::BTreeMap;
use std::sync::Arc;

use serde_json::Value as Json;

use self::compiler::Compiler;
use self::rule::Rule;
use super::budget::STEP;
use super::comparison::{Lookup, equal};
use super::types::ListKind;
use super::value::{Key, List, Map};
use super::{Budget, Error, Patterns, Scope, Type, Value};
use crate::field_error::FieldError;

/// The search ends after this many errors.
const ERRORS_MAX: usize = 100;

/// The compiled rules of one version of a custom resource.
#[derive(Debug, Default)]
pub(crate) struct SchemaRules {
    root: Node,
    declared: Type,
    patterns: Patterns,
}

/// The rules of a value, and of those parts of it that have any.
#[derive(Debug, Default)]
struct Node {
    rules: Vec<Rule>,
    properties: BTreeMap<Arc<str>, Node>,
    /// For the items of a list, or the values of a map.
    elements: Option<Box<Node>>,
}

impl SchemaRules {
    /// The errors of the rules in a structural schema, and of defaults that break them. `path` leads to the schema.
    pub(crate) fn check(schema: &Json, path: &str) -> Vec<FieldError> {
        Compiler::run(schema, path).1
    }

    /// For a stored schema. A rule that does not compile refuses each value that it is about.
    pub(crate) fn compile(schema: &Json) -> Self {
        Compiler::run(schema, "").0
    }

    /// The broken rules of a whole object. A value that is as in `old` may go on breaking rules without `oldSelf`.
    pub(crate) fn validate(&self, object: &Json, old: Option<&Json>) -> Vec<FieldError> {
        if self.root.is_empty() {
            return Vec::new();
        }
        let mut validation = Validation {
            ratchets: true,
            ..Validation::default()
        };
        validation.scope.budget.patterns = self.patterns.clone();
        let old = old.map(|old| Value::from_json(old, &self.declared));
        validation.visit(
            &self.root,
            "",
            &Value::from_json(object, &self.declared),
            old.as_ref(),
            &|| false,
        );
        validation.errors
    }
}

impl Node {
    fn is_empty(&self) -> bool {
        self.rules.is_empty() && self.properties.is_empty() && self.elements.is_none()
    }
}

/// Whether the nearest value that has a counterpart in the old object equals it.
type IsUnchanged<'a> = &'a dyn Fn() -> bool;

#[derive(Default)]
struct Validation {
    scope: Scope<'static>,
    /// Whether an unchanged value may break a rule.
    ratchets: bool,
    path: String,
    errors: Vec<FieldError>,
    is_over: bool,
}

impl Validation {
    /// `step` leads from the current path to the value.
    fn visit(&mut self, node: &Node, step: &str, new: &Value, old: Option<&Value>, outer: IsUnchanged<'_>) {
        if self.is_over || matches!(new, Value::Null) {
            return;
        }
        let old = old.filter(|old| !matches!(old, Value::Null));
        let unchanged = LazyCell::new(|| {
            old.map_or_else(outer, |old| equal(new, old, &mut Budget::default()) == Ok(true))
        });
        let is_unchanged = || *unchanged;
        let length = self.path.len();
        self.path.push_str(step);
        for rule in &node.rules {
            self.apply(rule, new, old, &is_unchanged);
        }
        match (new, &node.elements) {
            (Value::List(list), Some(items)) => {
                if let Err(error) = self.visit_items(items, list, old, &is_unchanged) {
                    self.report(FieldError::invalid("", error.to_string()));
                }
            }
            (Value::Map(map) | Value::Object(map), _) => self.visit_fields(node, map, old, &is_unchanged),
            _ => {}
        }
        self.path.truncate(length);
    }

    fn visit_items(
        &mut self,
        node: &Node,
        new: &List,
        old: Option<&Value>,
        outer: IsUnchanged<'_>,
    ) -> Result<(), Error> {
        let old: &[Value] = match (old, &new.kind) {
            (Some(Value::List(old)), ListKind::Map(_)) => &old.items,
            _ => &[],
        };
        let mut budget = Budget::default();
        let lookup = Lookup::new(old, &new.kind, &mut budget)?;
        for (index, item) in new.items.iter().enumerate() {
            budget.begin_expression();
            let old = lookup.position(item, &mut budget)?.map(|position| &old[position]);
            self.visit(node, &format!("[{index}]"), item, old, outer);
        }
        Ok(())
    }

    fn visit_fields(&mut self, node: &Node, new: &Map, old: Option<&Value>, outer: IsUnchanged<'_>) {
        for (key, field) in &new.entries {
            let Key::Text(name) = key else { continue };
            let old = match old {
                Some(Value::Map(old) | Value::Object(old)) => old.get(key),
                _ => None,
            };
            if let Some(values) = &node.elements {
                self.visit(values, &format!("[{name:.253}]"), field, old, outer);
            } else if let Some(property) = node.properties.get(name) {
                self.visit(property, &format!(".{name}"), field, old, outer);
            }
        }
    }

    fn apply(&mut self, rule: &Rule, new: &Value, old: Option<&Value>, is_unchanged: IsUnchanged<'_>) {
        let old = match old {
            _ if self.is_over => return,
            _ if rule.has_optional_old => Value::optional(old.cloned()),
            Some(old) => old.clone(),
            None => Value::Null,
        };
        let is_skipped = rule.reads_old && matches!(old, Value::Null);
        self.scope.set("self", new.clone());
        self.scope.set("oldSelf", old);
        self.scope.budget.begin_expression();
        // Many skipped rules on a long list take time, too.
        let holds = self
            .scope
            .budget
            .charge(STEP)
            .and_then(|()| Ok(is_skipped || rule.holds(&mut self.scope)?));
        match holds {
            Ok(true) => {}
            Ok(false) if self.ratchets && !rule.reads_old && is_unchanged() => {}
            Ok(false) => {
                let error = rule.violation(&mut self.scope);
                self.report(error);
            }
            Err(error) => {
                self.is_over = error == Error::TooCostly;
                self.report(FieldError::invalid(
                    "",
                    format!("{error} evaluating rule: {}", rule.name()),
                ));
            }
        }
    }

    /// The field of `error` continues the current path.
    fn report(&mut self, mut error: FieldError) {
        let path = format!("{}{}", self.path, error.field);
        // The name that Kubernetes has for the root.
        error.field = if path.is_empty() {
            "<nil>"
        } else {
            path.trim_start_matches('.')
        }
        .into();
        self.errors.push(error);
        self.is_over |= self.errors.len() >= ERRORS_MAX;
    }
}
