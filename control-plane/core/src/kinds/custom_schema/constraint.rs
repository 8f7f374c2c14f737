//! The keywords of a schema that restrict a value beyond its type.

use std::cmp::Ordering;
use std::collections::BTreeSet;
use std::sync::Arc;

use regex::Regex;
use serde_json::{Number, Value};

use super::{Schema, Type, elements, properties, text, texts};
use crate::cel::Patterns;
use crate::validation::formats::{self, Format};

/// One keyword. It says nothing about values of another type than it is meant for.
#[derive(Debug)]
pub(super) enum Constraint {
    Required(Vec<String>),
    OnlyFields(BTreeSet<String>),
    /// With their length as JSON.
    Enum(Vec<Value>, usize),
    Bound(Bound, Number),
    MultipleOf(Number),
    /// Of characters, elements or fields.
    CountMin(Type, i64),
    CountMax(Type, i64),
    /// With its text as the author wrote it.
    Pattern(Arc<Regex>, Box<str>),
    Format(&'static Format),
    AllOf(Vec<Schema>),
    AnyOf(Vec<Schema>),
    OneOf(Vec<Schema>),
    Not(Box<Schema>),
}

impl Constraint {
    pub(super) fn all_in(source: &Value, patterns: &mut Patterns) -> Vec<Self> {
        let keywords = source.as_object().into_iter().flatten();
        let mut all: Vec<_> = keywords
            .filter_map(|(keyword, value)| Self::of(keyword, value, source, patterns))
            .collect();
        all.shrink_to_fit();
        all
    }

    fn of(keyword: &str, value: &Value, source: &Value, patterns: &mut Patterns) -> Option<Self> {
        let number = || value.as_number().cloned();
        let list = || Some(elements(value)).filter(|list| !list.is_empty());
        let mut schemas = || -> Option<Vec<Schema>> {
            Some(
                list()?
                    .iter()
                    .map(|each| Schema::compile(each, patterns))
                    .collect(),
            )
        };
        Some(match keyword {
            "required" => Self::Required(texts(value)),
            "enum" => Self::Enum(list()?.to_vec(), value.to_string().len()),
            "minimum" if source["exclusiveMinimum"] == true => Self::Bound(Bound::Above, number()?),
            "minimum" => Self::Bound(Bound::AtLeast, number()?),
            "maximum" if source["exclusiveMaximum"] == true => Self::Bound(Bound::Below, number()?),
            "maximum" => Self::Bound(Bound::AtMost, number()?),
            "multipleOf" => Self::MultipleOf(number()?),
            "minLength" => Self::CountMin(Type::String, value.as_i64()?),
            "maxLength" => Self::CountMax(Type::String, value.as_i64()?),
            "minItems" => Self::CountMin(Type::Array, value.as_i64()?),
            "maxItems" => Self::CountMax(Type::Array, value.as_i64()?),
            "minProperties" => Self::CountMin(Type::Object, value.as_i64()?),
            "maxProperties" => Self::CountMax(Type::Object, value.as_i64()?),
            "additionalProperties" if value.as_bool() == Some(false) => {
                Self::OnlyFields(properties(source).map(|(name, _)| name.clone()).collect())
            }
            "format" => Self::Format(formats::named(text(value))?),
            "allOf" => Self::AllOf(schemas()?),
            "anyOf" => Self::AnyOf(schemas()?),
            "oneOf" => Self::OneOf(schemas()?),
            "not" if value.is_object() => Self::Not(Box::new(Schema::compile(value, patterns))),
            "pattern" => Self::Pattern(patterns.compile(text(value)).ok()?, text(value).into()),
            _ => return None,
        })
    }
}

/// On which side of a limit a number has to be.
#[derive(Clone, Copy, Debug)]
pub(super) enum Bound {
    Above,
    AtLeast,
    AtMost,
    Below,
}

impl Bound {
    pub(super) fn holds(self, number: &Number, limit: &Number) -> bool {
        compare(number, limit).is_some_and(|order| match self {
            Self::Above => order.is_gt(),
            Self::AtLeast => order.is_ge(),
            Self::AtMost => order.is_le(),
            Self::Below => order.is_lt(),
        })
    }

    pub(super) fn words(self) -> &'static str {
        match self {
            Self::Above => "greater than",
            Self::AtLeast => "greater than or equal to",
            Self::AtMost => "less than or equal to",
            Self::Below => "less than",
        }
    }
}

/// Exact for whole numbers.
pub(super) fn compare(one: &Number, two: &Number) -> Option<Ordering> {
    match one.as_i64().zip(two.as_i64()) {
        Some((one, two)) => Some(one.cmp(&two)),
        None => one.as_f64().partial_cmp(&two.as_f64()),
    }
}

pub(super) fn is_multiple(number: &Number, factor: &Number) -> bool {
    /// Lets 0.3 be a multiple of 0.1.
    const ROUNDING_ERROR_MAX: f64 = 1e-12;
    if let Some((number, factor)) = number.as_i64().zip(factor.as_i64()) {
        return number.checked_rem(factor) == Some(0);
    }
    let quotient = number.as_f64().unwrap_or_default() / factor.as_f64().unwrap_or_default();
    quotient.is_finite() && (quotient - quotient.round()).abs() <= quotient.abs() * ROUNDING_ERROR_MAX
}
