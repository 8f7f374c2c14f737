//! Owns the reading of YAML (and JSON, which is nearly a subset) into trees with lines, one per document, within limits.
//!
//! The parser crate delivers events; the tree is built here, because only so are duplicate keys, depth, aliases and the
//! meaning of scalars ours to decide.

mod builder;
mod encoding;
mod json_text;
mod likely_cause;
mod scalar;
mod tree;

pub use encoding::decode;
pub use likely_cause::likely_cause;
pub use tree::{YamlContent, YamlField, YamlNode, YamlStyle};

use builder::{BuildError, Builder};
use granit_parser::{ErrorKind, Event, Marker, Options, Parser, ScalarStyle, ScanError};
use std::borrow::Cow;
use std::fmt;

/// Why text is not a readable document, and where.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct YamlError {
    /// The line, from 1.
    pub line: usize,
    /// What is wrong and what to do.
    pub message: String,
    /// Set if a duplicate field is the cause. The message then begins with the text of this value.
    pub duplicate: Option<DuplicateField>,
}

impl YamlError {
    /// An error that is not about a duplicate field.
    pub fn new(line: usize, message: String) -> Self {
        Self {
            line,
            message,
            duplicate: None,
        }
    }
}

/// A field that occurs twice in one mapping.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DuplicateField {
    /// The name of the field, without its path.
    pub name: String,
}

impl fmt::Display for DuplicateField {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "the field {:?} is given twice", self.name)
    }
}

/// Reading stops after this many documents of a file with errors.
const ERRORS_MAX: usize = 100;

/// Reads all documents of `text`, which is YAML or JSON. Empty documents are left out.
///
/// # Errors
/// The first thing that is wrong, with its line.
pub fn documents(text: &str) -> Result<Vec<YamlNode>, YamlError> {
    documents_within(text, builder::VALUES_MAX)
}

/// The same for text that may hold at most `values_max` values, with field names and after its aliases are expanded.
///
/// # Errors
/// The first thing that is wrong, with its line.
pub fn documents_within(text: &str, values_max: usize) -> Result<Vec<YamlNode>, YamlError> {
    read(text, 1, values_max).into_iter().collect()
}

/// Reads all documents of `text`, each by itself: one that cannot be read does not keep the others back. Empty documents are left
/// out.
pub fn each_document(text: &str) -> Vec<Result<YamlNode, YamlError>> {
    read(text, ERRORS_MAX, builder::VALUES_MAX)
}

/// A manifest as `kubectl apply -f` reads it. kubectl completes the last line, and so a block that ends there. Kustomize does not.
pub fn with_final_newline(text: &str) -> Cow<'_, str> {
    if text.ends_with('\n') {
        Cow::Borrowed(text)
    } else {
        Cow::Owned(format!("{text}\n"))
    }
}

fn read(text: &str, errors_max: usize, values_max: usize) -> Vec<Result<YamlNode, YamlError>> {
    let text = &*encoding::without_marks(text);
    let text = &*json_text::readable(text);
    let mut reader = Reader {
        text,
        builder: Builder::new(values_max),
        found: Vec::new(),
        errors_left: errors_max,
    };
    let mut next = Some(Position::default());
    while let Some(from) = next {
        next = reader.read(from);
    }
    reader
        .found
        .retain(|found| !matches!(found, Ok(node) if matches!(node.content, YamlContent::Null)));
    reader.found
}

/// A place in the text.
#[derive(Clone, Copy, Default)]
struct Position {
    byte: usize,
    /// How many lines end before it.
    lines: usize,
}

impl Position {
    /// The place that a parser calls so, when it has begun to read here.
    fn plus(self, marker: &Marker) -> Self {
        Self {
            byte: self.byte + marker.byte_offset().unwrap_or_default(),
            lines: self.lines + marker.line() - 1,
        }
    }
}

struct Reader<'t> {
    text: &'t str,
    builder: Builder,
    found: Vec<Result<YamlNode, YamlError>>,
    errors_left: usize,
}

impl Reader<'_> {
    /// Reads on from a place in the text. JSON values may follow each other without a `---` between them, which is not YAML.
    /// Then this returns the place of the next value, where a new parser has to start.
    fn read(&mut self, from: Position) -> Option<Position> {
        let text = self.text;
        let mut options = Options::default();
        options.set_emit_comments(false);
        // As in the YAML libraries of Kubernetes, a block ends where the text ends.
        options.block_scalar_eof_without_line_feed = true;
        let mut parser = Parser::new_from_str_with_options(&text[from.byte..], options);
        let mut has_just_ended = false;
        while let Some(next) = parser.next_event() {
            let error = match next {
                Ok((mut event, span)) => {
                    let at = from.plus(&span.start);
                    // The parser makes up a `~` for an omitted value.
                    if let Event::Scalar(scalar, ScalarStyle::Plain, ..) = &mut event
                        && scalar == "~"
                        && text.as_bytes().get(at.byte) != Some(&b'~')
                    {
                        *scalar = "".into();
                    }
                    has_just_ended = event == Event::DocumentEnd;
                    match self.builder.event(event, at.lines + 1) {
                        Ok(()) if has_just_ended => {
                            self.found.extend(self.builder.take_document().map(Ok));
                            continue;
                        }
                        Ok(()) => continue,
                        Err(error) => self.explained(at, error),
                    }
                }
                Err(error) => {
                    let at = from.plus(error.marker());
                    if has_just_ended && *error.kind() == ErrorKind::ExpectedDocumentStart {
                        if self.is_next_json_value(from, at) {
                            return Some(at);
                        }
                        // The parser takes the lines before for a document, but they are a part of one.
                        self.found.pop();
                    }
                    self.syntax_error(at, &error)
                }
            };
            self.builder.abandon();
            self.errors_left -= 1;
            has_just_ended = false;
            if !matches!(parser.proceed_next_document(), Ok(true)) {
                self.found.push(Err(error));
                break;
            }
            if self.errors_left == 0 || self.builder.is_full() {
                let message = format!("{}; the documents after this one were not read", error.message);
                self.found.push(Err(YamlError { message, ..error }));
                break;
            }
            self.found.push(Err(error));
        }
        None
    }

    /// Whether a JSON value ends before a place, and another one begins there.
    fn is_next_json_value(&self, from: Position, at: Position) -> bool {
        let (before, after) = (self.text[from.byte..at.byte].trim(), &self.text[at.byte..]);
        before.starts_with('{') && before.ends_with('}') && after.starts_with('{')
    }

    fn syntax_error(&self, at: Position, error: &ScanError) -> YamlError {
        let message = match error.kind() {
            // The parser has a bound of its own, above ours.
            ErrorKind::RecursionLimitExceeded => builder::too_deep(),
            ErrorKind::ExpectedDocumentStart => {
                "not valid YAML: this line does not belong to those before it; look at its indentation, or begin another document \
                 with a line ---"
                    .to_owned()
            }
            _ => format!("not valid YAML: {}{}", error.info(), self.hint(at)),
        };
        self.explained(at, message.into())
    }

    /// The commonest causes of a syntax error, said in plain words.
    fn hint(&self, at: Position) -> &'static str {
        let (before, line) = self.lines_at(at);
        if [before, line]
            .iter()
            .any(|line| line.trim_start_matches(' ').starts_with('\t'))
        {
            " (the line is indented with a tab; YAML wants spaces)"
        } else {
            " (look at the indentation, quotes and colons of this line and the one before)"
        }
    }

    /// The error, or what is probably its cause.
    fn explained(&self, at: Position, error: BuildError) -> YamlError {
        let (before, line) = self.lines_at(at);
        let causes = [(at.lines + 1, line), (at.lines, before)];
        let cause = causes.into_iter().find_map(|(line, text)| {
            let message = likely_cause(text)?;
            Some(YamlError::new(line, message))
        });
        cause.unwrap_or(YamlError {
            line: at.lines + 1,
            message: error.message,
            duplicate: error.duplicate,
        })
    }

    /// The line before a place, and its own.
    fn lines_at(&self, at: Position) -> (&str, &str) {
        let (before, after) = self.text.split_at(at.byte);
        let start = before.rfind('\n').map_or(0, |end| end + 1);
        let length = after.find('\n').unwrap_or(after.len());
        let line = &self.text[start..at.byte + length];
        (self.text[..start].lines().next_back().unwrap_or_default(), line)
    }
}

#[cfg(test)]
#[path = "yaml_tests.rs"]
mod tests;
