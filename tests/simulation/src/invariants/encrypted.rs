//! No server stores a word of a client in plain text.

use crate::evidence::{Evidence, Notes};

pub(super) fn check(_: &Evidence, notes: &Notes) -> Result<(), String> {
    match notes.plain_files.first() {
        Some(file) => Err(format!("{file} has a word of a client in plain text")),
        None => Ok(()),
    }
}
