//! Get and list.

use std::convert::Infallible;

use axum::body::Body;
use axum::response::Response;
use bosun_core::refusal::Refusal;
use bosun_proto::{Object, Time};
use bytes::Bytes;
use futures::stream;
use http::StatusCode;
use serde_json::{Value, json};

use super::query::Query;
use super::representation::Representation;
use super::resource_path::ResourcePath;
use super::responses::{RestError, json_response, response_of_type};
use super::{ObjectRequest, Rest};
use crate::api::custom_versions::CustomVersion;
use crate::api::list::{Page, PageStart, Selection};
use crate::replica::Freshness;

/// The approximate size of the chunks in which a list is sent. So the text of a long list is never in memory as a
/// whole.
const CHUNK_BYTES: usize = 64 << 10;

/// The objects that a request selects.
pub(super) fn selection(
    target: &ResourcePath,
    custom: Option<&CustomVersion>,
    query: &Query,
) -> Result<Selection, Refusal> {
    let fields = query.text("fieldSelector");
    // A watch on a single object names it in the path.
    let named = match (target.name.as_str(), fields) {
        ("", fields) => fields.to_owned(),
        (name, "") => format!("metadata.name={name}"),
        (name, fields) => format!("metadata.name={name},{fields}"),
    };
    let labels = query.text("labelSelector");
    let fields = target.view.selector(&named);
    Selection::parse_for(target.kind(), custom, &target.namespace, labels, &fields)
}

/// How recent a list must be, from resourceVersion and resourceVersionMatch.
fn freshness(query: &Query) -> Result<Freshness, RestError> {
    let version = query.text("resourceVersion");
    let invalid = |problem: &str| Err(RestError::invalid_parameter("resourceVersionMatch", problem));
    match query.text("resourceVersionMatch") {
        "" => Ok(Freshness::parse(version)?),
        _ if version.is_empty() => invalid("is forbidden unless resourceVersion is given, too"),
        "NotOlderThan" => Ok(Freshness::parse(version)?),
        "Exact" if version != "0" => match Freshness::parse(version)? {
            Freshness::NotOlderThan(version) => Ok(Freshness::Exactly(version)),
            other => Ok(other),
        },
        other => invalid(&format!(
            "{other:?} cannot be used with resourceVersion {version}; use NotOlderThan"
        )),
    }
}

impl Rest {
    /// Responds with one object.
    pub(super) async fn get(&self, request: &ObjectRequest) -> Result<Response, RestError> {
        let representation = request.representation()?;
        let freshness = Freshness::parse(request.query.text("resourceVersion"))?;
        let object = self.operations.get(&request.key()?, freshness).await?;
        Ok(json_response(
            StatusCode::OK,
            &representation.document(&object, request.custom.as_ref(), self.now(), true),
        ))
    }

    /// Responds with the selected objects, or a page of them. For `kubectl get` they become a table: see
    /// [`super::table`].
    pub(super) async fn list(&self, request: &ObjectRequest) -> Result<Response, RestError> {
        let (target, query) = (&request.target, &request.query);
        let representation = request.representation()?;
        let selection = selection(target, request.custom.as_ref(), query)?;
        if query.optional_flag("sendInitialEvents").is_some() {
            return Err(RestError::invalid_parameter(
                "sendInitialEvents",
                "is only for a watch",
            ));
        }
        // Source: Kubernetes, where a number below 0 means no limit, too.
        let limit = query
            .number::<i64>("limit")?
            .and_then(|limit| limit.try_into().ok())
            .unwrap_or(0);
        let start = PageStart::parse(target.kind(), query.text("continue"))?;
        let freshness = match &start {
            None => freshness(query)?,
            Some(_) if !matches!(query.text("resourceVersion"), "" | "0") => {
                let message = "resourceVersion: must not be set together with continue, which goes on from the first page";
                return Err(Refusal::BadRequest(message.into()).into());
            }
            Some(start) => Freshness::NotOlderThan(start.version),
        };
        let snapshot = self.operations.snapshot(freshness).await?;
        let page = self
            .operations
            .page(&snapshot, &selection, limit, start.as_ref())
            .await?;
        let (mut head, items) = representation.list(target.kind(), request.custom.as_ref());
        head["metadata"] = metadata(&page);
        Ok(stream_list(
            representation,
            request.custom.clone(),
            &head,
            items,
            page.items,
            self.now(),
        ))
    }
}

fn metadata(page: &Page) -> Value {
    let mut metadata = json!({"resourceVersion": page.version.to_string()});
    if !page.continue_token.is_empty() {
        metadata["continue"] = page.continue_token.as_str().into();
    }
    if page.remaining > 0 {
        metadata["remainingItemCount"] = page.remaining.into();
    }
    metadata
}

/// Sends the list in chunks, as fast as the client reads them.
fn stream_list(
    representation: Representation,
    custom: Option<CustomVersion>,
    head: &Value,
    field: &str,
    objects: Vec<Object>,
    now: Time,
) -> Response {
    let mut text = head.to_string().into_bytes();
    // Removes the closing brace. The items follow.
    text.pop();
    text.extend_from_slice(format!(",\"{field}\":[").as_bytes());
    let (mut start, mut objects) = (Some(text), objects.into_iter());
    let chunks = std::iter::from_fn(move || {
        let mut text = start.take()?;
        while let Some(object) = objects.next() {
            representation.write_item(&object, custom.as_ref(), now, &mut text);
            if !objects.as_slice().is_empty() {
                text.push(b',');
            }
            if text.len() >= CHUNK_BYTES {
                start = Some(Vec::with_capacity(text.capacity().min(2 * CHUNK_BYTES)));
                return Some(Bytes::from(text));
            }
        }
        text.extend_from_slice(b"]}\n");
        Some(Bytes::from(text))
    });
    let chunks = stream::iter(chunks.map(Ok::<_, Infallible>));
    response_of_type(StatusCode::OK, "application/json", Body::from_stream(chunks))
}
