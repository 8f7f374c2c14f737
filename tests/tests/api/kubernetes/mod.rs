//! Kubernetes as the judge: sends Bosun the requests that a real API server has answered, and compares the answers.
//! `scripts/kubernetes/record` makes the requests and records them anew.
#![expect(clippy::disallowed_methods, reason = "reads and writes real files")]

mod differences;
mod intended;
mod recording;
mod views;

use std::collections::BTreeSet;

use differences::{Difference, Level};

use crate::server::TestServer;

/// How many differences a failure prints. A file has all of them.
const SHOWN_MAX: usize = 30;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn bosun_answers_as_kubernetes_does() {
    let server = TestServer::start().await;
    let (mut all, mut same_decision, mut same_answer) = (0_u32, 0_u32, 0_u32);
    let (mut lines, mut unexplained, mut needed) = (Vec::new(), Vec::new(), BTreeSet::new());
    for case in recording::cases() {
        let ours = case.send(server.http()).await;
        let found = differences::between(&case, &ours);
        all += 1;
        same_decision += u32::from(found.iter().all(|one| one.level != Level::Decision));
        same_answer += u32::from(found.is_empty());
        for Difference { level, text } in found {
            let line = format!("{level:?} | {} | {text}", case.name);
            match intended::find(&line) {
                Some(row) => drop(needed.insert(row)),
                None => unexplained.push(line.clone()),
            }
            lines.push(line);
        }
    }
    server.stop().await;

    let [decisions, answers] =
        [same_decision, same_answer].map(|same| 100.0 * f64::from(same) / f64::from(all));
    eprintln!(
        "{all} requests: {decisions:.1} % get the same decision, {answers:.1} % also the same code, reason and object"
    );
    let file = concat!(env!("CARGO_TARGET_TMPDIR"), "/differences-from-kubernetes.txt");
    std::fs::write(file, lines.join("\n")).expect("a file");
    assert!(
        unexplained.is_empty(),
        "{} new differences; {file} has these and the known ones. Mend them, or say in intended.rs why they stay:\n{}",
        unexplained.len(),
        unexplained[..unexplained.len().min(SHOWN_MAX)].join("\n")
    );
    // No failure, because a few differences depend on how far a controller is.
    for unused in intended::patterns().filter(|pattern| !needed.contains(pattern)) {
        eprintln!("intended.rs no longer needs the pattern {unused}");
    }
    // A little below the shares in docs/reference/conformance.md, for the same reason.
    assert!(decisions >= 99.0 && answers >= 96.9, "the shares have fallen");
}
