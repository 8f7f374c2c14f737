//! Why a step of a pull failed, as far as the next step depends on it.

use std::fmt::Display;
use std::io;

use serde::{Deserialize, Serialize};

/// The most characters of a message. Registries and layers supply parts of it, and it ends up in the status of a pod.
const MESSAGE_CHARACTERS_MAX: usize = 1000;

/// A failure with its message for users.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[error("{message}")]
pub(crate) struct Failure {
    pub(crate) cause: Cause,
    pub(crate) message: String,
    /// The server denies having what was asked for, or the node is offline.
    pub(crate) is_absent: bool,
}

/// What might help.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Cause {
    /// Another login might work.
    Refused,
    /// No connection came about, and not because of a certificate. Plain HTTP might work.
    NoConnection,
    /// Removing unused images might help.
    DiskFull,
    /// The server limits requests. Fewer connections might work.
    Throttled,
    Other,
}

impl Failure {
    pub(crate) fn new(cause: Cause, message: impl Display) -> Self {
        let message = message.to_string().replace(char::is_control, " ");
        let message = message.chars().take(MESSAGE_CHARACTERS_MAX).collect();
        Self {
            cause,
            message,
            is_absent: false,
        }
    }

    pub(crate) fn other(message: impl Display) -> Self {
        Self::new(Cause::Other, message)
    }

    /// Puts the step that failed before the reason. Clears `is_absent`, because an image with a missing part still exists.
    pub(crate) fn within(self, context: impl Display) -> Self {
        Self::new(self.cause, format_args!("{context}: {self}"))
    }
}

impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Self {
        if is_disk_full(&error) {
            Self::new(Cause::DiskFull, error)
        } else {
            Self::other(error)
        }
    }
}

/// Whether a write has failed for lack of space, inodes or quota.
pub fn is_disk_full(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded
    )
}

/// Puts what failed before the reason, and keeps the kind of the error.
pub(crate) fn within(context: impl Display, error: impl Into<io::Error>) -> io::Error {
    let error = error.into();
    io::Error::new(error.kind(), format!("{context}: {error}"))
}
