//! Rules about docs and examples.

use crate::expect_none;
use crate::repository::{TextFile, exists, files};
use crate::sources::is_test_file;

/// Folders that a path in a page may begin with, seen from the root.
const TOP: [&str; 12] = [
    "cli/",
    "client/",
    "control-plane/",
    "docs/",
    "examples/",
    "libraries/",
    "node-agent/",
    "packaging/",
    "proto/",
    "scripts/",
    "tests/",
    ".ci/",
];

/// The targets of all links `[text](target)` of a text.
fn links(text: &str) -> Vec<&str> {
    let targets = text.split("](").skip(1).filter_map(|rest| rest.split(')').next());
    targets.collect()
}

/// All words between single backticks that are paths of this repository.
fn paths(text: &str) -> Vec<&str> {
    let quoted = text.lines().flat_map(|line| line.split('`').skip(1).step_by(2));
    let is_path =
        |word: &&str| TOP.iter().any(|top| word.starts_with(top)) && !word.contains(['<', '*', ' ', '(']);
    quoted.filter(is_path).collect()
}

#[test]
fn links_lead_somewhere() {
    let mut found = Vec::new();
    for page in files(&["md"]) {
        let folder = page.path.rsplit_once('/').map_or("", |(folder, _)| folder);
        for link in links(&page.text) {
            let target = link.split('#').next().unwrap_or_default();
            let elsewhere = link.contains("://") || link.starts_with("mailto:") || target.is_empty();
            if !elsewhere && !exists(format!("{folder}/{target}").trim_start_matches('/')) {
                found.push(format!("{}: {link}", page.path));
            }
        }
    }
    expect_none("A link that leads nowhere", &found);
}

#[test]
fn docs_name_files_that_exist() {
    let mut found = Vec::new();
    for page in files(&["md"]) {
        // Seen from the root or, in a crate's own page, from its folder.
        let folder = page.path.rsplit_once('/').map_or("", |(folder, _)| folder);
        let missing = paths(&page.text)
            .into_iter()
            .filter(|path| !exists(path) && !exists(&format!("{folder}/{path}")));
        found.extend(missing.map(|path| format!("{}: {path}", page.path)));
    }
    expect_none("A file that was moved or does not exist", &found);
}

/// True if a guide names the example, or its folder directly below examples/. `tests/trials/manual/run` runs the guides.
fn is_in_a_guide(example: &str, pages: &[TextFile]) -> bool {
    let name = example.split('/').take(2).collect::<Vec<_>>().join("/");
    pages
        .iter()
        .any(|page| page.path.starts_with("docs/guides/") && page.text.contains(&name))
}

#[test]
fn every_example_is_named_by_a_test() {
    let tests: Vec<_> = files(&["rs", "txt"])
        .into_iter()
        .filter(|file| is_test_file(&file.path))
        .collect();
    let pages = files(&["md"]);
    let untested: Vec<_> = files(&["yaml"])
        .into_iter()
        .map(|file| file.path)
        .filter(|path| path.starts_with("examples/") && !is_in_a_guide(path, &pages))
        .filter(|path| !tests.iter().any(|test| test.text.contains(path)))
        .collect();
    expect_none("An example that no test or guide applies by its path", &untested);
}

#[test]
fn links_and_paths_are_found() {
    assert_eq!(
        links("see [a](x.md) and [b](docs/y.md#z)"),
        ["x.md", "docs/y.md#z"]
    );
    assert_eq!(
        paths("`proto/src/kinds.rs`, `x/y.rs`, `docs/` and `kinds/<kind>.rs`"),
        ["proto/src/kinds.rs", "docs/"]
    );
}
