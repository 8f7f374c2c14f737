//! The scale subresource of kinds with replicas, in the form that all of them share.

use axum::response::Response;
use bosun_core::admission::{Patch, PatchType, apply_operations, invalid_patch};
use bosun_core::refusal::Refusal;
use bosun_core::scale;
use bosun_proto::Object;
use bosun_proto::autoscaling_v1::Scale;
use bosun_proto::json::ReadJson;
use bytes::Bytes;
use http::{Method, StatusCode};
use serde_json::{Value, json};

use super::request_body::{self, ParsedBody, content_type, unsupported_type};
use super::resource_path::Subresource;
use super::responses::{RestError, add_warnings, json_response, typed_document};
use super::write::{check_name, write_options};
use super::{ObjectRequest, Rest};
use crate::api::object_operations::Written;
use crate::replica::Freshness;

impl Rest {
    /// Reads or changes the scale of an object.
    pub(super) async fn scale(&self, request: &ObjectRequest, body: &Bytes) -> Result<Response, RestError> {
        let key = request.key()?;
        let object = self.operations.get(&key, Freshness::MostRecent).await?;
        let wanted: Scale = match request.method {
            Method::GET => return Ok(json_response(StatusCode::OK, &document(&self.scale_of(&object)?))),
            Method::PUT => ParsedBody::parse(&request.headers, body)?.message()?,
            Method::PATCH if content_type(&request.headers) == "application/apply-patch+yaml" => {
                return self.apply_scale(request, &object, body).await;
            }
            Method::PATCH => patched(&self.scale_of(&object)?, request, body)?,
            _ => return Err(RestError::method_not_allowed(&request.method)),
        };
        let metadata = wanted.metadata.unwrap_or_default();
        check_name(request, &metadata.name)?;
        let replicas = wanted.spec.unwrap_or_default().replicas;
        let mut patch = self.replicas_patch(&object, replicas)?;
        // If the client names a uid or version, the object must still have it.
        for (field, value) in [
            ("uid", metadata.uid),
            ("resourceVersion", metadata.resource_version),
        ] {
            if !value.is_empty() {
                patch["metadata"][field] = value.into();
            }
        }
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
        self.scale_response(&written)
    }

    /// Applies the replicas of a Scale to its object, so that they conflict with those of other managers.
    async fn apply_scale(
        &self,
        request: &ObjectRequest,
        object: &Object,
        body: &Bytes,
    ) -> Result<Response, RestError> {
        let ParsedBody::Text { value: scale, .. } = ParsedBody::yaml(body)? else {
            return Err(Refusal::BadRequest("an apply patch must be YAML or JSON".into()).into());
        };
        let mut applied = match &scale["spec"]["replicas"] {
            Value::Null => json!({}),
            replicas => {
                let replicas = <i32 as ReadJson>::read(replicas.clone(), &mut Vec::new());
                let replicas =
                    replicas.map_err(|error| Refusal::BadField("spec.replicas", error.to_string()))?;
                self.replicas_patch(object, replicas)?
            }
        };
        applied["apiVersion"] = object.api_version().into();
        applied["kind"] = object.kind_name().into();
        applied["metadata"] = json!({});
        let metadata = &scale["metadata"];
        if let Some(name) = metadata["name"].as_str() {
            check_name(request, name)?;
        }
        for field in ["uid", "resourceVersion"] {
            if !metadata[field].is_null() {
                applied["metadata"][field] = metadata[field].clone();
            }
        }
        let written = self.apply_document(request, &applied).await?;
        self.scale_response(&written)
    }

    fn scale_of(&self, object: &Object) -> Result<Scale, Refusal> {
        scale::of(&self.operations.replica().snapshot(), object)
    }

    fn replicas_patch(&self, object: &Object, replicas: i32) -> Result<Value, Refusal> {
        scale::patch(&self.operations.replica().snapshot(), object, replicas)
    }

    fn scale_response(&self, written: &Written) -> Result<Response, RestError> {
        let mut response = json_response(StatusCode::OK, &document(&self.scale_of(&written.object)?));
        add_warnings(response.headers_mut(), &written.warnings);
        Ok(response)
    }
}

fn document(scale: &Scale) -> Value {
    typed_document("autoscaling/v1", "Scale", scale)
}

/// Applies a patch to the scale. The write only depends on the object's version if the patch names one.
fn patched(present: &Scale, request: &ObjectRequest, body: &Bytes) -> Result<Scale, RestError> {
    let key = request.key()?;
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
