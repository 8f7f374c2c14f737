//! The end of a container's log, as Docker had it at one moment. Pure.

use super::frames::{FrameSource, Frames};
use crate::logs::filter::{LogRecord, TIME_BYTES};

/// The length of the head of a record: its time, its stream and its tag.
const HEAD_BYTES: usize = TIME_BYTES + " stdout F".len();
/// What Docker stores with the text of each record, at most, in bytes.
const JSON_BYTES: usize = r#"{"log":"","stream":"stdout","time":""}"#.len() + TIME_BYTES + 1;
/// Docker splits lines into records of this size, in bytes. All of them have the same time.
const PART_BYTES: usize = 16 << 10;

/// Records in the format of [`crate::logs::filter`]. No larger than Docker's files.
#[derive(Default)]
pub(super) struct Excerpt {
    records: Vec<u8>,
    /// Where each record begins. Each has a whole head.
    starts: Vec<usize>,
    stored_bytes: usize,
}

/// A record: the last of `count` with this head.
#[derive(Clone)]
pub(super) struct Position {
    head: Vec<u8>,
    count: usize,
}

impl Excerpt {
    /// Adds the frames that have arrived whole. The error is Docker's.
    pub(super) fn push_frames(&mut self, frames: &mut Frames) -> Result<(), String> {
        while let Some(frame) = frames.next_whole() {
            match frame.source {
                FrameSource::Stdout => self.push(" stdout ", &frame.data),
                FrameSource::Stderr => self.push(" stderr ", &frame.data),
                FrameSource::Docker => return Err(frame.message()),
            }
        }
        Ok(())
    }

    /// Adds the whole answer for a container with a terminal. Only the repeated time separates the parts of a long line there.
    pub(super) fn push_terminal_output(&mut self, output: &[u8]) {
        for mut line in output.split_inclusive(|byte| *byte == b'\n') {
            while let Some(rest) = line.get(PART_BYTES..)
                && let Some(next) = rest.windows(TIME_BYTES).position(|text| line.starts_with(text))
            {
                self.push(" stdout ", &line[..PART_BYTES + next]);
                line = &rest[next..];
            }
            self.push(" stdout ", line);
        }
    }

    /// Adds a message of Docker: `TIME TEXT`.
    fn push(&mut self, stream: &str, message: &[u8]) {
        let Some(text) = message.get(TIME_BYTES + 1..) else {
            return;
        };
        self.stored_bytes += JSON_BYTES + text.iter().copied().map(json_bytes).sum::<usize>();
        let (tag, text) = text.strip_suffix(b"\n").map_or(("P ", text), |line| ("F ", line));
        self.starts.push(self.records.len());
        for part in [&message[..TIME_BYTES], stream.as_bytes(), tag.as_bytes(), text] {
            self.records.extend_from_slice(part);
        }
    }

    /// The number of records.
    pub(super) fn count(&self) -> usize {
        self.starts.len()
    }

    /// The size of the records in Docker's files, or slightly more.
    pub(super) fn stored_bytes(&self) -> usize {
        self.stored_bytes
    }

    /// The record with this index.
    pub(super) fn record(&self, index: usize) -> Option<LogRecord<'_>> {
        let end = self.starts.get(index + 1).copied().unwrap_or(self.records.len());
        LogRecord::parse(&self.records[*self.starts.get(index)?..end])
    }

    /// The position of the last record.
    pub(super) fn end(&self) -> Option<Position> {
        let last = self.heads().next_back()?;
        Some(Position {
            head: last.to_vec(),
            count: self.heads().filter(|head| *head == last).count(),
        })
    }

    /// The index of the record that follows `position`; `None` if the excerpt lacks that position.
    pub(super) fn index_after(&self, position: &Position) -> Option<usize> {
        let mut alike = self
            .heads()
            .enumerate()
            .filter(|(_, head)| *head == position.head);
        alike.nth(position.count - 1).map(|(index, _)| index + 1)
    }

    /// Whether earlier records with the head of `position` may precede the excerpt, so that [`Self::index_after`] would skip some.
    pub(super) fn may_begin_within(&self, position: &Position) -> bool {
        let stream = &position.head[TIME_BYTES..HEAD_BYTES - 1];
        // Records of the other stream may lie between the parts of a line.
        let is_part = position.head.ends_with(b"P");
        let first = self
            .heads()
            .find(|head| !is_part || head[TIME_BYTES..].starts_with(stream));
        first == Some(position.head.as_slice())
    }

    fn heads(&self) -> impl DoubleEndedIterator<Item = &[u8]> {
        self.starts
            .iter()
            .map(|start| &self.records[*start..start + HEAD_BYTES])
    }
}

/// The most that one byte of text adds to Docker's JSON.
fn json_bytes(byte: u8) -> usize {
    match byte {
        b'\n' | b'\r' | b'"' | b'\\' => 2,
        0..0x20 | b'<' | b'>' | b'&' => 6,
        // The first of three bytes, as of U+2028 and U+FFFD, which take six.
        0xe2 | 0xef => 4,
        _ => 1,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::logs::LogRequest;
    use crate::logs::filter::LogFilter;

    fn time(second: &str) -> String {
        format!("2026-01-01T00:00:0{second}.000000000Z")
    }

    fn frame(source: u8, text: &str) -> Vec<u8> {
        let length = u32::try_from(text.len()).unwrap().to_be_bytes();
        [&[source, 0, 0, 0][..], &length, text.as_bytes()].concat()
    }

    /// Each word is a record, which begins with its second. A dot ends a line. The frames arrive in parts.
    fn excerpt(words: &str) -> Excerpt {
        let (mut excerpt, mut frames) = (Excerpt::default(), Frames::default());
        for word in words.split(' ') {
            let message = format!("{} {}", time(&word[..1]), word[1..].replace('.', "\n"));
            for part in frame(1, &message).chunks(20) {
                frames.push(part);
                excerpt.push_frames(&mut frames).unwrap();
            }
        }
        excerpt
    }

    fn text(excerpt: &Excerpt, request: &LogRequest) -> String {
        let (mut filter, mut text) = (LogFilter::new(request), Vec::new());
        for index in 0..excerpt.count() {
            filter.take(&excerpt.record(index).unwrap(), &mut text);
        }
        String::from_utf8(text).unwrap()
    }

    #[test]
    fn a_long_line_has_one_time_and_bytes_are_counted() {
        let request = LogRequest {
            timestamps: true,
            limit_bytes: Some(39),
            ..LogRequest::default()
        };
        assert_eq!(
            text(&excerpt("1abc 2def. 3ghi."), &request),
            format!("{} abcdef\n2", time("1"))
        );
    }

    #[test]
    fn a_long_line_of_a_terminal_has_no_times_within() {
        let (mut excerpt, time, part) = (Excerpt::default(), time("1"), "x".repeat(PART_BYTES));
        excerpt.push_terminal_output(format!("{time} {part}{time} y\r\n{time} z").as_bytes());
        assert_eq!(text(&excerpt, &LogRequest::default()), format!("{part}y\r\nz"));
    }

    #[test]
    fn an_error_of_docker_is_no_output() {
        let (mut excerpt, mut frames) = (excerpt("1a."), Frames::default());
        frames.push(&frame(3, "disk\n"));
        assert_eq!(
            excerpt.push_frames(&mut frames),
            Err("Docker reports: disk".to_owned())
        );
        assert_eq!(excerpt.count(), 1);
    }

    #[test]
    fn only_an_overlap_shows_where_to_go_on() {
        for (earlier, later, expected) in [
            ("1a. 2b.", "1a. 2b. 3c.", Some(2)),
            ("1a. 2b.", "3c. 4d.", None),
            ("1a. 2x 2x", "1a. 2x 2x 2x 2x.", Some(3)),
            ("1a. 2x 2x", "2x 2x 2x.", None),
        ] {
            let (position, excerpt) = (excerpt(earlier).end().unwrap(), excerpt(later));
            let start = excerpt
                .index_after(&position)
                .filter(|_| !excerpt.may_begin_within(&position));
            assert_eq!(start, expected, "{later}");
        }
    }
}
