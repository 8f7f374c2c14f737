//! Selects what a [`LogRequest`] wants from the records of a container's output.
//!
//! A record is `TIME STREAM TAG TEXT`. The tag `P` says that the next record of the stream continues the line. Source:
//! the format of log files in the container runtime interface of Kubernetes (CRI). The tag `G` is our own: output is
//! missing here, and the text says why.

use std::borrow::Cow;

use bosun_host::WallTime;
use bosun_proto::output_gap;

use super::LogRequest;

/// How times are written, always with this length, so that they can be compared as text.
const TIME_FORMAT: &str = "%Y-%m-%dT%H:%M:%S%.9fZ";
pub(crate) const TIME_BYTES: usize = 30;

/// One of the two output streams.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Stream {
    #[default]
    Stdout,
    Stderr,
}

/// A line of output, or a part of one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LogRecord<'a> {
    /// When it was written, in any form of RFC 3339.
    pub(crate) time: &'a str,
    pub(crate) stream: Stream,
    /// The next record of the stream continues the line.
    pub(crate) is_partial: bool,
    /// Output is missing here, and the text is the reason.
    is_gap: bool,
    /// Without the newline at its end.
    pub(crate) text: &'a [u8],
}

impl<'a> LogRecord<'a> {
    /// Parses a line of a log file. `None` if it is damaged.
    pub(crate) fn parse(line: &'a [u8]) -> Option<Self> {
        let mut parts = line.splitn(4, |byte| *byte == b' ');
        let time = std::str::from_utf8(parts.next()?).ok()?;
        let stream = match parts.next()? {
            b"stderr" => Stream::Stderr,
            _ => Stream::Stdout,
        };
        let tag = parts.next()?;
        Some(Self {
            time,
            stream,
            is_partial: tag.starts_with(b"P"),
            is_gap: tag == b"G",
            text: parts.next()?,
        })
    }

    /// Its time in [`TIME_FORMAT`]. containerd writes the local time of the node.
    pub(super) fn normal_time(&self) -> Option<Cow<'a, str>> {
        if self.time.len() == TIME_BYTES && self.time.ends_with('Z') {
            return Some(Cow::Borrowed(self.time));
        }
        let time = chrono::DateTime::parse_from_rfc3339(self.time).ok()?;
        Some(Cow::Owned(text_of(time.into())))
    }
}

/// A time in [`TIME_FORMAT`].
pub(crate) fn text_of(time: WallTime) -> String {
    time.format(TIME_FORMAT).to_string()
}

/// The state of one reading.
pub(crate) struct LogFilter {
    since: Option<String>,
    timestamps: bool,
    skip_lines: u64,
    bytes_left: Option<u64>,
    /// The last selected record was a partial one. Both streams share a line, so that a time only stands at its beginning.
    inside_line: bool,
    /// The time of the last selected record.
    time: String,
    /// Why output is missing before the next record.
    gap: Option<&'static str>,
}

impl LogFilter {
    /// Selects everything that the request wants but for the last lines, which takes [`LogFilter::skip`].
    pub(crate) fn new(request: &LogRequest) -> Self {
        Self {
            since: request.since.map(text_of),
            timestamps: request.timestamps,
            skip_lines: 0,
            bytes_left: request.limit_bytes,
            inside_line: false,
            time: String::new(),
            gap: None,
        }
    }

    /// Skips the first `lines` that are selected.
    pub(super) fn skip(&mut self, lines: u64) {
        self.skip_lines = lines;
    }

    /// Whether the record is recent enough.
    pub(super) fn is_recent(&self, record: &LogRecord<'_>) -> bool {
        let Some(since) = &self.since else {
            return true;
        };
        record.normal_time().is_some_and(|time| *time >= **since)
    }

    /// Whether as many bytes were selected as are wanted.
    pub(crate) fn is_full(&self) -> bool {
        self.bytes_left == Some(0)
    }

    /// Notes a gap before the next record. The gap is marked if that record is selected.
    pub(crate) fn note_gap(&mut self, reason: &'static str) {
        self.gap = Some(reason);
    }

    /// Appends a gap mark to `out`.
    pub(super) fn mark_gap(&mut self, reason: &str, out: &mut Vec<u8>) {
        if std::mem::take(&mut self.inside_line) {
            self.push(b"\n", out);
        }
        let time = self
            .timestamps
            .then(|| self.time.parse().unwrap_or(WallTime::UNIX_EPOCH));
        self.push(output_gap::mark(time, reason).as_bytes(), out);
    }

    /// Appends what is wanted of a record to `out`.
    pub(crate) fn take(&mut self, record: &LogRecord<'_>, out: &mut Vec<u8>) {
        let gap = self.gap.take();
        if !self.is_recent(record) {
            return;
        }
        if self.skip_lines > 0 {
            self.skip_lines -= u64::from(!record.is_partial);
            return;
        }
        record.time.clone_into(&mut self.time);
        if let Some(reason) = gap {
            self.mark_gap(reason, out);
        }
        if record.is_gap {
            return self.mark_gap(&String::from_utf8_lossy(record.text), out);
        }
        let was_inside = std::mem::replace(&mut self.inside_line, record.is_partial);
        if self.timestamps
            && !was_inside
            && let Some(time) = record.normal_time()
        {
            self.push(time.as_bytes(), out);
            self.push(b" ", out);
        }
        self.push(record.text, out);
        if !record.is_partial {
            self.push(b"\n", out);
        }
    }

    /// Appends as much of `bytes` as is still wanted to `out`.
    fn push(&mut self, bytes: &[u8], out: &mut Vec<u8>) {
        let wanted = self
            .bytes_left
            .map_or(usize::MAX, |left| usize::try_from(left).unwrap_or(usize::MAX));
        let bytes = &bytes[..bytes.len().min(wanted)];
        out.extend_from_slice(bytes);
        self.bytes_left = self.bytes_left.map(|left| left - bytes.len() as u64);
    }
}
