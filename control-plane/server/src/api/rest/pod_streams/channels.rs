//! The channels of Kubernetes: several streams over one WebSocket. Each message begins with the number of its channel.

use axum::extract::ws::Message;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bosun_proto::meta_v1::Status;
use bytes::{BufMut, Bytes, BytesMut};

use crate::api::rest::responses::status_document;

/// In version 5, a message on this channel closes the channel whose number it contains.
const CLOSE: u8 = 255;

/// One of the WebSocket subprotocols.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ChannelProtocol {
    name: &'static str,
    /// Messages are base64 text, with a digit in front.
    base64: bool,
    /// A client can close a single channel.
    closes: bool,
    /// The final message is a Status, also after success. Without it, the final message is plain text, and only sent
    /// after a failure.
    has_status: bool,
}

/// What a client sends.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum ChannelMessage {
    /// Data on a channel.
    Data(u8, Bytes),
    /// The end of a channel.
    End(u8),
}

impl ChannelProtocol {
    /// Those for commands and containers, preferred ones first.
    pub(super) const FOR_EXEC: [Self; 5] = [
        Self {
            name: "v5.channel.k8s.io",
            closes: true,
            ..Self::V4
        },
        Self::V4,
        Self::V4_BASE64,
        Self::FIRST,
        Self {
            name: "base64.channel.k8s.io",
            has_status: false,
            ..Self::V4_BASE64
        },
    ];
    /// Those for ports, preferred ones first.
    pub(super) const FOR_PORTS: [Self; 2] = [Self::V4, Self::V4_BASE64];
    /// The first version, which a client also gets if it offers none. Source: Kubernetes.
    pub(super) const FIRST: Self = Self {
        name: "channel.k8s.io",
        has_status: false,
        ..Self::V4
    };
    const V4: Self = Self {
        name: "v4.channel.k8s.io",
        base64: false,
        closes: false,
        has_status: true,
    };
    const V4_BASE64: Self = Self {
        name: "v4.base64.channel.k8s.io",
        base64: true,
        ..Self::V4
    };

    /// Its name in `Sec-WebSocket-Protocol`.
    pub(super) fn name(self) -> &'static str {
        self.name
    }

    /// A message to the client.
    pub(super) fn encode(self, channel: u8, data: &[u8]) -> Message {
        if self.base64 {
            let text = format!("{channel}{}", STANDARD.encode(data));
            return Message::text(text);
        }
        let mut message = BytesMut::with_capacity(data.len() + 1);
        message.put_u8(channel);
        message.put_slice(data);
        Message::binary(message.freeze())
    }

    /// The text of the final message on the status channel, if there is one.
    pub(super) fn final_message(self, status: Status) -> Option<String> {
        if self.has_status {
            return Some(status_document(status).to_string());
        }
        (status.status != "Success").then_some(status.message)
    }

    /// How a client closes a channel in version 5.
    pub(super) fn end(channel: u8) -> Message {
        Message::binary(vec![CLOSE, channel])
    }

    /// Decodes a message of the client. `None` if it is malformed or belongs to no channel.
    pub(super) fn decode(self, message: Message) -> Option<ChannelMessage> {
        let mut data = match message {
            Message::Binary(data) => data,
            // Some clients send text where they can, whatever was negotiated.
            Message::Text(text) => text.into(),
            Message::Ping(_) | Message::Pong(_) | Message::Close(_) => return None,
        };
        if data.is_empty() {
            return None;
        }
        let channel = data.split_to(1)[0];
        if self.base64 {
            let data = STANDARD.decode(&data).ok()?;
            return Some(ChannelMessage::Data(channel.checked_sub(b'0')?, data.into()));
        }
        match (channel, data.first()) {
            (CLOSE, Some(ended)) if self.closes => Some(ChannelMessage::End(*ended)),
            _ => Some(ChannelMessage::Data(channel, data)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_begin_with_the_number_of_their_channel() {
        let [v5, v4, base64, v1, _] = ChannelProtocol::FOR_EXEC;
        assert_eq!(v5.encode(1, b"ab"), Message::binary(&b"\x01ab"[..]));
        assert_eq!(base64.encode(1, b"ab"), Message::text("1YWI="));
        let status = |status: &str| Status {
            status: status.into(),
            message: "because".into(),
            ..Status::default()
        };
        assert_eq!(v1.final_message(status("Success")), None);
        assert_eq!(v1.final_message(status("Failure")).as_deref(), Some("because"));
        assert!(
            v4.final_message(status("Success"))
                .is_some_and(|text| text.contains("Success"))
        );
        let data =
            |channel, data: &'static [u8]| Some(ChannelMessage::Data(channel, Bytes::from_static(data)));
        for (protocol, message, expected) in [
            (v5, Message::binary(&b"\x00ab"[..]), data(0, b"ab")),
            (v5, Message::text("\u{0}ab"), data(0, b"ab")),
            (
                v5,
                Message::binary(&b"\xff\x00"[..]),
                Some(ChannelMessage::End(0)),
            ),
            (v4, Message::binary(&b"\xff\x00"[..]), data(255, b"\x00")),
            (v4, Message::binary(&b"\x04"[..]), data(4, b"")),
            (v4, Message::binary(&b""[..]), None),
            (base64, Message::text("0YWI="), data(0, b"ab")),
            (base64, Message::text("0*"), None),
            (base64, Message::text("\u{1}YWI="), None),
            (v5, Message::Ping(Bytes::new()), None),
        ] {
            assert_eq!(protocol.decode(message.clone()), expected, "{message:?}");
        }
    }
}
