//! Answers about writes that have happened: to a repeated request, and in the version of the request.

use bosun_core::refusal::Refusal;
use bosun_core::state::{Change, CompletedRequest, Snapshot};
use bosun_proto::custom_v1::CustomObject;
use bosun_proto::{Object, Resource};

use super::object_operations::Written;
use super::operations::Operations;
use crate::shared_value::SharedValue;

impl Operations {
    /// The answer to a request that was already carried out: the object as that write left it or, if the history no longer has the
    /// change, as it is now. The id does not prove that the requester has sent it, so they see only the name of an object that they
    /// may not see.
    pub(super) async fn answer_again(
        &self,
        snapshot: &SharedValue<Snapshot>,
        done: &CompletedRequest,
    ) -> Result<Written, Refusal> {
        let stored = snapshot
            .get(&done.key)
            .filter(|object| !done.removed && object.metadata().uid == done.uid);
        let change = change_of(snapshot, done);
        let written = Written {
            object: self.named(done)?,
            created: change.is_some_and(|change| change.old.is_none()),
            changed: true,
            gone: stored.is_none(),
            warnings: Vec::new(),
        };
        Ok(match change.map(Change::object).or(stored).cloned() {
            Some(object) if self.authorization().may_see(snapshot, &done.key) => {
                self.shown_if_possible(Written { object, ..written }).await
            }
            Some(_) | None => written,
        })
    }

    /// The write has happened, so a failed conversion only leaves the object of the answer in its stored version.
    pub(super) async fn shown_if_possible(&self, mut written: Written) -> Written {
        match self.shown(written.object.clone()).await {
            Ok(shown) => written.object = shown,
            Err(refusal) => written.warnings.push(refusal.to_string()),
        }
        written
    }

    /// An object of which only the name is known.
    fn named(&self, done: &CompletedRequest) -> Result<Object, Refusal> {
        let mut object = Object::from_kubernetes_bytes(done.key.kind, &[])
            .map_err(|error| Refusal::Unavailable(format!("{} is gone: {error}", done.key)))?;
        if let (Some(named), Some(custom)) = (CustomObject::from_object_mut(&mut object), self.custom()) {
            (named.api_version, named.kind) = (custom.api_version().into(), custom.kind().into());
        }
        let metadata = object.metadata_mut();
        metadata.name = done.key.object_name().into();
        metadata.namespace = done.key.namespace.to_string();
        metadata.uid.clone_from(&done.uid);
        metadata.resource_version = done.version.to_string();
        Ok(object)
    }
}

fn change_of<'a>(snapshot: &'a Snapshot, done: &CompletedRequest) -> Option<&'a Change> {
    let mut since = snapshot.history().since(done.version.saturating_sub(1)).ok()?;
    since.next().filter(|change| change.key == done.key)
}
