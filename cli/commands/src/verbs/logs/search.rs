//! `bosun logs --grep`: keeps the lines that contain a text.

use bytes::{Bytes, BytesMut};

/// The texts that are searched for. Without any, all lines are kept.
#[derive(Clone, Debug, Default)]
pub(super) struct Search(Vec<SearchedText>);

#[derive(Clone, Debug)]
struct SearchedText {
    text: Vec<u8>,
    ignores_case: bool,
}

impl Search {
    /// A text without capital letters is found in any case.
    pub(super) fn new(texts: &[String]) -> Self {
        let texts = texts.iter().map(|text| SearchedText {
            text: text.clone().into_bytes(),
            ignores_case: !text.contains(char::is_uppercase),
        });
        Self(texts.collect())
    }

    /// Whether a line is kept.
    pub(super) fn finds(&self, line: &[u8]) -> bool {
        self.0.is_empty() || self.0.iter().any(|searched| searched.is_in(line))
    }

    /// The lines of a chunk that are kept.
    pub(super) fn keep(&self, chunk: Bytes) -> Bytes {
        if self.0.is_empty() {
            return chunk;
        }
        let mut kept = BytesMut::new();
        for line in chunk.split_inclusive(|byte| *byte == b'\n') {
            if self.finds(line) {
                kept.extend_from_slice(line);
            }
        }
        kept.freeze()
    }
}

impl SearchedText {
    fn is_in(&self, line: &[u8]) -> bool {
        if self.text.is_empty() {
            return true;
        }
        if self.ignores_case && !self.text.is_ascii() {
            return String::from_utf8_lossy(line)
                .to_lowercase()
                .contains(&*String::from_utf8_lossy(&self.text));
        }
        let is_here = |part: &[u8]| {
            if self.ignores_case {
                part.eq_ignore_ascii_case(&self.text)
            } else {
                part == self.text
            }
        };
        line.windows(self.text.len()).any(is_here)
    }
}

#[cfg(test)]
mod tests {
    use super::Search;

    #[test]
    fn lines_with_one_of_the_texts_are_kept() {
        const LINES: &str = "all is well\nERROR: disk full\nError 7\nlate";
        let cases: [(&[&str], &str); 6] = [
            (&[], LINES),
            (&["error"], "ERROR: disk full\nError 7\n"),
            (&["Error"], "Error 7\n"),
            (&["disk", "late"], "ERROR: disk full\nlate"),
            (&["nothing"], ""),
            (&[""], LINES),
        ];
        for (texts, expected) in cases {
            let texts: Vec<String> = texts.iter().map(|text| (*text).to_owned()).collect();
            assert_eq!(Search::new(&texts).keep(LINES.into()), expected, "{texts:?}");
        }
    }
}
