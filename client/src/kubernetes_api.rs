//! The requests of the Kubernetes API that have no gRPC call of their own. They go over the same connection.

use crate::client::{Client, unexpected};
use crate::endpoint::MESSAGE_BYTES_MAX;
use crate::error::ApiError;
use crate::retry::RetrySafety;
use bosun_proto::meta_v1;
use bytes::Bytes;
use http::Method;
use http_body_util::{BodyExt as _, Full, Limited};
use prost::Message as _;
use serde_json::{Value, json};
use std::time::Duration;
use tonic::body::Body;
use tonic::{Code, Response, Status};
use tower::ServiceExt as _;

impl Client {
    /// The JSON document at a path such as `/apis/metrics.k8s.io/v1beta1/nodes`.
    pub async fn document(&self, path: &str) -> Result<Value, ApiError> {
        self.exchange(Method::GET, path, Bytes::new()).await
    }

    /// A new token of a ServiceAccount, for [`Client::with_token`].
    pub async fn create_token(
        &self,
        namespace: &str,
        account: &str,
        valid_for: Duration,
    ) -> Result<String, ApiError> {
        let path = format!("/api/v1/namespaces/{namespace}/serviceaccounts/{account}/token");
        let request = json!({"spec": {"expirationSeconds": valid_for.as_secs()}});
        let answer = self
            .exchange(Method::POST, &path, request.to_string().into())
            .await?;
        let token = answer["status"]["token"].as_str().map(str::to_owned);
        token.ok_or_else(|| unexpected("an answer without a token"))
    }

    /// Sends a request that may be repeated.
    async fn exchange(&self, method: Method, path: &str, content: Bytes) -> Result<Value, ApiError> {
        let text = self
            .call(RetrySafety::Safe, || {
                let request = http::Request::builder().method(&method).uri(path);
                let (channel, request) = (
                    self.channel(),
                    request.body(Body::new(Full::new(content.clone()))),
                );
                async move {
                    let request = request.map_err(|error| Status::invalid_argument(error.to_string()))?;
                    let response = channel.oneshot(request).await;
                    let response = response.map_err(|error| Status::from_error(Box::new(error)))?;
                    let status = response.status();
                    let content = Limited::new(response.into_body(), MESSAGE_BYTES_MAX)
                        .collect()
                        .await
                        .map_err(Status::from_error)?
                        .to_bytes();
                    if status.is_success() {
                        Ok(Response::new(content))
                    } else {
                        Err(refusal(status.as_u16(), &content))
                    }
                }
            })
            .await?;
        serde_json::from_slice(&text).map_err(|_| unexpected("a document that is not JSON"))
    }
}

/// The refusal in the form of gRPC, which [`ApiError::from_status`] reads.
fn refusal(code: u16, content: &Bytes) -> Status {
    let told: Value = serde_json::from_slice(content).unwrap_or_default();
    let message = told["message"].as_str().map_or_else(
        || format!("the server has answered with the HTTP status {code}"),
        str::to_owned,
    );
    let status = meta_v1::Status {
        reason: told["reason"].as_str().unwrap_or_default().to_owned(),
        message: message.clone(),
        code: code.into(),
        ..meta_v1::Status::default()
    };
    Status::with_details(Code::Unknown, message, status.encode_to_vec().into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refusal_keeps_its_reason() {
        let content =
            br#"{"kind": "Status", "reason": "NotFound", "message": "no measurement yet", "code": 404}"#;
        let error = ApiError::from_status(&refusal(404, &Bytes::from_static(content)), &[]);
        assert!(
            error.is_not_found() && error.to_string() == "no measurement yet",
            "{error:?}"
        );
        let other = ApiError::from_status(&refusal(502, &Bytes::from_static(b"<html>")), &[]);
        assert!(other.to_string().contains("502"), "{other}");
    }
}
