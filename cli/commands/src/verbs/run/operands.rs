//! Decides whether the words after `--` are manifests or a command. Scripts write `bosun run -- "$file"` for files of any name.
#![expect(
    clippy::disallowed_methods,
    reason = "manifests are read at the edge, before anything runs"
)]

use crate::command_context::DEFAULT_NAMESPACE;
use crate::manifest::{self, Namespace, Purpose};
use std::io::Read as _;
use std::path::{Path, PathBuf};

/// How the files of programs begin.
const PROGRAM_MARKS: [&[u8]; 2] = [b"#!", b"\x7fELF"];

/// Whether the words name manifests. Reads no pipe, because a pipe can be read only once.
pub fn are_manifests(words: &[PathBuf]) -> bool {
    let Some(first) = words.first() else {
        return true;
    };
    let extension = first.extension().unwrap_or_default();
    if is_stream(first) || ["yaml", "yml", "json"].iter().any(|known| extension == *known) {
        return true;
    }
    if !first.exists() {
        return false;
    }
    let mut start = [0; 4];
    let read = std::fs::File::open(first).and_then(|mut file| file.read_exact(&mut start));
    let is_program = read.is_ok() && PROGRAM_MARKS.iter().any(|mark| start.starts_with(mark));
    if !is_program && first.components().count() > 1 {
        return true;
    }
    // A bare word may be a program on the PATH, and a file here by chance. And `#!` may begin a manifest, as a comment.
    let stored: Vec<PathBuf> = words.iter().filter(|word| !is_stream(word)).cloned().collect();
    let namespace = Namespace {
        name: DEFAULT_NAMESPACE,
        explicit: false,
    };
    let loaded = manifest::load(&stored, false, namespace, Purpose::Run);
    loaded.is_ok_and(|manifests| !is_program || manifests.refused.is_empty())
}

fn is_stream(path: &Path) -> bool {
    path == Path::new("-")
        || path
            .metadata()
            .is_ok_and(|found| !found.is_file() && !found.is_dir())
}
