//! Finds the owners and the dependents of objects.

use std::sync::Arc;

use bosun_proto::meta_v1::{ObjectMeta, OwnerReference};
use bosun_proto::{Object, Resource};

use super::index::Uid;
use super::snapshot::{Snapshot, first_key};
use crate::kinds;

impl Snapshot {
    /// The owner that a reference in an object of this namespace names, if it exists.
    pub fn owner(&self, namespace: &str, reference: &OwnerReference) -> Option<&Object> {
        let key = self.key_of(
            &reference.api_version,
            &reference.kind,
            namespace,
            &reference.name,
        )?;
        let owner = self.get(&key)?;
        (owner.metadata().uid == reference.uid).then_some(owner)
    }

    /// The controller of the object with this metadata, if it is of this type and exists.
    pub fn controller<R: Resource>(&self, metadata: &ObjectMeta) -> Option<&Arc<R>> {
        let reference = kinds::controller_of(metadata)?;
        self.owner(&metadata.namespace, reference)
            .and_then(R::from_object)
    }

    /// The controller of the object with this metadata, and then that object's controller. The chain from a pod to a Deployment or a
    /// CronJob is no longer.
    pub(crate) fn controllers<'a>(&'a self, metadata: &'a ObjectMeta) -> impl Iterator<Item = &'a Object> {
        let controller =
            |metadata: &ObjectMeta| self.owner(&metadata.namespace, kinds::controller_of(metadata)?);
        let first = controller(metadata);
        let second = first.and_then(|first| controller(first.metadata()));
        first.into_iter().chain(second)
    }

    /// The object with this uid. Does not find pods and Events: there are many, and nothing needs to find them by
    /// uid.
    pub fn by_uid(&self, uid: &str) -> Option<&Object> {
        self.index
            .by_uid
            .get(&Uid::new(uid))
            .and_then(|key| self.get(key))
    }

    /// The objects that name this uid among their owners.
    pub fn dependents(&self, uid: &str) -> impl Iterator<Item = &Object> + use<'_> {
        let uid = Uid::new(uid);
        self.index
            .dependents
            .range((uid, first_key())..)
            .take_while(move |(owner, _)| *owner == uid)
            .filter_map(|(_, key)| self.get(key))
    }

    /// The dependents of a known type whose *controller* is this uid.
    pub fn controlled_by<R: Resource + 'static>(
        &self,
        uid: &str,
    ) -> impl Iterator<Item = &Arc<R>> + use<'_, R> {
        let owner = uid.to_owned();
        self.dependents(uid)
            .filter_map(R::from_object)
            .filter(move |object| {
                let references = &object.metadata().owner_references;
                references
                    .iter()
                    .any(|reference| reference.controller == Some(true) && reference.uid == owner)
            })
    }
}
