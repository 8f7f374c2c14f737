//! A kind that a word on the command line means: a built-in one, or a version of a custom one.

use bosun_client::{Query, in_version};
use bosun_core::kinds::custom_resource_definition::{Definition, Version};
use bosun_proto::{Key, Kind, Object};
use std::sync::Arc;

/// A built-in or custom kind.
#[derive(Clone, Debug)]
pub(crate) enum AnyKind {
    /// A row of the kind table.
    BuiltIn(Kind),
    /// A definition, and the name of one of its versions.
    Custom(Arc<Definition>, String),
}

impl AnyKind {
    /// The custom kind, if the word means it by the rules of [`Kind::parse_word`].
    pub(crate) fn named(definition: &Arc<Definition>, word: &str) -> Option<Self> {
        let word = word.to_lowercase();
        let (name, suffix) = word.split_once('.').unwrap_or((&word, ""));
        let names = definition.names();
        let mut known = [&names.plural, &names.singular, &names.kind]
            .into_iter()
            .chain(&names.short_names);
        if !known.any(|known| known.eq_ignore_ascii_case(name)) {
            return None;
        }
        if suffix.is_empty() || suffix == definition.group() {
            return Self::preferred(definition);
        }
        let version = suffix.strip_suffix(definition.group())?.strip_suffix('.')?;
        definition
            .version(version)
            .map(|_| Self::Custom(Arc::clone(definition), version.to_owned()))
    }

    /// The custom kind in its preferred version.
    pub(crate) fn preferred(definition: &Arc<Definition>) -> Option<Self> {
        let version = definition.preferred_version()?.name();
        Some(Self::Custom(Arc::clone(definition), version.to_owned()))
    }

    /// Its row of the kind table.
    pub(crate) fn row(&self) -> Kind {
        match self {
            Self::BuiltIn(kind) => *kind,
            Self::Custom(..) => Kind::CustomObject,
        }
    }

    /// The version of a custom kind, with its columns and subresources.
    pub(crate) fn version(&self) -> Option<Version<'_>> {
        match self {
            Self::BuiltIn(_) => None,
            Self::Custom(definition, version) => definition.version(version),
        }
    }

    /// `jobs`.
    pub(crate) fn plural(&self) -> &str {
        self.version().map_or(self.row().info().plural, |version| {
            version.definition.names().plural.as_str()
        })
    }

    /// The API group.
    pub(crate) fn group(&self) -> &str {
        self.version()
            .map_or(self.row().info().group, |version| version.definition.group())
    }

    /// Whether its objects live in namespaces.
    pub(crate) fn is_namespaced(&self) -> bool {
        self.version().map_or(self.row().info().namespaced, |version| {
            version.definition.is_namespaced()
        })
    }

    /// Whether an object from a server is of this kind.
    pub(crate) fn includes(&self, object: &Object) -> bool {
        (object.group(), object.plural()) == (self.group(), self.plural())
    }

    /// The key by which requests name an object. A kind without namespaces ignores the namespace.
    pub(crate) fn key(&self, namespace: &str, name: &str) -> Key {
        let namespace = if self.is_namespaced() { namespace } else { "" };
        match self {
            Self::BuiltIn(kind) => Key::new(*kind, namespace, name),
            Self::Custom(definition, version) => in_version(
                &Key::custom(definition.group(), &definition.names().kind, namespace, name),
                version,
            ),
        }
    }

    /// All its objects in a namespace or, with an empty one, in all.
    pub(crate) fn query(&self, namespace: &str) -> Query {
        let namespace = if self.is_namespaced() { namespace } else { "" };
        match self.version() {
            Some(version) => Query::custom(
                &version.api_version(),
                &version.definition.names().kind,
                namespace,
            ),
            None => Query::new(self.row(), namespace),
        }
    }
}
