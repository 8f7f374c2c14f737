//! The syntax tree, and which calls are macros.

use std::sync::Arc;

use super::functions::{self, Function};
use super::value::Value;

/// Bounds the recursion of parser, checker and evaluation.
pub(super) const DEPTH_MAX: usize = 64;

/// A parsed expression, at most [`DEPTH_MAX`] deep.
#[derive(Debug)]
pub(crate) struct Expression {
    pub(super) operation: Operation,
    pub(super) operands: Vec<Expression>,
    depth: usize,
}

#[derive(Debug)]
pub(super) enum Operation {
    Literal(Value),
    Variable(Arc<str>),
    /// `a.name`.
    Select(Arc<str>),
    /// `has(a.name)`.
    Has(Arc<str>),
    /// `a[b]`.
    Index,
    /// Makes its operand optional, unless it is: the `?` of `a.?name` and `a[?b]`.
    Optional,
    /// The `?` of `[?a]` and `{?key: a}`.
    IfPresent,
    List,
    /// Keys and values alternate.
    Map,
    /// Two or more operands.
    And,
    /// Two or more operands.
    Or,
    /// `a ? b : c`.
    Conditional,
    /// A function or an operator. The receiver of a method is the first operand.
    Call(&'static Function),
    /// With the names of one or two variables. The operands are the range, perhaps a filter, and the body.
    Loop(Macro, Vec<Arc<str>>),
}

/// What a loop makes of the values of its body.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Macro {
    All,
    Exists,
    ExistsOne,
    Filter,
    TransformList,
    TransformMap,
    TransformMapEntry,
    OptMap,
    OptFlatMap,
}

impl Expression {
    pub(super) fn new(operation: Operation, operands: Vec<Self>) -> Result<Self, String> {
        let depth = 1 + operands.iter().map(|operand| operand.depth).max().unwrap_or(0);
        if depth > DEPTH_MAX {
            return Err(too_deep());
        }
        Ok(Self {
            operation,
            operands,
            depth,
        })
    }

    /// A call of a function, an operator or a macro. The name of a method begins with a dot.
    pub(super) fn call(name: &str, mut operands: Vec<Self>) -> Result<Self, String> {
        let (kind, variables) = match (name, operands.len()) {
            ("has", 1) => {
                let field = operands.remove(0);
                let Operation::Select(name) = field.operation else {
                    return Err("invalid argument to has() macro: write has(a.field)".to_owned());
                };
                return Self::new(Operation::Has(name), field.operands);
            }
            (".all", count @ (3 | 4)) => (Macro::All, count - 2),
            (".exists", count @ (3 | 4)) => (Macro::Exists, count - 2),
            (".exists_one" | ".existsOne", count @ (3 | 4)) => (Macro::ExistsOne, count - 2),
            (".filter", 3) => (Macro::Filter, 1),
            (".map", 3 | 4) => (Macro::TransformList, 1),
            (".transformList", 4 | 5) => (Macro::TransformList, 2),
            (".transformMap", 4 | 5) => (Macro::TransformMap, 2),
            (".transformMapEntry", 4 | 5) => (Macro::TransformMapEntry, 2),
            (".optMap", 3) => (Macro::OptMap, 1),
            (".optFlatMap", 3) => (Macro::OptFlatMap, 1),
            _ => {
                let function = functions::find(name).ok_or_else(|| undeclared(name))?;
                return Self::new(Operation::Call(function), operands);
            }
        };
        let mut names = Vec::new();
        for variable in operands.drain(1..=variables) {
            let Operation::Variable(variable) = variable.operation else {
                return Err(format!("the variable of {name}() must be a simple name"));
            };
            names.push(variable);
        }
        Self::new(Operation::Loop(kind, names), operands)
    }

    pub(super) fn is_variable(&self, name: &str) -> bool {
        matches!(&self.operation, Operation::Variable(own) if **own == *name)
    }

    pub(super) fn mentions(&self, variable: &str) -> bool {
        self.is_variable(variable) || self.operands.iter().any(|operand| operand.mentions(variable))
    }
}

pub(super) fn too_deep() -> String {
    format!("the expression is nested more than {DEPTH_MAX} levels deep: split it")
}

pub(super) fn undeclared(name: &str) -> String {
    format!("undeclared reference to '{}'", name.trim_start_matches('.'))
}
