//! What `cargo test` runs of the simulation: seeds that are cheap without optimisation. The sweep has the others.

use std::process::Command;
use std::thread;

use crate::case::Case;
use crate::regressions;
use crate::report::Report;

/// A small cluster with several kinds of faults.
const REPEATED_SEED: u64 = 145;
/// Between them, these seeds have one, three and five servers.
const CHEAP_SEEDS: [u64; 3] = [25, 118, 260];
/// The first three catch the planted bugs: a person aborts a restored command, and chooses a generation. In the others, the claim is
/// rescued. In 831417824, the backup lacks the claim and the node with its data.
const ROLLBACK_SEEDS: [u64; 7] = [13, 18, 1, 274, 831_417_824, 151_520_674, 154_446_442];

fn check(seed: u64) -> Report {
    let report = Case::Seed(seed).run();
    assert_eq!(report.failure(), None, "seed {seed}");
    report
}

#[test]
fn a_seed_is_the_same_run_in_another_process() {
    let mut other = Command::new(std::env::current_exe().unwrap());
    other.args(["tests::one_seed", "--exact", "--nocapture"]);
    let (first, output) = thread::scope(|scope| {
        let other = scope.spawn(|| other.output().unwrap());
        (check(REPEATED_SEED), other.join().unwrap())
    });
    let output = String::from_utf8_lossy(&output.stdout);
    assert_eq!(Report::parse(&output).trace, first.trace, "{output}");
}

/// The test above runs this one in another process, and reads what it prints.
#[test]
fn one_seed() {
    println!("\n{}", check(REPEATED_SEED));
}

#[test]
fn many_seeds() {
    let traces = CHEAP_SEEDS.map(|seed| check(seed).trace);
    assert!(traces.windows(2).all(|pair| pair[0] != pair[1]), "{traces:?}");
}

#[test]
fn a_cut_off_kernel_overwrites_nothing() {
    let report = Case::Regression(Box::new(regressions::cut_off_writer())).run();
    assert_eq!(report.failure(), None);
}

#[test]
fn an_old_backup_costs_no_acknowledged_data() {
    for seed in ROLLBACK_SEEDS {
        assert_eq!(Case::Rollback(seed).run().failure(), None, "rollback {seed}");
    }
}
