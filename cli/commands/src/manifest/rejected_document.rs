//! A document that is not sent: its position, what it is, and why it is rejected, in one line.

use super::Purpose;
use bosun_proto::Kind;
use bosun_proto::absent_kinds::AbsentKind;
use std::fmt;

/// How many mistakes of one document are told.
const MISTAKES_SHOWN_MAX: usize = 5;

/// Where a document stands.
#[derive(Clone, Debug)]
pub(super) struct DocumentPosition {
    pub(super) source: String,
    /// The number of the document in its file, from 1; absent when the file has one only.
    pub(super) document: Option<usize>,
    pub(super) line: usize,
}

impl DocumentPosition {
    /// Another line of the same document.
    pub(super) fn at(&self, line: usize) -> Self {
        Self { line, ..self.clone() }
    }
}

impl fmt::Display for DocumentPosition {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}:{}", self.source, self.line)?;
        self.document
            .map_or(Ok(()), |number| write!(formatter, " (document {number})"))
    }
}

/// Something that must be mended before a document is sent.
#[derive(Clone, Debug)]
pub(super) struct Mistake {
    pub(super) line: usize,
    pub(super) message: String,
}

/// A document that is not sent.
#[derive(Clone, Debug)]
pub struct RejectedDocument {
    pub(super) purpose: Purpose,
    pub(super) position: DocumentPosition,
    /// `Job hello`, as far as it is known.
    pub(super) what: String,
    /// At least one.
    pub(super) mistakes: Vec<Mistake>,
}

impl RejectedDocument {
    /// Whether this may have been a Job or a pod. A document of an unknown kind, or that is not YAML, may have been one.
    pub(crate) fn may_be_work(&self) -> bool {
        let kind = self.what.split(' ').next().unwrap_or_default();
        AbsentKind::parse_word(kind).is_none()
            && Kind::parse_word(kind).is_none_or(|kind| matches!(kind, Kind::Job | Kind::Pod))
    }
}

impl fmt::Display for RejectedDocument {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let first = self
            .mistakes
            .first()
            .map_or(self.position.line, |mistake| mistake.line);
        let space = if self.what.is_empty() { "" } else { " " };
        let participle = self.purpose.participle();
        write!(
            formatter,
            "{}: {}{space}not {participle}",
            self.position.at(first),
            self.what
        )?;
        let mut line = first;
        for (number, mistake) in self.mistakes.iter().take(MISTAKES_SHOWN_MAX).enumerate() {
            formatter.write_str(if number == 0 { ": " } else { "; " })?;
            if mistake.line != line {
                line = mistake.line;
                write!(formatter, "line {line}: ")?;
            }
            formatter.write_str(&mistake.message)?;
        }
        match self.mistakes.len().saturating_sub(MISTAKES_SHOWN_MAX) {
            0 => Ok(()),
            more => write!(formatter, "; and {more} more"),
        }
    }
}
