//! A connection with limits for what the client sends.
//!
//! - A time for the first bytes. The HTTP library needs them to distinguish HTTP/2 from HTTP/1.1. It would wait for them for
//!   ever, and only applies its own limits afterwards.
//! - A number of bytes, until the cluster knows the client.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bosun_host::Connection;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Sleep, sleep};

use crate::api::authentication::UnknownClient;

/// The length of the HTTP/2 preface. A request of HTTP/1.1 with a long response is not shorter.
const FIRST_BYTES: usize = 24;

/// The connection with its limits.
pub(crate) struct LimitedConnection {
    connection: Connection,
    received: usize,
    /// `None` once enough bytes were received.
    timeout: Option<Pin<Box<Sleep>>>,
    /// `None` if the cluster knew the client from the start.
    unknown: Option<UnknownClient>,
}

impl LimitedConnection {
    /// Reading fails if the client does not send the first bytes within `timeout`, or sends too much while it is unknown.
    pub(crate) fn new(timeout: Duration, unknown: Option<UnknownClient>, connection: Connection) -> Self {
        Self {
            connection,
            received: 0,
            timeout: Some(Box::pin(sleep(timeout))),
            unknown,
        }
    }
}

impl AsyncRead for LimitedConnection {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        let read = Pin::new(&mut self.connection).poll_read(context, buffer);
        self.received = self.received.saturating_add(buffer.filled().len() - before);
        if let Some(timeout) = &mut self.timeout {
            if read.is_pending() {
                ready!(timeout.as_mut().poll(context));
                return Poll::Ready(Err(io::ErrorKind::TimedOut.into()));
            }
            if self.received >= FIRST_BYTES {
                self.timeout = None;
            }
        }
        let unknown = self.unknown.as_ref();
        if unknown.is_some_and(|client| client.has_sent_too_much(self.received)) {
            return Poll::Ready(Err(io::Error::other("an unknown client has sent too much")));
        }
        read
    }
}

impl AsyncWrite for LimitedConnection {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.connection).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        parts: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.connection).poll_write_vectored(context, parts)
    }

    fn is_write_vectored(&self) -> bool {
        self.connection.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.connection).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.connection).poll_shutdown(context)
    }
}
