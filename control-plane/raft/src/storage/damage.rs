//! Tells damaged or missing data from other errors of the disk. Only damage lets a server give up its log.

use std::io;

/// Data that was once durable is damaged or missing. The text names the file, and no way out: that depends on whether the server has
/// peers.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
struct Damage(String);

/// The error for this damage.
pub fn damage(text: String) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, Damage(text))
}

/// Whether [`damage`] has made this error.
pub fn is_damage(error: &io::Error) -> bool {
    let inner = error.get_ref();
    inner.is_some_and(|inner| inner.downcast_ref::<Damage>().is_some())
}
