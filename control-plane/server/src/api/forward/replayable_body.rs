//! The body of a request that may have to be sent more than once.

use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};

use bytes::{Bytes, BytesMut};
use futures::{StreamExt, stream};
use http_body::{Body as _, Frame};
use http_body_util::{BodyExt, BodyStream, Full, StreamBody};
use tonic::Status;
use tonic::body::Body;

use crate::api::CONTENT_WAIT_MAX;

/// A larger body is streamed, and so cannot be sent again. An object may have one MiB.
const KEPT_BYTES_MAX: usize = 2 << 20;

/// The body of a request.
pub(super) enum ReplayableBody {
    /// The whole body, which can be sent as often as needed.
    Buffered(Bytes),
    /// A body that can be sent once; `None` afterwards.
    Streaming(Option<Body>),
}

impl ReplayableBody {
    /// Reads the whole body, unless it is too large. Fails if the client does, or is too slow.
    pub(super) async fn keep(body: Body) -> Result<Self, Status> {
        let read = tokio::time::timeout(CONTENT_WAIT_MAX, Self::read(body)).await;
        read.unwrap_or_else(|_| {
            let seconds = CONTENT_WAIT_MAX.as_secs();
            Err(Status::deadline_exceeded(format!(
                "its body has not arrived within {seconds} s"
            )))
        })
    }

    async fn read(mut body: Body) -> Result<Self, Status> {
        let mut parts: Vec<Bytes> = Vec::new();
        let mut size = 0;
        while let Some(frame) = body.frame().await {
            // Trailers of a request have no meaning in gRPC.
            let Ok(data) = frame?.into_data() else { continue };
            size += data.len();
            parts.push(data);
            if size > KEPT_BYTES_MAX {
                let read = stream::iter(parts).map(|part| Ok(Frame::data(part)));
                let whole = StreamBody::new(read.chain(BodyStream::new(body)));
                return Ok(Self::Streaming(Some(Body::new(whole))));
            }
        }
        if let [only] = parts.as_slice() {
            return Ok(Self::Buffered(only.clone()));
        }
        let mut whole = BytesMut::with_capacity(size);
        for part in parts {
            whole.extend_from_slice(&part);
        }
        Ok(Self::Buffered(whole.freeze()))
    }

    /// The body for the next attempt; `None` if it cannot be sent again.
    pub(super) fn take(&mut self) -> Option<(Body, SendGuard)> {
        let body = match self {
            Self::Buffered(bytes) => Body::new(Full::new(bytes.clone())),
            Self::Streaming(body) => body.take()?,
        };
        let guard = SendGuard::default();
        if body.is_end_stream() {
            // An empty body cannot be held back: the leader may act on the headers.
            guard.release();
        }
        let held = guard.clone();
        let watched = body.map_frame(move |frame| {
            if held.release() {
                frame
            } else {
                Frame::data(Bytes::new())
            }
        });
        Some((Body::new(watched), guard))
    }

    /// Whether the request can be sent (again).
    pub(super) fn is_left(&self) -> bool {
        match self {
            Self::Buffered(_) | Self::Streaming(Some(_)) => true,
            Self::Streaming(None) => false,
        }
    }
}

/// Decides between sender and connection whether any of the body is sent. Before that, the receiver cannot have acted
/// on the request.
#[derive(Clone, Default)]
pub(super) struct SendGuard(Arc<AtomicU8>);

const HELD: u8 = 0;
const RELEASED: u8 = 1;
const WITHDRAWN: u8 = 2;

impl SendGuard {
    /// Takes the body back. True if nothing was sent; then nothing will be.
    pub(super) fn withdraw(&self) -> bool {
        self.decide(WITHDRAWN) == WITHDRAWN
    }

    /// Called when the connection begins to send. False if the body was withdrawn.
    fn release(&self) -> bool {
        self.decide(RELEASED) == RELEASED
    }

    fn decide(&self, wanted: u8) -> u8 {
        let order = Ordering::AcqRel;
        let before = self.0.compare_exchange(HELD, wanted, order, Ordering::Acquire);
        before.map_or_else(|decided| decided, |_held| wanted)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn body(parts: &[usize]) -> Body {
        let parts: Vec<_> = parts.iter().map(|size| Bytes::from(vec![7; *size])).collect();
        let frames = stream::iter(parts).map(|part| Ok::<_, Status>(Frame::data(part)));
        Body::new(StreamBody::new(frames))
    }

    async fn size(body: Body) -> usize {
        body.collect().await.unwrap().to_bytes().len()
    }

    #[tokio::test]
    async fn small_content_can_be_sent_again_and_large_content_arrives_whole_but_once() {
        for parts in [vec![], vec![3], vec![1, 2], vec![KEPT_BYTES_MAX - 1, 1]] {
            let mut content = ReplayableBody::keep(body(&parts)).await.unwrap();
            for _ in 0..2 {
                let (sent, guard) = content.take().unwrap();
                assert_eq!(size(sent).await, parts.iter().sum::<usize>());
                assert!(!guard.withdraw());
            }
        }
        let mut content = ReplayableBody::keep(body(&[KEPT_BYTES_MAX, 1, 5])).await.unwrap();
        let (sent, _) = content.take().unwrap();
        assert_eq!(size(sent).await, KEPT_BYTES_MAX + 6);
        assert!(content.take().is_none() && !content.is_left());
    }

    #[tokio::test(start_paused = true)]
    async fn content_that_does_not_arrive_is_given_up() {
        let never = StreamBody::new(stream::pending::<Result<Frame<Bytes>, Status>>());
        let late = ReplayableBody::keep(Body::new(never)).await;
        assert!(late.is_err_and(|status| status.message().contains("within 60 s")));
    }

    #[tokio::test]
    async fn what_was_withdrawn_is_not_sent_any_more() {
        let mut content = ReplayableBody::keep(body(&[3])).await.unwrap();
        let (sent, guard) = content.take().unwrap();
        assert!(guard.withdraw());
        assert_eq!(size(sent).await, 0);
    }
}
