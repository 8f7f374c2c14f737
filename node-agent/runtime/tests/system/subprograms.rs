//! Unpacks layers and launches containers for the system tests, as `bosun` does for its agents.

use std::process::ExitCode;

fn main() -> ExitCode {
    bosun_runtime::run_subprogram().unwrap_or(ExitCode::FAILURE)
}
