//! Compares a generated page of the docs with its file. With `BOSUN_UPDATE_DOCS=1`, the file is rewritten instead.

#![expect(
    clippy::disallowed_methods,
    reason = "the pages are files, and only tests call this"
)]

use std::path::Path;
use std::{env, fs};

/// Panics unless the file at `path`, seen from the root of the repository, contains exactly `page`.
pub fn check(path: &str, page: &str) {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(path);
    if env::var_os("BOSUN_UPDATE_DOCS").is_some() {
        fs::write(&file, page).expect("a writable page");
    }
    let is_current = fs::read_to_string(&file).is_ok_and(|stored| stored == page);
    assert!(
        is_current,
        "{path} is out of date; run this test with BOSUN_UPDATE_DOCS=1 to rewrite it"
    );
}
