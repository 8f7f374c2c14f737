//! Computes the value of an expression. It relies on no check of types.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::budget::{Budget, Error, STEP};
use super::functions::{AccessCheck, Function};
use super::syntax::{Expression, Macro, Operation, undeclared};
use super::value::{Key, Map, VALUE_DEPTH_MAX, Value};

/// Allows two checks in an expression. Source: Kubernetes.
const ACCESS_CHECK_COST: usize = 350_000 * STEP;
/// For the result of a `messageExpression`. Source: Kubernetes.
pub(super) const MESSAGE_BYTES_MAX: usize = 5 * 1024;

/// Answers `check()`: why the access is allowed, or `None`.
type Authorize<'a> = &'a dyn Fn(&AccessCheck) -> Option<String>;

/// What expressions can read and spend.
#[derive(Default)]
pub(crate) struct Scope<'a> {
    /// A later variable hides an earlier one of its name.
    variables: Vec<(Arc<str>, Value)>,
    pub(crate) budget: Budget,
    pub(crate) authorize: Option<Authorize<'a>>,
}

impl Scope<'_> {
    /// Adds or replaces a variable.
    pub(crate) fn set(&mut self, name: &str, value: Value) {
        match self.variables.iter_mut().find(|(own, _)| **own == *name) {
            Some((_, own)) => *own = value,
            None => self.variables.push((name.into(), value)),
        }
    }

    /// The value of an expression.
    pub(crate) fn evaluate(&mut self, expression: &Expression) -> Result<Value, Error> {
        self.budget.begin_expression();
        self.value(expression)
    }

    /// The result of a `messageExpression`, if it is one line of text.
    pub(crate) fn message(&mut self, expression: &Expression) -> Option<String> {
        let Ok(Value::Text(text)) = self.evaluate(expression) else {
            return None;
        };
        let text = text.trim();
        ((1..=MESSAGE_BYTES_MAX).contains(&text.len()) && !text.contains('\n')).then(|| text.to_owned())
    }

    fn value(&mut self, expression: &Expression) -> Result<Value, Error> {
        let Expression {
            operation, operands, ..
        } = expression;
        // These cost nothing in Kubernetes.
        let is_cheap = matches!(
            operation,
            Operation::Literal(_)
                | Operation::And
                | Operation::Or
                | Operation::Conditional
                | Operation::Optional
        );
        self.budget.charge(if is_cheap { 1 } else { STEP })?;
        let value = match operation {
            Operation::Literal(value) => Ok(value.clone()),
            Operation::Variable(name) => self.variable(name),
            Operation::Select(field) => self.element(&operands[0], &Value::Text(field.clone())),
            Operation::Has(field) => self.has(&operands[0], field),
            Operation::Index => self
                .value(&operands[1])
                .and_then(|key| self.element(&operands[0], &key)),
            Operation::Optional => self.value(&operands[0]).map(|value| match value {
                Value::Optional(_) => value,
                _ => Value::optional(Some(value)),
            }),
            Operation::IfPresent => self.value(&operands[0]),
            Operation::List => self.list(operands),
            Operation::Map => self.map(operands),
            Operation::And | Operation::Or => {
                let decisive = matches!(operation, Operation::Or);
                logical(decisive, &mut operands.iter().map(|operand| self.value(operand)))
            }
            Operation::Conditional => {
                let branch = if self.value(&operands[0])?.is_true()? {
                    1
                } else {
                    2
                };
                self.value(&operands[branch])
            }
            Operation::Call(function) => self.call(function, operands),
            Operation::Loop(kind, names) => self.run_loop(*kind, names, operands),
        }?;
        match value {
            Value::Failed(error) => Err(Error::clone(&error)),
            _ if value.depth() > VALUE_DEPTH_MAX => Err("a value is nested too deeply".into()),
            _ => Ok(value),
        }
    }

    fn variable(&mut self, name: &str) -> Result<Value, Error> {
        self.budget.charge(name.len() / STEP)?;
        match self.variables.iter().rfind(|(own, _)| **own == *name) {
            Some((_, value)) => Ok(value.clone()),
            None => Value::type_named(name).ok_or_else(|| Error::Failed(undeclared(name))),
        }
    }

    /// The element of an optional value is optional.
    fn element(&mut self, container: &Expression, key: &Value) -> Result<Value, Error> {
        self.budget.charge(key.byte_count().saturating_sub(STEP))?;
        match self.value(container)? {
            Value::Optional(None) => Ok(Value::Optional(None)),
            Value::Optional(Some(container)) => Ok(Value::optional(container.get(key)?.cloned())),
            container => container.get(key)?.cloned().ok_or_else(|| {
                Error::Failed(match (&container, key) {
                    (Value::List(_), Value::Int(index)) => format!("index out of bounds: {index}"),
                    (_, Value::Text(name)) => format!("no such key: {name:.100}"),
                    _ => "no such key".to_owned(),
                })
            }),
        }
    }

    fn has(&mut self, container: &Expression, field: &Arc<str>) -> Result<Value, Error> {
        self.budget.charge(field.len().saturating_sub(STEP))?;
        let container = match self.value(container)? {
            Value::Optional(Some(container)) => Value::clone(&container),
            container => container,
        };
        Ok(Value::Bool(container.get(&Value::Text(field.clone()))?.is_some()))
    }

    fn list(&mut self, operands: &[Expression]) -> Result<Value, Error> {
        let mut items = Vec::new();
        for operand in operands {
            items.extend(self.literal_element(operand)?);
        }
        Ok(Value::list(items))
    }

    fn map(&mut self, operands: &[Expression]) -> Result<Value, Error> {
        let mut entries = BTreeMap::new();
        for pair in operands.chunks(2) {
            let key = self.value(&pair[0])?;
            self.budget.charge(STEP + key.byte_count())?;
            if let Some(value) = self.literal_element(&pair[1])? {
                entries.insert(Key::of(&key).ok_or(Error::NoOverload)?, value);
            }
        }
        Ok(Value::Map(Map::new(entries)))
    }

    fn literal_element(&mut self, element: &Expression) -> Result<Option<Value>, Error> {
        self.budget.charge(STEP)?;
        match (&element.operation, self.value(element)?) {
            (Operation::IfPresent, Value::Optional(value)) => Ok(value.as_deref().cloned()),
            (Operation::IfPresent, _) => Err(Error::NoOverload),
            (_, value) => Ok(Some(value)),
        }
    }

    fn call(&mut self, function: &Function, operands: &[Expression]) -> Result<Value, Error> {
        let mut arguments = Vec::with_capacity(operands.len());
        for operand in operands {
            arguments.push(self.value(operand)?);
            // The alternative is evaluated only if it is needed.
            if matches!(
                (function.name, arguments.as_slice()),
                (".or" | ".orValue", [Value::Optional(Some(_))])
            ) {
                break;
            }
        }
        if let (".check", [Value::Authorizer(check), Value::Text(verb)]) =
            (function.name, arguments.as_slice())
        {
            self.budget.charge(ACCESS_CHECK_COST)?;
            let check = AccessCheck {
                verb: verb.clone(),
                ..AccessCheck::clone(check)
            };
            let reason = self.authorize.and_then(|authorize| authorize(&check));
            return Ok(Value::Decision(reason.map(Arc::from)));
        }
        (function.call)(function.name, &arguments, &mut self.budget)
    }

    fn run_loop(&mut self, kind: Macro, names: &[Arc<str>], operands: &[Expression]) -> Result<Value, Error> {
        let range = self.value(&operands[0])?;
        let rounds = rounds(kind, &range, names.len())?;
        if matches!(kind, Macro::All | Macro::Exists) {
            let mut values = rounds.map(|round| self.value_with(names, &round, &operands[1]));
            return logical(kind == Macro::Exists, &mut values);
        }
        let mut results = Vec::new();
        for round in rounds {
            if operands.len() == 3 && !self.value_with(names, &round, &operands[1])?.is_true()? {
                continue;
            }
            let value = self.value_with(names, &round, &operands[operands.len() - 1])?;
            if !matches!(kind, Macro::ExistsOne | Macro::Filter) || value.is_true()? {
                self.budget.charge(STEP)?;
                let [first, _] = round;
                results.push((first, value));
            }
        }
        collect(kind, results, &mut self.budget)
    }

    fn value_with(
        &mut self,
        names: &[Arc<str>],
        values: &[Value],
        body: &Expression,
    ) -> Result<Value, Error> {
        self.budget.charge(STEP)?;
        let outer = self.variables.len();
        self.variables
            .extend(names.iter().cloned().zip(values.iter().cloned()));
        let value = self.value(body);
        self.variables.truncate(outer);
        value
    }
}

/// `||` if `decisive` is true, and `&&` otherwise. A decisive operand wins over the errors of all others.
fn logical(decisive: bool, operands: &mut dyn Iterator<Item = Result<Value, Error>>) -> Result<Value, Error> {
    let mut result = Ok(Value::Bool(!decisive));
    for operand in operands {
        match operand.and_then(|value| value.is_true()) {
            Ok(value) if value == decisive => return Ok(Value::Bool(decisive)),
            Ok(_) => {}
            Err(Error::TooCostly) => return Err(Error::TooCostly),
            Err(error) => result = result.and(Err(error)),
        }
    }
    result
}

/// The values of a loop's first and second variable in each round.
type Rounds<'a> = Box<dyn Iterator<Item = [Value; 2]> + 'a>;

fn rounds(kind: Macro, range: &Value, variables: usize) -> Result<Rounds<'_>, Error> {
    if matches!(kind, Macro::OptMap | Macro::OptFlatMap) != matches!(range, Value::Optional(_)) {
        return Err(Error::NoOverload);
    }
    let alone = |value: &Value| [value.clone(), Value::Null];
    match range {
        Value::Optional(value) => Ok(Box::new(value.as_deref().map(alone).into_iter())),
        Value::List(list) if variables == 1 => Ok(Box::new(list.items.iter().map(alone))),
        Value::List(list) => Ok(Box::new(
            (0..)
                .zip(&list.items)
                .map(|(index, item)| [Value::Int(index), item.clone()]),
        )),
        Value::Map(map) | Value::Object(map) => Ok(Box::new(
            map.entries
                .iter()
                .map(|(key, value)| [key.value(), value.clone()]),
        )),
        _ => Err(Error::NoOverload),
    }
}

/// `results` has the first variable and the body's value, for each round that passed its condition.
fn collect(kind: Macro, mut results: Vec<(Value, Value)>, budget: &mut Budget) -> Result<Value, Error> {
    let mut entries = BTreeMap::new();
    let mut insert = |key: Value, value: Value| -> Result<(), Error> {
        budget.charge(2 * STEP + key.byte_count())?;
        match entries.insert(Key::of(&key).ok_or(Error::NoOverload)?, value) {
            Some(_) => Err("insert failed: the key already exists".into()),
            None => Ok(()),
        }
    };
    match kind {
        Macro::All | Macro::Exists => return Err(Error::NoOverload),
        Macro::ExistsOne => return Ok(Value::Bool(results.len() == 1)),
        Macro::Filter => return Ok(Value::list(results.into_iter().map(|(item, _)| item).collect())),
        Macro::TransformList => {
            return Ok(Value::list(results.into_iter().map(|(_, value)| value).collect()));
        }
        Macro::OptMap => return Ok(Value::optional(results.pop().map(|(_, value)| value))),
        Macro::OptFlatMap => return Ok(results.pop().map_or(Value::Optional(None), |(_, value)| value)),
        Macro::TransformMap => results
            .into_iter()
            .try_for_each(|(key, value)| insert(key, value))?,
        Macro::TransformMapEntry => {
            for (_, value) in results {
                let Value::Map(map) = value else {
                    return Err(Error::NoOverload);
                };
                map.entries
                    .iter()
                    .try_for_each(|(key, value)| insert(key.value(), value.clone()))?;
            }
        }
    }
    Ok(Value::Map(Map::new(entries)))
}
