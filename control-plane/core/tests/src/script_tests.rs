//! Runs every script in `tests/scripts` and the folders in it. With `BOSUN_UPDATE_SCRIPTS=1` their `|` lines are rewritten instead of compared.

#![expect(
    clippy::disallowed_methods,
    reason = "the scripts are files, and only this test reads them"
)]

use std::fs;
use std::path::{Path, PathBuf};

use super::script;

fn repository() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..")
}

fn read_file(name: &str) -> Result<String, String> {
    fs::read_to_string(repository().join(name)).map_err(|error| format!("{name}: {error}"))
}

#[test]
fn every_script_holds() {
    let update = std::env::var_os("BOSUN_UPDATE_SCRIPTS").is_some();
    let folder = repository().join("tests/scripts");
    let files = scripts_in(&folder);
    assert!(!files.is_empty(), "no scripts in {}", folder.display());
    let mut wrong = Vec::new();
    for file in files {
        let name = file.strip_prefix(&folder).unwrap_or(&file).display();
        let text = fs::read_to_string(&file).expect("a readable script");
        match script::run(&text, &read_file) {
            Err(message) => wrong.push(format!("{name}, {message}")),
            Ok(result) if result == text => {}
            Ok(result) if update => fs::write(&file, result).expect("a writable script"),
            Ok(result) => wrong.push(format!("{name}: {}", first_difference(&text, &result))),
        }
    }
    assert!(
        wrong.is_empty(),
        "{}\n(BOSUN_UPDATE_SCRIPTS=1 rewrites the | lines)",
        wrong.join("\n")
    );
}

/// The scripts of a folder and of those in it, by name.
fn scripts_in(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).expect("a readable folder");
    let mut paths: Vec<PathBuf> = entries.map(|entry| entry.expect("an entry").path()).collect();
    paths.sort();
    let scripts = |path: PathBuf| match path.extension() {
        _ if path.is_dir() => scripts_in(&path),
        Some(extension) if extension == "txt" => vec![path],
        _ => Vec::new(),
    };
    paths.into_iter().flat_map(scripts).collect()
}

fn first_difference(is: &str, wanted: &str) -> String {
    let (is, wanted): (Vec<&str>, Vec<&str>) = (is.lines().collect(), wanted.lines().collect());
    let place = is
        .iter()
        .zip(&wanted)
        .take_while(|(is, wanted)| is == wanted)
        .count();
    let line = |lines: &[&str]| lines.get(place).map_or("(the end)", |line| line).to_owned();
    format!(
        "line {}:\n  the script has  {}\n  now there is    {}",
        place + 1,
        line(&is),
        line(&wanted)
    )
}
