//! Kustomize takes the names in `target` and `images` as regular expressions. This is the part of their syntax that people write there.

use super::Unsupported;
use anyhow::{Result, bail};

/// A regular expression for a whole text: `web`, `web-.*`, `^(a|b)$`. Each alternative is the list of its parts between `.*`, in which
/// a dot stands for any character.
pub(super) struct Pattern(Vec<Vec<String>>);

impl Pattern {
    pub(super) fn read(text: &str) -> Result<Self> {
        let inner = text.trim_start_matches('^').trim_end_matches('$');
        let group = inner.strip_prefix('(').and_then(|inner| inner.strip_suffix(')'));
        let alternatives = group.unwrap_or(inner).split('|');
        let alternatives: Vec<Vec<String>> = alternatives
            .map(|one| one.split(".*").map(str::to_owned).collect())
            .collect();
        let is_unknown = |sign: char| !sign.is_ascii() || "[](){}*+?^$\\".contains(sign);
        if alternatives
            .iter()
            .flatten()
            .any(|part| part.contains(is_unknown))
        {
            bail!(Unsupported(format!(
                "{text}: Bosun knows only names, ., .* and | here"
            )));
        }
        Ok(Self(alternatives))
    }

    pub(super) fn matches(&self, text: &str) -> bool {
        self.0.iter().any(|parts| consists_of(text.as_bytes(), parts))
    }
}

/// Whether a text consists of these parts, with anything in between.
fn consists_of(text: &[u8], parts: &[String]) -> bool {
    let is_at = |part: &str, start: usize| {
        let found = text.get(start..start + part.len());
        found.is_some_and(|found| {
            part.bytes()
                .zip(found)
                .all(|(sign, byte)| sign == b'.' || sign == *byte)
        })
    };
    let [first, between @ .., last] = parts else {
        return parts
            .iter()
            .any(|only| only.len() == text.len() && is_at(only, 0));
    };
    let end = between.iter().try_fold(first.len(), |from, part| {
        let start = (from..=text.len()).find(|start| is_at(part, *start))?;
        Some(start + part.len())
    });
    is_at(first, 0)
        && end.is_some_and(|end| end + last.len() <= text.len() && is_at(last, text.len() - last.len()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_chosen_by_the_patterns_that_people_write() {
        for (pattern, name, expected) in [
            ("^$", "web", false),
            ("web", "web", true),
            ("web", "web-1", false),
            ("web.1", "web-1", true),
            (".*", "web", true),
            ("web.*", "web-1", true),
            ("web.*b", "web", false),
            ("w.*e.*1", "web-1", true),
            ("^(a|w.*b)$", "web", true),
            ("a|b", "ab", false),
        ] {
            assert_eq!(
                Pattern::read(pattern).unwrap().matches(name),
                expected,
                "{pattern} {name}"
            );
        }
        assert!(Pattern::read("web-[0-9]+").is_err());
    }
}
