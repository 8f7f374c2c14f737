//! A SPDY connection to a client: reads and sends frames.

use std::collections::BTreeMap;

use bosun_proto::spdy::{self, Frame, Reader};
use bytes::{Bytes, BytesMut};
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use futures::{FutureExt, Sink, Stream, StreamExt, sink, stream};
use hyper::upgrade::Upgraded;
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;

/// Frames that may wait to be sent to the client.
const FRAMES_WAITING_MAX: usize = 4;
/// How much is read from a connection at once.
const READ_BYTES: usize = 32 << 10;

/// Both directions of a connection.
pub(super) struct SpdyConnection {
    pub(super) reader: FrameReader,
    pub(super) sender: FrameSender,
    /// Does the sending while it is polled. Ends when the client disconnects.
    pub(super) send_queued: BoxFuture<'static, ()>,
}

/// Sends frames to the client. Cheap to clone.
#[derive(Clone)]
pub(super) struct FrameSender(mpsc::Sender<Bytes>);

/// The client has disconnected.
#[derive(Clone, Copy, Debug)]
pub(super) struct Disconnected;

/// Reads the client's frames, and answers its pings.
pub(super) struct FrameReader {
    incoming: BoxStream<'static, Bytes>,
    bytes: BytesMut,
    headers: Reader,
    sender: FrameSender,
    has_accepted: bool,
}

impl SpdyConnection {
    /// A connection over anything that transports bytes.
    pub(super) fn new(
        incoming: impl Stream<Item = Bytes> + Send + 'static,
        outgoing: impl Sink<Bytes, Error = ()> + Send + 'static,
    ) -> Self {
        let (sender, receiver) = mpsc::channel(FRAMES_WAITING_MAX);
        let sender = FrameSender(sender);
        Self {
            reader: FrameReader {
                incoming: incoming.boxed(),
                bytes: BytesMut::new(),
                headers: Reader::new(),
                sender: sender.clone(),
                has_accepted: false,
            },
            sender,
            send_queued: ReceiverStream::new(receiver)
                .map(Ok)
                .forward(outgoing)
                .map(drop)
                .boxed(),
        }
    }

    /// The same over a connection that was upgraded from HTTP.
    pub(super) fn over(connection: Upgraded) -> Self {
        let (reading, writing) = tokio::io::split(TokioIo::new(connection));
        let incoming = stream::unfold(reading, async |mut reading| {
            let mut bytes = BytesMut::with_capacity(READ_BYTES);
            let read = reading.read_buf(&mut bytes).await.ok()?;
            (read > 0).then(|| (bytes.freeze(), reading))
        });
        let outgoing = sink::unfold(writing, async |mut writing, bytes: Bytes| {
            writing.write_all(&bytes).await.map_err(drop)?;
            writing.flush().await.map_err(drop)?;
            Ok(writing)
        });
        Self::new(incoming, outgoing)
    }
}

impl FrameSender {
    /// Queues a frame. Waits while the queue is full.
    pub(super) async fn send(&self, frame: Bytes) -> Result<(), Disconnected> {
        self.0.send(frame).await.map_err(|_| Disconnected)
    }
}

impl FrameReader {
    /// The next frame; `None` when the client has disconnected or sent something invalid.
    pub(super) async fn next(&mut self) -> Option<Frame> {
        loop {
            match spdy::read(&mut self.bytes, &mut self.headers).ok()? {
                Some(Frame::Ping(number)) => {
                    // If the client has disconnected, there may still be frames after the ping.
                    self.sender.send(spdy::ping(number)).await.ok();
                }
                // Only clients open streams.
                Some(Frame::Accepted(_) | Frame::Other) => {}
                Some(frame) => return Some(frame),
                None => {
                    let more = self.incoming.next().await?;
                    self.bytes.extend_from_slice(&more);
                }
            }
        }
    }

    /// Accepts a stream of the client. Before that, the client sends nothing on it.
    pub(super) async fn accept(&mut self, stream: u32) -> Result<(), Disconnected> {
        let is_first = !std::mem::replace(&mut self.has_accepted, true);
        self.sender.send(spdy::taken(stream, is_first)).await
    }
}

/// A header of a stream; empty when it is absent.
pub(super) fn header<'h>(headers: &'h BTreeMap<String, String>, name: &str) -> &'h str {
    headers.get(name).map_or("", String::as_str)
}

#[cfg(test)]
mod tests {
    use futures::SinkExt;

    use super::*;

    #[tokio::test]
    async fn data_after_a_ping_is_read_when_the_client_has_disconnected() {
        let sent = stream::iter([spdy::ping(1), spdy::data(1, b"x", true)]);
        let outgoing = sink::drain::<Bytes>().sink_map_err(drop);
        // Nothing can be sent any more, because `send_queued` is dropped.
        let SpdyConnection { mut reader, .. } = SpdyConnection::new(sent, outgoing);
        let expected = Frame::Data {
            stream: 1,
            data: Bytes::from_static(b"x"),
            is_last: true,
        };
        assert_eq!(reader.next().await, Some(expected));
        assert_eq!(reader.next().await, None);
    }
}
