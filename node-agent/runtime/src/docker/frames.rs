//! Decodes the frames of Docker's streams. Without a terminal, each frame has a header of eight bytes with its
//! source and length.

use bytes::{Buf, Bytes, BytesMut};

use crate::error::EngineError;
use crate::streams::ExecOutput;

const HEAD_BYTES: usize = 8;
/// In the first byte of a header.
const STDERR: u8 = 2;
const DOCKER: u8 = 3;
/// An error of Docker is returned in one piece up to this length, in bytes.
const MESSAGE_BYTES_MAX: usize = 4 << 10;

/// Where the content of a frame comes from.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum FrameSource {
    #[default]
    Stdout,
    Stderr,
    /// An error of Docker itself (`systemerr` in its source).
    Docker,
}

/// Splits a byte stream into frames.
#[derive(Default)]
pub(super) struct Frames {
    waiting: BytesMut,
    /// How much of the current frame is still to come, and its source.
    left: usize,
    source: FrameSource,
}

/// A frame, or a piece of one.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct FramePiece {
    pub(super) data: Bytes,
    pub(super) source: FrameSource,
}

impl FramePiece {
    /// For the client of a command or a container.
    pub(super) fn into_exec(self) -> Result<ExecOutput, EngineError> {
        match self.source {
            FrameSource::Stdout => Ok(ExecOutput::Stdout(self.data)),
            FrameSource::Stderr => Ok(ExecOutput::Stderr(self.data)),
            FrameSource::Docker => Err(EngineError::Refused(self.message())),
        }
    }

    /// The error of a frame from Docker.
    pub(super) fn message(&self) -> String {
        format!("Docker reports: {}", String::from_utf8_lossy(&self.data).trim())
    }
}

impl Frames {
    pub(super) fn push(&mut self, bytes: &[u8]) {
        self.waiting.extend_from_slice(bytes);
    }

    /// Whatever has arrived of the next frame. Errors of Docker are returned in one piece.
    pub(super) fn next_piece(&mut self) -> Option<FramePiece> {
        self.next_of_length(|source, left| match source {
            FrameSource::Stdout | FrameSource::Stderr => 1,
            FrameSource::Docker => left.min(MESSAGE_BYTES_MAX),
        })
    }

    /// The next frame, if all of it has arrived.
    pub(super) fn next_whole(&mut self) -> Option<FramePiece> {
        self.next_of_length(|_, left| left)
    }

    /// The next piece, if it has the length that `least` returns for its source and the rest of its frame.
    fn next_of_length(&mut self, least: impl Fn(FrameSource, usize) -> usize) -> Option<FramePiece> {
        while self.left == 0 {
            if self.waiting.len() < HEAD_BYTES {
                return None;
            }
            self.source = match self.waiting[0] {
                STDERR => FrameSource::Stderr,
                DOCKER => FrameSource::Docker,
                _ => FrameSource::Stdout,
            };
            self.waiting.advance(4);
            self.left = usize::try_from(self.waiting.get_u32()).unwrap_or(usize::MAX);
        }
        if self.waiting.len() < least(self.source, self.left) {
            return None;
        }
        let data = self.waiting.split_to(self.left.min(self.waiting.len())).freeze();
        self.left -= data.len();
        Some(FramePiece {
            data,
            source: self.source,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frames_are_found_wherever_the_bytes_are_cut() {
        let stream = [
            &[1, 0, 0, 0, 0, 0, 0, 3][..],
            b"abc",
            &[2, 0, 0, 0, 0, 0, 0, 2],
            b"de",
        ]
        .concat();
        for cut in 0..stream.len() {
            let mut frames = Frames::default();
            let mut whole = Frames::default();
            let mut found = [String::new(), String::new()];
            let mut found_whole = Vec::new();
            for part in [&stream[..cut], &stream[cut..]] {
                frames.push(part);
                while let Some(piece) = frames.next_piece() {
                    found[usize::from(piece.source == FrameSource::Stderr)] +=
                        std::str::from_utf8(&piece.data).unwrap();
                }
                whole.push(part);
                while let Some(frame) = whole.next_whole() {
                    found_whole.push((frame.source, frame.data));
                }
            }
            assert_eq!((found[0].as_str(), found[1].as_str()), ("abc", "de"), "{cut}");
            let expected = [
                (FrameSource::Stdout, "abc".into()),
                (FrameSource::Stderr, "de".into()),
            ];
            assert_eq!(found_whole, expected, "{cut}");
        }
    }

    /// Errors of Docker were taken for output of the container.
    #[test]
    fn an_error_of_docker_is_no_output_and_comes_in_one_piece() {
        let mut frames = Frames::default();
        frames.push(b"\x03\0\0\0\0\0\0\x05dis");
        assert_eq!(frames.next_piece(), None);
        frames.push(b"k\n");
        let piece = frames.next_piece().unwrap();
        assert_eq!(
            piece.into_exec(),
            Err(EngineError::Refused("Docker reports: disk".to_owned()))
        );
    }
}
