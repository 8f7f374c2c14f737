//! Many cases, each in a process of its own: a defect that takes a simulated machine down may take the process with it.
#![expect(clippy::print_stdout, reason = "this is the program's output")]

use std::collections::BTreeMap;
use std::io::{self, Read};
use std::process::{Command, Stdio};
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::case::Case;
use crate::rare_paths::RarePath;
use crate::report::{Broken, Report};

/// Far more wall-clock time than a case takes. A case that takes longer goes round in circles within one simulated moment.
const CASE_TIME_MAX: Duration = Duration::from_mins(5);
/// So many characters of a failure are shown.
const WHY_MAX: usize = 3_000;
/// What a case breaks whose process panics, or has to be killed.
const ENDS: &str = "the process ends by itself, without a panic";

/// Runs the fixed cases. True if they break no invariant, and take each rare path.
pub(crate) fn sweep(workers: usize) -> bool {
    let mut tally = run_all(Case::fixed().into_iter(), workers);
    for path in RarePath::all().into_iter().map(RarePath::name) {
        if !tally.reached.contains_key(&path) {
            println!("FAILED: no case took the path {path}");
            tally.failed += 1;
        }
    }
    tally.conclude()
}

/// Runs these cases of the seeds from `first` on, and begins none after `time`. True if they break no invariant.
pub(crate) fn search(cases: &[fn(u64) -> Case], first: u64, time: Duration, workers: usize) -> bool {
    println!("searching from seed {first}");
    let begun = Instant::now();
    let seeds = (first..=u64::MAX).take_while(|_| begun.elapsed() < time);
    let cases = seeds.flat_map(|seed| cases.iter().map(move |case| case(seed)));
    let tally = run_all(cases, workers);
    for (invariant, cases) in &tally.broken_by {
        println!("broken: {invariant} ({})", cases.join(", "));
    }
    tally.conclude()
}

/// What the cases have come to so far.
#[derive(Default)]
struct Tally {
    passed: usize,
    failed: usize,
    /// How many cases took each rare path.
    reached: BTreeMap<String, usize>,
    /// The cases that broke each invariant.
    broken_by: BTreeMap<String, Vec<String>>,
}

impl Tally {
    /// Counts a case, and prints its failure at once.
    fn add(&mut self, case: &Case, report: &Report) {
        for path in &report.reached {
            *self.reached.entry(path.clone()).or_default() += 1;
        }
        for broken in &report.broken {
            let cases = self.broken_by.entry(broken.invariant.clone()).or_default();
            cases.push(case.to_string());
        }
        if let Some(failure) = report.failure() {
            self.failed += 1;
            let shown: String = failure.to_string().chars().take(WHY_MAX).collect();
            println!("FAILED: {case}\n{}", shown.trim_end());
            println!("replay: cargo run --profile sim -p bosun-simulation -- {case}\n");
        } else {
            self.passed += 1;
        }
    }

    fn conclude(&self) -> bool {
        let reached = self.reached.iter().map(|(path, count)| format!("{path} {count}"));
        println!("rare paths: {}", reached.collect::<Vec<_>>().join(", "));
        println!("{} passed, {} failed", self.passed, self.failed);
        self.failed == 0
    }
}

fn run_all(cases: impl Iterator<Item = Case> + Send, workers: usize) -> Tally {
    let (cases, tally) = (Mutex::new(cases), Mutex::new(Tally::default()));
    let next = || cases.lock().next();
    thread::scope(|scope| {
        for _ in 0..workers {
            scope.spawn(|| {
                while let Some(case) = next() {
                    let report = report_of(output_of(&case));
                    tally.lock().add(&case, &report);
                }
            });
        }
    });
    tally.into_inner()
}

/// A panic counts even if the run went on after it, because tokio catches the panics of tasks.
fn report_of(output: io::Result<String>) -> Report {
    let output = output.unwrap_or_else(|error| error.to_string());
    let mut report = Report::parse(&output);
    let panic = output.find("panicked at");
    if panic.is_some() || report.trace.is_none() {
        let from_panic = &output[panic.unwrap_or(0)..];
        let why = from_panic.split("\nnote: ").next().unwrap_or_default();
        report.broken.insert(0, Broken::new(ENDS, why));
    }
    report
}

/// What a process prints that runs one case.
fn output_of(case: &Case) -> io::Result<String> {
    let (mut reader, writer) = io::pipe()?;
    let mut child = Command::new(std::env::current_exe()?)
        .args(case.arguments())
        .env("RUST_BACKTRACE", "0")
        .stdin(Stdio::null())
        .stdout(writer.try_clone()?)
        .stderr(writer)
        .spawn()?;
    let (sender, receiver) = mpsc::channel();
    thread::spawn(move || {
        let mut output = String::new();
        sender.send(reader.read_to_string(&mut output).map(|_| output))
    });
    let output = receiver.recv_timeout(CASE_TIME_MAX);
    if output.is_err() {
        child.kill()?;
    }
    child.wait()?;
    output.map_err(|_| io::Error::other(format!("the process was killed after {CASE_TIME_MAX:?}")))?
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_whole_report_without_a_panic_passes() {
        let failure = |output: &str| {
            let report = report_of(Ok(output.to_owned()));
            report.failure().map(|broken| broken.invariant.clone())
        };
        assert_eq!(failure("trace: 1"), None);
        assert_eq!(failure("").as_deref(), Some(ENDS));
        assert_eq!(
            failure("a task panicked at a.rs\ntrace: 1").as_deref(),
            Some(ENDS)
        );
        assert_eq!(failure("broken: one\ntrace: 1").as_deref(), Some("one"));
    }
}
