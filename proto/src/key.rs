//! The key of an object: unique among the objects that exist at one time. (The uid is unique for ever.)

use std::fmt;

pub use smol_str::SmolStr as Name;

use crate::kind::Kind;

/// Kind, namespace and name. Ordered by these in turn, so that the objects of a kind, or of a namespace, are a range.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Key {
    /// The kind.
    pub kind: Kind,
    /// The namespace; empty for kinds that live in none.
    pub namespace: Name,
    /// The name. That of a custom object is `KIND.GROUP/NAME`, so that each custom kind is a range within a namespace.
    pub name: Name,
}

impl Key {
    /// The key of that name. For kinds without namespaces, `namespace` is ignored.
    pub fn new(kind: Kind, namespace: impl AsRef<str>, name: impl AsRef<str>) -> Self {
        let namespace = if kind.info().namespaced {
            namespace.as_ref()
        } else {
            ""
        };
        Self {
            kind,
            namespace: namespace.into(),
            name: name.as_ref().into(),
        }
    }

    /// The key of a custom object. The namespace has to be empty if the definition has the scope Cluster.
    pub fn custom(group: &str, kind: &str, namespace: &str, name: &str) -> Self {
        Self::new(
            Kind::CustomObject,
            namespace,
            [kind, ".", group, "/", name].concat(),
        )
    }

    /// The object's `metadata.name`.
    pub fn object_name(&self) -> &str {
        self.custom_parts()
            .map_or(self.name.as_str(), |(_, _, name)| name)
    }

    /// The kind as manifests name it, also for a custom object.
    pub fn kind_name(&self) -> &str {
        self.custom_parts()
            .map_or(self.kind.info().kind, |(kind, _, _)| kind)
    }

    /// The API group, also for a custom object.
    pub fn group(&self) -> &str {
        self.custom_parts()
            .map_or(self.kind.info().group, |(_, group, _)| group)
    }

    /// Whether the object lives in a namespace. A custom object does if its key has one.
    pub fn is_namespaced(&self) -> bool {
        match self.kind {
            Kind::CustomObject => !self.namespace.is_empty(),
            kind => kind.info().namespaced,
        }
    }

    /// Kind, group and name of a custom object.
    fn custom_parts(&self) -> Option<(&str, &str, &str)> {
        if self.kind != Kind::CustomObject {
            return None;
        }
        let (qualified, name) = self.name.split_once('/')?;
        let (kind, group) = qualified.split_once('.')?;
        Some((kind, group, name))
    }
}

impl fmt::Display for Key {
    /// `Job default/hello`, `Node n1`, `Widget.example.com default/a`.
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (namespace, name) = (&self.namespace, self.object_name());
        match self.custom_parts() {
            Some((kind, group, _)) => write!(formatter, "{kind}.{group}")?,
            None => write!(formatter, "{}", self.kind)?,
        }
        if namespace.is_empty() {
            write!(formatter, " {name}")
        } else {
            write!(formatter, " {namespace}/{name}")
        }
    }
}
