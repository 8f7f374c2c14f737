//! Manifests as people write them, read by the very code of the command line.
#![no_main]

use std::path::PathBuf;
use std::sync::LazyLock;

use bosun_commands::manifest;
use libfuzzer_sys::fuzz_target;

/// Each process has a file of its own, in memory where there is such a place.
static FILE: LazyLock<PathBuf> = LazyLock::new(|| {
    let memory = PathBuf::from("/dev/shm");
    let directory = if memory.is_dir() {
        memory
    } else {
        std::env::temp_dir()
    };
    directory.join(format!("bosun-fuzz-{}.yaml", std::process::id()))
});

fuzz_target!(|text: &[u8]| {
    std::fs::write(&*FILE, text).expect("a file can be written");
    let namespace = manifest::Namespace {
        name: "default",
        explicit: false,
    };
    drop(manifest::load(
        std::slice::from_ref(&FILE),
        false,
        namespace,
        manifest::Purpose::Apply,
    ));
});
