//! Owns the step from bytes to text: UTF-8, or the UTF-16 that PowerShell writes with `>`.

use crate::YamlError;
use std::borrow::Cow;

/// U+FEFF. At the beginning of a file it says how the text is encoded; it is no part of the text.
const BYTE_ORDER_MARK: char = '\u{feff}';

/// The text that bytes hold, without its byte-order mark. Without a mark, they are UTF-8.
///
/// # Errors
/// The first line with bytes that are no text.
pub fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, YamlError> {
    let (text, _, is_malformed) = encoding_rs::UTF_8.decode(bytes);
    if !is_malformed {
        return Ok(text);
    }
    let valid = text
        .chars()
        .take_while(|char| *char != char::REPLACEMENT_CHARACTER);
    Err(YamlError {
        line: 1 + valid.filter(|char| *char == '\n').count(),
        message: "not UTF-8 text; save the file as UTF-8".to_owned(),
        duplicate: None,
    })
}

/// The text without the marks at the beginning of its lines. Files that were joined have one at the beginning of each.
pub(crate) fn without_marks(text: &str) -> Cow<'_, str> {
    if !text.contains(BYTE_ORDER_MARK) {
        return Cow::Borrowed(text);
    }
    let lines = text.split_inclusive('\n');
    Cow::Owned(
        lines
            .map(|line| line.trim_start_matches(BYTE_ORDER_MARK))
            .collect(),
    )
}

#[cfg(test)]
mod tests {
    use super::{decode, without_marks};

    #[test]
    fn text_comes_out_of_every_encoding() {
        let text = "a: é\nb: 😀\n";
        let units: Vec<u16> = text.encode_utf16().collect();
        let little: Vec<u8> = units.iter().flat_map(|unit| unit.to_le_bytes()).collect();
        let big: Vec<u8> = units.iter().flat_map(|unit| unit.to_be_bytes()).collect();
        for bytes in [
            text.as_bytes().to_vec(),
            [b"\xef\xbb\xbf", text.as_bytes()].concat(),
            [b"\xff\xfe", &*little].concat(),
            [b"\xfe\xff", &*big].concat(),
        ] {
            assert_eq!(decode(&bytes).unwrap(), text, "{bytes:x?}");
        }
        assert_eq!(decode(b"").unwrap(), "");
    }

    #[test]
    fn what_is_no_text_is_refused_by_line() {
        for (bytes, line) in [
            (&b"a: 1\nb: \xff\n"[..], 2),
            (b"\xff\xfea\0\n\0\0\xd8a\0", 2),
            (b"\xff\xfea\0b", 1),
        ] {
            let error = decode(bytes).unwrap_err();
            assert!(
                error.message.contains("save the file as UTF-8"),
                "{}",
                error.message
            );
            assert_eq!(error.line, line, "{bytes:x?}");
        }
    }

    #[test]
    fn marks_are_dropped_at_the_beginning_of_lines_only() {
        assert_eq!(
            without_marks("\u{feff}a: 1\n\u{feff}b: x\u{feff}y\n"),
            "a: 1\nb: x\u{feff}y\n"
        );
    }
}
