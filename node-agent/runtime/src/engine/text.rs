//! Arguments and environment variables as text, for container engines. Docker's API takes JSON, containerd's takes
//! protobuf strings, and both write JSON for runc. None of these can hold bytes that are not valid UTF-8, and Go
//! replaces such bytes by U+FFFD. So a value with such bytes is refused here.

use std::ffi::{OsStr, OsString};

use crate::error::EngineError;

/// The arguments of a command.
pub(crate) fn command_text(command: &[OsString]) -> Result<Vec<String>, EngineError> {
    command
        .iter()
        .map(|word| text(word, || format!("the argument {} of the command", word.display())))
        .collect()
}

/// The value of a variable.
pub(crate) fn variable_text(name: &str, value: &OsStr) -> Result<String, EngineError> {
    text(value, || format!("the value of the variable {name}"))
}

fn text(value: &OsStr, what: impl Fn() -> String) -> Result<String, EngineError> {
    let error = || {
        EngineError::Refused(format!(
            "{} is not valid UTF-8, which container engines do not accept",
            what()
        ))
    };
    value.to_str().map(str::to_owned).ok_or_else(error)
}
