//! The versions of custom objects, for all protocols. A request names one version, and sees all objects in that version, as do
//! admission and its webhooks. Objects are stored in the storage version of their last write.

use bosun_core::admission::{self, Admitted};
use bosun_core::refusal::Refusal;
use bosun_core::state::Snapshot;
use bosun_proto::{Key, Object};

use super::operations::Operations;
pub(crate) use crate::reviews::CustomVersion;
use crate::shared_value::SharedValue;

impl Operations {
    /// The same objects in a version, in the same order.
    async fn convert(
        &self,
        custom: &CustomVersion,
        objects: Vec<Object>,
        version: &str,
    ) -> Result<Vec<Object>, Refusal> {
        // The objects may be newer than the definition with which the request began.
        let wanted = custom.newest(&self.replica().snapshot(), version)?;
        self.webhooks().convert(wanted, objects).await
    }

    /// Stored objects in the version of the request. Objects of built-in kinds stay as they are.
    pub(super) async fn all_shown(&self, objects: Vec<Object>) -> Result<Vec<Object>, Refusal> {
        match self.custom() {
            Some(custom) => self.convert(custom, objects, custom.api_version()).await,
            None => Ok(objects),
        }
    }

    /// A stored object in the version of the request.
    pub(super) async fn shown(&self, object: Object) -> Result<Object, Refusal> {
        match self.custom() {
            Some(custom) => self.converted(object, custom.api_version()).await,
            None => Ok(object),
        }
    }

    /// An object of the request's custom kind in another version: `v1` or `example.com/v1`.
    pub(super) async fn converted(&self, object: Object, version: &str) -> Result<Object, Refusal> {
        let Some(custom) = self.custom() else {
            return Ok(object);
        };
        let mut converted = self.convert(custom, vec![object], version).await?;
        Ok(converted.pop().expect("conversion keeps the number of objects"))
    }

    /// The state on which a write is decided: the object with this key is in the version of the request.
    pub(super) async fn in_request_version(
        &self,
        snapshot: SharedValue<Snapshot>,
        key: &Key,
    ) -> Result<SharedValue<Snapshot>, Refusal> {
        let Some(stored) = self.custom().and_then(|_| snapshot.get(key).cloned()) else {
            return Ok(snapshot);
        };
        let shown = self.shown(stored.clone()).await?;
        if shown == stored {
            return Ok(snapshot);
        }
        Ok(SharedValue::new(snapshot.showing(shown)))
    }

    /// Converts the write of a create or update to the storage version. `original` has the objects as they are stored.
    pub(super) async fn in_storage_version(
        &self,
        original: &SharedValue<Snapshot>,
        mut admitted: Admitted,
    ) -> Result<Admitted, Refusal> {
        let Some(custom) = self.custom() else {
            return Ok(admitted);
        };
        let mut object = admitted.object.clone();
        if object.api_version() != custom.api_version() || !custom.includes(&object) {
            return Err(Refusal::BadRequest(format!(
                "the object is a {} of {}, but the request is for a {} of {}",
                object.kind_name(),
                object.api_version(),
                custom.kind(),
                custom.api_version()
            )));
        }
        let storage = (custom.definition_in(original))
            .and_then(|definition| Some(definition.storage_version()?.api_version()))
            .ok_or_else(|| Refusal::NotFound(object.key()))?;
        if storage != custom.api_version() {
            object = self.converted(object, &storage).await?;
            // The answer must not show fields that the storage version has dropped.
            admitted.object = self.shown(object.clone()).await?;
        }
        admission::custom::for_storage(original, admitted, object)
    }
}
