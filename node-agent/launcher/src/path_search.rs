//! Finds the program of a command, in an image or on the node.

use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::{OsStrExt, OsStringExt};

use rustix::fs::FileType;

/// Searches PATH as execvp(3) does.
pub fn find_program(name: &OsStr, path: &OsStr) -> Option<OsString> {
    let directories = path.as_bytes().split(|byte| *byte == b':');
    directories
        .map(|directory| {
            let directory = if directory.is_empty() {
                &b"."[..]
            } else {
                directory
            };
            OsString::from_vec([directory, name.as_bytes()].join(&b'/'))
        })
        .find(|candidate| is_program(candidate))
}

/// Whether a path leads to a regular file with an execute bit.
pub fn is_program(path: &OsStr) -> bool {
    rustix::fs::stat(path).is_ok_and(|stat| {
        FileType::from_raw_mode(stat.st_mode) == FileType::RegularFile && stat.st_mode & 0o111 != 0
    })
}
