//! Kubernetes as the judge: sends Bosun the requests that a real API server has answered, and compares the answers.
//! To record the answers of Kubernetes again, run `tests/api/src/kubernetes/recorder/record`.
#![expect(clippy::disallowed_methods, reason = "reads and writes real files")]

mod differences;
mod intended;
mod recording;
mod views;

use std::collections::BTreeSet;
use std::time::Duration;

use differences::{Difference, Level};
use futures::future::join_all;
use tokio::time::Instant;

use crate::server::TestServer;

/// How many differences a failure prints. A file has all of them.
const SHOWN_MAX: usize = 30;
/// How long a controller may take to write a status.
const SETTLE_MAX: Duration = Duration::from_secs(10);
/// How many dry runs are sent at the same time.
const CONCURRENT_MAX: usize = 8;

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn bosun_answers_as_kubernetes_does() {
    // A little below the shares in docs/reference/conformance.md, because a few differences depend on how far a controller is.
    check("answers", [98.6, 96.6]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn bosun_answers_about_the_network_as_kubernetes_does() {
    check("network", [99.2, 95.9]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn bosun_answers_about_limits_as_kubernetes_does() {
    check("limits", [99.5, 97.4]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn bosun_answers_about_extensions_as_kubernetes_does() {
    check("extensions", [99.2, 97.6]).await;
}

/// Sends a case. A read of what a controller writes is repeated until the answers agree, or the time is over.
async fn differences_in(case: &recording::Case, server: &TestServer) -> Vec<Difference> {
    let deadline = Instant::now() + SETTLE_MAX;
    loop {
        let found = differences::between(case, &case.send(server.http()).await);
        if found.is_empty() || case.request["settles"] != true || Instant::now() > deadline {
            return found;
        }
    }
}

/// Sends all cases, and returns the name and the differences of each in the recorded order. Consecutive dry runs are sent
/// concurrently, because none of them changes what another one sees.
async fn replay(recording: &str, server: &TestServer) -> Vec<(String, Vec<Difference>)> {
    let (mut cases, mut results) = (recording::cases(recording).peekable(), Vec::new());
    while let Some(first) = cases.next() {
        let mut batch = vec![first];
        if batch[0].is_dry_run() {
            let dry_runs = std::iter::from_fn(|| cases.next_if(recording::Case::is_dry_run));
            batch.extend(dry_runs.take(CONCURRENT_MAX - 1));
        }
        let found = join_all(batch.iter().map(|case| differences_in(case, server))).await;
        if batch[0].name == "start: prepare Namespace judged" {
            // Many cases change a pod that asks for a user namespace or an AppArmor profile. Kubernetes decides about those on the node.
            server.label("judged", "bosun.dev/unenforced", "accept").await;
        }
        results.extend(batch.into_iter().map(|case| case.name).zip(found));
    }
    results
}

/// Replays a recording. At least these percentages must get the same decision or a warning, and the same answer or a warning.
#[expect(clippy::print_stderr, reason = "the shares are the result of these tests")]
async fn check(recording: &str, [decisions_min, answers_min]: [f64; 2]) {
    let server = TestServer::start().await;
    let (mut all, mut warned, mut different, mut same_answer) = (0_u32, 0_u32, 0_u32, 0_u32);
    let (mut lines, mut unexplained, mut needed) = (Vec::new(), Vec::new(), BTreeSet::new());
    for (name, found) in replay(recording, &server).await {
        all += 1;
        warned += u32::from(found.iter().any(|one| one.level == Level::Warning));
        different += u32::from(found.iter().any(|one| one.level == Level::Decision));
        same_answer += u32::from(found.is_empty());
        for Difference { level, text } in found {
            let line = format!("{level:?} | {name} | {text}");
            match intended::find(&line) {
                _ if level == Level::Warning => {}
                Some(row) => drop(needed.insert(row)),
                None => unexplained.push(line.clone()),
            }
            lines.push(line);
        }
    }
    server.stop().await;

    let [decisions, warned, different, answers] = [all - warned - different, warned, different, same_answer]
        .map(|count| 100.0 * f64::from(count) / f64::from(all));
    eprintln!(
        "{recording}, {all} requests: {decisions:.1} % get the same decision, {warned:.1} % are accepted with a warning, \
         {different:.1} % are decided differently; {answers:.1} % get the same code, reason and object"
    );
    let file = format!(
        "{}/differences-from-kubernetes-{recording}.txt",
        env!("CARGO_TARGET_TMPDIR")
    );
    std::fs::write(&file, lines.join("\n")).expect("a file");
    assert!(
        unexplained.is_empty(),
        "{} new differences; {file} has these and the known ones. Mend them, or say in intended.rs why they stay:\n{}",
        unexplained.len(),
        unexplained[..unexplained.len().min(SHOWN_MAX)].join("\n")
    );
    // No failure, because a few differences depend on how far a controller is.
    for unused in intended::patterns().filter(|pattern| !needed.contains(pattern)) {
        eprintln!("the recording {recording} does not need the pattern {unused}");
    }
    assert!(
        decisions + warned >= decisions_min && answers + warned >= answers_min,
        "the shares have fallen"
    );
}
