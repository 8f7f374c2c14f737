//! Create, replace, patch and delete.

use axum::response::Response;
use bosun_core::access::rbac::AccessRequest;
use bosun_core::admission::{
    DeleteRequest, Patch, PatchType, ServerSideApply, invalid_patch, patched, without_stray_namespace,
};
use bosun_core::field_error::FieldError;
use bosun_core::managed_fields::FieldManager;
use bosun_core::refusal::Refusal;
use bosun_core::unknown_fields::UnknownFields;
use bosun_proto::meta_v1::{DeleteOptions, StatusDetails};
use bosun_proto::request_size::check_json;
use bosun_proto::{Kind, Object};
use bytes::Bytes;
use http::{StatusCode, header};

use super::query::Query;
use super::read::selection;
use super::request_body::{ParsedBody, check_custom_kind, complaints, content_type, unsupported_type};
use super::resource_path::Subresource;
use super::responses::{RestError, add_warnings, json_response, success_response};
use super::view::{self, View};
use super::{ObjectRequest, Rest, json_reader};
use crate::api::list::PageStart;
use crate::api::object_operations::{WriteOptions, Written};
use crate::replica::Freshness;

/// What the client wants to happen with unknown and duplicate fields.
fn field_validation(query: &Query) -> Result<UnknownFields, RestError> {
    match query.text("fieldValidation") {
        "Ignore" => Ok(UnknownFields::Drop),
        "" | "Warn" => Ok(UnknownFields::Warn),
        "Strict" => Ok(UnknownFields::Refuse),
        other => {
            let problem = format!("{other:?} is not supported; use one of: Ignore, Warn, Strict");
            Err(RestError::invalid_parameter("fieldValidation", &problem))
        }
    }
}

/// Handles unknown and duplicate fields as the client wants: returns them as warnings, ignores them, or refuses the
/// request.
fn check_unknown_fields(query: &Query, complaints: Vec<String>) -> Result<Vec<String>, RestError> {
    match field_validation(query)? {
        UnknownFields::Drop => Ok(Vec::new()),
        UnknownFields::Refuse if !complaints.is_empty() => {
            Err(Refusal::BadRequest(format!("strict decoding error: {}", complaints.join(", "))).into())
        }
        UnknownFields::Refuse | UnknownFields::Warn => Ok(complaints),
    }
}

/// The warnings about fields that a patch has twice. Admission reports a patch that is no JSON.
fn check_duplicates(request: &ObjectRequest, patch: &Bytes) -> Result<Vec<String>, RestError> {
    let read = check_json(patch)
        .ok()
        .and_then(|()| json_reader::read(patch).ok());
    let found = complaints(std::iter::empty(), &read.unwrap_or_default().1);
    if !found.is_empty() && matches!(field_validation(&request.query)?, UnknownFields::Refuse) {
        let problem = format!("strict decoding error: {}", found.join(", "));
        return Err(invalid_patch(&request.key()?, problem).into());
    }
    check_unknown_fields(&request.query, found)
}

/// The field manager: the one that the request names or, without that, the program that sends it.
fn manager(request: &ObjectRequest) -> Result<FieldManager, RestError> {
    let named = request.query.text("fieldManager");
    if !named.is_empty() {
        return match FieldManager::problem_of(named) {
            Some(problem) => Err(RestError::invalid_parameter("fieldManager", &problem)),
            None => Ok(FieldManager::new(named)),
        };
    }
    let agent = request.headers.get(header::USER_AGENT);
    let agent = agent.and_then(|agent| agent.to_str().ok()).unwrap_or_default();
    let program = agent.split('/').next().unwrap_or_default();
    Ok(FieldManager::new(if program.is_empty() {
        "unknown"
    } else {
        program
    }))
}

pub(super) fn write_options(request: &ObjectRequest) -> Result<WriteOptions, RestError> {
    let mut manager = manager(request)?;
    if let Some(part @ Subresource::EphemeralContainers) = request.target.subresource {
        manager = manager.at(part.name());
    }
    Ok(WriteOptions {
        dry_run: request.query.dry_run()?,
        manager: Some(manager),
    })
}

/// The object in the body, checked against the path, and warnings about its fields.
fn object_in_body(request: &ObjectRequest, body: &Bytes) -> Result<(Object, Vec<String>), RestError> {
    let target = &request.target;
    let body = ParsedBody::parse(&request.headers, body)?;
    let (object, complaints) = match &request.custom {
        Some(custom) => body.custom_object(custom)?,
        None => body.object(target.view)?,
    };
    let mut object = without_stray_namespace(object);
    let warnings = check_unknown_fields(&request.query, complaints)?;
    let metadata = object.metadata_mut();
    check_name(request, &metadata.name)?;
    let found = &mut metadata.namespace;
    let wanted = &target.namespace;
    if found.is_empty() {
        found.clone_from(wanted);
    } else if found != wanted && !wanted.is_empty() {
        let message =
            format!("metadata.namespace: is \"{found}\", but the path of the request has \"{wanted}\"");
        return Err(Refusal::BadRequest(message).into());
    }
    Ok((object, warnings))
}

/// Refuses a body that does not have the name of its path.
pub(super) fn check_name(request: &ObjectRequest, name: &str) -> Result<(), Refusal> {
    let wanted = &request.target.name;
    if name == wanted || wanted.is_empty() {
        return Ok(());
    }
    Err(Refusal::BadRequest(format!(
        "metadata.name: is \"{name}\", but the path of the request has \"{wanted}\""
    )))
}

/// The kinds that a PUT creates if the object is missing. Source: Kubernetes.
const CREATED_BY_PUT: [Kind; 10] = [
    Kind::ClusterRole,
    Kind::ClusterRoleBinding,
    Kind::Endpoints,
    Kind::Event,
    Kind::Lease,
    Kind::LimitRange,
    Kind::Role,
    Kind::RoleBinding,
    Kind::RuntimeClass,
    Kind::Service,
];
/// The kinds that Kubernetes replaces only if the request has a version.
const NEED_VERSION: [Kind; 2] = [Kind::Lease, Kind::PodDisruptionBudget];
/// The kinds whose objects are in the answer to their deletion. Source: Kubernetes.
const RETURNED_WHEN_GONE: [Kind; 11] = [
    Kind::CsiDriver,
    Kind::CsiNode,
    Kind::PersistentVolume,
    Kind::PersistentVolumeClaim,
    Kind::Pod,
    Kind::PodTemplate,
    Kind::ResourceQuota,
    Kind::Service,
    Kind::ServiceAccount,
    Kind::StorageClass,
    Kind::VolumeAttachment,
];

impl Rest {
    /// Creates an object.
    pub(super) async fn create(&self, request: &ObjectRequest, body: &Bytes) -> Result<Response, RestError> {
        let (object, warnings) = object_in_body(request, body)?;
        request.target.view.check_new(&object)?;
        let options = write_options(request)?;
        let written = self
            .operations
            .create(self.requester.request_id(&request.headers)?, object, &options)
            .await?;
        self.object_response(request, StatusCode::CREATED, written, warnings)
    }

    /// Replaces an object, its status, or its finalizers.
    pub(super) async fn update(&self, request: &ObjectRequest, body: &Bytes) -> Result<Response, RestError> {
        let (object, warnings) = object_in_body(request, body)?;
        let lacks_version =
            NEED_VERSION.contains(&object.kind()) && object.metadata().resource_version.is_empty();
        let key = request.key()?;
        if lacks_version && self.operations.get(&key, Freshness::MostRecent).await.is_ok() {
            let message = "must be specified for an update: send the one that was read, or use a patch";
            let wrong = FieldError::invalid("metadata.resourceVersion", message);
            return Err(Refusal::Invalid(key, vec![wrong]).into());
        }
        self.check_event_change(request, |_| Ok(object.to_json())).await?;
        let options = write_options(request)?;
        let id = self.requester.request_id(&request.headers)?;
        let written = match request.target.subresource {
            Some(Subresource::Status) => self.operations.update_status(id, object, &options).await?,
            Some(Subresource::Finalize) => self.operations.finalize(id, object, options.dry_run).await?,
            _ => match self.operations.update(id, object.clone(), &options).await {
                // With a version, the client means the object that it has read, such as a Lease that was deleted since.
                Err(Refusal::NotFound(key))
                    if CREATED_BY_PUT.contains(&key.kind)
                        && object.metadata().resource_version.is_empty() =>
                {
                    request.target.view.check_new(&object)?;
                    let wanted = AccessRequest::on_object("create", &key);
                    let operations = self.api.authorize(self.requester.clone(), &wanted).await?;
                    let written = operations.create(id, object, &options).await?;
                    return self.object_response(request, StatusCode::CREATED, written, warnings);
                }
                updated => updated?,
            },
        };
        self.object_response(request, StatusCode::OK, written, warnings)
    }

    /// Patches an object or its status.
    pub(super) async fn patch(&self, request: &ObjectRequest, body: &Bytes) -> Result<Response, RestError> {
        let patch_type = match content_type(&request.headers).as_str() {
            "application/json-patch+json" => PatchType::Json,
            "application/merge-patch+json" => PatchType::Merge,
            "application/apply-patch+yaml" => return self.apply(request, body).await,
            other if request.custom.is_some() => return Err(unsupported_type(other, CUSTOM_PATCHES)),
            "application/strategic-merge-patch+json" => PatchType::Strategic,
            other => return Err(unsupported_type(other, PATCHES)),
        };
        if request.query.optional_flag("force").is_some() {
            return Err(RestError::invalid_parameter(
                "force",
                "is only for a server-side apply",
            ));
        }
        let warnings = check_duplicates(request, body)?;
        let patch = Patch {
            patch_type,
            document: &request.target.view.patch(patch_type, body),
            unknown_fields: field_validation(&request.query)?,
            other_uid_is_invalid: true,
            is_for_older_autoscaler: request.target.view == View::OlderAutoscaler,
        };
        let key = request.key()?;
        self.check_event_change(request, |stored| Ok(patched(stored, &patch)?.0.to_json()))
            .await?;
        let of_status = request.target.subresource == Some(Subresource::Status);
        let id = self.requester.request_id(&request.headers)?;
        let options = write_options(request)?;
        let written = self
            .operations
            .patch(id, &key, &patch, of_status, &options)
            .await?;
        self.object_response(request, StatusCode::OK, written, warnings)
    }

    /// Server-side apply to an object or its status.
    async fn apply(&self, request: &ObjectRequest, body: &Bytes) -> Result<Response, RestError> {
        let ParsedBody::Text {
            value: document,
            duplicates,
        } = ParsedBody::yaml(body)?
        else {
            return Err(Refusal::BadRequest("an apply patch must be YAML or JSON".into()).into());
        };
        if let Some(custom) = &request.custom {
            check_custom_kind(custom, &document)?;
        }
        let warnings = check_unknown_fields(&request.query, duplicates)?;
        let document = request.target.view.stored(document);
        let merged = |stored: &Object| {
            let mut changed = stored.to_json();
            json_patch::merge(&mut changed, &document);
            Ok(changed)
        };
        self.check_event_change(request, merged).await?;
        let written = self.apply_document(request, &document).await?;
        let code = if written.created {
            StatusCode::CREATED
        } else {
            StatusCode::OK
        };
        self.object_response(request, code, written, warnings)
    }

    /// Applies the fields of a document in the name of the request's manager.
    pub(super) async fn apply_document(
        &self,
        request: &ObjectRequest,
        document: &serde_json::Value,
    ) -> Result<Written, RestError> {
        if request.query.text("fieldManager").is_empty() {
            let problem = "is required for apply patches: it says whose the fields are";
            return Err(RestError::invalid_parameter("fieldManager", problem));
        }
        let mut manager = manager(request)?;
        if let Some(part) = request.target.subresource {
            manager = manager.at(part.name());
        }
        let apply = ServerSideApply {
            key: &request.key()?,
            document,
            manager: &manager,
            force: request.query.flag("force"),
        };
        let id = self.requester.request_id(&request.headers)?;
        let dry_run = request.query.dry_run()?;
        Ok(self.operations.server_side_apply(id, &apply, dry_run).await?)
    }

    /// Refuses a change of an Event that events.k8s.io/v1 does not allow. `change` turns the stored Event into the wanted one.
    async fn check_event_change(
        &self,
        request: &ObjectRequest,
        change: impl FnOnce(&Object) -> Result<serde_json::Value, Refusal>,
    ) -> Result<(), RestError> {
        if request.target.view != View::NewerEvent {
            return Ok(());
        }
        match self.operations.get(&request.key()?, Freshness::MostRecent).await {
            Ok(stored) => Ok(view::check_event_change(&stored, &change(&stored)?)?),
            // The write decides whether it creates the Event.
            Err(Refusal::NotFound(_)) => Ok(()),
            Err(refusal) => Err(refusal.into()),
        }
    }

    fn object_response(
        &self,
        request: &ObjectRequest,
        code: StatusCode,
        written: Written,
        mut warnings: Vec<String>,
    ) -> Result<Response, RestError> {
        let representation = request.representation()?;
        let mut response = json_response(
            code,
            &representation.document(&written.object, request.custom.as_ref(), self.now(), true),
        );
        warnings.extend(written.warnings);
        add_warnings(response.headers_mut(), &warnings);
        Ok(response)
    }

    /// Deletes an object, or begins to.
    pub(super) async fn delete(&self, request: &ObjectRequest, body: &Bytes) -> Result<Response, RestError> {
        let key = request.key()?;
        let options = delete_options(request, body)?;
        let deletion = DeleteRequest { key, options };
        let written = self
            .operations
            .delete(self.requester.request_id(&request.headers)?, &deletion)
            .await?;
        // Clients that wait for the end of the deletion look for the uid in the object or in the details.
        if !written.gone || RETURNED_WHEN_GONE.contains(&request.target.kind()) {
            return self.object_response(request, StatusCode::OK, written, Vec::new());
        }
        let mut response = success_response(
            StatusCode::OK,
            Some(details_of(&written.object, request.target.view)),
        );
        add_warnings(response.headers_mut(), &written.warnings);
        Ok(response)
    }

    /// Deletes all selected objects.
    pub(super) async fn delete_collection(
        &self,
        request: &ObjectRequest,
        body: &Bytes,
    ) -> Result<Response, RestError> {
        let selection = selection(&request.target, request.custom.as_ref(), &request.query)?;
        let options = delete_options(request, body)?;
        let mut start = None;
        let mut warnings = std::collections::BTreeSet::new();
        let mut refused = None;
        loop {
            let part = self
                .operations
                .delete_collection(&selection, &options, start.as_ref())
                .await?;
            warnings.extend(part.warnings);
            let refusals = part.objects.into_iter().filter_map(|(_, end)| end.err());
            refused = refused.or(refusals.into_iter().next());
            start = PageStart::parse(request.target.kind(), &part.continue_token)?;
            if start.is_none() {
                break;
            }
        }
        if let Some(refusal) = refused {
            return Err(refusal.into());
        }
        let mut response = success_response(StatusCode::OK, None);
        add_warnings(response.headers_mut(), &warnings.into_iter().collect::<Vec<_>>());
        Ok(response)
    }
}

/// The patch types of custom objects, whose schemas have no merge keys for strategic patches.
const CUSTOM_PATCHES: &str =
    "application/json-patch+json, application/merge-patch+json, application/apply-patch+yaml";
/// The patch types of built-in kinds.
const PATCHES: &str = "application/json-patch+json, application/merge-patch+json, application/apply-patch+yaml, \
                       application/strategic-merge-patch+json";

/// The options of a deletion, from the body or, if it is empty, from the query.
pub(super) fn delete_options(request: &ObjectRequest, body: &Bytes) -> Result<DeleteOptions, RestError> {
    let query = &request.query;
    let mut options = if body.is_empty() {
        DeleteOptions {
            grace_period_seconds: query.number("gracePeriodSeconds")?,
            propagation_policy: query.all("propagationPolicy").next().map(str::to_owned),
            orphan_dependents: query.optional_flag("orphanDependents"),
            ..DeleteOptions::default()
        }
    } else {
        ParsedBody::parse(&request.headers, body)?.message()?
    };
    if query.dry_run()? && options.dry_run.is_empty() {
        options.dry_run.push("All".into());
    }
    Ok(options)
}

/// Describes a deleted object, for clients that wait until it is gone.
fn details_of(object: &Object, view: View) -> StatusDetails {
    let group = match object {
        Object::CustomObject(custom) => custom.group(),
        _ => view.group_version().0,
    };
    StatusDetails {
        name: object.metadata().name.clone(),
        group: group.into(),
        kind: object.plural().into(),
        uid: object.metadata().uid.clone(),
        ..StatusDetails::default()
    }
}
