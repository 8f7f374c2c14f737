//! Semantic versions (semver.org). A value keeps its text, without the build metadata.

use std::cmp::Ordering;

use super::malformed;
use crate::cel::budget::{Budget, Error};
use crate::cel::value::Value::{self, Bool, Int, Semver, Text};

pub(super) const SIGNATURES: &[&str] = &[
    "semver string -> Semver",
    "semver string bool -> Semver",
    "isSemver string -> bool",
    "isSemver string bool -> bool",
    ".major|.minor|.patch Semver -> int",
];

pub(super) fn call(name: &str, arguments: &[Value], budget: &mut Budget) -> Result<Value, Error> {
    budget.read(arguments)?;
    let number = |version: &str, index: usize| -> Result<Value, Error> {
        let digits = version.split(['.', '-']).nth(index).unwrap_or_default();
        digits.parse().map(Int).map_err(|_| malformed(digits, "int"))
    };
    Ok(match (name, arguments) {
        (_, [Text(text), Bool(true)]) => call(name, &[Value::text(&normalized(text))], budget)?,
        ("semver", [Text(text), ..]) => Semver(parse(text).ok_or_else(|| malformed(text, name))?.into()),
        ("isSemver", [Text(text), ..]) => Bool(parse(text).is_some()),
        (".major", [Semver(version)]) => number(version, 0)?,
        (".minor", [Semver(version)]) => number(version, 1)?,
        (".patch", [Semver(version)]) => number(version, 2)?,
        _ => return Err(Error::NoOverload),
    })
}

/// A pre-release comes before its release, and a number before a word.
pub(crate) fn order(left: &str, right: &str) -> Ordering {
    fn ranks(text: &str) -> impl Iterator<Item = Result<u64, &str>> {
        text.split('.').map(|part| part.parse().map_err(|_| part))
    }
    // `~` sorts after every character of an identifier.
    let [left, right] = [left, right].map(|version| version.split_once('-').unwrap_or((version, "~")));
    ranks(left.0)
        .cmp(ranks(right.0))
        .then_with(|| ranks(left.1).cmp(ranks(right.1)))
}

fn parse(text: &str) -> Option<&str> {
    let (version, build) = text.split_once('+').unwrap_or((text, "0"));
    let (release, pre_release) = version.split_once('-').unwrap_or((version, "0"));
    let is_word = |part: &str| {
        !part.is_empty()
            && part
                .bytes()
                .all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
    };
    let is_number = |part: &str| part.parse().is_ok_and(|number: u64| number.to_string() == part);
    let is_valid = release.split('.').count() == 3
        && release.split('.').all(is_number)
        && pre_release
            .split('.')
            .all(|part| is_number(part) || (is_word(part) && part.parse::<u64>().is_err()))
        && build.split('.').all(is_word);
    is_valid.then_some(version)
}

/// `v1.02` becomes `1.2.0`.
fn normalized(text: &str) -> String {
    let mut parts = text.strip_prefix('v').unwrap_or(text).splitn(3, '.');
    let parts = [(); 3].map(|()| {
        let mut part = parts.next().unwrap_or("0");
        while matches!(part.as_bytes(), [b'0', b'0'..=b'9', ..]) {
            part = &part[1..];
        }
        part
    });
    parts.join(".")
}
