//! Rules about which crate may use which.

use crate::expect_none;
use crate::repository::{files, read};

/// Each crate of ours with the crates of ours it may use, without their prefix `bosun-`. The layers of ARCHITECTURE.md, spelled out.
const ALLOWED: [(&str, &str); 37] = [
    ("proto", ""),
    ("proto/generator", ""),
    ("libraries/host", ""),
    ("libraries/yaml", ""),
    ("libraries/features", "proto"),
    ("libraries/host-testing", "host"),
    ("libraries/identity", "host"),
    ("cli/local-cluster", "client host identity proto"),
    ("cli/chaos", "client core host local-cluster proto"),
    // No daemon and no controller, so that a change of theirs does not compile these commands again.
    ("cli/commands", "client core host identity proto scheduler yaml"),
    (
        "cli/daemons",
        "chaos client commands control-plane controllers core host identity local-cluster network node-agent proto runtime",
    ),
    ("client", "host identity proto yaml"),
    ("control-plane/core", "proto"),
    ("control-plane/core/scheduler", "core proto"),
    ("control-plane/core/controllers", "core proto scheduler"),
    ("control-plane/core/tests", "controllers core proto scheduler"),
    ("control-plane/raft-histogram", ""),
    ("control-plane/raft", "client host identity proto"),
    (
        "control-plane/server",
        "client controllers core host identity proto raft scheduler yaml",
    ),
    (UNSAFE, ""),
    ("node-agent/network", "linux proto"),
    ("node-agent/csi", "client host proto"),
    ("node-agent/launcher", "host linux"),
    ("node-agent/images", "host identity linux"),
    ("node-agent/images-testing", ""),
    (
        "node-agent/runtime",
        "client host images launcher linux network proto",
    ),
    ("node-agent/runtime-testing", "host images-testing runtime"),
    (
        "node-agent/agent",
        "client csi host identity network proto runtime yaml",
    ),
    (
        "cli",
        "chaos client commands daemons host identity local-cluster proto yaml",
    ),
    ("tests/machines", ""),
    ("tests/support", ""),
    ("tests/tidy", ""),
    ("tests/api", LIBRARIES),
    ("tests/bench", LIBRARIES),
    ("tests/kubernetes", LIBRARIES),
    ("tests/simulation", LIBRARIES),
    (FUZZ, LIBRARIES),
];
const LIBRARIES: &str = "chaos client commands control-plane controllers core host identity images images-testing local-cluster network \
                         node-agent proto raft runtime scheduler yaml";
const UNSAFE: &str = "node-agent/linux";
/// The macro of libFuzzer exports functions, which counts as unsafe code.
const FUZZ: &str = "tests/fuzz";
/// Any crate may use these, but only for its tests.
const FOR_TESTS: [&str; 5] = [
    "bosun-host-testing",
    "bosun-images-testing",
    "bosun-machines",
    "bosun-runtime-testing",
    "bosun-tests",
];
/// The crates that only decide.
const PURE: [&str; 3] = [
    "control-plane/core",
    "control-plane/core/scheduler",
    "control-plane/core/controllers",
];

/// What the pure core must do without, directly and by a feature of ours.
const NOT_IN_CORE: [&str; 8] = [
    "tokio",
    "tokio-util",
    "tonic",
    "openraft",
    "tracing",
    "async-trait",
    "futures",
    "rand",
];

/// One dependency as a Cargo.toml names it.
struct Dependency {
    name: String,
    /// The whole line, or the section's head.
    text: String,
    only_for_tests: bool,
}

/// All dependencies of a package, also for its tests and its build.
fn dependencies(manifest: &str) -> Vec<Dependency> {
    let mut found = Vec::new();
    let mut in_dependencies = false;
    let mut only_for_tests = false;
    for line in manifest.lines().map(str::trim) {
        if let Some(section) = line.strip_prefix('[').and_then(|line| line.strip_suffix(']')) {
            in_dependencies = section.ends_with("dependencies");
            only_for_tests = section.contains("dev-dependencies");
            if let Some((before, name)) = section.rsplit_once('.')
                && before.ends_with("dependencies")
            {
                found.push(Dependency {
                    name: name.to_owned(),
                    text: line.to_owned(),
                    only_for_tests,
                });
            }
        } else if in_dependencies
            && !line.starts_with('#')
            && let Some((name, _)) = line.split_once(['=', '.'])
        {
            found.push(Dependency {
                name: name.trim().to_owned(),
                text: line.to_owned(),
                only_for_tests,
            });
        }
    }
    found
}

fn package_name(manifest: &str) -> &str {
    let line = manifest.lines().find(|line| line.starts_with("name = "));
    line.and_then(|line| line.split('"').nth(1)).unwrap_or_default()
}

#[test]
fn crates_use_only_lower_layers() {
    let mut found = Vec::new();
    for (folder, allowed) in ALLOWED {
        let manifest = read(&format!("{folder}/Cargo.toml"));
        let itself = package_name(&manifest);
        let ours = dependencies(&manifest)
            .into_iter()
            .filter(|other| other.name.starts_with("bosun-"));
        let is_allowed = |other: &Dependency| {
            allowed
                .split(' ')
                .any(|name| other.name == format!("bosun-{name}"))
                || FOR_TESTS.contains(&other.name.as_str())
                || (other.name == "bosun-features" && (other.only_for_tests || folder.starts_with("tests/")))
        };
        for other in ours.filter(|other| !is_allowed(other)) {
            found.push(format!("{folder}/Cargo.toml: {itself} uses {}", other.name));
        }
    }
    expect_none(
        "Not an edge of ARCHITECTURE.md; move the code, or change the page and this table",
        &found,
    );
}

#[test]
fn every_crate_has_a_layer() {
    let unknown: Vec<_> = files(&["toml"])
        .into_iter()
        .filter_map(|file| Some(file.path.strip_suffix("/Cargo.toml")?.to_owned()))
        .filter(|folder| !folder.starts_with("examples/"))
        .filter(|folder| !ALLOWED.iter().any(|(known, _)| known == folder))
        .collect();
    expect_none(
        "A crate without a layer in ARCHITECTURE.md and in this table",
        &unknown,
    );
}

#[test]
fn only_one_crate_may_use_unsafe() {
    assert!(read("Cargo.toml").contains("\nunsafe_code = \"forbid\"\n"));
    let found: Vec<_> = ALLOWED
        .into_iter()
        .filter(|(folder, _)| ![UNSAFE, FUZZ].contains(folder))
        .map(|(folder, _)| format!("{folder}/Cargo.toml"))
        .filter(|path| !read(path).contains("[lints]\nworkspace = true\n"))
        .collect();
    expect_none(
        "Inherit the lints of the workspace; unsafe code belongs in node-agent/linux/",
        &found,
    );
}

#[test]
fn only_tests_replace_the_host() {
    let mut found = Vec::new();
    for (folder, _) in ALLOWED
        .into_iter()
        .filter(|(folder, _)| !folder.starts_with("tests/") && !folder.ends_with("-testing"))
    {
        let dependencies = dependencies(&read(&format!("{folder}/Cargo.toml")));
        let in_programs = dependencies.into_iter().filter(|other| {
            // The feature `testing` of bosun-raft needs the test host for tests/fuzz/.
            FOR_TESTS.contains(&other.name.as_str())
                && !other.only_for_tests
                && !other.text.contains("optional = true")
        });
        found.extend(in_programs.map(|other| format!("{folder}/Cargo.toml: {}", other.text)));
    }
    expect_none("Name it in dev-dependencies (law 15)", &found);
}

#[test]
fn the_core_stays_pure() {
    let of_crate = |folder: &&str| dependencies(&read(&format!("{folder}/Cargo.toml")));
    let dependencies: Vec<_> = PURE.iter().flat_map(of_crate).collect();
    assert!(
        dependencies.iter().any(|other| other.name == "bosun-proto"),
        "the manifest was not understood"
    );
    let impure =
        |other: &&Dependency| NOT_IN_CORE.contains(&other.name.as_str()) || other.text.contains("\"grpc\"");
    let found: Vec<_> = dependencies
        .iter()
        .filter(impure)
        .map(|other| other.text.clone())
        .collect();
    expect_none("control-plane/core decides and does nothing else (law 3)", &found);
}

#[test]
fn versions_are_named_in_one_place() {
    let mut found = Vec::new();
    for (folder, _) in ALLOWED {
        let path = format!("{folder}/Cargo.toml");
        for other in dependencies(&read(&path)) {
            if !other.text.contains("workspace = true") && !other.text.starts_with('[') {
                found.push(format!("{path}: {}", other.text));
            }
        }
    }
    expect_none(
        "Use `workspace = true`; the version stands in the root's Cargo.toml",
        &found,
    );
}
