//! Streams for clients that speak SPDY: kubectl up to 1.29 for everything, and every kubectl for ports, from 1.31 on
//! within a WebSocket. No other program uses SPDY any more, so this implements only what kubectl needs: streams,
//! without flow control.

mod connection;
mod exec;
mod port_forward;

use std::time::Duration;

use axum::body::Body;
use axum::extract::FromRequestParts;
use axum::extract::ws::{Message, WebSocketUpgrade};
use axum::response::Response;
use bosun_core::refusal::Refusal;
use bosun_proto::spdy::{NAME as SPDY, VERSIONS};
use futures::{SinkExt, StreamExt};
use http::request::Parts;
use http::{HeaderMap, HeaderValue, StatusCode, header};
use hyper::upgrade::OnUpgrade;

use super::{MESSAGE_BYTES_MAX, StreamRequest};
use crate::api::pod_streams::StreamKind;
use crate::api::rest::Rest;
use crate::api::rest::responses::RestError;
use connection::SpdyConnection;

/// The WebSocket subprotocol that transports SPDY. Clients use it for ports only.
const SPDY_OVER_WEBSOCKET: &str = "SPDY/3.1+portforward.k8s.io";
/// How long a client may take to open the streams that it has announced. Source: Kubernetes.
const OPEN_TIMEOUT: Duration = Duration::from_secs(30);

/// Whether a request asks for SPDY, with or without a WebSocket.
pub(super) fn is_requested(headers: &HeaderMap) -> bool {
    has_value(headers, header::UPGRADE.as_str(), SPDY)
        || has_value(
            headers,
            header::SEC_WEBSOCKET_PROTOCOL.as_str(),
            SPDY_OVER_WEBSOCKET,
        )
}

/// Whether a header has this among its comma-separated values.
fn has_value(headers: &HeaderMap, name: &str, wanted: &str) -> bool {
    let lines = headers.get_all(name).iter();
    let values = lines.filter_map(|line| line.to_str().ok());
    values
        .flat_map(|line| line.split(','))
        .any(|value| value.trim().eq_ignore_ascii_case(wanted))
}

/// The version of the protocol over SPDY.
fn version(kind: StreamKind) -> &'static str {
    match kind {
        StreamKind::Exec | StreamKind::Attach => "v4.channel.k8s.io",
        StreamKind::PortForward => "portforward.k8s.io",
    }
}

impl Rest {
    /// Answers a request for a stream over SPDY.
    pub(super) async fn upgrade_to_spdy(
        &self,
        request: StreamRequest,
        mut head: Parts,
    ) -> Result<Response, RestError> {
        if has_value(&head.headers, header::UPGRADE.as_str(), SPDY) {
            return self.upgrade_to_plain_spdy(request, &mut head);
        }
        let upgrade = WebSocketUpgrade::from_request_parts(&mut head, &()).await;
        let upgrade = upgrade.map_err(|error| Refusal::BadRequest(error.to_string()))?;
        let upgrade = upgrade
            .max_message_size(MESSAGE_BYTES_MAX)
            .max_frame_size(MESSAGE_BYTES_MAX)
            .protocols([SPDY_OVER_WEBSOCKET]);
        let rest = self.clone();
        Ok(upgrade.on_upgrade(move |socket| async move {
            let (to_client, from_client) = socket.split();
            let bytes = from_client.take_while(|message| std::future::ready(message.is_ok()));
            let bytes = bytes.filter_map(async |message| match message {
                Ok(Message::Binary(bytes)) => Some(bytes),
                _ => None,
            });
            let to_client = to_client.with(async |bytes| Ok::<_, axum::Error>(Message::Binary(bytes)));
            let connection = SpdyConnection::new(bytes, to_client.sink_map_err(drop));
            rest.transfer_over_spdy(request, connection).await;
        }))
    }

    /// Without a WebSocket.
    fn upgrade_to_plain_spdy(&self, request: StreamRequest, head: &mut Parts) -> Result<Response, RestError> {
        let version = version(request.kind);
        if !has_value(&head.headers, VERSIONS, version) {
            let message = format!("{VERSIONS}: must offer {version}");
            return Err(Refusal::BadRequest(message).into());
        }
        let Some(upgrade) = head.extensions.remove::<OnUpgrade>() else {
            return Err(Refusal::BadRequest("SPDY needs a connection of HTTP/1.1".into()).into());
        };
        let rest = self.clone();
        bosun_host::spawn(async move {
            match upgrade.await {
                Ok(connection) => {
                    rest.transfer_over_spdy(request, SpdyConnection::over(connection))
                        .await;
                }
                Err(error) => tracing::debug!(%error, "a client disconnected before its stream was opened"),
            }
        });
        let mut response = Response::new(Body::empty());
        *response.status_mut() = StatusCode::SWITCHING_PROTOCOLS;
        let headers = response.headers_mut();
        headers.insert(header::CONNECTION, HeaderValue::from_static("Upgrade"));
        headers.insert(header::UPGRADE, HeaderValue::from_static(SPDY));
        headers.insert(VERSIONS, HeaderValue::from_static(version));
        Ok(response)
    }

    async fn transfer_over_spdy(&self, request: StreamRequest, connection: SpdyConnection) {
        let SpdyConnection {
            reader,
            sender,
            send_queued,
        } = connection;
        let transfer = async {
            match request.kind {
                StreamKind::Exec | StreamKind::Attach => {
                    exec::transfer(self.stream_client.clone(), request, reader, sender).await;
                }
                StreamKind::PortForward => {
                    let pod = request.into_first_start();
                    port_forward::transfer(&self.stream_client, &pod, reader, sender).await;
                }
            }
        };
        // After the client has disconnected, there may still be frames from it to read.
        let send_queued = async {
            send_queued.await;
            std::future::pending::<()>().await;
        };
        tokio::select! {
            () = transfer => {}
            () = send_queued => {}
            () = self.end.cancelled() => {}
        }
    }
}
