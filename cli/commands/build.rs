//! Sets the version, with the commit.

#![expect(
    clippy::disallowed_methods,
    reason = "this is how cargo talks to build scripts"
)]

use std::path::Path;

fn main() {
    println!("cargo::rustc-env=BOSUN_VERSION={}", version());
    println!("cargo::rerun-if-changed=build.rs");
}

/// `VERSION+COMMIT` for the builds that others get: those of `packaging/package`, which sets the variable, and of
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

/// The commit, if this package is in a folder of `cargo install --git`: `git/checkouts/REPOSITORY/COMMIT/cli/commands`.
fn commit_of_install(package: &Path) -> Option<String> {
    let checkout = package.parent()?.parent()?;
    let repository = checkout.parent()?;
    let commit = checkout.file_name()?.to_str()?;
    repository
        .parent()?
        .ends_with("git/checkouts")
        .then(|| commit.to_owned())
}
