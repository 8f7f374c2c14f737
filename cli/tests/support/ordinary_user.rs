//! Runs programs as a user who is not root, whichever user runs the tests.

use std::os::unix::fs::chown;
use std::os::unix::process::CommandExt;
use std::process::Command;

use rustix::process::getuid;

use crate::program::{Program, TestDirectory, text};

/// The user for programs that a test running as root starts. No machine has an account with this number.
pub(crate) const USER: u32 = 61_234;

/// Makes a command run as a user who is not root. The checkout may be in a directory that only root can open.
pub(crate) fn as_user(mut command: Command) -> Command {
    if getuid().is_root() {
        command.uid(USER).gid(USER).current_dir("/");
    }
    command
}

/// Starts a copy of `bosun` as a user who is not root. Clusters of processes find the program by its path.
pub(crate) fn start_without_root(place: &TestDirectory, line: &str) -> Program {
    let copy = text(&place.path("bosun"));
    // Another process copies it: a file that this one has open for writing cannot be run while other tests fork.
    let copied = Command::new("cp")
        .args([env!("CARGO_BIN_EXE_bosun"), &copy])
        .status();
    assert!(copied.expect("cp runs").success());
    if getuid().is_root() {
        for name in ["", "home", "tmp"] {
            chown(place.path(name), Some(USER), Some(USER)).expect("root may do that");
        }
    }
    Program::start(as_user(place.command(&copy, line)), line, "")
}
