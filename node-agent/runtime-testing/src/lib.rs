//! What the tests of the runtimes and of the agent share. [`InProcess`] runs a supervisor in the test process, [`processes`] starts
//! containers through it, and [`behaviour`] has the checks that all runtimes pass. [`machine`] and [`engines`] are for system tests.
#![expect(clippy::unwrap_used, reason = "a panic fails the test")]
#![expect(missing_docs, reason = "a check is named like a test, by what it shows")]

pub mod behaviour;
pub mod engines;
mod in_process;
pub mod machine;
pub mod processes;

pub use in_process::InProcess;
