//! The table of functions and operators. Each module has the signatures of its functions beside their code.
//!
//! A signature is `NAME PARAMETER... -> RESULT`. The name of a method begins with a dot, and its receiver is the first
//! parameter. `|` separates alternatives. `T` is any one type.

mod addresses;
mod authorizer;
mod conversions;
mod formats;
mod interpolation;
mod lists;
mod operators;
mod optionals;
mod quantities;
mod strings;
pub(super) mod times;
mod urls;
pub(super) mod versions;

use std::collections::BTreeMap;
use std::sync::LazyLock;

pub(crate) use authorizer::AccessCheck;

use super::budget::{Budget, Error};
use super::types::Type;
use super::value::Value;

/// Gets the name of the function. Pays for all work that grows with the arguments.
type Call = fn(&str, &[Value], &mut Budget) -> Result<Value, Error>;

/// All signatures of one name are in one row.
const LIBRARIES: &[(&[&str], Call)] = &[
    (addresses::SIGNATURES, addresses::call),
    (authorizer::SIGNATURES, authorizer::call),
    (conversions::SIGNATURES, conversions::call),
    (formats::SIGNATURES, formats::call),
    (interpolation::SIGNATURES, interpolation::call),
    (lists::SIGNATURES, lists::call),
    (operators::SIGNATURES, operators::call),
    (optionals::SIGNATURES, optionals::call),
    (quantities::SIGNATURES, quantities::call),
    (strings::SIGNATURES, strings::call),
    (times::SIGNATURES, times::call),
    (urls::SIGNATURES, urls::call),
    (versions::SIGNATURES, versions::call),
];

static FUNCTIONS: LazyLock<BTreeMap<&str, Function>> = LazyLock::new(|| {
    let mut functions = BTreeMap::new();
    for &(signatures, call) in LIBRARIES {
        for signature in signatures {
            let (head, result) = signature.split_once(" -> ").expect("each signature has a result");
            let words: Vec<&str> = head.split(' ').collect();
            for name in words[0].split('|') {
                let new = Function {
                    name,
                    call,
                    overloads: Vec::new(),
                };
                functions
                    .entry(name)
                    .or_insert(new)
                    .overloads
                    .push((words[1..].to_vec(), result));
            }
        }
    }
    functions
});

#[derive(Debug)]
pub(super) struct Function {
    pub(super) name: &'static str,
    pub(super) call: Call,
    /// Parameters and result.
    overloads: Vec<(Vec<&'static str>, &'static str)>,
}

pub(super) fn find(name: &str) -> Option<&'static Function> {
    FUNCTIONS.get(name)
}

impl Function {
    /// The type of the result. It is `dyn` if several overloads with different results suit the arguments.
    pub(super) fn result(&self, arguments: &[Type]) -> Result<Type, String> {
        let results = self.overloads.iter().filter_map(|(parameters, result)| {
            let mut bound = Type::Unbound;
            let suits = parameters.len() == arguments.len()
                && parameters
                    .iter()
                    .zip(arguments)
                    .all(|(names, argument)| names.split('|').any(|name| argument.suits(name, &mut bound)));
            suits.then(|| Type::instance(result, &bound))
        });
        results
            .reduce(|one, other| one.join(&other).unwrap_or_default())
            .ok_or_else(|| {
                let types: Vec<String> = arguments.iter().map(Type::to_string).collect();
                let name = self.name.trim_start_matches('.');
                format!(
                    "found no matching overload for '{name}' applied to '({})'",
                    types.join(", ")
                )
            })
    }

    /// Whether the second argument is a regular expression.
    pub(super) fn takes_pattern(&self) -> bool {
        matches!(self.name, "matches" | ".matches" | ".find" | ".findAll")
    }
}

/// The error for a string that cannot be converted.
fn malformed(text: &str, wanted: &str) -> Error {
    Error::Failed(format!("'{text:.40}' is not a valid {wanted}"))
}
