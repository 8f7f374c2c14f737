//! Ends the stream of a response before its sender does, with a reason for the client.

use futures::{StreamExt, stream};
use http::HeaderMap;
use http_body::{Body as _, Frame};
use http_body_util::{BodyStream, StreamBody};
use tonic::Status;
use tonic::body::Body;

use crate::api::protocol::Protocol;

/// The same body, but ended with the status of `over` as soon as that completes, and with that of `broken` if the body fails. Without a
/// status, clients would take this server for broken.
pub(super) fn end_when(
    protocol: Protocol,
    body: Body,
    over: impl Future<Output = Status> + Send + 'static,
    broken: fn(&Status) -> Status,
) -> Body {
    // A refusal has to end with its headers. Clients built on gRPC's C core ignore a status that an empty body follows.
    if body.is_end_stream() {
        return body;
    }
    let state = Some((BodyStream::new(body), Box::pin(over)));
    let frames = stream::unfold(state, move |state| async move {
        let (mut frames, mut over) = state?;
        let status = tokio::select! {
            frame = frames.next() => match frame? {
                Ok(frame) => return Some((Ok(frame), Some((frames, over)))),
                Err(error) => broken(&error),
            },
            status = &mut over => status,
        };
        let end = match protocol {
            Protocol::Grpc => Ok(Frame::trailers(trailers(&status))),
            // Plain HTTP has no other way to say that the body is incomplete.
            Protocol::Rest => Err(status),
        };
        Some((end, None))
    });
    Body::new(StreamBody::new(frames))
}

/// The trailers that end a stream with this status.
fn trailers(status: &Status) -> HeaderMap {
    let mut headers = HeaderMap::new();
    if let Err(unfit) = status.add_header(&mut headers) {
        tracing::error!(%unfit, "cannot send a gRPC status");
    }
    headers
}
