//! The program `bosun`. All of it is in the library `bosun_cli`.

use std::process::ExitCode;

/// Objects of one to a few KiB come and go on several threads at once; Cargo.toml says what this allocator is worth.
#[cfg(feature = "daemons")]
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    bosun_cli::main()
}
