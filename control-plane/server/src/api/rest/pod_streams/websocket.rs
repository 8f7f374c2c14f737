//! The WebSocket of a stream: agrees on a subprotocol, and closes in an orderly way.

use std::pin::Pin;
use std::time::Duration;

use axum::extract::FromRequestParts;
use axum::extract::ws::{CloseFrame, Message, WebSocketUpgrade, close_code};
use axum::response::Response;
use bosun_core::refusal::Refusal;
use futures::stream::BoxStream;
use futures::{Sink, SinkExt, StreamExt};
use http::StatusCode;
use http::request::Parts;
use tokio::time::timeout;

use super::channels::ChannelProtocol;
use super::{MESSAGE_BYTES_MAX, StreamRequest, exec, port_forward, stream_client};
use crate::api::pod_streams::StreamKind;
use crate::api::rest::Rest;
use crate::api::rest::responses::RestError;

/// How long a client may take to close its side. A connection that is closed with unread data could lose the last
/// messages.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);

/// Messages to a client, over a WebSocket or an equivalent.
pub(super) type ToClient = Pin<Box<dyn Sink<Message, Error = axum::Error> + Send>>;
/// Messages from a client.
pub(super) type FromClient = BoxStream<'static, Result<Message, axum::Error>>;

impl Rest {
    /// Answers a request for a stream over a WebSocket.
    pub(super) async fn upgrade_to_websocket(
        &self,
        request: StreamRequest,
        mut head: Parts,
    ) -> Result<Response, RestError> {
        let upgrade = WebSocketUpgrade::from_request_parts(&mut head, &()).await;
        let upgrade = upgrade.map_err(|_| RestError::Http {
            code: StatusCode::BAD_REQUEST,
            reason: "BadRequest",
            message: "this needs a WebSocket or SPDY".into(),
        })?;
        let supported: &[ChannelProtocol] = match request.kind {
            StreamKind::Exec | StreamKind::Attach => &ChannelProtocol::FOR_EXEC,
            StreamKind::PortForward => &ChannelProtocol::FOR_PORTS,
        };
        let upgrade = upgrade
            .max_message_size(MESSAGE_BYTES_MAX)
            .max_frame_size(MESSAGE_BYTES_MAX)
            .protocols(supported.iter().map(|protocol| protocol.name()));
        let selected = supported.iter().find(|protocol| {
            upgrade
                .selected_protocol()
                .is_some_and(|selected| selected == protocol.name())
        });
        let offers_none = !head.headers.contains_key(http::header::SEC_WEBSOCKET_PROTOCOL);
        let Some(protocol) = selected
            .copied()
            .or(offers_none.then_some(ChannelProtocol::FIRST))
        else {
            let names: Vec<_> = supported.iter().map(|protocol| protocol.name()).collect();
            let message = format!("Sec-WebSocket-Protocol: must offer one of {}", names.join(", "));
            return Err(Refusal::BadRequest(message).into());
        };
        let rest = self.clone();
        Ok(upgrade.on_upgrade(move |socket| async move {
            let client = rest.stream_client.clone();
            let (to_client, from_client) = socket.split();
            let (to_client, from_client): (ToClient, FromClient) = (Box::pin(to_client), from_client.boxed());
            let transfer = async {
                match request.kind {
                    StreamKind::Exec | StreamKind::Attach => {
                        let (kind, stdio) = (request.kind, request.stdio);
                        let (input, messages) = stream_client::input_channel(request.into_first_start());
                        let output = stream_client::open(client, kind, messages).await;
                        exec::transfer(kind, input, output, stdio, protocol, to_client, from_client).await;
                    }
                    StreamKind::PortForward => {
                        port_forward::transfer(&client, request.starts, protocol, to_client, from_client)
                            .await;
                    }
                }
            };
            tokio::select! {
                () = transfer => {}
                () = rest.end.cancelled() => {}
            }
        }))
    }
}

/// Closes a WebSocket and waits until the client has received everything.
pub(super) async fn close(mut to_client: ToClient, mut from_client: FromClient) {
    let close = CloseFrame {
        code: close_code::NORMAL,
        reason: Default::default(),
    };
    if to_client.send(Message::Close(Some(close))).await.is_ok() {
        let remaining = async { while let Some(Ok(_)) = from_client.next().await {} };
        drop(timeout(CLOSE_TIMEOUT, remaining).await);
    }
}
