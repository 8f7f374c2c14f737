//! Reads the answer of a webhook. The error texts begin as those of Kubernetes do, because programs match on them.

use std::collections::BTreeMap;

use bosun_proto::json::ReadJson;
use bosun_proto::{Key, Kind, Object, request_size};
use bytes::Bytes;
use serde_json::Value;

use super::{Webhook, documents};
use crate::admission::apply_operations;
use crate::kinds;
use crate::refusal::{Refusal, ReviewRefusal};

/// Messages and warnings travel in headers, whose size clients limit.
pub(crate) const MESSAGE_BYTES_MAX: usize = 2_048;
pub(crate) const WARNING_BYTES_MAX: usize = 512;
const WARNINGS_MAX: usize = 8;

/// What a webhook has decided.
#[derive(Debug, Default)]
pub struct Answer {
    /// `None` if it allows the request.
    pub refusal: Option<Refusal>,
    /// A JSON patch, or nothing.
    pub patch: Bytes,
    /// For the client.
    pub warnings: Vec<String>,
    /// For the audit log, within the limits of warnings. Each key begins with the webhook's name.
    pub audit_annotations: BTreeMap<String, String>,
}

impl Answer {
    /// The largest answer: room for a patch in base64 that replaces the largest object.
    pub const BYTES_MAX: usize = 3 << 20;

    /// Reads the answer to the review with this uid. An error counts as a failed call.
    pub fn read(webhook: &Webhook<'_>, uid: &str, body: &[u8]) -> Result<Self, String> {
        request_size::check_json(body).map_err(|error| format!("the answer is too large: {error}"))?;
        let review: Value =
            serde_json::from_slice(body).map_err(|error| format!("the answer is no JSON: {error}"))?;
        let response = &review["response"];
        if !response.is_object() {
            return Err("the answer has no response".into());
        }
        let patch = Bytes::read(response["patch"].clone(), &mut Vec::new());
        let patch = patch.map_err(|_| "response.patch is no base64")?;
        // v1beta1 has none of these rules.
        if webhook.review_version() == Some("v1") {
            if review["apiVersion"] != "admission.k8s.io/v1" || review["kind"] != "AdmissionReview" {
                return Err(
                    "the answer must have apiVersion admission.k8s.io/v1 and kind AdmissionReview".into(),
                );
            }
            if response["uid"] != uid {
                return Err("response.uid must repeat request.uid".into());
            }
            if !patch.is_empty() && !webhook.is_mutating() {
                return Err("a validating webhook must not send response.patch".into());
            }
            if !patch.is_empty() && response["patchType"] != "JSONPatch" {
                return Err("response.patchType must be JSONPatch".into());
            }
        }
        let warnings = response["warnings"]
            .as_array()
            .into_iter()
            .flatten()
            .take(WARNINGS_MAX);
        let annotations = response["auditAnnotations"].as_object().into_iter().flatten();
        let annotations = annotations
            .filter(|(key, _)| key.len() <= WARNING_BYTES_MAX)
            .take(WARNINGS_MAX);
        Ok(Self {
            audit_annotations: annotations
                .map(|(key, value)| {
                    (
                        format!("{}/{key}", webhook.name),
                        text(value, WARNING_BYTES_MAX).to_owned(),
                    )
                })
                .collect(),
            refusal: (response["allowed"].as_bool() != Some(true))
                .then(|| denial(webhook, &response["status"])),
            patch,
            warnings: warnings
                .map(|warning| text(warning, WARNING_BYTES_MAX).replace(char::is_control, " "))
                .collect(),
        })
    }
}

fn denial(webhook: &Webhook<'_>, status: &Value) -> Refusal {
    let [message, reason] = ["message", "reason"].map(|field| text(&status[field], MESSAGE_BYTES_MAX));
    let why = match (message, reason) {
        ("", "") => " without explanation".to_owned(),
        ("", why) | (why, _) => format!(": {why}"),
    };
    let code = status["code"].as_u64().and_then(|code| u16::try_from(code).ok());
    let code = code.filter(|code| (400..600).contains(code)).unwrap_or(400);
    let message = format!("admission webhook {:?} denied the request{why}", webhook.name);
    let mut refusal = ReviewRefusal::new(code, reason, message);
    if status["details"].to_string().len() <= MESSAGE_BYTES_MAX {
        refusal.details = status["details"].clone();
    }
    refusal.into()
}

fn text(value: &Value, bytes_max: usize) -> &str {
    let text = value.as_str().unwrap_or_default();
    &text[..text.floor_char_boundary(bytes_max)]
}

/// The refusal of a request whose review has failed.
pub fn internal_error(why: &str) -> Refusal {
    let why = &why[..why.floor_char_boundary(MESSAGE_BYTES_MAX)];
    ReviewRefusal::new(500, "InternalError", format!("Internal error occurred: {why}")).into()
}

/// The document after a webhook's patch. A built-in object gets its defaults again, because the next webhook relies on them.
pub fn patched(webhook: &Webhook<'_>, document: Value, patch: &[u8]) -> Result<Value, Refusal> {
    // Webhooks in Go write an empty list like this.
    if patch.trim_ascii() == b"null" {
        return Ok(document);
    }
    let failed = |why: &str| {
        internal_error(&format!(
            "the patch of admission webhook {:?} is wrong: {why}",
            webhook.name
        ))
    };
    let key = Key::new(Kind::MutatingWebhookConfiguration, "", "");
    let document = match documents::patched(&document, |changed| apply_operations(changed, patch, &key)) {
        Ok(changed) => changed,
        Err(Refusal::Invalid(_, errors)) => {
            return Err(failed(errors.first().map_or("", |error| &error.message)));
        }
        Err(other) => return Err(failed(&other.to_string())),
    };
    if document.to_string().len() > Answer::BYTES_MAX {
        return Err(failed(&format!(
            "the object would have more than {} bytes",
            Answer::BYTES_MAX
        )));
    }
    let Ok((mut object, _)) = Object::from_json(document.clone()) else {
        return Ok(document);
    };
    kinds::fill_defaults(&mut object);
    Ok(object.to_json())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::test_manifests::objects_from_yaml;

    #[test]
    fn only_a_well_formed_consent_allows_a_request() {
        let yaml = "{apiVersion: admissionregistration.k8s.io/v1, kind: ValidatingWebhookConfiguration, metadata: {name: c}, \
                    webhooks: [{name: a.b.c, admissionReviewVersions: [v2, v1]}]}";
        let configuration = objects_from_yaml(yaml).unwrap().remove(0);
        let webhook = Webhook::all_of(&configuration)[0];
        for (response, expected) in [
            (
                json!({"uid": "u", "allowed": true, "auditAnnotations": {"k": "v"}}),
                r#"{"a.b.c/k": "v"}"#,
            ),
            (json!({"uid": "u", "allowed": "true"}), "400 admission webhook"),
            (
                json!({"uid": "u", "status": {"code": 200, "message": "€".repeat(999)}}),
                "400 admission webhook",
            ),
            (
                json!({"uid": "u", "status": {"code": 429, "details": 1}}),
                "429 admission webhook",
            ),
            (json!({"uid": "other", "allowed": true}), "response.uid"),
            (
                json!({"uid": "u", "allowed": true, "patch": "W10="}),
                "a validating webhook",
            ),
            (
                json!({"uid": "u", "allowed": true, "patch": []}),
                "response.patch",
            ),
            (json!([]), "the answer has no response"),
        ] {
            let review =
                json!({"apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview", "response": response});
            let found = match Answer::read(&webhook, "u", review.to_string().as_bytes()) {
                Ok(Answer {
                    refusal: Some(refusal),
                    ..
                }) => format!("{} {refusal}", refusal.to_status().code),
                Ok(answer) => format!("{:?}", answer.audit_annotations),
                Err(why) => why,
            };
            assert!(found.starts_with(expected), "{response}: {found}");
        }
    }
}
