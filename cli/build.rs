//! Sets the version, with the commit, and the link options that save memory.

#![expect(
    clippy::disallowed_methods,
    reason = "this is how cargo talks to build scripts"
)]

use std::path::Path;
use std::process::Command;

fn main() {
    println!("cargo::rustc-env=BOSUN_VERSION={}", version());
    println!("cargo::rerun-if-changed=build.rs");
    // Builds with little optimisation are meant to be quick, and the order of functions adds ten seconds to the link.
    let is_optimised = !matches!(variable("OPT_LEVEL").as_str(), "0" | "1");
    if cfg!(feature = "daemons") && is_optimised && variable("HOST") == variable("TARGET") {
        println!("cargo::rerun-if-changed=function-order.ld");
        for option in link_options().iter().filter(|option| is_supported(option)) {
            println!("cargo::rustc-link-arg-bins={option}");
        }
    }
}

/// docs/design/performance.md says why these options save memory.
fn link_options() -> Vec<String> {
    let mut options = vec!["-Wl,-z,pack-relative-relocs".to_owned()];
    // The order was recorded and tried on this target, where Rust links with lld.
    if variable("TARGET") == "x86_64-unknown-linux-gnu" {
        options.push(format!("-T{}/function-order.ld", variable("CARGO_MANIFEST_DIR")));
    }
    options
}

/// Whether an empty program links with this option, and runs. Packed relocations need glibc 2.36, and users may choose another linker.
fn is_supported(option: &str) -> bool {
    let program = Path::new(&variable("OUT_DIR")).join("probe");
    let source = program.with_extension("rs");
    let mut rustc = Command::new(variable("RUSTC"));
    rustc.args(variable("CARGO_ENCODED_RUSTFLAGS").split_terminator('\x1f'));
    rustc.args(std::env::var("RUSTC_LINKER").map(|linker| format!("-Clinker={linker}")));
    rustc.arg(format!("-Clink-arg={option}"));
    rustc.arg(&source).arg("-o").arg(&program);
    let succeeds = |mut command: Command| command.output().is_ok_and(|output| output.status.success());
    std::fs::write(&source, "fn main() {}").is_ok() && succeeds(rustc) && succeeds(Command::new(&program))
}

fn variable(name: &str) -> String {
    std::env::var(name).unwrap_or_default()
}

/// `VERSION+COMMIT` for the builds that others get: those of `scripts/package`, which sets the variable, and of
/// `cargo install --git`. In a working tree, each commit would compile this crate again, and there may be changes that no
/// commit has. So it is only `VERSION` there.
fn version() -> String {
    const COMMIT: &str = "BOSUN_COMMIT";
    println!("cargo::rerun-if-env-changed={COMMIT}");
    let version = env!("CARGO_PKG_VERSION");
    let given = std::env::var(COMMIT).ok().filter(|commit| !commit.is_empty());
    match given.or_else(|| commit_of_install(Path::new(env!("CARGO_MANIFEST_DIR")))) {
        Some(commit) => format!("{version}+{commit}"),
        None => version.to_owned(),
    }
}

/// The commit, if this package is in a folder of `cargo install --git`: `git/checkouts/REPOSITORY/COMMIT/cli`.
fn commit_of_install(package: &Path) -> Option<String> {
    let checkout = package.parent()?;
    let repository = checkout.parent()?;
    let commit = checkout.file_name()?.to_str()?;
    repository
        .parent()?
        .ends_with("git/checkouts")
        .then(|| commit.to_owned())
}
