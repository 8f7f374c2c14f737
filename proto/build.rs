//! Stops the build if a .proto file or the kind table has changed since the code in `src/generated/` was generated. The code is not
//! generated here, because every first build would then have to compile the generator.

#![expect(
    clippy::disallowed_methods,
    reason = "only the code of Bosun itself gets a Host; this script reads the files directly"
)]

#[path = "generator/src/fingerprint.rs"]
mod fingerprint;

use std::path::Path;
use std::{fs, io};

/// The generator writes it beside the code.
const FINGERPRINT: &str = "src/generated/fingerprint.txt";

fn main() -> io::Result<()> {
    for path in [
        fingerprint::PUBLIC,
        fingerprint::INTERNAL,
        fingerprint::KIND_TABLE,
        FINGERPRINT,
    ] {
        println!("cargo::rerun-if-changed={path}");
    }
    // Cargo runs build scripts in the folder of their package.
    let expected = fingerprint::of_inputs(Path::new(""))?;
    let generated = fs::read_to_string(FINGERPRINT).unwrap_or_default();
    if generated.trim_end() != expected {
        println!(
            "cargo::error=the code in proto/src/generated/ is out of date, because a .proto file or the kind table has changed: \
             run `cargo run -p bosun-proto-generator`"
        );
    }
    Ok(())
}
