//! Field selectors: `status.phase!=Failed,spec.nodeName=n1`.

use std::fmt;
use std::str::FromStr;

use super::SelectorError;

/// Terms that must all hold. Without any, everything is chosen.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FieldSelector {
    /// In the order given.
    pub terms: Vec<FieldTerm>,
}

/// One field's value, wanted or not.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FieldTerm {
    /// The path of the field: `metadata.name`.
    pub path: String,
    /// The value, as text.
    pub value: String,
    /// Whether the field must have the value; otherwise it must not.
    pub equal: bool,
}

impl FieldSelector {
    /// Whether an object meets all terms, given its fields' values as text. A field that `value_of` does not know counts as
    /// empty; whether the kind has it must be asked before.
    pub fn matches(&self, value_of: impl Fn(&str) -> Option<String>) -> bool {
        let holds = |term: &FieldTerm| (value_of(&term.path).unwrap_or_default() == term.value) == term.equal;
        self.terms.iter().all(holds)
    }

    /// Whether everything is chosen.
    pub fn is_empty(&self) -> bool {
        self.terms.is_empty()
    }
}

impl FromStr for FieldSelector {
    type Err = SelectorError;

    /// A backslash takes the meaning from a comma, an equals sign or a backslash in a value. Between two commas may be nothing,
    /// as in Kubernetes.
    fn from_str(text: &str) -> Result<Self, SelectorError> {
        Ok(Self {
            terms: split_terms(text)
                .into_iter()
                .filter(|term| !term.trim().is_empty())
                .map(parse_term)
                .collect::<Result<_, _>>()?,
        })
    }
}

/// The terms between the commas without a backslash before them.
fn split_terms(text: &str) -> Vec<&str> {
    let (mut terms, mut start, mut escaped) = (Vec::new(), 0, false);
    for (at, letter) in text.char_indices() {
        if letter == ',' && !escaped {
            terms.push(&text[start..at]);
            start = at + 1;
        }
        escaped = letter == '\\' && !escaped;
    }
    terms.push(&text[start..]);
    terms
}

fn parse_term(term: &str) -> Result<FieldTerm, SelectorError> {
    let wrong = |why: &str| SelectorError(format!("field selector term {term:?}: {why}"));
    let at = term
        .find('=')
        .ok_or_else(|| wrong("write it like status.phase=Running or status.phase!=Running"))?;
    let (left, right) = (&term[..at], &term[at + 1..]);
    let (path, equal) = left.strip_suffix('!').map_or((left, true), |path| (path, false));
    let value = if equal {
        right.strip_prefix('=').unwrap_or(right)
    } else {
        right
    };
    let path = path.trim();
    if path.is_empty() || path.contains(['!', '\\']) {
        return Err(wrong(
            "the field's path is missing or wrong; it looks like metadata.name",
        ));
    }
    let value = unescape(value).ok_or_else(|| wrong("write \\, \\= or \\\\ for these letters in a value"))?;
    Ok(FieldTerm {
        path: path.to_owned(),
        value,
        equal,
    })
}

fn unescape(text: &str) -> Option<String> {
    let mut plain = String::with_capacity(text.len());
    let mut letters = text.chars();
    while let Some(letter) = letters.next() {
        match letter {
            '\\' => plain.push(letters.next().filter(|next| ",=\\".contains(*next))?),
            '=' => return None,
            _ => plain.push(letter),
        }
    }
    Some(plain)
}

impl fmt::Display for FieldSelector {
    /// The text form; parses to an equal selector.
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let terms: Vec<String> = self.terms.iter().map(ToString::to_string).collect();
        formatter.write_str(&terms.join(","))
    }
}

impl fmt::Display for FieldTerm {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let escaped = self
            .value
            .replace('\\', "\\\\")
            .replace(',', "\\,")
            .replace('=', "\\=");
        write!(
            formatter,
            "{}{}{escaped}",
            self.path,
            if self.equal { "=" } else { "!=" }
        )
    }
}
