//! Messages over a byte stream. Each one follows its length in four bytes, little-endian. Reads and writes at the
//! same time, so that two sides that both send much do not block each other.

use std::io;

use bosun_host::ByteStream;
use bytes::{Buf, BufMut, BytesMut};
use prost::Message;
use tokio::io::{AsyncReadExt, AsyncWriteExt, ReadHalf, WriteHalf, split};

/// The longest message, in bytes. A container's command and environment are the most there is, and the kernel takes 2
/// MiB.
pub(super) const MESSAGE_BYTES_MAX: usize = 16 << 20;
/// A sender that can wait does not add more while this many bytes are unsent.
pub(super) const WAITING_BYTES_MAX: usize = 256 << 10;
/// Longer buffers are freed when they are empty, in bytes.
const KEPT_BYTES_MAX: usize = 64 << 10;
/// Room for this many bytes is made before each read. Without it, the library reads 64 bytes at a time, which is less
/// than most messages have.
const READ_BYTES: usize = 4 << 10;
/// Bytes of a length.
const LENGTH_BYTES: usize = 4;

pub(super) struct MessageStream {
    receiver: Receiver,
    sender: Sender,
}

/// The receiving half.
pub(super) struct Receiver {
    stream: ReadHalf<Box<dyn ByteStream>>,
    incoming: BytesMut,
}

/// The sending half.
pub(super) struct Sender {
    stream: WriteHalf<Box<dyn ByteStream>>,
    outgoing: BytesMut,
}

impl MessageStream {
    pub(super) fn new(stream: Box<dyn ByteStream>) -> Self {
        let (reader, writer) = split(stream);
        Self {
            receiver: Receiver {
                stream: reader,
                incoming: BytesMut::new(),
            },
            sender: Sender {
                stream: writer,
                outgoing: BytesMut::new(),
            },
        }
    }

    /// Both halves, for two directions that do not wait for each other.
    pub(super) fn split(self) -> (Receiver, Sender) {
        (self.receiver, self.sender)
    }

    /// Queues a message. It is written during [`MessageStream::get`] or [`MessageStream::flush`].
    pub(super) fn put(&mut self, message: &impl Message) {
        self.sender.put(message);
    }

    /// Bytes that are not written yet.
    pub(super) fn waiting(&self) -> usize {
        self.sender.outgoing.len()
    }

    /// The next message; `None` when the other side has closed. Nothing is lost if this future is dropped.
    pub(super) async fn get<M: Message + Default>(&mut self) -> io::Result<Option<M>> {
        loop {
            if let Some(message) = self.receiver.take()? {
                return Ok(Some(message));
            }
            tokio::select! {
                biased;
                more = self.receiver.read() => if !more? {
                    return Ok(None);
                },
                written = self.sender.write(), if !self.sender.outgoing.is_empty() => match written {
                    // The other side has closed, but its last messages may still be unread.
                    Err(error) if error.kind() == io::ErrorKind::BrokenPipe => self.sender.outgoing.clear(),
                    written => written?,
                },
            }
        }
    }

    /// Writes all queued messages.
    pub(super) async fn flush(&mut self) -> io::Result<()> {
        self.sender.flush().await
    }

    /// Waits until the other side has closed. Keeps the messages that arrive meanwhile.
    pub(super) async fn closed(&mut self) {
        while self.receiver.incoming.len() < WAITING_BYTES_MAX {
            if !matches!(self.receiver.read().await, Ok(true)) {
                return;
            }
        }
        std::future::pending::<()>().await;
    }
}

impl Sender {
    /// Queues a message. It is written during [`Sender::flush`].
    pub(super) fn put(&mut self, message: &impl Message) {
        let length = message.encoded_len();
        debug_assert!(length <= MESSAGE_BYTES_MAX, "callers see to it");
        self.outgoing.reserve(LENGTH_BYTES + length);
        self.outgoing
            .put_u32_le(u32::try_from(length).unwrap_or(u32::MAX));
        message
            .encode(&mut self.outgoing)
            .expect("the buffer was made long enough");
    }

    /// Writes all queued messages.
    pub(super) async fn flush(&mut self) -> io::Result<()> {
        self.stream.write_all_buf(&mut self.outgoing).await
    }

    /// Writes some of the queued bytes.
    async fn write(&mut self) -> io::Result<()> {
        let count = self.stream.write(&self.outgoing).await?;
        self.outgoing.advance(count);
        release_memory(&mut self.outgoing);
        Ok(())
    }
}

impl Receiver {
    /// The next message; `None` when the other side has closed. Nothing is lost if this future is dropped.
    pub(super) async fn get<M: Message + Default>(&mut self) -> io::Result<Option<M>> {
        loop {
            if let Some(message) = self.take()? {
                return Ok(Some(message));
            }
            if !self.read().await? {
                return Ok(None);
            }
        }
    }

    /// Reads what is available. Returns false when the other side has closed.
    async fn read(&mut self) -> io::Result<bool> {
        self.incoming.reserve(READ_BYTES);
        match self.stream.read_buf(&mut self.incoming).await? {
            0 if self.incoming.is_empty() => Ok(false),
            0 => Err(io::ErrorKind::UnexpectedEof.into()),
            _ => Ok(true),
        }
    }

    fn take<M: Message + Default>(&mut self) -> io::Result<Option<M>> {
        let Some(length) = self.incoming.first_chunk::<LENGTH_BYTES>() else {
            return Ok(None);
        };
        let length = usize::try_from(u32::from_le_bytes(*length)).map_err(io::Error::other)?;
        if length > MESSAGE_BYTES_MAX {
            let problem =
                format!("a message of {length} bytes was announced; {MESSAGE_BYTES_MAX} is the limit");
            return Err(io::Error::new(io::ErrorKind::InvalidData, problem));
        }
        if self.incoming.len() < LENGTH_BYTES + length {
            return Ok(None);
        }
        self.incoming.advance(LENGTH_BYTES);
        let message = M::decode(self.incoming.split_to(length));
        release_memory(&mut self.incoming);
        message.map(Some).map_err(io::Error::other)
    }
}

/// Frees the memory of an empty buffer that a long message has made large.
fn release_memory(buffer: &mut BytesMut) {
    if buffer.is_empty() && buffer.capacity() > KEPT_BYTES_MAX {
        *buffer = BytesMut::new();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bosun_proto::supervisor::{LogPiece, Retain};
    use futures::FutureExt as _;

    #[tokio::test]
    async fn messages_cross_in_both_directions_at_once_although_neither_fits_the_pipe() {
        let (near, far) = tokio::io::duplex(64);
        let (mut near, mut far) = (
            MessageStream::new(Box::new(near)),
            MessageStream::new(Box::new(far)),
        );
        let retain = Retain {
            pod_uids: (0..1000).map(|number| number.to_string()).collect(),
        };
        let piece = LogPiece {
            data: vec![7; 100_000].into(),
            ..LogPiece::default()
        };
        near.put(&retain);
        near.put(&Retain::default());
        far.put(&piece);
        let (from_far, from_near) = tokio::join!(near.get::<LogPiece>(), async {
            let first = far.get::<Retain>().await.unwrap().unwrap();
            let second = far.get::<Retain>().await.unwrap().unwrap();
            // Nothing is written but while somebody waits.
            far.flush().await.unwrap();
            (first, second)
        });
        assert_eq!(from_far.unwrap().unwrap(), piece);
        assert_eq!(from_near, (retain, Retain::default()));
        drop(near);
        assert!(far.get::<Retain>().await.unwrap().is_none());
    }

    /// An agent missed that its supervisor had stopped as asked, and started another one.
    #[tokio::test]
    async fn the_last_message_arrives_although_a_write_has_failed() {
        let (reader, far) = tokio::io::duplex(64);
        let (closed_writer, _) = tokio::io::duplex(64);
        let mut near = MessageStream::new(Box::new(tokio::io::join(reader, closed_writer)));
        near.put(&Retain::default());
        assert!(near.get::<Retain>().now_or_never().is_none());
        let mut far = MessageStream::new(Box::new(far));
        far.put(&Retain::default());
        far.flush().await.unwrap();
        drop(far);
        assert_eq!(near.get().await.unwrap(), Some(Retain::default()));
        assert_eq!(near.get::<Retain>().await.unwrap(), None);
    }

    #[tokio::test]
    async fn an_absurd_length_and_a_cut_message_are_errors() {
        for bytes in [&[255_u8, 255, 255, 255][..], &[9, 0, 0, 0, 1]] {
            let (mut near, far) = tokio::io::duplex(64);
            near.write_all(bytes).await.unwrap();
            drop(near);
            assert!(MessageStream::new(Box::new(far)).get::<Retain>().await.is_err());
        }
    }
}
