//! Rules about `scripts/` and `tests/trials/`. shellcheck and ruff check the contents of their files.
#![expect(
    clippy::disallowed_methods,
    reason = "these tests are about the directories of the repository"
)]

use std::fs;

use crate::expect_none;
use crate::repository::{exists, root};

/// The commands that a contributor types.
const COMMANDS: [&str; 5] = [
    "fuzz",
    "manual-site",
    "planted-bugs",
    "plot-benchmarks",
    "release-checks",
];

#[test]
fn scripts_has_only_commands() {
    let mut found = entries("scripts");
    found.retain(|name| !COMMANDS.contains(&name.as_str()));
    expect_none(
        "scripts/ has only commands that a contributor types. CONTRIBUTING.md says where other files go",
        &found,
    );
}

#[test]
fn commands_exist() {
    let missing: Vec<_> = COMMANDS
        .iter()
        .map(|path| format!("scripts/{path}"))
        .filter(|path| !exists(path))
        .collect();
    expect_none("A path that people type leads nowhere", &missing);
}

#[test]
fn each_trial_starts_with_run() {
    let missing: Vec<_> = entries("tests/trials")
        .into_iter()
        .map(|name| format!("tests/trials/{name}"))
        .filter(|path| root().join(path).is_dir() && !exists(&format!("{path}/run")))
        .collect();
    expect_none("A directory of a trial lacks the file `run`", &missing);
}

/// The names in a directory of the repository, except hidden ones.
fn entries(directory: &str) -> Vec<String> {
    fs::read_dir(root().join(directory))
        .unwrap_or_else(|error| panic!("{directory}: {error}"))
        .map(|entry| entry.expect("a readable directory").file_name())
        .map(|name| name.to_string_lossy().into_owned())
        .filter(|name| !name.starts_with('.'))
        .collect()
}
