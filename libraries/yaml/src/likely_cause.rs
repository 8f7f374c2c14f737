//! Owns the likely causes of a mistake that no message of a parser names: templates that were not rendered, and characters that
//! look like a space.

/// What in a line is probably the cause of a mistake that was found in it: a sentence with the way out.
pub fn likely_cause(line: &str) -> Option<String> {
    if let Some(template) = template_in(line) {
        return Some(format!(
            "{template} belongs to a template, not to a manifest; render it first, for example with `helm template`"
        ));
    }
    let (column, name) = odd_space(line)?;
    Some(format!(
        "column {column} has {name} where an ordinary space belongs; replace it"
    ))
}

/// What stands between `{{` and `}}`, or `{%` and `%}`, with these marks.
fn template_in(line: &str) -> Option<&str> {
    [("{{", "}}"), ("{%", "%}")]
        .into_iter()
        .find_map(|(open, close)| {
            let (before, after) = line.split_once(open)?;
            if before.matches('"').count() % 2 == 1 {
                // Text in quotes may hold anything, and has not stopped the parser.
                return None;
            }
            let length = after.find(close).map_or(after.len(), |end| end + close.len());
            Some(line[before.len()..before.len() + open.len() + length].trim_end())
        })
}

/// The column (from 1) and the name of a character that looks like a space, is none for YAML, and stands where one matters: in
/// the indentation, or after a dash or colon.
fn odd_space(line: &str) -> Option<(usize, String)> {
    let mut is_indentation = true;
    let mut before = ' ';
    for (index, char) in line.chars().enumerate() {
        if only_looks_like_space(char) && (is_indentation || before == ':') {
            let name = match char {
                '\u{a0}' => "a non-breaking space (U+00A0)".to_owned(),
                _ => format!("the character U+{:04X}", u32::from(char)),
            };
            return Some((index + 1, name));
        }
        is_indentation &= matches!(char, ' ' | '-');
        before = char;
    }
    None
}

/// Whether a character looks like a space, or like nothing, and is none for YAML.
pub(crate) fn only_looks_like_space(char: char) -> bool {
    (char.is_whitespace() && !char.is_ascii()) || matches!(char, '\u{200b}' | '\u{2060}' | '\u{feff}')
}

#[cfg(test)]
mod tests {
    use super::likely_cause;

    #[test]
    fn the_cause_is_named_with_its_place() {
        for (line, expected) in [
            ("name: {{ .Values.name }}-x", "{{ .Values.name }} belongs"),
            ("{{- if .Values.on }}", "{{- if .Values.on }} belongs"),
            ("{{ include \"x\" .", "{{ include \"x\" . belongs"),
            ("{% if on %}", "{% if on %} belongs"),
            ("\u{a0} name: x", "column 1 has a non-breaking space (U+00A0)"),
            ("  -\u{a0}name: x", "column 4 has a non-breaking space"),
            ("  name:\u{a0}x", "column 8 has a non-breaking space"),
            (" \u{200b}name: x", "column 2 has the character U+200B"),
        ] {
            let cause = likely_cause(line).unwrap_or_default();
            assert!(cause.starts_with(expected), "{line:?}: {cause}");
        }
        for line in [
            "",
            "name: x",
            "text: dix\u{a0}euros",
            "a: {b: {c: d}}",
            "a: \"{{ x }}\" b",
        ] {
            assert_eq!(likely_cause(line), None, "{line:?}");
        }
    }
}
