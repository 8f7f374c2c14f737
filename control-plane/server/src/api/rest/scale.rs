//! The scale subresource of kinds with replicas, in the form that all of them share.

use axum::response::Response;
use bosun_core::admission::{Patch, PatchType, apply_operations, invalid_patch};
use bosun_core::kinds::{deployment, replica_set, stateful_set};
use bosun_core::refusal::Refusal;
use bosun_proto::autoscaling_v1::{Scale, ScaleSpec, ScaleStatus};
use bosun_proto::json::ReadJson;
use bosun_proto::selector::LabelSelector;
use bosun_proto::{Object, meta_v1};
use bytes::Bytes;
use http::{Method, StatusCode};
use serde_json::{Value, json};

use super::request_body::{self, ParsedBody, content_type, unsupported_type};
use super::resource_path::Subresource;
use super::responses::{RestError, add_warnings, json_response, typed_document};
use super::write::{other_name, write_options};
use super::{ObjectRequest, Rest};
use crate::replica::Freshness;

impl Rest {
    /// Reads or changes the scale of an object.
    pub(super) async fn scale(&self, request: &ObjectRequest, body: &Bytes) -> Result<Response, RestError> {
        let key = request.target.key()?;
        let object = self.operations.get(&key, Freshness::MostRecent).await?;
        let present = scale_of(&object)?;
        let wanted: Scale = match request.method {
            Method::GET => return Ok(json_response(StatusCode::OK, &document(&present))),
            Method::PUT => ParsedBody::parse(&request.headers, body)?.message()?,
            Method::PATCH if content_type(&request.headers) == "application/apply-patch+yaml" => {
                return self.apply_scale(request, body).await;
            }
            Method::PATCH => patched(&present, request, body)?,
            _ => return Err(RestError::method_not_allowed(&request.method)),
        };
        let metadata = wanted.metadata.unwrap_or_default();
        let replicas = wanted.spec.unwrap_or_default().replicas;
        // If the client names a uid or version, the object must still have it.
        let patch = json!({
            "metadata": {"uid": metadata.uid, "resourceVersion": metadata.resource_version},
            "spec": {"replicas": replicas},
        });
        let patch = patch.to_string();
        let mut options = write_options(request)?;
        options.manager = options
            .manager
            .map(|manager| manager.at(Subresource::Scale.name()));
        let written = self
            .operations
            .patch(
                self.requester.request_id(&request.headers)?,
                &key,
                &Patch::new(PatchType::Merge, patch.as_bytes()),
                false,
                &options,
            )
            .await?;
        response(request, &metadata.name, &written.object)
    }

    /// Applies the replicas of a Scale to its object, so that they conflict with those of other managers.
    async fn apply_scale(&self, request: &ObjectRequest, body: &Bytes) -> Result<Response, RestError> {
        let ParsedBody::Text { value: scale, .. } = ParsedBody::yaml(body)? else {
            return Err(Refusal::BadRequest("an apply patch must be YAML or JSON".into()).into());
        };
        let (kind, metadata) = (request.target.kind(), &scale["metadata"]);
        let mut applied = json!({"apiVersion": kind.api_version(), "kind": kind.info().kind, "metadata": {}});
        for (part, field) in [
            ("metadata", "uid"),
            ("metadata", "resourceVersion"),
            ("spec", "replicas"),
        ] {
            if !scale[part][field].is_null() {
                applied[part][field] = scale[part][field].clone();
            }
        }
        let written = self.apply_document(request, &applied).await?;
        response(
            request,
            metadata["name"].as_str().unwrap_or_default(),
            &written.object,
        )
    }
}

/// The answer to a write whose body had this name.
fn response(request: &ObjectRequest, name: &str, written: &Object) -> Result<Response, RestError> {
    let mut response = json_response(StatusCode::OK, &document(&scale_of(written)?));
    add_warnings(response.headers_mut(), other_name(request, name).as_slice());
    Ok(response)
}

fn document(scale: &Scale) -> Value {
    typed_document("autoscaling/v1", "Scale", scale)
}

/// Applies a patch to the scale. The write only depends on the object's version if the patch names one.
fn patched(present: &Scale, request: &ObjectRequest, body: &Bytes) -> Result<Scale, RestError> {
    let key = request.target.key()?;
    let mut document = document(present);
    document["metadata"]["resourceVersion"] = Value::Null;
    match content_type(&request.headers).as_str() {
        // A Scale has no lists, so both patch types do the same.
        "application/merge-patch+json" | "application/strategic-merge-patch+json" => {
            let patch = request_body::json(body)?;
            json_patch::merge(&mut document, &patch);
        }
        "application/json-patch+json" => apply_operations(&mut document, body, &key)?,
        other => {
            let supported = "application/json-patch+json, application/merge-patch+json, application/strategic-merge-patch+json";
            return Err(unsupported_type(other, supported));
        }
    }
    let patched = Scale::read(document, &mut Vec::new());
    Ok(patched.map_err(|error| invalid_patch(&key, format!("the patched object: {error}")))?)
}

fn scale_of(object: &Object) -> Result<Scale, Refusal> {
    // Wanted and actual number, and the selector of the pods.
    let (wanted, actual, selector) = match object {
        Object::Deployment(object) => {
            let (spec, status) = (deployment::spec(object), deployment::status(object));
            (spec.replicas, status.replicas, &spec.selector)
        }
        Object::ReplicaSet(object) => {
            let (spec, status) = (replica_set::spec(object), replica_set::status(object));
            (spec.replicas, status.replicas, &spec.selector)
        }
        Object::StatefulSet(object) => {
            let (spec, status) = (stateful_set::spec(object), stateful_set::status(object));
            (spec.replicas, status.replicas, &spec.selector)
        }
        _ => {
            let message = format!("a {} cannot be scaled", object.kind());
            return Err(Refusal::BadRequest(message));
        }
    };
    let metadata = object.metadata();
    let selector = selector
        .as_ref()
        .and_then(|selector| LabelSelector::try_from(selector).ok());
    Ok(Scale {
        metadata: Some(meta_v1::ObjectMeta {
            name: metadata.name.clone(),
            namespace: metadata.namespace.clone(),
            uid: metadata.uid.clone(),
            resource_version: metadata.resource_version.clone(),
            creation_timestamp: metadata.creation_timestamp,
            ..Default::default()
        }),
        spec: Some(ScaleSpec {
            replicas: wanted.unwrap_or(1),
        }),
        status: Some(ScaleStatus {
            replicas: actual,
            selector: selector.unwrap_or_default().to_string(),
        }),
    })
}
