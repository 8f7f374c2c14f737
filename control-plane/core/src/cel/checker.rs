//! Checks the types of an expression, and estimates its cost in steps.
//!
//! The estimate uses the formulas of Kubernetes. But a computed string or list counts as empty, where Kubernetes often assumes
//! the worst. So a definition that Kubernetes accepts is not refused here, and the budget stops what the estimate misses.

use std::iter::successors;
use std::sync::Arc;

use super::functions::Function;
use super::parser::parse;
use super::patterns::Patterns;
use super::syntax::{Expression, Macro, Operation, too_deep, undeclared};
use super::types::{ListKind, Type, unescape};
use super::value::{VALUE_DEPTH_MAX, Value};
use crate::validation::check::Check;

/// Compiles the expressions of one definition, policy or webhook.
#[derive(Default)]
pub(crate) struct Checker {
    /// A later variable hides an earlier one of its name.
    variables: Vec<(Arc<str>, Type)>,
    /// The literal patterns of all expressions so far.
    pub(super) patterns: Patterns,
    /// Only the arguments of `format` may be a list of mixed types.
    is_in_format: bool,
}

/// An expression that has passed the checks.
pub(crate) struct Checked {
    pub(super) expression: Expression,
    pub(crate) result: Type,
    pub(super) cost: u64,
}

impl Checker {
    /// Adds or replaces a variable.
    pub(crate) fn declare(&mut self, name: &str, declared: Type) {
        self.forget(name);
        self.variables.push((name.into(), declared));
    }

    /// Removes a variable.
    pub(crate) fn forget(&mut self, name: &str) {
        self.variables.retain(|(own, _)| **own != *name);
    }

    /// Reports an error at `field`, unless `source` has one of the types named in `results`. If none is named, all are allowed.
    pub(crate) fn compile(
        &mut self,
        check: &mut Check,
        field: &str,
        source: &str,
        results: &[&str],
    ) -> Option<Checked> {
        if source.trim().is_empty() {
            check.required(field, "write an expression in CEL");
            return None;
        }
        let problem = match parse(source).and_then(|expression| Ok((self.check(&expression)?, expression))) {
            Ok(((result, cost), expression)) if results.is_empty() || results.contains(&result.name()) => {
                return Some(Checked {
                    expression,
                    result,
                    cost,
                });
            }
            Ok(((result, _), _)) => format!(
                "must evaluate to {}, but has the type {result}",
                results.join(" or ")
            ),
            Err(why) => format!("compilation failed: {why}"),
        };
        check.invalid(field, problem);
        None
    }

    fn check(&mut self, expression: &Expression) -> Result<(Type, u64), String> {
        let (outer, was_in_format) = (self.variables.len(), self.is_in_format);
        self.is_in_format |=
            matches!(expression.operation, Operation::Call(function) if function.name == ".format");
        let operands = self.check_operands(expression);
        self.variables.truncate(outer);
        self.is_in_format = was_in_format;
        let (types, costs) = operands?;
        let result = self.result(expression, &types)?;
        if successors(Some(&result), |outer| outer.element()).count() > VALUE_DEPTH_MAX {
            return Err(too_deep());
        }
        Ok((result, cost(&expression.operation, &types, &costs)))
    }

    fn check_operands(&mut self, expression: &Expression) -> Result<(Vec<Type>, Vec<u64>), String> {
        let (mut types, mut costs) = (Vec::new(), Vec::new());
        for operand in &expression.operands {
            let (result, cost) = self.check(operand)?;
            if let Operation::Loop(kind, names) = &expression.operation
                && types.is_empty()
            {
                let variables = loop_variables(*kind, &result, names.len())?;
                self.variables.extend(names.iter().cloned().zip(variables));
            }
            types.push(result);
            costs.push(cost);
        }
        Ok((types, costs))
    }

    fn result(&mut self, expression: &Expression, types: &[Type]) -> Result<Type, String> {
        let count = types.len() as u64;
        Ok(match &expression.operation {
            Operation::Literal(Value::Text(text)) => Type::Simple("string", text.chars().count() as u64),
            Operation::Literal(value) => Type::named(value.type_name()),
            Operation::Variable(name) => match self.variables.iter().rfind(|(own, _)| own == name) {
                Some((_, declared)) => declared.clone(),
                None if Value::type_named(name).is_some() => Type::named("type"),
                None => return Err(undeclared(name)),
            },
            Operation::Select(name) => field(&types[0], name)?,
            Operation::Has(name) => field(&types[0], name).map(|_| Type::named("bool"))?,
            Operation::Index => element(&types[0], &types[1])?,
            Operation::Optional if types[0].name() == "optional" => types[0].clone(),
            Operation::Optional => Type::Optional(types[0].clone().into()),
            Operation::IfPresent => require(&types[0], "optional(T)")?,
            Operation::List => Type::List(self.common(&mut types.iter())?.into(), count, ListKind::Atomic),
            Operation::Map => {
                let key = self.common(&mut types.iter().step_by(2))?;
                Type::Map(
                    key.name(),
                    self.common(&mut types.iter().skip(1).step_by(2))?.into(),
                    count / 2,
                )
            }
            Operation::And | Operation::Or => {
                for operand in types {
                    require(operand, "bool")?;
                }
                Type::named("bool")
            }
            Operation::Conditional => {
                require(&types[0], "bool")?;
                self.common(&mut types[1..].iter())?
            }
            Operation::Call(function) => {
                if function.takes_pattern()
                    && let Some(pattern) = expression.operands.get(1)
                    && let Operation::Literal(Value::Text(pattern)) = &pattern.operation
                {
                    self.patterns.compile(pattern)?;
                }
                function.result(types)?
            }
            Operation::Loop(kind, names) => loop_result(*kind, types, names.len())?,
        })
    }

    fn common(&self, types: &mut dyn Iterator<Item = &Type>) -> Result<Type, String> {
        let mut common = Type::Unbound;
        for next in types {
            common = match common.join(next) {
                Some(joined) => joined,
                None if self.is_in_format => Type::Dyn,
                None => return Err(format!("expected type '{common}' but found '{next}'")),
            };
        }
        Ok(common)
    }
}

/// Returns what stands in place of the `T` of `wanted`.
fn require(found: &Type, wanted: &'static str) -> Result<Type, String> {
    let mut parameter = Type::Unbound;
    if found.suits(wanted, &mut parameter) {
        return Ok(parameter);
    }
    Err(format!("expected type '{wanted}' but found '{found}'"))
}

fn field(container: &Type, name: &Arc<str>) -> Result<Type, String> {
    match container {
        Type::Dyn | Type::Unbound => Ok(Type::Dyn),
        Type::Map(_, value, _) => Ok(Type::clone(value)),
        Type::Object(fields) => fields
            .get(&unescape(name))
            .cloned()
            .ok_or_else(|| format!("undefined field '{name}'")),
        Type::Optional(inner) => Ok(Type::Optional(field(inner, name)?.into())),
        Type::Simple("Authorizer", _) if &**name == "requestResource" => Ok(Type::named("ResourceCheck")),
        Type::Simple(..) | Type::List(..) => Err(format!("type '{container}' has no field '{name}'")),
    }
}

fn element(container: &Type, key: &Type) -> Result<Type, String> {
    match container {
        Type::Dyn | Type::Unbound => Ok(Type::Dyn),
        Type::List(item, ..) => require(key, "int").map(|_| Type::clone(item)),
        Type::Map(wanted, value, _) => require(key, wanted).map(|_| Type::clone(value)),
        Type::Optional(inner) => Ok(Type::Optional(element(inner, key)?.into())),
        Type::Simple(..) | Type::Object(_) => Err(format!("type '{container}' cannot be indexed")),
    }
}

fn loop_variables(kind: Macro, range: &Type, count: usize) -> Result<[Type; 2], String> {
    Ok(match range {
        _ if matches!(kind, Macro::OptMap | Macro::OptFlatMap) => [require(range, "optional(T)")?, Type::Dyn],
        Type::Map(key, value, _) => [Type::named(key), Type::clone(value)],
        Type::List(item, ..) if count == 2 => [Type::named("int"), Type::clone(item)],
        _ => [require(range, "list(T)")?, Type::Dyn],
    })
}

fn loop_result(kind: Macro, types: &[Type], variables: usize) -> Result<Type, String> {
    let [first, _] = loop_variables(kind, &types[0], variables)?;
    let body = types[types.len() - 1].clone();
    if let [_, filter, _] = types {
        require(filter, "bool")?;
    }
    match kind {
        Macro::All | Macro::Exists | Macro::ExistsOne => require(&body, "bool").map(|_| Type::named("bool")),
        Macro::Filter => require(&body, "bool").map(|_| first.list()),
        Macro::TransformList => Ok(body.list()),
        Macro::TransformMap => Ok(Type::Map(first.name(), body.into(), 0)),
        Macro::TransformMapEntry => require(&body, "map").map(|_| body),
        Macro::OptMap => Ok(Type::Optional(body.into())),
        Macro::OptFlatMap => require(&body, "optional").map(|_| body),
    }
}

/// `types` and `costs` are those of the operands.
fn cost(operation: &Operation, types: &[Type], costs: &[u64]) -> u64 {
    let sum = |costs: &[u64]| costs.iter().copied().fold(0, u64::saturating_add);
    let own = match operation {
        Operation::Literal(_)
        | Operation::Has(_)
        | Operation::Optional
        | Operation::IfPresent
        | Operation::And
        | Operation::Or => 0,
        Operation::Variable(_) | Operation::Index => 1,
        Operation::Select(_) => u64::from(matches!(types[0], Type::Object(_) | Type::Map(..))),
        Operation::List => 10,
        Operation::Map => 30,
        Operation::Call(function) => call_cost(function, types),
        Operation::Conditional => return sum(&[costs[0], costs[1].max(costs[2])]),
        Operation::Loop(kind, _) => {
            let overhead = match kind {
                Macro::All => 3,
                Macro::Exists => 4,
                Macro::Filter | Macro::TransformList => 12,
                Macro::ExistsOne | Macro::TransformMap | Macro::TransformMapEntry => 2,
                Macro::OptMap | Macro::OptFlatMap => return sum(costs),
            };
            let round = sum(&costs[1..]).saturating_add(overhead);
            return sum(&[costs[0], round.saturating_mul(types[0].size())]);
        }
    };
    sum(costs).saturating_add(own)
}

fn call_cost(function: &Function, types: &[Type]) -> u64 {
    let size = |index: usize| types.get(index).map_or(0, Type::size);
    let pass = |index: usize| size(index).div_ceil(10);
    match function.name {
        ".matches" | ".find" | ".findAll" => pass(0).saturating_mul(size(1).div_ceil(4)),
        ".contains" => pass(0).saturating_mul(pass(1)),
        ".startsWith" | ".endsWith" => pass(1),
        "==" | "!=" => pass(0).min(pass(1)),
        "<" | "<=" | ">" | ">=" if types[0].name() == "string" => pass(0).min(pass(1)),
        "+" if types[0].name() == "string" => size(0).saturating_add(size(1)).div_ceil(10),
        "in" if types[1].name() == "list" => size(1),
        ".isSorted" | ".sum" | ".min" | ".max" => size(0),
        "sets.contains" | "sets.intersects" | "sets.equivalent" => size(0).saturating_mul(size(1)),
        ".replace" | ".split" => size(0).div_ceil(5),
        ".lowerAscii" | ".upperAscii" | ".substring" | ".trim" | ".indexOf" | ".lastIndexOf" | "url" => {
            pass(0)
        }
        _ => 1,
    }
}
