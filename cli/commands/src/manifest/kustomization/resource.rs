//! A document on its way through the layers of a Kustomization, with the names that it has had.

use super::document::Document;
use super::notation::Notation;
use super::shared_values::SharedValues;
use super::{Unsupported, folded};
use anyhow::{Result, bail};
use bosun_proto::Kind;
use serde_json::{Map, Value};
use std::fmt;

/// What Kustomize takes as the namespace of a cluster-scoped object. A pattern like `.*` matches it.
pub(super) const CLUSTER_SCOPE: &str = "_non_namespaceable_";
/// With this annotation, an object takes part in the build, but not in its output.
const LOCAL: &str = "config.kubernetes.io/local-config";
/// Kustomize keeps its [`History`] in annotations that begin like this.
const INTERNAL: &str = "internal.config.kubernetes.io/";
/// Annotations that Kustomize removes from its output.
const REMOVED: [&str; 5] = [
    "alpha.config.kubernetes.io/transformations",
    "config.k8s.io/id",
    "config.kubernetes.io/index",
    "config.kubernetes.io/origin",
    "config.kubernetes.io/path",
];

/// The document is a mapping, and so is its metadata.
#[derive(Clone)]
pub(super) struct Resource {
    pub(super) document: Document,
    pub(super) history: History,
    pub(super) shared: SharedValues,
    pub(super) notation: Notation,
}

/// What the layers have done to a resource.
#[derive(Clone, Default)]
pub(super) struct History {
    /// The identity before each step that could have changed it, oldest first. Patches and references of all layers may use these.
    pub(super) ids: Vec<Id>,
    /// Each `namePrefix` and `nameSuffix`, innermost layer first.
    pub(super) prefixes: Vec<String>,
    pub(super) suffixes: Vec<String>,
    pub(super) is_generated: bool,
    /// After the top layer, the name gets a hash of the content.
    pub(super) needs_hash: bool,
}

/// Tells apart the resources of one kind.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Id {
    pub(super) name: String,
    /// `default` if the document names none, or [`CLUSTER_SCOPE`].
    pub(super) namespace: String,
}

impl Id {
    /// The identity that a document has if its `apiVersion` is this one.
    pub(super) fn of(document: &Document, api_version: &str) -> Self {
        let namespace = match document.metadata_text("namespace") {
            _ if builtin_kind(api_version, document.kind()).is_some_and(|kind| !kind.info().namespaced) => {
                CLUSTER_SCOPE
            }
            "" => "default",
            namespace => namespace,
        };
        Self {
            name: document.metadata_text("name").to_owned(),
            namespace: namespace.to_owned(),
        }
    }
}

/// The kind, if both Bosun and Kustomize have its schema.
pub(super) fn builtin_kind(api_version: &str, kind: &str) -> Option<Kind> {
    const TOO_NEW: [Kind; 4] = [
        Kind::CsiStorageCapacity,
        Kind::HorizontalPodAutoscaler,
        Kind::ValidatingAdmissionPolicy,
        Kind::ValidatingAdmissionPolicyBinding,
    ];
    Kind::from_api(api_version, kind)
        .filter(|kind| kind.info().group != "bosun.dev" && !TOO_NEW.contains(kind))
}

impl Resource {
    /// Takes a document of a file.
    pub(super) fn read(mut document: Document) -> Result<Self> {
        let has_name = |field: &str| !document.metadata_text(field).is_empty();
        if document.kind().is_empty() || !(has_name("name") || has_name("generateName")) {
            bail!(
                "{}: expected an object with apiVersion, kind and metadata.name; is this a manifest?",
                document.position
            );
        }
        document.check_scalars()?;
        folded::imitate(&mut document)?;
        document.spell_out("annotations")?;
        Ok(Self {
            notation: Notation::of(&document),
            document,
            history: History::default(),
            shared: SharedValues::default(),
        })
    }

    pub(super) fn kind(&self) -> &str {
        self.document.kind()
    }

    pub(super) fn name(&self) -> &str {
        self.document.metadata_text("name")
    }

    /// The API group, which is empty for the core group, and the version.
    pub(super) fn group_version(&self) -> (&str, &str) {
        let api_version = self.document.api_version();
        api_version.split_once('/').unwrap_or(("", api_version))
    }

    pub(super) fn id(&self) -> Id {
        Id::of(&self.document, self.document.api_version())
    }

    pub(super) fn original_id(&self) -> Id {
        self.history.ids.first().cloned().unwrap_or_else(|| self.id())
    }

    /// Whether a patch or generator with this document means the resource, by its current identity or an earlier one.
    pub(super) fn is_named_by(&self, other: &Document) -> bool {
        let api_version = self.document.api_version();
        if self.kind() != other.kind() || !["", api_version].contains(&other.api_version()) {
            return false;
        }
        let id = Id::of(other, api_version);
        self.id() == id || self.history.ids.contains(&id)
    }

    /// Call this before a step that may change the name or namespace.
    pub(super) fn remember_id(&mut self) {
        self.history.ids.push(self.id());
    }

    pub(super) fn rename(&mut self, name: String) {
        self.remember_id();
        self.metadata().insert("name".to_owned(), name.into());
    }

    pub(super) fn metadata(&mut self) -> &mut Map<String, Value> {
        mapping(&mut self.document.json["metadata"])
    }

    /// Makes all annotations text after a patch, and removes an empty mapping of them.
    pub(super) fn settle_annotations(&mut self) -> Result<()> {
        let what = self.to_string();
        let metadata = self.metadata();
        let mut annotations = match metadata.remove("annotations") {
            None | Some(Value::Null) => return Ok(()),
            Some(Value::Object(annotations)) => annotations,
            Some(_) => bail!("{what}: metadata.annotations: expected an object"),
        };
        for (name, value) in &mut annotations {
            if value.is_boolean() || value.is_i64() {
                *value = value.to_string().into();
            }
            if !value.is_string() || name.starts_with(INTERNAL) {
                bail!(Unsupported(format!(
                    "{what}: Bosun cannot tell what Kustomize makes of the annotation {name}: {value}"
                )));
            }
        }
        if !annotations.is_empty() {
            metadata.insert("annotations".to_owned(), annotations.into());
        }
        Ok(())
    }

    pub(super) fn is_local(&self) -> bool {
        let value = self.document.json["metadata"]["annotations"].get(LOCAL);
        value.is_some_and(|value| value != "false")
    }

    /// The document for the output.
    pub(super) fn finish(mut self) -> Document {
        let metadata = self.metadata();
        if let Some(Value::Object(annotations)) = metadata.get_mut("annotations") {
            annotations.retain(|name, _| !REMOVED.contains(&name.as_str()));
            if annotations.is_empty() {
                metadata.remove("annotations");
            }
        }
        self.document
    }
}

impl fmt::Display for Resource {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.document.metadata_text("namespace") {
            "" => write!(formatter, "{} {}", self.kind(), self.name()),
            namespace => write!(formatter, "{} {namespace}/{}", self.kind(), self.name()),
        }
    }
}

/// The value as a mapping. An empty mapping replaces any other value.
pub(super) fn mapping(value: &mut Value) -> &mut Map<String, Value> {
    if !value.is_object() {
        *value = Value::Object(Map::new());
    }
    value.as_object_mut().expect("it was made an object")
}

/// What [`visit`] does where a field of the path is absent or null.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Missing {
    Skip,
    Create,
}

/// Calls `change` with each value at a path like `spec/containers[]/image`. A list on the way counts with all its elements. A step
/// with `[]` is never created, but null there becomes an empty list.
pub(super) fn visit(value: &mut Value, path: &str, missing: Missing, change: &mut dyn FnMut(&mut Value)) {
    if path.is_empty() {
        return change(value);
    }
    if let Value::Array(items) = value {
        for item in items {
            visit(item, path, missing, change);
        }
    }
    let Value::Object(fields) = value else {
        return;
    };
    let (step, rest) = path.split_once('/').unwrap_or((path, ""));
    let list = step.strip_suffix("[]");
    if list.is_none() && missing == Missing::Create && fields.get(step).is_none_or(Value::is_null) {
        fields.insert(step.to_owned(), Value::Object(Map::new()));
    }
    // As in a JSON pointer, `~1` stands for a slash in the name of a field.
    if let Some(inner) = fields.get_mut(&list.unwrap_or(step).replace("~1", "/")) {
        if list.is_some() && inner.is_null() {
            *inner = Value::Array(Vec::new());
        }
        visit(inner, rest, missing, change);
    }
}
