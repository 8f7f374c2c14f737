//! Chaos: three servers and three agents as real processes with real data, clients that never stop, and faults drawn from a
//! seed. Afterwards everything is healed, and what the clients and the containers recorded is held against the promises.
//! docs/design/chaos-test.md says what is promised, how to run it for long and how to reproduce a failure.

mod checks;
mod clients;
mod cluster;
mod container;
mod ledger;
mod login;
mod run;
mod settings;
mod verdicts;

use std::sync::Mutex;

use cluster::Cluster;
use settings::Settings;

/// One run at a time. Two clusters under load would starve each other on a small machine.
static RUNNING: Mutex<()> = Mutex::new(());

/// In a thread of its own, since the thread goes into the cluster's network and takes all it starts with it.
#[test]
fn what_was_promised_holds_whatever_fails() {
    let _running = RUNNING.lock();
    let settings = Settings::from_environment("what_was_promised");
    let run = std::thread::spawn(move || run::run(&settings, Cluster::of_processes));
    if let Err(panic) = run.join() {
        std::panic::resume_unwind(panic);
    }
}

/// Needs an image that `packaging/image` has built from this checkout.
#[test]
fn the_same_holds_in_containers() {
    let _running = RUNNING.lock();
    run::run(
        &Settings::from_environment("the_same_holds"),
        Cluster::of_containers,
    );
}
