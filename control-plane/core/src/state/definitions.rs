//! The custom kinds of a state: their definitions, their objects, and what these objects own.

use std::sync::Arc;

use bosun_proto::apiextensions_v1::CustomResourceDefinition;
use bosun_proto::custom::{is_custom_group, split_api_version};
use bosun_proto::custom_v1::CustomObject;
use bosun_proto::meta_v1::OwnerReference;
use bosun_proto::{Key, Kind, Name, Object, Resource};
use imbl::OrdSet;

use super::object_map::ObjectMap;
use super::snapshot::{Snapshot, first_key};
use super::write::Reason;
use crate::kinds::custom_resource_definition::{self, Definition};

/// The index. `apply` reads only names and scopes in it, never a schema.
#[derive(Clone, Debug, Default)]
pub(super) struct Definitions {
    /// By group and kind.
    by_kind: ObjectMap<Arc<Definition>>,
    /// The version of the latest change of a definition, or of the restored state.
    version: u64,
    /// (group and kind of a custom owner, object that names it). The kind need not be defined.
    dependents: OrdSet<((Name, Name), Key)>,
}

impl Definitions {
    pub(super) fn update(&mut self, old: Option<&Object>, new: Option<&Object>, version: u64) {
        self.version = version;
        if let Some(old) = old.and_then(CustomResourceDefinition::from_object) {
            let group = &custom_resource_definition::spec(old).group;
            self.by_kind
                .remove(group, &custom_resource_definition::names(old).kind);
        }
        if let Some(new) = new.and_then(CustomResourceDefinition::from_object) {
            let definition = Arc::new(Definition::new(Arc::clone(new)));
            let (group, kind) = (Name::new(definition.group()), Name::new(&definition.names().kind));
            self.by_kind.insert(&group, kind, definition);
        }
    }

    pub(super) fn update_owners(&mut self, key: &Key, old: &[OwnerReference], new: &[OwnerReference]) {
        for kind in old.iter().filter_map(custom_kind) {
            self.dependents.remove(&(kind, key.clone()));
        }
        for kind in new.iter().filter_map(custom_kind) {
            self.dependents.insert((kind, key.clone()));
        }
    }
}

fn custom_kind(owner: &OwnerReference) -> Option<(Name, Name)> {
    let (group, _) = split_api_version(&owner.api_version);
    is_custom_group(group).then(|| (Name::new(group), Name::new(&owner.kind)))
}

impl Snapshot {
    /// The definition of a resource, also while it is being deleted.
    pub fn definition(&self, group: &str, plural: &str) -> Option<&Arc<Definition>> {
        let stored = self.find::<CustomResourceDefinition>("", &[plural, group].join("."))?;
        let found = self.definition_of_kind(group, &custom_resource_definition::names(stored).kind);
        // With a dot in `plural`, the name was that of another group's definition.
        found.filter(|definition| definition.names().plural == plural)
    }

    /// The definition of a kind, also while it is being deleted.
    pub fn definition_of_kind(&self, group: &str, kind: &str) -> Option<&Arc<Definition>> {
        self.index.definitions.by_kind.get(group, kind)
    }

    /// The definition of a custom object; `None` for built-in kinds.
    pub fn definition_of(&self, key: &Key) -> Option<&Arc<Definition>> {
        self.definition_of_kind(key.group(), key.kind_name())
    }

    /// The definition of an admitted object, unless it was recreated with another plural or scope.
    pub fn definition_serving(&self, object: &CustomObject) -> Option<&Arc<Definition>> {
        self.definition_of_kind(object.group(), &object.kind)
            .filter(|definition| {
                definition.names().plural == object.plural
                    && definition.is_namespaced() != object.metadata().namespace.is_empty()
            })
    }

    /// All definitions, by group and kind.
    pub fn definitions(&self) -> impl Iterator<Item = &Arc<Definition>> {
        self.index.definitions.by_kind.values(None)
    }

    /// While this number stays the same, so do the definitions. It differs between servers.
    pub fn definitions_version(&self) -> u64 {
        self.index.definitions.version
    }

    /// The objects of a custom kind in key order, of one namespace or of all. Does not visit those of other kinds.
    pub fn custom_objects(
        &self,
        group: &str,
        kind: &str,
        namespace: Option<&str>,
    ) -> impl Iterator<Item = &Object> + use<'_> {
        let prefix = Key::custom(group, kind, "", "").name;
        self.objects_of(Kind::CustomObject)
            .values_with_prefix(namespace, prefix)
    }

    /// The objects that name an owner of a custom kind.
    pub fn dependents_of_kind(&self, group: &str, kind: &str) -> impl Iterator<Item = &Object> + use<'_> {
        let kind = (Name::new(group), Name::new(kind));
        let dependents = &self.index.definitions.dependents;
        dependents
            .range((kind.clone(), first_key())..)
            .take_while(move |(named, _)| *named == kind)
            .filter_map(|(_, key)| self.get(key))
    }

    /// The key that a reference in this namespace means; `None` if the cluster does not have the kind. For a custom kind, the
    /// version does not matter: references outlive versions.
    pub fn key_of(&self, api_version: &str, kind: &str, namespace: &str, name: &str) -> Option<Key> {
        if let Some(kind) = Kind::from_api(api_version, kind) {
            return Some(Key::new(kind, namespace, name));
        }
        let (group, _) = split_api_version(api_version);
        let is_namespaced = self.definition_of_kind(group, kind)?.is_namespaced();
        Some(Key::custom(
            group,
            kind,
            if is_namespaced { namespace } else { "" },
            name,
        ))
    }

    /// Whether the objects of a built-in or custom kind live in namespaces; `None` if the cluster does not have the kind.
    pub fn has_namespaces(&self, api_version: &str, kind: &str) -> Option<bool> {
        match Kind::from_api(api_version, kind) {
            Some(kind) => Some(kind.info().namespaced),
            None => Some(
                self.definition_of_kind(split_api_version(api_version).0, kind)?
                    .is_namespaced(),
            ),
        }
    }
}

/// The precondition of a new custom object: it has a definition that is not being deleted.
pub(super) fn accept(state: &Snapshot, object: &CustomObject) -> Result<(), Reason> {
    match state.definition_serving(object) {
        Some(definition) if definition.object().metadata().deletion_timestamp.is_none() => Ok(()),
        Some(_) | None => Err(Reason::NotFound),
    }
}

/// The precondition of storing a definition: no other one in its group has one of its names.
pub(super) fn check_names(state: &Snapshot, new: &CustomResourceDefinition) -> Result<(), Reason> {
    let group = custom_resource_definition::spec(new).group.as_str();
    let mut others = state.index.definitions.by_kind.values(Some(group));
    match others.find_map(|other| custom_resource_definition::name_conflict(new, other.object())) {
        Some(error) => Err(Reason::NotAllocatable { what: error.field }),
        None => Ok(()),
    }
}
