//! The output of a container before a client is attached. `kubectl run -i` creates a container with `stdinOnce` and
//! attaches to it after its start. That client gets everything, as if it had been there from the start.

use std::collections::VecDeque;

use bosun_proto::output_gap;
use tokio::sync::mpsc;

use crate::error::StreamError;
use crate::logs::filter::Stream;
use crate::streams::{Exec, ExecOutput, pass_on};

/// Only the end of longer output is kept, in bytes.
const BYTES_MAX: usize = 1 << 20;
const CUT_REASON: &str = "only the last MiB waits for a client to attach";
/// Output is kept in chunks of about this size, in bytes.
const CHUNK_BYTES: usize = 16 << 10;
/// Two texts that are alike for this many bytes count as the same.
const ALIKE_BYTES: usize = 256;
/// Pieces of output that may wait for a slow client.
const PIECES_MAX: usize = 4;

/// What a container has written, in order.
#[derive(Default)]
pub(crate) struct EarlyOutput {
    chunks: VecDeque<(Stream, Vec<u8>)>,
    bytes: usize,
    /// The oldest output was dropped.
    is_cut: bool,
}

impl EarlyOutput {
    /// Adds what a stream wrote next.
    pub(crate) fn push(&mut self, stream: Stream, data: &[u8]) {
        match self.chunks.back_mut() {
            Some((last, chunk)) if *last == stream && chunk.len() < CHUNK_BYTES => {
                chunk.extend_from_slice(data);
            }
            _ => self.chunks.push_back((stream, data.to_vec())),
        }
        self.bytes += data.len();
        while self.bytes > BYTES_MAX
            && let Some((_, oldest)) = self.chunks.pop_front()
        {
            self.bytes -= oldest.len();
            self.is_cut = true;
        }
    }

    /// Whether there is none.
    pub(crate) fn is_empty(&self) -> bool {
        self.chunks.is_empty()
    }

    /// Keeps only what a stream wrote before `first`, which is the first piece that the client gets from the engine.
    /// What the other stream wrote may still be on its way: the engine sends each stream by itself. If the container
    /// repeats itself, `first` may be at several places, and the first of them counts.
    pub(crate) fn end_before(&mut self, first: &ExecOutput) {
        let (stream, first) = match first {
            ExecOutput::Stdout(data) => (Stream::Stdout, data),
            ExecOutput::Stderr(data) => (Stream::Stderr, data),
            ExecOutput::Ended(_) => return,
        };
        self.chunks.retain(|(of, _)| *of == stream);
        let text: Vec<u8> = self.chunks.drain(..).flat_map(|(_, chunk)| chunk).collect();
        self.bytes = 0;
        // The log of an engine lacks the carriage returns at the ends of lines.
        let is_kept = |byte: &&u8| **byte != b'\r';
        let is_first = |start: &usize| {
            let logged = text[*start..].iter().filter(is_kept);
            let mut pairs = logged.zip(first.iter().filter(is_kept)).take(ALIKE_BYTES);
            pairs.all(|(logged, sent)| logged == sent)
        };
        let begins_line = |start: &usize| *start == 0 || text[*start - 1] == b'\n';
        let found = (0..text.len()).filter(begins_line).find(is_first);
        // The engine may have attached the client in the middle of a line.
        let found = found.or_else(|| (0..text.len()).find(is_first));
        for missed in text[..found.unwrap_or(text.len())].chunks(CHUNK_BYTES) {
            self.push(stream, missed);
        }
    }

    /// Sends it to a client. Returns false if the client has disconnected.
    pub(crate) async fn send(self, client: &mpsc::Sender<Result<ExecOutput, StreamError>>) -> bool {
        let note = self
            .is_cut
            .then(|| (Stream::Stderr, output_gap::mark(None, CUT_REASON).into_bytes()));
        for (stream, chunk) in note.into_iter().chain(self.chunks) {
            let piece = match stream {
                Stream::Stdout => ExecOutput::Stdout(chunk.into()),
                Stream::Stderr => ExecOutput::Stderr(chunk.into()),
            };
            if client.send(Ok(piece)).await.is_err() {
                return false;
            }
        }
        true
    }

    /// Puts it before the output that an attached client gets.
    pub(crate) fn before(self, attached: Exec) -> Exec {
        if self.is_empty() {
            return attached;
        }
        let Exec { input, mut output } = attached;
        let (sender, whole) = mpsc::channel(PIECES_MAX);
        bosun_host::spawn(async move {
            if self.send(&sender).await {
                pass_on(&mut output, &sender).await;
            }
        });
        Exec { input, output: whole }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_end_of_long_output_is_kept() {
        let mut early = EarlyOutput::default();
        early.push(Stream::Stdout, b"first");
        early.push(Stream::Stdout, b" line");
        early.push(Stream::Stderr, b"other");
        assert_eq!(early.chunks[0], (Stream::Stdout, b"first line".to_vec()));
        for _ in 0..1000 {
            early.push(Stream::Stdout, &[0; 4096]);
        }
        let kept: usize = early.chunks.iter().map(|(_, chunk)| chunk.len()).sum();
        assert_eq!(kept, early.bytes);
        assert!(kept <= BYTES_MAX && kept > BYTES_MAX / 2, "{kept}");
        let (client, mut received) = mpsc::channel(1000);
        assert!(early.send(&client).await);
        assert_eq!(
            received.recv().await.unwrap().unwrap(),
            ExecOutput::Stderr(output_gap::mark(None, CUT_REASON).into())
        );
    }

    /// Here, `!` begins a line of stderr.
    #[test]
    fn early_output_ends_where_that_of_the_engine_begins() {
        let out = |text: &'static str| ExecOutput::Stdout(text.into());
        let problem = |text: &'static str| ExecOutput::Stderr(text.into());
        for (logged, first, missed) in [
            ("a\nb\nc\n", out("b\nc\nd\n"), "a\n"),
            ("a\nb\nc\n", out("a\n"), ""),
            // The log may be behind.
            ("a\n", out("b\n"), "a\n"),
            ("", out("b\n"), ""),
            // The client was attached after the question.
            ("a\nname? b\n", out("b\n"), "a\nname? "),
            ("a\nb\nab\n", out("b\n"), "a\n"),
            ("a\nb\n", out("b\r\n"), "a\n"),
            ("a\n!b\nb\n", out("b\n"), "a\n"),
            ("a\n!b\n!c\n", problem("c\n"), "!b\n"),
            ("a\nb\n", ExecOutput::Ended(0), "a\nb\n"),
        ] {
            let mut early = EarlyOutput::default();
            for line in logged.split_inclusive('\n') {
                match line.strip_prefix('!') {
                    Some(line) => early.push(Stream::Stderr, line.as_bytes()),
                    None => early.push(Stream::Stdout, line.as_bytes()),
                }
            }
            early.end_before(&first);
            let mut left = String::new();
            for (stream, chunk) in &early.chunks {
                left += if *stream == Stream::Stderr { "!" } else { "" };
                left += std::str::from_utf8(chunk).unwrap();
            }
            assert_eq!(left, missed, "{logged:?} {first:?}");
        }
    }
}
