//! The Common Expression Language (CEL) as Kubernetes configures it, for the rules of custom resources, match conditions and
//! admission policies. docs/reference/extending.md has the functions and the limits.
//!
//! The interpreter is our own, because expressions come from users and run on the leader. The crate `cel` (0.16) counts only
//! iterations, so a short rule can take all memory. Its parser overflows the stack on long chains, and it checks no types.
//! Here, each step and each byte is paid from a [`Budget`], and nothing nests without a limit.

mod budget;
mod checker;
mod comparison;
mod evaluation;
mod functions;
mod lexer;
mod parser;
mod patterns;
mod schema_rules;
mod syntax;
mod types;
mod value;

pub(crate) use budget::{Budget, Error};
pub(crate) use checker::Checker;
pub(crate) use evaluation::Scope;
pub(crate) use functions::AccessCheck;
pub(crate) use lexer::is_identifier;
pub(crate) use parser::parse;
pub(crate) use patterns::Patterns;
pub(crate) use schema_rules::SchemaRules;
pub(crate) use types::Type;
pub(crate) use value::Value;

/// What is wrong with the `message` beside an expression.
pub(crate) fn message_problem(message: &str) -> Option<String> {
    let message = message.trim();
    (message.is_empty() || message.contains(['\n', '\r'])).then(|| "must be one line of text".to_owned())
}
