//! The commands that played containers understand.

use std::ffi::OsString;
use std::time::Duration;

/// What a command stands for: how long it runs (`None`: until it is told to stop) and its exit code.
pub(super) fn script(command: &[OsString]) -> Option<(Option<Duration>, i32)> {
    let words: Option<Vec<&str>> = command.iter().map(|word| word.to_str()).collect();
    match words?.as_slice() {
        ["serve"] => Some((None, 0)),
        ["work", milliseconds, exit_code] => {
            let time = Duration::from_millis(milliseconds.parse().ok()?);
            Some((Some(time), exit_code.parse().ok()?))
        }
        _ => None,
    }
}
