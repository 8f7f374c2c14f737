//! Kubernetes as the judge of the controllers: plays the scenarios that a real control plane has played, and compares the objects
//! after each step. `recorder/scenarios.py` defines the scenarios.
//! To record the objects of Kubernetes again, run `tests/api/src/kubernetes/recorder/record scenarios`.

mod intended;
mod replay;
mod view;

use std::collections::BTreeSet;
use std::process::Command;

use serde_json::Value;

#[test]
fn controllers_do_what_those_of_kubernetes_do() {
    let scenarios = recording();
    let (mut agreeing, mut unexplained) = (0, Vec::new());
    let mut unused: BTreeSet<&str> = intended::patterns().collect();
    for scenario in &scenarios {
        let mut agrees = true;
        for difference in replay::differences(list(&scenario["steps"])) {
            let line = format!("{} | {difference}", text(&scenario["name"]));
            let find = |table| intended::find(table, &line);
            let harmless = find(intended::BOOKKEEPING).or_else(|| find(intended::RACES));
            agrees &= harmless.is_some();
            match harmless.or_else(|| find(intended::BEHAVIOUR)) {
                Some(pattern) => drop(unused.remove(pattern)),
                None => unexplained.push(line),
            }
        }
        agreeing += usize::from(agrees);
    }
    eprintln!("{agreeing} of {} scenarios agree in every step", scenarios.len());
    assert!(
        unexplained.is_empty(),
        "mend these differences, or say in intended.rs why they stay:\n{}",
        unexplained.join("\n")
    );
    assert!(unused.is_empty(), "intended.rs no longer needs {unused:#?}");
}

/// The file has one scenario on each line, with its `name` and its `steps`.
fn recording() -> Vec<Value> {
    let file = concat!(env!("CARGO_MANIFEST_DIR"), "/src/scenarios/kubernetes.jsonl.gz");
    let unpacked = Command::new("gzip").args(["-dc", file]).output().expect("gzip");
    assert!(unpacked.status.success(), "{file} cannot be unpacked");
    let scenarios = serde_json::Deserializer::from_slice(&unpacked.stdout).into_iter();
    scenarios.collect::<Result<_, _>>().expect("JSON")
}

/// Empty for anything but a string.
fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// Empty for anything but an array.
fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}
