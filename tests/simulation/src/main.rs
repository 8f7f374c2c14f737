//! The program `bosun-simulation`. It only passes its arguments to the library.

use std::process::ExitCode;

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    bosun_simulation::main(&arguments)
}
