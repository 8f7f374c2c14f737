//! Limits the time and memory of evaluations, without a clock.

use super::patterns::Patterns;
use super::value::Value;

/// The cost of one operation, or of one new element. A byte that is read or written costs 1. Kubernetes counts in steps.
pub(super) const STEP: usize = 10;
/// For one expression. Source: Kubernetes.
const EXPRESSION_COST_MAX: usize = 1_000_000 * STEP;
/// For all rules of one object, or all expressions of one binding. Source: Kubernetes.
const TOTAL_COST_MAX: usize = 10_000_000 * STEP;

/// Why an expression has no value.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Error {
    /// A missing key, an overflow, a malformed string.
    #[error("{0}")]
    Failed(String),
    /// A value whose type was unknown at compile time does not suit its operation.
    #[error("no such overload")]
    NoOverload,
    /// Unlike other errors, this one is not ignored by `||`, `&&`, `all` and `exists`.
    #[error("call cost exceeds limit (use shorter lists and strings, or a simpler expression)")]
    TooCostly,
}

impl From<&str> for Error {
    fn from(message: &str) -> Self {
        Self::Failed(message.to_owned())
    }
}

/// What a series of evaluations has spent.
#[derive(Default)]
pub(crate) struct Budget {
    total: usize,
    expression: usize,
    /// Compiled patterns have a limit of their own.
    pub(super) patterns: Patterns,
}

impl Budget {
    /// Whether no further expression can be evaluated.
    pub(crate) fn is_spent(&self) -> bool {
        self.total > TOTAL_COST_MAX
    }

    pub(super) fn begin_expression(&mut self) {
        self.expression = 0;
    }

    /// Pays for work that is about to be done.
    pub(super) fn charge(&mut self, cost: usize) -> Result<(), Error> {
        let cost = cost.min(EXPRESSION_COST_MAX + 1);
        self.total = self.total.saturating_add(cost);
        self.expression = self.expression.saturating_add(cost);
        if self.is_spent() || self.expression > EXPRESSION_COST_MAX {
            return Err(Error::TooCostly);
        }
        Ok(())
    }

    /// Pays for one pass over the strings among `values`.
    pub(super) fn read(&mut self, values: &[Value]) -> Result<(), Error> {
        values
            .iter()
            .try_for_each(|value| self.charge(value.byte_count()))
    }
}
