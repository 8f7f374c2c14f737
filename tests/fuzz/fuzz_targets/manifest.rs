//! Manifests as people write them, read by the very code of the command line.
#![no_main]

use std::path::PathBuf;
use std::sync::LazyLock;

use libfuzzer_sys::fuzz_target;

#[allow(dead_code, unused_imports, reason = "the command line uses more of it")]
#[path = "../../../cli/src/manifest/mod.rs"]
mod manifest;
#[path = "../../../cli/src/spelling.rs"]
mod spelling;

#[allow(dead_code, reason = "the command line uses more of it")]
#[path = "../../../cli/src/output"]
mod output {
    pub(crate) mod names;
    pub(crate) mod terminal;
}

/// In place of the command line's own, which knows servers and agents.
mod failure {
    #[derive(Debug, thiserror::Error)]
    #[error("{0}")]
    pub(crate) struct UsageError(String);

    impl UsageError {
        pub(crate) fn new(message: impl Into<String>) -> Self {
            Self(message.into())
        }
    }

    pub(crate) fn render(error: &anyhow::Error) -> String {
        format!("{error:#}")
    }
}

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
