//! The gap mark: a line that stands where output of a container is missing.
//!
//! The mark is a part of the text, so it reaches the archive and kubectl. Its time ends with `+00:00`,
//! and that of every other line with `Z`. So in output with times, a container cannot write a line that counts as a mark.

use chrono::{DateTime, Utc};

/// The text of a mark before its reason.
pub const PREFIX: &str = "bosun: output may be missing here: ";
/// The error with which an agent answers a request for output that it has removed.
pub const REMOVED: &str = "the node has removed the output, because the output was old or the disk was full";
/// A part of the message of an ended container whose last output could not be stored.
pub const END_IS_LOST: &str = "lines of its output are lost";

/// A whole mark. `time` is that of the first line after the gap, and absent in output without times.
pub fn mark(time: Option<DateTime<Utc>>, reason: &str) -> String {
    let time = time.map(|time| time.format("%Y-%m-%dT%H:%M:%S%.9f+00:00 ").to_string());
    format!(
        "{}{PREFIX}{}\n",
        time.unwrap_or_default(),
        reason.replace('\n', " ")
    )
}

/// The reason of the gap, if this line of output with times is a mark.
pub fn reason(line: &[u8]) -> Option<&str> {
    let after_nanoseconds = line.get("2026-01-01T00:00:00.000000000".len()..)?;
    reason_without_time(after_nanoseconds.strip_prefix(b"+00:00 ")?)
}

/// The reason of the gap, if this line of output without times looks like a mark.
pub fn reason_without_time(line: &[u8]) -> Option<&str> {
    let reason = line.strip_prefix(PREFIX.as_bytes())?;
    Some(str::from_utf8(reason).ok()?.trim_end())
}
