//! Finds the lines that a client has not got in the output of one run. Pure.
//!
//! The output is read from its beginning, with times. Offsets would not do: a node drops the beginning of long output, and servers
//! retain only its end.

use bosun_host::WallTime;
use bosun_proto::cursor::RunPosition;

/// Longer lines are passed on in parts, so that an event fits the 4 MiB that gRPC clients accept by default.
const LINE_BYTES_MAX: usize = 256 << 10;

/// One reading of the output.
pub(super) struct NewLines {
    /// The last line that the client has got.
    position: RunPosition,
    /// The last line that was read.
    read: RunPosition,
    /// The output is read past what the client had.
    is_past: bool,
    has_gap: bool,
    /// The beginning of a line whose end has not come yet.
    unfinished: Vec<u8>,
}

impl NewLines {
    pub(super) fn after(position: RunPosition) -> Self {
        Self {
            position,
            read: RunPosition {
                run: position.run,
                ..RunPosition::default()
            },
            is_past: position.lines == 0,
            has_gap: false,
            unfinished: Vec::new(),
        }
    }

    /// The last line that was returned, or else the one at which this reading began.
    pub(super) fn position(&self) -> RunPosition {
        self.position
    }

    /// Whether no line was read.
    pub(super) fn is_empty(&self) -> bool {
        self.read.lines == 0
    }

    /// True once, if the output no longer has the last line that the client has got.
    pub(super) fn take_gap(&mut self) -> bool {
        std::mem::take(&mut self.has_gap)
    }

    /// Takes in more output. Returns its new whole lines, without their times.
    pub(super) fn push(&mut self, chunk: &[u8]) -> Vec<u8> {
        let mut output = std::mem::take(&mut self.unfinished);
        output.extend_from_slice(chunk);
        let (mut rest, mut new) = (&output[..], Vec::new());
        while let Some(length) = first_line(rest) {
            self.take(&rest[..length], &mut new);
            rest = &rest[length..];
        }
        self.unfinished = rest.to_vec();
        new
    }

    /// At the end of the output, returns a last line without a newline, if that is new.
    pub(super) fn finish(&mut self) -> Vec<u8> {
        let (last, mut new) = (std::mem::take(&mut self.unfinished), Vec::new());
        if !last.is_empty() {
            self.take(&last, &mut new);
        }
        new
    }

    fn take(&mut self, line: &[u8], new: &mut Vec<u8>) {
        // The later parts of a line have no time.
        let (time, text) = split_time(line).unwrap_or((self.read.time, line));
        let known = self.position;
        // The client's last line would have come before this one.
        if !self.is_past && time > known.time && (self.is_empty() || self.read.time == known.time) {
            (self.is_past, self.has_gap) = (true, true);
        }
        let before = if time == self.read.time {
            self.read.lines
        } else {
            0
        };
        (self.read.time, self.read.lines) = (time, before.saturating_add(1));
        if self.is_past {
            new.extend_from_slice(text);
            self.position = self.read;
        }
        self.is_past |= self.read == known;
    }
}

/// Whether output begins before the line at this position, so that it has all later lines although its beginning was cut off.
pub(super) fn begins_before(output: &[u8], position: RunPosition) -> bool {
    position.lines > 0 && split_time(output).is_some_and(|(time, _)| time < position.time)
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
    let time: WallTime = std::str::from_utf8(&line[..space]).ok()?.parse().ok()?;
    Some((time.timestamp_nanos_opt()?, &line[space + 1..]))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each word is a line, which begins with the second in which it was written.
    fn output(words: &str) -> Vec<u8> {
        let line = |word: &str| format!("2027-01-01T00:00:0{}.000000000Z {word}\n", &word[..1]).into_bytes();
        words.split_whitespace().flat_map(line).collect()
    }

    /// What a client that has `got` some lines gets of the output `kept`, with `!` for a gap.
    fn resumed(got: &str, kept: &str) -> String {
        let mut first = NewLines::after(RunPosition::default());
        first.push(&output(got));
        let mut second = NewLines::after(first.position());
        let new: Vec<u8> = output(kept)
            .chunks(7)
            .flat_map(|chunk| second.push(chunk))
            .collect();
        let gap = if second.take_gap() { "! " } else { "" };
        format!(
            "{gap}{}",
            String::from_utf8(new).unwrap().trim_end().replace('\n', " ")
        )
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
    }

    #[test]
    fn a_long_line_comes_in_parts_of_whole_characters() {
        let text = format!("x{}", "é".repeat(LINE_BYTES_MAX));
        let line = format!("2027-01-01T00:00:00.000000000Z x{text}");
        let mut lines = NewLines::after(RunPosition::default());
        let mut parts: Vec<_> = line
            .as_bytes()
            .chunks(32 << 10)
            .map(|chunk| lines.push(chunk))
            .collect();
        parts.push(lines.finish());
        assert!(
            parts
                .iter()
                .all(|part| part.len() <= LINE_BYTES_MAX && str::from_utf8(part).is_ok())
        );
        assert!(parts.concat() == format!("x{text}").as_bytes());
    }
}
