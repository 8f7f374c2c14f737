//! Watches and output over WebSockets, as in Kubernetes.
//!
//! The web page needs them: browsers open only six connections to a server by HTTP/1.1, for all tabs together, and a watch takes one of
//! them as long as it lasts. This is a layer in front of all routes. So it also works for a request that is passed on to the leader,
//! to which servers speak HTTP/2.

use std::convert::Infallible;
use std::ops::ControlFlow;
use std::time::Duration;

use axum::extract::FromRequestParts;
use axum::extract::ws::{Message, WebSocket, WebSocketUpgrade};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bosun_core::refusal::Refusal;
use bytes::BytesMut;
use futures::{SinkExt, StreamExt};
use http::{Method, Request, Response, StatusCode, header};
use http_body_util::BodyExt;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tonic::body::Body;
use tower::ServiceExt;

use super::interceptor::{CallerRoutes, Interceptor, PendingResponse};
use super::protocol::Protocol;
use super::rest;
use crate::caller::CallerRequest;

/// How long a client may take to close its side. A connection that is closed with unread data could lose the last messages.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);

/// The subprotocols for output. A client that offers neither gets the first. Source: Kubernetes.
const BINARY: &str = "binary.k8s.io";
const BASE64: &str = "base64.binary.k8s.io";

/// Lets clients read answers without an end over a WebSocket.
#[derive(Clone)]
pub(crate) struct StreamsByWebSocket {
    /// Cancelled when the server stops.
    pub(crate) end: CancellationToken,
}

impl Interceptor for StreamsByWebSocket {
    fn intercept<S: CallerRoutes>(
        &self,
        routes: &S,
        request: CallerRequest,
    ) -> ControlFlow<PendingResponse, CallerRequest> {
        if !wants_web_socket(&request.request) {
            return ControlFlow::Continue(request);
        }
        ControlFlow::Break(Box::pin(answer(routes.clone(), request, self.end.clone())))
    }
}

/// Whether a request wants a watch or output over a WebSocket. Commands and ports of pods have protocols of their own.
fn wants_web_socket<B>(request: &Request<B>) -> bool {
    let upgrade = request.headers().get(header::UPGRADE);
    let is_web_socket = upgrade.is_some_and(|name| name.as_bytes().eq_ignore_ascii_case(b"websocket"));
    is_web_socket && request.method() == Method::GET && rest::is_stream(request.uri())
}

async fn answer(
    routes: impl CallerRoutes,
    request: CallerRequest,
    end: CancellationToken,
) -> Result<Response<Body>, Infallible> {
    let (mut head, body) = request.request.into_parts();
    let Ok(upgrade) = WebSocketUpgrade::from_request_parts(&mut head, &()).await else {
        let message = "the headers of this request open no WebSocket";
        return Ok(Protocol::Rest.refused(Refusal::BadRequest(message.into())));
    };
    // They are only about the connection to this server.
    for name in [
        header::CONNECTION,
        header::UPGRADE,
        header::SEC_WEBSOCKET_EXTENSIONS,
        header::SEC_WEBSOCKET_KEY,
        header::SEC_WEBSOCKET_PROTOCOL,
        header::SEC_WEBSOCKET_VERSION,
    ] {
        head.headers.remove(name);
    }
    let request = CallerRequest {
        request: Request::from_parts(head, body),
        ..request
    };
    let response = routes.oneshot(request).await?;
    // A refusal stays one. Browsers do not show it to their pages.
    if response.status() != StatusCode::OK {
        return Ok(response);
    }
    let content_type = response.headers().get(header::CONTENT_TYPE);
    let is_json = content_type.is_some_and(|name| name.as_bytes().starts_with(b"application/json"));
    let upgrade = if is_json {
        upgrade
    } else {
        upgrade.protocols([BINARY, BASE64])
    };
    let accepted = upgrade.on_upgrade(move |socket| async move {
        tokio::select! {
            () = transfer(response.into_body(), socket, is_json) => {}
            () = end.cancelled() => {}
        }
    });
    Ok(accepted.map(Body::new))
}

/// Sends the body of an answer until it ends or the client leaves. Each line of JSON is a message with text, as Kubernetes sends the events
/// of a watch. Everything else is binary, because output may be anything.
async fn transfer(body: Body, socket: WebSocket, is_json: bool) {
    let is_base64 = socket.protocol().is_some_and(|name| name == BASE64);
    let mut chunks = body.into_data_stream();
    let (mut to_client, mut from_client) = socket.split();
    let mut lines = BytesMut::new();
    loop {
        let chunk = tokio::select! {
            chunk = chunks.next() => chunk,
            // It has nothing to say, apart from its end.
            message = from_client.next() => match message {
                Some(Ok(Message::Close(_)) | Err(_)) | None => return,
                Some(Ok(_)) => continue,
            },
        };
        let chunk = match chunk {
            Some(Ok(chunk)) => chunk,
            // Without an orderly end, the client asks again.
            Some(Err(_)) => return,
            None => break,
        };
        let messages = if is_json {
            lines.extend_from_slice(&chunk);
            complete_lines(&mut lines)
        } else if is_base64 {
            vec![Message::text(STANDARD.encode(chunk))]
        } else {
            vec![Message::Binary(chunk)]
        };
        for message in messages {
            if to_client.feed(message).await.is_err() {
                return;
            }
        }
        if to_client.flush().await.is_err() {
            return;
        }
    }
    if to_client.send(Message::Close(None)).await.is_ok() {
        let remaining = async { while let Some(Ok(_)) = from_client.next().await {} };
        drop(timeout(CLOSE_TIMEOUT, remaining).await);
    }
}

/// Takes the complete lines out of a text.
fn complete_lines(text: &mut BytesMut) -> Vec<Message> {
    let mut messages = Vec::new();
    while let Some(end) = text.iter().position(|byte| *byte == b'\n') {
        let line = text.split_to(end + 1);
        messages.push(Message::Text(String::from_utf8_lossy(&line).into_owned().into()));
    }
    messages
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_has_no_end_is_read_over_a_web_socket() {
        let wants = |method: Method, path: &str, upgrade: &str| {
            let request = Request::builder().method(method).uri(path);
            wants_web_socket(&request.header("upgrade", upgrade).body(()).unwrap())
        };
        for (path, expected) in [
            ("/api/v1/pods?watch=1", true),
            ("/api/v1/pods", false),
            ("/api/v1/namespaces/a/pods/b/log?follow=1", true),
            ("/api/v1/namespaces/a/pods/b/exec", false),
            ("/version", false),
        ] {
            assert_eq!(wants(Method::GET, path, "websocket"), expected, "{path}");
            assert!(!wants(Method::POST, path, "websocket"), "{path}");
            assert!(!wants(Method::GET, path, "SPDY/3.1"), "{path}");
        }
    }

    #[test]
    fn a_line_is_a_message_wherever_it_was_divided() {
        let mut text = BytesMut::new();
        let mut found = Vec::new();
        for chunk in ["{\"a\":1}\n{\"b\"", ":2}", "\n{}\n{"] {
            text.extend_from_slice(chunk.as_bytes());
            found.extend(complete_lines(&mut text));
        }
        let expected = ["{\"a\":1}\n", "{\"b\":2}\n", "{}\n"].map(|line| Message::Text(line.into()));
        assert_eq!(found, expected);
        assert_eq!(&text[..], b"{");
    }
}
