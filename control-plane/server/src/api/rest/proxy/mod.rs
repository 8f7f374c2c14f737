//! `/proxy` of pods and Services: passes one HTTP request on to a pod, through the agent of its node. The server connects to no
//! address itself, so neither a status nor an EndpointSlice can lead it elsewhere.

mod destination;
mod headers;
mod links;
#[cfg(test)]
mod tests;

use std::fmt::Display;
use std::time::Duration;

use axum::body::Body;
use axum::response::{IntoResponse, Response};
use bosun_core::refusal::Refusal;
use bosun_identity::connect_unverified;
use futures::{StreamExt, TryStreamExt};
use http::request::Parts;
use http::{Method, Request, StatusCode, header};
use http_body_util::BodyExt;
use hyper::body::Incoming;
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use serde_json::json;
use tokio::time::sleep;

use super::Rest;
use super::responses::RestError;
use crate::api::authorization::Revocation;
use crate::replica::Freshness;
use destination::Destination;
pub(super) use destination::ProxyPath;
use headers::ProxiedUrl;
use links::LinkRewriter;

/// How long a pod may take to begin its response.
const RESPONSE_TIMEOUT: Duration = Duration::from_mins(5);

impl Rest {
    /// Passes a request on, and returns the pod's response.
    pub(super) async fn proxy(
        &self,
        wanted: &ProxyPath,
        head: Parts,
        body: Body,
    ) -> Result<Response, RestError> {
        if head.headers.contains_key(header::UPGRADE) || head.method == Method::CONNECT {
            return Err(Refusal::BadRequest(
                "/proxy passes on no WebSockets or tunnels: use port-forward".into(),
            )
            .into());
        }
        let random = self.host.entropy.next_u64();
        let snapshot = self.operations.snapshot(Freshness::MostRecent).await?;
        let destination = wanted.destination(&snapshot, random)?;
        drop(snapshot);
        let path = head
            .uri
            .path()
            .strip_prefix(wanted.prefix.as_str())
            .unwrap_or_default();
        let query = head
            .uri
            .query()
            .map(|query| format!("?{query}"))
            .unwrap_or_default();
        if path.is_empty() && matches!(head.method, Method::GET | Method::HEAD) {
            // Relative links need the slash.
            let location = format!("{}/{query}", wanted.prefix);
            return Ok((StatusCode::MOVED_PERMANENTLY, [(header::LOCATION, location)]).into_response());
        }
        let kind = format!("{}ProxyOptions", destination.named.kind.info().kind);
        let options = json!({"apiVersion": "v1", "kind": kind, "path": path});
        self.operations
            .review_connect(&destination.named, "proxy", options)
            .await?;
        let mut request = Request::builder()
            .method(head.method.clone())
            .uri(format!("/{}{query}", path.strip_prefix('/').unwrap_or_default()))
            .header(header::HOST, &destination.host)
            .header("x-forwarded-uri", head.uri.path())
            .body(body)
            .map_err(|error| bad_gateway(&destination, &error))?;
        request.headers_mut().extend(headers::for_pod(&head.headers));
        let mut revocation = self.operations.authorization().revocation();
        let response = tokio::select! {
            response = self.send_to_pod(&destination, request) => response?,
            refusal = revocation.ended() => return Err(refusal.into()),
            () = sleep(RESPONSE_TIMEOUT) => {
                return Err(bad_gateway(&destination, &format!("no response within {} s", RESPONSE_TIMEOUT.as_secs())));
            }
        };
        let url = ProxiedUrl {
            prefix: &wanted.prefix,
            host: &destination.host,
            path,
        };
        client_response(response, url, revocation).map_err(|problem| bad_gateway(&destination, &problem))
    }

    async fn send_to_pod(
        &self,
        to: &Destination,
        request: Request<Body>,
    ) -> Result<Response<Incoming>, RestError> {
        let connected = self
            .operations
            .connect_to_pod(&to.named.namespace, &to.pod, to.port)
            .await;
        let mut connection =
            connected.map_err(|refusal| Refusal::Unavailable(format!("cannot reach {to}: {refusal}")))?;
        if to.uses_tls {
            // The agent has found the pod, so its certificate has nothing to prove.
            connection = connect_unverified(connection, "")
                .await
                .map_err(|error| bad_gateway(to, &error))?;
        }
        let (mut sender, transfer) = http1::handshake(TokioIo::new(connection))
            .await
            .map_err(|error| bad_gateway(to, &error))?;
        // It ends when the response is read or dropped, and reports errors there.
        bosun_host::spawn(transfer);
        sender
            .send_request(request)
            .await
            .map_err(|error| bad_gateway(to, &error))
    }
}

/// The pod's response as the client gets it, until the client's authorization is revoked.
fn client_response(
    response: Response<Incoming>,
    url: ProxiedUrl<'_>,
    revocation: Revocation,
) -> Result<Response, String> {
    let mut headers = headers::for_client(response.status(), response.headers(), url)?;
    let status = response.status();
    let chunks = response.into_body().into_data_stream();
    let mut chunks = chunks
        .map_err(|error| tonic::Status::unavailable(error.to_string()))
        .boxed();
    if headers::is_plain_html(&headers) {
        headers.remove(header::CONTENT_LENGTH);
        let mut links = LinkRewriter::new(url.prefix);
        chunks = chunks.map_ok(move |chunk| links.rewrite(&chunk)).boxed();
    }
    Ok((status, headers, Body::from_stream(revocation.limit(chunks))).into_response())
}

fn bad_gateway(destination: &Destination, problem: &dyn Display) -> RestError {
    RestError::Http {
        code: StatusCode::BAD_GATEWAY,
        reason: "BadGateway",
        message: format!("the request to {destination} failed: {problem}"),
    }
}
