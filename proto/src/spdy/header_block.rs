//! The headers of streams: names and values. They are compressed with zlib as one stream over the whole connection, with a
//! dictionary that the protocol defines.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use miniz_oxide::inflate::TINFLStatus;
use miniz_oxide::inflate::core::{DecompressorOxide, decompress, inflate_flags};

/// The largest size of a stream's headers after decompression. Those of kubectl have a hundred bytes.
const HEADERS_BYTES_MAX: usize = 16 << 10;
/// The window of the compression: how far back it refers.
const WINDOW_BYTES: usize = 32 << 10;
/// The zlib header: the compression method, without a dictionary.
const FORMAT: [u8; 2] = [0x78, 0x01];
/// Set in the second byte of the zlib header if a dictionary is used. Its checksum follows.
const KNOWS_WORDS: u8 = 0x20;
/// The size of the zlib header with the checksum of the dictionary. Source: RFC 1950.
const PREFACE_BYTES: usize = 6;

/// The first part of the dictionary: words, each preceded by its length. Source: SPDY/3, 2.6.10.1.
const WORDS: &str = "\
    options head post put delete trace accept accept-charset accept-encoding accept-language accept-ranges age \
    allow authorization cache-control connection content-base content-encoding content-language content-length \
    content-location content-md5 content-range content-type date etag expect expires from host if-match \
    if-modified-since if-none-match if-range if-unmodified-since last-modified location max-forwards pragma \
    proxy-authenticate proxy-authorization range referer retry-after server te trailer transfer-encoding upgrade \
    user-agent vary via warning www-authenticate method get status 200_OK version HTTP/1.1 url public set-cookie \
    keep-alive origin";
/// The rest of the dictionary.
const REST: &str = "\
    100101201202205206300302303304305306307402405406407408409410411412413414415416417502504505203 Non-Authoritative \
    Information204 No Content301 Moved Permanently400 Bad Request401 Unauthorized403 Forbidden404 Not Found500 \
    Internal Server Error501 Not Implemented503 Service UnavailableJan Feb Mar Apr May Jun Jul Aug Sept Oct Nov Dec \
    00:00:00 Mon, Tue, Wed, Thu, Fri, Sat, Sun, \
    GMTchunked,text/html,image/png,image/jpg,image/gif,application/xml,application/xhtml+xml,text/plain,text/javascript,publicprivatemax-age=gzip,deflate,sdchcharset=utf-8charset=iso-8859-1,utf-,*,enq=0.";

static KNOWN: LazyLock<Bytes> = LazyLock::new(|| {
    let mut known = BytesMut::new();
    for word in WORDS.split_whitespace() {
        known.put_u32(u32::try_from(word.len()).unwrap_or_default());
        known.put_slice(word.replace('_', " ").as_bytes());
    }
    known.put_slice(REST.as_bytes());
    known.freeze()
});

/// Reads the headers from the other side. Each block depends on those before it, so all have to be read, in order.
pub struct Reader {
    state: Box<DecompressorOxide>,
    /// The latest decompressed bytes, as a ring buffer.
    window: Box<[u8]>,
    position: usize,
    begun: bool,
}

impl Default for Reader {
    fn default() -> Self {
        Self::new()
    }
}

impl Reader {
    /// For a new connection.
    pub fn new() -> Self {
        let mut window = vec![0; WINDOW_BYTES].into_boxed_slice();
        window[..KNOWN.len()].copy_from_slice(&KNOWN);
        Self {
            state: Box::default(),
            window,
            position: KNOWN.len(),
            begun: false,
        }
    }

    /// The headers in a block, with names in lower case; `None` if the block is malformed.
    pub(super) fn read(&mut self, mut block: Bytes) -> Option<BTreeMap<String, String>> {
        if !self.begun {
            let knows_words = block.get(1)? & KNOWS_WORDS != 0;
            let preface = if knows_words { PREFACE_BYTES } else { FORMAT.len() };
            if block.len() < preface {
                return None;
            }
            block.advance(preface);
            self.begun = true;
        }
        parse(self.expand(&block)?)
    }

    fn expand(&mut self, mut block: &[u8]) -> Option<Bytes> {
        let mut text = BytesMut::new();
        loop {
            let (status, read, written) = decompress(
                &mut self.state,
                block,
                &mut self.window,
                self.position,
                inflate_flags::TINFL_FLAG_HAS_MORE_INPUT,
            );
            text.put_slice(&self.window[self.position..self.position + written]);
            self.position = (self.position + written) % WINDOW_BYTES;
            block = &block[read..];
            if text.len() > HEADERS_BYTES_MAX {
                return None;
            }
            match status {
                TINFLStatus::HasMoreOutput => {}
                TINFLStatus::NeedsMoreInput => return Some(text.freeze()),
                _ => return None,
            }
        }
    }
}

fn parse(mut text: Bytes) -> Option<BTreeMap<String, String>> {
    let count = text.try_get_u32().ok()?;
    let mut headers = BTreeMap::new();
    for _ in 0..count {
        let mut next = || {
            let length = usize::try_from(text.try_get_u32().ok()?).ok()?;
            let word = (length <= text.len()).then(|| text.split_to(length))?;
            String::from_utf8(word.to_vec()).ok()
        };
        let name = next()?;
        headers.insert(name.to_ascii_lowercase(), next()?);
    }
    Some(headers)
}

/// Writes headers as a block. It is stored without compression and ends with the marker of a zlib sync flush. The first block of a
/// connection starts with the zlib header.
pub(super) fn block(headers: &[(&str, &str)], is_first: bool) -> Bytes {
    const MARK: &[u8] = &[0, 0, 0, 0xff, 0xff];
    let length = |length: usize| u32::try_from(length).unwrap_or(u32::MAX);
    let mut text = BytesMut::new();
    text.put_u32(length(headers.len()));
    for (name, value) in headers {
        for word in [name, value] {
            text.put_u32(length(word.len()));
            text.put_slice(word.as_bytes());
        }
    }
    let mut block = BytesMut::new();
    if is_first {
        block.put_slice(&FORMAT);
    }
    // A stored block: its length, and the length's complement.
    let length = u16::try_from(text.len()).unwrap_or(u16::MAX);
    block.put_u8(0);
    block.put_u16_le(length);
    block.put_u16_le(!length);
    block.put(text);
    block.put_slice(MARK);
    block.freeze()
}
