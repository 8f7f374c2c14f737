//! Decompresses a stream by its first bytes, since archives have no media types, and those in manifests can be wrong.

use std::io::{self, BufRead, BufReader, Cursor, Read};
use std::sync::mpsc::{Receiver, sync_channel};

use flate2::bufread::MultiGzDecoder;
use ruzstd::decoding::errors::{FrameDecoderError, ReadFrameHeaderError};
use ruzstd::decoding::{BlockDecodingStrategy, FrameDecoder};

use crate::failure::within;

/// How many bytes are read or written at once.
pub(crate) const CHUNK_BYTES: usize = 256 << 10;
/// How many chunks [`ReadAhead`] holds.
const CHUNKS_AHEAD_MAX: usize = 8;

/// How a stream is compressed.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Compression {
    None,
    Gzip,
    Zstd,
}

impl Compression {
    /// Needs the first four bytes.
    pub(crate) fn of(start: &[u8]) -> Self {
        match start {
            [0x1f, 0x8b, 8, ..] => Self::Gzip,
            [0x28, 0xb5, 0x2f, 0xfd, ..] | [0x50..=0x5f, 0x2a, 0x4d, 0x18, ..] => Self::Zstd,
            _ => Self::None,
        }
    }
}

/// The uncompressed content. It ends only when the source has ended.
pub(crate) fn decompress<'a>(mut source: Box<dyn Read + Send + 'a>) -> io::Result<Box<dyn Read + Send + 'a>> {
    let mut start = Vec::new();
    source.by_ref().take(4).read_to_end(&mut start)?;
    let compression = Compression::of(&start);
    let source = BufReader::with_capacity(CHUNK_BYTES, Cursor::new(start).chain(source));
    Ok(match compression {
        Compression::None => Box::new(source),
        Compression::Gzip => Box::new(MultiGzDecoder::new(source)),
        Compression::Zstd => Box::new(ZstdFrames {
            source,
            decoder: FrameDecoder::new(),
        }),
    })
}

/// Reads any number of frames, also skippable ones, as `zstd:chunked` has them. The decoder limits its window to 128 MiB.
struct ZstdFrames<R> {
    source: R,
    decoder: FrameDecoder,
}

impl<R: BufRead> Read for ZstdFrames<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.decoder.can_collect() == 0 {
            if !self.decoder.is_finished() {
                let block = BlockDecodingStrategy::UptoBlocks(1);
                self.decoder
                    .decode_blocks(&mut self.source, block)
                    .map_err(io::Error::other)?;
                continue;
            }
            if self.source.fill_buf()?.is_empty() {
                return Ok(0);
            }
            match self.decoder.reset(&mut self.source) {
                Err(FrameDecoderError::ReadFrameHeaderError(ReadFrameHeaderError::SkipFrame {
                    length,
                    ..
                })) => {
                    io::copy(&mut self.source.by_ref().take(length.into()), &mut io::sink())?;
                }
                begun => begun.map_err(io::Error::other)?,
            }
        }
        self.decoder.read(buffer)
    }
}

/// Reads its source on another thread, so that decompressing and writing use a core each.
pub(super) struct ReadAhead {
    /// An empty chunk is the end. The thread repeats it, so a closed channel means that the thread has failed.
    chunks: Receiver<io::Result<Vec<u8>>>,
    chunk: Cursor<Vec<u8>>,
}

impl ReadAhead {
    pub(super) fn start(mut source: Box<dyn Read + Send>) -> io::Result<Self> {
        let (sender, chunks) = sync_channel(CHUNKS_AHEAD_MAX);
        std::thread::Builder::new().spawn(move || {
            let mut buffer = vec![0; CHUNK_BYTES];
            loop {
                let chunk = source.read(&mut buffer).map(|count| buffer[..count].to_vec());
                let has_failed = chunk.is_err();
                if sender.send(chunk).is_err() || has_failed {
                    return;
                }
            }
        })?;
        Ok(Self {
            chunks,
            chunk: Cursor::default(),
        })
    }
}

impl Read for ReadAhead {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.chunk.fill_buf()?.is_empty() {
            let chunk = self
                .chunks
                .recv()
                .map_err(|_| io::Error::other("the decompressor has crashed"))?;
            self.chunk = Cursor::new(chunk.map_err(|error| within("the data is damaged", error))?);
        }
        self.chunk.read(buffer)
    }
}

#[cfg(test)]
mod tests {
    use bosun_images_testing::{gzip, zstd};

    use super::*;

    fn read(bytes: &[u8]) -> io::Result<String> {
        io::read_to_string(ReadAhead::start(decompress(Box::new(Cursor::new(
            bytes.to_vec(),
        )))?)?)
    }

    #[test]
    fn all_members_and_frames_are_read() {
        let skippable = || b"\x50\x2a\x4d\x18\x02\0\0\0no".to_vec();
        assert_eq!(read(b"ab").unwrap(), "ab");
        for stream in [
            [gzip(b"a"), gzip(b""), gzip(b"b")].concat(),
            [skippable(), zstd(b"a"), skippable(), zstd(b""), zstd(b"b")].concat(),
        ] {
            assert_eq!(read(&stream).unwrap(), "ab");
            assert!(read(&stream[..stream.len() - 1]).is_err());
        }
    }
}
