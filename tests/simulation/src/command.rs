//! The command line of `bosun-simulation`.
#![expect(
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "this is the program's output"
)]

use std::collections::BTreeMap;
use std::num::NonZero;
use std::process::ExitCode;
use std::thread;
use std::time::Duration;

use bosun_host::Host;

use crate::case::Case;
use crate::run::log_if_asked;
use crate::sweep::{search, sweep};

const USAGE: &str = "\
Usage: bosun-simulation COMMAND

  sweep [--workers N]                           Run the fixed seeds, the regressions and the crowds
  search --minutes N [--first N] [--workers N]  Run new seeds, with all invariants
  rollbacks --minutes N [...]                   The same, but only seeds with an old backup
  seed N                                        Print the shape and the faults of a seed, and run it
  rollback N                                    Run a seed in which the cluster goes back to an old backup
  case NAME                                     Run a regression or a crowd";

/// New seeds are below this, so that people can type them.
const SEED_MAX: u64 = 1_000_000_000;

/// Runs the command in `arguments`. The exit code is 1 if a run has failed, and 2 if the arguments are wrong.
pub fn main(arguments: &[String]) -> ExitCode {
    let words: Vec<&str> = arguments.iter().map(String::as_str).collect();
    match has_passed(&words) {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(mistake) => {
            eprintln!("{mistake}\n\n{USAGE}");
            ExitCode::from(2)
        }
    }
}

fn has_passed(words: &[&str]) -> Result<bool, String> {
    match words {
        ["sweep", rest @ ..] => Ok(sweep(workers(&options(rest, &["--workers"])?))),
        [command @ ("search" | "rollbacks"), rest @ ..] => {
            let options = options(rest, &["--minutes", "--first", "--workers"])?;
            let minutes = options.get("--minutes").ok_or("search needs --minutes")?;
            let random = || Host::system().entropy.next_u64() % SEED_MAX;
            let first = options.get("--first").copied().unwrap_or_else(random);
            let time = Duration::from_secs(minutes.saturating_mul(60));
            let cases: &[fn(u64) -> Case] = if *command == "search" {
                &[Case::Seed, Case::Rollback]
            } else {
                &[Case::Rollback]
            };
            Ok(search(cases, first, time, workers(&options)))
        }
        ["seed", seed] => Ok(replay(Case::Seed(number(seed)?))),
        ["rollback", seed] => Ok(replay(Case::Rollback(number(seed)?))),
        ["case", name] => {
            let mut cases = Case::fixed().into_iter();
            let case = cases.find(|case| case.arguments() == ["case", *name]);
            Ok(replay(case.ok_or_else(|| {
                format!("no regression or crowd has the name {name}")
            })?))
        }
        _ => Err(format!("{:?} is not a command", words.join(" "))),
    }
}

fn replay(case: Case) -> bool {
    log_if_asked();
    print!("{}", case.describe());
    let report = case.run();
    println!("{report}");
    report.broken.is_empty()
}

/// Each option takes a number.
fn options<'a>(words: &[&'a str], known: &[&str]) -> Result<BTreeMap<&'a str, u64>, String> {
    let option = |pair: &[&'a str]| match pair {
        [name, value] if known.contains(name) => Ok((*name, number(value)?)),
        _ => Err(format!("{:?} is not an option with its number", pair.join(" "))),
    };
    words.chunks(2).map(option).collect()
}

fn number(text: &str) -> Result<u64, String> {
    text.parse().map_err(|_| format!("{text:?} is not a number"))
}

/// One for each core, unless the options say otherwise.
fn workers(options: &BTreeMap<&str, u64>) -> usize {
    let asked = options
        .get("--workers")
        .and_then(|count| usize::try_from(*count).ok());
    let count = asked
        .and_then(NonZero::new)
        .or_else(|| thread::available_parallelism().ok());
    count.map_or(1, NonZero::get)
}
