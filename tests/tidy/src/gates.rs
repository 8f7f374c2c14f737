//! A gate holds a decision back until every server reads a new entry format. It lives for one release.

use crate::expect_none;
use crate::repository::{files, read};

/// These read stored entries or objects, and so keep the rules of all formats.
const READERS: [&str; 6] = [
    "control-plane/core/src/state/",
    "control-plane/core/src/migrations/",
    "control-plane/core/src/job_records/due_times.rs",
    "control-plane/core/src/kinds/resource_quota/measure.rs",
    "control-plane/core/src/token_secrets.rs",
    "control-plane/raft/",
];

/// The number at the end of a line that declares a constant whose name ends like this.
fn constant(line: &str, name_end: &str) -> Option<u32> {
    let (_, value) = line.split_once(&format!("{name_end}: u32 = "))?;
    value.trim_end_matches(';').parse().ok()
}

fn minimum() -> u32 {
    let text = read("proto/src/minimum_version.rs");
    let found = text.lines().find_map(|line| constant(line, "ENTRY_FORMAT_MIN"));
    found.expect("the minimum format")
}

/// The format that a line of a gate names, in a constant or in a comparison.
fn gated_format(line: &str) -> Option<u32> {
    let compared = || {
        let (_, rest) = line.split_once("entry_format() ")?;
        rest.split(' ')
            .nth(1)?
            .trim_end_matches([')', ';', ','])
            .parse()
            .ok()
    };
    constant(line, "FORMAT").or_else(compared)
}

#[test]
fn no_gate_is_for_a_format_that_every_supported_server_reads() {
    let minimum = minimum();
    let mut findings = Vec::new();
    for file in files(&["rs"]) {
        let is_exempt = file.path.contains("test") || READERS.iter().any(|path| file.path.starts_with(path));
        if file.path.starts_with("control-plane/") && !is_exempt {
            let old = file
                .text
                .lines()
                .filter(|line| gated_format(line).is_some_and(|format| format <= minimum));
            findings.extend(old.map(|line| format!("{}: {}", file.path, line.trim())));
        }
    }
    expect_none(
        "Every supported server reads this entry format, so delete the gate",
        &findings,
    );
}

#[test]
fn the_minimum_is_the_format_of_the_last_release() {
    let text = read("proto/tests/proto/kind.rs");
    let closed = text.lines().find_map(|line| constant(line, "CLOSED_FORMAT_MAX"));
    assert_eq!(
        closed,
        Some(minimum()),
        "raise the minimum in proto/src/minimum_version.rs"
    );
}

#[test]
fn gates_are_found() {
    for (line, expected) in [
        ("pub const FORMAT: u32 = 8;", Some(8)),
        ("const SWAP_FORMAT: u32 = 10;", Some(10)),
        ("if snapshot.entry_format() < 9 {", Some(9)),
        ("if snapshot.entry_format() < SWAP_FORMAT {", None),
    ] {
        assert_eq!(gated_format(line), expected, "{line}");
    }
}
