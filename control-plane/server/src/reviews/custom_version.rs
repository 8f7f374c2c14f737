//! One version of a custom kind: what a request names, and what objects are converted to.

use std::sync::Arc;

use bosun_core::kinds::custom_resource_definition::{Definition, Version};
use bosun_core::refusal::Refusal;
use bosun_core::state::Snapshot;
use bosun_proto::{Key, Object, Resource};

use crate::replica::{Freshness, Replica};
use crate::shared_value::SharedValue;

/// A definition and one of its versions. Cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct CustomVersion {
    definition: SharedValue<Arc<Definition>>,
    api_version: Arc<str>,
}

impl CustomVersion {
    /// All versions that the cluster serves.
    pub(crate) fn all(snapshot: &Snapshot) -> Vec<Self> {
        let versions = snapshot.definitions().flat_map(|definition| {
            let versions = definition.versions();
            versions.filter_map(move |version| Self::served(definition, version))
        });
        versions.collect()
    }

    /// Looks a version up; an empty name means the preferred version. Makes a linearizable read before it returns `None`, because
    /// clients use a kind right after they have defined it at another server.
    pub(crate) async fn find(
        replica: &Replica,
        group: &str,
        plural: &str,
        version: &str,
    ) -> Result<Option<Self>, Refusal> {
        let find = |snapshot: SharedValue<Snapshot>| {
            let definition = snapshot.definition(group, plural)?;
            let version = match version {
                "" => definition.preferred_version(),
                name => definition.version(name),
            };
            Self::served(definition, version?)
        };
        if let Some(found) = find(replica.snapshot()) {
            return Ok(Some(found));
        }
        Freshness::MostRecent.snapshot(replica).await.map(find)
    }

    fn served(definition: &Arc<Definition>, version: Version<'_>) -> Option<Self> {
        version.spec.served.then(|| Self::new(definition, version))
    }

    pub(super) fn new(definition: &Arc<Definition>, version: Version<'_>) -> Self {
        Self {
            definition: SharedValue::new(Arc::clone(definition)),
            api_version: version.api_version().into(),
        }
    }

    /// The definition, as it was when the request began.
    pub(crate) fn definition(&self) -> &Definition {
        &self.definition
    }

    /// The schema, columns and subresources.
    pub(crate) fn version(&self) -> Version<'_> {
        let version = self.definition.version(&self.api_version);
        version.expect("the version was taken from this definition")
    }

    /// Group and version in one text, as objects have it.
    pub(crate) fn api_version(&self) -> &str {
        &self.api_version
    }

    /// The name of the kind: `Widget`.
    pub(crate) fn kind(&self) -> &str {
        &self.definition.names().kind
    }

    /// The key of an object. A kind without namespaces ignores the namespace.
    pub(crate) fn key(&self, namespace: &str, name: &str) -> Key {
        let namespace = if self.definition.is_namespaced() {
            namespace
        } else {
            ""
        };
        Key::custom(self.definition.group(), self.kind(), namespace, name)
    }

    /// Whether a stored object is of this resource, in any version.
    pub(crate) fn includes(&self, object: &Object) -> bool {
        object.plural() == self.definition.names().plural && object.group() == self.definition.group()
    }

    /// Whether the definition is gone from this state, or has another spec.
    pub(crate) fn is_outdated(&self, snapshot: &Snapshot) -> bool {
        let generation = |definition: &Definition| definition.object().metadata().generation;
        // The start of a deletion raises the generation, too.
        self.definition_in(snapshot).is_none_or(|current| {
            generation(current) != generation(self.definition()) && current.spec() != self.definition.spec()
        })
    }

    /// A version as this state defines it, served or not. If the version is gone there, as it was when the request began.
    pub(crate) fn newest(&self, snapshot: &Snapshot, version: &str) -> Result<Self, Refusal> {
        let current = snapshot.definition_of_kind(self.definition.group(), self.kind());
        let mut definitions = current.into_iter().chain([&*self.definition]);
        let found =
            definitions.find_map(|definition| Some(Self::new(definition, definition.version(version)?)));
        found.ok_or_else(|| Refusal::BadRequest(format!("a {} has no version {version}", self.kind())))
    }

    /// The definition as another state has it.
    pub(crate) fn definition_in<'a>(&self, snapshot: &'a Snapshot) -> Option<&'a Arc<Definition>> {
        let current = snapshot.definition_of_kind(self.definition.group(), self.kind())?;
        (current.object().metadata().uid == self.definition.object().metadata().uid).then_some(current)
    }
}
