//! The whole cluster in one thread, under a seed that decides everything. docs/design/simulation.md says what a seed draws, which
//! invariants must hold, and how to get from a failed seed to its fix.
#![expect(
    clippy::disallowed_methods,
    reason = "seeds, files and processes of the sweep are outside; nothing below a simulated host touches the world"
)]

// Cargo passes no flags to rustdoc.
#[cfg(not(any(tokio_unstable, doc)))]
compile_error!(
    "without --cfg tokio_unstable (.cargo/config.toml) the simulator cannot seed tokio, and no run repeats"
);

mod case;
mod command;
mod crowd;
mod dice;
mod evidence;
mod faults;
#[cfg(test)]
mod fencing;
mod invariants;
mod processor;
mod programs;
mod rare_paths;
mod regressions;
mod report;
mod rollback;
mod run;
mod settings;
mod shape;
mod sweep;
#[cfg(test)]
mod tests;
mod workload;
mod world;

pub use command::main;

/// The allocator of `bosun`. With glibc's, a seed takes a quarter longer.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;
