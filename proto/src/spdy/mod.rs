//! Reads and writes frames of SPDY/3.1. kubectl uses it for exec, attach and port-forward, and containerd for exec and
//! attach. Only what they need is here: streams, without flow control.

mod header_block;

use std::collections::BTreeMap;

use bytes::{Buf, BufMut, Bytes, BytesMut};

pub use self::header_block::Reader;
use self::header_block::block;

/// The protocol's name in the header `Upgrade`.
pub const NAME: &str = "SPDY/3.1";
/// The header in which a client lists the stream protocol versions that it supports, and a server returns the one it chose.
pub const VERSIONS: &str = "x-stream-protocol-version";

/// The size of a frame's header.
const HEAD_BYTES: usize = 8;
/// The largest frame that is accepted.
const FRAME_BYTES_MAX: usize = 1 << 20;
/// Starts a control frame: the control bit and version 3.
const CONTROL: u32 = 0x8003_0000;
/// The flag FLAG_FIN: the sender's last frame on this stream.
const LAST: u8 = 1;

// Types of control frames: SYN_STREAM, SYN_REPLY, RST_STREAM, PING and HEADERS.
const OPEN: u16 = 1;
const REPLY: u16 = 2;
const RESET: u16 = 3;
const PING: u16 = 6;
const HEADERS: u16 = 8;

/// A frame from the other side.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Frame {
    /// A new stream.
    Open {
        /// Its number. Clients use odd numbers.
        stream: u32,
        /// What it is for.
        headers: BTreeMap<String, String>,
    },
    /// Data on a stream. May be empty, to end the stream.
    Data {
        /// The number of the stream.
        stream: u32,
        /// The bytes.
        data: Bytes,
        /// Whether the sender has closed its side of the stream.
        is_last: bool,
    },
    /// The other side has accepted a stream that was opened here.
    Accepted(u32),
    /// The other side has aborted a stream.
    Reset(u32),
    /// A ping, to be answered with the same number.
    Ping(u32),
    /// A frame that has no meaning here.
    Other,
}

/// The other side has sent something that is not SPDY, or a frame that is too large.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProtocolError;

/// Takes the next frame from the received bytes; `None` while it is incomplete. The headers of a SYN_REPLY are not read.
///
/// # Errors
/// The bytes are not a frame, or the frame is too large.
pub fn read(bytes: &mut BytesMut, headers: &mut Reader) -> Result<Option<Frame>, ProtocolError> {
    let Some(mut head) = bytes.get(..HEAD_BYTES) else {
        return Ok(None);
    };
    let kind = head.get_u32();
    let flags = head.get_u8();
    let length = usize::try_from(head.get_uint(3)).map_err(|_| ProtocolError)?;
    if length > FRAME_BYTES_MAX {
        return Err(ProtocolError);
    }
    if bytes.len() < HEAD_BYTES + length {
        return Ok(None);
    }
    let mut content = bytes.split_to(HEAD_BYTES + length).freeze();
    content.advance(HEAD_BYTES);
    if kind & 0x8000_0000 == 0 {
        return Ok(Some(Frame::Data {
            stream: kind,
            data: content,
            is_last: flags & LAST != 0,
        }));
    }
    // The lower half of a control frame's first word is its type.
    let kind = u16::try_from(kind & 0xffff).map_err(|_| ProtocolError)?;
    if ![OPEN, REPLY, RESET, PING, HEADERS].contains(&kind) {
        return Ok(Some(Frame::Other));
    }
    let number = content.try_get_u32().map_err(|_| ProtocolError)?;
    Ok(Some(match kind {
        OPEN => {
            // Skips the associated stream and the priority.
            if content.len() < 6 {
                return Err(ProtocolError);
            }
            content.advance(6);
            Frame::Open {
                stream: number,
                headers: headers.read(content).ok_or(ProtocolError)?,
            }
        }
        REPLY => Frame::Accepted(number),
        RESET => Frame::Reset(number),
        PING => Frame::Ping(number),
        // These headers are not needed, but later ones are compressed relative to them.
        _ => headers.read(content).map(|_| Frame::Other).ok_or(ProtocolError)?,
    }))
}

fn control(kind: u16, content: &[&[u8]]) -> Bytes {
    let length: usize = content.iter().map(|part| part.len()).sum();
    let mut frame = BytesMut::with_capacity(HEAD_BYTES + length);
    frame.put_u32(CONTROL | u32::from(kind));
    frame.put_u32(u32::try_from(length).unwrap_or_default());
    for part in content {
        frame.put_slice(part);
    }
    frame.freeze()
}

/// Opens a stream. `is_first`: the first frame with headers on a connection also states their compression format.
pub fn open(stream: u32, headers: &[(&str, &str)], is_first: bool) -> Bytes {
    // No associated stream, and the highest priority.
    control(OPEN, &[&stream.to_be_bytes(), &[0; 6], &block(headers, is_first)])
}

/// Accepts a stream that the other side has opened.
pub fn taken(stream: u32, is_first: bool) -> Bytes {
    control(REPLY, &[&stream.to_be_bytes(), &block(&[], is_first)])
}

/// Refuses a stream that the other side has opened.
pub fn refused(stream: u32) -> Bytes {
    const REFUSED: u32 = 3;
    control(RESET, &[&stream.to_be_bytes(), &REFUSED.to_be_bytes()])
}

/// Answers a ping.
pub fn ping(number: u32) -> Bytes {
    control(PING, &[&number.to_be_bytes()])
}

/// Sends data on a stream. `is_last` closes this side of it.
pub fn data(stream: u32, data: &[u8], is_last: bool) -> Bytes {
    let mut frame = BytesMut::with_capacity(HEAD_BYTES + data.len());
    frame.put_u32(stream);
    frame.put_u8(if is_last { LAST } else { 0 });
    frame.put_uint(data.len() as u64, 3);
    frame.put_slice(data);
    frame.freeze()
}
