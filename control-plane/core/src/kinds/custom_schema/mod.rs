//! The schema of a custom kind, compiled: it prunes, defaults and validates objects. Rules in CEL are left to `expression`.
//! Source: Kubernetes' structural schemas.

mod constraint;
mod defaults;
mod list_types;
mod prune;
mod structural;
mod validation;

use constraint::Constraint;
use serde_json::{Map, Value};
pub(super) use structural::check_schema;

use crate::cel::Patterns;

const PRESERVE_UNKNOWN: &str = "x-kubernetes-preserve-unknown-fields";
const EMBEDDED: &str = "x-kubernetes-embedded-resource";
const INT_OR_STRING: &str = "x-kubernetes-int-or-string";
const LIST_TYPE: &str = "x-kubernetes-list-type";
const LIST_KEYS: &str = "x-kubernetes-list-map-keys";
const MAP_TYPE: &str = "x-kubernetes-map-type";
const RULES: &str = "x-kubernetes-validations";

/// The fields that every resource has, whatever its schema says.
const IMPLICIT_FIELDS: [&str; 3] = ["apiVersion", "kind", "metadata"];

/// The schema of one value, without descriptions.
#[derive(Debug)]
pub(crate) struct Schema {
    pub(crate) value_type: Type,
    pub(crate) role: Role,
    pub(crate) merging: Merging,
    is_nullable: bool,
    preserves_unknown: bool,
    /// Sorted by name.
    properties: Vec<(Box<str>, Schema)>,
    /// The positions of the properties that have a default.
    defaulted: Vec<usize>,
    additional: Option<Box<Schema>>,
    items: Option<Box<Schema>>,
    /// With its length as JSON.
    default: Option<Box<(Value, usize)>>,
    constraints: Vec<Constraint>,
}

/// The type of a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Type {
    Any,
    Array,
    Boolean,
    Integer,
    IntOrString,
    Number,
    Object,
    String,
}

/// Whether a value is a resource, and so has [`IMPLICIT_FIELDS`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    Field,
    /// The custom object itself. Admission checks its metadata.
    Root,
    /// A manifest inside the custom object.
    Embedded,
}

/// How the parts of a value are told apart.
#[derive(Debug)]
pub(crate) enum Merging {
    /// Not at all: the value changes as a whole.
    Atomic,
    /// Fields by their names.
    Names,
    /// Elements by their values.
    Set,
    /// Elements by these of their fields.
    Keys(Vec<String>),
}

/// The schema of a value about which the definition says nothing.
pub(crate) static UNDECLARED: Schema = Schema::undeclared();

impl Schema {
    const fn undeclared() -> Self {
        Self {
            value_type: Type::Any,
            role: Role::Field,
            merging: Merging::Names,
            is_nullable: true,
            preserves_unknown: false,
            properties: Vec::new(),
            defaulted: Vec::new(),
            additional: None,
            items: None,
            default: None,
            constraints: Vec::new(),
        }
    }

    /// Compiles the schema of a version. It never fails: [`check_schema`] has refused wrong schemas.
    pub(super) fn of_root(source: &Value, patterns: &mut Patterns) -> Self {
        Self {
            role: Role::Root,
            merging: Merging::Names,
            ..Self::compile(source, patterns)
        }
    }

    fn compile(source: &Value, patterns: &mut Patterns) -> Self {
        if !source.is_object() {
            return Self::undeclared();
        }
        let mut properties: Vec<(Box<str>, Self)> = properties(source)
            .map(|(name, property)| (name.as_str().into(), Self::compile(property, patterns)))
            .collect();
        properties.shrink_to_fit();
        let given = |keyword: &str| source.get(keyword).filter(|value| !value.is_null());
        let value_type = Type::declared_by(source);
        Self {
            value_type,
            role: if source[EMBEDDED] == true {
                Role::Embedded
            } else {
                Role::Field
            },
            merging: match (value_type, text(&source[LIST_TYPE])) {
                (Type::Array, "set") => Merging::Set,
                (Type::Array, "map") => Merging::Keys(texts(&source[LIST_KEYS])),
                (Type::Object | Type::Any, _) if source[MAP_TYPE] != "atomic" => Merging::Names,
                _ => Merging::Atomic,
            },
            is_nullable: source["nullable"] == true,
            preserves_unknown: source[PRESERVE_UNKNOWN] == true,
            defaulted: (0..properties.len())
                .filter(|at| properties[*at].1.default.is_some())
                .collect(),
            properties,
            additional: given("additionalProperties").map(|inner| Box::new(Self::compile(inner, patterns))),
            items: given("items").map(|inner| Box::new(Self::compile(inner, patterns))),
            default: given("default").map(|value| Box::new((value.clone(), value.to_string().len()))),
            constraints: Constraint::all_in(source, patterns),
        }
    }

    /// The schema of a field that is declared by name.
    pub(crate) fn property(&self, name: &str) -> Option<&Self> {
        let found = self.properties.binary_search_by(|(each, _)| (**each).cmp(name));
        found.ok().map(|at| &self.properties[at].1)
    }

    /// The schema of a field of an object, or of an entry of a map.
    pub(crate) fn field(&self, name: &str) -> Option<&Self> {
        self.property(name).or(self.additional.as_deref())
    }

    /// The schema of the elements of a list.
    pub(crate) fn items(&self) -> &Self {
        self.items.as_deref().unwrap_or(&UNDECLARED)
    }

    /// What tells an element of this list from the others, as JSON: its keys, or else all of it.
    pub(crate) fn identity_of(&self, element: &Value) -> String {
        let Merging::Keys(keys) = &self.merging else {
            return element.to_string();
        };
        let entry = |key: &String| {
            let default = || Some(&self.items().property(key)?.default.as_ref()?.0);
            Some((key.clone(), element.get(key).or_else(default)?.clone()))
        };
        Value::Object(keys.iter().filter_map(entry).collect::<Map<_, _>>()).to_string()
    }
}

impl Type {
    const DECLARABLE: [Self; 6] = [
        Self::Array,
        Self::Boolean,
        Self::Integer,
        Self::Number,
        Self::Object,
        Self::String,
    ];

    fn declared_by(source: &Value) -> Self {
        if source[INT_OR_STRING] == true {
            return Self::IntOrString;
        }
        let name = text(&source["type"]);
        Self::DECLARABLE
            .into_iter()
            .find(|each| each.name() == name)
            .unwrap_or(Self::Any)
    }

    fn name(self) -> &'static str {
        match self {
            Self::Any => "any",
            Self::Array => "array",
            Self::Boolean => "boolean",
            Self::Integer => "integer",
            Self::IntOrString => "integer or string",
            Self::Number => "number",
            Self::Object => "object",
            Self::String => "string",
        }
    }

    fn admits(self, value: &Value) -> bool {
        match self {
            Self::Any => true,
            Self::Array => value.is_array(),
            Self::Boolean => value.is_boolean(),
            Self::Integer => whole_number(value).is_some(),
            Self::IntOrString => value.is_string() || whole_number(value).is_some(),
            Self::Number => value.is_number(),
            Self::Object => value.is_object(),
            Self::String => value.is_string(),
        }
    }
}

/// A number without a fraction, even if it is written as 1.0.
fn whole_number(value: &Value) -> Option<i64> {
    value
        .as_i64()
        .or_else(|| value.as_f64()?.to_string().parse().ok())
}

fn properties(source: &Value) -> impl Iterator<Item = (&String, &Value)> {
    source["properties"].as_object().into_iter().flatten()
}

fn elements(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

fn texts(list: &Value) -> Vec<String> {
    elements(list).iter().map(|each| text(each).to_owned()).collect()
}

/// The path to a value. It becomes text only for a message.
#[derive(Clone, Copy)]
enum FieldPath<'a> {
    Root,
    Field(&'a FieldPath<'a>, &'a str),
    Index(&'a FieldPath<'a>, usize),
}

impl std::fmt::Display for FieldPath<'_> {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Root => Ok(()),
            Self::Field(Self::Root, name) => write!(formatter, "{name:.317}"),
            // The longest key of a label has 317 characters.
            Self::Field(parent, name) => write!(formatter, "{parent}.{name:.317}"),
            Self::Index(parent, index) => write!(formatter, "{parent}[{index}]"),
        }
    }
}
