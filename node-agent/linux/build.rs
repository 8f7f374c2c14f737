//! Compiles the C programs of `programs/` for the target. `src/programs.rs` embeds them.

#![expect(
    clippy::disallowed_methods,
    reason = "this is how cargo talks to build scripts"
)]

use std::path::PathBuf;

const PROGRAMS: [&str; 4] = ["init", "join", "pause", "tether"];

/// These flags come after those of the machine (`CFLAGS`), and override them.
const FLAGS: [&str; 12] = [
    // No C library, so nothing relocates the program or sets up a stack canary.
    "-ffreestanding",
    "-nostdlib",
    "-static",
    "-fno-pic",
    "-fno-stack-protector",
    "-Wl,-z,noexecstack",
    // One page of code, since each further page or segment slows down the start of every container.
    "-Os",
    "-s",
    "-fno-asynchronous-unwind-tables",
    "-fno-unwind-tables",
    "-Wl,--build-id=none",
    "-Wl,-z,noseparate-code",
];

fn main() {
    println!("cargo::rerun-if-changed=programs");
    if std::env::var("CARGO_CFG_TARGET_OS").is_ok_and(|system| system != "linux") {
        println!(
            "cargo::error=servers and agents need Linux: use `docker compose up`, or build only the client with --no-default-features"
        );
        return;
    }
    let output = PathBuf::from(std::env::var_os("OUT_DIR").expect("cargo sets OUT_DIR"));
    let compiler = cc::Build::new().get_compiler();
    for name in PROGRAMS {
        let mut command = compiler.to_command();
        command.args(FLAGS).arg(format!("programs/{name}.c"));
        command.arg("-o").arg(output.join(name));
        match command.status() {
            Ok(status) => assert!(status.success(), "{command:?} failed: {status}"),
            Err(error) => panic!("cannot run {command:?}: {error}; install a C compiler"),
        }
    }
}
