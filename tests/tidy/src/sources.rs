//! Rules about Rust sources.

use crate::expect_none;
use crate::repository::{TextFile, files, read};

/// Lines a file may have, its tests not counted.
const LINES_MAX: usize = 500;

/// The longest pause between two looks of a waiting test.
const PAUSE_MAX_MS: u32 = 20;

/// The folders that a release is built from.
const PRODUCTION: [&str; 6] = [
    "cli/",
    "client/",
    "control-plane/",
    "libraries/",
    "node-agent/",
    "proto/",
];

/// True for files that are tests from their first line to their last.
pub(crate) fn is_test_file(path: &str) -> bool {
    let is_program = path.starts_with("tests/bench/") || path.starts_with("tests/fuzz/");
    (path.starts_with("tests/") && !is_program)
        || path
            .split("/src/")
            .next()
            .is_some_and(|package| format!("{package}/").contains("/tests/"))
        || path.starts_with("node-agent/runtime-testing/")
        || path.ends_with("_tests.rs")
        || path.ends_with("/tests.rs")
}

pub(crate) fn is_production(path: &str) -> bool {
    PRODUCTION.iter().any(|folder| path.starts_with(folder))
        && !is_test_file(path)
        && !path.starts_with("libraries/host-testing/")
}

/// The line numbers (from 0) of the inline test modules.
fn inline_tests(text: &str) -> Vec<std::ops::Range<usize>> {
    let lines: Vec<&str> = text.lines().collect();
    let mut ranges = Vec::new();
    for (start, line) in lines.iter().enumerate() {
        let opens = |line: &&str| line.starts_with("mod ") && line.ends_with('{');
        let module = lines[start..].iter().skip(1).find(|line| !line.starts_with("#["));
        if *line == "#[cfg(test)]" && module.is_some_and(opens) {
            let length = lines[start..]
                .iter()
                .position(|line| *line == "}")
                .unwrap_or(lines.len() - start - 1);
            ranges.push(start..start + length + 1);
        }
    }
    ranges
}

/// The lines of a file with their numbers (from 1): those of tests, or those that are no tests.
pub(crate) fn lines(file: &TextFile, of_tests: bool) -> Vec<(usize, &str)> {
    let inline = inline_tests(&file.text);
    let all_are_tests = is_test_file(&file.path);
    let is_test = |number: usize| all_are_tests || inline.iter().any(|range| range.contains(&number));
    let numbered = file.text.lines().enumerate();
    numbered
        .filter(|(number, _)| is_test(*number) == of_tests)
        .map(|(number, line)| (number + 1, line))
        .collect()
}

/// The part of a line that is not a comment. A `//` inside a text hides the rest of the line, which does no harm here.
pub(crate) fn code(line: &str) -> &str {
    line.split("//").next().unwrap_or_default()
}

/// True for code that lets time pass. The pause between two looks at something that must happen is none: it is short, and
/// the number stands there.
fn sleeps(code: &str) -> bool {
    let Some((_, length)) = code.split_once("sleep(") else {
        return code.contains("sleep_until(");
    };
    let short = length
        .strip_prefix("Duration::from_millis(")
        .and_then(|rest| rest.split(')').next());
    let millis = short.and_then(|number| number.parse::<u32>().ok());
    !code.contains('"') && millis.is_none_or(|millis| millis > PAUSE_MAX_MS)
}

/// `path:line: what` for every line of code that `is_wrong`.
fn findings(file: &TextFile, of_tests: bool, what: &str, is_wrong: impl Fn(&str) -> bool) -> Vec<String> {
    let wrong = lines(file, of_tests)
        .into_iter()
        .filter(|(_, line)| is_wrong(code(line)));
    wrong
        .map(|(number, _)| format!("{}:{number}: {what}", file.path))
        .collect()
}

#[test]
fn no_file_is_too_long() {
    let too_long: Vec<_> = files(&["rs"])
        .iter()
        .map(|file| (lines(file, false).len(), &file.path))
        .filter(|(count, _)| *count > LINES_MAX)
        .map(|(count, path)| format!("{path}: {count} lines without its tests"))
        .collect();
    expect_none(
        &format!("At most {LINES_MAX} lines; split by what each part owns"),
        &too_long,
    );
}

#[test]
fn every_module_says_what_it_owns() {
    let silent: Vec<_> = files(&["rs"])
        .into_iter()
        .filter(|file| !file.text.starts_with("//! "))
        .map(|file| file.path)
        .collect();
    expect_none(
        "A file begins with `//!`: what it owns and what it leaves to others",
        &silent,
    );
}

#[test]
fn production_code_does_not_know_its_tests() {
    // Put together here, so that this file does not find itself.
    let words = ["turmoil", "madsim"];
    let conditions = [concat!("cfg!(", "test"), concat!("not(", "test)")];
    let mut found = Vec::new();
    for file in files(&["rs"]).iter().filter(|file| is_production(&file.path)) {
        found.extend(findings(file, false, "names the simulator", |code| {
            words.iter().any(|word| code.contains(word))
        }));
        found.extend(findings(file, false, "behaves differently in tests", |code| {
            conditions.iter().any(|condition| code.contains(condition))
        }));
    }
    expect_none("Law 15 of ARCHITECTURE.md", &found);
}

#[test]
fn a_clone_on_windows_keeps_the_line_endings_of_scripts() {
    let attributes = read(".gitattributes");
    assert!(attributes.lines().any(|line| line == "* text=auto eol=lf"));
}

#[test]
fn nothing_is_left_for_later() {
    let markers = [
        concat!("TO", "DO"),
        concat!("FIX", "ME"),
        concat!("HA", "CK"),
        concat!("XX", "X"),
    ];
    let debugging = concat!("dbg", "!(");
    let mut found = Vec::new();
    for file in files(&["rs", "toml", "md", "yaml", "proto"]) {
        for (number, line) in file.text.lines().enumerate() {
            let mut words = line.split(|letter: char| !letter.is_alphanumeric() && letter != '_');
            if words.any(|word| markers.contains(&word)) || line.contains(debugging) {
                found.push(format!("{}:{}: {}", file.path, number + 1, line.trim()));
            }
        }
    }
    expect_none("Do it, or write down the limit in README.md", &found);
}

#[test]
fn no_test_is_ignored_and_none_sleeps() {
    let ignored = concat!("#[", "ignore");
    let mut found = Vec::new();
    for file in &files(&["rs"]) {
        found.extend(findings(file, true, "is ignored", |code| {
            code.trim().starts_with(ignored)
        }));
        // Under a paused clock, sleeping only moves the hand.
        let time_is_simulated = file.path.starts_with("tests/simulation/")
            // Faults last for a while there, in real machines.
            || file.path.starts_with("cli/tests/system/chaos/")
            // The pause between two polls.
            || file.path == "cli/tests/support/program.rs"
            || file.path.starts_with("tests/machines/")
            || file.text.contains("start_paused")
            || file.text.contains("time::pause()");
        if !time_is_simulated {
            found.extend(findings(
                file,
                true,
                "sleeps; wait for what must happen instead",
                sleeps,
            ));
        }
    }
    expect_none("Tests run always, and time moves by hand", &found);
}

/// What follows the backticks of a line that begins or ends a block of code in documentation.
fn after_backticks(line: &str) -> Option<&str> {
    let line = line.trim_start();
    let text = line.strip_prefix("///").or_else(|| line.strip_prefix("//!"))?;
    text.trim().strip_prefix("```")
}

#[test]
fn documentation_has_no_tests() {
    let mut found = Vec::new();
    for file in files(&["rs"])
        .iter()
        .filter(|file| !file.path.starts_with("client/"))
    {
        let numbered = file.text.lines().enumerate();
        let fences = numbered.filter_map(|(number, line)| Some((number + 1, after_backticks(line)?)));
        // Each second one ends a block.
        let tests = fences.step_by(2).filter(|(_, language)| *language != "text");
        found.extend(tests.map(|(number, _)| format!("{}:{number}", file.path)));
    }
    expect_none(
        "Cargo.toml turns doc tests off. Begin the block with ```text, and write a test beside the code",
        &found,
    );
}

/// True if a Cargo.toml turns the unit tests of its library off.
fn has_unit_tests_off(manifest: &str) -> bool {
    let section = manifest.lines().skip_while(|line| *line != "[lib]").skip(1);
    section
        .take_while(|line| !line.starts_with('['))
        .any(|line| line.starts_with("test = false"))
}

#[test]
fn no_test_is_in_a_library_whose_tests_are_off() {
    let folders: Vec<String> = files(&["toml"])
        .iter()
        .filter(|file| has_unit_tests_off(&file.text))
        .map(|file| file.path.replace("Cargo.toml", "src/"))
        .collect();
    assert!(
        folders.iter().any(|folder| folder == "proto/src/"),
        "the manifests were not understood"
    );
    let attributes = ["#[test]", "#[tokio::test", "#[cfg(test)]"];
    let mut found = Vec::new();
    for file in files(&["rs"]) {
        if !folders.iter().any(|folder| file.path.starts_with(folder)) {
            continue;
        }
        // An exported macro may define tests for another crate.
        let mut in_macro = false;
        for (number, line) in file.text.lines().enumerate() {
            in_macro = line == "#[macro_export]" || (in_macro && line != "}");
            if !in_macro
                && attributes
                    .iter()
                    .any(|start| line.trim_start().starts_with(start))
            {
                found.push(format!("{}:{}", file.path, number + 1));
            }
        }
    }
    expect_none(
        "This test never runs, because its library has `test = false`. Move it to a test program",
        &found,
    );
}

#[test]
fn the_parts_of_a_file_are_told_apart() {
    let text = "//! x\nfn a() {}\n#[cfg(test)]\nmod tests {\n    fn b() {}\n}\n#[cfg(test)]\nmod elsewhere;\nfn c() {}\n";
    assert_eq!(inline_tests(text), vec![2..6]);
    let file = TextFile {
        path: "host/src/x.rs".to_owned(),
        text: text.to_owned(),
    };
    assert_eq!(lines(&file, true).len(), 4);
    assert_eq!(lines(&file, false).last(), Some(&(9, "fn c() {}")));
}

#[test]
fn pauses_are_told_from_sleep() {
    assert!(!sleeps("tokio::time::sleep(Duration::from_millis(5)).await;"));
    assert!(!sleeps("let script = \"sleep(1)\";"));
    assert!(sleeps("sleep(Duration::from_millis(1500)).await;"));
    assert!(sleeps("sleep(PAUSE).await;"));
    assert!(sleeps("tokio::time::sleep_until(deadline).await;"));
}
