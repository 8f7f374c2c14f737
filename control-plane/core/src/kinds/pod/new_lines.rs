//! Finds the lines that a client has not got in the output of one run. Pure.
//!
//! The output is read from its beginning, with times. Offsets would not do: a node drops the beginning of long output, and servers
//! retain only its end.

use bosun_proto::cursor::RunPosition;
use bosun_proto::output_gap;
use chrono::{DateTime, Utc};

/// Longer lines are passed on in parts, so that an event fits the 4 MiB that gRPC clients accept by default.
const LINE_BYTES_MAX: usize = 256 << 10;
/// The reason of a gap that has no mark.
const DROPPED: &str = "the last line that was read is no longer kept";

/// What a client gets next.
#[derive(Debug)]
pub enum NewOutput {
    /// Lines without their times, and the position of the last one.
    Lines(Vec<u8>, RunPosition),
    /// Lines may be missing here, for this reason.
    Gap(String),
}

/// One reading of the output.
#[derive(Default)]
pub struct NewLines {
    /// The last line that the client had got before this reading.
    known: RunPosition,
    /// The last line that was read.
    read: RunPosition,
    /// The time of that line as text. Many lines share a time, and parsing it is slow.
    time_text: Vec<u8>,
    /// The output is read past what the client had.
    is_past: bool,
    /// No line has followed the last gap yet.
    is_in_gap: bool,
    /// The last part did not end its line.
    is_in_line: bool,
    /// The beginning of a line whose end has not come yet.
    unfinished: Vec<u8>,
    new: Vec<NewOutput>,
}

impl NewLines {
    /// For a client that has got the lines up to `position`.
    pub fn after(position: RunPosition) -> Self {
        Self {
            known: position,
            read: RunPosition {
                run: position.run,
                ..RunPosition::default()
            },
            is_past: position.lines == 0,
            ..Self::default()
        }
    }

    /// Whether no line was read.
    pub fn is_empty(&self) -> bool {
        self.read.lines == 0
    }

    /// Takes in more output. Returns its new whole lines and its gaps.
    pub fn push(&mut self, chunk: &[u8]) -> Vec<NewOutput> {
        let mut output = std::mem::take(&mut self.unfinished);
        output.extend_from_slice(chunk);
        let mut rest = &output[..];
        while let Some(length) = first_line(rest) {
            self.take(&rest[..length]);
            rest = &rest[length..];
        }
        self.unfinished = rest.to_vec();
        std::mem::take(&mut self.new)
    }

    /// At the end of the output, returns a last line without a newline, or a gap if the client's position was not among the lines.
    pub fn finish(&mut self) -> Vec<NewOutput> {
        let last = std::mem::take(&mut self.unfinished);
        if !last.is_empty() {
            self.take(&last);
        }
        if !self.is_past && !self.is_empty() {
            self.note_gap(DROPPED);
        }
        std::mem::take(&mut self.new)
    }

    fn take(&mut self, line: &[u8]) {
        let known = self.known;
        // The later parts of a line have no time.
        let (time, text) = if std::mem::replace(&mut self.is_in_line, !line.ends_with(b"\n")) {
            (self.read.time, line)
        } else if let Some(reason) = output_gap::reason(line) {
            // A mark has the time of the line after the gap. The client has all lines of a gap that ends before its position.
            let time = split_time(line).map_or(known.time, |(time, _)| time);
            self.is_past |= time > known.time;
            if self.is_past || time == known.time {
                self.note_gap(reason);
            }
            return;
        } else {
            self.time_and_text(line)
        };
        // The client's last line would have come before this one.
        if !self.is_past && time > known.time && (self.is_empty() || self.read.time == known.time) {
            self.is_past = true;
            self.note_gap(DROPPED);
        }
        let before = if time == self.read.time {
            self.read.lines
        } else {
            0
        };
        (self.read.time, self.read.lines) = (time, before.saturating_add(1));
        if self.is_past {
            self.is_in_gap = false;
            if let Some(NewOutput::Lines(lines, position)) = self.new.last_mut() {
                lines.extend_from_slice(text);
                *position = self.read;
            } else {
                self.new.push(NewOutput::Lines(text.to_vec(), self.read));
            }
        }
        self.is_past |= self.read == known;
    }

    fn time_and_text<'a>(&mut self, line: &'a [u8]) -> (i64, &'a [u8]) {
        if !self.time_text.is_empty()
            && let Some(text) = line.strip_prefix(self.time_text.as_slice())
        {
            return (self.read.time, text);
        }
        let (time, text) = split_time(line).unwrap_or((self.read.time, line));
        line[..line.len() - text.len()].clone_into(&mut self.time_text);
        (time, text)
    }

    fn note_gap(&mut self, reason: &str) {
        if !std::mem::replace(&mut self.is_in_gap, true) {
            self.new.push(NewOutput::Gap(reason.to_owned()));
        }
    }
}

/// The length of the first whole line, or of the first part of a long one. A part does not end within a character.
fn first_line(output: &[u8]) -> Option<usize> {
    let end = output.iter().take(LINE_BYTES_MAX).position(|byte| *byte == b'\n');
    let is_continuation = |at: &usize| output[*at] & 0xc0 == 0x80;
    let cut = || (LINE_BYTES_MAX - 3..=LINE_BYTES_MAX).rfind(|at| !is_continuation(at));
    match end {
        Some(end) => Some(end + 1),
        None => (output.len() > LINE_BYTES_MAX).then(|| cut().unwrap_or(LINE_BYTES_MAX)),
    }
}

/// The time at the beginning of a line in nanoseconds, and the rest of the line.
fn split_time(line: &[u8]) -> Option<(i64, &[u8])> {
    let space = line.iter().position(|byte| *byte == b' ')?;
    let time: DateTime<Utc> = std::str::from_utf8(&line[..space]).ok()?.parse().ok()?;
    Some((time.timestamp_nanos_opt()?, &line[space + 1..]))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each word is a line, which begins with the second in which it was written. One that ends with `!` is a gap mark.
    fn output(words: &str) -> Vec<u8> {
        let line = |word: &str| {
            let time = format!("2027-01-01T00:00:0{}.000000000Z", &word[..1]);
            if word.ends_with('!') {
                output_gap::mark(time.parse().ok(), "why")
            } else {
                format!("{time} {word}\n")
            }
        };
        words
            .split_whitespace()
            .map(line)
            .collect::<String>()
            .into_bytes()
    }

    /// What a client gets of this output, with `!` for a gap.
    fn parts(position: RunPosition, output: &[u8], chunk_bytes: usize) -> Vec<String> {
        let mut lines = NewLines::after(position);
        let mut new: Vec<_> = output
            .chunks(chunk_bytes)
            .flat_map(|chunk| lines.push(chunk))
            .collect();
        new.extend(lines.finish());
        let text = |new| match new {
            NewOutput::Lines(lines, _) => String::from_utf8(lines).unwrap(),
            NewOutput::Gap(_) => "!\n".to_owned(),
        };
        new.into_iter().map(text).collect()
    }

    /// What a client that has `got` some lines gets of the output `kept`.
    fn resumed(got: &str, kept: &str) -> String {
        let position = match NewLines::after(RunPosition::default()).push(&output(got)).pop() {
            Some(NewOutput::Lines(_, position)) => position,
            Some(NewOutput::Gap(_)) | None => RunPosition::default(),
        };
        parts(position, &output(kept), 7)
            .concat()
            .trim_end()
            .replace('\n', " ")
    }

    #[test]
    fn a_container_cannot_write_a_mark() {
        let text = output_gap::mark(None, "why");
        let line = format!("2027-01-01T00:00:00.000000000Z {text}");
        assert_eq!(parts(RunPosition::default(), line.as_bytes(), 7), [text]);
    }

    #[test]
    fn no_line_is_lost_or_repeated_wherever_a_stream_breaks() {
        // The clock was set back once.
        let all = ["1a", "1b", "1c", "3a", "2a", "2b", "4a"];
        for got in 0..=all.len() {
            assert_eq!(
                resumed(&all[..got].join(" "), &all.join(" ")),
                all[got..].join(" ")
            );
        }
    }

    #[test]
    fn a_dropped_beginning_is_a_gap_only_if_the_client_lacks_it() {
        assert_eq!(resumed("1a 2a", "2a 3a"), "3a");
        assert_eq!(resumed("1a", "3a 4a"), "! 3a 4a");
        assert_eq!(resumed("1a 1b 1c", "1c 1d 2a"), "! 2a");
        assert_eq!(resumed("1a 1b 1c", "1c 1d"), "!");
        assert_eq!(resumed("", "2! 2a 4! 4a 4!"), "! 2a ! 4a !");
        assert_eq!(resumed("1a", "3! 3a"), "! 3a");
        assert_eq!(resumed("1a 2a 3a", "2! 2a 3a 4a"), "4a");
    }

    #[test]
    fn a_long_line_comes_in_parts_of_whole_characters() {
        let text = format!("x{}", "é".repeat(LINE_BYTES_MAX));
        let line = format!("2027-01-01T00:00:00.000000000Z x{text}");
        let parts = parts(RunPosition::default(), line.as_bytes(), 32 << 10);
        assert!(parts.iter().all(|part| part.len() <= LINE_BYTES_MAX));
        assert!(parts.concat() == format!("x{text}"));
    }
}
