//! Static types. Strings, lists and maps also have their largest size, for the estimate of cost; it is 0 if unknown.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use super::lexer::{is_reserved, take_any, take_letter};

/// The type of an expression, or of a field in a schema.
#[derive(Clone, Debug, Default)]
pub(crate) enum Type {
    /// Known only at run time.
    #[default]
    Dyn,
    /// Of the elements of `[]`. Becomes whatever type it is joined with.
    Unbound,
    /// A type without parts, by its name in the signatures of functions.
    Simple(&'static str, u64),
    List(Arc<Type>, u64, ListKind),
    /// With the name of the keys' type.
    Map(&'static str, Arc<Type>, u64),
    Object(Arc<BTreeMap<Arc<str>, Type>>),
    Optional(Arc<Type>),
}

/// The `x-kubernetes-list-type`. Only an atomic list has an order that counts for equality.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ListKind {
    Atomic,
    Set,
    /// With the fields that identify an element.
    Map(Arc<[Arc<str>]>),
}

impl Type {
    /// `int`, `dyn`, `list(string)`, `map(int)` with strings as keys, and so on.
    pub(crate) fn named(name: &'static str) -> Self {
        Self::instance(name, &Self::Dyn)
    }

    /// Like [`Type::named`], with `parameter` in place of `T`.
    pub(super) fn instance(name: &'static str, parameter: &Self) -> Self {
        match split(name) {
            ("dyn", _) => Self::Dyn,
            ("T", _) => parameter.clone(),
            ("list", Some(element)) => Self::instance(element, parameter).list(),
            ("map", Some(element)) => Self::Map("string", Self::instance(element, parameter).into(), 0),
            ("optional", Some(element)) => Self::Optional(Self::instance(element, parameter).into()),
            _ => Self::Simple(name, 0),
        }
    }

    /// An object with these fields.
    pub(crate) fn object(fields: &[(&str, Self)]) -> Self {
        let fields = fields
            .iter()
            .map(|(name, field)| (Arc::from(*name), field.clone()));
        Self::Object(Arc::new(fields.collect()))
    }

    /// The type of a policy's variable. As in Kubernetes, objects become `dyn`, so variables cannot nest without end.
    pub(crate) fn without_objects(&self) -> Self {
        match self {
            Self::Dyn | Self::Unbound | Self::Object(_) | Self::Optional(_) => Self::Dyn,
            Self::Simple(..) => self.clone(),
            Self::List(item, ..) => item.without_objects().list(),
            Self::Map(key, value, _) => Self::Map(key, value.without_objects().into(), 0),
        }
    }

    pub(super) fn list(self) -> Self {
        Self::List(self.into(), 0, ListKind::Atomic)
    }

    pub(super) fn name(&self) -> &'static str {
        match self {
            Self::Dyn | Self::Unbound => "dyn",
            Self::Simple(name, _) => name,
            Self::List(..) => "list",
            Self::Map(..) => "map",
            Self::Object(_) => "object",
            Self::Optional(_) => "optional",
        }
    }

    pub(super) fn size(&self) -> u64 {
        match self {
            Self::Simple(_, size) | Self::List(_, size, _) | Self::Map(_, _, size) => *size,
            Self::Dyn | Self::Unbound | Self::Object(_) | Self::Optional(_) => 0,
        }
    }

    pub(super) fn element(&self) -> Option<&Self> {
        match self {
            Self::List(element, ..) | Self::Map(_, element, _) | Self::Optional(element) => Some(element),
            Self::Dyn | Self::Unbound | Self::Simple(..) | Self::Object(_) => None,
        }
    }

    /// Whether a value of this type may be passed as `name`. Joins what stands in place of `T` into `parameter`.
    pub(super) fn suits(&self, name: &'static str, parameter: &mut Self) -> bool {
        match split(name) {
            ("dyn", _) => true,
            // So `a.orValue(true)` is a bool even if the type of `a` is unknown.
            ("optional", _) if matches!(self, Self::Dyn) => true,
            ("T", _) => parameter.join(self).map(|joined| *parameter = joined).is_some(),
            (outer, element) => {
                [outer, "dyn"].contains(&self.name())
                    && element.is_none_or(|element| self.element().unwrap_or(self).suits(element, parameter))
            }
        }
    }

    /// The type that covers both, if they may be compared.
    pub(super) fn join(&self, other: &Self) -> Option<Self> {
        Some(match (self, other) {
            (Self::Unbound, known) | (known, Self::Unbound) => known.clone(),
            (Self::Object(left), Self::Object(right)) if Arc::ptr_eq(left, right) => self.clone(),
            (Self::Dyn, _) | (_, Self::Dyn) | (Self::Object(_), Self::Object(_)) => Self::Dyn,
            (Self::Simple(left, _), Self::Simple(right, _)) if left == right => Self::Simple(left, 0),
            (Self::Simple("null_type", _), known) | (known, Self::Simple("null_type", _)) => {
                match known.name() {
                    "bool" | "int" | "uint" | "double" | "string" | "bytes" | "list" | "map" => return None,
                    _ => known.clone(),
                }
            }
            (Self::List(left, ..), Self::List(right, ..)) => left.join(right)?.list(),
            (Self::Map(key, left, _), Self::Map(other_key, right, _)) => {
                let key = Self::named(key).join(&Self::named(other_key))?;
                Self::Map(key.name(), left.join(right)?.into(), 0)
            }
            (Self::Optional(left), Self::Optional(right)) => Self::Optional(left.join(right)?.into()),
            _ => return None,
        })
    }
}

impl fmt::Display for Type {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.element() {
            Some(element) => write!(formatter, "{}({element})", self.name()),
            None => formatter.write_str(self.name()),
        }
    }
}

/// `list(int)` into `list` and `int`.
fn split(name: &str) -> (&str, Option<&str>) {
    name.split_once('(')
        .map_or((name, None), |(outer, rest)| (outer, rest.strip_suffix(')')))
}

/// The property that a field of an object stands for: `a__dash__b` is `a-b`, and `__if__` is `if`.
pub(super) fn unescape(field: &Arc<str>) -> Arc<str> {
    const ESCAPES: [(&str, char); 4] = [
        ("__dash__", '-'),
        ("__dot__", '.'),
        ("__slash__", '/'),
        ("__underscores__", '_'),
    ];
    if !field.contains("__") {
        return field.clone();
    }
    let word = field.strip_prefix("__").and_then(|rest| rest.strip_suffix("__"));
    if let Some(word) = word.filter(|word| is_reserved(word)) {
        return word.into();
    }
    let mut rest: &str = field;
    let mut property = String::new();
    while !rest.is_empty() {
        match ESCAPES
            .into_iter()
            .find(|(escape, _)| take_any(&mut rest, &[*escape]).is_some())
        {
            Some((_, '_')) => property.push_str("__"),
            Some((_, letter)) => property.push(letter),
            None => property.extend(take_letter(&mut rest)),
        }
    }
    property.into()
}
