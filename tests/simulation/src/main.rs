//! The whole cluster in one thread, under a seed that decides everything. docs/design/simulation.md says what it is for, how a
//! failing seed is looked at, and what it has found.
#![expect(
    clippy::disallowed_methods,
    reason = "seeds, files and processes of the sweep are outside; nothing below a simulated host touches the world"
)]

#[cfg(not(tokio_unstable))]
compile_error!(
    "without --cfg tokio_unstable (.cargo/config.toml) the simulator cannot seed tokio, and no run repeats"
);

mod crowd;
mod evidence;
mod faults;
mod fencing;
mod invariants;
mod processor;
mod programs;
mod regressions;
mod run;
mod settings;
mod sweep;
mod workload;
mod world;

use std::thread;

use bosun_host::Host;
use run::{log_if_asked, run};

/// That of the program. With glibc's, a seed takes a quarter longer.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// The environment variable with the seed of [`one_seed`].
const SEED: &str = "BOSUN_SIM_SEED";
/// The environment variable with how many seeds [`many_seeds`] tries.
const COUNT: &str = "BOSUN_SIM_COUNT";
/// The environment variable with the first seed of [`many_seeds`]; 0 is a random one.
const FIRST: &str = "BOSUN_SIM_FIRST";
/// The same ones each time unless others are asked for: what fails then is a change, not bad luck.
const FIRST_DEFAULT: u64 = 1_000;
/// How many seeds every `cargo test` tries here, beside the four of the other tests. Without optimisation, each takes 10 s. `.ci/run`
/// tries 12 more.
const COUNT_DEFAULT: u64 = 1;

fn number(variable: &str) -> Option<u64> {
    let text = std::env::var(variable).ok()?;
    Some(
        text.parse()
            .unwrap_or_else(|_| panic!("{variable} is {text:?}; it must be a number")),
    )
}

/// Tests start in the order of their names. This one comes first, because it cannot use all cores as [`many_seeds`] does.
#[test]
fn a_seed_is_the_same_run_in_another_process() {
    let (first, output) = thread::scope(|scope| {
        let other = scope.spawn(|| sweep::in_process(1));
        let first = run(1).expect("all goes well");
        (first, other.join().expect("it only waits"))
    });
    assert!(first.events > 1_000, "a trace of {first} shows nothing");
    let expected = format!("seed 1: {first}");
    assert!(output.contains(&expected), "{expected} is not in:\n{output}");
    assert_ne!(Ok(first), run(2));
}

/// Runs the seed in the environment, to look at it.
#[test]
fn one_seed() {
    let seed = number(SEED).unwrap_or(3);
    log_if_asked();
    match run(seed) {
        Ok(sum) => println!("seed {seed}: {sum}"),
        Err(broken) => panic!("seed {seed}: {broken}"),
    }
}

#[test]
fn many_seeds() {
    let seeds = seeds();
    println!("seeds {seeds:?}");
    sweep::sweep(seeds);
}

/// The seeds that the environment asks for.
fn seeds() -> std::ops::Range<u64> {
    let first = match number(FIRST).unwrap_or(FIRST_DEFAULT) {
        // Short, so that people can type it.
        0 => Host::system().entropy.next_u64() % 1_000_000_000,
        first => first,
    };
    let count = number(COUNT).unwrap_or(COUNT_DEFAULT);
    first..first + count
}
