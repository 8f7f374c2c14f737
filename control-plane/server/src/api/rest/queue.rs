//! The scheduler's queue, as `bosun queue` and the web page show it.

use axum::response::Response;
use bosun_core::access::rbac::AccessRequest;
use bosun_proto::Kind;
use bosun_scheduler::QueueReport;
use http::{Method, StatusCode};
use serde_json::json;

use super::Rest;
use super::query::Query;
use super::responses::{RestError, json_response};
use crate::replica::Freshness;

/// A path that names the queue of a namespace, or of all.
pub(super) struct QueuePath<'a> {
    /// Empty for all namespaces.
    namespace: &'a str,
}

impl<'a> QueuePath<'a> {
    /// `None` for all other paths.
    pub(super) fn parse(path: &'a str) -> Option<Self> {
        let namespace = match path.strip_prefix("/apis/bosun.dev/v1/")? {
            "queue" => "",
            rest => rest.strip_prefix("namespaces/")?.strip_suffix("/queue")?,
        };
        (!namespace.contains('/')).then_some(Self { namespace })
    }

    /// The queue is a summary of pods, so it needs the right to list all of these.
    pub(super) fn access(&self) -> AccessRequest<'_> {
        AccessRequest::on_kind("list", Kind::Pod, self.namespace, "")
    }
}

impl Rest {
    /// Responds with the queue.
    pub(super) async fn queue(
        &self,
        path: &QueuePath<'_>,
        method: &Method,
        query: &Query,
    ) -> Result<Response, RestError> {
        if method != Method::GET || query.flag("watch") {
            return Err(RestError::method_not_allowed(method));
        }
        let snapshot = self.operations.snapshot(Freshness::MostRecent).await?;
        Ok(json_response(
            StatusCode::OK,
            &json!(QueueReport::of(&snapshot, path.namespace)),
        ))
    }
}
