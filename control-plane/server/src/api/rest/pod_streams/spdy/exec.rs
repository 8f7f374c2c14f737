//! Commands and containers over SPDY. Each channel of Kubernetes is a stream of its own. From there on, the messages
//! are the same as with a WebSocket.

use std::collections::BTreeMap;
use std::io;

use axum::extract::ws::Message;
use bosun_proto::spdy::{Frame, data};
use bytes::Bytes;
use futures::{StreamExt, sink, stream};
use tokio::time::timeout;

use super::OPEN_TIMEOUT;
use super::connection::{FrameReader, FrameSender, header};
use crate::api::rest::pod_streams::channels::ChannelProtocol;
use crate::api::rest::pod_streams::exec::{self, RESIZE, STATUS, STDERR, STDIN, STDOUT};
use crate::api::rest::pod_streams::stream_client::{self, StreamClient};
use crate::api::rest::pod_streams::websocket::{FromClient, ToClient};
use crate::api::rest::pod_streams::{RequestedStdio, StreamRequest};

/// The number of the SPDY stream for each channel.
type ChannelStreams = BTreeMap<u8, u32>;

/// Transfers data between a client and a command or container.
pub(super) async fn transfer(
    client: StreamClient,
    request: StreamRequest,
    mut reader: FrameReader,
    sender: FrameSender,
) {
    let (kind, stdio) = (request.kind, request.stdio);
    let start = request.into_first_start();
    let expected = expected_channels(start.stdin, start.tty, stdio);
    let opened = timeout(OPEN_TIMEOUT, open_channels(&expected, &mut reader)).await;
    let Ok(Some((streams, early))) = opened else {
        return;
    };
    let (input, messages) = stream_client::input_channel(start);
    let output = stream_client::open(client, kind, messages).await;
    let from_client = from_client(streams.clone(), early, reader);
    let to_client = to_client(streams, sender);
    let [protocol, ..] = ChannelProtocol::FOR_EXEC;
    exec::transfer(kind, input, output, stdio, protocol, to_client, from_client).await;
}

/// The channels that a client will open. Source: client-go, whose order and conditions these are.
fn expected_channels(stdin: bool, tty: bool, stdio: RequestedStdio) -> Vec<u8> {
    let channels = [
        (STATUS, true),
        (STDIN, stdin),
        (STDOUT, stdio.stdout),
        (STDERR, stdio.stderr && !tty),
        (RESIZE, tty),
    ];
    let expected = channels.into_iter().filter(|(_, is_expected)| *is_expected);
    expected.map(|(channel, _)| channel).collect()
}

/// Waits until the client has opened all channels. Also returns the other frames that arrived until then.
async fn open_channels(expected: &[u8], reader: &mut FrameReader) -> Option<(ChannelStreams, Vec<Frame>)> {
    let (mut streams, mut early) = (ChannelStreams::new(), Vec::new());
    while !expected.iter().all(|channel| streams.contains_key(channel)) {
        match reader.next().await? {
            Frame::Open { stream, headers } => {
                let channel = match header(&headers, "streamtype") {
                    "error" => STATUS,
                    "stdin" => STDIN,
                    "stdout" => STDOUT,
                    "stderr" => STDERR,
                    "resize" => RESIZE,
                    _ => return None,
                };
                streams.insert(channel, stream);
                reader.accept(stream).await.ok()?;
            }
            other => early.push(other),
        }
    }
    Some((streams, early))
}

fn to_client(streams: ChannelStreams, sender: FrameSender) -> ToClient {
    Box::pin(sink::unfold(sender, move |sender: FrameSender, message| {
        let frames = frames_of(&streams, &message);
        async move {
            for frame in frames {
                let sent = sender.send(frame).await;
                sent.map_err(|_| axum::Error::new(io::Error::from(io::ErrorKind::BrokenPipe)))?;
            }
            Ok(sender)
        }
    }))
}

/// A message on a channel as frames. Closing the WebSocket corresponds to the end of all streams.
fn frames_of(streams: &ChannelStreams, message: &Message) -> Vec<Bytes> {
    match message {
        Message::Binary(message) => {
            let stream = message.first().and_then(|channel| streams.get(channel));
            stream
                .map(|stream| data(*stream, &message[1..], false))
                .into_iter()
                .collect()
        }
        Message::Close(_) => streams.values().map(|stream| data(*stream, b"", true)).collect(),
        Message::Text(_) | Message::Ping(_) | Message::Pong(_) => Vec::new(),
    }
}

fn from_client(streams: ChannelStreams, early: Vec<Frame>, reader: FrameReader) -> FromClient {
    let later = stream::unfold(reader, async |mut reader| Some((reader.next().await?, reader)));
    let all = stream::iter(early).chain(later);
    all.flat_map(move |frame| stream::iter(messages_of(&streams, frame).into_iter().map(Ok)))
        .boxed()
}

/// A frame as messages on channels.
fn messages_of(streams: &ChannelStreams, frame: Frame) -> Vec<Message> {
    let Frame::Data {
        stream,
        data,
        is_last,
    } = frame
    else {
        return Vec::new();
    };
    let Some((channel, _)) = streams.iter().find(|(_, known)| **known == stream) else {
        return Vec::new();
    };
    let mut messages = Vec::new();
    if !data.is_empty() {
        messages.push(Message::binary([&[*channel], &*data].concat()));
    }
    if is_last {
        messages.push(ChannelProtocol::end(*channel));
    }
    messages
}
