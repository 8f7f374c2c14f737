//! Compares Bosun with the answers of real Kustomize, which `cli/tests/kustomize/record.py` has recorded.

#![expect(
    clippy::disallowed_methods,
    reason = "the test needs files, and the path of a larger recording"
)]

use super::{Unsupported, layer};
use crate::failure::render;
use bosun_identity::sha256;
use serde_json::Value;
use std::collections::BTreeMap;

const RECORDED: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../tests/kustomize_answers.jsonl");

/// How Bosun's result relates to that of Kustomize.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Verdict {
    /// The same documents in the same order.
    Same,
    BothRefuse,
    /// Bosun leaves the Kustomization to an installed program.
    Unsupported,
    /// Kustomize refuses, and Bosun says so in a warning.
    Warned,
    Different,
}

/// The verdict about a case, and Bosun's result for the message of a failure.
fn judge(case: &Value) -> (Verdict, String) {
    let folder = tempfile::tempdir().unwrap();
    for (name, text) in case["files"].as_object().unwrap() {
        let path = folder.path().join(name);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, text.as_str().unwrap()).unwrap();
    }
    let answer = case["answer"].as_str();
    match layer::build_top(&folder.path().join("top")) {
        Ok(output) => {
            let documents: Value = output
                .documents
                .into_iter()
                .map(|document| document.json)
                .collect();
            let text = documents.to_string();
            let verdict = match (answer, output.warnings.is_empty()) {
                (Some(answer), true) if answer == digest(&text) => Verdict::Same,
                (None, false) => Verdict::Warned,
                _ => Verdict::Different,
            };
            (verdict, format!("{text} {:?}", output.warnings))
        }
        Err(error) if error.is::<Unsupported>() => (Verdict::Unsupported, render(&error)),
        Err(error) if answer.is_none() => (Verdict::BothRefuse, render(&error)),
        Err(error) => (Verdict::Different, render(&error)),
    }
}

fn digest(text: &str) -> String {
    let start = sha256(text.as_bytes())[..8].try_into().unwrap();
    format!("{:016x}", u64::from_be_bytes(start))
}

#[test]
fn bosun_gives_what_kustomize_gives_or_refuses() {
    let path = std::env::var("BOSUN_KUSTOMIZE_ANSWERS").unwrap_or_else(|_| RECORDED.to_owned());
    let mut counts: BTreeMap<Verdict, usize> = BTreeMap::new();
    let mut failures = Vec::new();
    // The first line names the version of Kustomize.
    for line in std::fs::read_to_string(path).unwrap().lines().skip(1) {
        let case: Value = serde_json::from_str(line).unwrap();
        let name = case["name"].as_str().unwrap();
        let (verdict, result) = judge(&case);
        let is_expected = match verdict {
            Verdict::Same | Verdict::BothRefuse => {
                !name.starts_with("unsupported") && !name.starts_with("warned")
            }
            Verdict::Unsupported => name.starts_with("unsupported") || name.starts_with("seed"),
            Verdict::Warned => name.starts_with("warned"),
            Verdict::Different => false,
        };
        if !is_expected {
            failures.push(format!("{name}: {verdict:?}: {result}"));
        }
        if name.starts_with("seed") {
            *counts.entry(verdict).or_default() += 1;
        }
    }
    println!("generated cases: {counts:?}");
    assert!(
        failures.is_empty(),
        "`record.py --show NAME` prints Kustomize's side\n{}",
        failures.join("\n")
    );
    // To refuse everything would be no agreement.
    let unsupported = counts.get(&Verdict::Unsupported).unwrap_or(&0);
    assert!(unsupported * 7 < counts[&Verdict::Same], "{counts:?}");
}
