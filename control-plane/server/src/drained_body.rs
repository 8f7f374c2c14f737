//! Discards the rest of a request body that no route has read, so that a refusal reaches its client.
//!
//! Otherwise the HTTP library closes the connection. A client that is still sending then reports "broken pipe" instead of the response.

use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use http::{Request, Version};
use http_body::{Body as _, Frame, SizeHint};
use http_body_util::BodyExt;
use hyper::body::Incoming;
use tonic::body::Body;

/// After this many discarded bytes, the connection is closed.
const DISCARDED_BYTES_MAX: usize = 64 << 20;
/// After discarding for this long, the connection is closed.
const DISCARD_TIMEOUT: Duration = Duration::from_secs(30);

/// The request with a body that is read to its end, even if it is dropped. HTTP/2 can end one request by itself.
pub(crate) fn with_drained_body(request: Request<Incoming>) -> Request<Body> {
    if request.version() == Version::HTTP_2 {
        return request.map(Body::new);
    }
    request.map(|body| Body::new(DrainedBody(Some(body))))
}

/// `None` after the end of the body, or an error.
struct DrainedBody(Option<Incoming>);

impl http_body::Body for DrainedBody {
    type Data = Bytes;
    type Error = hyper::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, hyper::Error>>> {
        let Some(body) = &mut self.0 else {
            return Poll::Ready(None);
        };
        let frame = ready!(Pin::new(body).poll_frame(context));
        if !matches!(frame, Some(Ok(_))) {
            self.0 = None;
        }
        Poll::Ready(frame)
    }

    fn is_end_stream(&self) -> bool {
        self.0.as_ref().is_none_or(Incoming::is_end_stream)
    }

    fn size_hint(&self) -> SizeHint {
        (self.0.as_ref()).map_or_else(|| SizeHint::with_exact(0), Incoming::size_hint)
    }
}

impl Drop for DrainedBody {
    fn drop(&mut self) {
        // A runtime that shuts down may drop its tasks from outside.
        if let Some(rest) = self.0.take().filter(|body| !body.is_end_stream())
            && tokio::runtime::Handle::try_current().is_ok()
        {
            bosun_host::spawn(discard(rest));
        }
    }
}

async fn discard(mut body: Incoming) {
    let to_end = async {
        let mut discarded = 0;
        while discarded <= DISCARDED_BYTES_MAX
            && let Some(Ok(frame)) = body.frame().await
        {
            discarded += frame.data_ref().map_or(0, Bytes::len);
        }
    };
    if tokio::time::timeout(DISCARD_TIMEOUT, to_end).await.is_err() {
        tracing::debug!("closed a connection, because the body of an answered request did not end");
    }
}
