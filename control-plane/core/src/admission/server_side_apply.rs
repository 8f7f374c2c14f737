//! Admission of server-side apply: the request has only the fields that one manager wants to set.

use bosun_proto::{Key, Object, Time};
use serde_json::{Map, Value};

use super::{
    Admitted, EPHEMERAL_CONTAINERS, create, custom, template_ports, update, update_ephemeral_containers,
    update_status,
};
use crate::managed_fields::{self, FieldManager, STATUS};
use crate::refusal::Refusal;
use crate::stamp::Stamp;
use crate::state::Snapshot;

/// A request of server-side apply.
#[derive(Clone, Copy, Debug)]
pub struct ServerSideApply<'a> {
    /// The object to change.
    pub key: &'a Key,
    /// Kubernetes JSON with only the fields that the manager wants to set.
    pub document: &'a Value,
    /// The manager, and the subresource.
    pub manager: &'a FieldManager,
    /// Whether to take over fields that others have set to other values.
    pub force: bool,
}

/// Merges the fields into the object, and removes fields that the manager applied before, has left out now, and that
/// no other manager has set. Creates the object if it does not exist.
pub fn server_side_apply(
    snapshot: &Snapshot,
    request: &ServerSideApply<'_>,
    stamp: &mut Stamp<'_>,
) -> Result<Admitted, Refusal> {
    let object = applied_object(snapshot, request, stamp.now)?;
    admit_applied(snapshot, request, object, stamp)
}

/// The first half of [`server_side_apply`]: the merged object, which mutating webhooks may change.
pub fn applied_object(
    snapshot: &Snapshot,
    request: &ServerSideApply<'_>,
    now: Time,
) -> Result<Object, Refusal> {
    let ServerSideApply { key, manager, .. } = *request;
    let mut document = addressed(key, request.document)?;
    crate::reserved_names::drop_requests(key.kind, &mut document);
    let stored = snapshot.get(key);
    let model = custom::model(snapshot, key, document["apiVersion"].as_str().unwrap_or_default())?;
    let mut object = managed_fields::applied(model, stored, &document, manager, request.force, now)?;
    if let Some(stored) = stored {
        template_ports::remove_unmanaged(stored, &mut object);
    }
    if object.key() != *key {
        return Err(Refusal::BadRequest(format!(
            "the applied object is {}, the request is about {key}",
            object.key()
        )));
    }
    Ok(object)
}

/// The second half of [`server_side_apply`].
pub fn admit_applied(
    snapshot: &Snapshot,
    request: &ServerSideApply<'_>,
    object: Object,
    stamp: &mut Stamp<'_>,
) -> Result<Admitted, Refusal> {
    let ServerSideApply { key, manager, .. } = *request;
    match snapshot.get(key) {
        Some(_) if manager.subresource == STATUS => update_status(snapshot, object, stamp.now),
        Some(_) if manager.subresource == EPHEMERAL_CONTAINERS => {
            update_ephemeral_containers(snapshot, object, stamp.now)
        }
        Some(stored) => {
            let updated = update(snapshot, object, stamp.now)?;
            // An applied field that is replaced as a whole lacks its defaults until now, and so has looked like a change.
            if managed_fields::differ_only_in_times(&updated.object, stored) {
                return Ok(Admitted {
                    writes: Vec::new(),
                    object: stored.clone(),
                    ..updated
                });
            }
            Ok(updated)
        }
        None if !manager.subresource.is_empty() => Err(Refusal::NotFound(key.clone())),
        None if !object.metadata().uid.is_empty() => {
            let message = format!("there is none with the uid {} any more", object.metadata().uid);
            Err(Refusal::Conflict(key.clone(), message))
        }
        None => create(snapshot, object, stamp),
    }
}

/// Adds name and namespace from the request, if the document has none.
fn addressed(key: &Key, document: &Value) -> Result<Value, Refusal> {
    let mut document = document.clone();
    let Some(fields) = document.as_object_mut() else {
        return Err(Refusal::BadRequest("what is applied must be an object".into()));
    };
    let metadata = fields
        .entry("metadata")
        .or_insert_with(|| Value::Object(Map::new()));
    let Some(metadata) = metadata.as_object_mut() else {
        return Err(Refusal::BadField("metadata", "must be an object".into()));
    };
    if metadata
        .get("managedFields")
        .is_some_and(|entries| !entries.is_null())
    {
        // Kubernetes' words.
        return Err(Refusal::BadRequest("metadata.managedFields must be nil".into()));
    }
    metadata.entry("name").or_insert_with(|| key.object_name().into());
    if key.is_namespaced() {
        metadata
            .entry("namespace")
            .or_insert_with(|| key.namespace.as_str().into());
    } else {
        // Charts and Kustomizations give one to every object.
        metadata.remove("namespace");
    }
    Ok(document)
}
