//! The keywords of a schema. Source of the names, types and numbers: Kubernetes.

use Form::{
    Any, Count, Dependency, Flag, List, Map, Message, Number, Schema, SchemaOrFlag, SchemaOrList, Text,
};

/// A field of a schema, or of a message in a schema. Its position in its table, from 1, is its number in Kubernetes' binary form.
pub(super) struct Keyword {
    pub(super) name: &'static str,
    pub(super) form: Form,
    /// Whether false or an empty value differs from an absent one.
    pub(super) keeps_zero: bool,
}

/// The type of a keyword's value.
#[derive(Clone, Copy)]
pub(super) enum Form {
    Text,
    Flag,
    Count,
    Number,
    Any,
    Schema,
    SchemaOrFlag,
    SchemaOrList,
    /// Not looked into, because no definition may have one.
    Dependency,
    Message(&'static [Keyword]),
    List(&'static Form),
    Map(&'static Form),
}

pub(super) const fn plain(name: &'static str, form: Form) -> Keyword {
    Keyword {
        name,
        form,
        keeps_zero: false,
    }
}

const fn optional(name: &'static str, form: Form) -> Keyword {
    Keyword {
        name,
        form,
        keeps_zero: true,
    }
}

pub(super) const SCHEMA: &[Keyword] = &[
    plain("id", Text),
    plain("$schema", Text),
    optional("$ref", Text),
    plain("description", Text),
    plain("type", Text),
    plain("format", Text),
    plain("title", Text),
    optional("default", Any),
    optional("maximum", Number),
    plain("exclusiveMaximum", Flag),
    optional("minimum", Number),
    plain("exclusiveMinimum", Flag),
    optional("maxLength", Count),
    optional("minLength", Count),
    plain("pattern", Text),
    optional("maxItems", Count),
    optional("minItems", Count),
    plain("uniqueItems", Flag),
    optional("multipleOf", Number),
    plain("enum", List(&Any)),
    optional("maxProperties", Count),
    optional("minProperties", Count),
    plain("required", List(&Text)),
    optional("items", SchemaOrList),
    plain("allOf", List(&Schema)),
    plain("oneOf", List(&Schema)),
    plain("anyOf", List(&Schema)),
    optional("not", Schema),
    plain("properties", Map(&Schema)),
    optional("additionalProperties", SchemaOrFlag),
    plain("patternProperties", Map(&Schema)),
    plain("dependencies", Map(&Dependency)),
    optional("additionalItems", SchemaOrFlag),
    plain("definitions", Map(&Schema)),
    optional("externalDocs", Message(DOCUMENTATION)),
    optional("example", Any),
    plain("nullable", Flag),
    optional("x-kubernetes-preserve-unknown-fields", Flag),
    plain("x-kubernetes-embedded-resource", Flag),
    plain("x-kubernetes-int-or-string", Flag),
    plain("x-kubernetes-list-map-keys", List(&Text)),
    optional("x-kubernetes-list-type", Text),
    optional("x-kubernetes-map-type", Text),
    plain("x-kubernetes-validations", List(&Message(RULE))),
];

const DOCUMENTATION: &[Keyword] = &[plain("description", Text), plain("url", Text)];

const RULE: &[Keyword] = &[
    optional("rule", Text),
    plain("message", Text),
    plain("messageExpression", Text),
    optional("reason", Text),
    plain("fieldPath", Text),
    optional("optionalOldSelf", Flag),
];
