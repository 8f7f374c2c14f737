//! The product uses exactly the `bosun.dev/` names that are in their table.

use std::collections::BTreeSet;

use crate::expect_none;
use crate::repository::{files, read};
use crate::sources::{is_production, lines};

const TABLE: &str = "control-plane/core/src/reserved_names/table.rs";

/// What follows `bosun.dev/` in a text, without the version of the API group and the Go module.
fn names(text: &str) -> impl Iterator<Item = &str> {
    let is_end = |letter: char| !letter.is_ascii_alphanumeric() && !".-_".contains(letter);
    let rests = text.split("bosun.dev/").skip(1);
    rests
        .filter_map(move |rest| Some(rest.split(is_end).next()?.trim_end_matches(['.', '-'])))
        .filter(|name| !["", "v1", "proto"].contains(name))
}

#[test]
fn the_table_has_the_names_that_the_product_uses() {
    let table = read(TABLE);
    let known: BTreeSet<&str> = names(&table).collect();
    let mut unused = known.clone();
    let mut findings = Vec::new();
    let sources = files(&["rs", "js", "sh"]);
    for file in sources
        .iter()
        .filter(|file| is_production(&file.path) && file.path != TABLE)
    {
        for (number, line) in lines(file, false) {
            for name in names(line) {
                unused.remove(name);
                if !known.contains(name) {
                    findings.push(format!("{}:{number}: {name} has no row", file.path));
                }
            }
        }
    }
    findings.extend(unused.iter().map(|name| format!("{name} is not used")));
    expect_none(
        &format!("{TABLE} lists all names, and STYLE.md says when to add one"),
        &findings,
    );
}

#[test]
fn names_are_found() {
    let text =
        "\"bosun.dev/a-b\" /apis/bosun.dev/v1/x bosun.dev/C=1 `bosun.dev/` bosun.dev/d- or bosun.dev/e.";
    assert_eq!(names(text).collect::<Vec<_>>(), ["a-b", "C", "d", "e"]);
}
