//! Kinds that Bosun does not have. Reading them works as for a kind without objects, and creating one is refused with
//! advice on what to use instead. So programs that clean up or look around work, and fail only where they need such an
//! object.

use std::convert::Infallible;

use axum::body::Body;
use axum::response::Response;
use bosun_core::access::rbac::{AccessTarget, AccessedObject};
use bosun_core::state::Snapshot;
use bosun_proto::absent_kinds::{ABSENT_KINDS, AbsentKind};
use bosun_proto::meta_v1::{Status, StatusDetails};
use bytes::Bytes;
use futures::stream;
use http::{HeaderMap, Method, StatusCode};
use percent_encoding::percent_decode_str;
use serde_json::json;
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

use super::Rest;
use super::query::Query;
use super::request_body::content_type;
use super::resource_path::group_version;
use super::responses::{RestError, json_response, response_of_type, success_response};
use super::watch::{INITIAL_EVENTS_END, initial_events, write_event};
use crate::api::watch::BOOKMARK_INTERVAL;
use crate::shared_value::SharedValue;

/// The verbs of a kind that can have no objects. Without `create`, programs can tell.
pub(super) const VERBS: [&str; 5] = ["delete", "deletecollection", "get", "list", "watch"];

/// A path that names an absent kind: all its objects, or one.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct AbsentKindPath {
    kind: &'static AbsentKind,
    /// Empty for all namespaces, and for kinds without namespaces.
    namespace: String,
    /// Empty for all objects.
    name: String,
}

impl AbsentKindPath {
    /// `None` for all other paths.
    pub(super) fn parse(path: &str) -> Option<Self> {
        let (group, version, rest) = group_version(path)?;
        let segments: Vec<&str> = rest.split('/').filter(|segment| !segment.is_empty()).collect();
        let (plural, rest, namespace) = match segments.as_slice() {
            ["namespaces", namespace, plural, rest @ ..] => (*plural, rest, Some(*namespace)),
            [plural, rest @ ..] => (*plural, rest, None),
            [] => return None,
        };
        let in_namespace = namespace.is_some();
        let kind = ABSENT_KINDS.iter().find(|kind| {
            let of_all_namespaces = !in_namespace && rest.is_empty();
            (kind.group, kind.version, kind.plural) == (group, version, plural)
                && (kind.namespaced == in_namespace || of_all_namespaces)
        })?;
        let text = |segment| percent_decode_str(segment).decode_utf8_lossy().into_owned();
        Some(Self {
            kind,
            namespace: text(namespace.unwrap_or_default()),
            name: text(rest.first().unwrap_or(&"")),
        })
    }

    /// What roles know it as.
    pub(super) fn target(&self) -> AccessTarget<'_> {
        AccessTarget::Object(AccessedObject {
            group: self.kind.group,
            resource: self.kind.plural,
            subresource: "",
            namespace: &self.namespace,
            name: &self.name,
        })
    }

    fn failure(&self, code: StatusCode, reason: &str, message: String) -> RestError {
        let details = StatusDetails {
            name: self.name.clone(),
            group: self.kind.group.into(),
            kind: self.kind.plural.into(),
            ..StatusDetails::default()
        };
        RestError::Status(Box::new(Status {
            status: "Failure".into(),
            message,
            reason: reason.into(),
            details: Some(details),
            code: code.as_u16().into(),
            ..Status::default()
        }))
    }

    fn not_found(&self) -> RestError {
        let AbsentKind { group, plural, .. } = self.kind;
        let dot = if group.is_empty() { "" } else { "." };
        let message = format!("{plural}{dot}{group} \"{}\" not found", self.name);
        self.failure(StatusCode::NOT_FOUND, "NotFound", message)
    }

    fn cannot_be_created(&self) -> RestError {
        let message = self.kind.advice();
        self.failure(StatusCode::METHOD_NOT_ALLOWED, "MethodNotAllowed", message)
    }
}

impl Rest {
    /// Answers a request for an absent kind.
    pub(super) fn absent_kind(
        &self,
        target: &AbsentKindPath,
        method: &Method,
        headers: &HeaderMap,
        query: &Query,
    ) -> Result<Response, RestError> {
        let is_named = !target.name.is_empty();
        match *method {
            Method::GET if query.flag("watch") => self.watch_absent(target.kind, query),
            // Server-side apply would create the object.
            Method::PATCH if content_type(headers).starts_with("application/apply-patch") => {
                Err(target.cannot_be_created())
            }
            _ if is_named => Err(target.not_found()),
            Method::GET => {
                let AbsentKind { kind, .. } = target.kind;
                let version = self.operations.replica().snapshot().version();
                let list = json!({
                    "kind": format!("{kind}List"),
                    "apiVersion": target.kind.api_version(),
                    "metadata": {"resourceVersion": version.to_string()},
                    "items": [],
                });
                Ok(json_response(StatusCode::OK, &list))
            }
            Method::DELETE => Ok(success_response(StatusCode::OK, None)),
            Method::POST => Err(target.cannot_be_created()),
            _ => Err(RestError::method_not_allowed(method)),
        }
    }

    /// A watch without events, only bookmarks.
    fn watch_absent(&self, kind: &'static AbsentKind, query: &Query) -> Result<Response, RestError> {
        let has_bookmarks = query.flag("allowWatchBookmarks");
        let watch = AbsentWatch {
            kind,
            snapshots: self.operations.replica().subscribe(),
            has_bookmarks,
            marks_initial: has_bookmarks && initial_events(query)? == Some(true),
            until: self.end_of_watch(query)?,
        };
        let pieces = stream::unfold(watch, |mut watch| async {
            let piece = watch.piece().await?;
            Some((Ok::<_, Infallible>(Bytes::from(piece)), watch))
        });
        Ok(response_of_type(
            StatusCode::OK,
            "application/json",
            Body::from_stream(pieces),
        ))
    }
}

struct AbsentWatch {
    kind: &'static AbsentKind,
    snapshots: watch::Receiver<SharedValue<Snapshot>>,
    has_bookmarks: bool,
    /// The client waits for the bookmark that marks the end of the initial events.
    marks_initial: bool,
    until: Instant,
}

impl AbsentWatch {
    /// The next line; `None` when the watch times out or the server stops.
    async fn piece(&mut self) -> Option<Vec<u8>> {
        let is_initial = std::mem::take(&mut self.marks_initial);
        if !is_initial {
            let bookmark = Instant::now() + BOOKMARK_INTERVAL;
            let is_last = !self.has_bookmarks || bookmark >= self.until;
            let pause = if is_last { self.until } else { bookmark };
            // The sender is dropped when the server stops.
            let has_ended = timeout_at(pause, self.snapshots.wait_for(|_| false))
                .await
                .is_ok();
            if has_ended || is_last {
                return None;
            }
        }
        let version = self.snapshots.borrow().version();
        let mut metadata = json!({"resourceVersion": version.to_string()});
        if is_initial {
            metadata["annotations"] = json!({INITIAL_EVENTS_END: "true"});
        }
        let bookmark = json!({
            "kind": self.kind.kind, "apiVersion": self.kind.api_version(), "metadata": metadata,
        });
        let mut text = Vec::new();
        write_event(&mut text, "BOOKMARK", &bookmark);
        Some(text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_of_absent_kinds_are_told_from_others() {
        for (path, expected) in [
            ("/api/v1/componentstatuses", Some(("ComponentStatus", ""))),
            ("/api/v1/componentstatuses/b", Some(("ComponentStatus", "b"))),
            (
                "/apis/resource.k8s.io/v1/resourceclaims",
                Some(("ResourceClaim", "")),
            ),
            (
                "/apis/resource.k8s.io/v1/namespaces/a/resourceclaims",
                Some(("ResourceClaim", "")),
            ),
            (
                "/apis/resource.k8s.io/v1/namespaces/a/resourceclaims/b",
                Some(("ResourceClaim", "b")),
            ),
            (
                "/apis/resource.k8s.io/v1/namespaces/a/resourceclaims/b/proxy/c",
                Some(("ResourceClaim", "b")),
            ),
            ("/apis/resource.k8s.io/v1/resourceclaims/b", None),
            ("/api/v1/namespaces/a/componentstatuses", None),
            ("/api/v1/namespaces/componentstatuses", None),
            ("/apis/apps/v1/componentstatuses", None),
            ("/apis/apps/v1/replicasets", None),
            ("/api/v1", None),
        ] {
            let found = AbsentKindPath::parse(path);
            let found = found.as_ref().map(|target| (target.kind.kind, &*target.name));
            assert_eq!(found, expected, "{path}");
        }
    }
}
