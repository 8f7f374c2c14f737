//! An accepted socket that moves to the async runtime that uses it.
//!
//! A socket belongs to the runtime that has accepted it, and only threads of that runtime notice its data. A server hands urgent
//! connections to other threads ([`crate::Workers::urgent`]), which must not wait for the busy ones.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::runtime::{Handle, Id};

pub(super) struct AcceptedSocket {
    /// `None` after a move has failed.
    stream: Option<TcpStream>,
    /// The runtime that notices its data.
    runtime: Id,
}

impl AcceptedSocket {
    /// Must be called on the runtime that has accepted the stream.
    pub(super) fn new(stream: TcpStream) -> Self {
        Self {
            stream: Some(stream),
            runtime: Handle::current().id(),
        }
    }

    pub(super) fn stream(&self) -> Option<&TcpStream> {
        self.stream.as_ref()
    }

    /// The stream, on the runtime of this thread. A thread without one leaves it where it is.
    fn here(&mut self) -> io::Result<Pin<&mut TcpStream>> {
        let current = Handle::try_current().map_or(self.runtime, |handle| handle.id());
        if current != self.runtime
            && let Some(stream) = self.stream.take()
        {
            self.stream = Some(TcpStream::from_std(stream.into_std()?)?);
            self.runtime = current;
        }
        let stream = self.stream.as_mut().ok_or(io::ErrorKind::NotConnected)?;
        Ok(Pin::new(stream))
    }
}

impl AsyncRead for AcceptedSocket {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.here()?.poll_read(context, buffer)
    }
}

impl AsyncWrite for AcceptedSocket {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.here()?.poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        parts: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.here()?.poll_write_vectored(context, parts)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.as_ref().is_some_and(TcpStream::is_write_vectored)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.here()?.poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.here()?.poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;
    use tokio::runtime::Builder;
    use tokio::time::timeout;

    use super::*;

    #[test]
    fn data_arrives_while_the_runtime_that_has_accepted_the_socket_does_not_run() {
        let [busy, urgent] = [(); 2].map(|()| Builder::new_current_thread().enable_all().build().unwrap());
        let (mut near, mut far) = busy.block_on(async {
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let near = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
            (near, AcceptedSocket::new(listener.accept().await.unwrap().0))
        });
        let read = urgent.block_on(async {
            let both = async { tokio::join!(far.read_u8(), near.write_u8(7)) };
            timeout(Duration::from_secs(10), both).await
        });
        assert_eq!(read.unwrap().0.unwrap(), 7);
    }
}
