//! Converts custom objects to another version, by a webhook if their definition has one.
//!
//! The schema of an object's own version prunes it and adds defaults. The schema of the wanted version only prunes. Source: Kubernetes.

use std::time::Duration;

use bosun_core::kinds::custom_resource_definition::{Definition, Version, client_config};
use bosun_core::refusal::{Refusal, ReviewRefusal};
use bosun_proto::apiextensions_v1::WebhookConversion;
use bosun_proto::custom_v1::CustomObject;
use bosun_proto::{Object, Resource};
use futures::FutureExt;
use futures::future::BoxFuture;
use prost::Message;
use serde_json::Value;

use super::{CustomVersion, Transport, conversion_review};

/// A batch ends with the object that brings it to this size. A webhook gets one call for each batch.
const BATCH_BYTES: usize = 256 << 10;
/// The largest answer of a webhook.
const ANSWER_BYTES_MAX: usize = 8 << 20;
/// How long one call of a webhook may take.
const CALL_TIMEOUT: Duration = Duration::from_secs(30);
/// The largest size of all changed copies in one response. Defaults and webhooks can make objects much larger than they are stored.
const COPIES_BYTES_MAX: usize = 512 << 20;
/// A longer reason of a webhook is cut, because gRPC sends it in a header.
const REASON_CHARACTERS_MAX: usize = 1_000;

impl Transport {
    /// The same objects in a version, in the same order. Boxed, because requests for built-in kinds never need it.
    pub(crate) fn convert(
        &self,
        wanted: CustomVersion,
        mut objects: Vec<Object>,
    ) -> BoxFuture<'_, Result<Vec<Object>, Refusal>> {
        async move {
            let (mut next, mut copied) = (0, 0);
            while next < objects.len() {
                if next > 0 {
                    tokio::task::yield_now().await;
                }
                let batch = self.convert_batch(&wanted, &mut objects[next..]).await;
                let (count, bytes) = batch.map_err(|why| failed(&wanted, &why))?;
                (next, copied) = (next + count, copied + bytes);
                if copied > COPIES_BYTES_MAX {
                    return Err(Refusal::BadRequest(format!(
                        "the converted objects have more than {COPIES_BYTES_MAX} bytes, the limit: list them in pages, with `limit`"
                    )));
                }
            }
            Ok(objects)
        }
        .boxed()
    }

    /// Converts the first objects in place. Returns their number, and the size of those that have changed.
    async fn convert_batch(
        &self,
        wanted: &CustomVersion,
        objects: &mut [Object],
    ) -> Result<(usize, usize), String> {
        let generation = wanted.definition().object().metadata().generation;
        // The answer to a repeated request id may be of any kind.
        let kind = (wanted.definition().group(), wanted.kind());
        let (mut count, mut size, mut copied) = (0, 0, 0);
        let (mut places, mut others) = (Vec::new(), Vec::new());
        for object in objects {
            if size >= BATCH_BYTES {
                break;
            }
            count += 1;
            let Some(stored) = CustomObject::from_object(object)
                .filter(|stored| (stored.group(), stored.kind.as_str()) == kind)
            else {
                continue;
            };
            let has_version = stored.api_version == wanted.api_version();
            if has_version && stored.definition_generation == generation {
                continue;
            }
            let current = defaulted(wanted.definition(), stored)?;
            size += current.encoded_len();
            if !has_version {
                places.push(object);
                others.push(current);
            } else if current != **stored {
                copied += current.encoded_len();
                *object = current.into();
            }
        }
        if let Some(webhook) = webhook_of(wanted.definition()).filter(|_| !others.is_empty()) {
            others = self
                .call_conversion_webhook(webhook, wanted.api_version(), others)
                .await?;
        }
        for (place, other) in places.into_iter().zip(others) {
            let converted = pruned(wanted.version(), &other)?;
            copied += converted.encoded_len();
            *place = converted.into();
        }
        Ok((count, copied))
    }

    async fn call_conversion_webhook(
        &self,
        webhook: &WebhookConversion,
        api_version: &str,
        objects: Vec<CustomObject>,
    ) -> Result<Vec<CustomObject>, String> {
        let uid = self.new_uid();
        let request =
            conversion_review::request(&webhook.conversion_review_versions, &uid, api_version, &objects);
        let config = client_config(webhook);
        let answer = self
            .post(&config, request.into(), CALL_TIMEOUT, ANSWER_BYTES_MAX)
            .await;
        answer
            .map_err(|error| error.to_string())
            .and_then(|answer| conversion_review::converted(&answer, &uid, api_version, objects))
            .map_err(|why| format!("its conversion webhook failed: {why}"))
    }
}

fn webhook_of(definition: &Definition) -> Option<&WebhookConversion> {
    let conversion = definition.spec().conversion.as_ref()?;
    conversion
        .webhook
        .as_ref()
        .filter(|_| conversion.strategy == "Webhook")
}

/// An object as today's schema of its own version has it.
fn defaulted(definition: &Definition, object: &CustomObject) -> Result<CustomObject, String> {
    // Somebody may have removed the version from `status.storedVersions` too early. The object stays readable.
    let Some(version) = definition.version(&object.api_version) else {
        return Ok(object.clone());
    };
    let mut document = without_metadata(object);
    version.prune(&mut document);
    version.fill_defaults(&mut document);
    conversion_review::with_content(object.clone(), document)
}

/// An object with this version, and only with the fields that its schema has.
fn pruned(version: Version<'_>, object: &CustomObject) -> Result<CustomObject, String> {
    let mut document = without_metadata(object);
    version.prune(&mut document);
    let converted = CustomObject {
        api_version: version.api_version(),
        // It lacks the defaults of this version.
        definition_generation: 0,
        ..object.clone()
    };
    conversion_review::with_content(converted, document)
}

/// The part of the manifest that schemas change. The metadata is often the larger part.
fn without_metadata(object: &CustomObject) -> Value {
    let bare = CustomObject {
        api_version: object.api_version.clone(),
        kind: object.kind.clone(),
        content: object.content.clone(),
        status: object.status.clone(),
        ..CustomObject::default()
    };
    bare.to_json()
}

fn failed(wanted: &CustomVersion, why: &str) -> Refusal {
    let message = format!(
        "cannot convert a {} to {}: {why:.REASON_CHARACTERS_MAX$}; check the CustomResourceDefinition {}",
        wanted.kind(),
        wanted.api_version(),
        wanted.definition().object().metadata().name
    );
    ReviewRefusal::new(500, "InternalError", message).into()
}
