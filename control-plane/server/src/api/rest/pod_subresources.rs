//! The subresources of a pod: logs, eviction and binding.

use axum::body::Body;
use axum::response::Response;
use bosun_core::admission::DeleteRequest;
use bosun_core::refusal::Refusal;
use bosun_proto::core_v1::Binding;
use bosun_proto::policy_v1::Eviction;
use bosun_proto::{Kind, Time, api};
use bytes::Bytes;
use futures::StreamExt;
use http::StatusCode;
use tokio::task::yield_now;
use tonic::{Code, Status};

use super::query::Query;
use super::request_body::ParsedBody;
use super::responses::{RestError, response_of_type, success_response};
use super::view::View;
use super::write::check_name;
use super::{ObjectRequest, Rest};

impl Rest {
    /// The output of a container, as text.
    pub(super) async fn log(&self, request: &ObjectRequest) -> Result<Response, RestError> {
        let query = &request.query;
        let logs_request = api::LogsRequest {
            namespace: request.target.namespace.clone(),
            pod: request.target.name.clone(),
            container: query.text("container").to_owned(),
            follow: query.flag("follow"),
            previous: query.flag("previous"),
            tail_lines: query.number("tailLines")?,
            timestamps: query.flag("timestamps"),
            since_seconds: query.number("sinceSeconds")?,
            since_time: since_time(query)?,
            limit_bytes: query.number("limitBytes")?,
        };
        let chunks = self.operations.logs(logs_request).await?;
        let chunks = chunks.then(|chunk| async move {
            if chunk.is_err() {
                // The connection is cut at an error. hyper sends what it has already got only when it has to wait.
                yield_now().await;
            }
            log_text(chunk)
        });
        Ok(response_of_type(
            StatusCode::OK,
            "text/plain",
            Body::from_stream(chunks),
        ))
    }

    /// Deletes the pod if its disruption budgets allow it.
    pub(super) async fn evict(&self, request: &ObjectRequest, body: &Bytes) -> Result<Response, RestError> {
        let eviction: Eviction = ParsedBody::parse(&request.headers, body)?.message()?;
        check_name(request, &eviction.metadata.unwrap_or_default().name)?;
        let mut options = eviction.delete_options.unwrap_or_default();
        if request.query.dry_run()? && options.dry_run.is_empty() {
            options.dry_run.push("All".into());
        }
        let key = request.target.key()?;
        let eviction = DeleteRequest { key, options };
        self.operations
            .evict(self.requester.request_id(&request.headers)?, &eviction)
            .await?;
        Ok(success_response(StatusCode::CREATED, None))
    }

    /// Assigns the pod to a node.
    pub(super) async fn bind(&self, request: &ObjectRequest, body: &Bytes) -> Result<Response, RestError> {
        let binding: Binding = ParsedBody::parse(&request.headers, body)?.message()?;
        let (metadata, node) = (
            binding.metadata.unwrap_or_default(),
            binding.target.unwrap_or_default(),
        );
        if !matches!(node.kind.as_str(), "" | "Node") || node.name.is_empty() {
            let message = "target: must name a Node, for example {\"kind\": \"Node\", \"name\": \"node-1\"}";
            return Err(Refusal::BadRequest(message.into()).into());
        }
        let mut target = request.target.clone();
        target.view = View::Stored(Kind::Pod);
        if target.name.is_empty() {
            target.name = metadata.name;
        }
        let (id, dry_run) = (
            self.requester.request_id(&request.headers)?,
            request.query.dry_run()?,
        );
        self.operations
            .bind(id, &target.key()?, &metadata.uid, &node.name, dry_run)
            .await?;
        Ok(success_response(StatusCode::CREATED, None))
    }
}

/// The text for a chunk of output. An error that the agent reports is the last line, as with the kubelet: the status of the response was sent long before.
/// So is the end of the right to read on. Other errors mean that output may be missing, so the client has to notice them.
fn log_text(chunk: Result<api::LogChunk, Status>) -> Result<Bytes, Status> {
    match chunk {
        Ok(chunk) => Ok(chunk.data),
        Err(status) if matches!(status.code(), Code::InvalidArgument | Code::PermissionDenied) => {
            Ok(format!("{}\n", status.message()).into())
        }
        Err(status) => Err(status),
    }
}

fn since_time(query: &Query) -> Result<Option<Time>, Refusal> {
    let text = query.text("sinceTime");
    if text.is_empty() {
        return Ok(None);
    }
    let time = text.parse().map_err(|_| {
        let message = format!("sinceTime: \"{text}\" is no time such as 2026-01-31T12:00:00Z");
        Refusal::BadRequest(message)
    })?;
    Ok(Some(time))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `kubectl logs` only said "unexpected EOF".
    #[test]
    fn an_error_of_the_agent_is_text_and_a_broken_connection_is_not() {
        let reported = Status::invalid_argument("Docker reports: disk");
        assert_eq!(log_text(Err(reported)).unwrap(), "Docker reports: disk\n");
        assert!(log_text(Err(Status::unavailable("the agent is gone"))).is_err());
    }
}
