//! The errors of the launcher. They are sentences for the status of a container, and no caller branches on them.

use std::fmt::Display;

/// The result of a step.
pub(crate) trait Step<T> {
    /// Turns the error into "cannot ACTION: CAUSE".
    fn or_cannot(self, action: impl Display) -> Result<T, String>;
}

impl<T, E: Display> Step<T> for Result<T, E> {
    fn or_cannot(self, action: impl Display) -> Result<T, String> {
        self.map_err(|error| format!("cannot {action}: {error}"))
    }
}
